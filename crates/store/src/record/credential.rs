//! References to credentials, and the facts by which the directory decides whether a credential still holds.
//!
//! Records are positional and cannot grow, so these stand beside the records that they describe. Each is committed in one batch
//! with its record, and only when all nodes have format level 10.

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

/// Names a secret, such as the hash of a password, and reveals nothing of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fingerprint([u8; 12]);

impl Fingerprint {
    /// The beginning of the BLAKE3 hash of these bytes.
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

/// The credential with which a connection was opened, or a link, subscription or deferred action was made. It is not secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialRef {
    /// The account that the credential acts as. Administrators without an account and their tokens have none.
    pub account: Option<AccountId>,
    /// The account's [epoch](AccessEpoch::number) when the credential was presented.
    pub epoch: u64,
    /// What was presented.
    pub source: CredentialSource,
}

/// The kinds of credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CredentialSource {
    /// The account's password, by the fingerprint of its hash or of its entry in an LDAP directory.
    Password(Fingerprint),
    /// An app password, by the fingerprint of its hash.
    AppPassword(Fingerprint),
    /// The web session of an account, by its id.
    Session(String),
    /// A token, or an administrator from the OpenID provider, by the id of its stored credential.
    Token(String),
    /// A client certificate, with the end of its validity.
    Certificate(Timestamp),
    /// A login that somebody else has verified: the OpenID provider by an access token, or a trusted proxy.
    External,
    /// An administrator of this machine, or the configuration.
    Local,
}

/// Changes when an account is secured after a break-in, which ends all that its earlier credentials have opened or made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessEpoch {
    /// Random, so that no earlier value can return. An account without this record has 0.
    pub number: u64,
    /// When the account was secured.
    pub since: Timestamp,
}

/// What is known of the web session of an account, besides its [credential](super::access::StoredCredential).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionDetails {
    /// The account's [epoch](AccessEpoch::number) at the login.
    pub epoch: u64,
    /// The account's password at the login, here or in an LDAP directory, whether or not the login has used it.
    pub password: Option<Fingerprint>,
    /// The passkey of the login, by the fingerprint of its id. The session ends when that passkey is removed.
    pub passkey: Option<Fingerprint>,
    /// Whether the user has asked to stay logged in on this device.
    pub is_remembered: bool,
    /// The last request that used the account's administrative role; written at most every few minutes.
    pub last_administered: Option<RoleUse>,
}

/// A request of a web session that has used an administrative role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleUse {
    /// When the request came.
    pub at: Timestamp,
    /// The time of the login or the proof that it came with. It keeps the role only for browsers that have this one, or a later one.
    pub proved: Timestamp,
}

/// What a tenant has decided about the web sessions of its accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionPolicy {
    /// Idle days after which a remembered device must log in again. With 0, no device is remembered.
    pub remember_days: u32,
}

impl SessionPolicy {
    /// The default, which a tenant can only shorten.
    pub const MAX_REMEMBER_DAYS: u32 = 90;
}

impl Default for SessionPolicy {
    fn default() -> Self {
        Self {
            remember_days: Self::MAX_REMEMBER_DAYS,
        }
    }
}

/// Who has made a link, a subscription or a deferred action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// What was made works only while this credential holds.
    pub credential: CredentialRef,
    /// When the sweeper may remove this record. Without a time, whoever removes the thing also removes the record.
    pub expires: Option<Timestamp>,
}
