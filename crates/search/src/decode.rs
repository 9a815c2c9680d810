//! Decoding of header values and bodies. Like a mail program, it shows as much of malformed input as it can.

use std::borrow::Cow;

use mail_parser::{
    decoders::{
        base64::base64_decode, charsets::map::charset_decoder, quoted_printable::quoted_printable_decode_char,
    },
    parsers::MessageStream,
};
use message::structure::Encoding;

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
    let mut text = String::with_capacity(octets.len());
    for chunk in octets.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    text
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
        b"b" | b"B" => base64(data),
        b"q" | b"Q" => quoted_printable(data, b' '),
        _ => return None,
    };
    let decode = charset_decoder(name).filter(|_| !is_utf8(name));
    let decoded = decode.map(|decode| decode(&octets).into_bytes());
    Some((decoded.unwrap_or(octets), behind))
}

/// A body without its transfer encoding.
pub(crate) fn body<'a>(encoding: &Encoding, body: &'a [u8]) -> Cow<'a, [u8]> {
    match encoding {
        Encoding::Base64 => base64(body).into(),
        Encoding::QuotedPrintable => quoted_printable(body, b'_').into(),
        _ => body.into(),
    }
}

fn base64(encoded: &[u8]) -> Vec<u8> {
    let is_valid = |octet: &u8| octet.is_ascii_alphanumeric() || matches!(octet, b'+' | b'/' | b'=');
    let valid: Vec<u8> = encoded.iter().copied().filter(is_valid).chain(*b"=").collect();
    base64_decode(&valid).unwrap_or_default()
}

/// `underscore` is what `_` stands for.
fn quoted_printable(mut rest: &[u8], underscore: u8) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(rest.len());
    while let Some((&octet, behind)) = rest.split_first() {
        rest = behind;
        if octet != b'=' {
            decoded.push(if octet == b'_' { underscore } else { octet });
        } else if let [high, low, behind @ ..] = rest
            && let Some(octet) = quoted_printable_decode_char(*high, *low)
        {
            decoded.push(octet);
            rest = behind;
        } else {
            let padding = rest.iter().take_while(|octet| b" \t\r".contains(octet));
            match rest.split_at(padding.count()).1 {
                [b'\n', behind @ ..] | behind @ [] => rest = behind,
                _ => decoded.push(b'='),
            }
        }
    }
    decoded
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
