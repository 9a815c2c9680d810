//! Roles, tokens, sessions, second factors, passkeys, and the history of who has used an account. These records are written with
//! [`Save`](crate::command::Save).

use std::net::IpAddr;

use message::{
    address::DomainName,
    id::{AccountId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{ban::Network, restriction::RESTRICTED_SCOPE};

/// A role, with the tenant, domains or account that the role applies to.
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
    /// Returns the tenant that the role applies to; `None` for an operator.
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

    /// Returns the account if the role is `Owner`.
    #[must_use]
    pub const fn account(&self) -> Option<AccountId> {
        match self {
            Self::Owner(_, account) => Some(*account),
            _ => None,
        }
    }

    /// Returns the domains of a domain administrator; empty for other roles.
    #[must_use]
    pub fn domains(&self) -> &[DomainName] {
        match self {
            Self::DomainAdmin(_, domains) => domains,
            _ => &[],
        }
    }
}

/// The stored record of an API token or a web session. The secret itself is not stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredCredential {
    /// The hash of the credential's secret. The secret is long and random, so one round of a fast hash is enough.
    pub hash: [u8; 32],
    /// The name of the token, or of the session's user.
    pub name: String,
    /// Whether the credential is a token, a session or a link, with the details of that kind.
    pub kind: CredentialKind,
    /// The credential's role. For the web session of an account, this field is always `Owner`, and the account's current role is
    /// looked up each time that the session is used.
    pub grant: Grant,
    /// Who created the credential. The credential is valid only while its creator has the role in `grant`, or a wider role.
    pub maker: Maker,
    /// When the credential was created.
    pub created: Timestamp,
    /// When the credential expires, even if it is in use.
    pub expires: Option<Timestamp>,
    /// When the credential was last used; written at most every few minutes.
    pub last_used: Option<Timestamp>,
}

impl StoredCredential {
    /// Whether the credential is a bearer token.
    #[must_use]
    pub const fn is_token(&self) -> bool {
        matches!(self.kind, CredentialKind::Token { .. })
    }

    /// Whether the credential is a restricted token, whose rights are in a [separate
    /// record](super::restriction::RestrictedCredentials).
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        match &self.kind {
            CredentialKind::Token { scopes, .. } => scopes.iter().any(|scope| scope == RESTRICTED_SCOPE),
            _ => false,
        }
    }

    /// Whether the credential is a web session.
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
        /// The names of the token's scopes, which limit what it may do.
        scopes: Vec<String>,
        /// The networks from which the token may be used. An empty list allows all.
        networks: Vec<Network>,
        /// The name of whoever created the token.
        made_by: String,
    },
    /// A web session, which a browser presents as a cookie.
    Session {
        /// A digest of the account's password hash at the time of the login, by which a later change of the password is noticed.
        password: Option<[u8; 32]>,
        /// The IP address from which the user logged in.
        peer: IpAddr,
        /// The `User-Agent` of the browser.
        client: String,
    },
    /// A login link that can be exchanged for a session once.
    Link,
    /// No credential in itself, but the record of a user of the OpenID provider, with the role that the user had at the last
    /// login. That user's sessions and tokens name this record as their creator, and depend on the role stored here.
    ProviderUser,
}

/// The creator of a credential, on whose rights the credential depends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Maker {
    /// The credential was created by a local administrator of this machine, or comes from the configuration.
    Local,
    /// The credential was created by the account with this tenant and id.
    Account(TenantId, AccountId),
    /// The credential was created with another credential, which has this id.
    Credential(String),
}

/// The TOTP secret of an account.
#[derive(Clone, Serialize, Deserialize)]
pub struct SecondFactor {
    /// The TOTP key, which the user's authenticator app also has.
    pub secret: [u8; 20],
    /// The time step of the last accepted code, so that no code is accepted twice. RFC 6238 §5.2
    pub last_step: u64,
    /// The hashes of unused recovery codes.
    pub recovery_codes: Vec<[u8; 32]>,
    /// How many wrong second-factor codes were entered in a row.
    pub failures: u32,
    /// When a code was last tried.
    pub last_attempt: Timestamp,
}

/// The passkeys of an account.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Passkeys {
    /// The account's passkeys, the oldest first.
    pub keys: Vec<Passkey>,
    /// The WebAuthn challenges that the account has answered recently, kept to prevent replays.
    pub spent: Vec<SpentChallenge>,
}

/// A passkey: a WebAuthn public key credential.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Passkey {
    /// The credential id that the authenticator has assigned.
    pub id: Vec<u8>,
    /// The name that the user has given to the passkey.
    pub name: String,
    /// The only host name at which the passkey works.
    pub host: String,
    /// The COSE identifier of the signature algorithm.
    pub algorithm: i32,
    /// The passkey's public key: a `SubjectPublicKeyInfo` in DER.
    pub public_key: Vec<u8>,
    /// The signature counter at the last login; 0 if the authenticator does not count.
    pub counter: u32,
    /// When the passkey was added.
    pub created: Timestamp,
    /// When the passkey was last used to log in.
    pub last_used: Option<Timestamp>,
}

/// A WebAuthn challenge that was answered and must not be used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpentChallenge {
    /// The random part of the challenge.
    pub nonce: [u8; 16],
    /// When the challenge expires. After that time it need not be remembered.
    pub expires: Timestamp,
}

/// The history of who has used an account, the latest entry first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessHistory(pub Vec<AccountAccess>);

/// An entry in an account's access history. It combines all uses that differ only in their time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountAccess {
    /// The administrator or token that has accessed the account; `None` for a login to the account itself.
    pub by: Option<String>,
    /// What was done, such as "IMAP with the password".
    pub what: String,
    /// The IP address of the client, for a login.
    pub peer: Option<IpAddr>,
    /// The time of the earliest access. One entry of the history stands for all accesses that differ only in their time.
    pub first: Timestamp,
    /// The time of the latest recorded access that this history entry stands for.
    pub last: Timestamp,
}
