//! What a token or a web session permits now. The rights are computed from the snapshot at every use, so that a change applies to
//! the next request.

use std::iter;

use config::Feature;
use message::{
    id::{AccountId, TenantId},
    time::Timestamp,
};
use operation_schema::{Problem, Scope, Scopes};
use store::record::access::{CredentialKind, Grant, Maker};

pub use super::digests::password_digest;
use super::{
    factor_rule,
    roles::{ARCHIVE_SCOPES, RoleName, includes, role_of},
    sessions,
};
use crate::{DirectorySnapshot, snapshot::access_index::IndexedCredential};

/// The scopes with which a caller can take over an account.
const TAKEOVER_SCOPES: Scopes = Scopes::of(&[Scope::PasswordsWrite, Scope::AccountsWrite, Scope::RolesWrite]);

/// A role with all or some of its scopes.
#[derive(Clone)]
#[non_exhaustive]
pub struct Rights {
    /// The role, with the tenant, domains or account that the role applies to.
    pub grant: Grant,
    /// All scopes of the role, or only the scopes that a token was given.
    pub scopes: Scopes,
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
    /// Combines a role with a set of scopes. The scopes are not checked against the role.
    #[must_use]
    pub const fn new(grant: Grant, scopes: Scopes) -> Self {
        Self { grant, scopes }
    }

    /// The current rights of a token or web session. A session gets the role of its account here, even if [the session's use of
    /// that role has timed out](sessions::keeps_role).
    ///
    /// # Errors
    /// Fails if the credential has expired or ended, or its account is overdue to set up a second factor.
    pub fn of(
        snapshot: &DirectorySnapshot,
        credential: &IndexedCredential,
        now: Timestamp,
    ) -> Result<Self, Problem> {
        let rights = Self::unless_overdue(snapshot, credential, now)?;
        require_second_factor_not_overdue(snapshot, credential, now)?;
        Ok(rights)
    }

    /// The rights of a token or web session, ignoring whether its account is overdue to set up a second factor.
    ///
    /// # Errors
    /// Fails if the credential has expired or ended for any other reason.
    pub fn unless_overdue(
        snapshot: &DirectorySnapshot,
        credential: &IndexedCredential,
        now: Timestamp,
    ) -> Result<Self, Problem> {
        let rights = Self::granted(snapshot, credential, now)?;
        if credential.record.is_session() {
            let end = sessions::end_if_unused(snapshot, credential, &rights.grant);
            require(now < end, "the session was idle for too long")?;
        }
        Ok(rights)
    }

    /// The rights of a token or web session, ignoring the idle timeout. The exception is a session on a remembered device: its idle
    /// timeout still applies, being the longest that the tenant allows.
    ///
    /// # Errors
    /// Fails if the credential has expired or ended for any other reason.
    pub fn unless_idle(
        snapshot: &DirectorySnapshot,
        credential: &IndexedCredential,
        now: Timestamp,
    ) -> Result<Self, Problem> {
        if sessions::remembered_for(snapshot, credential).is_some() {
            return Self::of(snapshot, credential, now);
        }
        require_second_factor_not_overdue(snapshot, credential, now)?;
        Self::granted(snapshot, credential, now)
    }

    /// Whether these rights cover `role` with all its scopes, except the scope to read the mail archive. So an administrator may
    /// appoint an auditor without being one.
    #[must_use]
    pub fn has_all_of(&self, snapshot: &DirectorySnapshot, role: &Grant) -> bool {
        let needed = RoleName::of(role).scopes().without(ARCHIVE_SCOPES);
        includes(snapshot, &self.grant, role) && is_subset(needed, self.scopes)
    }

    /// Whether the holder of these rights administers an account, and could gain no further rights by taking that account over.
    #[must_use]
    pub fn outrank(&self, snapshot: &DirectorySnapshot, account: AccountId) -> bool {
        let Some(tenant) = snapshot.tenant(account) else {
            return false;
        };
        let role = snapshot.access.roles.get(&account);
        let could_gain = overlap(self.scopes, TAKEOVER_SCOPES)
            && role.is_some_and(|role| !self.has_all_of(snapshot, role));

        includes(snapshot, &self.grant, &Grant::Owner(tenant, account)) && !could_gain
    }

    /// Whether these rights allow creating a means of access to an account, such as an invitation.
    pub(super) fn can_take_over(&self, snapshot: &DirectorySnapshot, account: AccountId) -> bool {
        overlap(self.scopes, TAKEOVER_SCOPES) && self.outrank(snapshot, account)
    }

    /// The rights of a credential, without the checks for the idle timeout and for an overdue second factor.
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

        // A token has only the scopes that it was given, and a restricted token only those that its restriction can use.
        let mut rights = Self::from(record.grant.clone());
        if let CredentialKind::Token { scopes, .. } = &record.kind {
            rights.scopes = scopes.iter().filter_map(|name| Scope::named(name)).collect();
        }
        if record.is_restricted() {
            let access = snapshot.access_of_token(credential);
            let lost =
                || Problem::unauthorized("the restriction of the token cannot be read; make a new token");
            rights.scopes = access.ok_or_else(lost)?.scopes();
        }

        // A token or session must not have more rights than its creator could grant today.
        let grantable = grantable(snapshot, &record.maker, &record.grant, now);
        let is_within = grantable.is_some_and(|scopes| is_subset(rights.scopes, scopes));
        // Add the scope for managing masked (disposable) addresses last. No role has that scope, so the comparison above of the token's
        // scopes with its creator's would always fail on it. The creator's right to grant the scope was checked when the token was
        // made.
        if let CredentialKind::Token { scopes, .. } = &record.kind
            && scopes.iter().any(|name| name == Scopes::MASKS_WRITE)
        {
            rights.scopes = rights.scopes.with_masks();
        }
        require(
            is_within,
            "whoever created the token or session no longer has its rights",
        )?;

        // A web session ends when the password changes, and has the current role of its account.
        if let CredentialKind::Session { password, .. } = &record.kind
            && let Some(account) = record.grant.account()
        {
            check_login_still_valid(snapshot, credential, account, *password)?;
            rights = role_of(snapshot, account).map_or(rights, Self::from);
        }
        Ok(rights)
    }
}

/// Checks that the login which started a web session would still succeed: the password and the passkey are unchanged, and `account
/// secure` has not run since.
fn check_login_still_valid(
    snapshot: &DirectorySnapshot,
    session: &IndexedCredential,
    account: AccountId,
    password_at_login: Option<[u8; 32]>,
) -> Result<(), Problem> {
    let digest = password_digest(snapshot, account);
    require(
        password_at_login == digest || password_at_login == Some(factor_rule::provider_digest(digest)),
        "the password was changed",
    )?;

    let Some(details) = snapshot.session_details(session) else {
        return Ok(());
    };
    // The digest that was compared above covers only the local password hash, which stays the same when the account's password moves to
    // an LDAP directory. So also compare the password's fingerprint, which does change then.
    require(
        details.password == snapshot.password_fingerprint(account),
        "the password was changed",
    )?;
    require(
        details.epoch == snapshot.epoch_number(account),
        "the account was secured after a break-in",
    )?;
    require(
        details
            .passkey
            .is_none_or(|passkey| snapshot.passkeys_of(account).contains(&passkey)),
        "the passkey of this login was removed",
    )
}

fn require(is_true: bool, refusal: &str) -> Result<(), Problem> {
    if !is_true {
        return Err(Problem::unauthorized(refusal));
    }
    Ok(())
}

fn require_second_factor_not_overdue(
    snapshot: &DirectorySnapshot,
    credential: &IndexedCredential,
    now: Timestamp,
) -> Result<(), Problem> {
    require(
        !factor_rule::is_overdue(snapshot, &credential.record, now),
        "your organisation requires a second factor; set one up at /account",
    )
}

/// Checks that a tenant may use API tokens.
///
/// # Errors
/// Fails if the tier of the tenant lacks the feature `api`.
pub fn require_api(snapshot: &DirectorySnapshot, tenant: TenantId) -> Result<(), Problem> {
    if !snapshot.has(tenant, Feature::Api) {
        return Err(Problem::not_allowed(
            "the tier of the tenant lacks the feature \"api\"; an operator can add it",
        ));
    }
    Ok(())
}

fn is_active(snapshot: &DirectorySnapshot, account: AccountId) -> bool {
    snapshot.tenant(account).is_some() && !snapshot.is_suspended(account)
}

fn is_subset(some: Scopes, all: Scopes) -> bool {
    some.without(all) == Scopes::default()
}

/// Whether two sets of scopes have a scope in common.
#[must_use]
pub fn overlap(some: Scopes, others: Scopes) -> bool {
    some.without(others) != some
}

/// The scopes that `maker` can give to a credential with the role `grant`. `None` if `maker` cannot give that role at all.
#[must_use]
pub fn grantable(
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

/// Iterates over a credential, the credential that created it, the creator of that one, and so on.
pub fn chain<'s>(
    snapshot: &'s DirectorySnapshot,
    credential: &'s IndexedCredential,
) -> impl Iterator<Item = &'s IndexedCredential> {
    iter::successors(Some(credential), |child| match &child.record.maker {
        Maker::Credential(id) => snapshot.access.credentials.get(id),
        _ => None,
    })
}

/// Checks that all tenants are loaded on which the rights of a credential depend: its own tenant, and the tenants of its chain of
/// creators.
///
/// # Errors
/// Fails with a temporary error while one of these tenants is not loaded.
pub fn require_tenants(snapshot: &DirectorySnapshot, credential: &IndexedCredential) -> Result<(), Problem> {
    if snapshot.is_complete() {
        return Ok(());
    }

    for link in chain(snapshot, credential) {
        snapshot.require_loaded(link.record.grant.tenant().unwrap_or(link.tenant))?;
        match &link.record.maker {
            Maker::Account(tenant, _) => snapshot.require_loaded(*tenant)?,
            Maker::Credential(id) if !snapshot.access.credentials.contains_key(id) => {
                return Err(crate::still_loading());
            }
            Maker::Credential(_) | Maker::Local => {}
        }
    }
    Ok(())
}
