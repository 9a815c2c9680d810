//! Operations on passwords, app passwords, and the additional addresses (identities) that an account may send as.

use std::time::Duration;

use auth::AppPassword;
use message::address::EmailAddress;
use operation_schema::{Problem, Scope, Spec, Time, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{AddAppPassword, AddIdentity, Batch, Command, RemoveAppPassword, RemoveIdentity, SetPassword},
    record::{
        directory::{self as records, Identity, Protocol},
        restriction::RestrictedCredential,
    },
};

use super::{
    accounts::{FoundAccount, find},
    argument, commit,
    credentials::{
        CredentialSource, Fingerprint,
        restricting::{RestrictionDetails, RestrictionOptions, commit_restricted},
    },
    current_snapshot,
    history::{app_passwords::last_uses, record_use},
    new_password::NewPassword,
    profiles,
    restrictions::{Networks, RestrictionEdit},
};

/// Set the password of an account; the web sessions and connections of the old one end
#[derive(Deserialize, JsonSchema)]
pub struct AccountPassword {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    #[serde(flatten)]
    password: NewPassword,
}

impl Operation for AccountPassword {
    const SPEC: Spec = Spec::permanent("account password", "the old password is not known");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = find(context, &self.address).await?;
        profiles::check_own_password(context, &account).await?;
        let snapshot = current_snapshot(context).await?;
        let name = snapshot.name(account.id).unwrap_or_default().to_owned();
        let known = [account.record.address.to_string(), name];
        let password = self.password.validate(context, call, known).await?;

        record_use(context, call, &account, "set the password").await?;
        let FoundAccount {
            tenant, id, record, ..
        } = account;
        let work_context = context.clone();
        let work = async move {
            let (password, notes) = password.stored(&work_context).await?;
            let set = SetPassword {
                tenant,
                account: id,
                password,
            };
            commit(&work_context, Command::SetPassword(set)).await?;
            Ok(notes)
        };
        call.change(format!("set the password of {}", record.address.shown()))
            .make(context, work)
            .await
    }
}

/// A protocol that accepts an app password.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum AppPasswordProtocol {
    Smtp,
    Pop3,
    Imap,
    Dav,
    Activesync,
    Jmap,
}

impl From<AppPasswordProtocol> for Protocol {
    fn from(protocol: AppPasswordProtocol) -> Self {
        match protocol {
            AppPasswordProtocol::Smtp => Self::Smtp,
            AppPasswordProtocol::Pop3 => Self::Pop3,
            AppPasswordProtocol::Imap => Self::Imap,
            AppPasswordProtocol::Dav => Self::Dav,
            AppPasswordProtocol::Activesync => Self::ActiveSync,
            AppPasswordProtocol::Jmap => Self::Jmap,
        }
    }
}

/// The protocols that enforce the limits of a restricted app password, such as read-only access. ManageSieve and ActiveSync do not,
/// so they refuse restricted passwords.
const RESTRICTED_PROTOCOLS: [Protocol; 5] = [
    Protocol::Smtp,
    Protocol::Pop3,
    Protocol::Imap,
    Protocol::Dav,
    Protocol::Jmap,
];

/// Checks the protocols that a request names for a restricted password, and returns them. If it names none, returns all protocols
/// that enforce restrictions.
fn restricted_protocols(
    wanted: Vec<Protocol>,
    options: &RestrictionOptions,
) -> Result<Vec<Protocol>, Problem> {
    if let Some(other) = wanted
        .iter()
        .find(|protocol| !RESTRICTED_PROTOCOLS.contains(protocol))
    {
        let problem = Problem::usage(format!("{other} does not take restricted passwords"));
        return Err(problem.in_field("protocol"));
    }

    for protocol in &wanted {
        options.check_usable_in_protocol(*protocol)?;
    }

    let mut protocols = RESTRICTED_PROTOCOLS.to_vec();
    protocols.retain(|protocol| wanted.is_empty() || wanted.contains(protocol));
    Ok(protocols)
}

/// Create a password for one mail program and show it, only this once
#[derive(Deserialize, JsonSchema)]
pub struct AppPasswordAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the password, such as telephone
    name: String,
    /// Protocols that accept the app password; all unless given, may be repeated
    #[serde(default)]
    protocol: Vec<AppPasswordProtocol>,
    /// How long the app password is valid, such as 90d; without end unless given
    expires: Option<Arg<Duration>>,
    /// The only networks from which the app password works, such as 127.0.0.0/8,::1; all unless given
    password_networks: Option<Arg<Networks>>,
    #[serde(flatten)]
    restriction: RestrictionOptions,
}

/// A new app password.
#[derive(Serialize, JsonSchema)]
pub struct CreatedAppPassword {
    app_password: String,
    /// What the password may do; present only for a restricted password.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-json-only" = true))]
    restriction: Option<RestrictionDetails>,
}

impl Operation for AppPasswordAdd {
    const SPEC: Spec = Spec::change("account app-password add", "account app-password remove");
    type Answer = Changed<CreatedAppPassword>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = find(context, &self.address).await?;
        let tenant = account.tenant;
        let id = account.id;
        // Help desk staff must not add an app password to somebody else's account. Unlike a password reset, the owner would not notice
        // it, so they could read the mail in secret.
        if call.caller.account != Some((tenant, id)) && !call.caller.scopes.has(Scope::AccountsWrite) {
            return Err(Problem::not_allowed(
                "an app password for another account needs the scope accounts:write",
            ));
        }

        let networks = self
            .password_networks
            .map(|networks| networks.0.0)
            .unwrap_or_default();
        let mut network_limits = None;
        if !networks.is_empty() {
            network_limits = Some(RestrictionEdit::begin(context, tenant, id).await?);
        }

        let mut protocols: Vec<Protocol> = self.protocol.into_iter().map(Into::into).collect();
        let restriction = self.restriction.restriction(context, (tenant, id)).await?;
        let mut details = None;
        if let Some(restriction) = &restriction {
            protocols = restricted_protocols(protocols, &self.restriction)?;
            let access = Some(restriction.clone().into());
            details = RestrictionDetails::of(context, &call.caller, (tenant, id), access).await?;
        }
        let is_restricted = restriction.is_some();
        let noun = if is_restricted {
            "restricted app password"
        } else {
            "app password"
        };

        record_use(context, call, &account, "added an app password").await?;
        let address = account.record.address;
        let name = quoted(&self.name);
        let work_context = context.clone();
        let work = async move {
            let password = AppPassword::generate(rand::random());
            let created = work_context.clock.timestamp();
            // A restricted app password is stored with an empty list of protocols; its real protocols are in the separate restriction
            // record. So if that record is lost, or a node ignores it, the password grants nothing instead of everything.
            let fully_opened = match &restriction {
                Some(_) => Some(Vec::new()),
                None if protocols.is_empty() => None,
                None => Some(protocols.clone()),
            };
            let app_password = records::AppPassword {
                name: self.name,
                hash: password.hash(),
                protocols: fully_opened,
                created,
                expires: self.expires.map(|lifetime| created + lifetime.0),
            };
            let restricted = restriction.map(|restriction| RestrictedCredential {
                source: CredentialSource::AppPassword(Fingerprint::of(&app_password.hash)),
                protocols,
                restriction,
            });

            let mut side_records = Vec::new();
            if let Some(mut network_limits) = network_limits {
                network_limits.limit_app_password(&app_password, networks);
                side_records.push(network_limits.command()?);
            }
            let add = AddAppPassword {
                tenant,
                account: id,
                app_password,
            };
            commit_app_password(&work_context, add, side_records, restricted).await?;

            Ok(CreatedAppPassword {
                app_password: password.reveal().as_str().to_owned(),
                restriction: details,
            })
        };
        call.change(format!("create the {noun} {name} of {address}"))
            .with("restricted", is_restricted)
            .with("name", name.to_string())
            .undone_by(format!(
                "account app-password remove {} {name}",
                argument(&address)
            ))
            .make(context, work)
            .await
    }
}

/// Commits an app password in one batch with its other records, so that the password never exists without its network limits or its
/// restriction.
async fn commit_app_password(
    context: &AdminContext,
    add: AddAppPassword,
    mut commands: Vec<Command>,
    restricted: Option<RestrictedCredential>,
) -> Result<(), Problem> {
    let owner = (add.tenant, add.account);
    if commands.is_empty() && restricted.is_none() {
        commit(context, Command::AddAppPassword(add)).await?;
        return Ok(());
    }

    commands.push(Command::AddAppPassword(add));
    if let Some(restricted) = restricted {
        return commit_restricted(context, owner, restricted, commands).await;
    }
    commit(context, Command::Batch(Batch(commands))).await?;
    Ok(())
}

/// List the app passwords of an account
#[derive(Deserialize, JsonSchema)]
pub struct AppPasswordList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// An app password in a list.
#[derive(Serialize, JsonSchema)]
pub struct AppPasswordRow {
    name: String,
    /// Protocols that accept the app password; null for all.
    protocols: Option<Vec<&'static str>>,
    expires: Option<Time>,
    created: Time,
    /// The networks from which the app password works; empty for all.
    networks: Vec<String>,
    /// The last recorded login with the app password. Later logins within the same hour are not recorded.
    last_used: Option<Time>,
    /// What the app password may do, in words; null if it is not restricted.
    restricted_to: Option<String>,
    /// What the app password may do, as fields for programs.
    #[schemars(extend("x-code" = true))]
    restriction: Option<RestrictionDetails>,
}

impl Operation for AppPasswordList {
    const SPEC: Spec = Spec::read("account app-password list");
    type Answer = Vec<AppPasswordRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = find(context, &self.address).await?;
        let snapshot = current_snapshot(context).await?;
        let uses = context.read(move |store| last_uses(&store.snapshot(), tenant, id));
        let uses = uses.await?.unwrap_or_default();

        let mut rows = Vec::new();
        for password in record.app_passwords {
            let fingerprint = Fingerprint::of(&password.hash);
            let last_use = uses.0.iter().find(|(known, _)| *known == fingerprint);
            let networks = snapshot.app_password_networks(id, &password);

            let access = snapshot.access_of_app_password(id, &password);
            let restriction = RestrictionDetails::of(context, &call.caller, (tenant, id), access).await?;
            let protocols = if password.is_restricted() {
                Some(snapshot.restricted_protocols(id, &password))
            } else {
                password.protocols.as_deref()
            };

            rows.push(AppPasswordRow {
                name: password.name.clone(),
                protocols: protocols
                    .map(|protocols| protocols.iter().map(|protocol| protocol.word()).collect()),
                expires: password.expires.map(Into::into),
                created: password.created.into(),
                networks: networks.iter().map(ToString::to_string).collect(),
                last_used: last_use.map(|(_, time)| (*time).into()),
                restricted_to: restriction.as_ref().map(ToString::to_string),
                restriction,
            });
        }
        Ok(rows)
    }
}

/// Remove the password of a mail program
#[derive(Deserialize, JsonSchema)]
pub struct AppPasswordRemove {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the password
    name: String,
}

impl Operation for AppPasswordRemove {
    const SPEC: Spec = Spec::permanent(
        "account app-password remove",
        "the password is not stored; create another one",
    );
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = find(context, &self.address).await?;
        let address = record.address;
        let name = self.name;
        if !record.app_passwords.iter().any(|known| known.name == name) {
            return Err(Problem::not_found(format!(
                "{address} has no app password {name:?}"
            )));
        }
        let change = call
            .change(format!("remove the app password {} of {address}", quoted(&name)))
            .with("name", name.as_str());
        let remove = RemoveAppPassword {
            tenant,
            account: id,
            name,
        };
        super::make(change, context, Command::RemoveAppPassword(remove)).await
    }
}

/// Allow an account to send as another address, or as every address of a domain
#[derive(Deserialize, JsonSchema)]
pub struct IdentityAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// An address, or @example.org for all addresses of the domain
    identity: Arg<Identity>,
}

impl Operation for IdentityAdd {
    const SPEC: Spec = Spec::change("account identity add", "account identity remove");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = find(context, &self.address).await?;
        let address = record.address;
        let identity = self.identity.0;
        if let Some(domain) = identity.to_string().strip_prefix("*@") {
            let hint = format!("* is no pattern here: write @{domain} for all addresses of the domain");
            return Err(Problem::usage(hint).in_field("identity"));
        }

        let snapshot = super::current_snapshot(context).await?;
        if identity
            .domain()
            .and_then(|domain| snapshot.tenant_of_domain(domain))
            != Some(tenant)
        {
            return Err(Problem::not_found(format!(
                "{identity} is in no local domain of this tenant, so SPF and DKIM would fail for it; add the domain first (`domain add`)"
            )));
        }

        let change = call
            .change(format!("allow {address} to send as {identity}"))
            .undone_by(format!(
                "account identity remove {} {}",
                argument(&address),
                argument(&identity)
            ));
        let add = AddIdentity {
            tenant,
            account: id,
            identity,
        };
        super::make(change, context, Command::AddIdentity(add)).await
    }
}

/// List what an account may send as, besides its own address
#[derive(Deserialize, JsonSchema)]
pub struct IdentityList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for IdentityList {
    const SPEC: Spec = Spec::read("account identity list");
    type Answer = Vec<String>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<String>, Problem> {
        let identities = find(context, &self.address).await?.record.identities;
        Ok(identities.iter().map(Identity::to_string).collect())
    }
}

/// Stop an account from sending as another address
#[derive(Deserialize, JsonSchema)]
pub struct IdentityRemove {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The address, or @example.org, as identity list shows it
    identity: Arg<Identity>,
}

impl Operation for IdentityRemove {
    const SPEC: Spec = Spec::change("account identity remove", "account identity add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = find(context, &self.address).await?;
        let address = record.address;
        let known = record
            .identities
            .into_iter()
            .find(|known| known.is_same(&self.identity));
        let Some(identity) = known else {
            let identity = self.identity.0;
            return Err(Problem::not_found(format!(
                "{address} has no identity {identity}"
            )));
        };
        let change = call
            .change(format!("no longer allow {address} to send as {identity}"))
            .undone_by(format!(
                "account identity add {} {}",
                argument(&address),
                argument(&identity)
            ));
        let remove = RemoveIdentity {
            tenant,
            account: id,
            identity,
        };
        super::make(change, context, Command::RemoveIdentity(remove)).await
    }
}
