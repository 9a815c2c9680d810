//! Paths: the arguments of MAIL and RCPT between angle brackets. Source routes are checked and dropped (RFC 5321
//! §4.1.1.3).

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{AddressError, DomainName, EmailAddress, MAX_PATH, ascii, is_unfit};

/// The argument of MAIL: where bounces go. RFC 5321 §4.1.1.2
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ReversePath {
    /// `<>`: a message that must not be bounced. RFC 5321 §4.5.5
    Null,
    /// An address.
    Address(EmailAddress),
}

impl ReversePath {
    /// Parses a path at the beginning of `text`; returns it and the text after its closing bracket. `utf8` allows
    /// internationalised addresses (RFC 6531 §3.3).
    pub fn parse_prefix(text: &[u8], utf8: bool) -> Result<(Self, &[u8]), AddressError> {
        if let Some(rest) = text.strip_prefix(b"<>") {
            return Ok((Self::Null, rest));
        }
        let (path, rest) = split(text)?;
        Ok((Self::Address(address(path, utf8)?), rest))
    }
}

impl fmt::Display for ReversePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("<>"),
            Self::Address(address) => write!(f, "<{address}>"),
        }
    }
}

/// The argument of RCPT. RFC 5321 §4.1.1.3
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ForwardPath {
    /// `<postmaster>`, in any case and without a domain: the postmaster of this host.
    Postmaster,
    /// An address.
    Address(EmailAddress),
}

impl ForwardPath {
    /// Parses a path at the beginning of `text`, as [`ReversePath::parse_prefix`] does.
    pub fn parse_prefix(text: &[u8], utf8: bool) -> Result<(Self, &[u8]), AddressError> {
        let (path, rest) = split(text)?;
        if path.eq_ignore_ascii_case(b"postmaster") {
            return Ok((Self::Postmaster, rest));
        }
        Ok((Self::Address(address(path, utf8)?), rest))
    }
}

impl fmt::Display for ForwardPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Postmaster => f.write_str("<postmaster>"),
            Self::Address(address) => write!(f, "<{address}>"),
        }
    }
}

/// The text between the angle brackets, and the text after them. A `>` in a quoted local part does not end the path.
fn split(text: &[u8]) -> Result<(&[u8], &[u8]), AddressError> {
    let path = text
        .strip_prefix(b"<")
        .ok_or(AddressError::Syntax("no angle bracket"))?;
    let (mut quoted, mut escaped) = (false, false);
    for (length, octet) in path.iter().take(MAX_PATH + 1).enumerate() {
        match octet {
            _ if escaped => escaped = false,
            b'\\' if quoted => escaped = true,
            b'"' => quoted = !quoted,
            b'>' if !quoted => {
                let (path, rest) = path.split_at(length);
                return Ok((path, rest.get(1..).unwrap_or_default()));
            }
            _ => {}
        }
    }
    if path.len() > MAX_PATH {
        return Err(AddressError::TooLong {
            what: "path",
            limit: MAX_PATH,
        });
    }
    Err(AddressError::Syntax("no closing angle bracket"))
}

/// The address of a path, without its source route `@a,@b:`.
fn address(path: &[u8], utf8: bool) -> Result<EmailAddress, AddressError> {
    let path = if utf8 {
        std::str::from_utf8(path).map_err(|_| AddressError::Syntax("not UTF-8"))?
    } else {
        ascii(path)?
    };
    // Check the whole path, including a source route, because replies and records quote it as it was written.
    if path.contains(is_unfit) {
        return Err(AddressError::Syntax("control character in path"));
    }
    if !path.starts_with('@') {
        return EmailAddress::parse_utf8(path);
    }
    let (route, address) = path
        .split_once(':')
        .ok_or(AddressError::Syntax("malformed source route"))?;
    for hop in route.split(',') {
        let domain = hop.strip_prefix('@');
        DomainName::parse_utf8(domain.ok_or(AddressError::Syntax("malformed source route"))?)?;
    }
    EmailAddress::parse_utf8(address)
}
