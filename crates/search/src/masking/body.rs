//! Replaces a user's real addresses in the MIME parts of a message with the masked address (an alias) from which the user writes.
//!
//! Only an address that stands in a text in one piece is replaced. If an address is found in any other form, the message is refused:
//! more rewriting would damage mail, and would still miss the next encoding.

use message::{
    compose::base64_lines,
    field::{split_field, split_header},
    structure::{Encoding, MimePart},
};

use super::{
    MaskingError::{self, CannotHide},
    finder::{Finder, Match},
    header::HeaderOf,
};
use crate::{decode, html_to_text};

pub(super) const PROTECTED: MaskingError =
    CannotHide("the message is signed or encrypted, or has a public key");

/// The first line of a key, a signature or an encrypted text in ASCII armor. RFC 9580 §6.2
const ARMOR: &str = "-----BEGIN PGP ";
const KEY_ARMOR: &str = "-----BEGIN PGP PUBLIC KEY";

/// The URL path that precedes the user's real address in the public link to a file. With the masked address in its place, the link
/// would lead nowhere.
const FILE_LINK: &[u8] = b"/dav/public/files/";

impl Finder<'_> {
    /// Replaces the user's real addresses with the masked address in the body of a MIME part that has no children. Returns the whole
    /// part; `header` must have had its addresses replaced already.
    pub(super) fn leaf(
        &self,
        part: &MimePart,
        header: &[u8],
        body: &[u8],
        room: usize,
    ) -> Result<Vec<u8>, MaskingError> {
        let content = content(part, body);
        if !is_text(part) {
            self.check_file(&content)?;
            return Ok([header, body].concat());
        }

        if self.has_own_file_link(&content) {
            return Err(CannotHide("a link to your files has your real address"));
        }
        // Read receipts and delivery reports quote the original message's header in a part of their own, so treat that part as a
        // header.
        let masked = if part.media.sub().ends_with("headers") {
            self.header(&content, HeaderOf::Part, room)?
        } else {
            self.replace(&content, Match::WholeAddress, room)?
        };
        let shown = shown_text(part, &masked);
        // In HTML only keys are refused, because a quoted signed text cannot be told from the author's own words there.
        let armor = if is_html(part) { KEY_ARMOR } else { ARMOR };
        if shown.lines().any(|line| line.starts_with(armor)) {
            return Err(PROTECTED);
        }
        if self.occurs_in(shown.as_bytes()) {
            return Err(CannotHide(
                "a text has your real address in a form that cannot be replaced",
            ));
        }

        if masked == content {
            return Ok([header, body].concat());
        }
        if !has_folds(part) && !matches!(part.encoding, Encoding::Base64 | Encoding::QuotedPrintable) {
            return Ok([header, &masked].concat());
        }
        Ok(in_base64(header, &masked))
    }

    /// Whether the body of a part has one of the owner's addresses that masking would replace.
    pub(super) fn occurs_in_text(&self, part: &MimePart, body: &[u8]) -> bool {
        if !is_text(part) {
            return false;
        }
        let content = content(part, body);
        self.occurs_in(&content)
            || self.occurs_in_link(&content)
            || self.occurs_in(shown_text(part, &content).as_bytes())
    }

    /// Whether a part has one of the owner's addresses in text that it marks as a quote.
    pub(super) fn occurs_in_quote(&self, part: &MimePart, body: &[u8]) -> bool {
        if !is_text(part) {
            return false;
        }
        let text = decode::text(part, body).to_ascii_lowercase();
        if !is_html(part) {
            return text
                .lines()
                .any(|line| line.starts_with('>') && self.occurs_in(line.as_bytes()));
        }

        // Split the HTML after each `blockquote` tag name, so that each piece lies wholly inside or wholly outside of a quote.
        let mut depth = 0_usize;
        text.split_inclusive("blockquote").any(|piece| {
            let is_quoted = depth > 0;
            if piece.ends_with("</blockquote") {
                depth = depth.saturating_sub(1);
            } else if piece.ends_with("<blockquote") {
                depth += 1;
            }
            is_quoted && self.occurs_in(piece.as_bytes())
        })
    }

    fn has_own_file_link(&self, content: &[u8]) -> bool {
        memchr::memmem::find(content, FILE_LINK).is_some()
            && self
                .find(content, Match::WholeAddress)
                .any(|place| content.split_at(place.start).0.ends_with(FILE_LINK))
    }

    fn check_file(&self, content: &[u8]) -> Result<(), MaskingError> {
        if memchr::memmem::find(content, KEY_ARMOR.as_bytes()).is_some() {
            return Err(PROTECTED);
        }

        // Search a copy without NUL bytes too, because Outlook's files have their texts in UTF-16.
        let narrow = Vec::from_iter(content.iter().copied().filter(|byte| *byte != 0));
        for text in [content, &narrow] {
            if self.occurs_in(text) || self.find(text, Match::Anywhere).next().is_some() {
                return Err(CannotHide("an attachment has your real address"));
            }
        }
        Ok(())
    }
}

fn is_text(part: &MimePart) -> bool {
    let media = part.media.as_str();
    media.starts_with("text/") || media.starts_with("message/") || media == "application/ics"
}

fn is_html(part: &MimePart) -> bool {
    part.media.as_str() == "text/html"
}

/// Whether a part has folded lines. iCalendar and vCard fold their lines anywhere, also within an address.
fn has_folds(part: &MimePart) -> bool {
    matches!(
        part.media.as_str(),
        "text/calendar" | "application/ics" | "text/vcard" | "text/x-vcard"
    )
}

/// The body of a part without its transfer encoding and its folds.
fn content(part: &MimePart, body: &[u8]) -> Vec<u8> {
    let content = decode::body(&part.encoding, body);
    if !has_folds(part) {
        return content;
    }

    let mut lines = Vec::with_capacity(content.len());
    for byte in content {
        if matches!(byte, b' ' | b'\t') && lines.ends_with(b"\n") {
            lines.pop();
            lines.pop_if(|last| *last == b'\r');
        } else {
            lines.push(byte);
        }
    }
    lines
}

/// The text that a reader sees: decoded from its character set, without markup, and with flowed lines joined.
fn shown_text(part: &MimePart, content: &[u8]) -> String {
    let text = decode::characters(part, content, false).text;
    if is_html(part) {
        return html_to_text(&text);
    }

    let deletes_spaces = decode::parameter(&part.parameters, "delsp");
    if !deletes_spaces.is_some_and(|value| value.eq_ignore_ascii_case("yes")) {
        return text;
    }
    // Join the lines of format=flowed text, which end with a space. RFC 3676 §4.2
    let mut joined = String::with_capacity(text.len());
    for (number, piece) in text.split(" \r\n").enumerate() {
        let unquoted = piece.trim_start_matches('>');
        joined += if number == 0 {
            piece
        } else {
            unquoted.strip_prefix(' ').unwrap_or(unquoted)
        };
    }
    joined
}

/// Rebuilds a part with new content, encoded in base64.
fn in_base64(header: &[u8], content: &[u8]) -> Vec<u8> {
    let mut entity = Vec::new();
    for field in split_header(header) {
        if split_field(field).is_some_and(|(name, _)| name != b"content-transfer-encoding") {
            entity.extend_from_slice(field);
        }
    }
    entity.extend_from_slice(b"Content-Transfer-Encoding: base64\r\n\r\n");
    entity.extend(base64_lines(content).bytes());
    entity
}
