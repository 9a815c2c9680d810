//! One MIME entity, as BODYSTRUCTURE describes it and FETCH finds it.

use super::{ImapEnvelope, RawText};

/// One entity: the message, a part of a multipart, or the body of a message within the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MimePart {
    /// The number of entities that contain it; 0 for the message itself.
    pub depth: u8,
    /// Whether the entity is a leaf, a multipart or an embedded message.
    pub kind: PartKind,
    /// Content-Type without its parameters.
    pub media: MediaType,
    /// The parameters of Content-Type.
    pub parameters: Vec<Parameter>,
    /// Content-ID, with its angle brackets.
    pub id: Option<RawText>,
    /// Content-Description.
    pub description: Option<RawText>,
    /// Content-Transfer-Encoding.
    pub encoding: Encoding,
    /// Content-MD5.
    pub md5: Option<RawText>,
    /// Content-Disposition.
    pub disposition: Option<Disposition>,
    /// Content-Language.
    pub language: Vec<RawText>,
    /// Content-Location.
    pub location: Option<RawText>,
    /// The byte offset in the message at which the entity's header begins.
    pub header_start: u64,
    /// The byte offset in the message at which the entity's body begins, after the empty line that ends its header.
    pub body_start: u64,
    /// The byte offset in the message at which the entity's body ends. The line end before a delimiter belongs to the delimiter.
    pub body_end: u64,
    /// The number of line ends in the body, as it is encoded.
    pub lines: u64,
}

impl MimePart {
    /// An entity that begins at `header_start`, with the default type `text/plain`.
    pub fn beginning(depth: u8, header_start: u64) -> Self {
        Self {
            depth,
            kind: PartKind::Leaf,
            media: MediaType::text_plain(),
            parameters: Vec::new(),
            id: None,
            description: None,
            encoding: Encoding::SevenBit,
            md5: None,
            disposition: None,
            language: Vec::new(),
            location: None,
            header_start,
            body_start: header_start,
            body_end: header_start,
            lines: 0,
        }
    }

    /// Octets of the body, as it is encoded.
    pub const fn octets(&self) -> u64 {
        self.body_end.saturating_sub(self.body_start)
    }

    /// The value of a parameter of Content-Type; `name` in lower case.
    pub fn parameter(&self, name: &str) -> Option<&RawText> {
        self.parameters
            .iter()
            .find(|parameter| parameter.name == *name)
            .map(|parameter| &parameter.value)
    }

    /// Gives a type to an entity whose Content-Type has none: a file must not be shown as text, nor text be hidden as a file.
    pub(super) fn guess_type(&mut self) {
        let of_disposition = self.disposition.iter().flat_map(|it| &it.parameters);
        let is_named = self
            .parameters
            .iter()
            .chain(of_disposition)
            .any(Parameter::is_file_name);

        if is_named {
            self.media = MediaType::octet_stream();
        } else if self.parameter("boundary").is_some() {
            self.media = MediaType("multipart/mixed".into());
        } else if self.parameter("charset").is_none() {
            self.parameters = vec![Parameter::us_ascii()];
        }
    }

    /// Turns a container that cannot be parsed into a leaf: a multipart is shown as text (RFC 2045 §5.2), a message as octets
    /// (RFC 2046 §5.2.1).
    pub(super) fn degrade(&mut self) {
        self.kind = PartKind::Leaf;
        if self.media.is_message() {
            self.media = MediaType::octet_stream();
        } else {
            self.media = MediaType::text_plain();
            self.parameters.retain(|parameter| parameter.name == "charset");
            if self.parameters.is_empty() {
                self.parameters.push(Parameter::us_ascii());
            }
        }
    }
}

/// What an entity contains. It agrees with the [`MediaType`]: a multipart has at least one child, a `message/rfc822` or
/// `message/global` exactly one, and everything else is a leaf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartKind {
    /// No other entities.
    Leaf,
    /// Parts between delimiters.
    Multipart,
    /// A message: its header is the header of the child, its text the body of the child.
    Message(Box<ImapEnvelope>),
}

/// A media type in lower case, such as `text/plain`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct MediaType(Box<str>);

impl MediaType {
    pub(super) fn text_plain() -> Self {
        Self("text/plain".into())
    }

    pub(super) fn octet_stream() -> Self {
        Self("application/octet-stream".into())
    }

    pub(super) fn message_rfc822() -> Self {
        Self("message/rfc822".into())
    }

    /// Builds the media type `main/sub`, in lower case. `None` unless both names are valid tokens. RFC 2045 §5.1
    pub fn from_tokens(main: &[u8], sub: &[u8]) -> Option<Self> {
        if ![main, sub].into_iter().all(is_name) {
            return None;
        }
        let mut text = String::with_capacity(main.len() + 1 + sub.len());
        text.extend(main.iter().map(|octet| char::from(octet.to_ascii_lowercase())));
        text.push('/');
        text.extend(sub.iter().map(|octet| char::from(octet.to_ascii_lowercase())));
        Some(Self(text.into()))
    }

    /// The whole type.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The type before the slash: `text`.
    pub fn main(&self) -> &str {
        self.0.split_once('/').map_or("", |(main, _)| main)
    }

    /// The subtype after the slash: `plain`.
    pub fn sub(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, sub)| sub)
    }

    pub(crate) fn is_multipart(&self) -> bool {
        self.0.starts_with("multipart/")
    }

    pub(crate) fn is_message(&self) -> bool {
        matches!(&*self.0, "message/rfc822" | "message/global")
    }
}

/// A parameter of Content-Type or Content-Disposition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parameter {
    /// The parameter's name in lower case, including any RFC 2231 suffix, as in `filename*0*`.
    pub name: RawText,
    /// The value, unquoted.
    pub value: RawText,
}

impl Parameter {
    /// Whether the parameter is the name of a file, or a piece of one.
    pub(super) fn is_file_name(&self) -> bool {
        super::parameters::is_file_name(self.name.as_bytes())
    }

    /// The parameter of an entity without Content-Type. RFC 2045 §5.2
    pub(super) fn us_ascii() -> Self {
        Self {
            name: "charset".into(),
            value: "us-ascii".into(),
        }
    }
}

/// Content-Disposition. RFC 2183
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disposition {
    /// The type in lower case: `attachment`.
    pub kind: RawText,
    /// The parameters of Content-Disposition, such as `filename`.
    pub parameters: Vec<Parameter>,
}

/// Content-Transfer-Encoding. RFC 2045 §6
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Encoding {
    /// `7bit`, or no such field.
    #[default]
    SevenBit,
    /// `8bit`.
    EightBit,
    /// `binary`.
    Binary,
    /// `base64`.
    Base64,
    /// `quoted-printable`.
    QuotedPrintable,
    /// Another encoding, as written.
    Other(RawText),
}

impl Encoding {
    /// The encoding of this name, if RFC 2045 defines it. Misspellings such as `8-bits` and `quoted printable` count, and so
    /// do the words with which senders say that there is no encoding.
    pub fn known(token: &[u8]) -> Option<Self> {
        let letters = token.iter().filter(|octet| octet.is_ascii_alphanumeric());
        match Vec::from_iter(letters.map(u8::to_ascii_lowercase)).as_slice() {
            b"7bit" | b"7bits" => Some(Self::SevenBit),
            b"8bit" | b"8bits" | b"none" | b"plain" | b"usascii" | b"utf8" => Some(Self::EightBit),
            b"binary" => Some(Self::Binary),
            b"base64" => Some(Self::Base64),
            b"quotedprintable" | b"quoteprintable" => Some(Self::QuotedPrintable),
            _ => None,
        }
    }

    /// Whether the encoding is one of the names of uuencode.
    pub const fn is_uuencode(&self) -> bool {
        let Self::Other(name) = self else { return false };
        let name = name.as_bytes();
        name.eq_ignore_ascii_case(b"x-uuencode")
            || name.eq_ignore_ascii_case(b"uuencode")
            || name.eq_ignore_ascii_case(b"x-uue")
            || name.eq_ignore_ascii_case(b"uue")
    }

    /// The name, in lower case if it is defined.
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::SevenBit => b"7bit",
            Self::EightBit => b"8bit",
            Self::Binary => b"binary",
            Self::Base64 => b"base64",
            Self::QuotedPrintable => b"quoted-printable",
            Self::Other(name) => name.as_bytes(),
        }
    }

    /// Whether the body is not encoded. RFC 2045 §6.2
    pub const fn is_identity(&self) -> bool {
        matches!(self, Self::SevenBit | Self::EightBit | Self::Binary)
    }
}

/// The longest media type or subtype, in bytes: restricted-name of RFC 6838 §4.2.
const MAX_NAME: usize = 127;

fn is_name(token: &[u8]) -> bool {
    !token.is_empty() && token.len() <= MAX_NAME && token.iter().all(|octet| super::tokens::is_token(*octet))
}
