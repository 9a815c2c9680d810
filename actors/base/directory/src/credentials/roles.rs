//! The administrative roles: their names, their scopes, and which role includes which other.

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
    /// The name of the role in a grant, without the tenant, domains or account.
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

    /// The name of the role as it is written in commands and JSON.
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
            Self::DomainAdmin => DOMAIN_ADMIN_SCOPES,
            Self::HelpDesk => HELP_DESK_SCOPES,
            Self::Auditor => AUDITOR_SCOPES,
            Self::Owner => OWNER_SCOPES,
        }
    }

    /// The scopes of a web session with this role. No role may read other people's mail, except that an auditor reads the archive.
    #[must_use]
    pub const fn scopes(self) -> Scopes {
        match self {
            Self::Owner => OWNER_SCOPES,
            Self::Auditor => AUDITOR_SCOPES,
            _ => self
                .possible_scopes()
                .without(Scopes::MAIL)
                .without(ARCHIVE_SCOPES),
        }
    }
}

const DOMAIN_ADMIN_SCOPES: Scopes = Scopes::of(&[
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
const HELP_DESK_SCOPES: Scopes = Scopes::of(&[
    DomainsRead,
    AccountsRead,
    PasswordsWrite,
    TokensRead,
    TokensWrite,
    TrailsRead,
]);
pub(super) const ARCHIVE_SCOPES: Scopes = Scopes::of(&[ArchiveRead]);
const AUDITOR_SCOPES: Scopes = Scopes::of(&[ArchiveRead, AuditRead, TokensRead, TokensWrite]);
const OWNER_SCOPES: Scopes = Scopes::of(&[
    AccountsRead,
    PasswordsWrite,
    TokensRead,
    TokensWrite,
    MailRead,
    MailWrite,
    MailSend,
]);

/// The role of an account. An account without an administrative role gets the role `Owner`, which covers only that account. `None`
/// if the account is unknown.
#[must_use]
pub fn role_of(snapshot: &DirectorySnapshot, account: AccountId) -> Option<Grant> {
    let owner = Grant::Owner(snapshot.tenant(account)?, account);
    Some(snapshot.access.roles.get(&account).cloned().unwrap_or(owner))
}

/// Whether the role `wide` includes the role `narrow`. If `narrow` is the `Owner` role of an account that is also an administrator,
/// `wide` must include that administrative role, too.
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
            others.iter().all(|domain| own.contains(domain))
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
