//! Keeps messages for undelete while they are expunged. The commands that restore these messages, or delete them permanently, are in
//! [`expunged`](super::expunged).

use super::references::release_blob;
use crate::{
    apply::{Rejected, Transaction},
    key::{
        expunged::{EXPUNGED, keeps_expunged, kept_mailbox_key, name},
        mailbox::{MailboxKey, account_state},
    },
    record::{
        expunged::{ExpungedMessage, KeptMailbox},
        mailbox::{Mailbox, MailboxMessage, MessageSummary, SystemFlags, Uid},
    },
};

/// Returns the mailbox's name and keywords, which an undelete needs, if messages expunged from it are to be kept for undelete.
/// Damaged records count as absent, because damage must not block a deletion.
pub(super) fn find_kept_mailbox(
    key: &MailboxKey,
    tx: &Transaction<'_>,
) -> Result<Option<KeptMailbox>, Rejected> {
    if !tx.exists(&keeps_expunged())? {
        return Ok(None);
    }
    let keywords = tx.find_undamaged(&key.keywords())?.unwrap_or_default();
    let mailbox: Option<Mailbox> = tx.find_undamaged(&key.mailbox())?;
    Ok(mailbox.map(|mailbox| KeptMailbox {
        name: mailbox.name,
        keywords,
    }))
}

/// Returns the name and keywords of a deleted mailbox if its messages are to be kept for undelete. Nothing is kept for a deleted
/// account.
pub(super) fn find_kept_deleted_mailbox(
    key: &MailboxKey,
    tx: &Transaction<'_>,
) -> Result<Option<KeptMailbox>, Rejected> {
    if !tx.exists(&account_state(key.tenant, key.account))? {
        return Ok(None);
    }
    tx.find_undamaged(&kept_mailbox_key(key))
}

/// Keeps a message that is being expunged, so that it can be restored. The new record takes over the message's blob reference.
pub(super) fn keep_for_undelete(
    key: &MailboxKey,
    mailbox: &KeptMailbox,
    uid: Uid,
    message: &MailboxMessage,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let Some(summary) = tx.find_undamaged::<MessageSummary>(&key.summary(uid))? else {
        return release_blob(key.tenant, message.blob(), tx);
    };

    let mut flags = mailbox.keywords.flags(&message.flags);
    flags.system = flags.system.without(SystemFlags::DELETED);
    let row = ExpungedMessage {
        at: tx.at,
        mailbox: mailbox.name.clone(),
        message: message.message,
        blob: message.blob(),
        prefix: summary.prefix,
        size: message.size,
        flags,
        internal_date: message.internal_date,
        thread: message.thread,
    };
    tx.put(EXPUNGED.named(key.tenant, &name(key, uid, tx.at)), &row)
}
