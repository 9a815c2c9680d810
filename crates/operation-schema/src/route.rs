//! Where the REST API has a command, and what a caller needs for it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The place of a command in the REST API.
#[derive(Debug, Clone, Copy)]
pub struct HttpRoute {
    /// The HTTP method.
    pub method: &'static str,
    /// The path below `/api/v1`. A segment in braces is a field of the request.
    pub path: &'static str,
    /// The scope that a caller needs.
    pub scope: Scope,
    /// The lowest level of responsibility (account, domain, tenant or server) that a caller needs.
    pub level: Level,
    /// The media type of the request, if it is not JSON.
    pub consumes: Option<&'static str>,
    /// The media type of the answer, if it is not JSON.
    pub produces: Option<&'static str>,
}

/// How much a caller is responsible for. The later includes the earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The caller is responsible for one account.
    Account,
    /// The caller is responsible for some domains of a tenant.
    Domain,
    /// The caller is responsible for a whole tenant.
    Tenant,
    /// The caller is responsible for all tenants and the server itself.
    Server,
}

macro_rules! scopes {
    ($($scope:ident $name:literal $about:literal,)+) => {
        /// A permission of a role or a token.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Scope {
            $(#[doc = $about] $scope,)+
        }

        impl Scope {
            /// All scopes.
            pub const ALL: &[Self] = &[$(Self::$scope,)+];

            /// The name of the scope, such as `accounts:read`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$scope => $name,)+
                }
            }
        }
    };
}

scopes! {
    ServerRead "server:read" "See actors, sessions, bans, certificates and the store.",
    ServerWrite "server:write" "Change these, and reload the configuration.",
    TenantsRead "tenants:read" "See tenants with their limits and usage.",
    TenantsWrite "tenants:write" "Add, limit, suspend and delete tenants.",
    DomainsRead "domains:read" "See domains and their DNS records.",
    DomainsWrite "domains:write" "Add, change and delete domains.",
    AccountsRead "accounts:read" "See accounts and aliases.",
    AccountsWrite "accounts:write" "Add, change and delete accounts and aliases.",
    PasswordsWrite "passwords:write" "Set passwords and second factors; suspend accounts.",
    RolesWrite "roles:write" "Give roles to accounts.",
    TokensRead "tokens:read" "See tokens and web sessions.",
    TokensWrite "tokens:write" "Add and delete tokens; end web sessions.",
    QueueRead "queue:read" "See the queue and suppressed addresses.",
    QueueWrite "queue:write" "Hold, release, bounce and delete queued mail; suppress addresses.",
    TrailsRead "trails:read" "See what happened to messages.",
    AuditRead "audit:read" "Read the audit log.",
    WebhooksRead "webhooks:read" "See webhooks and their attempts.",
    WebhooksWrite "webhooks:write" "Add, change and delete webhooks.",
    MailRead "mail:read" "Read mail.",
    MailWrite "mail:write" "Flag, move and delete mail.",
    MailSend "mail:send" "Send mail.",
    ArchiveRead "archive:read" "Search and export the archive.",
    ArchiveWrite "archive:write" "Set retention, archiving and legal holds.",
}

impl Scope {
    /// The scope of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|scope| scope.name() == name)
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A set of scopes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scopes(u64);

impl Scopes {
    /// Every scope.
    pub const ALL: Self = Self::of(Scope::ALL);
    /// The scopes for the mail of an account.
    pub const MAIL: Self = Self::of(&[Scope::MailRead, Scope::MailWrite, Scope::MailSend]);

    /// The scope of a token that only manages the masked addresses of its account. It is no [`Scope`], because that enum is
    /// exhaustive, and no role has it.
    pub const MASKS_WRITE: &str = "masks:write";
    const MASKS_BIT: u64 = 1 << 63;

    /// Returns this set with [`Self::MASKS_WRITE`] added, the scope for managing masked addresses.
    #[must_use]
    pub const fn with_masks(self) -> Self {
        Self(self.0 | Self::MASKS_BIT)
    }

    /// Whether the set allows managing masked addresses: it has [`Self::MASKS_WRITE`], or `mail:write`, which includes that scope.
    #[must_use]
    pub const fn allows_masks(self) -> bool {
        self.0 & Self::MASKS_BIT != 0 || self.has(Scope::MailWrite)
    }

    /// The names of the scopes in the set.
    #[must_use]
    pub fn names(self) -> Vec<&'static str> {
        let mut names = Vec::from_iter(self.iter().map(Scope::name));
        if self.0 & Self::MASKS_BIT != 0 {
            names.push(Self::MASKS_WRITE);
        }
        names
    }

    /// The set of the given scopes.
    #[must_use]
    pub const fn of(scopes: &[Scope]) -> Self {
        match scopes {
            [] => Self(0),
            [first, rest @ ..] => Self(1 << *first as u32 | Self::of(rest).0),
        }
    }

    /// Whether the set contains `scope`.
    #[must_use]
    pub const fn has(self, scope: Scope) -> bool {
        self.0 & 1 << scope as u32 != 0
    }

    /// The scopes of this set that are not in `other`.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Iterates over the scopes in the set.
    pub fn iter(self) -> impl Iterator<Item = Scope> {
        Scope::ALL.iter().copied().filter(move |scope| self.has(*scope))
    }
}

impl FromIterator<Scope> for Scopes {
    fn from_iter<I: IntoIterator<Item = Scope>>(scopes: I) -> Self {
        Self(scopes.into_iter().fold(0, |set, scope| set | 1 << scope as u32))
    }
}
