//! References to credentials, and the facts by which the server decides whether a credential is still valid.
//!
//! The fields of a record are stored by position, so released records cannot grow. These facts are therefore separate records.
//! Each is committed in one batch with the record that it describes, and only when all nodes of a cluster support data format
//! level 10.

use std::fmt;

use message::{AccountId, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    AccessEpoch: "epoch of an account",
    SessionDetails: "details of a session",
    SessionPolicy: "policy for sessions",
    Provenance: "maker of a link or of a deferred action",
}

/// A short hash that identifies a secret, such as the hash of a password, without revealing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fingerprint([u8; 12]);

impl Fingerprint {
    /// Computes the fingerprint: the first 12 bytes of the BLAKE3 hash of `bytes`.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        let mut fingerprint = [0; 12];
        blake3::Hasher::new()
            .update(bytes)
            .finalize_xof()
            .fill(&mut fingerprint);
        Self(fingerprint)
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Identifies the credential with which a connection was opened, or a link, subscription or deferred action was created. The
/// reference is not secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialRef {
    /// The account that the credential acts as. `None` for an administrator who has no account, and for such an administrator's
    /// tokens.
    pub account: Option<AccountId>,
    /// The account's [epoch](AccessEpoch::number) when the credential was presented. The epoch changes when the account is
    /// secured after a break-in, which makes this reference invalid.
    pub epoch: u64,
    /// The password, session, token or certificate that was presented.
    pub source: CredentialSource,
}

/// The kinds of credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CredentialSource {
    /// The account's password, identified by the fingerprint (a short digest) of its stored hash, or of the account's entry in an
    /// LDAP directory.
    Password(Fingerprint),
    /// An app password, identified by the fingerprint (a short digest) of its stored hash.
    AppPassword(Fingerprint),
    /// The web session of an account, by its id.
    Session(String),
    /// A token, or an administrator from the OpenID provider, by the id of its stored credential.
    Token(String),
    /// A TLS client certificate. The value is the time at which the certificate expires.
    Certificate(Timestamp),
    /// A login that another party has verified: the OpenID provider by an access token, or a trusted proxy.
    External,
    /// No credential was presented: the action comes from a local administrator of this machine, or from the configuration.
    Local,
}

/// The current "epoch" of an account: a number that changes when the account is secured after a break-in. The change revokes all
/// sessions, links and the like that were created with the account's earlier credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessEpoch {
    /// The value of the account's epoch, whose change revokes all earlier sessions and links. It is random, so that an earlier
    /// value cannot recur. An account without this record has epoch 0.
    pub number: u64,
    /// When the account was secured after a break-in, which revoked its earlier sessions and links.
    pub since: Timestamp,
}

/// Details of an account's web session, stored beside the session's [credential](super::access::StoredCredential).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionDetails {
    /// The account's [epoch](AccessEpoch::number) at the login. The epoch changes when the account is secured after a break-in,
    /// which ends this session.
    pub epoch: u64,
    /// The fingerprint of the account's password (local or in an LDAP directory) at the time of the login, whether or not the
    /// login used the password.
    pub password: Option<Fingerprint>,
    /// The passkey of the login, by the fingerprint of its id. The session ends when that passkey is removed.
    pub passkey: Option<Fingerprint>,
    /// Whether the user has asked to stay logged in on this device.
    pub is_remembered: bool,
    /// The session's last request that used the account's administrative role. The value is updated at most every few minutes.
    pub last_administered: Option<RoleUse>,
}

/// A request of a web session that has used an administrative role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleUse {
    /// When the request came.
    pub at: Timestamp,
    /// When the user had last authenticated, by login or re-authentication, according to the request's cookie. The administrative
    /// role lapses when it is idle. This request keeps the role active only for cookies from that authentication or a later one,
    /// so that the user's activity does not prolong a stolen older cookie.
    pub proved: Timestamp,
}

/// A tenant's policy for the web sessions of its accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionPolicy {
    /// After how many days without use a device on which the user chose to stay logged in must log in again. With 0, users cannot
    /// stay logged in.
    pub remember_days: u32,
}

impl SessionPolicy {
    /// The default and the maximum for `remember_days`, the number of days that an unused device stays logged in.
    pub const MAX_REMEMBER_DAYS: u32 = 90;
}

impl Default for SessionPolicy {
    fn default() -> Self {
        Self {
            remember_days: Self::MAX_REMEMBER_DAYS,
        }
    }
}

/// Records which credential has created a link (such as an invitation), a subscription or an action that runs later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The link, subscription or action works only while this credential is valid.
    pub credential: CredentialRef,
    /// When the background cleanup may remove this record. With `None`, the record is removed together with the link,
    /// subscription or action.
    pub expires: Option<Timestamp>,
}
