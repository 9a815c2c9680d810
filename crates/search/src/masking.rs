//! Replaces a person's real addresses in a message with a masked address.

mod body;
mod finder;
mod header;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, fmt, ops::Range, sync::Arc};

use message::{
    DomainName, EmailAddress, Structure,
    field::{split_field, split_header},
    structure::PartKind,
};

pub use self::finder::{OwnAddresses, Ownership};
use self::{
    MaskingError::{CannotHide, TooLarge},
    finder::{Finder, Match},
    header::HeaderOf,
};
use crate::decode;

/// A message without a limit of its own may grow to twice its size, and by this many bytes more.
const EXTRA_BYTES: usize = 64 << 10;

/// Media types that cannot be sent from a mask: keys identify their owner, and encrypted text cannot be searched for addresses.
const PROTECTED_TYPES: [&str; 4] = [
    "multipart/encrypted",
    "application/pkcs7-mime",
    "application/x-pkcs7-mime",
    "application/pgp-keys",
];
/// The media types of signatures, which identify the author. The signature of an attached message is somebody else's, such as the
/// shop's.
const SIGNATURE_TYPES: [&str; 4] = [
    "multipart/signed",
    "application/pgp-signature",
    "application/pkcs7-signature",
    "application/x-pkcs7-signature",
];
/// The header fields of a reply that mail programs fill from the original.
const ECHOING_FIELDS: [&[u8]; 6] = [
    b"subject",
    b"thread-topic",
    b"to",
    b"cc",
    b"in-reply-to",
    b"references",
];

/// A mask with the addresses that it hides.
#[derive(Clone)]
pub struct Masking {
    mask: EmailAddress,
    /// The lookup keys of single addresses, such as those at other providers.
    hidden: BTreeSet<String>,
    hidden_domains: BTreeSet<DomainName>,
    lookup: Option<Arc<dyn OwnAddresses>>,
    /// The lookup keys of the addresses in a script's own text. If this is set, every other address is hidden, too.
    template: Option<BTreeSet<String>>,
}

impl fmt::Debug for Masking {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = formatter.debug_struct("Masking");
        fields.field("mask", &self.mask).finish_non_exhaustive()
    }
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

impl Masking {
    /// A mask that hides nothing yet.
    #[must_use]
    pub const fn new(mask: EmailAddress) -> Self {
        Self {
            mask,
            hidden: BTreeSet::new(),
            hidden_domains: BTreeSet::new(),
            lookup: None,
            template: None,
        }
    }

    /// Hides every address that a lookup finds to be the owner's.
    #[must_use]
    pub fn looking_up(mut self, lookup: impl OwnAddresses + 'static) -> Self {
        self.lookup = Some(Arc::new(lookup));
        self
    }

    /// Also hides these addresses, with any tag, and with their domains in Unicode.
    #[must_use]
    pub fn hiding(mut self, real: &[EmailAddress]) -> Self {
        for address in real {
            self.hidden.insert(address.lookup_key());
            self.hidden_domains.extend(address.domain().name().cloned());
        }
        self
    }

    /// The masking of a text that a script has made from a template and the sender's words. It hides every address that the template
    /// does not have: otherwise the sender could list guesses, and see which one comes back as the mask.
    #[must_use]
    pub fn for_template(&self, template: &str) -> Self {
        let words = template.split(|it: char| !it.is_alphanumeric() && !"@._-+'".contains(it));
        let addresses =
            words.filter_map(|word| EmailAddress::parse_utf8(word.trim_matches(['.', '-', '\''])).ok());
        Self {
            template: Some(addresses.map(|address| address.lookup_key()).collect()),
            ..self.clone()
        }
    }

    /// The masked address that replaces the real ones.
    #[must_use]
    pub const fn mask(&self) -> &EmailAddress {
        &self.mask
    }

    /// The text with each real address replaced by the mask.
    #[must_use]
    pub fn text(&self, text: &str) -> String {
        Finder::new(self).text(text)
    }

    /// A message or MIME entity without the real addresses. Parts that have none stay as they are.
    ///
    /// # Errors
    /// Fails with an explanation for the author if the addresses cannot be hidden. A message must not grow to much more than twice
    /// its size.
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
        let finder = Finder::new(self);
        let masked = finder.message(message, max_bytes);
        if finder.is_exhausted() {
            return Err(CannotHide(
                "the message has too many addresses of this server to be searched",
            ));
        }
        masked
    }

    /// Whether the sender of a message has written one of the real addresses anywhere in its header or its texts.
    #[must_use]
    pub fn is_guessed_in(&self, original: &[u8]) -> bool {
        Finder::new(self).occurs_in_message(original, |_| true)
    }

    /// Whether a reply has one of the real addresses in a place where it may repeat the original, such as a quote.
    #[must_use]
    pub fn is_repeated_in(&self, answer: &[u8]) -> bool {
        Finder::new(self).occurs_in_message(answer, |name| ECHOING_FIELDS.contains(&name))
    }

    /// Whether a reply has one of the real addresses in text that it marks as a quote.
    #[must_use]
    pub fn is_quoted_in(&self, answer: &[u8]) -> bool {
        let finder = Finder::new(self);
        Structure::of(answer).parts.iter().any(|part| {
            part.kind == PartKind::Leaf
                && finder.occurs_in_quote(part, slice(answer, part.body_start..part.body_end))
        })
    }

    fn has_domain(&self, domain: &DomainName) -> bool {
        self.template.is_some()
            || self.hidden_domains.contains(domain)
            || self
                .lookup
                .as_ref()
                .is_some_and(|lookup| lookup.has_domain(domain))
    }

    fn is_mask(&self, address: &EmailAddress) -> bool {
        let untagged = message::mask::untagged(address).unwrap_or_else(|| address.base());
        untagged.lookup_key() == self.mask.lookup_key()
    }

    fn ownership(&self, address: &EmailAddress) -> Ownership {
        if self.is_mask(address) {
            return Ownership::Foreign;
        }
        if let Some(template) = &self.template
            && !template.contains(&address.lookup_key())
        {
            return Ownership::CatchAll;
        }

        if self.hidden.contains(&address.lookup_key()) || self.hidden.contains(&address.base().lookup_key()) {
            return Ownership::Named;
        }
        match (&self.lookup, address.domain().name()) {
            (Some(lookup), Some(domain)) if lookup.has_domain(domain) => lookup.ownership(address),
            _ => Ownership::Foreign,
        }
    }
}

impl Finder<'_> {
    fn message(&self, message: &[u8], max_bytes: usize) -> Result<Vec<u8>, MaskingError> {
        let structure = Structure::of(message);
        if structure.is_truncated {
            return Err(CannotHide(
                "the message has too many parts or too long a header to be searched",
            ));
        }

        let mut masked = Vec::with_capacity(message.len());
        let mut copied = 0;
        let mut end_of_attached = 0;
        for part in &structure.parts {
            let media = part.media.as_str();
            let is_attached = part.header_start < end_of_attached;
            if matches!(part.kind, PartKind::Message(_)) {
                end_of_attached = end_of_attached.max(part.body_end);
            }
            if PROTECTED_TYPES.contains(&media) || (SIGNATURE_TYPES.contains(&media) && !is_attached) {
                return Err(body::PROTECTED);
            }
            if decode::file_name(part).is_some_and(|name| self.occurs_in(name.as_bytes())) {
                return Err(CannotHide("the name of an attachment has your real address"));
            }

            let room = max_bytes.checked_sub(masked.len()).ok_or(TooLarge)?;
            let before = slice(message, copied..part.header_start);
            masked.extend(self.replace(before, Match::WholeAddress, room)?);

            let of = if part.depth == 0 {
                HeaderOf::Message
            } else {
                HeaderOf::Part
            };
            let header = self.header(slice(message, part.header_start..part.body_start), of, room)?;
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

    /// Searches all parts, and those fields of the message's own header whose names are `wanted`. A message that is too complex to be
    /// searched counts as having an address.
    fn occurs_in_message(&self, message: &[u8], wanted: impl Fn(&[u8]) -> bool) -> bool {
        let structure = Structure::of(message);
        if structure.is_truncated {
            return true;
        }

        structure.parts.iter().any(|part| {
            let header = slice(message, part.header_start..part.body_start);
            let is_in_header = split_header(header)
                .filter_map(split_field)
                .filter(|(name, _)| part.depth > 0 || wanted(name))
                .any(|(name, value)| self.occurs_in_field(&name, value));

            let body = slice(message, part.body_start..part.body_end);
            is_in_header || (part.kind == PartKind::Leaf && self.occurs_in_text(part, body))
        })
    }

    fn text(&self, text: &str) -> String {
        let places = Vec::from_iter(self.find(text.as_bytes(), Match::WholeAddress));
        String::from_utf8_lossy(&self.replace_at(text.as_bytes(), places)).into_owned()
    }

    /// A text with the mask for each real address. Fails early if the masks alone would need more than `room` bytes, so the result
    /// is at most that much longer than the text.
    fn replace(&self, text: &[u8], rule: Match, room: usize) -> Result<Vec<u8>, MaskingError> {
        let max_places = room / self.mask().to_string().len();
        let places = Vec::from_iter(self.find(text, rule).take(max_places + 1));
        if places.len() > max_places {
            return Err(TooLarge);
        }
        Ok(self.replace_at(text, places))
    }

    fn replace_at(&self, text: &[u8], places: Vec<Range<usize>>) -> Vec<u8> {
        let mask = self.mask().to_string();
        let mut replaced = Vec::with_capacity(text.len());
        let mut copied = 0;
        for place in places {
            // If this match overlaps the previous one, there is no text between them to copy.
            replaced.extend_from_slice(text.get(copied..place.start).unwrap_or_default());
            replaced.extend_from_slice(mask.as_bytes());
            copied = place.end;
        }
        replaced.extend_from_slice(text.split_at(copied).1);
        replaced
    }
}

fn slice(message: &[u8], range: Range<u64>) -> &[u8] {
    message
        .get(range.start as usize..range.end as usize)
        .unwrap_or_default()
}
