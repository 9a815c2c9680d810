//! Mailboxes and their messages.

use bytes::Bytes;
use message::{
    id::{AccountId, BlobId, MailboxId, MessageId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{deserialize_trailing_field, state::Usage};
pub use message::mailbox::*;

/// Maximum size in bytes of the header fields that a delivery adds before a message.
pub const MAX_PREFIX_OCTETS: usize = 3 << 10;
/// Maximum size in bytes of a message's stored IMAP summary (envelope, body structure and header fields). A larger summary is not
/// stored, but computed on request.
pub const MAX_SUMMARY_OCTETS: usize = 12 << 10;

/// The mailboxes that every new account gets, each with its special use (RFC 6154).
pub(crate) const DEFAULT_MAILBOXES: [(&str, Option<SpecialUse>); 6] = [
    ("INBOX", None),
    ("Drafts", Some(SpecialUse::Drafts)),
    ("Sent", Some(SpecialUse::Sent)),
    ("Junk", Some(SpecialUse::Junk)),
    ("Trash", Some(SpecialUse::Trash)),
    ("Archive", Some(SpecialUse::Archive)),
];

/// An entry in the index of mailbox names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Named {
    /// The id of the mailbox. Its name is in the key of this index entry.
    pub mailbox: MailboxId,
}

/// The properties of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mailbox {
    /// The mailbox's full name, including the names of its parents.
    pub name: MailboxName,
    /// The account that owns the mailbox.
    pub owner: AccountId,
    /// The mailbox's special use (RFC 6154), such as Sent or Trash.
    pub special_use: Option<SpecialUse>,
    /// Unused field that preserves the record's stored layout. Subscriptions are in a separate record.
    pub(crate) unused: bool,
    /// When the mailbox was created.
    pub created: Timestamp,
}

/// The counters of a mailbox, which change with its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxState {
    /// The account that owns the mailbox.
    pub owner: AccountId,
    /// The mailbox's UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The UID of the next message.
    pub uid_next: Uid,
    /// The MODSEQ of the mailbox's newest change.
    pub highest_modseq: ModSeq,
    /// The total size and number of the mailbox's messages.
    pub usage: Usage,
    /// The number of messages without `\Seen`.
    pub unseen: u32,
    /// The number of messages with `\Deleted`.
    pub deleted: u32,
    /// How many [`Vanished`] records of expunged messages the mailbox has.
    pub vanished: u32,
    /// The MODSEQ up to which the records of expunged messages were deleted. A client that last synchronised before this MODSEQ
    /// cannot be told exactly what was expunged since, and is told that all missing messages have vanished.
    pub vanished_floor: ModSeq,
}

/// A message in a mailbox: its changeable flags, and the fields that are needed to list all messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxMessage {
    /// The id under which the message was accepted.
    pub message: MessageId,
    /// The id of the message's blob, if it differs from the message's id. They differ for messages that were stored in version 3
    /// of the store format.
    pub other_blob: Option<BlobId>,
    /// The message's size in bytes, including the header fields that the delivery [added](MessageSummary::prefix): RFC822.SIZE
    /// of IMAP.
    pub size: u64,
    /// The message's system flags, and the numbers of its keywords in the mailbox's list of keywords.
    pub flags: StoredFlags,
    /// The date that IMAP reports as INTERNALDATE.
    pub internal_date: Timestamp,
    /// The MODSEQ at which the message was appended. It rises with the UID, with one exception: a migration may have inserted
    /// messages out of order, but only with MODSEQs up to `MailboxState::vanished_floor`.
    pub appended: ModSeq,
    /// The MODSEQ of the message's last change. If it differs from `appended`, the message is in the index of messages whose
    /// flags have changed.
    pub modseq: ModSeq,
    /// The message's number in the search index.
    pub document: DocumentId,
    /// The thread that the message was stored with. The thread may have been merged into another since.
    pub thread: ThreadId,
    /// The message's [save date](Self::saved), as the number of seconds after the timestamp inside the message's id. This must
    /// stay the last field, because the value 0 is left out of the stored record.
    #[serde(
        skip_serializing_if = "is_zero",
        deserialize_with = "deserialize_trailing_field"
    )]
    pub saved_after: i64,
}

const fn is_zero(number: &i64) -> bool {
    *number == 0
}

impl MailboxMessage {
    /// Returns when the message came into this mailbox, in whole seconds: SAVEDATE of RFC 8514.
    #[must_use]
    pub fn saved(&self) -> Timestamp {
        let created = self.message.id().timestamp().as_secs();
        Timestamp::from_secs(created.saturating_add_signed(self.saved_after))
    }

    /// Returns the id of the blob with the message's data.
    #[must_use]
    pub fn blob(&self) -> BlobId {
        self.other_blob.unwrap_or(self.message.id().into())
    }
}

/// Returns the thread id for a message that belongs to no conversation, derived from the message's id.
pub(crate) const fn derive_thread_id(message: MessageId) -> ThreadId {
    ThreadId::new(message.id().tail())
}

/// The immutable part of a message in a mailbox: its added header fields and its parsed structure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageSummary {
    /// Header fields of this delivery, such as Return-Path (RFC 5321 §4.4), which precede the data when the
    /// message is read. The data is shared by all recipients.
    pub prefix: Bytes,
    /// Whether all, part or none of the message's MIME structure was parsed to build its IMAP summary.
    pub parsed: Parsed,
    /// The envelope, body structure and header fields, encoded by the crate `imap`. If absent, they are computed on request.
    pub summary: Option<Bytes>,
}

/// How much of a message's structure was parsed when it was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Parsed {
    /// The whole message was parsed.
    Whole,
    /// Only a part was parsed, because the message exceeds a limit of the parser.
    Partly,
    /// Nothing was parsed, because parsing crashed repeatedly.
    Not,
}

/// An entry in the index of changed messages. The value is empty, because the key has all the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeMark;

/// The messages that were expunged at one MODSEQ, for VANISHED responses (RFC 7162). The record has a second use: with empty
/// `runs`, it lists messages whose flags were changed while they had `\Deleted`. JMAP treats such messages as absent, so to
/// report changes it must know from which MODSEQ to which each had that flag.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vanished {
    /// When the messages were expunged or changed.
    pub at: Timestamp,
    /// The expunged UIDs as ascending ranges, each with its first and last UID.
    pub runs: Vec<(Uid, Uid)>,
    /// The id, thread and MODSEQs of each expunged or changed message, sorted by UID. Empty in records that earlier versions of
    /// the server wrote.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "deserialize_trailing_field"
    )]
    pub messages: Vec<VanishedMessage>,
}

/// The fields that are kept from the [record](MailboxMessage) of an expunged message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VanishedMessage {
    /// The UID that the message had in the mailbox.
    pub uid: Uid,
    /// The id under which the message was accepted.
    pub message: MessageId,
    /// The thread that the message belonged to.
    pub thread: ThreadId,
    /// The MODSEQ at which the message was appended.
    pub appended: ModSeq,
    /// The MODSEQ of the message's last change before it was expunged or its flags were changed again, if it had the flag
    /// `\Deleted` then. `None` if it did not have that flag.
    pub deleted: Option<ModSeq>,
}

impl VanishedMessage {
    pub(crate) fn from_message(uid: Uid, row: &MailboxMessage) -> Self {
        Self {
            uid,
            message: row.message,
            thread: row.thread,
            appended: row.appended,
            deleted: row.flags.system.deleted().then_some(row.modseq),
        }
    }
}

impl Vanished {
    /// Creates the record for expunged messages, whose UIDs must be ascending.
    #[must_use]
    pub fn new(at: Timestamp, messages: Vec<VanishedMessage>) -> Self {
        let mut runs: Vec<(Uid, Uid)> = Vec::new();
        for &VanishedMessage { uid, .. } in &messages {
            match runs.last_mut() {
                Some((_, last)) if last.next() == Some(uid) => *last = uid,
                _ => runs.push((uid, uid)),
            }
        }
        Self { at, runs, messages }
    }
}

/// Marks a deleted mailbox whose messages are not removed yet. These messages no longer count for the quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxTombstone {
    /// The account that had the mailbox.
    pub owner: AccountId,
    /// How many messages remain to be removed.
    pub messages: u64,
    /// How many records of expunged messages remain to be removed.
    pub vanished: u32,
}

/// Marks a deleted blob whose chunks are not removed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobTombstone {
    /// The number of the first chunk that remains to be removed.
    pub next: u32,
    /// How many chunks the blob had.
    pub chunks: u32,
}
