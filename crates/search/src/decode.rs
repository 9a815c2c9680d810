//! Decoding of header values and bodies. Like a mail program, it shows as much of malformed input as it can.

use mail_parser::DateTime;
use message::{
    field::split_field,
    structure::{Encoding, MimePart, Parameter},
};

pub use crate::charset::DecodedText;
use crate::{charset::Charset, transfer::TransferDecoder, words};

/// Bytes at the beginning of an HTML document in which its charset label is looked for.
const MAX_HTML_HEAD: usize = 2048;

/// Text in a named character set; `None` if the name is unknown.
pub fn charset(name: &[u8], octets: &[u8]) -> Option<String> {
    Some(Charset::labelled(name)?.decode(octets, false).text)
}

/// The names in lower case and the decoded values of the fields of a header, whose lines may end with a bare LF.
pub fn fields(header: &[u8]) -> impl Iterator<Item = (Vec<u8>, String)> {
    let fields = header.chunk_by(|octet, next| *octet != b'\n' || matches!(next, b' ' | b'\t'));
    fields
        .filter_map(split_field)
        .map(|(name, value)| (name, header_value(value)))
}

/// The value of a header field with its encoded words decoded. RFC 2047
pub fn header_value(value: &[u8]) -> String {
    words::decode(value)
}

/// A body without its transfer encoding.
pub fn body(encoding: &Encoding, body: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(body.len());
    let mut decoder = TransferDecoder::new(encoding).unwrap_or(TransferDecoder::Binary);
    decoder.decode(body, true, &mut decoded);
    decoded
}

/// The text of a part, without its transfer encoding and its character set.
pub fn text(part: &MimePart, encoded: &[u8]) -> String {
    let is_cut = (encoded.len() as u64) < part.octets();
    characters(part, &body(&part.encoding, encoded), is_cut).text
}

/// The text in the content of a part, which has no transfer encoding any more. If it `is_cut`, it is only the beginning.
pub fn characters(part: &MimePart, content: &[u8], is_cut: bool) -> DecodedText {
    let label = parameter(&part.parameters, "charset");
    let labelled = label.map_or(Some(Charset::Utf8), |label| Charset::labelled(label.as_bytes()));

    let charset = match labelled {
        None | Some(Charset::Utf8) if part.media.sub() == "html" => html_charset(content),
        _ => labelled,
    };
    let mut decoded = charset.unwrap_or(Charset::Utf8).decode(content, is_cut);
    decoded.is_doubtful |= labelled.is_none();
    decoded
}

/// The character set that an HTML document names in its head, unless the document is UTF-8.
fn html_charset(html: &[u8]) -> Option<Charset> {
    str::from_utf8(html).err()?.error_len()?;

    let head = html.get(..MAX_HTML_HEAD).unwrap_or(html).to_ascii_lowercase();
    let (_, rest) = head.split_at(memchr::memmem::find(&head, b"charset=")?);
    let mut words = rest.split(|byte| b"=\"'/>; \t\r\n".contains(byte));
    let label = words.by_ref().skip(1).find(|word| !word.is_empty())?;

    // Ignore a label such as UTF-16: a document whose label could be read as ASCII is not in UTF-16.
    Charset::labelled(label).filter(|charset| matches!(charset, Charset::Legacy(_)))
}

/// The name of the file in a part, as its sender wrote it: it may have directories and control characters.
pub fn file_name(part: &MimePart) -> Option<String> {
    let of_disposition = part.disposition.as_ref().map_or(&[][..], |it| &it.parameters);
    let places = [
        (of_disposition, "filename"),
        (&part.parameters, "name"),
        (of_disposition, "name"),
        (&part.parameters, "filename"),
    ];
    let mut names = places
        .into_iter()
        .filter_map(|(parameters, name)| parameter(parameters, name));
    names.find(|name| !name.is_empty())
}

/// The value of a parameter, which may be encoded and in pieces (RFC 2231), or have encoded words.
pub fn parameter(parameters: &[Parameter], name: &str) -> Option<String> {
    let mut pieces = Vec::from_iter(parameters.iter().filter_map(|it| Piece::of(it, name)));
    pieces.sort_by_key(|piece| piece.number);
    pieces.dedup_by_key(|piece| piece.number);

    let mut bytes = Vec::new();
    let mut label: Option<&[u8]> = None;
    for piece in pieces {
        if !piece.is_encoded {
            bytes.extend_from_slice(piece.value);
            continue;
        }
        // Some programs repeat the charset label in each piece.
        let labelled = split_label(piece.value).filter(|(named, _)| bytes.is_empty() || label == Some(named));
        label = label.or(labelled.map(|(named, _)| named));
        percent_decode(labelled.map_or(piece.value, |(_, rest)| rest), &mut bytes);
    }

    if bytes.is_empty() {
        let plain = parameters.iter().find(|it| it.name == *name)?;
        return Some(header_value(plain.value.as_bytes()));
    }
    match label.and_then(Charset::labelled) {
        Some(charset) if !bytes.starts_with(b"=?") => Some(charset.decode(&bytes, false).text),
        _ => Some(header_value(&bytes)),
    }
}

/// One section of a MIME parameter that is split or encoded as in RFC 2231. Its name is `name*`, `name*1` or `name*1*`.
struct Piece<'p> {
    number: u32,
    is_encoded: bool,
    value: &'p [u8],
}

impl<'p> Piece<'p> {
    fn of(parameter: &'p Parameter, name: &str) -> Option<Self> {
        let marks = parameter.name.as_bytes().strip_prefix(name.as_bytes())?;
        let number = match str::from_utf8(marks.strip_prefix(b"*")?).ok()? {
            "" => 0,
            digits => digits.trim_end_matches('*').parse().ok()?,
        };
        Some(Self {
            number,
            is_encoded: marks.ends_with(b"*"),
            value: parameter.value.as_bytes(),
        })
    }
}

/// The label and the text of `label'language'text`. Some programs write only one apostrophe, and some none.
fn split_label(value: &[u8]) -> Option<(&[u8], &[u8])> {
    let (label, rest) = value.split_at(memchr::memchr(b'\'', value)?);
    let rest = rest.strip_prefix(b"'")?;
    let language = rest
        .iter()
        .take_while(|byte| byte.is_ascii_alphabetic() || **byte == b'-');
    match rest.get(language.count()..)? {
        [b'\'', text @ ..] => Some((label, text)),
        _ => Charset::labelled(label).map(|_| (label, rest)),
    }
}

/// A percent sign without two digits stands for itself.
fn percent_decode(mut text: &[u8], out: &mut Vec<u8>) {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    while let [first, rest @ ..] = text {
        text = rest;
        if let (b'%', [high, low, rest @ ..]) = (first, rest)
            && let Some((high, low)) = digit(high).zip(digit(low))
        {
            out.push((high << 4 | low) as u8);
            text = rest;
        } else {
            out.push(*first);
        }
    }
}

/// The value of a Date field, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SentDate {
    /// The moment in UTC, in seconds since 1970.
    pub utc: i64,
    /// The sender's local time, counted in seconds since 1970 as if it were UTC.
    pub local: i64,
}

/// Reads the value of a Date field. The name of a zone counts as UTC if the time has no seconds. RFC 5322 §3.3, §4.3
pub fn date(value: &[u8]) -> Option<SentDate> {
    // The parser needs a space after the seconds, also if there is no zone.
    let value = [value.trim_ascii(), b" \n"].concat();
    let date = DateTime::parse_rfc822(&String::from_utf8_lossy(&value))?;
    date.is_valid().then(|| SentDate {
        utc: date.to_timestamp(),
        local: date.to_timestamp_local(),
    })
}

#[cfg(test)]
mod tests;
