//! Parses the Message-IDs in a header leniently, so that they match the irregular forms in which mail clients repeat them.

use invariant::Invariant;
use message::{field::named_fields, references::MessageIds};
use search::decode::header_value;

/// The Message-IDs that tie a message to other messages.
#[derive(Default)]
pub(super) struct HeaderIds {
    /// The ids in all Message-ID fields. If there are several, mail clients differ in which one they answer.
    pub(super) own: Vec<Vec<u8>>,
    /// The ids in In-Reply-To.
    pub(super) parents: Vec<Vec<u8>>,
    /// The ids in References, the oldest first.
    pub(super) references: Vec<Vec<u8>>,
    /// Whether the message has a well-formed Message-ID: printable, and in angle brackets. Without one, a reply may lack
    /// In-Reply-To.
    pub(super) has_regular_id: bool,
}

impl HeaderIds {
    /// Parses the header section of a message. `header` may include the beginning of the body, which is ignored.
    pub(super) fn parse_header(header: &[u8]) -> Self {
        let mut found = Self::default();
        for (name, field) in named_fields(header) {
            let list = match name.to_ascii_lowercase().as_slice() {
                b"message-id" => &mut found.own,
                b"in-reply-to" => &mut found.parents,
                b"references" => &mut found.references,
                _ => continue,
            };
            let value = field
                .splitn(2, |byte| *byte == b':')
                .nth(1)
                .expect_or_default("a named field has a colon");
            list.extend(parse_ids(value));

            if name.eq_ignore_ascii_case(b"message-id") {
                let id = value.trim_ascii();
                found.has_regular_id |=
                    matches!(id, [b'<', _, .., b'>']) && id.iter().all(u8::is_ascii_graphic);
            }
        }
        found
    }
}

fn parse_ids(value: &[u8]) -> Vec<Vec<u8>> {
    // Decode encoded words (RFC 2047), because Python's email package writes a long id in that form.
    let decoded;
    let mut value = value;
    if value.trim_ascii_start().starts_with(b"=?") {
        decoded = header_value(value);
        value = decoded.as_bytes();
    }

    // Also accept a last id without angle brackets: a mail client may copy the Message-ID of the answered message just as it found
    // it.
    let end = value
        .iter()
        .rposition(|byte| *byte == b'>')
        .map_or(0, |last| last + 1);
    let (bracketed, bare) = value.split_at(end);
    let read = |list: &[u8]| MessageIds::of(&[b"References: ", list.trim_ascii()].concat()).references;
    [read(bracketed), read(bare)].concat()
}

#[cfg(test)]
mod tests {
    use super::HeaderIds;

    #[test]
    fn irregular_references_name_their_parent() {
        for value in [
            " <a@x> <b@x>",
            " <a@x>\r\n b@x",
            " =?utf-8?q?=3Cb=40?=\r\n =?utf-8?q?x=3E?=",
        ] {
            let ids = HeaderIds::parse_header(format!("References:{value}\r\n\r\n").as_bytes());
            assert_eq!(ids.references.last().unwrap(), b"b@x", "{value}");
        }
    }
}
