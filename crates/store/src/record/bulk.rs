//! The remaining steps of a copy, move or deletion that is too large for one command.

use message::mailbox::{Rights, Uid};
use serde::{Deserialize, Serialize};

use super::mailbox_key::MailboxKey;

/// One step of a bulk job, which is a large copy, move or deletion of messages. A step is the work of one transaction, on at most
/// [`MAX_COPIED`](crate::command::MAX_COPIED) messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BulkStep {
    /// The mailbox from which the step removes messages.
    pub mailbox: MailboxKey,
    /// The UIDs of the messages to remove. Missing messages are skipped.
    pub uids: Vec<Uid>,
    /// Whether the messages are expunged, moved, or removed to undo a copy.
    pub removal: BulkRemoval,
}

/// How a step of a bulk job removes its messages from their mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkRemoval {
    /// The messages are expunged.
    Expunge,
    /// The messages move to this mailbox. The rights are those that the user had to that mailbox when the move was requested.
    MoveTo(MailboxKey, Rights),
    /// Rolls back a large copy of messages by deleting the copies. The fields are the mailbox of the originals and their UIDs, in
    /// the same order as the copies. A copy is deleted only if its original still exists: the user may have seen the copy, and
    /// deleted the original for that reason.
    UndoCopyOf(MailboxKey, Vec<Uid>),
}
