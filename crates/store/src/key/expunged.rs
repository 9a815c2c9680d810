//! Keys of deleted messages that can still be restored.

use message::time::Timestamp;

use super::{Key, SYSTEM_TENANT, Table, mailbox::MailboxKey, tables, tenant::ONLY};
use crate::record::{
    expunged::{ExpungedMessage, KeepsExpunged, KeptMailbox},
    mailbox::Uid,
};

tables! {
    /// Deleted messages that are kept for undelete. [`name`] builds the name of each record.
    EXPUNGED: Table<String, ExpungedMessage> = (Summary, b'X');
    /// Deleted mailboxes whose messages are to be kept for undelete, by the id of the mailbox.
    KEPT_MAILBOXES: Table<String, KeptMailbox> = (Summary, b'Y');
    /// A server-wide marker record. While it exists, deleted messages are kept for a while, so that users can restore them.
    KEEPS_EXPUNGED: Table<String, KeepsExpunged> = (Directory, b'u');
}

/// Returns the name of a deleted message's record. The names of one account are adjacent, and sort by the time of deletion.
#[must_use]
pub fn name(mailbox: &MailboxKey, uid: Uid, at: Timestamp) -> String {
    let MailboxKey { account, mailbox, .. } = mailbox;
    format!("{account}/{:012x}-{mailbox}-{:08x}", at.as_millis(), uid.get())
}

pub(crate) fn kept_mailbox_key(mailbox: &MailboxKey) -> Key {
    KEPT_MAILBOXES.named(mailbox.tenant, &mailbox.mailbox.to_string())
}

/// Returns the key of the marker record whose presence means that deleted messages are kept for undelete.
#[must_use]
pub fn keeps_expunged() -> Key {
    KEEPS_EXPUNGED.named(SYSTEM_TENANT, ONLY)
}
