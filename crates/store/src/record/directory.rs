//! Tenants, domains, accounts and addresses.

use std::fmt;

use bytes::Bytes;
use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::list::MailingList;

/// Octets of a tenant's name.
pub const MAX_TENANT_NAME_OCTETS: usize = 64;
/// How many DKIM keys a domain may have.
pub const MAX_DKIM_KEYS: usize = 16;
/// Octets of a private key: an RSA key of 4096 bits has less than 2400.
pub const MAX_PRIVATE_KEY_OCTETS: usize = 4096;
/// How many addresses an alias may point to.
pub const MAX_ALIAS_TARGETS: usize = 10_000;
/// How many identities an account may have.
pub const MAX_IDENTITIES: usize = 100;
/// How many application passwords an account may have.
pub const MAX_APP_PASSWORDS: usize = 50;
/// Octets of the name of an application password.
pub const MAX_APP_PASSWORD_NAME_OCTETS: usize = 64;
/// Octets of the hash of an application password.
pub const APP_PASSWORD_HASH_OCTETS: usize = 32;
/// Octets of a password's hash.
pub const MAX_PASSWORD_OCTETS: usize = 1024;
/// Octets of a password's SCRAM verifier.
pub const MAX_SCRAM_OCTETS: usize = 1024;
/// Octets of a [`DecoyKey`].
pub const DECOY_KEY_OCTETS: usize = 32;

/// A tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenant {
    /// Its name, unique on the server.
    pub name: String,
    /// When it was created.
    pub created: Timestamp,
}

/// Which tenant uses a name: its own, or that of a domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The tenant.
    pub tenant: TenantId,
}

/// A domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Domain {
    /// Its name.
    pub name: DomainName,
    /// Who gets mail for unknown addresses of the domain; without one such mail is refused.
    pub catch_all: Option<EmailAddress>,
    /// When it was created.
    pub created: Timestamp,
    /// How many addresses it has.
    pub addresses: u32,
    /// Its keys, the oldest first: at most [`MAX_DKIM_KEYS`], with different selectors.
    pub dkim_keys: Vec<DkimKey>,
}

/// A key that signs mail of a domain. The first of each algorithm does; the others wait until it is retired.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DkimKey {
    /// The name of the record with the public key, below `_domainkey`.
    pub selector: DomainName,
    /// The private key in PKCS #8, at most [`MAX_PRIVATE_KEY_OCTETS`]. The crate `dkim` makes and reads it.
    pub private_key: Bytes,
    /// When it was created.
    pub created: Timestamp,
}

impl fmt::Debug for DkimKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DkimKey")
            .field("selector", &self.selector)
            .field("created", &self.created)
            .finish_non_exhaustive()
    }
}

/// An account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Its login and first address.
    pub address: EmailAddress,
    /// Its password; without one only application passwords are accepted.
    pub password: Option<Password>,
    /// At most [`MAX_APP_PASSWORDS`], with different names.
    pub app_passwords: Vec<AppPassword>,
    /// What it may send as besides its own address: at most [`MAX_IDENTITIES`].
    pub identities: Vec<Identity>,
    /// When it was created.
    pub created: Timestamp,
    /// Set while the account is suspended.
    pub suspended: Option<Suspension>,
}

/// Nobody can log in to a suspended account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspension {
    /// When it began.
    pub since: Timestamp,
    /// Whether new mail for the account is refused.
    pub refuses_mail: bool,
}

/// The address of an account or an alias.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// The address as it was given; the key has it in lower case.
    pub address: EmailAddress,
    /// Who gets its mail.
    pub owner: AddressOwner,
}

/// Who gets the mail of an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AddressOwner {
    /// An account, whose login this is.
    Account(AccountId),
    /// At most [`MAX_ALIAS_TARGETS`] other addresses. Without any, the mail is discarded.
    Alias(Vec<EmailAddress>),
    /// The members of a mailing list.
    List(Box<MailingList>),
}

/// What an account may send as.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    /// An address, with any `+tag`.
    Address(EmailAddress),
    /// Every address of a domain.
    Domain(DomainName),
}

impl Identity {
    /// Its domain; `None` for an address literal.
    #[must_use]
    pub const fn domain(&self) -> Option<&DomainName> {
        match self {
            Self::Address(address) => address.domain().name(),
            Self::Domain(domain) => Some(domain),
        }
    }

    /// Whether both mean the same address or domain.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Address(one), Self::Address(other)) => one.lookup_key() == other.lookup_key(),
            (Self::Domain(one), Self::Domain(other)) => one == other,
            _ => false,
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Domain(domain) => write!(f, "@{domain}"),
        }
    }
}

/// What a password is verified with. The crate `auth` creates it; the store does not interpret it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    /// Its hash.
    pub hash: String,
    /// Its SCRAM verifier, if SCRAM is possible.
    pub scram: Option<String>,
}

impl Password {
    /// A password without a SCRAM verifier.
    #[must_use]
    pub fn hashed(hash: impl Into<String>) -> Self {
        let hash = hash.into();
        Self { hash, scram: None }
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Password").finish_non_exhaustive()
    }
}

/// A password for one application or device.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppPassword {
    /// Its name, unique in the account.
    pub name: String,
    /// Its hash. The password is long and random, so that one round of a fast hash is enough.
    pub hash: [u8; APP_PASSWORD_HASH_OCTETS],
    /// The protocols that accept it; `None` for all. The list of a [restricted](super::restriction) one is empty.
    pub protocols: Option<Vec<Protocol>>,
    /// When it was created.
    pub created: Timestamp,
    /// When it expires.
    pub expires: Option<Timestamp>,
}

impl AppPassword {
    /// Whether its rights are in a [record of their own](super::restriction::RestrictedCredentials).
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        self.protocols.as_ref().is_some_and(Vec::is_empty)
    }

    /// Whether a protocol accepts it at this time, with all rights of the account.
    #[must_use]
    pub fn opens(&self, protocol: Protocol, now: Timestamp) -> bool {
        let is_valid = self.expires.is_none_or(|end| now < end);
        let protocols = self.protocols.as_deref().unwrap_or(&Protocol::ALL);
        let protocol = match protocol {
            Protocol::ManageSieve => Protocol::Imap,
            other => other,
        };
        is_valid && protocols.contains(&protocol)
    }
}

impl fmt::Debug for AppPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppPassword")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// A protocol that users log in to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Protocol {
    /// Submission.
    Smtp,
    /// POP3.
    Pop3,
    /// IMAP.
    Imap,
    /// The web listener.
    Web,
    /// ManageSieve. It accepts the application passwords for IMAP, because mail programs use one for both.
    ManageSieve,
    /// CalDAV, CardDAV and WebDAV.
    Dav,
    /// Exchange ActiveSync.
    ActiveSync,
    /// JMAP with a password, not with a token or a session.
    Jmap,
}

impl Protocol {
    /// All protocols that accept application passwords.
    pub const ALL: [Self; 6] = [
        Self::Smtp,
        Self::Pop3,
        Self::Imap,
        Self::Dav,
        Self::ActiveSync,
        Self::Jmap,
    ];

    /// Its name in lower case.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Smtp => "smtp",
            Self::Pop3 => "pop3",
            Self::Imap => "imap",
            Self::Web => "web",
            Self::ManageSieve => "managesieve",
            Self::Dav => "dav",
            Self::ActiveSync => "activesync",
            Self::Jmap => "jmap",
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// The secret from which the SCRAM salts of unknown accounts are derived. It never changes: changing salts
/// would show which accounts do not exist.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecoyKey {
    /// Random octets.
    pub key: [u8; DECOY_KEY_OCTETS],
}

impl fmt::Debug for DecoyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DecoyKey(…)")
    }
}
