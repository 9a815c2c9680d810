//! Replaces a person's real addresses in a message with a masked address, in whatever encoding they are.

use std::ops::Range;

use memchr::memmem;
use message::{
    EmailAddress, Structure,
    compose::{base64_lines, encoded_words},
    field::{split_field, split_header},
    structure::{Encoding, MimePart, PartKind, field_addresses},
};

use crate::decode;

/// How `@` is written in text, in a URL and in HTML.
const AT_SIGNS: [&str; 4] = ["@", "%40", "&#64;", "&#x40;"];
const MAX_TAG_BYTES: usize = 64;

/// Header fields that may name the author, also as the recipient of a copy.
const AUTHOR_FIELDS: [&str; 5] = ["From", "Cc", "Sender", "Reply-To", "Disposition-Notification-To"];
/// Header fields with the author's public key, which has the real address.
const KEY_FIELDS: [&[u8]; 2] = [b"autocrypt", b"openpgp"];
/// Some mail programs make a Message-ID by putting a number directly before the address.
const ID_FIELDS: [&[u8]; 3] = [b"message-id", b"in-reply-to", b"references"];
/// Signatures and keys identify their owner, and encrypted text cannot be searched.
const PROTECTED_TYPES: [&str; 5] = [
    "multipart/signed",
    "multipart/encrypted",
    "application/pkcs7-mime",
    "application/x-pkcs7-mime",
    "application/pgp-keys",
];

/// A mask with the addresses that it hides.
#[derive(Clone, Debug)]
pub struct Masking {
    mask: EmailAddress,
    /// Local parts and domains, in lower case.
    hidden: Vec<(String, String)>,
}

/// Where an address counts as found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Match {
    /// Not at the end of somebody else's address, as `ann@` is in `joann@`.
    WholeAddress,
    Anywhere,
}

impl Masking {
    /// A mask that hides nothing yet.
    #[must_use]
    pub const fn new(mask: EmailAddress) -> Self {
        Self {
            mask,
            hidden: Vec::new(),
        }
    }

    /// Also hides these addresses, with any tag, and with their domains in Unicode.
    #[must_use]
    pub fn hiding(self, real: &[EmailAddress]) -> Self {
        let Self { mask, mut hidden } = self;
        for address in real {
            if address.base().lookup_key() == mask.lookup_key() {
                continue;
            }
            for spelling in [address.to_string(), address.shown().to_string()] {
                if let Some((local, domain)) = spelling.to_ascii_lowercase().rsplit_once('@') {
                    hidden.push((local.to_owned(), domain.to_owned()));
                }
            }
        }
        hidden.sort_unstable();
        hidden.dedup();
        Self { mask, hidden }
    }

    /// The masked address.
    #[must_use]
    pub const fn mask(&self) -> &EmailAddress {
        &self.mask
    }

    /// A text without the real addresses.
    #[must_use]
    pub fn text(&self, text: &str) -> String {
        String::from_utf8_lossy(&self.replace(text.as_bytes(), Match::WholeAddress)).into_owned()
    }

    /// A message or MIME entity without the real addresses. Parts that have none stay as they are.
    ///
    /// # Errors
    /// Why the addresses cannot be hidden, in words for the author.
    pub fn message(&self, message: &[u8]) -> Result<Vec<u8>, &'static str> {
        let structure = Structure::of(message);
        if structure.is_truncated {
            return Err("the message has too many parts or too long a header to be searched");
        }

        let mut masked = Vec::with_capacity(message.len());
        let mut copied = 0;
        for part in &structure.parts {
            if PROTECTED_TYPES.contains(&part.media.as_str()) {
                return Err("the message is signed or encrypted, or has a public key");
            }
            if decode::file_name(part).is_some_and(|name| self.occurs_in(name.as_bytes())) {
                return Err("the name of an attachment has your real address");
            }

            masked.extend(self.replace(slice(message, copied..part.header_start), Match::WholeAddress));
            let header = self.header(slice(message, part.header_start..part.body_start))?;
            if part.kind == PartKind::Leaf {
                masked.extend(self.leaf(part, &header, slice(message, part.body_start..part.body_end))?);
                copied = part.body_end;
            } else {
                masked.extend(header);
                copied = part.body_start;
            }
        }
        masked.extend(self.replace(slice(message, copied..message.len() as u64), Match::WholeAddress));
        Ok(masked)
    }

    fn header(&self, header: &[u8]) -> Result<Vec<u8>, &'static str> {
        let mut masked = Vec::new();
        for field in split_header(header) {
            let name = split_field(field).map(|(name, _)| name).unwrap_or_default();
            if ID_FIELDS.contains(&name.as_slice()) {
                masked.extend(self.replace(field, Match::Anywhere));
            } else if let Some(bare) = self.without_name(&name, field) {
                masked.extend(bare);
            } else if !KEY_FIELDS.contains(&name.as_slice()) {
                masked.extend(self.field(field)?);
            }
        }
        Ok(masked)
    }

    /// An author's field with only the mask, if it has one real address. The name beside that would tell as much.
    fn without_name(&self, name: &[u8], field: &[u8]) -> Option<Vec<u8>> {
        let name = AUTHOR_FIELDS
            .iter()
            .find(|known| known.as_bytes().eq_ignore_ascii_case(name))?;
        let (_, value) = split_field(field)?;
        match field_addresses(name.as_bytes(), value.trim_ascii()).as_slice() {
            [only] if self.occurs_in(only.text()?.as_bytes()) => {
                Some(format!("{name}: <{}>\r\n", self.mask).into_bytes())
            }
            _ => None,
        }
    }

    fn field(&self, field: &[u8]) -> Result<Vec<u8>, &'static str> {
        let field = self.replace(field, Match::WholeAddress);
        if !self.occurs_in(decode::header_value(&field).as_bytes()) {
            return Ok(field);
        }

        // The address is in encoded words, and may be divided between two of them.
        let text = String::from_utf8_lossy(&field);
        let words = Vec::from_iter(text.split_ascii_whitespace());
        let mut pieces = Vec::new();
        for run in words.chunk_by(|word, next| is_encoded(word) && is_encoded(next)) {
            let written = run.join(" ");
            if is_encoded(&written) {
                pieces.push(encoded_words(
                    &self.text(&decode::header_value(written.as_bytes())),
                ));
            } else {
                pieces.push(written);
            }
        }

        let field = pieces.join(" ") + "\r\n";
        if self.occurs_in(decode::header_value(field.as_bytes()).as_bytes()) {
            return Err("a header field has your real address");
        }
        Ok(field.into_bytes())
    }

    /// A part with its header.
    fn leaf(&self, part: &MimePart, header: &[u8], body: &[u8]) -> Result<Vec<u8>, &'static str> {
        let media = part.media.as_str();
        let mut content = decode::body(&part.encoding, body);
        if !media.starts_with("text/") && !media.starts_with("message/") && media != "application/ics" {
            if !self.find(&content, Match::Anywhere).is_empty() {
                return Err("an attachment has your real address");
            }
            return Ok([header, body].concat());
        }

        let has_folds = matches!(
            media,
            "text/calendar" | "application/ics" | "text/vcard" | "text/x-vcard"
        );
        if has_folds {
            content = unfolded(&content);
        }
        let masked = self.replace(&content, Match::WholeAddress);
        // In a character set such as UTF-16, the address has other bytes.
        if self.occurs_in(decode::characters(part, &masked, false).text.as_bytes()) {
            return Err("an attachment has your real address");
        }
        if masked == content {
            return Ok([header, body].concat());
        }
        if !has_folds && !matches!(part.encoding, Encoding::Base64 | Encoding::QuotedPrintable) {
            return Ok([header, &masked].concat());
        }

        let mut entity = Vec::new();
        for field in split_header(header) {
            if split_field(field).is_some_and(|(name, _)| name != b"content-transfer-encoding") {
                entity.extend_from_slice(field);
            }
        }
        entity.extend_from_slice(b"Content-Transfer-Encoding: base64\r\n\r\n");
        entity.extend(base64_lines(&masked).bytes());
        Ok(entity)
    }

    fn occurs_in(&self, text: &[u8]) -> bool {
        !self.find(text, Match::WholeAddress).is_empty()
    }

    fn replace(&self, text: &[u8], rule: Match) -> Vec<u8> {
        let mut replaced = Vec::with_capacity(text.len());
        let mut copied = 0;
        for found in self.find(text, rule) {
            if let Some(before) = text.get(copied..found.start) {
                replaced.extend_from_slice(before);
                replaced.extend(self.mask.to_string().bytes());
                copied = found.end;
            }
        }
        replaced.extend_from_slice(text.split_at(copied).1);
        replaced
    }

    /// The places of real addresses, in order.
    fn find(&self, text: &[u8], rule: Match) -> Vec<Range<usize>> {
        let text = text.to_ascii_lowercase();
        let mut found = Vec::new();
        for (local, domain) in &self.hidden {
            for start in memmem::find_iter(&text, local.as_bytes()) {
                let (before, rest) = text.split_at(start);
                if let Some(after) = after_domain(rest.split_at(local.len()).1, domain)
                    && (rule == Match::Anywhere || is_whole(before, after))
                {
                    found.push(start..text.len() - after.len());
                }
            }
        }
        found.sort_unstable_by_key(|range| range.start);
        found
    }
}

/// What follows a tag, if there is one, an at sign and the domain.
fn after_domain<'t>(mut text: &'t [u8], domain: &str) -> Option<&'t [u8]> {
    if text.starts_with(b"+") {
        let tag = text.iter().take(MAX_TAG_BYTES);
        let length = tag
            .take_while(|byte| byte.is_ascii_alphanumeric() || b"+-._=".contains(byte))
            .count();
        text = text.split_at(length).1;
    }
    let rest = AT_SIGNS
        .iter()
        .find_map(|sign| text.strip_prefix(sign.as_bytes()))?;
    rest.strip_prefix(domain.as_bytes())
}

/// Whether the text around an address does not make it another address.
const fn is_whole(before: &[u8], after: &[u8]) -> bool {
    let begins = match before {
        // Escapes of URLs and of iCalendar.
        [] | [.., b'%', _, _] | [.., b'\\', b'n'] => true,
        [.., last, b'.' | b'-' | b'_'] | [.., last] => !last.is_ascii_alphanumeric(),
    };
    begins && !matches!(after, [b'a'..=b'z' | b'0'..=b'9', ..])
}

fn is_encoded(word: &str) -> bool {
    word.starts_with("=?") && word.ends_with("?=")
}

/// iCalendar and vCard fold their lines anywhere, also within an address.
fn unfolded(content: &[u8]) -> Vec<u8> {
    let mut lines = Vec::with_capacity(content.len());
    for byte in content {
        if matches!(byte, b' ' | b'\t') && lines.ends_with(b"\n") {
            lines.pop();
            lines.pop_if(|last| *last == b'\r');
        } else {
            lines.push(*byte);
        }
    }
    lines
}

fn slice(message: &[u8], range: Range<u64>) -> &[u8] {
    message
        .get(range.start as usize..range.end as usize)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{EmailAddress, Masking};

    fn masking() -> Masking {
        let real = EmailAddress::parse_utf8("ann@example.org").unwrap();
        Masking::new(EmailAddress::parse_utf8("m@example.org").unwrap()).hiding(&[real])
    }

    #[test]
    fn only_whole_addresses_are_replaced() {
        let others = "joann@example.org mary.ann@example.org ann@example.organic";
        assert_eq!(masking().text(others), others);
        assert_eq!(masking().text("(Ann+x@Example.org)."), "(m@example.org).");
    }

    #[test]
    fn a_message_without_the_address_stays_as_it_is_wherever_it_is_cut() {
        let message = b"Content-Type: multipart/mixed; boundary=b\r\n\r\nBefore\r\n--b\r\n\r\n--b\r\n--b\r\n\
            Content-Type: message/rfc822\r\n\r\nSubject: One\r\n\r\nText\r\n--b--\r\nAfter\r\n";
        for end in 0..=message.len() {
            let cut = message.split_at(end).0;
            assert_eq!(masking().message(cut).unwrap(), cut);
        }
    }
}
