//! Finds the references to other mail in the MIME parts of a message: meetings, the original of a read receipt, and forwarded
//! messages.

use invariant::Invariant;
use message::{
    EmailAddress, Structure, mask,
    references::MessageIds,
    structure::{MimePart, PartKind},
};
use search::{decode, html_to_text};

/// The most meetings, original messages and quoted masked addresses that are collected from one message; the limit applies to each
/// kind.
const MAX_REFERENCES_PER_KIND: usize = 100;
/// The most characters in the label of a quoted header line, such as `To` or `Destinataire`.
const MAX_LABEL_CHARACTERS: usize = 16;

/// The other messages, meetings and masked addresses that the MIME parts of a message refer to.
#[derive(Clone, Default)]
pub(super) struct MimePartReferences {
    /// The Message-IDs of attached messages, and of the message that a read receipt acknowledges.
    pub(super) originals: Vec<Vec<u8>>,
    /// The UIDs of the events in calendar parts.
    pub(super) meetings: Vec<String>,
    /// Whether a calendar part is an attendee's answer: REPLY, REFRESH or COUNTER. RFC 5546 §3.2.3, §3.2.6, §3.2.7
    pub(super) answers_meeting: bool,
    /// The masked addresses in body lines such as `To: …`, which an inline forward quotes from the header of the original.
    pub(super) quoted_masks: Vec<EmailAddress>,
}

impl MimePartReferences {
    /// Collects the references in a message. `message` may be only the beginning of the message.
    pub(super) fn collect_from_message(message: &[u8]) -> Self {
        let mut named = Self::default();
        for part in &Structure::of(message).parts {
            let end = message.len().min(part.body_end as usize);
            let body = message.get(part.body_start as usize..end).unwrap_or_default();

            if matches!(part.kind, PartKind::Message(_)) {
                named.originals.extend(MessageIds::of(body).own);
            } else if part.media.sub().ends_with("disposition-notification") {
                named.collect_from_read_receipt(&decode::body(&part.encoding, body));
            } else if is_calendar(part) {
                named.collect_from_calendar(&decode::text(part, body));
            } else if part.media.as_str().starts_with("message/") || has_extension(part, ".eml") {
                named
                    .originals
                    .extend(MessageIds::of(&decode::body(&part.encoding, body)).own);
            } else if part.media.as_str() == "text/plain" {
                named.collect_quoted_masks(&decode::text(part, body));
            } else if part.media.as_str() == "text/html" {
                named.collect_quoted_masks(&html_to_text(&decode::text(part, body)));
            }
        }

        named.originals.truncate(MAX_REFERENCES_PER_KIND);
        named
    }

    /// Collects the Original-Message-ID from the fields of a read receipt. RFC 8098 §3.2.5
    fn collect_from_read_receipt(&mut self, fields: &[u8]) {
        for (name, value) in decode::fields(fields) {
            if name == b"original-message-id" {
                let field = format!("Message-ID: {value}");
                self.originals.extend(MessageIds::of(field.as_bytes()).own);
            }
        }
    }

    /// Collects the masked addresses in a quoted header. An inline forward quotes the original's header as consecutive labelled
    /// lines, with the author's address before the recipient's. A single line such as `Login: …` is the user's own text, and is
    /// ignored.
    fn collect_quoted_masks(&mut self, text: &str) {
        let unfolded = text.replace('\r', "").replace("\n\t", " ").replace("\n ", " ");
        let mut follows_author = false;

        for line in unfolded.lines() {
            let field = line.split_once([':', '：']);
            let Some((_, value)) = field.filter(|(label, _)| label.chars().count() <= MAX_LABEL_CHARACTERS)
            else {
                follows_author = false;
                continue;
            };

            if follows_author {
                let words = value
                    .split(|character: char| character.is_whitespace() || "<>\"',;()[]".contains(character));
                let addresses = words.filter_map(|word| EmailAddress::parse_utf8(word).ok());
                let room = MAX_REFERENCES_PER_KIND - self.quoted_masks.len();
                self.quoted_masks.extend(
                    addresses
                        .filter_map(|address| mask::untagged(&address))
                        .take(room),
                );
            }
            follows_author |= value.contains('@');
        }
    }

    fn collect_from_calendar(&mut self, text: &str) {
        let unfolded = text.replace('\r', "").replace("\n ", "").replace("\n\t", "");
        for (name, value) in unfolded.lines().filter_map(|line| line.split_once(':')) {
            let name = name
                .split(';')
                .next()
                .expect_or_default("a split has a first piece");
            let name = name.to_ascii_uppercase();
            let value = value.trim();

            if name == "METHOD" {
                self.answers_meeting |=
                    matches!(&*value.to_ascii_uppercase(), "REPLY" | "COUNTER" | "REFRESH");
            } else if name == "UID"
                && self.meetings.len() < MAX_REFERENCES_PER_KIND
                && !self.meetings.iter().any(|known| known == value)
            {
                self.meetings.push(value.to_owned());
            }
        }
    }
}

fn is_calendar(part: &MimePart) -> bool {
    matches!(
        part.media.as_str(),
        "text/calendar" | "text/x-vcalendar" | "application/ics"
    ) || has_extension(part, ".ics")
        || has_extension(part, ".vcs")
}

fn has_extension(part: &MimePart, extension: &str) -> bool {
    decode::file_name(part).is_some_and(|name| name.to_ascii_lowercase().ends_with(extension))
}
