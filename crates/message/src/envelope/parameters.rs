//! The values of the parameters of MAIL and RCPT.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{ParameterError, xtext};
use crate::address::{AddressError, EmailAddress, LocalPart, is_unfit};
use crate::time::Timestamp;

/// RET: how much of the message a bounce returns. RFC 3461 §4.3
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Return {
    /// `FULL`: the whole message.
    Full,
    /// `HDRS`: only the message's header.
    Headers,
}

impl Return {
    /// Parses `FULL` or `HDRS`.
    pub fn parse(text: &[u8]) -> Result<Self, ParameterError> {
        if text.eq_ignore_ascii_case(b"FULL") {
            Ok(Self::Full)
        } else if text.eq_ignore_ascii_case(b"HDRS") {
            Ok(Self::Headers)
        } else {
            Err(ParameterError)
        }
    }
}

impl fmt::Display for Return {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full => "FULL",
            Self::Headers => "HDRS",
        })
    }
}

/// The longest ENVID as written, in bytes. RFC 3461 §4.4
const MAX_ENVELOPE_ID: usize = 100;

/// ENVID: the sender's id for a message, as written: xtext of printable ASCII. RFC 3461 §4.4
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EnvelopeId(Box<str>);

impl EnvelopeId {
    /// Parses the value of ENVID.
    pub fn parse(text: &[u8]) -> Result<Self, ParameterError> {
        if text.len() > MAX_ENVELOPE_ID || !decodes_to_printable(text) {
            return Err(ParameterError);
        }
        let text = std::str::from_utf8(text).map_err(|_| ParameterError)?;
        Ok(Self(text.into()))
    }
}

impl fmt::Display for EnvelopeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// NOTIFY: when the sender wants a delivery report. RFC 3461 §4.1
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Notify {
    /// The sender never wants a report.
    Never,
    /// The sender wants a report in these cases, of which there is at least one.
    On(Occasions),
}

/// The cases of [`Notify::On`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Occasions {
    /// The message was delivered.
    pub success: bool,
    /// The message cannot be delivered.
    pub failure: bool,
    /// The delivery is delayed.
    pub delay: bool,
}

impl Notify {
    /// Parses `NEVER`, or a list of `SUCCESS`, `FAILURE` and `DELAY`.
    pub fn parse(text: &[u8]) -> Result<Self, ParameterError> {
        if text.eq_ignore_ascii_case(b"NEVER") {
            return Ok(Self::Never);
        }
        let mut on = Occasions::default();
        for word in text.to_ascii_uppercase().split(|octet| *octet == b',') {
            let occasion = match word {
                b"SUCCESS" => &mut on.success,
                b"FAILURE" => &mut on.failure,
                b"DELAY" => &mut on.delay,
                _ => return Err(ParameterError),
            };
            if std::mem::replace(occasion, true) {
                return Err(ParameterError);
            }
        }
        Ok(Self::On(on))
    }

    /// This NOTIFY value with SUCCESS removed. It becomes NEVER if neither FAILURE nor DELAY is left.
    pub const fn without_success(self) -> Self {
        match self {
            Self::Never
            | Self::On(Occasions {
                failure: false,
                delay: false,
                ..
            }) => Self::Never,
            Self::On(on) => Self::On(Occasions { success: false, ..on }),
        }
    }
}

impl fmt::Display for Notify {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::On(on) = self else {
            return f.write_str("NEVER");
        };
        let words = [
            on.success.then_some("SUCCESS"),
            on.failure.then_some("FAILURE"),
            on.delay.then_some("DELAY"),
        ];
        f.write_str(&words.into_iter().flatten().collect::<Vec<_>>().join(","))
    }
}

/// The longest ORCPT as written, in bytes. RFC 3461 §4.2
const MAX_ORIGINAL_RECIPIENT: usize = 500;

/// ORCPT: the address that the sender used at first, as written: `rfc822;alice@example.org`. RFC 3461 §4.2, RFC 6533 §3
///
/// It can be an address of any mail system, and nothing is sent to it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OriginalRecipient(Box<str>);

impl OriginalRecipient {
    /// Parses the value of ORCPT. Whether it may be non-ASCII depends on the transaction (RFC 6533 §3).
    pub fn parse(text: &[u8]) -> Result<Self, ParameterError> {
        let text = std::str::from_utf8(text).map_err(|_| ParameterError)?;
        let (kind, address) = text.split_once(';').ok_or(ParameterError)?;
        let is_kind = |octet: u8| octet.is_ascii_alphanumeric() || octet == b'-';
        let is_valid = if kind.eq_ignore_ascii_case("utf-8") {
            is_utf8_address(address)
        } else {
            !kind.is_empty() && kind.bytes().all(is_kind) && decodes_to_printable(address.as_bytes())
        };
        if !is_valid || text.len() > MAX_ORIGINAL_RECIPIENT {
            return Err(ParameterError);
        }
        Ok(Self(text.into()))
    }
}

impl fmt::Display for OriginalRecipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn decodes_to_printable(text: &[u8]) -> bool {
    xtext::decode(text).is_some_and(|octets| octets.iter().all(|octet| matches!(octet, b' '..=b'~')))
}

/// Whether a text is utf-8-addr-xtext or utf-8-addr-unitext of RFC 6533 §3, in which `\x{…}` encodes a character.
fn is_utf8_address(text: &str) -> bool {
    let mut parts = text.split('\\');
    let is_plain = |part: &str| {
        let is_allowed = |character: char| match character {
            '+' | '=' => false,
            _ => character.is_ascii_graphic() || !(character.is_ascii() || is_unfit(character)),
        };
        part.chars().all(is_allowed)
    };
    let is_encoded = |part: &str| {
        let encoded = part.strip_prefix("x{").and_then(|part| part.split_once('}'));
        encoded.is_some_and(|(digits, rest)| is_code_point(digits) && is_plain(rest))
    };
    !text.is_empty() && parts.next().is_some_and(is_plain) && parts.all(is_encoded)
}

fn is_code_point(digits: &str) -> bool {
    let is_hex = digits.bytes().all(|octet| octet.is_ascii_hexdigit());
    let character = u32::from_str_radix(digits, 16).ok().and_then(char::from_u32);
    is_hex && (2..=6).contains(&digits.len()) && character.is_some_and(|character| !is_unfit(character))
}

/// The longest AUTH parameter of MAIL, in bytes. RFC 4954 §3
const MAX_SUBMITTER: usize = 500;

/// AUTH: who submitted a message, as the client claims. RFC 4954 §5
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Submitter {
    /// `<>`: the submitter is unknown.
    Unknown,
    /// The address of the submitter.
    Address(EmailAddress),
}

impl Submitter {
    /// Parses `<>` or an address in xtext, which `utf8` allows to be internationalised.
    pub fn parse(text: &[u8], utf8: bool) -> Result<Self, ParameterError> {
        if text == b"<>" {
            return Ok(Self::Unknown);
        }
        let address = xtext::decode(text).and_then(|octets| String::from_utf8(octets).ok());
        let address = address.filter(|address| text.len() <= MAX_SUBMITTER && (utf8 || address.is_ascii()));
        EmailAddress::parse_utf8(&address.ok_or(ParameterError)?)
            .map(Self::Address)
            .map_err(|_| ParameterError)
    }
}

impl fmt::Display for Submitter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str("<>"),
            Self::Address(address) => xtext::write(&address.to_string(), f),
        }
    }
}

/// XVERP: how a recipient is written into the return path, so that a bounce tells whose address has failed. As in Postfix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verp([char; 2]);

impl Verp {
    /// Parses the value: two of `+`, `-` and `=`. Without one they are `+=`.
    pub fn parse(text: Option<&[u8]>) -> Result<Self, ParameterError> {
        match text.unwrap_or(b"+=") {
            [begin, at] if [begin, at].iter().all(|octet| b"+-=".contains(octet)) => {
                Ok(Self([char::from(*begin), char::from(*at)]))
            }
            _ => Err(ParameterError),
        }
    }

    /// The VERP return path: `list+user=example.net@example.org` for a message from `list@example.org` to `user@example.net`.
    pub fn return_path(
        self,
        sender: &EmailAddress,
        recipient: &EmailAddress,
    ) -> Result<EmailAddress, AddressError> {
        let (Self([begin, at]), domain) = (self, recipient.domain());
        let [sender_local, local] = [sender, recipient].map(|address| address.local().as_str());
        let local = LocalPart::from_content(&format!("{sender_local}{begin}{local}{at}{domain}"))?;
        EmailAddress::new(local, sender.domain().clone())
    }
}

/// HOLDFOR and HOLDUNTIL: when a message may be delivered at the earliest. RFC 4865 §3
///
/// Displays as the whole parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Hold {
    /// HOLDFOR: hold the message for this many seconds after its acceptance.
    For(u32),
    /// HOLDUNTIL: hold the message until this time, in seconds since 1970.
    Until(u64),
}

impl Hold {
    /// Parses the value of HOLDFOR: one to nine digits.
    pub fn parse_for(text: &[u8]) -> Result<Self, ParameterError> {
        let text = std::str::from_utf8(text).map_err(|_| ParameterError)?;
        // future-release-integer = %x31-39 *8DIGIT
        let is_number = (1..=9).contains(&text.len()) && text.bytes().all(|octet| octet.is_ascii_digit());
        if !is_number || text.starts_with('0') {
            return Err(ParameterError);
        }
        text.parse().map(Self::For).map_err(|_| ParameterError)
    }

    /// Parses the value of HOLDUNTIL: a date-time of RFC 3339, rounded up to seconds.
    pub fn parse_until(text: &[u8]) -> Result<Self, ParameterError> {
        let text = std::str::from_utf8(text).map_err(|_| ParameterError)?;
        let moment = Timestamp::parse_rfc3339(text).ok_or(ParameterError)?;
        Ok(Self::Until(moment.as_millis().div_ceil(1000)))
    }

    /// When a message may be delivered that was accepted at this moment.
    pub fn due(&self, accepted: Timestamp) -> Timestamp {
        match self {
            Self::For(seconds) => accepted + Duration::from_secs(u64::from(*seconds)),
            Self::Until(seconds) => accepted.max(Timestamp::from_secs(*seconds)),
        }
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::For(seconds) => write!(f, "HOLDFOR={seconds}"),
            Self::Until(seconds) => write!(f, "HOLDUNTIL={}", Timestamp::from_secs(*seconds).rfc3339()),
        }
    }
}
