//! Who calls an operation, and what they are responsible for.

use std::{fmt, net::IpAddr, sync::Arc};

use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, TenantId},
};
use operation_schema::{Level, Role, Scopes};
use serde::{Deserialize, Serialize};

/// Who calls an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// The name of the user or the token.
    pub name: String,
    /// How the audit log names the caller: `administrator root (0)`.
    pub description: String,
    /// What the caller may do in the shell.
    pub role: Role,
    /// What the caller may do over HTTP.
    pub scopes: Scopes,
    /// The tenant, domains or account to which the scopes apply.
    pub reach: Reach,
    /// The caller's own account, if there is one.
    pub account: Option<(TenantId, AccountId)>,
    /// The id of the token or the web session; none on the administration socket.
    pub credential: Option<String>,
    /// The address of a client of HTTP.
    pub peer: Option<IpAddr>,
}

/// The part of the server that a caller may administer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reach {
    /// The whole server.
    Server,
    /// A tenant.
    Tenant(TenantId),
    /// Some domains of a tenant.
    Domains(TenantId, Arc<[DomainName]>),
    /// One account: the account that has this address now.
    Account(TenantId, EmailAddress),
}

impl Caller {
    /// A user of this machine.
    pub fn local(uid: u32, name: String, role: Role) -> Self {
        let title = match role {
            Role::Administrator => "administrator",
            Role::Reader => "reader",
        };
        Self {
            description: format!("{title} {name} ({uid})"),
            name,
            role,
            scopes: Scopes::ALL,
            reach: Reach::Server,
            account: None,
            credential: None,
            peer: None,
        }
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)
    }
}

impl Reach {
    /// The level (server, tenant, domain or account) that the caller may administer, to compare with the level that a route requires.
    pub const fn level(&self) -> Level {
        match self {
            Self::Server => Level::Server,
            Self::Tenant(_) => Level::Tenant,
            Self::Domains(..) => Level::Domain,
            Self::Account(..) => Level::Account,
        }
    }

    /// The tenant to which the caller is limited; `None` for the whole server.
    pub const fn tenant(&self) -> Option<TenantId> {
        match self {
            Self::Server => None,
            Self::Tenant(tenant) | Self::Domains(tenant, _) | Self::Account(tenant, _) => Some(*tenant),
        }
    }

    /// Whether the caller may administer a domain, assuming that the domain belongs to the caller's tenant.
    pub fn has_domain(&self, domain: &DomainName) -> bool {
        match self {
            Self::Server | Self::Tenant(_) => true,
            Self::Domains(_, domains) => domains.contains(domain),
            Self::Account(..) => false,
        }
    }

    /// Whether the caller may administer an address, assuming that the address belongs to the caller's tenant.
    pub fn has_address(&self, address: &EmailAddress) -> bool {
        match self {
            Self::Server | Self::Tenant(_) => true,
            Self::Domains(..) => address.domain().name().is_some_and(|name| self.has_domain(name)),
            Self::Account(_, own) => own.lookup_key() == address.lookup_key(),
        }
    }
}
