//! The secrets of tokens and sessions, and a credential that a client has presented.

mod session;
mod uses;

use std::net::IpAddr;

use data_encoding::HEXLOWER;
use directory::{
    Directory, DirectorySnapshot,
    access::IndexedCredential,
    commit,
    credentials::{
        CredentialRef, CredentialSource,
        access::Access,
        connections::CredentialEnd,
        factor_rule,
        rights::{Rights, chain, require_tenants},
    },
};
use message::{address::EmailAddress, time::Timestamp};
use operation_schema::{Problem, Role, Scopes};
use runtime::{
    admin::{AdminContext, Caller, Reach},
    clock::Clock,
};
use store::{
    command::{Command, Save},
    key::{SYSTEM_TENANT, access::CREDENTIALS},
    record::{
        access::{CredentialKind, Grant, Maker, StoredCredential},
        directory::Protocol,
    },
};

use self::session::keeps_role;
use crate::{
    grants::{GrantDetails, RoleName},
    postdated::is_postdated_session,
};

/// The beginning of the secret of a restricted token. The secrets of other tokens have a hexadecimal digit after `ang_`.
pub(crate) const RESTRICTED_PREFIX: &str = "ang_r";

/// The secret of a token, a session or a link.
pub struct CredentialSecret(pub String);

impl CredentialSecret {
    /// 256 random bits after a prefix.
    #[must_use]
    pub fn generate(prefix: &str) -> Self {
        Self(format!(
            "{prefix}{}",
            HEXLOWER.encode(&rand::random::<[u8; 32]>())
        ))
    }

    /// Derives a key from the secret for one purpose. The key reveals neither the secret nor the key for another purpose.
    #[must_use]
    pub fn derive(&self, purpose: &str) -> [u8; 32] {
        blake3::derive_key(purpose, self.0.as_bytes())
    }

    pub(crate) fn hash(&self) -> [u8; 32] {
        // A build that does not know restrictions computes the plain hash, so it does not even find such a token.
        if self.0.starts_with(RESTRICTED_PREFIX) {
            return self.derive("angarium restricted token");
        }
        blake3::hash(self.0.as_bytes()).into()
    }

    /// Whether enough of the directory is loaded that [`Credential::verify`] can decide.
    #[must_use]
    pub fn can_be_verified(&self, snapshot: &DirectorySnapshot) -> bool {
        match self.find(snapshot) {
            Some(found) => require_tenants(snapshot, found).is_ok(),
            None => snapshot.is_complete(),
        }
    }

    /// Looks up the stored credential that has this secret, whether or not the credential is still valid.
    #[must_use]
    pub fn find<'s>(&self, snapshot: &'s DirectorySnapshot) -> Option<&'s IndexedCredential> {
        let hash = self.hash();
        let found = snapshot.access.credentials.get(&id_of(&hash))?;
        // Comparing `blake3::Hash` values takes constant time, so timing reveals nothing about the stored hash.
        (blake3::Hash::from(hash) == found.record.hash).then_some(found)
    }
}

/// The id of a credential is the beginning of its hash.
pub(crate) fn id_of(hash: &[u8; 32]) -> String {
    HEXLOWER.encode(&hash[..12])
}

/// Stores a credential under its tenant. Requests can use the credential as soon as this function returns.
pub(crate) async fn save(context: &AdminContext, record: &StoredCredential) -> Result<(), Problem> {
    let tenant = record.grant.tenant().unwrap_or(SYSTEM_TENANT);
    let save = Save::new(&CREDENTIALS, tenant, &id_of(&record.hash), record)?;
    commit(context, Command::Save(save)).await?;
    Ok(())
}

/// The secret that a client has sent with a request, and how it arrived.
pub struct Presented<'s> {
    /// The secret of the token or session.
    pub secret: &'s CredentialSecret,
    /// Whether the secret came in the cookie, not as a bearer token.
    pub is_cookie: bool,
    /// The address of the client.
    pub peer: IpAddr,
    /// Whether the client's address is in the setting `web.console`. From other addresses, an administrator's session has only the
    /// rights of an account owner.
    pub is_console: bool,
    /// Whether a page has sent the request without any action of the user. Such a request does not reset the session's idle timeout.
    pub is_background: bool,
}

/// Whether a credential is presented for an ordinary request, or only for setting up a second factor.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Any,
    FactorSetup,
}

/// The facts about a request, such as the client's IP address, that limit the rights of its token or session.
#[derive(Clone, Copy)]
struct Circumstances {
    purpose: Purpose,
    peer: IpAddr,
    is_console: bool,
    /// When the user of the session last re-authenticated (gave a proof). The login itself does not count.
    proved: Option<Timestamp>,
}

/// A token or a session that was valid when its request came.
#[derive(Clone)]
pub struct Credential {
    /// The rights that the credential had when the request came.
    pub caller: Caller,
    /// The id of the token or session, which is not secret.
    pub id: String,
    /// A key that is derived from the credential's secret, and is stored nowhere.
    pub key: [u8; 32],
    grant: Grant,
    access: Access,
    is_session: bool,
    is_background: bool,
    circumstances: Circumstances,
    directory: Directory,
    clock: Clock,
}

impl Credential {
    /// Looks up and verifies the secret of a token or session in memory, and records the time of use. `None` if the secret is unknown.
    ///
    /// # Errors
    /// Fails if the secret is known but refused, or if its tenant may not be loaded yet.
    pub fn verify(context: &AdminContext, presented: &Presented<'_>) -> Result<Option<Self>, Problem> {
        Self::verify_for(Purpose::Any, context, presented)
    }

    /// Like [`Self::verify`], for the requests that set up a second factor. A session whose deadline for the setup has passed is
    /// accepted, but has no scopes.
    ///
    /// # Errors
    /// Fails if the secret is known but refused.
    pub fn verify_for_setup(
        context: &AdminContext,
        presented: &Presented<'_>,
    ) -> Result<Option<Self>, Problem> {
        Self::verify_for(Purpose::FactorSetup, context, presented)
    }

    fn verify_for(
        purpose: Purpose,
        context: &AdminContext,
        presented: &Presented<'_>,
    ) -> Result<Option<Self>, Problem> {
        let Presented {
            secret,
            is_cookie,
            peer,
            is_console,
            is_background,
        } = *presented;
        let directory = context.service::<Directory>()?;
        let (snapshot, now) = (directory.snapshot(), context.clock.timestamp());
        let Some(found) = secret.find(&snapshot) else {
            // A secret does not name its tenant, so it may belong to any that is not loaded.
            if !snapshot.is_complete() {
                return Err(directory::still_loading());
            }
            return Ok(None);
        };
        require_tenants(&snapshot, found)?;
        if is_cut_off(directory, &snapshot, found) {
            return Err(Problem::unavailable(
                "a shard that decides the rights of this token or session is unavailable",
            ));
        }

        match &found.record.kind {
            CredentialKind::Session { .. }
                if is_cookie && !is_postdated_session(&found.record, &context.clock) => {}
            CredentialKind::Token { networks, .. } if !is_cookie => {
                if !networks.is_empty() && !networks.iter().any(|network| network.contains(peer)) {
                    return Err(Problem::not_allowed(format!(
                        "the token may not be used from {peer}"
                    )));
                }
            }
            _ => return Ok(None),
        }
        let circumstances = Circumstances {
            purpose,
            peer,
            is_console,
            proved: None,
        };
        let (caller, grant) = caller(&snapshot, found, circumstances, now)?;
        if !(is_cookie && is_background) {
            uses::note_use(context, found, now);
        }
        Ok(Some(Self {
            caller,
            id: found.id.clone(),
            key: secret.derive("angarium credential key"),
            grant,
            access: snapshot.access_of_stored(&found.id),
            is_session: is_cookie,
            is_background,
            circumstances,
            directory: directory.clone(),
            clock: context.clock,
        }))
    }

    /// Begins to watch for the end of this token or session, so that a long-lived stream can be closed then.
    #[must_use]
    pub fn watch_end(&self) -> CredentialEnd {
        let source = if self.is_session {
            CredentialSource::Session(self.id.clone())
        } else {
            CredentialSource::Token(self.id.clone())
        };
        let account = self.caller.account.map(|(_, account)| account);
        let epoch = account.map_or(0, |account| self.directory.snapshot().epoch_number(account));
        self.directory.end_of(
            CredentialRef {
                account,
                epoch,
                source,
            },
            Protocol::Web,
        )
    }

    /// What the credential may do within its account. Only a token can be restricted.
    #[must_use]
    pub const fn access(&self) -> &Access {
        &self.access
    }

    /// Whether it is the session of a browser.
    #[must_use]
    pub const fn is_session(&self) -> bool {
        self.is_session
    }

    /// The time by which the user of this session must set up a second factor, if a required one is missing.
    #[must_use]
    pub fn factor_deadline(&self) -> Option<Timestamp> {
        let snapshot = self.directory.snapshot();
        factor_rule::deadline(&snapshot, &snapshot.access.credentials.get(&self.id)?.record)
    }

    /// The role of this credential, with the tenant and domains that the role applies to.
    #[must_use]
    pub fn details(&self) -> GrantDetails {
        GrantDetails::of(&self.directory.snapshot(), &self.grant)
    }

    /// The credential's current rights; `None` if the credential is no longer valid. This reads only memory, and does not count as a
    /// use.
    #[must_use]
    pub fn current(&self) -> Option<Caller> {
        self.caller_now(self.circumstances.is_console)
    }

    /// The rights of the owner, if this is a session of that account: administrators have mail, too.
    #[must_use]
    pub fn as_owner_of(&self, address: &EmailAddress) -> Option<Caller> {
        let owner = self.is_session.then(|| self.caller_now(false))??;
        owner.reach.has_address(address).then_some(owner)
    }

    /// Whether this credential derives from a log-in of this account. A token that an administrator has made for the account does not.
    #[must_use]
    pub fn is_made_by(&self, address: &EmailAddress) -> bool {
        let snapshot = self.directory.snapshot();
        let found = snapshot.access.credentials.get(&self.id);
        let first = found.and_then(|found| chain(&snapshot, found).last());
        let account = snapshot.account(&address.lookup_key());
        first.is_some_and(|it| matches!(it.record.maker, Maker::Account(_, maker) if Some(maker) == account))
    }

    fn caller_now(&self, is_console: bool) -> Option<Caller> {
        let snapshot = self.directory.snapshot();
        let found = snapshot.access.credentials.get(&self.id)?;
        if is_cut_off(&self.directory, &snapshot, found) {
            return None;
        }
        let circumstances = Circumstances {
            purpose: Purpose::Any,
            is_console,
            ..self.circumstances
        };
        let (caller, _) = caller(&snapshot, found, circumstances, self.clock.timestamp()).ok()?;
        Some(caller)
    }
}

/// Whether the token or session with this id is valid. This reads only memory, and does not count as a use.
#[must_use]
pub fn is_valid(snapshot: &DirectorySnapshot, id: &str, now: Timestamp) -> bool {
    let found = snapshot.access.credentials.get(id);
    found.is_some_and(|found| Rights::of(snapshot, found, now).is_ok())
}

/// Like [`is_valid`], but also true for a session that has ended only because it was not used.
#[must_use]
pub fn is_valid_or_idle(snapshot: &DirectorySnapshot, id: &str, now: Timestamp) -> bool {
    let found = snapshot.access.credentials.get(id);
    found.is_some_and(|found| Rights::unless_idle(snapshot, found, now).is_ok())
}

/// Whether a token or session, or a credential or account that created it, is stored in a shard that this node cannot reach. Its rights
/// may have been revoked there.
fn is_cut_off(directory: &Directory, snapshot: &DirectorySnapshot, credential: &IndexedCredential) -> bool {
    chain(snapshot, credential).any(|link| {
        directory.is_cut_off(link.tenant)
            || matches!(link.record.maker, Maker::Account(tenant, _) if directory.is_cut_off(tenant))
    })
}

fn caller(
    snapshot: &DirectorySnapshot,
    credential: &IndexedCredential,
    circumstances: Circumstances,
    now: Timestamp,
) -> Result<(Caller, Grant), Problem> {
    let Circumstances {
        purpose,
        peer,
        is_console,
        ..
    } = circumstances;
    let IndexedCredential { id, record, .. } = credential;
    let is_setup_only = purpose == Purpose::FactorSetup && factor_rule::is_overdue(snapshot, record, now);
    let mut rights = if is_setup_only {
        Rights::unless_overdue(snapshot, credential, now)?
    } else {
        Rights::of(snapshot, credential, now)?
    };

    let account = record.grant.tenant().zip(record.grant.account());
    if record.is_session() && !is_console {
        account.ok_or_else(|| Problem::not_allowed(format!("{peer} is not in web.console")))?;
        rights = record.grant.clone().into();
    }
    if record.is_session() && !keeps_role(snapshot, credential, circumstances, now) {
        rights = record.grant.clone().into();
    }
    if is_setup_only {
        rights = Rights::new(record.grant.clone(), Scopes::default());
    }

    let address = account.and_then(|(_, account)| snapshot.address(account));
    let reach = match (&rights.grant, address) {
        (Grant::Operator, _) => Reach::Server,
        (Grant::TenantAdmin(tenant) | Grant::HelpDesk(tenant) | Grant::Auditor(tenant), _) => {
            Reach::Tenant(*tenant)
        }
        (Grant::DomainAdmin(tenant, domains), _) => Reach::Domains(*tenant, domains.as_slice().into()),
        (Grant::Owner(tenant, _), Some(address)) => Reach::Account(*tenant, address.clone()),
        (Grant::Owner(..), None) => return Err(Problem::unauthorized("the account is deleted")),
    };
    let (kind, name) = match record.is_token() {
        true => ("token", record.name.clone()),
        false => (
            "session",
            address.map_or_else(|| record.name.clone(), ToString::to_string),
        ),
    };
    let role = RoleName::of(&rights.grant).word();
    let caller = Caller {
        description: format!("{role} {name} ({kind} {id} from {peer})"),
        name,
        role: Role::Administrator,
        scopes: rights.scopes,
        reach,
        account,
        credential: Some(id.clone()),
        peer: Some(peer),
    };
    Ok((caller, rights.grant))
}
