//! Outcomes of commands. They are stored, so that a repeated command gets the same answer.

use message::id::MailboxId;
use serde::{Deserialize, Serialize};

use super::{
    collection::Etag,
    mailbox::{ModSeq, Uid, UidValidity},
};

/// The answer to the caller of a committed command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Outcome {
    /// The command has succeeded, and has no result to report.
    Done,
    /// The message was stored in a mailbox, by this command or by an earlier command that this one repeats.
    Appended(Appended),
    /// The flags of messages were changed.
    FlagsChanged(FlagsChanged),
    /// Messages were expunged.
    Expunged(Expunged),
    /// The mailbox was created.
    MailboxCreated {
        /// The UIDVALIDITY of the new mailbox.
        uid_validity: UidValidity,
    },
    /// One step of garbage collection for a deleted mailbox, collection or blob is done.
    Reaped {
        /// Whether nothing is left to remove.
        finished: bool,
    },
    /// Messages were copied or moved.
    Copied(Copied),
    /// The highest UID that the mailbox has reported as `\Recent` was raised.
    MarkedRecent {
        /// The highest UID that had been reported as `\Recent` before this command. Messages with higher UIDs are `\Recent` only
        /// for the IMAP session that sent this command.
        previous: Uid,
    },
    /// An item of a collection, such as a calendar event or a contact, was stored or moved.
    ItemWritten(WrittenItem),
}

/// The id and version of an item that a command has stored or moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenItem {
    /// The item's id.
    pub id: Uid,
    /// The item's ETag.
    pub etag: Etag,
    /// The item's Schedule-Tag.
    pub schedule_tag: Option<Etag>,
    /// The MODSEQ of the change.
    pub modseq: ModSeq,
    /// Whether the item (such as an event or a file) was created, rather than replacing an earlier version with the same name.
    pub is_new: bool,
}

/// The messages that were copied: COPYUID of RFC 4315 §3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copied {
    /// The UIDVALIDITY of the destination.
    pub uid_validity: UidValidity,
    /// The UIDs of each original and its copy, ascending.
    pub uids: Vec<(Uid, Uid)>,
}

/// Where a message was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// The mailbox that has the message.
    pub mailbox: MailboxId,
    /// The mailbox's UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The message's UID.
    pub uid: Uid,
    /// The MODSEQ of the append.
    pub modseq: ModSeq,
}

/// The result of changing flags: the messages that were changed, and those that were skipped because of IMAP's UNCHANGEDSINCE.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlagsChanged {
    /// The mailbox's highest MODSEQ after the command.
    pub modseq: ModSeq,
    /// Messages whose flags changed.
    pub changed: Vec<Uid>,
    /// Messages that were skipped because they had changed after `unchanged_since`: MODIFIED of RFC 7162 §3.1.3.
    pub modified: Vec<Uid>,
}

/// The messages that were expunged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expunged {
    /// The mailbox's highest MODSEQ after the command.
    pub modseq: ModSeq,
    /// The UIDs of the expunged messages, ascending.
    pub uids: Vec<Uid>,
}
