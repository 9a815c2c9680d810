//! Header values as they are in the message.

use std::fmt;

/// An unfolded header value. Encoded words are not decoded, and the octets need not be UTF-8. It has no CR, LF or NUL.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct RawText(Box<[u8]>);

impl RawText {
    /// Copies `value` without any CR, LF and NUL.
    pub fn new(value: &[u8]) -> Self {
        if memchr::memchr3(b'\r', b'\n', 0, value).is_none() {
            return Self(value.into());
        }
        let octets = value.iter().copied();
        Self(
            octets
                .filter(|octet| !matches!(octet, b'\r' | b'\n' | 0))
                .collect(),
        )
    }

    /// The bytes of the value, which need not be UTF-8.
    pub const fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for RawText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

impl fmt::Debug for RawText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

impl From<&str> for RawText {
    fn from(value: &str) -> Self {
        Self::new(value.as_bytes())
    }
}

impl PartialEq<str> for RawText {
    fn eq(&self, other: &str) -> bool {
        &*self.0 == other.as_bytes()
    }
}

impl PartialEq<&str> for RawText {
    fn eq(&self, other: &&str) -> bool {
        self == *other
    }
}

/// Removes white space and line ends on both sides.
pub(super) fn trim(mut value: &[u8]) -> &[u8] {
    while let [b' ' | b'\t' | b'\r' | b'\n', rest @ ..] = value {
        value = rest;
    }
    trim_end(value)
}

/// Removes white space and line ends at the end.
pub(super) fn trim_end(mut value: &[u8]) -> &[u8] {
    while let [rest @ .., b' ' | b'\t' | b'\r' | b'\n'] = value {
        value = rest;
    }
    value
}
