//! Web sessions: how they begin after each kind of log-in, and the operations on them.

use std::{net::IpAddr, time::Duration};

use config::GroupRole;
use directory::{
    DirectorySnapshot,
    access::IndexedCredential,
    commit,
    credentials::{
        factor_rule::provider_digest,
        provenance,
        rights::{Rights, password_digest},
        sessions::{LIFETIME, REMEMBERED_LIFETIME, end_if_unused, remembered_for},
    },
    snapshot_so_far,
};
use message::{
    address::{EmailAddress, is_unfit},
    id::AccountId,
};
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{
    Deserialize, Serialize,
    de::value::{Error, StrDeserializer},
};
use store::{
    command::{Batch, Command, Save},
    key::{SYSTEM_TENANT, access::CREDENTIALS, credential::SESSION_DETAILS},
    record::{
        access::{CredentialKind, Grant, Maker, StoredCredential},
        credential::{Fingerprint, SessionDetails},
    },
};

use crate::{
    compare_and_swap,
    credential::{CredentialSecret, id_of, save},
    grants::{RoleName, grant, in_tenant},
    postdated::is_postdated,
    rights::Principal,
};

/// How long a session lasts after a log-in by link or provider without an account: the server is not told when such a user loses
/// the role.
const LIFETIME_WITHOUT_ACCOUNT: Duration = Duration::from_hours(12);
/// How long the tokens of a user of the provider work after that user's last log-in.
const PROVIDER_USER_LIFETIME: Duration = Duration::from_hours(30 * 24);
/// The most sessions of one user. A further login ends the least important session: see `make_room`.
const MAX_SESSIONS: usize = 50;
/// Characters that are kept of the name of a user or a browser.
const MAX_NAME: usize = 200;

/// Somebody who has logged in.
pub struct SessionUser {
    name: String,
    grant: Grant,
    maker: Maker,
    password: Option<[u8; 32]>,
    /// The details of the session. `None` for a user without an account.
    details: Option<SessionDetails>,
}

impl SessionUser {
    /// The owner of an account. The snapshot must be from before the password was verified, so that a password that is replaced
    /// meanwhile gives no valid session.
    #[must_use]
    pub fn of_account(snapshot: &DirectorySnapshot, account: AccountId) -> Option<Self> {
        let tenant = snapshot.tenant(account)?;
        Some(Self {
            name: snapshot.address(account)?.to_string(),
            grant: Grant::Owner(tenant, account),
            maker: Maker::Account(tenant, account),
            password: password_digest(snapshot, account),
            details: Some(SessionDetails {
                epoch: snapshot.epoch_number(account),
                password: snapshot.password_fingerprint(account),
                passkey: None,
                is_remembered: false,
                last_administered: None,
            }),
        })
    }

    /// Records whether the user has asked to stay logged in on this device.
    #[must_use]
    pub const fn remembered(mut self, is_remembered: bool) -> Self {
        if let Some(details) = &mut self.details {
            details.is_remembered = is_remembered;
        }
        self
    }

    /// Records that the user has logged in with the passkey that has this id.
    pub(crate) fn with_passkey(mut self, id: &[u8]) -> Self {
        if let Some(details) = &mut self.details {
            details.passkey = Some(Fingerprint::of(id));
        }
        self
    }

    /// The owner of an account who has logged in at the OpenID provider, which stands in for a required second factor.
    #[must_use]
    pub fn of_account_at_provider(snapshot: &DirectorySnapshot, account: AccountId) -> Option<Self> {
        let mut user = Self::of_account(snapshot, account)?;
        // Mark the session as a login at the provider only if the tenant requires a second factor. An older node would refuse a marked
        // session, and that rule can exist only when all nodes are upgraded.
        if snapshot.factor_rule(snapshot.tenant(account)?).is_some() {
            user.password = Some(provider_digest(user.password));
        }
        Some(user)
    }

    /// Uses up a link of `angarium web`; `None` if it is unknown, used or expired.
    ///
    /// # Errors
    /// Fails when the store cannot be written.
    pub async fn of_link(context: &AdminContext, code: &CredentialSecret) -> Result<Option<Self>, Problem> {
        let (snapshot, now) = (snapshot_so_far(context).await?, context.clock.timestamp());
        let link = code
            .find(&snapshot)
            .filter(|it| matches!(it.record.kind, CredentialKind::Link))
            .filter(|link| !is_postdated(link.record.created, &context.clock));
        let Some(link) = link.filter(|link| Rights::of(&snapshot, link, now).is_ok()) else {
            return Ok(None);
        };
        let delete = Save::delete(&CREDENTIALS, link.tenant, &link.id).replacing(Some(&link.record))?;
        let StoredCredential {
            name, grant, maker, ..
        } = link.record.clone();
        Ok(compare_and_swap(context, delete).await?.then_some(Self {
            name,
            grant,
            maker,
            password: None,
            details: None,
        }))
    }

    /// Records the role that a user of the OpenID provider has now, on which the earlier sessions and tokens of this user depend.
    ///
    /// # Errors
    /// Fails when the user has no role, its tenant or domain does not exist, or the store cannot be written.
    pub async fn of_provider(
        context: &AdminContext,
        subject: &str,
        name: &str,
        role: Option<&GroupRole>,
    ) -> Result<Self, Problem> {
        let hash = provider_user_hash(subject);
        let (id, name, now) = (id_of(&hash), printable(name), context.clock.timestamp());
        let grant = match grant_of_group(context, role).await {
            Ok(grant) => grant,
            Err(why) => {
                commit(
                    context,
                    Command::Save(Save::delete(&CREDENTIALS, SYSTEM_TENANT, &id)),
                )
                .await?;
                return Err(why);
            }
        };
        // The user's record belongs to no tenant, because the user's role can move to another tenant. The name is left empty, so that
        // erasing a tenant need not remove it.
        let user = StoredCredential {
            hash,
            name: String::new(),
            kind: CredentialKind::ProviderUser,
            grant: grant.clone(),
            maker: Maker::Local,
            created: now,
            expires: Some(now + PROVIDER_USER_LIFETIME),
            last_used: None,
        };
        commit(
            context,
            Command::Save(Save::new(&CREDENTIALS, SYSTEM_TENANT, &id, &user)?),
        )
        .await?;
        Ok(Self {
            name,
            grant,
            maker: Maker::Credential(id),
            password: None,
            details: None,
        })
    }

    /// Begins a session, and returns the secret for its cookie.
    ///
    /// # Errors
    /// Fails when the store cannot be written.
    pub async fn begin(
        self,
        context: &AdminContext,
        peer: IpAddr,
        client: &str,
    ) -> Result<CredentialSecret, Problem> {
        let Self {
            name,
            grant,
            maker,
            password,
            mut details,
        } = self;
        let snapshot = snapshot_so_far(context).await?;
        make_room(context, &snapshot, &maker).await?;

        let tenant = grant.tenant().unwrap_or(SYSTEM_TENANT);
        if !provenance::can_be_recorded(context).await? {
            details = None;
        }
        if let Some(details) = &mut details {
            details.is_remembered &= snapshot.session_policy(tenant).remember_days > 0;
        }
        let lifetime = match &details {
            Some(details) if details.is_remembered => REMEMBERED_LIFETIME,
            _ if grant.account().is_some() => LIFETIME,
            _ => LIFETIME_WITHOUT_ACCOUNT,
        };

        let secret = CredentialSecret::generate("");
        let now = context.clock.timestamp();
        let session = StoredCredential {
            hash: secret.hash(),
            name,
            kind: CredentialKind::Session {
                password,
                peer,
                client: printable(client),
            },
            grant,
            maker,
            created: now,
            expires: Some(now + lifetime),
            last_used: None,
        };

        let Some(details) = details else {
            save(context, &session).await?;
            return Ok(secret);
        };
        let id = id_of(&session.hash);
        let both = vec![
            Command::Save(Save::new(&CREDENTIALS, tenant, &id, &session)?),
            Command::Save(Save::new(&SESSION_DETAILS, tenant, &id, &details)?),
        ];
        commit(context, Command::Batch(Batch(both))).await?;
        Ok(secret)
    }
}

/// Ends sessions of a user who has too many: first those that have ended anyway, and remembered devices last. So a script that logs
/// in again and again does not log out the user's phone.
async fn make_room(
    context: &AdminContext,
    snapshot: &DirectorySnapshot,
    maker: &Maker,
) -> Result<(), Problem> {
    let mut sessions = snapshot.credentials_made_by(maker);
    sessions.retain(|credential| credential.record.is_session());

    let now = context.clock.timestamp();
    sessions.sort_by_cached_key(|session| {
        let is_valid = Rights::unless_overdue(snapshot, session, now).is_ok();
        let is_remembered = remembered_for(snapshot, session).is_some();
        let last_used = session.last_used().unwrap_or(session.record.created);
        (is_valid, is_remembered, last_used)
    });

    let surplus = sessions.len().saturating_sub(MAX_SESSIONS - 1);
    for session in sessions.into_iter().take(surplus) {
        session.delete(context).await?;
    }
    Ok(())
}

fn provider_user_hash(subject: &str) -> [u8; 32] {
    blake3::derive_key("angarium user of the provider", subject.as_bytes())
}

/// Whether a session is that of an administrator without an account who has this subject at the OpenID provider.
#[must_use]
pub fn is_of_provider_user(snapshot: &DirectorySnapshot, session: &str, subject: &str) -> bool {
    let user = Maker::Credential(id_of(&provider_user_hash(subject)));
    let session = snapshot.access.credentials.get(session);
    session.is_some_and(|session| session.record.maker == user)
}

async fn grant_of_group(context: &AdminContext, role: Option<&GroupRole>) -> Result<Grant, Problem> {
    let role = role.ok_or_else(|| Problem::not_allowed("the user is in no group of oidc.roles"))?;
    let name = RoleName::deserialize(StrDeserializer::<Error>::new(&role.role))?;
    let context = in_tenant(context, role.tenant.clone()).await?;
    grant(&context, name, role.domains.clone(), None).await
}

pub(crate) fn printable(name: &str) -> String {
    name.chars().filter(|it| !is_unfit(*it)).take(MAX_NAME).collect()
}

/// List the sessions of web browsers, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct WebSessionList {
    /// Only those of this account
    #[schemars(extend("format" = "account"))]
    account: Option<Arg<EmailAddress>>,
}

/// A web session in a list.
#[derive(Serialize, JsonSchema)]
pub struct WebSessionRow {
    id: String,
    name: String,
    role: RoleName,
    /// From where the user logged in.
    peer: String,
    created: Time,
    last_used: Time,
    /// Whether this request came through it.
    current: bool,
    /// The browser.
    client: String,
    /// Whether its user has asked to stay logged in on that device.
    remembered: bool,
    /// When it ends unless it is used before.
    ends: Time,
}

impl Operation for WebSessionList {
    const SPEC: Spec = Spec::read("session list");
    type Answer = Vec<WebSessionRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let principal = Principal::of(context, &call.caller).await?;
        let candidates = if let Some(address) = &self.account {
            let (_, account) = principal.owner(context, address)?;
            principal.snapshot.sessions_of(account)
        } else {
            principal
                .own_credentials()
                .unwrap_or_else(|| principal.snapshot.all_credentials())
        };
        let sessions = principal.visible(context, candidates);

        let row = |session: &IndexedCredential| {
            let record = &session.record;
            let CredentialKind::Session { peer, client, .. } = &record.kind else {
                return None;
            };
            let rights =
                Rights::unless_overdue(&principal.snapshot, session, context.clock.timestamp()).ok()?;
            Some(WebSessionRow {
                id: session.id.clone(),
                name: record.name.clone(),
                role: RoleName::of(&rights.grant),
                peer: peer.to_string(),
                created: record.created.into(),
                last_used: session.last_used().unwrap_or(record.created).into(),
                current: call.caller.credential.as_ref() == Some(&session.id),
                client: client.clone(),
                remembered: remembered_for(&principal.snapshot, session).is_some(),
                ends: end_if_unused(&principal.snapshot, session, &rights.grant).into(),
            })
        };
        Ok(sessions.into_iter().filter_map(row).collect())
    }
}

/// End the session of a web browser
#[derive(Deserialize, JsonSchema)]
pub struct WebSessionEnd {
    /// Its id, from session list
    id: String,
}

impl Operation for WebSessionEnd {
    const SPEC: Spec = Spec::permanent("session end", "the user has to log in again");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let principal = Principal::of(context, &call.caller).await?;
        let found = principal
            .snapshot
            .access
            .credentials
            .get(&self.id)
            .filter(|it| it.record.is_session());
        let session = principal.visible(context, Vec::from_iter(found)).pop().cloned();
        let session = session.ok_or_else(|| Problem::not_found("there is no such session"))?;
        let change = call
            .change(format!("end a web session of {}", session.record.name))
            .with("name", session.record.name.as_str());
        let at = context.clone();
        let work = async move { session.delete(&at).await.map(|()| Notes::default()) };
        change.make(context, work).await
    }
}
