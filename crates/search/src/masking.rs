//! Replaces a person's real addresses in a message with a masked address, in whatever encoding they are.

use std::ops::Range;

use memchr::memmem;
use message::{
    EmailAddress, Structure,
    compose::{base64_lines, encoded_words},
    field::{split_field, split_header},
    structure::{Encoding, MimePart, PartKind, field_addresses},
};

use self::MaskingError::{CannotHide, TooLarge};
use crate::decode;

/// How `@` is written in text, in a URL and in HTML.
const AT_SIGNS: [&str; 4] = ["@", "%40", "&#64;", "&#x40;"];
const MAX_TAG_BYTES: usize = 64;
/// A message without a limit of its own may grow to twice its size, and by this many bytes more.
const EXTRA_BYTES: usize = 64 << 10;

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

/// Why a message cannot be sent from a mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MaskingError {
    /// The mask is longer than the addresses that it replaces, and the message would exceed its limit.
    TooLarge,
    /// A real address cannot be hidden. The text says why.
    CannotHide(&'static str),
}

impl MaskingError {
    /// The cause, in words for the author.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::TooLarge => "the message becomes too large when the mask replaces your real address",
            Self::CannotHide(reason) => reason,
        }
    }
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
        let lower_case = text.as_bytes().to_ascii_lowercase();
        let places = self.find(&lower_case, Match::WholeAddress).collect();
        String::from_utf8_lossy(&self.replace_at(text.as_bytes(), places)).into_owned()
    }

    /// A message or MIME entity without the real addresses. Parts that have none stay as they are.
    ///
    /// # Errors
    /// Why the addresses cannot be hidden, in words for the author. A message must not grow to much more than twice its size.
    pub fn message(&self, message: &[u8]) -> Result<Vec<u8>, &'static str> {
        self.message_within(message, 2 * message.len() + EXTRA_BYTES)
            .map_err(MaskingError::reason)
    }

    /// Like [`Masking::message`], with a limit for the size of the result. The author chooses how much a message grows, so the limit
    /// is also checked before each piece is written.
    ///
    /// # Errors
    /// Fails if the addresses cannot be hidden, or the result would have more than `max_bytes`.
    pub fn message_within(&self, message: &[u8], max_bytes: usize) -> Result<Vec<u8>, MaskingError> {
        let structure = Structure::of(message);
        if structure.is_truncated {
            return Err(CannotHide(
                "the message has too many parts or too long a header to be searched",
            ));
        }

        let mut masked = Vec::with_capacity(message.len());
        let mut copied = 0;
        for part in &structure.parts {
            if PROTECTED_TYPES.contains(&part.media.as_str()) {
                return Err(CannotHide(
                    "the message is signed or encrypted, or has a public key",
                ));
            }
            if decode::file_name(part).is_some_and(|name| self.occurs_in(name.as_bytes())) {
                return Err(CannotHide("the name of an attachment has your real address"));
            }

            let room = max_bytes.checked_sub(masked.len()).ok_or(TooLarge)?;
            let before = slice(message, copied..part.header_start);
            masked.extend(self.replace(before, Match::WholeAddress, room)?);
            let header = self.header(slice(message, part.header_start..part.body_start), room)?;
            if part.kind == PartKind::Leaf {
                let body = slice(message, part.body_start..part.body_end);
                masked.extend(self.leaf(part, &header, body, room)?);
                copied = part.body_end;
            } else {
                masked.extend(header);
                copied = part.body_start;
            }
        }

        let rest = slice(message, copied..message.len() as u64);
        masked.extend(self.replace(rest, Match::WholeAddress, max_bytes)?);
        if masked.len() > max_bytes {
            return Err(TooLarge);
        }
        Ok(masked)
    }

    fn header(&self, header: &[u8], room: usize) -> Result<Vec<u8>, MaskingError> {
        let mut masked = Vec::new();
        for field in split_header(header) {
            let name = split_field(field).map(|(name, _)| name).unwrap_or_default();
            if ID_FIELDS.contains(&name.as_slice()) {
                masked.extend(self.replace(field, Match::Anywhere, room)?);
            } else if let Some(bare) = self.without_name(&name, field) {
                masked.extend(bare);
            } else if !KEY_FIELDS.contains(&name.as_slice()) {
                masked.extend(self.field(field, room)?);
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

    fn field(&self, field: &[u8], room: usize) -> Result<Vec<u8>, MaskingError> {
        let field = self.replace(field, Match::WholeAddress, room)?;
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
            return Err(CannotHide("a header field has your real address"));
        }
        Ok(field.into_bytes())
    }

    /// A part with its header.
    fn leaf(
        &self,
        part: &MimePart,
        header: &[u8],
        body: &[u8],
        room: usize,
    ) -> Result<Vec<u8>, MaskingError> {
        let media = part.media.as_str();
        let mut content = decode::body(&part.encoding, body);
        if !media.starts_with("text/") && !media.starts_with("message/") && media != "application/ics" {
            if self
                .find(&content.to_ascii_lowercase(), Match::Anywhere)
                .next()
                .is_some()
            {
                return Err(CannotHide("an attachment has your real address"));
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
        let masked = self.replace(&content, Match::WholeAddress, room)?;
        // In a character set such as UTF-16, the address has other bytes.
        if self.occurs_in(decode::characters(part, &masked, false).text.as_bytes()) {
            return Err(CannotHide("an attachment has your real address"));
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
        let lower_case = text.to_ascii_lowercase();
        self.find(&lower_case, Match::WholeAddress).next().is_some()
    }

    /// A text with the mask for each real address. Fails early if the masks alone would need more than `room` bytes, so the result
    /// is at most that much longer than the text.
    fn replace(&self, text: &[u8], rule: Match, room: usize) -> Result<Vec<u8>, MaskingError> {
        let max_places = room / self.mask.to_string().len();
        let places = Vec::from_iter(self.find(&text.to_ascii_lowercase(), rule).take(max_places + 1));
        if places.len() > max_places {
            return Err(TooLarge);
        }
        Ok(self.replace_at(text, places))
    }

    fn replace_at(&self, text: &[u8], mut places: Vec<Range<usize>>) -> Vec<u8> {
        places.sort_unstable_by_key(|place| place.start);
        let mask = self.mask.to_string();

        let mut replaced = Vec::with_capacity(text.len());
        let mut copied = 0;
        for place in places {
            if let Some(before) = text.get(copied..place.start) {
                replaced.extend_from_slice(before);
                replaced.extend_from_slice(mask.as_bytes());
                copied = place.end;
            }
        }
        replaced.extend_from_slice(text.split_at(copied).1);
        replaced
    }

    /// The places of real addresses in a text that is in lower case, in no particular order.
    fn find(&self, text: &[u8], rule: Match) -> impl Iterator<Item = Range<usize>> {
        self.hidden.iter().flat_map(move |(local, domain)| {
            memmem::find_iter(text, local.as_bytes()).filter_map(move |start| {
                let (before, rest) = text.split_at(start);
                let after = after_domain(rest.split_at(local.len()).1, domain)?;
                let is_match = rule == Match::Anywhere || is_whole(before, after);
                is_match.then_some(start..text.len() - after.len())
            })
        })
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
    use super::{EmailAddress, Masking, TooLarge};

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
    fn a_message_cannot_grow_beyond_its_limit() {
        let real = EmailAddress::parse_utf8("a@b.example").unwrap();
        let mask = EmailAddress::parse_utf8("a.long.name.of.a.shop.k7m2x9q4@mail.example.org").unwrap();
        let masking = Masking::new(mask).hiding(&[real]);
        let addresses = "a@b.example\r\n".repeat(10_000);
        let multipart = "Content-Type: multipart/mixed; boundary=b\r\n\r\n";

        for message in [
            format!("\r\n{addresses}"),
            format!("Content-Transfer-Encoding: quoted-printable\r\n\r\n{addresses}"),
            format!("{multipart}{addresses}--b\r\n\r\n--b--\r\n"),
            format!("{multipart}--b\r\n\r\n--b--\r\n{addresses}"),
            format!("{multipart}--b\r\n\r\n{addresses}--b\r\n\r\n{addresses}--b--\r\n"),
        ] {
            let message = message.as_bytes();
            let masked = masking.message_within(message, usize::MAX).unwrap();
            assert_eq!(masking.message_within(message, masked.len()).unwrap(), masked);
            assert_eq!(masking.message_within(message, masked.len() - 1), Err(TooLarge));
            assert_eq!(masking.message_within(message, message.len()), Err(TooLarge));
            assert_eq!(masking.message(message), Err(TooLarge.reason()));
        }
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
