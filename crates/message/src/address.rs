//! Addresses of RFC 5321 §4.1.2: local part, domain or address literal, and the paths of MAIL and RCPT.
//!
//! Values are kept in one form: the local part unquoted and in its case, the domain in lower case and A-labels. `Display`
//! writes a form that parses back to the same value. No value holds a control character.

mod domain;
mod local_part;
mod path;
mod shown;

use std::fmt;
use std::str::FromStr;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use domain::{Domain, DomainName};
pub use local_part::{LocalPart, is_unfit};
pub use path::{ForwardPath, ReversePath};
pub use shown::Shown;

/// The longest local part that this server creates, in bytes and with quotes: what every server must take (RFC 5321 §4.5.3.1.1).
/// Local parts from other servers are limited only by [`MAX_PATH`].
pub const MAX_LOCAL_PART: usize = 64;
/// The longest domain, in bytes. RFC 5321 §4.5.3.1.2
pub const MAX_DOMAIN: usize = 255;
/// The longest label of a domain, in bytes. RFC 1035 §2.3.4
pub const MAX_LABEL: usize = 63;
/// The longest SMTP path in bytes, between its angle brackets. Return paths of bulk senders and forwarders exceed the 256 of
/// RFC 5321 §4.5.3.1.3. With this many, an address still fits a line of a header.
pub const MAX_PATH: usize = 900;

/// A mailbox address: `local@domain`.
///
/// Equality respects the case of the local part. To look an address up, use [`EmailAddress::lookup_key`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EmailAddress {
    local: LocalPart,
    domain: Domain,
}

impl EmailAddress {
    /// Joins a local part and a domain. Fails if the address exceeds [`MAX_PATH`].
    pub fn new(local: LocalPart, domain: Domain) -> Result<Self, AddressError> {
        if local.written_length() + 1 + domain.written_length() > MAX_PATH {
            return Err(AddressError::TooLong {
                what: "address",
                limit: MAX_PATH,
            });
        }
        Ok(Self { local, domain })
    }

    /// Parses `local@domain` in ASCII.
    pub fn parse(text: &[u8]) -> Result<Self, AddressError> {
        Self::parse_utf8(ascii(text)?)
    }

    /// Parses an address that may be internationalised. RFC 6531 §3.3
    pub fn parse_utf8(text: &str) -> Result<Self, AddressError> {
        // Split at the last `@`: a quoted local part may contain one, but a domain cannot.
        let (local, domain) = text.rsplit_once('@').ok_or(AddressError::Syntax("no @"))?;
        Self::new(LocalPart::parse_utf8(local)?, Domain::parse_utf8(domain)?)
    }

    /// The part before the `@`.
    pub const fn local(&self) -> &LocalPart {
        &self.local
    }

    /// The part after the `@`.
    pub const fn domain(&self) -> &Domain {
        &self.domain
    }

    /// The subaddress: `tag` of `user+tag@x`.
    pub fn detail(&self) -> Option<&str> {
        self.local.detail()
    }

    /// The address without its tag: `user@x` for `user+tag@x`.
    pub fn base(&self) -> Self {
        Self {
            local: self.local.base(),
            domain: self.domain.clone(),
        }
    }

    /// The key of this address in the directory: local part in NFC and lower case, `@`, domain. Addresses with the same
    /// key are the same mailbox. The key is not quoted and does not parse back.
    pub fn lookup_key(&self) -> String {
        match &self.domain {
            Domain::Name(name) => [&self.local.folded(), "@", name.as_str()].concat(),
            literal => format!("{}@{literal}", self.local.folded()),
        }
    }

    /// Whether the address can be used only where SMTPUTF8 was agreed on. RFC 6531
    pub fn needs_utf8(&self) -> bool {
        !self.local.as_str().is_ascii()
    }
}

impl fmt::Display for EmailAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.local, self.domain)
    }
}

impl FromStr for EmailAddress {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        Self::parse(text.as_bytes())
    }
}

impl Serialize for EmailAddress {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for EmailAddress {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse_utf8(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

/// Why a text is not an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The text does not follow the grammar.
    #[error("malformed address: {0}")]
    Syntax(&'static str),
    /// The address exceeds a limit.
    #[error("{what} is longer than {limit} octets")]
    TooLong {
        /// The part that is too long.
        what: &'static str,
        /// The limit in octets.
        limit: usize,
    },
    /// The address has non-ASCII characters where SMTPUTF8 was not agreed on.
    #[error("address is not ASCII")]
    NotAscii,
    /// IDNA forbids the domain, or it is an unknown kind of address literal.
    #[error("unacceptable domain: {0}")]
    UnacceptableDomain(&'static str),
}

fn ascii(text: &[u8]) -> Result<&str, AddressError> {
    let text = std::str::from_utf8(text).ok().filter(|text| text.is_ascii());
    text.ok_or(AddressError::NotAscii)
}

#[cfg(test)]
mod tests;
