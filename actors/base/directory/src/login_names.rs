//! The operations on additional login names, such as `web7_carol`. Such a name logs in to an account, but receives no mail.
//!
//! A name has one record for the whole server, so two tenants cannot both get the name. The record stays while its account can be
//! undeleted, but another account may take the name in that time. A periodic cleanup removes the record once the account is permanently
//! deleted.

use message::{DomainName, EmailAddress};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::{SYSTEM_TENANT, logins::LOGIN_NAMES},
    propose::ProposeError,
    read::{directory, outbound::saved},
    record::logins::{LOGINS_FORMAT_LEVEL, LoginNameOwner},
    view::View,
};

use crate::{
    Directory, DirectorySnapshot,
    accounts::{FoundAccount, find},
    argument, commit, current_snapshot, require_level,
    snapshot::login_names::normalise,
};

const MAX_NAME_BYTES: usize = 255;
const MAX_NAMES_PER_ACCOUNT: usize = 20;

/// An additional login name, normalised to the form in which it is stored.
struct AdditionalName(String);

impl Word for AdditionalName {
    const FORMAT: &'static str = "login";

    fn parse(word: &str) -> Result<Self, String> {
        let name = normalise(word);
        // HTTP Basic authentication ends the name at a colon, and reads the text before a backslash as a Windows domain.
        let is_forbidden = |character: char| {
            character.is_whitespace() || character.is_control() || matches!(character, ':' | '\\')
        };

        if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains(is_forbidden) {
            return Err(format!(
                "{word:.300?}: a login name has 1 to {MAX_NAME_BYTES} bytes, and no space, control character, colon or backslash"
            ));
        }
        Ok(Self(name))
    }
}

/// Let a further name log in to an account; the name receives no mail
#[derive(Deserialize, JsonSchema)]
pub struct LoginNameAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The login name, such as web7_carol, or an address in a former domain
    name: Arg<AdditionalName>,
}

impl Operation for LoginNameAdd {
    const SPEC: Spec = Spec::change("account login-name add", "account login-name remove");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = find(context, &self.address).await?;
        let name = self.name.0.0;
        require_level(context, LOGINS_FORMAT_LEVEL).await?;

        // The name may be the address of an account in another tenant, which need not be loaded yet.
        let server = context.of_tenant(None);
        let snapshot = current_snapshot(&server).await?;
        if let Ok(directory) = context.service::<Directory>() {
            directory.look_up_login(snapshot.login_name(&name).key()).await?;
        }
        check_new_name(&*current_snapshot(&server).await?, call, &account, &name)?;

        let owner = LoginNameOwner {
            tenant: account.tenant,
            account: account.id,
        };
        let wanted = name.clone();
        let claim = server
            .read(move |store| build_assign_name_command(&store.snapshot(), &wanted, owner))
            .await?;

        let address = &account.record.address;
        let change = call
            .change(format!("let {name} log in to {address}"))
            .with("name", name.as_str())
            .undone_by(format!(
                "account login-name remove {} {}",
                argument(address),
                argument(&name)
            ));
        let work = async move {
            match commit(&server, claim).await {
                Ok(_) => Ok(Notes::default()),
                Err(ProposeError::Rejected(Rejected::Stale(_))) => Err(name_taken_error(&name)),
                Err(error) => Err(error.into()),
            }
        };
        change.make(context, work).await
    }
}

fn check_new_name(
    snapshot: &DirectorySnapshot,
    call: &Call,
    account: &FoundAccount,
    name: &str,
) -> Result<(), Problem> {
    let address = &account.record.address;
    if snapshot.group(account.id).is_some() {
        return Err(Problem::failed(format!(
            "{address} is a group; its members log in as themselves"
        )));
    }

    // Refuse a name in somebody else's domain before checking whether the name is taken. Otherwise the error "taken" would reveal
    // which accounts exist in that domain.
    let domain = name
        .rsplit_once('@')
        .and_then(|(_, domain)| DomainName::parse_utf8(domain).ok());
    if let Some(domain) = domain
        && let Some(tenant) = snapshot.tenant_of_domain(&domain)
        && (tenant != account.tenant || !call.caller.reach.has_domain(&domain))
    {
        return Err(Problem::not_allowed(format!(
            "{name} is in a domain of another tenant or of another administrator"
        )));
    }

    match snapshot.account_of_login(&snapshot.login_name(name)) {
        Some(holder) if holder == account.id => {
            return Err(Problem::failed(format!("{name} already logs in to {address}")));
        }
        Some(_) => return Err(name_taken_error(name)),
        None => {}
    }

    if snapshot.login_names_of(account.id).len() >= MAX_NAMES_PER_ACCOUNT {
        return Err(Problem::failed(format!(
            "an account can have {MAX_NAMES_PER_ACCOUNT} further login names; remove one first"
        )));
    }
    Ok(())
}

/// Builds the command that assigns a login name to an account. The store rejects the command if another account gets the name
/// first. Does blocking I/O.
fn build_assign_name_command(view: &View, name: &str, owner: LoginNameOwner) -> Result<Command, Problem> {
    let earlier = saved(view, &LOGIN_NAMES, SYSTEM_TENANT, name)?;
    if let Some(earlier) = earlier
        && directory::account(view, earlier.tenant, earlier.account)?.is_some()
    {
        return Err(name_taken_error(name));
    }

    let save = Save::new(&LOGIN_NAMES, SYSTEM_TENANT, name, &owner)?;
    Ok(Command::Save(save.replacing(earlier.as_ref())?))
}

/// The error for a login name that is taken. It does not name the owner, because that account may belong to another tenant.
fn name_taken_error(name: &str) -> Problem {
    Problem::failed(format!("the login name {name} is taken by another account"))
}

/// Stop a further name from logging in to an account; open sessions go on
#[derive(Deserialize, JsonSchema)]
pub struct LoginNameRemove {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The name, as account login-name list shows it
    name: Arg<AdditionalName>,
}

impl Operation for LoginNameRemove {
    const SPEC: Spec = Spec::change("account login-name remove", "account login-name add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = find(context, &self.address).await?;
        let address = &account.record.address;
        let name = self.name.0.0;

        let server = context.of_tenant(None);
        let owner = server.node.read_saved(LOGIN_NAMES, SYSTEM_TENANT, &name).await?;
        let Some(owner) = owner.filter(|owner| owner.account == account.id) else {
            return Err(Problem::not_found(format!("{address} has no login name {name}")));
        };

        // The store rejects the command if the name has got another owner since it was read.
        let delete = Save::delete(&LOGIN_NAMES, SYSTEM_TENANT, &name).replacing(Some(&owner))?;
        let work = async move {
            commit(&server, Command::Save(delete)).await?;
            Ok(Notes::default())
        };
        call.change(format!("no longer let {name} log in to {address}"))
            .with("name", name.as_str())
            .undone_by(format!(
                "account login-name add {} {}",
                argument(address),
                argument(&name)
            ))
            .make(context, work)
            .await
    }
}

/// List the further login names of an account, or of all accounts
#[derive(Deserialize, JsonSchema)]
pub struct LoginNameList {
    /// Only the login names of this account
    #[schemars(extend("format" = "account"))]
    address: Option<Arg<EmailAddress>>,
}

/// A further login name in a list.
#[derive(Serialize, JsonSchema)]
pub struct LoginNameRow {
    name: String,
    address: String,
    /// False while the name is the address of another account, or is in a domain of another tenant.
    logs_in: bool,
}

impl Operation for LoginNameList {
    const SPEC: Spec = Spec::read("account login-name list").argument("address");
    type Answer = Vec<LoginNameRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let snapshot = current_snapshot(context).await?;
        let mut names = Vec::new();
        if let Some(address) = &self.address {
            if !call.caller.reach.has_address(address) {
                return Err(Problem::not_found(format!("there is no account {}", address.0)));
            }
            let account = find(context, address).await?.id;
            names.extend(
                snapshot
                    .login_names_of(account)
                    .iter()
                    .map(|name| (name, account)),
            );
        } else {
            let own_tenant = context.store.tenant();
            for (name, owner) in snapshot.all_login_names() {
                if own_tenant.is_none_or(|tenant| tenant == owner.tenant) {
                    names.push((name, owner.account));
                }
            }
            names.sort_unstable();
        }

        let mut rows = Vec::new();
        for (name, account) in names {
            // Skip the names of deleted accounts, which have no address in the snapshot.
            let address = snapshot.address(account);
            if let Some(address) = address.filter(|address| call.caller.reach.has_address(address)) {
                rows.push(LoginNameRow {
                    name: name.clone(),
                    address: address.shown().to_string(),
                    logs_in: snapshot.account_of_login(&snapshot.login_name(name)) == Some(account),
                });
            }
        }
        Ok(rows)
    }
}
