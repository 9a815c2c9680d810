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

/// Maximum size in bytes of a tenant's name.
pub const MAX_TENANT_NAME_OCTETS: usize = 64;
/// How many DKIM keys a domain may have.
pub const MAX_DKIM_KEYS: usize = 16;
/// Maximum size in bytes of a private DKIM key. An RSA key of 4096 bits takes less than 2400 bytes.
pub const MAX_PRIVATE_KEY_OCTETS: usize = 4096;
/// How many addresses an alias may point to.
pub const MAX_ALIAS_TARGETS: usize = 10_000;
/// How many identities (addresses or domains that it may send as) an account may have.
pub const MAX_IDENTITIES: usize = 100;
/// How many application passwords an account may have.
pub const MAX_APP_PASSWORDS: usize = 50;
/// Maximum size in bytes of the name of an application password.
pub const MAX_APP_PASSWORD_NAME_OCTETS: usize = 64;
/// Size in bytes of the hash of an application password.
pub const APP_PASSWORD_HASH_OCTETS: usize = 32;
/// Maximum size in bytes of a password's hash.
pub const MAX_PASSWORD_OCTETS: usize = 1024;
/// Maximum size in bytes of a password's SCRAM verifier.
pub const MAX_SCRAM_OCTETS: usize = 1024;
/// Size in bytes of a [`DecoyKey`], the secret from which fake SCRAM salts for unknown accounts are derived.
pub const DECOY_KEY_OCTETS: usize = 32;

/// A tenant: an organisation with its own domains, accounts and limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenant {
    /// The tenant's name, unique on the server.
    pub name: String,
    /// When the tenant was created.
    pub created: Timestamp,
}

/// Reserves a name, which is unique on the server, for a tenant: the tenant's own name, or the name of one of its domains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The tenant that holds the name.
    pub tenant: TenantId,
}

/// A mail domain that this server hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Domain {
    /// The domain name, unique on the server.
    pub name: DomainName,
    /// Who gets mail for unknown addresses of the domain; without one such mail is refused.
    pub catch_all: Option<EmailAddress>,
    /// When the domain was created.
    pub created: Timestamp,
    /// How many addresses of accounts, aliases and lists the domain has.
    pub addresses: u32,
    /// The domain's DKIM keys, the oldest first: at most [`MAX_DKIM_KEYS`], with different selectors.
    pub dkim_keys: Vec<DkimKey>,
}

/// A DKIM key of a domain. The oldest key of each algorithm signs mail; newer keys wait until that key is retired.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DkimKey {
    /// The DKIM selector: the name, below `_domainkey`, of the DNS record with the public key.
    pub selector: DomainName,
    /// The private key in PKCS #8, at most [`MAX_PRIVATE_KEY_OCTETS`] bytes. The crate `dkim` generates and parses the key.
    pub private_key: Bytes,
    /// When the key was created.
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

/// The directory record of an account: its login and credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The account's login name and primary address.
    pub address: EmailAddress,
    /// The account's password. Without one, only application passwords are accepted.
    pub password: Option<Password>,
    /// The account's application passwords: at most [`MAX_APP_PASSWORDS`], with different names.
    pub app_passwords: Vec<AppPassword>,
    /// The addresses and domains that the account may send as, besides its own address: at most [`MAX_IDENTITIES`].
    pub identities: Vec<Identity>,
    /// When the account was created.
    pub created: Timestamp,
    /// Set while the account is suspended.
    pub suspended: Option<Suspension>,
}

/// The suspension of an account. Nobody can log in to a suspended account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspension {
    /// When the suspension began.
    pub since: Timestamp,
    /// Whether new mail for the account is refused.
    pub refuses_mail: bool,
}

/// The address of an account, an alias or a mailing list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// The address as it was entered. The record's key has the address in lower case.
    pub address: EmailAddress,
    /// Who gets the mail for this address.
    pub owner: AddressOwner,
}

/// Who gets the mail of an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AddressOwner {
    /// An account, whose login name is this address.
    Account(AccountId),
    /// An alias with at most [`MAX_ALIAS_TARGETS`] target addresses. Without any target, the mail is discarded.
    Alias(Vec<EmailAddress>),
    /// The address belongs to this mailing list, whose members get the mail.
    List(Box<MailingList>),
}

/// An address or a domain that an account may use as its sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    /// The account may send from this address, also with any `+tag` after the local part.
    Address(EmailAddress),
    /// The account may send from every address of this domain.
    Domain(DomainName),
}

impl Identity {
    /// Returns the identity's domain; `None` for an address with an IP literal.
    #[must_use]
    pub const fn domain(&self) -> Option<&DomainName> {
        match self {
            Self::Address(address) => address.domain().name(),
            Self::Domain(domain) => Some(domain),
        }
    }

    /// Whether both identities mean the same address or domain.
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

/// The stored hashes against which a password is verified. The crate `auth` creates them; the store does not interpret them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    /// The encoded hash of the password.
    pub hash: String,
    /// The password's SCRAM verifier, if SCRAM logins are possible.
    pub scram: Option<String>,
}

impl Password {
    /// Creates a stored password from its hash alone, without a SCRAM verifier.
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
    /// The name of the application password, unique in the account.
    pub name: String,
    /// The hash of the password. The password is long and random, so one round of a fast hash is enough.
    pub hash: [u8; APP_PASSWORD_HASH_OCTETS],
    /// The protocols that accept this password; `None` for all. A password with [restricted rights](super::restriction) has an
    /// empty list here, and its protocols in a separate record.
    pub protocols: Option<Vec<Protocol>>,
    /// When the application password was created.
    pub created: Timestamp,
    /// When the application password expires.
    pub expires: Option<Timestamp>,
}

impl AppPassword {
    /// Whether the password is restricted, so that its rights are in a [separate
    /// record](super::restriction::RestrictedCredentials).
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        self.protocols.as_ref().is_some_and(Vec::is_empty)
    }

    /// Whether this password may log in to `protocol` at this time, with all rights of the account.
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
    /// SMTP submission.
    Smtp,
    /// Fetching mail with POP3.
    Pop3,
    /// Access to mailboxes with IMAP.
    Imap,
    /// A login on the web listener.
    Web,
    /// ManageSieve. It accepts the application passwords for IMAP, because mail clients use one password for both.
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

    /// Returns the protocol's name in lower case.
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

/// The secret from which fake SCRAM salts for unknown accounts are derived. The secret never changes, because changing salts
/// would reveal which accounts do not exist.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecoyKey {
    /// The secret: random bytes.
    pub key: [u8; DECOY_KEY_OCTETS],
}

impl fmt::Debug for DecoyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DecoyKey(…)")
    }
}
