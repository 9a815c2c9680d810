//! The operations on accounts (`account add`, `account delete` and others), and the functions with which other crates create, find
//! and delete accounts.

use auth::{PasswordHash, ScramVerifier, Secret, VerifierError};
use config::{AuthConfig, ByteSize};
use message::{
    address::{Domain, DomainName, EmailAddress},
    id::{AccountId, TenantId},
};
use operation_schema::{Octets, Problem, Scope, Spec, Time};
use runtime::admin::{
    AdminContext, Arg, Call, Caller, Changed, DEFAULT_TENANT, Limit, Notes, Operation, Reach,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::{Rejected, rejected::Noun},
    command::{
        Command, CreateAccount, CreateDomain, DeleteAccount, LimitAccount, NewMailbox, ResumeAccount,
        SetProfile, SuspendAccount,
    },
    propose::ProposeError,
    read::{ReadError, directory, mailbox, people, script, tenant::plan},
    record::{
        directory::{self as records, AddressOwner},
        organisation::SelfService,
        people::Profile,
        script::RuleAction,
        state::{AccountState, Limits},
        tenant::Resource,
    },
    store::Store,
    view::View,
};

use super::{
    argument, commit, current_snapshot, deleted, dkim_keys, find_domain, has_format_level,
    listing::{AddressSource, Listing},
    login_state::{LoginState, Viewer, is_shell_reader},
    new_password::NewPassword,
    profiles::{self, FullName},
    require_format_level,
    restrictions::Sending,
    snapshot::index::AddressKind,
    succession::Handover,
    suspended,
    tenants::{changed_limits, create, limit_options, limits_in_words, prepare},
};

/// An account as it was read from the store, with its usage and limits.
#[derive(Clone, Debug)]
pub struct FoundAccount {
    /// The tenant that the account belongs to.
    pub tenant: TenantId,
    /// The id of the account, which stays the same when the account is renamed.
    pub id: AccountId,
    /// The stored account: its address, passwords, identities and suspension.
    pub record: records::Account,
    /// The storage usage and quota of the account.
    pub state: AccountState,
}

/// Whether a new password works with SCRAM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScramSupport {
    /// The password works with SCRAM, or SCRAM is turned off in the configuration.
    Works,
    /// The password has characters that SASLprep (RFC 4013) forbids, so it has no SCRAM verifier.
    Impossible,
}

impl ScramSupport {
    pub(super) fn notes(self) -> Notes {
        let note = "the password has characters that SASLprep forbids (RFC 4013): it works with PLAIN, not with SCRAM";
        match self {
            Self::Impossible => vec![note.to_owned()].into(),
            Self::Works => Notes::default(),
        }
    }
}

/// Hashes a password on the thread pool, with the cost that the configuration sets.
///
/// # Errors
/// Fails if the password is empty or too long.
pub async fn hash(
    context: &AdminContext,
    password: Secret,
) -> Result<(records::Password, ScramSupport), Problem> {
    let auth = context.config().auth.clone();
    context.reads.run(move || hash_with(&auth, &password)).await?
}

/// Hashes a password and computes its SCRAM verifier, like [`hash`], but on the calling thread, which it blocks.
///
/// # Errors
/// Fails if the password is empty or too long.
pub fn hash_with(auth: &AuthConfig, password: &Secret) -> Result<(records::Password, ScramSupport), Problem> {
    let cost = crate::authenticator::cost(auth)?;
    let prepared = auth::saslprep::for_hash(password.clone());
    let hash = PasswordHash::create(&prepared, rand::random(), cost)?.into();

    if !auth.scram {
        return Ok((records::Password { hash, scram: None }, ScramSupport::Works));
    }
    let (scram, support) = match ScramVerifier::create(password, rand::random(), auth.scram_iterations) {
        Ok(verifier) => (Some(verifier.to_text()), ScramSupport::Works),
        Err(VerifierError::Password) => (None, ScramSupport::Impossible),
        Err(error) => return Err(error.into()),
    };
    Ok((records::Password { hash, scram }, support))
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

/// Creates an account like [`add_with`], in one batch with the [`Handover`] that detaches the address from its former holder.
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
        is_new_domain = create(context, Command::CreateDomain(domain)).await?;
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
        Err(ProposeError::Rejected(Rejected::Exists(Noun::Address))) => Err(address_taken(&address)),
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

/// Deletes an account permanently, with its mailboxes. Disk space is reclaimed later.
///
/// # Errors
/// Fails if there is no such account, or the store cannot be written.
pub async fn delete(context: &AdminContext, address: &EmailAddress) -> Result<(), Problem> {
    delete_with_aliases(context, find(context, address).await?, Vec::new())
        .await
        .map(drop)
}

/// Deletes an account permanently, in one batch with the changes to its aliases and with the commands in `more`. Returns notes for
/// the administrator.
///
/// # Errors
/// Fails if the account is under a legal hold, or the store cannot be written.
pub async fn delete_with_aliases(
    context: &AdminContext,
    account: FoundAccount,
    mut more: Vec<Command>,
) -> Result<Vec<String>, Problem> {
    let handover = Handover::default()
        .vacate(context, account.tenant, account.id, &account.record.address, None)
        .await?;
    more.insert(0, prepare_deletion(context, account).await?);
    commit(context, handover.batch_with(context, more).await?).await?;
    Ok(handover.notes)
}

/// Removes an account from its mailing lists, and returns the command that deletes the account.
///
/// # Errors
/// Fails if the account is under a legal hold, or the store cannot be written.
pub async fn prepare_deletion(context: &AdminContext, account: FoundAccount) -> Result<Command, Problem> {
    let tenant = account.tenant;
    let id = account.id;
    let address = account.record.address;
    let mailboxes = context
        .read(move |store| mailbox::names(&store.snapshot(), tenant, id))
        .await?;

    // The store checks for a legal hold, too, but by then the account would already have left its lists.
    check_not_held(context, tenant, id, &address).await?;

    // An account that is already soft-deleted has left its lists, and its address may belong to another account by now.
    let is_retired = context.read(move |store| people::deleted_account(&store.snapshot(), tenant, id));
    if is_retired.await?.is_none() {
        crate::lists::leave_all(context, tenant, &address).await?;
    }

    Ok(Command::DeleteAccount(DeleteAccount {
        tenant,
        account: id,
        address,
        mailboxes: mailboxes.into_iter().map(|(name, id)| (id, name)).collect(),
        list_modseq: account.state.list_modseq,
    }))
}

async fn check_not_held(
    context: &AdminContext,
    tenant: TenantId,
    id: AccountId,
    address: &EmailAddress,
) -> Result<(), Problem> {
    let holds = context.read(move |store| store::read::retention::holds(&store.snapshot(), tenant));
    if holds.await?.on(&[id]).is_some() {
        return Err(Problem::failed(format!("{address} is under a legal hold")));
    }
    Ok(())
}

/// Checks that an address is free for a new account, alias or list. Does blocking I/O.
///
/// # Errors
/// Fails if the address is taken or reserved for masks, or the store cannot be read. The error says what has the address.
pub fn check_unused(view: &View, address: &EmailAddress) -> Result<(), Problem> {
    if message::mask::has_form(address) {
        return Err(Problem::failed(format!(
            "{address} is reserved as a masked address"
        )));
    }

    let Some((tenant, found)) = directory::find_address(view, address)? else {
        return Ok(());
    };
    let by = match found.owner {
        AddressOwner::Account(id) if people::profile(view, tenant, id)?.group.is_some() => {
            "a group, to which you can add members (`group member add`)"
        }
        AddressOwner::Account(_) => "an account, whose mail you can forward (`forwarding set`)",
        AddressOwner::Alias(_) => "an alias, which you can change (`alias set`)",
        AddressOwner::List(_) => "a mailing list",
    };
    Err(Problem::failed(format!("{address} is taken by {by}")))
}

pub(super) fn address_taken(address: &EmailAddress) -> Problem {
    Problem::failed(format!("{address} is taken"))
}

/// Checks that an address is valid for an account, and returns its domain.
///
/// # Errors
/// Fails if the address has a `+tag`, or an address literal instead of a domain name.
pub fn domain_of_account(address: &EmailAddress) -> Result<&DomainName, Problem> {
    match address.domain() {
        Domain::Name(_) if address.detail().is_some() => Err(Problem::failed(
            "an account has no +tag: it receives mail for all of them",
        )),
        Domain::Name(domain) => Ok(domain),
        Domain::Literal(_) => Err(Problem::failed(
            "an account needs a domain name, not an address literal",
        )),
    }
}

/// Reads the account with this address from the store. An alias does not count.
pub async fn find(context: &AdminContext, address: &EmailAddress) -> Result<FoundAccount, Problem> {
    let address = address.clone();
    context.read(move |store| find_in(store, &address)).await
}

/// Reads the account with this address from the store, like [`find`], but on the calling thread. Does blocking I/O.
pub fn find_in(store: &Store, address: &EmailAddress) -> Result<FoundAccount, Problem> {
    let snapshot = store.snapshot();
    let found = directory::find_address(&snapshot, address)?;
    let (tenant, id) = match found.map(|(tenant, found)| (tenant, found.owner)) {
        Some((tenant, AddressOwner::Account(account))) => (tenant, account),
        Some((_, AddressOwner::Alias(_))) => {
            return Err(Problem::not_found(format!(
                "{address} is an alias, not an account"
            )));
        }
        _ => return Err(Problem::not_found(format!("there is no account {address}"))),
    };
    let record = directory::account(&snapshot, tenant, id)?;
    let state = directory::account_state(&snapshot, tenant, id)?;
    match record.zip(state) {
        Some((record, state)) => Ok(FoundAccount {
            tenant,
            id,
            record,
            state,
        }),
        None => Err(Problem::failed(format!(
            "the record of {address} is damaged; run check store"
        ))),
    }
}

/// Checks that the tenant's plan allows one more account. The store checks this too, but a dry run needs the answer without a
/// write. Does blocking I/O.
fn check_room(store: &Store, tenant: TenantId) -> Result<(), Problem> {
    let view = store.snapshot();
    let accounts = directory::tenant_state(&view, tenant)?.map_or(0, |state| state.accounts);
    let room = plan(&view, tenant)?.check_room(Resource::Accounts, accounts);
    Ok(room.map_err(ProposeError::Rejected)?)
}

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
                .extend(add_with_notes(&work_context, address, password, profile).await?);
            Ok(notes)
        };
        change.make(context, work).await
    }
}

/// Checks that an account or a group can be added, and returns a description of that change. `kind` is the noun for the
/// description.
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
        Ok((tenant, _)) => context.read(move |store| check_room(store, tenant)).await?,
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

/// Creates an account like [`add_with`], and gives a new domain its DKIM keys. Returns a note if the new domain may be a typing
/// error, or if the address had another holder before.
///
/// # Errors
/// Fails if the address is taken or is not valid for an account, or the store cannot be written.
pub async fn add_with_domain(
    context: &AdminContext,
    address: EmailAddress,
    password: Option<records::Password>,
    profile: Profile,
) -> Result<Option<String>, Problem> {
    let notes = add_with_notes(context, address, password, profile).await?;
    Ok(Some(notes.join("; ")).filter(|note| !note.is_empty()))
}

async fn add_with_notes(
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

/// List the accounts with their usage and limits
#[derive(Deserialize, JsonSchema)]
pub struct AccountList {
    #[serde(flatten)]
    listing: Listing,
}

/// An account in a list.
#[derive(Serialize, JsonSchema)]
pub struct AccountRow {
    address: String,
    messages: u64,
    size: Octets,
    limit_size: Option<Octets>,
    limit_messages: Option<u64>,
    /// Since when the account is suspended.
    suspended: Option<Time>,
    /// The name of the tenant; null if the server has only one tenant.
    tenant: Option<String>,
    name: Option<String>,
    #[serde(flatten)]
    login: LoginState,
}

impl Operation for AccountList {
    const SPEC: Spec = Spec::read("account list");
    type Answer = Vec<AccountRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let caller = call.caller.clone();
        let viewer = Viewer::new(context, &caller);
        let source = AddressSource::new(context, &[AddressKind::Account]).await;
        let read = move |store: &Store| {
            let view = store.snapshot();
            self.listing
                .addresses(&source, &view, &caller.reach, |tenant, name, known| {
                    read_account_row(&view, &viewer, tenant, name, &known.owner)
                })
        };
        context.read(read).await
    }
}

/// Reads the row of `account list` for the owner of an address. `None` if the owner is not a person's account, or the account's
/// records are missing or damaged. Does blocking I/O.
fn read_account_row(
    view: &View,
    viewer: &Viewer,
    tenant: TenantId,
    tenant_name: Option<String>,
    owner: &AddressOwner,
) -> Result<Option<AccountRow>, ReadError> {
    let &AddressOwner::Account(id) = owner else {
        return Ok(None);
    };
    let profile = people::profile(view, tenant, id)?;
    if profile.group.is_some() {
        return Ok(None);
    }

    // Skip an account whose records are missing or damaged. The command `check store` reports those.
    let account = directory::account(view, tenant, id);
    let state = directory::account_state(view, tenant, id);
    let (account, state) = match (account, state) {
        (Ok(Some(account)), Ok(Some(state))) => (account, state),
        (Err(error @ ReadError::Store(_)), _) | (_, Err(error @ ReadError::Store(_))) => return Err(error),
        _ => return Ok(None),
    };

    Ok(Some(AccountRow {
        login: LoginState::read(view, viewer, (tenant, id), &account, &profile)?,
        address: account.address.shown().to_string(),
        messages: state.usage.messages,
        size: Octets(state.usage.octets),
        limit_size: state.limits.octets.map(Octets),
        limit_messages: state.limits.messages,
        suspended: account.suspended.map(|suspension| suspension.since.into()),
        tenant: tenant_name,
        name: Some(profile.name).filter(|name| !name.is_empty()),
    }))
}

/// Show an account with its mailboxes
#[derive(Deserialize, JsonSchema)]
pub struct AccountShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// Everything about an account except its passwords.
#[derive(Serialize, JsonSchema)]
pub struct AccountDetails {
    address: String,
    name: Option<String>,
    id: String,
    tenant: Option<String>,
    /// The LDAP directory from which the account is synchronised, or scim.
    directory: Option<String>,
    created: Time,
    suspended: Option<Time>,
    incoming_mail: &'static str,
    /// Whether the account may send: allowed or banned.
    sending: Sending,
    password: &'static str,
    /// The networks from which the password works; empty for all.
    password_networks: Vec<String>,
    /// Further names that log in to the account.
    login_names: Vec<String>,
    #[serde(flatten)]
    login: LoginState,
    app_passwords: usize,
    identities: usize,
    groups: Vec<String>,
    /// Whether the account's mail is forwarded; the command forwarding show lists the targets.
    forwarded: bool,
    /// The targets of the forwarding. Shown only to callers who may read the account's mail or set its password.
    forwarded_to: Vec<String>,
    /// Whether a forwarded message also stays in the account.
    keeps_copy: bool,
    /// Whether the account has a vacation reply, even one that is not active today.
    vacation_reply: bool,
    /// Whether the account's suspension keeps its forwarding from working.
    forwarding_paused: bool,
    /// Whether the account's suspension keeps its vacation reply from being sent.
    vacation_paused: bool,
    /// How many Sieve scripts the account has; the command sieve list names them.
    scripts: usize,
    /// Whether one of the account's Sieve scripts is active.
    active_script: bool,
    /// The features that the account's organisation has turned off: any of masks, connected_accounts and provider_sending.
    turned_off: Vec<&'static str>,
    messages: u64,
    size: Octets,
    limit_size: Option<Octets>,
    limit_messages: Option<u64>,
    mailboxes: Vec<MailboxRow>,
}

/// A mailbox of an account.
#[derive(Serialize, JsonSchema)]
pub struct MailboxRow {
    mailbox: String,
    id: String,
    messages: u64,
    unseen: u32,
    size: Octets,
}

impl Operation for AccountShow {
    const SPEC: Spec = Spec::read("account show");
    type Answer = AccountDetails;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<AccountDetails, Problem> {
        let viewer = Viewer::new(context, &call.caller);
        let read = move |store: &Store| {
            let found = find_in(store, &self.address)?;
            let view = store.snapshot();
            let name = directory::tenant(&view, found.tenant)?.map(|tenant| tenant.name);
            let mailboxes = mailbox::mailboxes(&view, found.tenant, found.id)?;
            let scripts = script::script_list(&view, found.tenant, found.id)?;
            let rules = script::mail_rules(&view, found.tenant, found.id)?;
            let profile = people::profile(&view, found.tenant, found.id)?;
            let login = LoginState::read(&view, &viewer, (found.tenant, found.id), &found.record, &profile)?;
            Ok::<_, Problem>((found, name, mailboxes, scripts, rules, profile, login))
        };
        let (found, name, mailboxes, scripts, rules, profile, login) = context.read(read).await?;
        let snapshot = current_snapshot(context).await?;

        let mut forwarded_to = Vec::new();
        let mut keeps_copy = true;
        for rule in &rules.rules {
            if let RuleAction::Forward { to, keep } = &rule.action {
                forwarded_to.push(to.clone());
                keeps_copy &= *keep;
            }
        }
        let forwarded = !forwarded_to.is_empty();
        if !may_see_forwarding(&call.caller, snapshot.access.roles.contains_key(&found.id)) {
            forwarded_to.clear();
        }

        let is_suspended = found.record.suspended.is_some();
        let absence = profile.absence.clone().unwrap_or_default();
        let groups = profile.groups.iter().filter_map(|group| snapshot.address(*group));
        let mut groups = Vec::from_iter(groups.map(|address| address.shown().to_string()));
        groups.sort_unstable();
        let is_in_ldap = profile
            .origin
            .as_ref()
            .is_some_and(|origin| origin.distinguished_name.is_some());

        let turned_off = turned_off_for(&snapshot, found.tenant);

        let FoundAccount {
            id, record, state, ..
        } = found;
        let mailboxes = mailboxes.into_iter().map(|entry| MailboxRow {
            mailbox: entry.mailbox.name.to_string(),
            id: entry.id.to_string(),
            messages: entry.state.usage.messages,
            unseen: entry.state.unseen,
            size: Octets(entry.state.usage.octets),
        });
        Ok(AccountDetails {
            address: record.address.shown().to_string(),
            id: id.to_string(),
            name: Some(profile.name).filter(|name| !name.is_empty()),
            tenant: name,
            directory: profile.origin.map(|origin| origin.source),
            groups,
            login,
            forwarded,
            forwarded_to,
            keeps_copy,
            vacation_reply: rules.vacation.is_some(),
            forwarding_paused: forwarded && is_suspended && absence.forwards_to.is_none(),
            vacation_paused: rules.vacation.is_some() && is_suspended && !absence.replies,
            scripts: scripts.names.len(),
            active_script: scripts.active.is_some(),
            turned_off,
            created: record.created.into(),
            suspended: record.suspended.map(|suspension| suspension.since.into()),
            incoming_mail: match record.suspended {
                Some(suspension) if suspension.refuses_mail => "refused",
                Some(_) | None => "accepted",
            },
            password: match &record.password {
                _ if is_in_ldap => "in its directory",
                None if profile.invitation.is_some() => "none yet, invited",
                None => "none, only app passwords",
                Some(password) if password.hash.starts_with('{') => "imported, replaced at the next login",
                Some(password) if password.scram.is_some() => "set, works with PLAIN and SCRAM",
                Some(_) => "set, works with PLAIN only",
            },
            sending: Sending::of(snapshot.is_sending_banned(id)),
            password_networks: Vec::from_iter(snapshot.password_networks(id).iter().map(ToString::to_string)),
            login_names: snapshot.login_names_of(id).to_vec(),
            app_passwords: record.app_passwords.len(),
            identities: record.identities.len(),
            messages: state.usage.messages,
            size: Octets(state.usage.octets),
            limit_size: state.limits.octets.map(Octets),
            limit_messages: state.limits.messages,
            mailboxes: mailboxes.collect(),
        })
    }
}

fn turned_off_for(snapshot: &crate::DirectorySnapshot, tenant: TenantId) -> Vec<&'static str> {
    let features = SelfService::ALL.iter();
    let turned_off = features.filter(|feature| !snapshot.allows(tenant, **feature));
    turned_off.map(|feature| feature.word()).collect()
}

/// Whether the caller may see where an account forwards its mail. The target may be a private address, so it is shown only to
/// callers who could learn it from `forwarding show` or `account exposure`.
fn may_see_forwarding(caller: &Caller, has_role: bool) -> bool {
    let has_scope = caller.scopes.has(Scope::MailRead) || caller.scopes.has(Scope::PasswordsWrite);
    match caller.reach {
        Reach::Server => has_scope && !is_shell_reader(caller),
        Reach::Tenant(_) | Reach::Domains(..) => has_scope && !has_role,
        Reach::Account(..) => caller.scopes.has(Scope::MailRead),
    }
}

/// Delete an account and end its sessions; its address is free at once, and account undelete brings it back for 30 days
#[derive(Deserialize, JsonSchema)]
pub struct AccountDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Delete it for good, with all its mail; account erase also gives a receipt
    #[serde(default)]
    now: bool,
}

impl AccountDelete {
    /// Builds a request that deletes an account in a way that `account undelete` can reverse.
    #[must_use]
    pub const fn of(address: EmailAddress) -> Self {
        Self {
            address: Arg(address),
            now: false,
        }
    }
}

impl Operation for AccountDelete {
    const SPEC: Spec = Spec::change("account delete", "account undelete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = find(context, &self.address).await?;
        let address = account.record.address.clone();
        check_not_held(context, account.tenant, account.id, &address).await?;
        let retention = context.config().store.undelete_accounts;
        let is_kept = !self.now && !retention.is_zero() && has_format_level(context).await?;

        let messages = account.state.usage.messages;
        let count = account.state.mailboxes;
        let what = format!("delete the account {address} with {messages} messages in {count} mailboxes");
        let change = if is_kept {
            call.change(what)
                .undone_by(format!("account undelete {}", argument(&address)))
        } else {
            call.change(what + ", for good")
        };
        let change = change
            .with("messages", messages)
            .with("folders", count)
            .with("is_kept", is_kept);

        let work_context = context.clone();
        let work = async move {
            let mut notes = Vec::new();
            if is_kept {
                deleted::retire(&work_context, &account).await?;
            } else {
                notes = delete_with_aliases(&work_context, find(&work_context, &address).await?, Vec::new())
                    .await?;
            }

            let name = domain_of_account(&address)?;
            let is_empty = find_domain(&work_context, name)
                .await
                .is_ok_and(|(_, domain)| domain.addresses == 0);
            let note = format!(
                "{name} has no address left, and stays a local domain until you delete it (`domain delete {name}`)"
            );
            if is_empty {
                notes.push(note);
            }
            Ok(Notes::from(notes))
        };
        let touches = usize::try_from(messages.saturating_add(1)).unwrap_or(usize::MAX);
        change.touching(touches).make(context, work).await
    }
}

/// Limit what an account may store; a limit that is not given stays as it is
#[derive(Deserialize, JsonSchema)]
pub struct AccountLimit {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Size of all mail, such as 5 GB, or none
    size: Option<Arg<Limit<ByteSize>>>,
    /// Number of messages, or none
    messages: Option<Arg<Limit<u64>>>,
}

impl Operation for AccountLimit {
    const SPEC: Spec = Spec::change("account limit", "account limit");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant,
            id,
            record,
            state,
        } = find(context, &self.address).await?;
        let limits = changed_limits(state.limits, self.size, self.messages);
        if limits == state.limits {
            return Err(Problem::usage(
                "nothing to change: give another size (`--size`) or number of messages (`--messages`)",
            ));
        }

        let address = record.address;
        let change = call
            .change(format!("let {address} store {}", limits_in_words(limits)))
            .with("size", limits.octets)
            .with("messages", limits.messages)
            .undone_by(format!(
                "account limit {} {}",
                argument(&address),
                limit_options(state.limits)
            ));

        let limit = LimitAccount {
            tenant,
            account: id,
            limits,
        };
        super::make(change, context, Command::LimitAccount(limit)).await
    }
}

/// Suspend an account: nobody can log in, and its sessions end
#[derive(Deserialize, JsonSchema)]
pub struct AccountSuspend {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Also refuse new mail for it; without this it is accepted and kept
    #[serde(default)]
    refuse_mail: bool,
}

impl AccountSuspend {
    /// The address of the account that this request suspends.
    #[must_use]
    pub const fn address(&self) -> &EmailAddress {
        &self.address.0
    }
}

impl Operation for AccountSuspend {
    const SPEC: Spec = Spec::change("account suspend", "account resume");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = find(context, &self.address).await?;

        let address = record.address;
        let refuses_mail = self.refuse_mail;
        let mail = if refuses_mail { "refused" } else { "accepted" };
        let undo = match record.suspended {
            Some(before) if before.refuses_mail == refuses_mail => {
                return Err(Problem::failed(format!(
                    "{} is already suspended, and its mail is {mail}",
                    address.shown()
                )));
            }
            Some(before) => suspend_command_line(&address, before.refuses_mail),
            None => format!("account resume {}", argument(&address)),
        };

        let is_newly_suspended = record.suspended.is_none();
        let suspend = SuspendAccount {
            tenant,
            account: id,
            refuses_mail,
        };
        let work_context = context.clone();
        let work = async move {
            let open = suspended::count_connections(&work_context, suspended::Owner::Account(id)).await;
            commit(&work_context, Command::SuspendAccount(suspend)).await?;
            let told = suspended::end_sessions(&work_context, &|account| account == id).await;
            let mut notes = match open.max(told) {
                0 => Vec::new(),
                count => vec![format!("{count} sessions were told to end")],
            };

            let rules = work_context
                .read(move |store| script::mail_rules(&store.snapshot(), tenant, id))
                .await?;
            let is_forwarded = rules
                .rules
                .iter()
                .any(|rule| matches!(rule.action, RuleAction::Forward { .. }));
            if is_newly_suspended && (is_forwarded || rules.vacation.is_some()) {
                let note = "its forwarding and vacation reply stop; to keep them, set them again, or record that the person has left (`account leave`)";
                notes.push(note.to_owned());
            }
            Ok(Notes { notes })
        };

        call.change(format!("suspend {}; its mail is {mail}", address.shown()))
            .undone_by(undo)
            .make(context, work)
            .await
    }
}

fn suspend_command_line(address: &EmailAddress, refuses_mail: bool) -> String {
    let option = if refuses_mail { " --refuse-mail" } else { "" };
    format!("account suspend {}{option}", argument(address))
}

/// End the suspension of an account
#[derive(Deserialize, JsonSchema)]
pub struct AccountResume {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for AccountResume {
    const SPEC: Spec = Spec::change("account resume", "account suspend");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = find(context, &self.address).await?;
        let address = record.address;
        let Some(suspension) = record.suspended else {
            return Err(Problem::failed(format!("{} is not suspended", address.shown())));
        };

        let change = call
            .change(format!("resume {}", address.shown()))
            .undone_by(suspend_command_line(&address, suspension.refuses_mail));

        let resume = ResumeAccount { tenant, account: id };
        let work_context = context.clone();
        let work = async move {
            crate::access::end_sessions(&work_context, tenant, Some(id)).await?;
            commit(&work_context, Command::ResumeAccount(resume)).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}
