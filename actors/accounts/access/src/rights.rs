//! What the caller of an operation may give to others, or do to them.

use std::sync::Arc;

use directory::{
    Directory, DirectorySnapshot,
    access::IndexedCredential,
    credentials::{rights::Rights, roles::includes},
    current_snapshot,
};
use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, TenantId},
    time::Timestamp,
};
use operation_schema::Problem;
use runtime::admin::{AdminContext, Arg, Caller, Reach};
use store::record::access::Grant;

use crate::grants::{RoleName, unknown_domain};

/// The longest chain of tokens of which each has made the next.
pub(crate) const MAX_CHAIN: usize = 8;

pub(crate) fn newest_first(mut found: Vec<&IndexedCredential>) -> Vec<&IndexedCredential> {
    found.sort_unstable_by(|a, b| (b.record.created, &b.id).cmp(&(a.record.created, &a.id)));
    found
}

/// The caller of an operation with its role, and the directory at that moment.
pub(crate) struct Principal<'c> {
    pub(crate) caller: &'c Caller,
    pub(crate) snapshot: Arc<DirectorySnapshot>,
    pub(crate) grant: Grant,
    /// The caller's token or session. `None` on the administration socket.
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
                // The credential may have been revoked while the client sent the body.
                let rights = Rights::of(&snapshot, credential, now)?;
                match reach {
                    // A request that is limited to one account uses the role that is stored with the credential, even if the session's
                    // user is an administrator.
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

    /// Whether the caller has this role or a wider one. Everybody is the owner of their own account.
    pub(crate) fn includes(&self, grant: &Grant) -> bool {
        let own = self
            .caller
            .account
            .map(|(tenant, account)| Grant::Owner(tenant, account));
        own.as_ref() == Some(grant) || includes(&self.snapshot, &self.grant, grant)
    }

    /// Whether the caller also has all scopes of the role of an administrator. The caller may appoint an auditor without being one.
    pub(crate) fn has_all_of(&self, grant: &Grant) -> bool {
        self.rights().has_all_of(&self.snapshot, grant)
    }

    fn rights(&self) -> Rights {
        Rights::new(self.grant.clone(), self.caller.scopes)
    }

    /// Filters tokens and sessions to those that are in the tenant of the context and that the caller may see and delete. The newest
    /// comes first.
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

    /// The tokens and sessions to search when an account owner looks for their own. `None` for an administrator, who also sees those of
    /// others.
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

    /// Builds the owner's grant for an account. An account that the caller may not administer gets the same error as an unknown
    /// account.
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

    /// Returns the domains that a request names. A domain that the caller may not administer gets the same error as an unknown domain.
    pub(crate) fn domains(&self, given: &[Arg<DomainName>]) -> Result<Vec<DomainName>, Problem> {
        match given.iter().find(|domain| !self.caller.reach.has_domain(domain)) {
            Some(domain) => Err(unknown_domain(domain)),
            None => Ok(given.iter().map(|domain| domain.0.clone()).collect()),
        }
    }

    /// Refuses an action on an account whose role has rights that the caller lacks. See [`check_rank`].
    pub(crate) fn check_rank(&self, (tenant, account): (TenantId, AccountId)) -> Result<(), Problem> {
        let Some(role) = self.snapshot.access.roles.get(&account) else {
            return Ok(());
        };
        if self.rights().outrank(&self.snapshot, account) || self.caller.account == Some((tenant, account)) {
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
/// Fails if the account has rights that the caller lacks.
pub fn check_rank(context: &AdminContext, caller: &Caller, address: &EmailAddress) -> Result<(), Problem> {
    let snapshot = context.service::<Directory>()?.snapshot();
    snapshot.require_tenant_of(&address.lookup_key())?;
    let principal = Principal::new(snapshot, caller, context.clock.timestamp())?;
    principal
        .owner(context, address)
        .map_or(Ok(()), |owner| principal.check_rank(owner))
}
