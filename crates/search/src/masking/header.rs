//! Removes from header fields the real name and addresses of a user who writes from a masked address.

use message::{
    EmailAddress,
    compose::encoded_words,
    field::{split_field, split_header},
    mask::WRITER_FIELD,
    structure::{ImapAddress, field_addresses},
};

use super::{
    MaskingError::{self, CannotHide},
    finder::{Finder, Match},
};
use crate::decode;

/// Header fields that name the author of a message. Their value is always replaced by the masked address alone: a display name would
/// reveal as much as the real address, and a mail program may write an address there that this server does not know.
const AUTHOR_FIELDS: [&str; 10] = [
    "From",
    "Reply-To",
    "Mail-Reply-To",
    "Disposition-Notification-To",
    "Return-Receipt-To",
    "Read-Receipt-To",
    "X-Confirm-Reading-To",
    "Errors-To",
    "Resent-From",
    "Author",
];
/// Other header fields with a list of addresses.
const LIST_FIELDS: [&str; 7] = [
    "To",
    "Cc",
    "Sender",
    "Mail-Followup-To",
    "Resent-To",
    "Resent-Cc",
    "Resent-Sender",
];
/// Header fields that describe the author, and are removed.
const PERSONAL_FIELDS: [&str; 11] = [
    "Sender",
    "Resent-Sender",
    "X-Sender",
    "X-X-Sender",
    "Organization",
    "Organisation",
    "Face",
    "X-Face",
    "X-Image-URL",
    "Jabber-ID",
    "X-PGP-Key",
];
/// Header fields that are also removed from attached messages. A public key has the real address, and a delivery may have named an
/// address that the account has given up since.
const REMOVED_FIELDS: [&str; 4] = ["Autocrypt", "OpenPGP", "Delivered-To", WRITER_FIELD];
/// Header fields that a milter may have signed the message with. Such a signature fits only the real From, so guesses could be
/// tested against it.
const SIGNATURE_FIELDS: [&str; 5] = [
    "DKIM-Signature",
    "DomainKey-Signature",
    "ARC-Seal",
    "ARC-Message-Signature",
    "ARC-Authentication-Results",
];
/// Header fields with ids. Some mail programs make an id by putting a number directly before the address.
const ID_FIELDS: [&str; 4] = ["Message-ID", "In-Reply-To", "References", "Content-ID"];

/// Whose header is masked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HeaderOf {
    /// The message itself, which the user sends from the masked address.
    Message,
    /// A MIME part of the user's message, or a message that is attached to it.
    Part,
}

fn among(names: &[&'static str], name: &[u8]) -> Option<&'static str> {
    let mut names = names.iter().copied();
    names.find(|known| known.as_bytes().eq_ignore_ascii_case(name))
}

impl Finder<'_> {
    pub(super) fn header(&self, header: &[u8], of: HeaderOf, room: usize) -> Result<Vec<u8>, MaskingError> {
        let is_own = of == HeaderOf::Message;
        let mut masked = Vec::new();

        for field in split_header(header) {
            let (name, value) = split_field(field).unwrap_or_default();
            let tells_of_author = among(&PERSONAL_FIELDS, &name).or_else(|| among(&SIGNATURE_FIELDS, &name));
            if among(&REMOVED_FIELDS, &name).is_some() || (is_own && tells_of_author.is_some()) {
                continue;
            }

            let author_field = among(&AUTHOR_FIELDS, &name);
            if let Some(name) = author_field.filter(|_| is_own) {
                masked.extend(format!("{name}: <{}>\r\n", self.mask()).bytes());
            } else if among(&ID_FIELDS, &name).is_some() {
                masked.extend(self.replace(field, Match::Anywhere, room)?);
            } else if let Some(name) = author_field.or_else(|| among(&LIST_FIELDS, &name))
                && let Some(list) = self.bare_addresses(name, value)
            {
                masked.extend(list.bytes());
            } else {
                masked.extend(self.field(field, room)?);
            }
        }
        Ok(masked)
    }

    /// Whether a header field has one of the owner's addresses.
    pub(super) fn occurs_in_field(&self, name: &[u8], value: &[u8]) -> bool {
        if among(&ID_FIELDS, name).is_some() {
            self.find(value, Match::Anywhere).next().is_some()
        } else {
            self.occurs_in(decode::header_value(value).as_bytes()) || self.occurs_in_link(value)
        }
    }

    /// Rewrites an address field without display names, if one of the owner's addresses is anywhere in it.
    fn bare_addresses(&self, name: &str, value: &[u8]) -> Option<String> {
        let mask = self.mask().to_string();
        let listed = field_addresses(name.as_bytes(), value.trim_ascii());

        let mut has_owner = false;
        let mut addresses = Vec::new();
        for address in listed.iter().filter_map(ImapAddress::text) {
            let is_own = match EmailAddress::parse_utf8(&address) {
                Ok(parsed) => self.is_own(&parsed),
                Err(_) => self.occurs_in(address.as_bytes()),
            };
            if is_own {
                if !has_owner {
                    addresses.push(format!("<{mask}>"));
                }
                has_owner = true;
            } else {
                addresses.push(format!("<{}>", address.replace(char::is_control, "")));
            }
        }

        // An address that only resembles the owner's must stay as it is.
        let is_rewritten = has_owner || (!addresses.is_empty() && self.occurs_in(value));
        is_rewritten.then(|| format!("{name}: {}\r\n", addresses.join(",\r\n ")))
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
}

fn is_encoded(word: &str) -> bool {
    word.starts_with("=?") && word.ends_with("?=")
}
