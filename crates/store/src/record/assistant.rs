//! The log of which items AI assistants have read in an account.

use message::{MessageId, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, records};

/// The cluster's format level (the newest data format that all its nodes support) from which all nodes know the records of this
/// module, and [`SelfService::Assistants`](super::organisation::SelfService::Assistants).
pub const ASSISTANT_FORMAT_LEVEL: u32 = 14;

/// The most log entries for one assistant in one day. Further reads are refused rather than old entries dropped, so that an AI
/// assistant cannot hide what it has read.
pub const MAX_READS_OF_DAY: usize = 4000;

/// How many bytes of an AI assistant's search text are logged. Even a day's log with [`MAX_READS_OF_DAY`] searches then stays
/// below the size limit of a record.
pub const MAX_SEARCH_BYTES: usize = 48;

records! {
    AssistantReads: "reads of an assistant",
}

/// The log of the items that one AI assistant has read in one day (UTC). The record is kept even after the assistant's token is
/// gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssistantReads {
    /// The name of the assistant's token.
    pub assistant: String,
    /// The log entries, the oldest first. An item that is read again on the same day gets no second entry.
    pub reads: Vec<AssistantRead>,
    /// When the background cleanup removes this record.
    pub expires: Timestamp,
}

/// A log entry: the first time in a day that an assistant has read an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssistantRead {
    /// When the item was read. The entry is durable before the assistant gets its answer.
    pub at: Timestamp,
    /// The item that was read. Messages are named only by id, so that no content of a deleted message stays in the log.
    pub item: ReadItem,
}

/// An item that an AI assistant has read. Variants are stored by their position, so add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ReadItem {
    /// The names and message counts of the account's folders.
    Folders,
    /// The assistant has seen the sender, recipients, subject and first words of this message, in the results of a search.
    Preview(MessageId),
    /// The text of a message.
    Message(MessageId),
    /// The assistant has read an attachment: the part with this number of this message.
    Attachment(MessageId, u32),
    /// The calendar events between two times.
    Events(Timestamp, Timestamp),
    /// The free and busy times between two times.
    FreeTime(Timestamp, Timestamp),
    /// The contacts that match a search text, of which at most [`MAX_SEARCH_BYTES`] bytes are logged.
    Contacts(String),
}

impl ReadItem {
    /// Returns the id of the message that was read, if the item is a message, its preview or an attachment.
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
