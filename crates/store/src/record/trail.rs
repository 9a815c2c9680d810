//! The delivery history ("trail") of a message, which is kept longer than the message. Each entry of the history is called a
//! step.

use bytes::Bytes;
use message::{
    address::{EmailAddress, ReversePath},
    envelope::{MailOptions, RecipientOptions},
    field::split_header,
    id::{AccountId, CommandId, ConnectionId, Id, MessageId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

pub use super::settlement::Settlement;
use super::{deserialize_trailing_field, mailbox::Parsed, outcome::Appended, spool::Arrival};

/// Maximum size in bytes of `TrailStep::actor`, the path that names the part of the server that has recorded an entry of a
/// delivery history.
pub const MAX_ACTOR_OCTETS: usize = 256;
/// The most recipients that are listed in the first entry of a message's delivery history.
pub const MAX_TRAIL_RECIPIENTS: usize = 100;
/// Maximum size in bytes of the text in a delivery history that describes what filters and Sieve scripts did with the message.
pub const MAX_NOTE_OCTETS: usize = 4096;

/// A fact that is remembered until it expires, such as that a Sieve script has answered a sender (`vacation`) or seen a message
/// (`duplicate`). The record's key states the fact, for example by identifying the sender or the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tracked {
    /// When the record expires.
    pub expires: Timestamp,
}

/// Where the export of message histories as OTLP traces continues after a restart or a change of the cluster's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtlpPosition {
    /// Entries of delivery histories from this time on may not have been exported as OTLP traces yet.
    pub since: Timestamp,
    /// The export is finished for all messages whose id has a timestamp before this time: all entries of their delivery histories
    /// were exported, and they can get no new entries.
    pub oldest: Timestamp,
}

/// One entry ("step") in the delivery history of a message, such as its acceptance or a delivery attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailStep {
    /// When the event happened that this entry of the delivery history records.
    pub at: Timestamp,
    /// The id of the [`Settle`](crate::command::Settle) command that recorded this result of a delivery attempt. A retry of that
    /// command is recognised by this id.
    pub command: Option<CommandId>,
    /// The path that names the actor (the supervised task, such as a connection or a queue) that has caused this history entry:
    /// at most [`MAX_ACTOR_OCTETS`] bytes. Empty for a local delivery.
    pub actor: String,
    /// What happened to the message or its recipient.
    pub event: TrailEvent,
    /// The message's Subject and Message-ID, set only in the first entry of its history. An empty value is not encoded, so older
    /// records without this field stay readable.
    #[serde(
        skip_serializing_if = "Headline::is_empty",
        deserialize_with = "deserialize_trailing_field"
    )]
    pub headline: Headline,
}

/// Maximum size in bytes of each field of a [`Headline`].
pub const MAX_HEADLINE_OCTETS: usize = 512;

/// The data by which administrators search for a message, besides its envelope. Header fields are not decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Headline {
    /// The value of the Subject header field.
    pub subject: Bytes,
    /// The value of the Message-ID header field.
    pub message_id: Bytes,
    /// For each recipient that the sender has addressed by an alias: the recipient's number, the alias, and the address to which
    /// the alias was resolved.
    pub aliases: Vec<(u16, EmailAddress, EmailAddress)>,
}

impl Headline {
    /// Extracts Subject and Message-ID from the first bytes of a message, each truncated to [`MAX_HEADLINE_OCTETS`].
    #[must_use]
    pub fn of(beginning: &[u8]) -> Self {
        let mut headline = Self::default();
        for field in split_header(beginning).take_while(|field| !field.starts_with(b"\r\n")) {
            for (name, kept) in [
                ("subject:", &mut headline.subject),
                ("message-id:", &mut headline.message_id),
            ] {
                if let Some((found, value)) = field.split_at_checked(name.len())
                    && found.eq_ignore_ascii_case(name.as_bytes())
                    && kept.is_empty()
                {
                    let value = value.trim_ascii();
                    *kept = Bytes::copy_from_slice(value.get(..MAX_HEADLINE_OCTETS).unwrap_or(value));
                }
            }
        }
        headline
    }

    fn is_empty(&self) -> bool {
        self.subject.is_empty() && self.message_id.is_empty() && self.aliases.is_empty()
    }
}

/// A one-byte placeholder that is stored instead of an id, which saves 50 bytes for each message. Two texts in the first entry of
/// a delivery history end with an id that is also stored elsewhere: the SMTP reply with the message's id, and the field `actor`
/// with the connection's id.
const ID_PLACEHOLDER: &str = "\0";

/// Replaces `id` at the end of a text by a one-byte placeholder, to save space.
pub(crate) fn replace_id_by_placeholder(text: &str, id: Option<Id>) -> String {
    match id.and_then(|id| text.strip_suffix(&*id.to_string())) {
        Some(rest) => [rest, ID_PLACEHOLDER].concat(),
        None => text.to_owned(),
    }
}

fn restore_id(text: &mut String, id: Option<Id>) {
    if let Some(id) = id.filter(|_| text.ends_with(ID_PLACEHOLDER)) {
        text.pop();
        text.push_str(&id.to_string());
    }
}

impl TrailStep {
    /// Puts the message's and the connection's id back into this history entry's texts, where they were stored as one-byte
    /// placeholders to save space.
    pub(crate) fn restore_ids(mut self, message: MessageId) -> Self {
        if let TrailEvent::Accepted { arrival, reply, .. } = &mut self.event {
            restore_id(reply, Some(message.id()));
            restore_id(&mut self.actor, arrival.connection.map(ConnectionId::id));
        }
        self
    }
}

/// What happened to a message or to one of its recipients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrailEvent {
    /// The message was accepted.
    Accepted {
        /// When and from whom the message came.
        arrival: Box<Arrival>,
        /// The envelope sender.
        reverse_path: ReversePath,
        /// The parameters of MAIL other than BODY.
        options: Box<MailOptions>,
        /// The first [`MAX_TRAIL_RECIPIENTS`] recipients.
        recipients: Vec<TrailRecipient>,
        /// Size in bytes of the message.
        octets: u64,
        /// The reply to the client.
        reply: String,
    },
    /// The message was stored in a mailbox.
    Appended {
        /// The account that got the message.
        account: AccountId,
        /// The mailbox and UID of the stored message. If the command that stored the message is repeated, it gets this value as
        /// its answer.
        appended: Appended,
        /// Whether all, part or none of the message's MIME structure was parsed to build its IMAP summary.
        parsed: Parsed,
    },
    /// A delivery attempt ended, other than by storing the message in a mailbox.
    Settled(Settlement),
    /// An administrator has removed the recipient from the mail queue.
    Removed {
        /// The reason that was given for the removal.
        why: String,
    },
    /// Filters or scripts have decided how the message is delivered. The delivery itself is the next entry of the history.
    Filtered {
        /// What the filters and scripts did, and why.
        note: String,
    },
}

impl TrailEvent {
    /// Whether this event ends the delivery history of its recipient, because the recipient has left the mail queue.
    #[must_use]
    pub const fn is_last(&self) -> bool {
        match self {
            Self::Accepted { .. } | Self::Filtered { .. } => false,
            Self::Appended { .. } | Self::Removed { .. } => true,
            Self::Settled(settlement) => {
                matches!(
                    settlement,
                    Settlement::Delivered { .. } | Settlement::Bounced { .. }
                )
            }
        }
    }
}

/// A recipient as it is listed in the first entry of a message's delivery history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailRecipient {
    /// The address to which the message is delivered.
    pub address: EmailAddress,
    /// The parameters of the SMTP command RCPT, such as NOTIFY.
    pub options: RecipientOptions,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_headline_is_bounded_and_only_from_the_header() {
        let found = Headline::of(b"SUBJECT: a\r\n b\r\nSubject: c\r\n\r\n x\r\nMessage-ID: <d>\r\n");
        assert_eq!([found.subject, found.message_id], ["a\r\n b", ""]);
        let long = Headline::of(format!("Message-Id: {}", "x".repeat(9000)).as_bytes());
        assert_eq!(long.message_id.len(), MAX_HEADLINE_OCTETS);
    }

    #[test]
    fn ids_at_the_end_of_texts_are_put_back() {
        let [own, other] = [[7; 16], [8; 16]].map(Id::from_bytes);
        for (text, octets) in [
            (format!("250 2.0.0 Ok, accepted as {own}"), 27),
            (format!("250 {other}"), 30),
            (String::new(), 0),
        ] {
            let mut stored = replace_id_by_placeholder(&text, Some(own));
            assert_eq!(stored.len(), octets);
            restore_id(&mut stored, Some(own));
            assert_eq!(stored, text);
        }
    }
}
