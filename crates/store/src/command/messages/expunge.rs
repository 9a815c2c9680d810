//! The command that deletes messages from a mailbox.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{delete_change_index_entry, update_flag_counts};
use crate::{
    apply::{
        Change, Expunged, Outcome, Rejected, Transaction,
        change::{MailboxChange, MailboxEvent},
        check_limit,
    },
    command::{
        limits::MAX_EXPUNGED,
        mailbox::next_modseq,
        mailbox_state,
        references::release_blob,
        tenant::reduce_usage,
        undelete::{find_kept_mailbox, keep_for_undelete},
    },
    key::mailbox::{MailboxKey, account_state},
    record::{
        expunged::KeptMailbox,
        mailbox::{MailboxMessage, Uid, Vanished, VanishedMessage},
        state::{AccountState, Usage},
    },
};

/// Deletes messages from a mailbox, and their data when nothing else refers to it. Missing messages are skipped. While the store
/// [keeps deleted messages](crate::record::expunged::KeepsExpunged), the messages can be restored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Expunge {
    /// The mailbox that has the messages.
    pub mailbox: MailboxKey,
    /// The UIDs of the messages to expunge: at most [`MAX_EXPUNGED`].
    pub uids: Vec<Uid>,
    /// Whether messages without `\Deleted` are skipped. Another session may have removed the flag since the caller saw it.
    pub only_deleted: bool,
}

impl Expunge {
    pub(in crate::command) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let kept = find_kept_mailbox(&self.mailbox, tx)?;
        self.remove_messages(kept.as_ref(), tx)
    }

    /// Expunges the messages without keeping them for a later undelete. This is for messages that were moved elsewhere, or that
    /// must not be restored.
    pub(in crate::command) fn apply_permanently(
        &self,
        tx: &mut Transaction<'_>,
    ) -> Result<Outcome, Rejected> {
        self.remove_messages(None, tx)
    }

    fn remove_messages(
        &self,
        kept: Option<&KeptMailbox>,
        tx: &mut Transaction<'_>,
    ) -> Result<Outcome, Rejected> {
        check_limit("messages", self.uids.len(), MAX_EXPUNGED)?;
        let key = &self.mailbox;
        let account_key = account_state(key.tenant, key.account);
        let mut account: AccountState = tx.get(&account_key, Rejected::NoSuchAccount)?;
        let mut mailbox = mailbox_state(key, tx)?;

        let mut messages = Vec::new();
        let mut removed = Usage::default();
        for uid in self.uids.iter().copied().collect::<BTreeSet<Uid>>() {
            let Some(message) = tx.find::<MailboxMessage>(&key.message(uid))? else {
                continue;
            };
            if self.only_deleted && !message.flags.system.deleted() {
                continue;
            }
            removed = removed.plus(Usage::of_message(message.size));
            update_flag_counts(&mut mailbox, Some(message.flags.system), None);
            remove_message(key, uid, &message, kept, tx)?;
            messages.push(VanishedMessage::from_message(uid, &message));
        }

        let uids: Vec<Uid> = messages.iter().map(|message| message.uid).collect();
        if !uids.is_empty() {
            let modseq = next_modseq(&account)?;
            account.modseq = modseq;
            account.usage = account.usage.minus(removed);
            mailbox.highest_modseq = modseq;
            mailbox.usage = mailbox.usage.minus(removed);
            mailbox.vanished = mailbox.vanished.saturating_add(1);
            reduce_usage(key.tenant, removed, tx)?;
            tx.put(account_key, &account)?;
            tx.put(key.state(), &mailbox)?;
            tx.put(key.vanished(modseq), &Vanished::new(tx.at, messages))?;
            tx.notify(Change::Mailbox(MailboxChange {
                tenant: key.tenant,
                mailbox: key.mailbox,
                state: mailbox,
                what: MailboxEvent::Expunged(uids.clone()),
            }));
        }

        let modseq = mailbox.highest_modseq;
        Ok(Outcome::Expunged(Expunged { modseq, uids }))
    }
}

/// Deletes the records of a message. The blob reference is released, unless `kept` says to keep the message for undelete.
pub(in crate::command) fn remove_message(
    key: &MailboxKey,
    uid: Uid,
    message: &MailboxMessage,
    kept: Option<&KeptMailbox>,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    match kept {
        Some(mailbox) => keep_for_undelete(key, mailbox, uid, message, tx)?,
        None => release_blob(key.tenant, message.blob(), tx)?,
    }
    delete_change_index_entry(key, uid, message, tx);
    tx.delete(key.message(uid));
    tx.delete(key.summary(uid));
    Ok(())
}
