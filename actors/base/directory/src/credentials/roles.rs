//! The roles: their names, their scopes, and which includes which.

use message::id::AccountId;
use operation_schema::{Scope::*, Scopes};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::access::Grant;

use crate::DirectorySnapshot;

/// The name of a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the variants are those of Grant")]
pub enum RoleName {
    Operator,
    TenantAdmin,
    DomainAdmin,
    HelpDesk,
    Auditor,
    Owner,
}

impl RoleName {
    /// The name of this role.
    #[must_use]
    pub const fn of(grant: &Grant) -> Self {
        match grant {
            Grant::Operator => Self::Operator,
            Grant::TenantAdmin(_) => Self::TenantAdmin,
            Grant::DomainAdmin(..) => Self::DomainAdmin,
            Grant::HelpDesk(_) => Self::HelpDesk,
            Grant::Auditor(_) => Self::Auditor,
            Grant::Owner(..) => Self::Owner,
        }
    }

    /// As in commands and JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::TenantAdmin => "tenant-admin",
            Self::DomainAdmin => "domain-admin",
            Self::HelpDesk => "help-desk",
            Self::Auditor => "auditor",
            Self::Owner => "owner",
        }
    }

    /// The scopes that a token with this role can have.
    #[must_use]
    pub const fn possible_scopes(self) -> Scopes {
        match self {
            Self::Operator => Scopes::ALL,
            Self::TenantAdmin => {
                const { Scopes::ALL.without(Scopes::of(&[ServerRead, ServerWrite, TenantsWrite])) }
            }
            Self::DomainAdmin => DOMAIN_ADMIN,
            Self::HelpDesk => HELP_DESK,
            Self::Auditor => AUDITOR,
            Self::Owner => OWNER,
        }
    }

    /// The scopes of a session with this role. No role opens other people's mail, except that an auditor reads the archive.
    #[must_use]
    pub const fn scopes(self) -> Scopes {
        match self {
            Self::Owner => OWNER,
            Self::Auditor => AUDITOR,
            _ => self.possible_scopes().without(Scopes::MAIL).without(ARCHIVE),
        }
    }
}

const DOMAIN_ADMIN: Scopes = Scopes::of(&[
    DomainsRead,
    DomainsWrite,
    AccountsRead,
    AccountsWrite,
    PasswordsWrite,
    RolesWrite,
    TokensRead,
    TokensWrite,
    TrailsRead,
    MailRead,
    MailWrite,
    MailSend,
]);
const HELP_DESK: Scopes = Scopes::of(&[
    DomainsRead,
    AccountsRead,
    PasswordsWrite,
    TokensRead,
    TokensWrite,
    TrailsRead,
]);
pub(super) const ARCHIVE: Scopes = Scopes::of(&[ArchiveRead]);
const AUDITOR: Scopes = Scopes::of(&[ArchiveRead, AuditRead, TokensRead, TokensWrite]);
const OWNER: Scopes = Scopes::of(&[
    AccountsRead,
    PasswordsWrite,
    TokensRead,
    TokensWrite,
    MailRead,
    MailWrite,
    MailSend,
]);

/// The role of an account.
#[must_use]
pub fn role_of(snapshot: &DirectorySnapshot, account: AccountId) -> Option<Grant> {
    let owner = Grant::Owner(snapshot.tenant(account)?, account);
    Some(snapshot.access.roles.get(&account).cloned().unwrap_or(owner))
}

/// Whether a role includes another. It includes the owner of an account only if it includes the role of that account, too.
#[must_use]
pub fn includes(snapshot: &DirectorySnapshot, wide: &Grant, narrow: &Grant) -> bool {
    if wide == narrow || *wide == Grant::Operator {
        return true;
    }
    let role = narrow
        .account()
        .and_then(|account| snapshot.access.roles.get(&account));
    if wide.tenant() != narrow.tenant() || role.is_some_and(|role| !includes(snapshot, wide, role)) {
        return false;
    }
    match (wide, narrow) {
        (Grant::TenantAdmin(_), _) => true,
        (Grant::HelpDesk(_), Grant::Owner(..)) => role.is_none(),
        (Grant::DomainAdmin(_, own), Grant::DomainAdmin(_, others)) => {
            others.iter().all(|it| own.contains(it))
        }
        (Grant::DomainAdmin(_, own), Grant::Owner(_, account)) => {
            let domain = snapshot
                .address(*account)
                .and_then(|address| address.domain().name());
            domain.is_some_and(|domain| own.contains(domain))
        }
        _ => false,
    }
}
