//! What a credential permits now, and what a caller may give to others or do to them.

use std::{iter, sync::Arc, time::Duration};

use config::Feature;
use directory::{Directory, DirectorySnapshot, access::IndexedCredential, current_snapshot};
use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, TenantId},
    time::Timestamp,
};
use operation_schema::{Problem, Scope, Scopes};
use runtime::admin::{AdminContext, Arg, Caller, Reach};
use store::record::access::{CredentialKind, Grant, Maker};

use crate::{
    factor_rule,
    grants::{ARCHIVE, RoleName, includes, role_of, unknown_domain},
};

/// A session ends when it is not used for so long.
const OWNER_IDLE: Duration = Duration::from_hours(12);
const ADMINISTRATOR_IDLE: Duration = Duration::from_hours(1);

/// The longest chain of tokens of which each has made the next.
pub(crate) const MAX_CHAIN: usize = 8;

/// The scopes with which a caller can take over an account.
const TAKEOVER: Scopes = Scopes::of(&[Scope::PasswordsWrite, Scope::AccountsWrite, Scope::RolesWrite]);

/// A role with all or some of its scopes.
#[derive(Clone)]
pub(crate) struct Rights {
    pub(crate) grant: Grant,
    pub(crate) scopes: Scopes,
}

impl From<Grant> for Rights {
    fn from(grant: Grant) -> Self {
        Self {
            scopes: RoleName::of(&grant).scopes(),
            grant,
        }
    }
}

impl Rights {
    /// The rights of a credential, or why it is not valid.
    pub(crate) fn of(
        snapshot: &DirectorySnapshot,
        credential: &IndexedCredential,
        now: Timestamp,
    ) -> Result<Self, Problem> {
        let rights = Self::unless_overdue(snapshot, credential, now)?;
        require_factor(snapshot, credential, now)?;
        Ok(rights)
    }

    /// The rights that a credential would have if its account owed no second factor.
    pub(crate) fn unless_overdue(
        snapshot: &DirectorySnapshot,
        credential: &IndexedCredential,
        now: Timestamp,
    ) -> Result<Self, Problem> {
        let rights = Self::granted(snapshot, credential, now)?;
        if credential.record.is_session() {
            let limit = match rights.grant {
                Grant::Owner(..) => OWNER_IDLE,
                _ => ADMINISTRATOR_IDLE,
            };
            let idle = now.since(credential.last_used().unwrap_or(credential.record.created));
            require(idle < limit, "the session was idle for too long")?;
        }
        Ok(rights)
    }

    /// The rights that it would have if it had been used lately.
    pub(crate) fn unless_idle(
        snapshot: &DirectorySnapshot,
        credential: &IndexedCredential,
        now: Timestamp,
    ) -> Result<Self, Problem> {
        require_factor(snapshot, credential, now)?;
        Self::granted(snapshot, credential, now)
    }

    fn granted(
        snapshot: &DirectorySnapshot,
        credential: &IndexedCredential,
        now: Timestamp,
    ) -> Result<Self, Problem> {
        let record = &credential.record;
        require(
            record.expires.is_none_or(|end| now < end),
            "the token or session has expired",
        )?;
        if let Some(account) = record.grant.account() {
            require(
                is_active(snapshot, account),
                "the account is suspended or deleted",
            )?;
        }
        if let Some(tenant) = record.grant.tenant() {
            require(
                snapshot.status(tenant).allows_login(),
                "the tenant is suspended or deleted",
            )?;
            if record.is_token() {
                require_api(snapshot, tenant)?;
            }
        }
        let mut rights = Self::from(record.grant.clone());
        if let CredentialKind::Token { scopes, .. } = &record.kind {
            rights.scopes = scopes.iter().filter_map(|name| Scope::named(name)).collect();
        }
        let grantable = grantable(snapshot, &record.maker, &record.grant, now);
        let is_within = grantable.is_some_and(|scopes| is_subset(rights.scopes, scopes));
        // No role has this scope, so the maker's right to give it was checked when the token was made.
        if let CredentialKind::Token { scopes, .. } = &record.kind
            && scopes.iter().any(|name| name == Scopes::MASKS_WRITE)
        {
            rights.scopes = rights.scopes.with_masks();
        }
        require(
            is_within,
            "whoever created the token or session no longer has its rights",
        )?;
        if let CredentialKind::Session { password, .. } = &record.kind
            && let Some(account) = record.grant.account()
        {
            let digest = password_digest(snapshot, account);
            require(
                *password == digest || *password == Some(factor_rule::provider_digest(digest)),
                "the password was changed",
            )?;
            rights = role_of(snapshot, account).map_or(rights, Self::from);
        }
        Ok(rights)
    }
}

fn require(is_true: bool, why: &str) -> Result<(), Problem> {
    is_true.then_some(()).ok_or_else(|| Problem::unauthorized(why))
}

fn require_factor(
    snapshot: &DirectorySnapshot,
    credential: &IndexedCredential,
    now: Timestamp,
) -> Result<(), Problem> {
    require(
        !factor_rule::is_overdue(snapshot, &credential.record, now),
        "your organisation requires a second factor; set one up at /account",
    )
}

pub(crate) fn require_api(snapshot: &DirectorySnapshot, tenant: TenantId) -> Result<(), Problem> {
    match snapshot.has(tenant, Feature::Api) {
        true => Ok(()),
        false => Err(Problem::not_allowed(
            "the tier of the tenant lacks the feature \"api\"; an operator can add it",
        )),
    }
}

fn is_active(snapshot: &DirectorySnapshot, account: AccountId) -> bool {
    snapshot.tenant(account).is_some() && !snapshot.is_suspended(account)
}

fn is_subset(some: Scopes, all: Scopes) -> bool {
    some.without(all) == Scopes::default()
}

pub(crate) fn overlap(some: Scopes, others: Scopes) -> bool {
    some.without(others) != some
}

/// Changes with every new password of an account, because its hash has a new salt.
pub(crate) fn password_digest(snapshot: &DirectorySnapshot, account: AccountId) -> Option<[u8; 32]> {
    let (_, credentials) = snapshot.login(&snapshot.address(account)?.lookup_key())?;
    Some(blake3::hash(credentials.password.as_ref()?.to_phc().as_bytes()).into())
}

/// The scopes that a maker can give to a credential with this role; `None` if it cannot give the role.
pub(crate) fn grantable(
    snapshot: &DirectorySnapshot,
    maker: &Maker,
    grant: &Grant,
    now: Timestamp,
) -> Option<Scopes> {
    let of_person = |grant: Grant| Rights {
        scopes: RoleName::of(&grant).possible_scopes(),
        grant,
    };
    let own = match maker {
        Maker::Local => of_person(Grant::Operator),
        Maker::Account(_, account) if !is_active(snapshot, *account) => return None,
        Maker::Account(_, account) if grant.account() == Some(*account) => of_person(grant.clone()),
        Maker::Account(_, account) => of_person(role_of(snapshot, *account)?),
        Maker::Credential(id) => {
            let parent = snapshot.access.credentials.get(id)?;
            let rights = Rights::of(snapshot, parent, now).ok()?;
            if parent.record.is_token() {
                rights
            } else {
                of_person(rights.grant)
            }
        }
    };
    includes(snapshot, &own.grant, grant).then_some(own.scopes)
}

/// A credential, the one that has made it, and so on.
pub(crate) fn chain<'s>(
    snapshot: &'s DirectorySnapshot,
    credential: &'s IndexedCredential,
) -> impl Iterator<Item = &'s IndexedCredential> {
    iter::successors(Some(credential), |child| match &child.record.maker {
        Maker::Credential(id) => snapshot.access.credentials.get(id),
        _ => None,
    })
}

pub(crate) fn newest_first(mut found: Vec<&IndexedCredential>) -> Vec<&IndexedCredential> {
    found.sort_unstable_by(|a, b| (b.record.created, &b.id).cmp(&(a.record.created, &a.id)));
    found
}

/// The caller of an operation with its role, and the directory at that moment.
pub(crate) struct Principal<'c> {
    pub(crate) caller: &'c Caller,
    pub(crate) snapshot: Arc<DirectorySnapshot>,
    pub(crate) grant: Grant,
    /// None on the administration socket.
    pub(crate) credential: Option<IndexedCredential>,
}

impl<'c> Principal<'c> {
    pub(crate) async fn of(context: &AdminContext, caller: &'c Caller) -> Result<Self, Problem> {
        Self::new(
            current_snapshot(context).await?,
            caller,
            context.clock.timestamp(),
        )
    }

    fn new(snapshot: Arc<DirectorySnapshot>, caller: &'c Caller, now: Timestamp) -> Result<Self, Problem> {
        let credential = caller
            .credential
            .as_ref()
            .and_then(|id| snapshot.access.credentials.get(id));
        let grant = match (credential, &caller.reach) {
            (Some(credential), reach) => {
                // It may have been revoked while the client sent the body.
                let rights = Rights::of(&snapshot, credential, now)?;
                match reach {
                    // Even if it is the session of an administrator.
                    Reach::Account(..) => credential.record.grant.clone(),
                    _ => rights.grant,
                }
            }
            (None, Reach::Server) if caller.credential.is_none() => Grant::Operator,
            (None, _) => return Err(Problem::unauthorized("the token or session has ended")),
        };
        Ok(Self {
            caller,
            credential: credential.cloned(),
            snapshot,
            grant,
        })
    }

    /// Whether it has this role or a wider one. Everybody is the owner of their own account.
    pub(crate) fn includes(&self, grant: &Grant) -> bool {
        let own = self
            .caller
            .account
            .map(|(tenant, account)| Grant::Owner(tenant, account));
        own.as_ref() == Some(grant) || includes(&self.snapshot, &self.grant, grant)
    }

    /// Whether it also has all scopes of the role of an administrator. It may appoint an auditor without being one.
    pub(crate) fn has_all_of(&self, grant: &Grant) -> bool {
        self.includes(grant) && is_subset(RoleName::of(grant).scopes().without(ARCHIVE), self.caller.scopes)
    }

    /// Those of these tokens and sessions that are in the tenant of the context and that the caller may see and delete, the newest first.
    pub(crate) fn visible<'s>(
        &self,
        context: &AdminContext,
        mut credentials: Vec<&'s IndexedCredential>,
    ) -> Vec<&'s IndexedCredential> {
        credentials.retain(|credential| {
            context
                .store
                .tenant()
                .is_none_or(|tenant| tenant == credential.tenant)
                && self.includes(&credential.record.grant)
        });
        newest_first(credentials)
    }

    /// The tokens and sessions among which an owner finds its own. `None` for an administrator, who also sees those of others.
    pub(crate) fn own_credentials(&self) -> Option<Vec<&IndexedCredential>> {
        let account = self.grant.account()?;
        let mut found = self.snapshot.credentials_acting_as(Some(account));
        if let Some((_, caller)) = self.caller.account
            && caller != account
        {
            found.extend(self.snapshot.credentials_acting_as(Some(caller)));
        }
        Some(found)
    }

    /// The [visible](Self::visible) tokens.
    pub(crate) fn tokens(&self, context: &AdminContext) -> Vec<&IndexedCredential> {
        let mut tokens = self.own_credentials().unwrap_or_else(|| self.snapshot.tokens());
        tokens.retain(|credential| credential.record.is_token());
        self.visible(context, tokens)
    }

    /// The owner of an account. One that is out of reach gets the answer of an unknown one.
    pub(crate) fn owner(
        &self,
        context: &AdminContext,
        address: &EmailAddress,
    ) -> Result<(TenantId, AccountId), Problem> {
        self.snapshot.require_tenant_of(&address.lookup_key())?;
        let account = self.snapshot.account(&address.lookup_key());
        let found = account.and_then(|account| Some((self.snapshot.tenant(account)?, account)));
        let tenant = self.caller.reach.tenant().or(context.store.tenant());
        let is_in_reach = self.caller.reach.has_address(address) || found == self.caller.account;
        let found = found.filter(|(own, _)| is_in_reach && tenant.is_none_or(|tenant| tenant == *own));
        found.ok_or_else(|| Problem::not_found(format!("there is no account {address}")))
    }

    /// The domains of a request. One that is out of reach gets the answer of an unknown one.
    pub(crate) fn domains(&self, given: &[Arg<DomainName>]) -> Result<Vec<DomainName>, Problem> {
        match given.iter().find(|domain| !self.caller.reach.has_domain(domain)) {
            Some(domain) => Err(unknown_domain(domain)),
            None => Ok(given.iter().map(|domain| domain.0.clone()).collect()),
        }
    }

    /// See [`check_rank`].
    pub(crate) fn check_rank(&self, (tenant, account): (TenantId, AccountId)) -> Result<(), Problem> {
        let Some(role) = self.snapshot.access.roles.get(&account) else {
            return Ok(());
        };
        let could_gain = overlap(self.caller.scopes, TAKEOVER) && !self.has_all_of(role);
        let is_above = self.includes(&Grant::Owner(tenant, account)) && !could_gain;
        if is_above || self.caller.account == Some((tenant, account)) {
            return Ok(());
        }
        let role = RoleName::of(role).word();
        Err(Problem::not_allowed(format!(
            "this account has the role {role}; only an administrator with all its rights may do this"
        )))
    }
}

/// Refuses a change of an account, or access to its mail, if the account has rights that the caller lacks: setting its password
/// would give them to the caller. Unknown addresses and those out of reach pass, so that they get the usual answer.
///
/// # Errors
/// That it is not allowed.
pub fn check_rank(context: &AdminContext, caller: &Caller, address: &EmailAddress) -> Result<(), Problem> {
    let snapshot = context.service::<Directory>()?.snapshot();
    snapshot.require_tenant_of(&address.lookup_key())?;
    let principal = Principal::new(snapshot, caller, context.clock.timestamp())?;
    principal
        .owner(context, address)
        .map_or(Ok(()), |owner| principal.check_rank(owner))
}
