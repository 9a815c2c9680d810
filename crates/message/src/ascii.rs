//! Writes international domains in header fields as A-labels (`xn--…`), so that a message needs SMTPUTF8 only if a local part does.

use crate::address::DomainName;
use crate::field::{split_field, split_header};

/// The fields in which a domain follows each `@`.
const FIELDS_WITH_DOMAINS: [&[u8]; 10] = [
    b"from",
    b"sender",
    b"reply-to",
    b"to",
    b"cc",
    b"bcc",
    b"disposition-notification-to",
    b"message-id",
    b"in-reply-to",
    b"references",
];

/// The text with the domain after each `@` in ASCII. Text that is not a valid domain is left unchanged.
pub fn with_ascii_domains(text: &str) -> String {
    let mut pieces = text.split('@');
    let mut converted = pieces.next().unwrap_or_default().to_owned();

    for piece in pieces {
        let end =
            piece.find(|it: char| it.is_ascii() && !it.is_ascii_alphanumeric() && !matches!(it, '-' | '.'));
        let (domain, rest) = piece.split_at(end.unwrap_or(piece.len()));
        match DomainName::parse_utf8(domain) {
            Ok(name) if !domain.is_ascii() => converted.extend(["@", name.as_str(), rest]),
            _ => converted.extend(["@", piece]),
        }
    }
    converted
}

/// Converts a message id or a URL to ASCII: a domain after `@` becomes A-labels (punycode), and all other non-ASCII characters are
/// percent-encoded. RFC 3987 §3.1
pub fn ascii_identifier(text: &str) -> String {
    let mut encoded = String::new();
    for byte in with_ascii_domains(text).bytes() {
        if byte.is_ascii() {
            encoded.push(char::from(byte));
        } else {
            encoded += &format!("%{byte:02X}");
        }
    }
    encoded
}

/// Converts the header of a message to ASCII, if only its domains are not ASCII. `None` otherwise, or if the author has signed the
/// message.
pub fn with_ascii_header(message: &[u8]) -> Option<Vec<u8>> {
    let end = memchr::memmem::find(message, b"\r\n\r\n").map_or(message.len(), |end| end + 2);
    let (header, body) = message.split_at(end);
    if header.is_ascii() {
        return None;
    }

    let mut converted = Vec::new();
    for field in split_header(header) {
        let (name, _) = split_field(field)?;
        if name == b"dkim-signature" {
            return None;
        }
        if FIELDS_WITH_DOMAINS.contains(&name.as_slice()) {
            converted.extend(with_ascii_domains(str::from_utf8(field).ok()?).bytes());
        } else {
            converted.extend_from_slice(field);
        }
    }
    converted.is_ascii().then(|| [&converted, body].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_international_domains_change() {
        assert_eq!(
            with_ascii_domains("<a@Bücher.example>, B@Example.ORG, ö@ü"),
            "<a@xn--bcher-kva.example>, B@Example.ORG, ö@xn--tda"
        );
        assert_eq!(ascii_identifier("ö@ü.example"), "%C3%B6@xn--tda.example");
    }

    #[test]
    fn a_header_is_converted_whole_or_not_at_all() {
        let converted = with_ascii_header("To: a@ü.example\r\n\r\na@ü.example".as_bytes());
        assert_eq!(
            converted.unwrap(),
            "To: a@xn--tda.example\r\n\r\na@ü.example".as_bytes()
        );

        for field in ["Cc: ö@example.org", "Subject: a@ü.example", "DKIM-Signature: v=1"] {
            assert_eq!(
                with_ascii_header(format!("To: a@ü.example\r\n{field}\r\n\r\n").as_bytes()),
                None,
                "{field}"
            );
        }
    }
}
