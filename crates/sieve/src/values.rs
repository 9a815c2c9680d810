//! What the strings of a script can stand for. A constant is checked when the script is compiled, a string with variables when it
//! is used.

use message::{
    EmailAddress, Timestamp,
    mailbox::{Flags, Keyword, SystemFlags},
};
use percent_encoding::percent_decode_str;

use crate::{Checked, EXTENSIONS, casemap, date, matching};

/// The longest name of a variable or a header field, in bytes.
const MAX_NAME_OCTETS: usize = 128;

/// What a string must be.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Syntax {
    Text,
    Address,
    Attribute,
    Comparator,
    /// Any text without variables.
    Constant,
    DatePart,
    EnvelopePart,
    Extension,
    FieldName,
    Identifier,
    Importance,
    Method,
    Relation,
    ScriptName,
    Variable,
    Zone,
}

impl Syntax {
    /// Whether the string must be known when the script is compiled.
    pub(crate) const fn is_constant(self) -> bool {
        matches!(
            self,
            Self::Comparator
                | Self::Constant
                | Self::Extension
                | Self::Identifier
                | Self::Relation
                | Self::ScriptName
                | Self::Variable
        )
    }

    pub(crate) fn check(self, text: &str) -> Checked {
        let (is_valid, what) = match self {
            Self::Text | Self::Constant => return Ok(()),
            Self::Address => return address(text).map(drop),
            Self::Method => return Mailto::parse(text).map(drop),
            Self::Attribute => (
                text.strip_prefix('\\')
                    .is_some_and(|name| Keyword::new(name).is_ok()),
                r#"a special use such as "\\Junk""#,
            ),
            Self::Comparator => (
                is_among(
                    text,
                    &["i;octet", "i;ascii-casemap", matching::NUMERIC, casemap::UNICODE],
                ),
                "a supported comparator",
            ),
            Self::DatePart => (
                date::current(Timestamp::EPOCH, None, text).is_some(),
                "a part of a date",
            ),
            Self::EnvelopePart => (
                is_among(text, &["from", "to"]),
                "a part of the envelope: from or to",
            ),
            Self::Extension => (EXTENSIONS.contains(&text), "a supported extension"),
            Self::FieldName => (
                is_name(text, |it| it.is_ascii_graphic() && it != b':'),
                "the name of a header field",
            ),
            Self::Identifier => (is_identifier(text), "the name of a variable"),
            Self::Importance => (is_among(text, &["1", "2", "3"]), "an importance: 1, 2 or 3"),
            Self::Relation => (
                matching::relation(text).is_some(),
                "a relation: gt, ge, lt, le, eq or ne",
            ),
            Self::ScriptName => (
                !text.is_empty() && !text.contains(char::is_control),
                "the name of a script",
            ),
            Self::Variable => (text.split('.').all(is_identifier), "the name of a variable"),
            Self::Zone => (date::zone(text).is_some(), "a time zone such as +0100"),
        };
        is_valid
            .then_some(())
            .ok_or_else(|| format!("{text:?} is not {what}"))
    }
}

pub(crate) fn is_among(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(text))
}

fn is_name(text: &str, is_allowed: fn(u8) -> bool) -> bool {
    (1..=MAX_NAME_OCTETS).contains(&text.len()) && text.bytes().all(is_allowed)
}

pub(crate) fn is_identifier(text: &str) -> bool {
    is_name(text, |it| it.is_ascii_alphanumeric() || it == b'_')
        && !text.starts_with(|it: char| it.is_ascii_digit())
}

/// Whether `${name}` refers to a variable. RFC 5229 §3
pub(crate) fn is_reference(name: &str) -> bool {
    let is_part = |part| is_identifier(part) || is_name(part, |it| it.is_ascii_digit());
    name.split('.').all(is_part) && name.split_once('.').is_none_or(|(space, _)| is_identifier(space))
}

/// Replaces each `${…}` with what a function appends. The text `${…}` stays if the function returns false.
pub(crate) fn substitute(
    text: &str,
    mut replace: impl FnMut(&str, &mut Vec<u8>) -> Checked<bool>,
) -> Checked<String> {
    let mut pieces = text.split("${");
    let mut result = Vec::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        match piece.split_once('}') {
            Some((inner, rest)) if replace(inner, &mut result)? => result.extend(rest.bytes()),
            _ => result.extend("${".bytes().chain(piece.bytes())),
        }
    }
    Ok(String::from_utf8_lossy(&result).into_owned())
}

/// Decodes `${hex:…}` and `${unicode:…}`. RFC 5228 §2.4.2.4
pub(crate) fn decode_characters(text: &str) -> Checked<String> {
    substitute(text, |inner, result| {
        let (kind, numbers) = inner.split_once(':').unwrap_or_default();
        let numbers: Vec<&str> = numbers.split_ascii_whitespace().collect();
        let is_hex = kind.eq_ignore_ascii_case("hex") && numbers.iter().all(|it| it.len() <= 2);
        let has_numbers = !numbers.is_empty() && numbers.concat().bytes().all(|it| it.is_ascii_hexdigit());
        if !has_numbers || !(is_hex || kind.eq_ignore_ascii_case("unicode")) {
            return Ok(false);
        }
        for number in numbers {
            match u32::from_str_radix(number, 16).ok().and_then(char::from_u32) {
                Some(octet) if is_hex => result.push(octet as u8),
                Some(character) => result.extend(character.to_string().bytes()),
                None => return Err(format!("{number} is not a Unicode character")),
            }
        }
        Ok(true)
    })
}

pub(crate) fn with_crlf(text: &str) -> String {
    text.replace("\r\n", "\n").replace(['\r', '\n'], "\r\n")
}

/// Truncates a text to at most `octets` bytes, and replaces line breaks and other control characters with spaces.
pub(crate) fn one_line(text: &str, octets: usize) -> String {
    let (beginning, _) = text.split_at(text.floor_char_boundary(octets));
    beginning.replace("\r\n", " ").replace(char::is_control, " ")
}

/// An address, which may be in angle brackets after a name. RFC 5228 §2.4.2.3
pub(crate) fn address(text: &str) -> Checked<EmailAddress> {
    let bracketed = text
        .trim()
        .strip_suffix('>')
        .and_then(|rest| rest.rsplit_once('<'));
    EmailAddress::parse_utf8(bracketed.map_or(text, |(_, address)| address).trim())
        .map_err(|_| format!("{text:?} is not an email address"))
}

/// A flag that a message can have.
pub(crate) fn flag(name: &str) -> Option<Flags> {
    Some(match SystemFlags::parse(name) {
        Some(system) => Flags::new(system, []),
        None => Flags::new(SystemFlags::NONE, [Keyword::new(name).ok()?]),
    })
}

/// A `mailto` URI. Other header fields in it are ignored. RFC 6068, RFC 5436
#[derive(Default)]
pub(crate) struct Mailto {
    pub(crate) to: Vec<EmailAddress>,
    pub(crate) subject: Option<String>,
    pub(crate) body: Option<String>,
}

impl Mailto {
    pub(crate) fn parse(uri: &str) -> Checked<Self> {
        let invalid = || format!("{uri:?} is not a mailto URI with a recipient");
        let (scheme, rest) = uri.split_once(':').ok_or_else(invalid)?;
        if !scheme.eq_ignore_ascii_case("mailto") || rest.contains(char::is_whitespace) {
            return Err(invalid());
        }
        let (to, query) = rest.split_once('?').unwrap_or((rest, ""));
        let fields = query.split_terminator('&').map(|field| field.split_once('='));
        let mut mailto = Self::default();
        for field in [Some(("to", to))].into_iter().chain(fields) {
            let (name, value) = field.ok_or_else(invalid)?;
            let name = percent_decode_str(name).decode_utf8_lossy();
            Syntax::FieldName.check(&name)?;
            let value = percent_decode_str(value).decode_utf8().map_err(|_| invalid())?;
            match &*name.to_ascii_lowercase() {
                "to" | "cc" => mailto.to.extend(
                    value
                        .split_terminator(',')
                        .map(address)
                        .collect::<Checked<Vec<_>>>()?,
                ),
                "subject" => mailto.subject = Some(value.into_owned()),
                "body" => mailto.body = Some(value.into_owned()),
                _ => {}
            }
        }
        (!mailto.to.is_empty()).then_some(mailto).ok_or_else(invalid)
    }
}
