//! Macros in the names and explanations of SPF. RFC 7208 §7

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The longest text with macros, in bytes. This also bounds what it expands to.
const MAX_TEXT: usize = 1024;

/// The characters that a macro in upper case percent-encodes. RFC 3986 §2.3
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// A text whose macros are well-formed.
pub(super) struct MacroString<'a>(Vec<Piece<'a>>);

enum Piece<'a> {
    Literal(&'a str),
    Escape(&'static str),
    Macro(Macro<'a>),
}

struct Macro<'a> {
    letter: u8,
    /// How many parts of the macro's value, such as the labels of a domain, are kept, counted from the right.
    parts: usize,
    is_reversed: bool,
    delimiters: &'a str,
}

pub(super) fn is_printable(text: &str) -> bool {
    text.bytes().all(|octet| matches!(octet, b' '..=b'~'))
}

impl<'a> MacroString<'a> {
    /// Parses an explanation, or the value of an unknown modifier.
    pub(super) fn text(mut text: &'a str) -> Option<Self> {
        if text.len() > MAX_TEXT || !is_printable(text) {
            return None;
        }
        let mut pieces = Vec::new();
        while !text.is_empty() {
            let (piece, rest) = match text.split_at_checked(2) {
                Some(("%%", rest)) => (Piece::Escape("%"), rest),
                Some(("%_", rest)) => (Piece::Escape(" "), rest),
                Some(("%-", rest)) => (Piece::Escape("%20"), rest),
                Some(("%{", rest)) => {
                    let (inside, rest) = rest.split_once('}')?;
                    (Piece::Macro(Macro::parse(inside)?), rest)
                }
                _ if text.starts_with('%') => return None,
                _ => {
                    let (literal, rest) = text.split_at(text.find('%').unwrap_or(text.len()));
                    (Piece::Literal(literal), rest)
                }
            };
            pieces.push(piece);
            text = rest;
        }
        Some(Self(pieces))
    }

    /// Parses a domain name with macros. It ends with a macro or a top-level label, and lacks the macros that are for explanations.
    pub(super) fn domain(text: &'a str) -> Option<Self> {
        let name = Self::text(text)?;
        let ends_well = match name.0.last()? {
            Piece::Literal(end) => is_top_label(end.strip_suffix('.').unwrap_or(end).rsplit_once('.')?.1),
            _ => true,
        };
        (ends_well && !b"crt".iter().any(|letter| name.uses(*letter))).then_some(name)
    }

    pub(super) fn uses(&self, letter: u8) -> bool {
        self.0
            .iter()
            .any(|piece| matches!(piece, Piece::Macro(it) if it.letter.eq_ignore_ascii_case(&letter)))
    }

    /// Expands the macros. `value` returns the value for a macro letter, which it is given in lower case.
    pub(super) fn expand(&self, value: impl Fn(u8) -> String) -> String {
        self.0.iter().fold(String::new(), |out, piece| match piece {
            Piece::Literal(text) => out + text,
            Piece::Escape(text) => out + text,
            Piece::Macro(it) => out + &it.transform(&value(it.letter.to_ascii_lowercase())),
        })
    }
}

fn is_top_label(label: &str) -> bool {
    label
        .bytes()
        .all(|octet| octet.is_ascii_alphanumeric() || octet == b'-')
        && !label.bytes().all(|octet| octet.is_ascii_digit())
        && label.trim_matches('-') == label
}

impl<'a> Macro<'a> {
    /// Reads what is between the braces.
    fn parse(text: &'a str) -> Option<Self> {
        let (letter, rest) = (text.bytes().next()?, text.get(1..)?);
        let (digits, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        let parts = digits.parse().unwrap_or(usize::MAX);
        let reversed = rest.strip_prefix(['r', 'R']);
        let delimiters = reversed.unwrap_or(rest);
        let is_valid = b"slodiphcrtv".contains(&letter.to_ascii_lowercase())
            && parts > 0
            && delimiters.chars().all(|delimiter| ".-+,/_=".contains(delimiter));
        is_valid.then_some(Self {
            letter,
            parts,
            is_reversed: reversed.is_some(),
            delimiters: if delimiters.is_empty() { "." } else { delimiters },
        })
    }

    fn transform(&self, value: &str) -> String {
        let mut parts: Vec<_> = value.split(|it| self.delimiters.contains(it)).collect();
        if self.is_reversed {
            parts.reverse();
        }
        let kept = parts.split_off(parts.len().saturating_sub(self.parts)).join(".");
        if self.letter.is_ascii_uppercase() {
            utf8_percent_encode(&kept, RESERVED).to_string()
        } else {
            kept
        }
    }
}
