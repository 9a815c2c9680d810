//! Parts of the messages that the server writes: header fields, encoded words and MIME parts.

use aws_lc_rs::digest;
use base64ct::{Base64, Encoding as _};

use crate::address::is_unfit;
use crate::conversion::quoted_printable::QuotedPrintable;
use crate::field::{FOLD_AT, FoldedField};

/// The longest line in bytes, CRLF excluded. RFC 5322 §2.1.1
const MAX_LINE: usize = 998;
/// The most characters that are quoted of a text from outside, such as another server's reply.
const MAX_QUOTED: usize = 500;
/// The most bytes in an encoded word, so that its line has at most 76 characters. RFC 2047 §2
const WORD_OCTETS: usize = 39;
/// Octets in a line of base64, which has 76 characters. RFC 2045 §6.8
pub const BASE64_LINE_OCTETS: usize = 57;
/// The longest word, in bytes, that is written without encoding, so that it fits into a line.
const MAX_WORD: usize = 900;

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
        // Encoding cannot fail: the bytes of one line always fit into the buffer.
        lines.extend([Base64::encode(octets, &mut [0; 76]).unwrap_or_default(), "\r\n"]);
    }
    lines
}

/// A field with unstructured text, which must have no line ends. ASCII is only folded, because References and
/// List-Unsubscribe must not be encoded.
pub fn text_field(name: &str, value: &str) -> String {
    let value = value.trim();
    if !value.is_ascii()
        || value.split(' ').any(|word| word.len() > MAX_WORD)
        || value.contains(&" ".repeat(16))
    {
        return format!("{name}: {}\r\n", encoded_words(value));
    }
    let (mut field, mut line_start) = (format!("{name}:"), 0);
    for (index, word) in value.split(' ').enumerate() {
        let limit = if index == 0 { MAX_WORD } else { FOLD_AT };
        if field.len() - line_start + word.len() >= limit && !word.is_empty() {
            field.push_str("\r\n");
            line_start = field.len();
        }
        field.extend([" ", word]);
    }
    field + "\r\n"
}

/// Formats a display name, with the white space that separates it from its address.
pub fn display_name(name: &str) -> String {
    let is_plain = |it: char| matches!(it, ' '..='~') && !matches!(it, '"' | '\\');
    match name {
        "" => String::new(),
        _ if name.chars().all(is_plain) && !name.contains("=?") && name.len() < MAX_QUOTED => {
            format!("\"{name}\" ")
        }
        _ => encoded_words(name) + "\r\n ",
    }
}

/// Formats a MIME parameter as `;` and `name=value` on a new header line. Values of up to 300 bytes fit into the line. RFC 2231 §4
pub fn parameter(name: &str, value: &str) -> String {
    let is_plain = |it: u8| it.is_ascii_alphanumeric() || b"+-._".contains(&it);
    if value.bytes().all(|it| is_plain(it) || b" ()/,@".contains(&it)) {
        return format!(";\r\n {name}=\"{value}\"");
    }
    let encoded = value.bytes().map(|it| match is_plain(it) {
        true => char::from(it).to_string(),
        false => format!("%{it:02X}"),
    });
    format!(";\r\n {name}*=utf-8''{}", String::from_iter(encoded))
}

/// A part with text in UTF-8. `header` has whole fields, but no Content-Transfer-Encoding. Lines get CRLF.
pub fn text_part(header: &str, text: &str) -> Vec<u8> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    if is_seven_bit(text.as_bytes()) {
        return encoded_part(header, "7bit", text.replace('\n', "\r\n").as_bytes());
    }
    let (mut encoder, mut part) = (
        QuotedPrintable::default(),
        encoded_part(header, "quoted-printable", b""),
    );
    for line in text.split('\n') {
        encoder.push(line.as_bytes(), &mut part);
        encoder.line_end(&mut part);
    }
    // Remove the last CRLF, which the original text does not have.
    part.truncate(part.len() - 2);
    part
}

/// Builds a MIME part from its header fields and an already encoded body, and adds the Content-Transfer-Encoding `encoding`.
pub fn encoded_part(header: &str, encoding: &str, body: &[u8]) -> Vec<u8> {
    [
        format!("{header}Content-Transfer-Encoding: {encoding}\r\n\r\n").as_bytes(),
        body,
    ]
    .concat()
}

/// Builds a multipart entity from complete MIME parts. Its media type `media` may have parameters. The boundary is a hash of `salt` and
/// the parts, so it cannot occur in them.
pub fn multipart(media: &str, salt: &str, parts: Vec<Vec<u8>>) -> Vec<u8> {
    let mut hash = digest::Context::new(&digest::SHA256);
    hash.update(salt.as_bytes());
    parts.iter().for_each(|part| hash.update(part));
    let boundary = String::from_iter(
        hash.finish()
            .as_ref()
            .iter()
            .take(16)
            .map(|it| format!("{it:02x}")),
    );
    let mut out = format!("Content-Type: {media};\r\n boundary=\"{boundary}\"\r\n").into_bytes();
    for part in parts {
        out.extend(format!("\r\n--{boundary}\r\n").bytes());
        out.extend(part);
    }
    out.extend(format!("\r\n--{boundary}--\r\n").bytes());
    out
}

/// The usual structure of a body. Its parts are written in the order of the fields.
#[derive(Debug, Default)]
pub struct BodyLayout {
    /// The plain text.
    pub plain: Option<Vec<u8>>,
    /// The HTML alternative of the plain text.
    pub html: Option<Vec<u8>>,
    /// The inline parts, such as images, that the HTML refers to by Content-ID.
    pub inline: Vec<Vec<u8>>,
    /// Attachments.
    pub files: Vec<Vec<u8>>,
}

impl BodyLayout {
    /// Builds the MIME body, preceded by its Content-* header fields. A single part is not wrapped in a multipart.
    pub fn write(self, salt: &str) -> Vec<u8> {
        let join = |media, first: Option<Vec<u8>>, others: Vec<Vec<u8>>| {
            let mut parts = Vec::from_iter(first.into_iter().chain(others));
            match parts.len() {
                0 | 1 => parts.pop(),
                _ => Some(multipart(media, salt, parts)),
            }
        };
        let (html, files) = match self.html {
            None => (None, [self.inline, self.files].concat()),
            html => (
                join("multipart/related; type=\"text/html\"", html, self.inline),
                self.files,
            ),
        };
        match join("multipart/alternative", self.plain, Vec::from_iter(html)) {
            None if !files.is_empty() => multipart("multipart/mixed", salt, files),
            text => join("multipart/mixed", text, files)
                .unwrap_or_else(|| b"Content-Type: text/plain\r\n\r\n".into()),
        }
    }
}

/// Formats a folded header field. The value is shortened and reduced to printable ASCII; non-ASCII characters become `?`.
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
    // This CRLF belongs to the delimiter that follows, not to the part. RFC 2046 §5.1.1
    out.extend_from_slice(b"\r\n");
}
