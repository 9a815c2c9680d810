//! Reads a From field that has one author and breaks the grammar: `Shop, Inc. <news@shop.example>`.
//!
//! Mail clients repair such a field in different ways. So its structure is not trusted: every `@` in it counts, also in quotes,
//! comments and encoded words, and the field is ambiguous unless all of them that could name a domain name the same one.

use std::ops::Range;

use base64ct::{Base64Unpadded, Encoding};
use memchr::{memchr_iter, memrchr};

use super::{MAX_AUTHORS, is_of_word};
use crate::address::{Domain, EmailAddress};

/// The only author of a field.
pub(super) struct IrregularAuthor {
    pub(super) address: EmailAddress,
    /// Other addresses of the same domain that stand in the name.
    pub(super) others: Vec<EmailAddress>,
    /// The rest of the field, which becomes the display name.
    pub(super) name: Vec<u8>,
}

/// An address in the field.
struct Found {
    address: EmailAddress,
    place: Range<usize>,
    is_in_brackets: bool,
}

/// Finds the only author in an unfolded From value; `None` if the value is ambiguous.
pub(super) fn read(value: &[u8]) -> Option<IrregularAuthor> {
    let has_line_end = value.iter().any(|byte| matches!(byte, 0 | b'\r' | b'\n'));
    if has_line_end || memchr_iter(b'@', value).count() > MAX_AUTHORS || has_encoded_at(value) {
        return None;
    }

    let mut found = Vec::new();
    for at in memchr_iter(b'@', value) {
        match address_at(value, at) {
            Some(it) if it.is_in_brackets || has_dot(it.address.domain()) => found.push(it),
            _ if may_begin_a_domain(value.get(at + 1..)?) => return None,
            _ => {}
        }
    }

    let author = found.iter().find(|it| it.is_in_brackets).or(found.first())?;
    let mut others = Vec::new();
    for it in &found {
        if it.address.domain() != author.address.domain() {
            return None;
        }
        if it.address.lookup_key() != author.address.lookup_key() {
            others.push(it.address.clone());
        }
    }

    let before = value.get(..author.place.start)?;
    if !author.is_in_brackets && memrchr(b'(', before) > memrchr(b')', before) {
        // The address is in a comment, which clients do not show as the author's address.
        return None;
    }
    let after = value.get(author.place.end..)?;
    Some(IrregularAuthor {
        address: author.address.clone(),
        others,
        name: [trim_punctuation(before), b" ", trim_punctuation(after)].concat(),
    })
}

/// The address around the `@` at this position, if its ends are clear.
fn address_at(value: &[u8], at: usize) -> Option<Found> {
    let is_of_domain = |byte: &&u8| is_of_word(**byte) && **byte != b'\'';
    let start = at
        - value
            .get(..at)?
            .iter()
            .rev()
            .take_while(|byte| is_of_word(**byte))
            .count();
    let end = at + 1 + value.get(at + 1..)?.iter().take_while(is_of_domain).count();

    let before = value.get(..start)?;
    let after = value.get(end..)?;
    if matches!(before.last(), Some(b'@' | b'\\')) || may_continue_a_domain(after) {
        return None;
    }

    // A dot at the end is the root of DNS, unless more labels can follow.
    let text = std::str::from_utf8(value.get(start..end)?).ok()?;
    if text.ends_with('.') && !matches!(after, [] | [b'>', ..]) {
        return None;
    }
    Some(Found {
        address: EmailAddress::parse_utf8(text.trim_start_matches('\'').trim_end_matches('.')).ok()?,
        place: start..end,
        is_in_brackets: before.trim_ascii_end().ends_with(b"<"),
    })
}

fn has_dot(domain: &Domain) -> bool {
    domain.name().is_none_or(|name| name.as_str().contains('.'))
}

/// Whether a reader that skips white space and comments (RFC 5322 §4.4) could find more labels here.
fn may_continue_a_domain(after: &[u8]) -> bool {
    match after.trim_ascii_start() {
        [b'.' | b'@' | b'\\', ..] => true,
        [b'(' | b'"', rest @ ..] => rest
            .windows(2)
            .any(|pair| matches!(pair, [b')' | b'"' | b' ' | b'\t', b'.'])),
        _ => false,
    }
}

/// Whether a domain with a dot could be read behind an `@` that belongs to no clear address. `Team @ Shop` names none.
fn may_begin_a_domain(text: &[u8]) -> bool {
    let name = text.split(|byte| *byte == b'<').next().unwrap_or_default();
    let name = String::from_utf8_lossy(name);

    let name = name.trim().trim_end_matches(is_dot);

    let (word, rest) = name.split_once([' ', '\t']).unwrap_or((name, ""));
    let is_plain_word =
        word.chars().all(char::is_alphanumeric) && rest.trim_start().starts_with(char::is_alphanumeric);
    !is_plain_word && (name.contains(is_dot) || name.contains(['[', '=']))
}

/// Whether a character is a dot, including the dots of East Asian scripts, which IDNA takes for dots.
pub(super) const fn is_dot(character: char) -> bool {
    matches!(character, '.' | '\u{3002}' | '\u{ff0e}' | '\u{ff61}')
}

/// Whether an encoded word (RFC 2047) contains an `@`.
pub(super) fn has_encoded_at(value: &[u8]) -> bool {
    let text = String::from_utf8_lossy(value);
    let parts: Vec<&str> = text.split('?').collect();
    parts.windows(2).any(|pair| match pair {
        ["Q" | "q", content] => content.contains("=40"),
        ["B" | "b", content] => Base64Unpadded::decode_vec(content.trim_end_matches('='))
            .map_or(true, |bytes| bytes.contains(&b'@')),
        _ => false,
    })
}

fn trim_punctuation(mut text: &[u8]) -> &[u8] {
    while let [b' ' | b'\t' | b'<' | b'>' | b',' | b';' | b':' | b'\'', rest @ ..]
    | [rest @ .., b' ' | b'\t' | b'<' | b'>' | b',' | b';' | b':' | b'\''] = text
    {
        text = rest;
    }
    text
}

/// The value of a field with this author, in the grammar of RFC 5322. The name may be any text.
pub(super) fn compose(name: &[u8], address: &EmailAddress) -> Vec<u8> {
    let mut value = Vec::new();
    let mut is_quoted = false;

    for word in name.split(|byte| byte.is_ascii_whitespace() || matches!(byte, b'"' | b'\\')) {
        if word.is_empty() {
            continue;
        }
        // An encoded word must not stand in quotes. RFC 2047 §5
        let encoded = regular_encoded_word(word);
        let separator: &[u8] = match (is_quoted, &encoded) {
            (false, None) => b" \"",
            (true, Some(_)) => b"\" ",
            _ => b" ",
        };
        is_quoted = encoded.is_none();
        value.extend_from_slice(separator);
        value.extend_from_slice(encoded.as_deref().unwrap_or(word));
    }

    if is_quoted {
        value.push(b'"');
    }
    value.extend_from_slice(format!(" <{address}>").as_bytes());
    value
}

/// If `word` is an RFC 2047 encoded word, returns it with the characters that a display name must not contain escaped as `=XX`.
fn regular_encoded_word(word: &[u8]) -> Option<Vec<u8>> {
    let inside = word.strip_prefix(b"=?")?.strip_suffix(b"?=")?;
    let mut regular = b"=?".to_vec();
    for byte in inside {
        if is_of_word(*byte) {
            regular.push(*byte);
        } else {
            regular.extend_from_slice(format!("={byte:02X}").as_bytes());
        }
    }
    regular.extend_from_slice(b"?=");
    Some(regular)
}
