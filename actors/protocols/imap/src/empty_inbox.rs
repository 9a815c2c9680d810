//! The empty INBOX that a restricted login finds in place of the real one, if its restriction hides that.
//!
//! Many clients select INBOX right after the login, and give up if that fails. This mailbox is in no store, is the same for every
//! account, and takes no message. So it neither shows nor changes anything of the real INBOX.

use imap::{
    backend::MailboxRef,
    view::{MailboxCounters, MailboxView},
};
use message::{MailboxId, mailbox::Rights};

/// Generated ids begin with the time of their making, so no real mailbox has this one.
pub(crate) const ID: MailboxId = MailboxId::from_bytes([0; 16]);

/// `rswte`. Without `l` the mailbox is in no list, and without `i` it stays empty. The rights to change its messages make SELECT
/// answer READ-WRITE (RFC 4314 §5.2), because Python's imaplib raises an error on READ-ONLY.
pub(crate) const RIGHTS: Rights = Rights::READ
    .with(Rights::SEEN)
    .with(Rights::WRITE)
    .with(Rights::DELETE_MESSAGES)
    .with(Rights::EXPUNGE);

/// A client that knows the real INBOX must not conclude that its messages were expunged. Real mailboxes have a time here, or
/// often 1 if they came from another server.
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
