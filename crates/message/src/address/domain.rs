//! Domain names and address literals.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use idna::AsciiDenyList;
use idna::uts46::{DnsLength, Hyphens, Uts46};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use super::{AddressError, MAX_DOMAIN, MAX_LABEL, ascii};

/// The part of an address after the `@`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Domain {
    /// A domain name, such as `example.org`.
    Name(DomainName),
    /// `[192.0.2.1]` or `[IPv6:2001:db8::1]`. RFC 5321 §4.1.3
    Literal(IpAddr),
}

impl Domain {
    /// Parses a domain or address literal in ASCII.
    pub fn parse(text: &[u8]) -> Result<Self, AddressError> {
        Self::parse_utf8(ascii(text)?)
    }

    /// Parses a domain or address literal. A name may have U-labels (non-ASCII).
    pub fn parse_utf8(text: &str) -> Result<Self, AddressError> {
        match text.strip_prefix('[') {
            Some(literal) => parse_literal(literal).map(Self::Literal),
            None => DomainName::parse_utf8(text).map(Self::Name),
        }
    }

    /// The name, unless it is an address literal.
    pub const fn name(&self) -> Option<&DomainName> {
        match self {
            Self::Name(name) => Some(name),
            Self::Literal(_) => None,
        }
    }

    /// The length in bytes of the text that `Display` writes; for a literal, an upper bound.
    pub(super) fn written_length(&self) -> usize {
        match self {
            Self::Name(name) => name.as_str().len(),
            Self::Literal(_) => MAX_LITERAL,
        }
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Literal(IpAddr::V4(v4)) => write!(f, "[{v4}]"),
            Self::Literal(IpAddr::V6(v6)) => write!(f, "[IPv6:{v6}]"),
        }
    }
}

impl From<DomainName> for Domain {
    fn from(name: DomainName) -> Self {
        Self::Name(name)
    }
}

/// A domain name in lower case and A-labels, without trailing dot.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct DomainName(Box<str>);

impl DomainName {
    /// Parses a domain name in ASCII; a label that begins with `xn--` must be a valid A-label.
    pub fn parse(text: &[u8]) -> Result<Self, AddressError> {
        let text = ascii(text)?;
        if text.len() > MAX_DOMAIN {
            return Err(AddressError::TooLong {
                what: "domain",
                limit: MAX_DOMAIN,
            });
        }

        let name = text.to_ascii_lowercase();
        let mut has_a_label = false;
        for label in name.as_bytes().split(|&octet| octet == b'.') {
            check_label(label)?;
            has_a_label |= label.starts_with(b"xn--");
        }

        if has_a_label {
            return to_a_labels(&name);
        }
        Ok(Self(name.into()))
    }

    /// Parses a name that may have U-labels, and converts them to A-labels (UTS 46, non-transitional).
    pub fn parse_utf8(text: &str) -> Result<Self, AddressError> {
        if text.is_ascii() {
            return Self::parse(text.as_bytes());
        }
        if text.len() > 4 * MAX_DOMAIN {
            return Err(AddressError::TooLong {
                what: "domain",
                limit: MAX_DOMAIN,
            });
        }
        // Parsed again: the mapping may have produced dots or characters that RFC 5321 forbids.
        to_a_labels(text).and_then(|name| Self::parse(name.0.as_bytes()))
    }

    /// The name as in a DNS query, without trailing dot.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for DomainName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for DomainName {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        Self::parse(text.as_bytes())
    }
}

impl AsRef<str> for DomainName {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl<'de> Deserialize<'de> for DomainName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse_utf8(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

/// Octets of the longest literal: `[IPv6:`, the longest text of an IPv6 address (45) and `]`.
const MAX_LITERAL: usize = 52;

/// Parses a literal after its opening bracket. RFC 5321 §4.1.3
fn parse_literal(text: &str) -> Result<IpAddr, AddressError> {
    const MALFORMED: AddressError = AddressError::Syntax("malformed address literal");
    let text = text.strip_suffix(']').ok_or(MALFORMED)?;
    match text.split_once(':') {
        None => text.parse::<Ipv4Addr>().map(Into::into).map_err(|_| MALFORMED),
        Some((tag, address)) if tag.eq_ignore_ascii_case("IPv6") => {
            address.parse::<Ipv6Addr>().map(Into::into).map_err(|_| MALFORMED)
        }
        Some(_) => Err(AddressError::UnacceptableDomain(
            "unknown kind of address literal",
        )),
    }
}

/// Checks a label against `sub-domain` of RFC 5321 §4.1.2. It also accepts underscores, which DNS allows and hosts have.
fn check_label(label: &[u8]) -> Result<(), AddressError> {
    if label.len() > MAX_LABEL {
        return Err(AddressError::TooLong {
            what: "label of the domain",
            limit: MAX_LABEL,
        });
    }
    let is_allowed = |octet: &u8| octet.is_ascii_alphanumeric() || matches!(octet, b'-' | b'_');
    if matches!(label, [] | [b'-', ..] | [.., b'-']) || !label.iter().all(is_allowed) {
        return Err(AddressError::Syntax(
            "a label of the domain is not made of letters, digits and inner hyphens",
        ));
    }
    Ok(())
}

/// UTS 46: maps, checks (bidi, joiners, unassigned) and writes A-labels. Existing A-labels are decoded and checked.
fn to_a_labels(name: &str) -> Result<DomainName, AddressError> {
    // The ASCII characters that STD 3 forbids in host names, except for the underscore.
    const DENIED: AsciiDenyList = AsciiDenyList::new(true, "!\"#$%&'()*+,/:;<=>?@[\\]^`{|}~");
    Uts46::new()
        .to_ascii(
            name.as_bytes(),
            DENIED,
            Hyphens::CheckFirstLast,
            DnsLength::Verify,
        )
        .map(|name| DomainName(name.into()))
        .map_err(|_| AddressError::UnacceptableDomain("not a valid internationalised name"))
}
