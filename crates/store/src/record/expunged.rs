//! Messages that users have deleted and can restore for a while. These messages count for no quota.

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

/// A deleted message that is kept for undelete. The record holds a reference to the message's blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpungedMessage {
    /// When the message was deleted.
    pub at: Timestamp,
    /// The name of the mailbox from which the message was deleted.
    pub mailbox: MailboxName,
    /// The id under which the message was accepted.
    pub message: MessageId,
    /// The blob with the message's data.
    pub blob: BlobId,
    /// The header fields that the delivery added before the data. The message's IMAP envelope and body structure are not kept,
    /// but are computed again after a restore.
    pub prefix: Bytes,
    /// The message's size in bytes, including `prefix`.
    pub size: u64,
    /// The flags and keywords that the message had, without `\Deleted`.
    pub flags: Flags,
    /// The date that IMAP reports as INTERNALDATE.
    pub internal_date: Timestamp,
    /// The thread that the message belonged to.
    pub thread: ThreadId,
}

/// The name and keywords of a deleted mailbox, stored until garbage collection has removed its messages, so that these messages
/// can be kept for undelete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptMailbox {
    /// The name that the mailbox had.
    pub name: MailboxName,
    /// The mailbox's keywords, to which the numbers in its messages' flags refer.
    pub keywords: Keywords,
}

/// While this record exists, deleted messages are kept so that users can restore them. The server writes the record to reflect a
/// setting, because the store's commands cannot read the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepsExpunged;
