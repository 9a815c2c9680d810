//! Mailboxes and their messages.

use bytes::Bytes;
use message::{
    id::{AccountId, BlobId, MailboxId, MessageId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{empty_at_end, state::Usage};
pub use message::mailbox::*;

/// Octets of header fields before a message.
pub const MAX_PREFIX_OCTETS: usize = 3 << 10;
/// Octets of a stored summary. A larger one is not stored but computed on request.
pub const MAX_SUMMARY_OCTETS: usize = 12 << 10;

/// The mailboxes of a new account.
pub(crate) const FIRST_MAILBOXES: [(&str, Option<SpecialUse>); 6] = [
    ("INBOX", None),
    ("Drafts", Some(SpecialUse::Drafts)),
    ("Sent", Some(SpecialUse::Sent)),
    ("Junk", Some(SpecialUse::Junk)),
    ("Trash", Some(SpecialUse::Trash)),
    ("Archive", Some(SpecialUse::Archive)),
];

/// The mailbox that has a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Named {
    /// The mailbox.
    pub mailbox: MailboxId,
}

/// The properties of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mailbox {
    /// Its name.
    pub name: MailboxName,
    /// Its owner.
    pub owner: AccountId,
    /// Its special use. RFC 6154
    pub special_use: Option<SpecialUse>,
    /// Keeps the layout of the record: subscriptions have their own.
    pub(crate) unused: bool,
    /// When it was created.
    pub created: Timestamp,
}

/// The counters of a mailbox, which change with its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxState {
    /// Its owner.
    pub owner: AccountId,
    /// Its UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The UID of the next message.
    pub uid_next: Uid,
    /// The MODSEQ of its newest change.
    pub highest_modseq: ModSeq,
    /// Octets and messages.
    pub usage: Usage,
    /// Messages without `\Seen`.
    pub unseen: u32,
    /// Messages with `\Deleted`.
    pub deleted: u32,
    /// How many records of expunged messages there are.
    pub vanished: u32,
    /// Records of expunged messages up to this MODSEQ were deleted. A client that synchronised before it is
    /// told that all missing messages have vanished.
    pub vanished_floor: ModSeq,
}

/// A message in a mailbox: what changes, and what is listed of all messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxMessage {
    /// The id under which it was accepted.
    pub message: MessageId,
    /// The id of its data, if that is another one: in stores of format 3 they were different.
    pub other_blob: Option<BlobId>,
    /// Octets with the header fields of its [summary](MessageSummary::prefix): RFC822.SIZE.
    pub size: u64,
    /// Flags and keywords.
    pub flags: StoredFlags,
    /// INTERNALDATE.
    pub internal_date: Timestamp,
    /// The MODSEQ at which it was appended. Above the floor of its mailbox, it grows with the UID.
    pub appended: ModSeq,
    /// The MODSEQ of its last change. If this is not `appended`, the message is in the index of changed
    /// messages.
    pub modseq: ModSeq,
    /// Its number in the search index.
    pub document: DocumentId,
    /// Its conversation.
    pub thread: ThreadId,
    /// Seconds from the time in its id to its [save date](Self::saved). Must stay the last field: 0 is not stored.
    #[serde(skip_serializing_if = "is_zero", deserialize_with = "empty_at_end")]
    pub saved_after: i64,
}

const fn is_zero(number: &i64) -> bool {
    *number == 0
}

impl MailboxMessage {
    /// When it came into this mailbox, in whole seconds. RFC 8514
    #[must_use]
    pub fn saved(&self) -> Timestamp {
        let created = self.message.id().timestamp().as_secs();
        Timestamp::from_secs(created.saturating_add_signed(self.saved_after))
    }

    /// Its data.
    #[must_use]
    pub fn blob(&self) -> BlobId {
        self.other_blob.unwrap_or(self.message.id().into())
    }
}

/// The thread of a message that belongs to no conversation.
pub(crate) const fn own_thread(message: MessageId) -> ThreadId {
    ThreadId::new(message.id().tail())
}

/// The part of a message's records that is written once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageSummary {
    /// Header fields of this delivery, such as Return-Path (RFC 5321 §4.4), which precede the data when the
    /// message is read. The data is shared by all recipients.
    pub prefix: Bytes,
    /// Whether `summary` is complete.
    pub parsed: Parsed,
    /// Envelope, body structure and header fields, encoded by the crate `imap`. If absent, they are computed
    /// on request.
    pub summary: Option<Bytes>,
}

/// How much of a message's structure was parsed when it was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Parsed {
    /// All of it.
    Whole,
    /// A part: the message exceeds a limit of the parser.
    Partly,
    /// Nothing: parsing crashed repeatedly.
    Not,
}

/// An entry of the index of changed messages; its key has all the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeMark;

/// The messages that were expunged at one MODSEQ. A record without UIDs names messages instead whose flags were changed
/// while they had `\Deleted`. JMAP does not show these, and must know for which time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vanished {
    /// When.
    pub at: Timestamp,
    /// First and last UID of each range, ascending.
    pub runs: Vec<(Uid, Uid)>,
    /// The messages, by UID. Records of earlier versions have none.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "empty_at_end")]
    pub messages: Vec<VanishedMessage>,
}

/// What is kept of the [record](MailboxMessage) of an expunged message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VanishedMessage {
    /// Its UID.
    pub uid: Uid,
    /// Its id.
    pub message: MessageId,
    /// Its conversation.
    pub thread: ThreadId,
    /// The MODSEQ at which it was appended.
    pub appended: ModSeq,
    /// The MODSEQ of its last change before this one, if it had `\Deleted`.
    pub deleted: Option<ModSeq>,
}

impl VanishedMessage {
    pub(crate) fn of(uid: Uid, row: &MailboxMessage) -> Self {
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
    /// The record of expunged messages with ascending UIDs.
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

/// A deleted mailbox whose messages are still there. They are not counted any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxTombstone {
    /// The account that had the mailbox.
    pub owner: AccountId,
    /// How many messages are left.
    pub messages: u64,
    /// How many records of expunged messages are left.
    pub vanished: u32,
}

/// A deleted blob whose chunks are still there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobTombstone {
    /// The first chunk that is left.
    pub next: u32,
    /// How many chunks there were.
    pub chunks: u32,
}
