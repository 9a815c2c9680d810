//! The empty INBOX that a client sees if it has logged in with a restricted credential that hides the real INBOX.
//!
//! Many clients select INBOX right after the login, and give up if that fails. This stand-in is not stored, is the same for every
//! account, and accepts no messages. So it neither shows nor changes anything in the real INBOX.

use imap::{
    backend::MailboxRef,
    view::{MailboxCounters, MailboxView},
};
use message::{MailboxId, mailbox::Rights};

/// The id of the empty INBOX. No real mailbox has this id, because generated ids begin with their creation time.
pub(crate) const ID: MailboxId = MailboxId::from_bytes([0; 16]);

/// The ACL rights in the empty stand-in for INBOX: `rswte` (read, set `\Seen`, write flags, delete and expunge messages). Without
/// `l` (lookup) the mailbox is not listed, and without `i` (insert) it stays empty. The rights to change messages make SELECT
/// answer READ-WRITE (RFC 4314 §5.2), because Python's imaplib raises an error on READ-ONLY.
pub(crate) const RIGHTS: Rights = Rights::READ
    .with(Rights::SEEN)
    .with(Rights::WRITE)
    .with(Rights::DELETE_MESSAGES)
    .with(Rights::EXPUNGE);

/// The empty INBOX needs a UIDVALIDITY that the real INBOX is unlikely to have, or a client that has cached the real INBOX would
/// conclude that its messages were expunged. Real mailboxes use a timestamp, or often 1 if they were migrated from another
/// server.
const UID_VALIDITY: u32 = 404;

pub(crate) fn is_empty_inbox(mailbox: MailboxRef) -> bool {
    mailbox.id == ID
}

pub(crate) fn counters() -> MailboxCounters {
    MailboxCounters {
        uid_validity: UID_VALIDITY,
        uid_next: 1,
        modseq: 1,
        ..MailboxCounters::default()
    }
}

pub(crate) fn view() -> MailboxView {
    let mut view = MailboxView::default();
    view.counters = counters();
    view
}
