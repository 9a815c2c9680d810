//! Finds words and links in text.

use std::iter;

/// Octets of a link that are examined.
const MAX_LINK_OCTETS: usize = 512;

/// The words of a text: `[$€£]?alnum+([.'’-]alnum+)*[%!]?`, and in scripts without spaces each character with the next.
pub(crate) fn words(mut text: &str) -> impl Iterator<Item = &str> {
    iter::from_fn(move || {
        let (before, word) = text.split_at(text.find(char::is_alphanumeric)?);
        if let Some(rest) = word.strip_prefix(is_unspaced) {
            text = rest;
            return word.get(..word.len() - rest.strip_prefix(is_unspaced).unwrap_or(rest).len());
        }
        let mut rest = after_letters(word);
        while let Some(more) = rest
            .strip_prefix(['.', '\'', '’', '-'])
            .filter(|more| more.starts_with(is_in_word))
        {
            rest = after_letters(more);
        }
        rest = rest.strip_prefix(['%', '!']).unwrap_or(rest);
        let start = before.strip_suffix(['$', '€', '£']).unwrap_or(before).len();
        let word = text.get(start..text.len() - rest.len());
        text = rest;
        word
    })
}

/// The rest of a text after the characters of a word. Most are ASCII, which need not be decoded.
fn after_letters(text: &str) -> &str {
    let ascii = text.bytes().take_while(u8::is_ascii_alphanumeric).count();
    let rest = text.split_at(ascii).1;
    match rest.bytes().next() {
        Some(0x80..) => rest.trim_start_matches(is_in_word),
        _ => rest,
    }
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() && !is_unspaced(character)
}

/// Whether a character belongs to a script without spaces between words: Thai, Lao, Burmese, Khmer, Japanese or Chinese.
const fn is_unspaced(character: char) -> bool {
    matches!(character as u32, 0xe00..=0xeff | 0x1000..=0x109f | 0x1780..=0x17ff | 0x3040..=0x9fff | 0x2_0000..=0x3_ffff)
}

/// The URLs in text or HTML, without their schemes.
pub(crate) fn links(text: &str) -> impl Iterator<Item = &str> {
    let mut end = 0;
    memchr::memmem::find_iter(text.as_bytes(), b"://").filter_map(move |at| {
        // Skip a match inside the previous link, so that no byte is examined twice.
        let rest = text.get(at + 3..).filter(|_| at >= end)?;
        let is_in_link = |octet: &u8| octet.is_ascii_graphic() && !b"\"'<>()".contains(octet);
        let length = rest.bytes().take(MAX_LINK_OCTETS).take_while(is_in_link).count();
        end = at + 3 + length;
        rest.get(..length).filter(|link| !link.is_empty())
    })
}

/// The last label of a domain, its last two and its last three.
pub(crate) fn parents(domain: &str) -> impl Iterator<Item = &str> {
    let starts = domain.rmatch_indices('.').map(|(at, _)| at + 1).chain([0]);
    starts
        .take(3)
        .filter_map(|start| domain.get(start..))
        .filter(|parent| !parent.is_empty())
}

/// Whether a text has at least three letters in upper case and none in lower case.
pub(crate) fn is_in_capitals(text: &str) -> bool {
    !text.contains(char::is_lowercase) && text.matches(char::is_uppercase).nth(2).is_some()
}
