//! Decoding of header values and bodies. Like a mail program, it shows as much of malformed input as it can.

use mail_parser::{decoders::charsets::map::charset_decoder, parsers::MessageStream};
use message::{
    field::split_field,
    structure::{Encoding, MimePart, Parameter},
};

use crate::transfer::TransferDecoder;

/// Text in a named character set; `None` if the name is unknown.
pub fn charset(name: &[u8], octets: &[u8]) -> Option<String> {
    match is_utf8(name) {
        true => Some(utf8(octets)),
        false => charset_decoder(name).map(|decode| decode(octets)),
    }
}

/// Text that is labelled as ASCII and is not, is most often UTF-8.
fn is_utf8(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"utf-8") || name.eq_ignore_ascii_case(b"us-ascii")
}

/// Octets that are not UTF-8 are taken as Latin-1.
pub(crate) fn utf8(octets: &[u8]) -> String {
    // Many times as fast as the loop.
    if let Ok(text) = str::from_utf8(octets) {
        return text.to_owned();
    }
    let mut text = String::with_capacity(octets.len());
    for chunk in octets.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    text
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
    let (mut rest, mut text) = (value.trim_ascii(), Vec::with_capacity(value.len()));
    // Where the last encoded word ended in `text`, as long as only white space has followed.
    let mut word_end = None;
    while let Some((&octet, behind)) = rest.split_first() {
        if let Some((word, behind)) = encoded_word(rest) {
            text.truncate(word_end.unwrap_or(text.len()));
            text.extend(word);
            (word_end, rest) = (Some(text.len()), behind);
        } else {
            text.push(octet);
            (word_end, rest) = (word_end.filter(|_| octet.is_ascii_whitespace()), behind);
        }
    }
    utf8(&text)
}

/// The encoded word at the beginning, and what follows it. A character in UTF-8 may continue in the next word.
fn encoded_word(text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let mut pieces = text.strip_prefix(b"=?")?.splitn(4, |octet| *octet == b'?');
    let name = pieces.next()?.split(|octet| *octet == b'*').next()?;
    let (encoding, data) = (pieces.next()?, pieces.next()?);
    let behind = pieces.next()?.strip_prefix(b"=")?;
    let octets = match encoding {
        b"b" | b"B" => body(&Encoding::Base64, data),
        b"q" | b"Q" => {
            let words: Vec<_> = data.split(|octet| *octet == b'_').collect();
            body(&Encoding::QuotedPrintable, &words.join(&b"=20"[..]))
        }
        _ => return None,
    };
    let decode = charset_decoder(name).filter(|_| !is_utf8(name));
    let decoded = decode.map(|decode| decode(&octets).into_bytes());
    Some((decoded.unwrap_or(octets), behind))
}

/// A body without its transfer encoding.
pub(crate) fn body(encoding: &Encoding, body: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(body.len());
    let mut decoder = TransferDecoder::new(encoding).unwrap_or(TransferDecoder::Binary);
    decoder.decode(body, true, &mut decoded);
    decoded
}

/// The text of a part, without its transfer encoding and its character set.
pub fn text(part: &MimePart, encoded: &[u8]) -> String {
    let octets = body(&part.encoding, encoded);
    let text = part
        .parameter("charset")
        .and_then(|name| charset(name.as_bytes(), &octets));
    text.unwrap_or_else(|| utf8(&octets))
}

/// The value of a parameter, which may be encoded and in pieces (RFC 2231), or have encoded words.
pub fn parameter(parameters: &[Parameter], name: &str) -> Option<String> {
    let value = |suffix: &str| {
        let name = format!("{name}{suffix}");
        Some(parameters.iter().find(|it| it.name == *name)?.value.as_bytes())
    };
    let (mut octets, mut charset_name) = (Vec::new(), None);
    for number in 0..parameters.len() {
        if let Some(mut piece) = value(&format!("*{number}*")).or(value("*").filter(|_| number == 0)) {
            if let (0, [name, _language, rest]) =
                (number, &*Vec::from_iter(piece.splitn(3, |octet| *octet == b'\'')))
            {
                (charset_name, piece) = (Some(*name), rest);
            }
            let quoted = Vec::from_iter(piece.split(|octet| *octet == b'%')).join(&b'=');
            octets.extend(body(&Encoding::QuotedPrintable, &quoted));
        } else if let Some(piece) = value(&format!("*{number}")) {
            octets.extend(piece);
        }
    }
    if octets.is_empty() {
        return value("").map(header_value);
    }
    charset_name
        .and_then(|name| charset(name, &octets))
        .or_else(|| Some(header_value(&octets)))
}

/// The value of a Date field, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SentDate {
    /// The moment.
    pub utc: i64,
    /// What the sender's clock showed.
    pub local: i64,
}

/// Reads the value of a Date field. The name of a zone counts as UTC if the time has no seconds. RFC 5322 §3.3, §4.3
pub fn date(value: &[u8]) -> Option<SentDate> {
    // The parser needs a space after the seconds, also if there is no zone.
    let value = [value.trim_ascii(), b" \n"].concat();
    let date = MessageStream::new(&value).parse_date().into_datetime()?;
    date.is_valid().then(|| SentDate {
        utc: date.to_timestamp(),
        local: date.to_timestamp_local(),
    })
}
