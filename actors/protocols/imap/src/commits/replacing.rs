//! Decides whether the message that REPLACE removes can be undeleted. RFC 8508
//!
//! The store's own replacement is final. Other mail is therefore added and expunged in one batch, which is just as atomic.

use message::mailbox::{SpecialUse, Uid};
use store::{
    command::{Batch, Command, Expunge, ImportMessages},
    key::mailbox::MailboxKey,
    read::{ReadError, mailbox, retention::holds},
    view::View,
};

use super::quota;

/// Whether a login without a restriction removes the message for good: an earlier version of a draft, which is not deleted
/// mail, or a message in a full account, where only the store's own replacement can make room. Blocks.
pub(super) fn is_final(
    view: &View,
    import: &ImportMessages,
    from: MailboxKey,
    uid: Uid,
) -> Result<bool, ReadError> {
    if holds(view, from.tenant)?.on(&[from.account]).is_some() {
        return Ok(false);
    }

    let is_in_drafts =
        mailbox::entry(view, from)?.is_some_and(|it| it.mailbox.special_use == Some(SpecialUse::Drafts));
    // Only a delivery gives a message a prefix.
    if is_in_drafts && mailbox::content(view, from, uid)?.is_some_and(|it| it.prefix.is_empty()) {
        return Ok(true);
    }

    let bytes = import.messages.iter().map(|it| it.blob.sealed.blob.octets).sum();
    Ok(!quota::has_room(view, import.mailbox, bytes)?)
}

/// The command that keeps the replaced message as deleted mail. The import comes first, because a batch has the outcome of its
/// first command.
pub(super) fn undoable(mut import: ImportMessages, from: MailboxKey, uid: Uid) -> Command {
    import.replace = None;
    let expunge = Expunge {
        mailbox: from,
        uids: vec![uid],
        only_deleted: false,
    };
    Command::Batch(Batch(vec![
        Command::ImportMessages(import),
        Command::Expunge(expunge),
    ]))
}
