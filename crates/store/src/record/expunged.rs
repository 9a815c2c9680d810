//! Messages that users have deleted, and that can come back for a while. They count for no quota.

use bytes::Bytes;
use message::{
    id::{BlobId, MessageId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    Record,
    mailbox::{Flags, Keywords, MailboxName},
    records,
};

records! {
    ExpungedMessage: "deleted message",
    KeptMailbox: "name of a deleted mailbox",
    KeepsExpunged: "mark for keeping deleted messages",
}

/// A deleted message. It holds a reference to its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpungedMessage {
    /// When it was deleted.
    pub at: Timestamp,
    /// Where it was.
    pub mailbox: MailboxName,
    /// The id under which it was accepted.
    pub message: MessageId,
    /// Its data.
    pub blob: BlobId,
    /// The header fields of its delivery. The rest of its summary is computed again.
    pub prefix: Bytes,
    /// Bytes of the prefix and the data.
    pub size: u64,
    /// Flags and keywords.
    pub flags: Flags,
    /// INTERNALDATE.
    pub internal_date: Timestamp,
    /// Its conversation.
    pub thread: ThreadId,
}

/// What the messages of a deleted mailbox need to be kept, until they are reaped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptMailbox {
    /// Its name.
    pub name: MailboxName,
    /// Its keywords.
    pub keywords: Keywords,
}

/// While this record exists, deleted messages are kept. The server writes it according to its settings, which commands cannot read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepsExpunged;
