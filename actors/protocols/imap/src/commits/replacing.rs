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

/// Whether REPLACE by an unrestricted login removes the old message permanently. It does for an earlier version of a draft, which
/// is not deleted mail, and in a full account, where only a permanent removal makes room. It never does while the account is on
/// hold. Blocks on store reads.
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
    // A delivered message is no draft, even in Drafts. Only delivery gives a message a prefix of header fields.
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

/// The command that keeps the replaced message as deleted mail. The import comes first, because a batch has the outcome of its
/// first command.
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
