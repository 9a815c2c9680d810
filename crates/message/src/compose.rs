//! Parts of the messages that the server writes: header fields, encoded words and MIME parts.

use base64ct::{Base64, Encoding as _};

use crate::address::is_unfit;
use crate::field::FoldedField;

/// Octets of a line, CRLF excluded. RFC 5322 §2.1.1
const MAX_LINE: usize = 998;
/// Characters of a text from outside, such as a reply, that are repeated.
const MAX_QUOTED: usize = 500;
/// Octets in an encoded word, so that its line has at most 76 characters. RFC 2047 §2
const WORD_OCTETS: usize = 39;
/// Octets in a line of base64, which has 76 characters. RFC 2045 §6.8
pub(crate) const BASE64_LINE_OCTETS: usize = 57;

/// Text as encoded words, each on a line of its own. RFC 2047
pub fn encoded_words(mut text: &str) -> String {
    let mut words = Vec::new();
    while !text.is_empty() {
        let (word, rest) = text.split_at(text.floor_char_boundary(WORD_OCTETS));
        words.push(format!("=?utf-8?B?{}?=", Base64::encode_string(word.as_bytes())));
        text = rest;
    }
    words.join("\r\n ")
}

/// Content in base64, in lines that end with CRLF.
pub fn base64_lines(content: &[u8]) -> String {
    let mut lines = String::with_capacity(content.len().div_ceil(BASE64_LINE_OCTETS) * 78);
    for octets in content.chunks(BASE64_LINE_OCTETS) {
        // The octets of one line always fit.
        lines.extend([Base64::encode(octets, &mut [0; 76]).unwrap_or_default(), "\r\n"]);
    }
    lines
}

/// A field whose value becomes printable ASCII.
pub(crate) fn field(name: &str, value: &str) -> String {
    let mut field = FoldedField::begin(name);
    let value = printable(value).replace(|character: char| !character.is_ascii(), "?");
    value.trim().split(' ').for_each(|word| field.word(word));
    field.end()
}

/// The first [`MAX_QUOTED`] characters of a text from outside, without those that could change how it is displayed.
pub(crate) fn printable(text: &str) -> String {
    let characters = text.chars().take(MAX_QUOTED);
    characters
        .map(|character| if is_unfit(character) { '?' } else { character })
        .collect()
}

/// Whether content needs no encoding. RFC 2045 §2.7
pub(crate) fn is_seven_bit(content: &[u8]) -> bool {
    let mut lines = content.split(|octet| *octet == b'\n');
    let is_short = |line: &[u8]| line.strip_suffix(b"\r").unwrap_or(line).len() <= MAX_LINE;
    content.is_ascii() && !content.contains(&0) && lines.all(is_short)
}

/// Appends a delimiter and a part, in base64 if it needs an encoding.
pub(crate) fn append_part(boundary: &str, media: &str, content: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(format!("--{boundary}\r\nContent-Type: {media}\r\n").as_bytes());
    if is_seven_bit(content) {
        out.extend_from_slice(b"\r\n");
        out.extend_from_slice(content);
    } else {
        out.extend_from_slice(b"Content-Transfer-Encoding: base64\r\n\r\n");
        out.extend_from_slice(base64_lines(content).as_bytes());
    }
    // Belongs to the delimiter that follows. RFC 2046 §5.1.1
    out.extend_from_slice(b"\r\n");
}
