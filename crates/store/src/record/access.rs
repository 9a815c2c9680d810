//! Roles, tokens, sessions, second factors, passkeys and who has used an account. They are written with
//! [`Save`](crate::command::Save).

use std::net::IpAddr;

use message::{
    address::DomainName,
    id::{AccountId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{ban::Network, restriction::RESTRICTED_SCOPE};

/// A role, and what it applies to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grant {
    /// Administers the server and all tenants.
    Operator,
    /// Administers a tenant.
    TenantAdmin(TenantId),
    /// Administers some domains of a tenant.
    DomainAdmin(TenantId, Vec<DomainName>),
    /// Helps the users of a tenant.
    HelpDesk(TenantId),
    /// Owns an account.
    Owner(TenantId, AccountId),
    /// Searches the archive of a tenant.
    Auditor(TenantId),
}

impl Grant {
    /// Its tenant; none for an operator.
    #[must_use]
    pub const fn tenant(&self) -> Option<TenantId> {
        match self {
            Self::Operator => None,
            Self::TenantAdmin(tenant)
            | Self::DomainAdmin(tenant, _)
            | Self::HelpDesk(tenant)
            | Self::Auditor(tenant)
            | Self::Owner(tenant, _) => Some(*tenant),
        }
    }

    /// The account of an owner.
    #[must_use]
    pub const fn account(&self) -> Option<AccountId> {
        match self {
            Self::Owner(_, account) => Some(*account),
            _ => None,
        }
    }

    /// The domains of a domain administrator.
    #[must_use]
    pub fn domains(&self) -> &[DomainName] {
        match self {
            Self::DomainAdmin(_, domains) => domains,
            _ => &[],
        }
    }
}

/// What the server keeps of a token or a session.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredCredential {
    /// The hash of its secret, which is long and random, so that one round of a fast hash is enough.
    pub hash: [u8; 32],
    /// The name of a token, or of the user.
    pub name: String,
    /// What it is.
    pub kind: CredentialKind,
    /// Its role. The session of an account has that of the owner here, and gets the current role of the account.
    pub grant: Grant,
    /// It is valid only while its maker has this role or a wider one.
    pub maker: Maker,
    /// When it was created.
    pub created: Timestamp,
    /// When it ends, even if it is used.
    pub expires: Option<Timestamp>,
    /// When it was used; written at most every few minutes.
    pub last_used: Option<Timestamp>,
}

impl StoredCredential {
    /// Whether it is a token.
    #[must_use]
    pub const fn is_token(&self) -> bool {
        matches!(self.kind, CredentialKind::Token { .. })
    }

    /// Whether it is a token whose rights are in a [record of their own](super::restriction::RestrictedCredentials).
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        match &self.kind {
            CredentialKind::Token { scopes, .. } => scopes.iter().any(|scope| scope == RESTRICTED_SCOPE),
            _ => false,
        }
    }

    /// Whether it is a session.
    #[must_use]
    pub const fn is_session(&self) -> bool {
        matches!(self.kind, CredentialKind::Session { .. })
    }
}

/// The kinds of credentials.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CredentialKind {
    /// The bearer token of a program.
    Token {
        /// The names of its scopes.
        scopes: Vec<String>,
        /// Where it may be used; everywhere if there are none.
        networks: Vec<Network>,
        /// The name of its maker.
        made_by: String,
    },
    /// The cookie of a browser.
    Session {
        /// A digest of the hash of the account's password at the log-in.
        password: Option<[u8; 32]>,
        /// From where the user logged in.
        peer: IpAddr,
        /// The `User-Agent` of the browser.
        client: String,
    },
    /// A link that is exchanged for a session, once.
    Link,
    /// A user of the OpenID provider as of the last log-in: the maker of that user's sessions and tokens.
    ProviderUser,
}

/// On whose rights a credential depends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Maker {
    /// An administrator of this machine, or the configuration.
    Local,
    /// An account.
    Account(TenantId, AccountId),
    /// The credential with this id.
    Credential(String),
}

/// The TOTP secret of an account.
#[derive(Clone, Serialize, Deserialize)]
pub struct SecondFactor {
    /// The key that the authenticator app has, too.
    pub secret: [u8; 20],
    /// The time step of the last accepted code. RFC 6238 §5.2
    pub last_step: u64,
    /// The hashes of unused recovery codes.
    pub recovery_codes: Vec<[u8; 32]>,
    /// Wrong codes in a row.
    pub failures: u32,
    /// When a code was last tried.
    pub last_attempt: Timestamp,
}

/// The passkeys of an account.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Passkeys {
    /// The oldest first.
    pub keys: Vec<Passkey>,
    /// The challenges that the account has answered lately.
    pub spent: Vec<SpentChallenge>,
}

/// A credential of WebAuthn.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Passkey {
    /// The id that the authenticator has given it.
    pub id: Vec<u8>,
    /// What its owner calls it.
    pub name: String,
    /// The only host at which it works.
    pub host: String,
    /// The number of its algorithm in COSE.
    pub algorithm: i32,
    /// A `SubjectPublicKeyInfo` in DER.
    pub public_key: Vec<u8>,
    /// The counter of its last signature; 0 if the authenticator does not count.
    pub counter: u32,
    /// When it was added.
    pub created: Timestamp,
    /// The last login with it.
    pub last_used: Option<Timestamp>,
}

/// A challenge of WebAuthn that must not be used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpentChallenge {
    /// Its random part.
    pub nonce: [u8; 16],
    /// When the challenge expires. After that it need not be remembered.
    pub expires: Timestamp,
}

/// Who has used an account, the latest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessHistory(pub Vec<AccountAccess>);

/// Uses of an account that differ only in their time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountAccess {
    /// The administrator or token; none for a log-in to the account.
    pub by: Option<String>,
    /// What was done, such as "IMAP with the password".
    pub what: String,
    /// The client of a log-in.
    pub peer: Option<IpAddr>,
    /// The first time.
    pub first: Timestamp,
    /// The last one that was recorded.
    pub last: Timestamp,
}
