//! Creates accounts: the operation `account add`, and the functions that imports, synchronisation and the first start call.

use auth::Secret;
use message::{
    address::{DomainName, EmailAddress},
    id::TenantId,
};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, DEFAULT_TENANT, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    apply::{Rejected, rejected::Noun},
    command::{Command, CreateAccount, CreateDomain, NewMailbox, SetProfile},
    propose::ProposeError,
    read::{directory, tenant::plan},
    record::{directory as records, people::Profile, state::Limits, tenant::Resource},
    store::Store,
};

use crate::{
    addresses::{address_taken_error, check_unused, domain_of_account},
    argument, commit, current_snapshot, dkim_keys, find_domain,
    new_password::NewPassword,
    password_hashing::{ScramSupport, hash},
    profiles::{self, FullName},
    require_format_level,
    succession::Handover,
    tenants::{create_if_absent, prepare},
};

/// Add an account, and its domain if that is new
#[derive(Deserialize, JsonSchema)]
pub struct AccountAdd {
    /// The address, such as alice@example.org
    address: Arg<EmailAddress>,
    /// The full name, such as "Alice Miller"
    name: Option<Arg<FullName>>,
    #[serde(flatten)]
    password: NewPassword,
}

impl Operation for AccountAdd {
    const SPEC: Spec = Spec::change("account add", "account delete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let address = self.address.0;
        let profile = Profile {
            name: self.name.map(|name| name.0.0).unwrap_or_default(),
            ..Profile::default()
        };
        let known = [address.to_string(), profile.name.clone()];
        let password = self.password.validate(context, call, known).await?;
        if profile != Profile::default() {
            require_format_level(context).await?;
        }

        let change = call
            .change(check_new(context, &address, "account").await?)
            .undone_by(format!("account delete {}", argument(&address)));
        let work_context = context.clone();
        let work = async move {
            let (password, mut notes) = password.stored(&work_context).await?;
            notes
                .notes
                .extend(add_and_collect_warnings(&work_context, address, password, profile).await?);
            Ok(notes)
        };
        change.make(context, work).await
    }
}

/// Checks that an account or a group can be added, and returns a description of that change. `kind` is the word that the description
/// uses for what is added.
///
/// # Errors
/// Fails if the address is invalid or taken, the tenant has no room for another account, or a tenant's administrator names an
/// unknown domain.
pub async fn check_new(
    context: &AdminContext,
    address: &EmailAddress,
    kind: &str,
) -> Result<String, Problem> {
    let domain = domain_of_account(address)?;
    // Only the operator may create a domain by adding an account. A tenant must first prove that it owns the domain.
    if context.store.tenant().is_some() {
        find_domain(context, domain).await?;
    }
    let wanted = address.clone();
    context
        .read(move |store| check_unused(&store.snapshot(), &wanted))
        .await?;

    let mut what = format!("add the {kind} {address}");
    match find_domain(context, domain).await {
        Ok((tenant, _)) => {
            context
                .read(move |store| check_account_limit(store, tenant))
                .await?
        }
        Err(_) => what += &format!(" and the new domain {domain}"),
    }
    let ended = Handover::plan(context, address, None).await?.commands.len();
    if ended > 0 {
        what += &format!(
            ", and end what refers to its former holder (aliases, catch-alls and identities: {ended})"
        );
    }
    Ok(what)
}

/// Checks that the tenant's plan allows one more account. The store checks this too, but a dry run needs the answer without a
/// write. Does blocking I/O.
fn check_account_limit(store: &Store, tenant: TenantId) -> Result<(), Problem> {
    let view = store.snapshot();
    let accounts = directory::tenant_state(&view, tenant)?.map_or(0, |state| state.accounts);
    let room = plan(&view, tenant)?.check_room(Resource::Accounts, accounts);
    Ok(room.map_err(ProposeError::Rejected)?)
}

/// Creates an account with its default mailboxes. If the domain is new, it is created for the default tenant. The returned flag
/// says whether this call created the domain.
///
/// # Errors
/// Fails if the address is taken or is not valid for an account, or the store cannot be written.
pub async fn add(
    context: &AdminContext,
    address: EmailAddress,
    password: Secret,
) -> Result<(ScramSupport, bool), Problem> {
    domain_of_account(&address)?;
    let (password, scram) = hash(context, password).await?;
    let is_new_domain = add_with(context, address, Some(password), Profile::default()).await?;
    Ok((scram, is_new_domain))
}

/// Creates an account like [`add`], but takes a profile, and a password that is already hashed or none. Returns whether the domain
/// was created.
///
/// # Errors
/// Fails if the address is taken or is not valid for an account, or the store cannot be written.
pub async fn add_with(
    context: &AdminContext,
    address: EmailAddress,
    password: Option<records::Password>,
    profile: Profile,
) -> Result<bool, Problem> {
    add_with_handover(context, address, password, profile, &Handover::default()).await
}

/// Creates an account like [`add_with`], and gives a new domain its DKIM keys. Returns a warning for the administrator if the new
/// domain may be a typing error, or if the address belonged to another account before.
///
/// # Errors
/// Fails if the address is taken or is not valid for an account, or the store cannot be written.
pub async fn add_with_domain(
    context: &AdminContext,
    address: EmailAddress,
    password: Option<records::Password>,
    profile: Profile,
) -> Result<Option<String>, Problem> {
    let notes = add_and_collect_warnings(context, address, password, profile).await?;
    Ok(Some(notes.join("; ")).filter(|note| !note.is_empty()))
}

async fn add_and_collect_warnings(
    context: &AdminContext,
    address: EmailAddress,
    password: Option<records::Password>,
    profile: Profile,
) -> Result<Vec<String>, Problem> {
    let domain = domain_of_account(&address)?.clone();
    let before = current_snapshot(context).await?;
    let handover = Handover::plan(context, &address, None).await?;
    if !add_with_handover(context, address, password, profile, &handover).await? {
        return Ok(handover.notes);
    }
    dkim_keys::add(context, DEFAULT_TENANT, &domain, context.clock.steady()).await?;

    let is_similar = |other: &&DomainName| strsim::damerau_levenshtein(other.as_str(), domain.as_str()) <= 2;
    let similar = before.domain_names().filter(is_similar).min();
    let Some(other) = similar else {
        return Ok(Vec::new());
    };
    Ok(vec![format!(
        "{domain} is now a local domain, and looks like {other}; if it is a typing error, rename the account (`account rename`) and delete the domain (`domain delete {domain}`)"
    )])
}

/// Creates an account like [`add_with`]. The same batch applies the [`Handover`], which removes the aliases, catch-alls and send-as
/// rights that were meant for the address's former holder.
///
/// # Errors
/// Fails if the address is taken or is not valid for an account, or the store cannot be written.
pub async fn add_with_handover(
    context: &AdminContext,
    address: EmailAddress,
    password: Option<records::Password>,
    profile: Profile,
    handover: &Handover,
) -> Result<bool, Problem> {
    let domain = domain_of_account(&address)?.clone();
    prepare(context).await?;

    let name = domain.clone();
    let known = context
        .read(move |store| directory::tenant_of_domain(&store.snapshot(), &name))
        .await?;
    let mut is_new_domain = false;
    if known.is_none() && context.store.tenant().is_none() {
        let domain = CreateDomain {
            tenant: DEFAULT_TENANT,
            name: domain,
            catch_all: None,
        };
        is_new_domain = create_if_absent(context, Command::CreateDomain(domain)).await?;
    }

    let tenant = known.or(context.store.tenant()).unwrap_or(DEFAULT_TENANT);
    let account = new_account(context, tenant, address.clone(), password);
    let commands = if profile == Profile::default() {
        vec![Command::CreateAccount(account)]
    } else {
        let set = SetProfile {
            tenant,
            account: account.account,
            before: Profile::default(),
            after: profile,
        };
        vec![Command::CreateAccount(account), profiles::command(set)]
    };

    match commit(context, handover.batch_with(context, commands).await?).await {
        Ok(_) => Ok(is_new_domain),
        Err(ProposeError::Rejected(Rejected::Exists(Noun::Address))) => Err(address_taken_error(&address)),
        Err(error) => Err(Problem::failed(format!("cannot add {address}: {error}"))),
    }
}

/// Builds the command that creates an account with a new id, the default mailboxes, and no quota.
#[must_use]
pub fn new_account(
    context: &AdminContext,
    tenant: TenantId,
    address: EmailAddress,
    password: Option<records::Password>,
) -> CreateAccount {
    CreateAccount {
        tenant,
        account: context.ids.id(),
        address,
        password,
        limits: Limits::default(),
        mailboxes: NewMailbox::first(std::array::from_fn(|_| context.ids.id())),
    }
}
