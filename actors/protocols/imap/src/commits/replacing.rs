//! Decides whether the message that REPLACE removes can be undeleted. RFC 8508
//!
//! The store's own replacement removes the old message permanently. To keep it recoverable, the new message is instead added and
//! the old one expunged in one batch, which is just as atomic.

use message::mailbox::{SpecialUse, Uid};
use store::{
    command::{Batch, Command, Expunge, ImportMessages},
    key::mailbox::MailboxKey,
    read::{ReadError, mailbox, retention::holds},
    view::View,
};

use super::quota;

/// Whether REPLACE, by a login with full access, removes the old message permanently. The removal is permanent for an earlier version
/// of a draft, which is not deleted mail, and in an account whose quota is used up, where only a permanent removal makes room. It is
/// never permanent while the account is under a legal hold. Blocks on store reads.
pub(super) fn is_removal_permanent(
    view: &View,
    import: &ImportMessages,
    from: MailboxKey,
    uid: Uid,
) -> Result<bool, ReadError> {
    if holds(view, from.tenant)?.on(&[from.account]).is_some() {
        return Ok(false);
    }

    let is_in_drafts = mailbox::entry(view, from)?
        .is_some_and(|entry| entry.mailbox.special_use == Some(SpecialUse::Drafts));
    // A message that was delivered does not count as a draft, even in the Drafts mailbox. Such a message is recognised by its
    // `prefix`: the header fields that only delivery adds.
    if is_in_drafts && mailbox::content(view, from, uid)?.is_some_and(|content| content.prefix.is_empty()) {
        return Ok(true);
    }

    let bytes = import
        .messages
        .iter()
        .map(|message| message.blob.sealed.blob.octets)
        .sum();
    Ok(!quota::has_room(view, import.mailbox, bytes)?)
}

/// Builds a batch of store commands that adds the new message and expunges the old one, so that the old message can still be
/// restored. The new message comes first, because the outcome of a batch is that of its first command.
pub(super) fn build_undoable_replace(mut import: ImportMessages, from: MailboxKey, uid: Uid) -> Command {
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
