//! What AI assistants have read of an account.

use message::{MessageId, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, records};

/// The format level of a cluster whose nodes all know the records of this module, and
/// [`SelfService::Assistants`](super::organisation::SelfService::Assistants).
pub const ASSISTANT_FORMAT_LEVEL: u32 = 14;

/// The entries of one assistant in one day. Further reads are refused, so that no assistant can push an entry out of its record.
pub const MAX_READS_OF_DAY: usize = 4000;

/// Bytes of a search text that are kept. With [`MAX_READS_OF_DAY`], a record then stays below the limit of a saved record.
pub const MAX_SEARCH_BYTES: usize = 48;

records! {
    AssistantReads: "reads of an assistant",
}

/// What one assistant has read in one day (UTC). The record outlives the assistant's token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssistantReads {
    /// The name of the token.
    pub assistant: String,
    /// The oldest first. An item that is read again on the same day gets no second entry.
    pub reads: Vec<AssistantRead>,
    /// When the sweeper removes this record.
    pub expires: Timestamp,
}

/// The first time in a day that an assistant was given an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssistantRead {
    /// The entry is durable before the assistant gets its answer.
    pub at: Timestamp,
    /// Messages are named by id, so that nothing of a deleted message stays here.
    pub item: ReadItem,
}

/// Something that an assistant was given. Variants are stored by their position, so new ones go to the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ReadItem {
    /// The names and counts of its folders.
    Folders,
    /// The sender, recipients, subject and first words of a message, as a result of a search.
    Preview(MessageId),
    /// The text of a message.
    Message(MessageId),
    /// The part of a message with this number.
    Attachment(MessageId, u32),
    /// The events between two times.
    Events(Timestamp, Timestamp),
    /// The free and busy times between two times.
    FreeTime(Timestamp, Timestamp),
    /// The contacts that match a text, of which at most [`MAX_SEARCH_BYTES`] are kept.
    Contacts(String),
}

impl ReadItem {
    /// The message that this item is, or is a part of.
    #[must_use]
    pub const fn message(&self) -> Option<MessageId> {
        match self {
            Self::Preview(id) | Self::Message(id) | Self::Attachment(id, _) => Some(*id),
            Self::Folders | Self::Events(..) | Self::FreeTime(..) | Self::Contacts(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{command::MAX_SAVED_OCTETS, record::encode};

    #[test]
    fn the_fullest_day_can_be_saved() {
        let at = Timestamp::from_secs(100_000_000_000);
        let item = ReadItem::Contacts("x".repeat(MAX_SEARCH_BYTES));
        let record = AssistantReads {
            assistant: "x".repeat(1000),
            reads: vec![AssistantRead { at, item }; MAX_READS_OF_DAY],
            expires: at,
        };

        assert!(encode(&record).unwrap().len() <= MAX_SAVED_OCTETS);
    }
}
