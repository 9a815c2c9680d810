//! Outcomes of commands. They are stored, so that a repeated command gets the same answer.

use message::id::MailboxId;
use serde::{Deserialize, Serialize};

use super::{
    collection::Etag,
    mailbox::{ModSeq, Uid, UidValidity},
};

/// What the caller of a committed command is told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Outcome {
    /// The command is done.
    Done,
    /// The message is in a mailbox, by this command or by an earlier one.
    Appended(Appended),
    /// The flags are changed.
    FlagsChanged(FlagsChanged),
    /// The messages are removed.
    Expunged(Expunged),
    /// The mailbox is created.
    MailboxCreated {
        /// Its UIDVALIDITY.
        uid_validity: UidValidity,
    },
    /// One step of a removal is done.
    Reaped {
        /// Whether nothing is left to remove.
        finished: bool,
    },
    /// The messages are copied or moved.
    Copied(Copied),
    /// The mark for `\Recent` is raised.
    MarkedRecent {
        /// The mark before: messages above it are recent for the caller alone.
        previous: Uid,
    },
    /// The item is stored or moved.
    ItemWritten(WrittenItem),
}

/// An item as a command has left it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenItem {
    /// Its id.
    pub id: Uid,
    /// Its ETag.
    pub etag: Etag,
    /// Its Schedule-Tag.
    pub schedule_tag: Option<Etag>,
    /// The MODSEQ of the change.
    pub modseq: ModSeq,
    /// Whether it has replaced no other version.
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
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The mailbox's UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The message's UID.
    pub uid: Uid,
    /// The MODSEQ of the append.
    pub modseq: ModSeq,
}

/// The messages whose flags were changed, and those that were left alone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlagsChanged {
    /// The mailbox's highest MODSEQ after the command.
    pub modseq: ModSeq,
    /// Messages whose flags changed.
    pub changed: Vec<Uid>,
    /// Messages that had changed after `unchanged_since`: MODIFIED of RFC 7162 §3.1.3.
    pub modified: Vec<Uid>,
}

/// The messages that were expunged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expunged {
    /// The mailbox's highest MODSEQ after the command.
    pub modseq: ModSeq,
    /// Their UIDs, ascending.
    pub uids: Vec<Uid>,
}
