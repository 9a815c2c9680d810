//! Commands that change the flags of messages.

use message::{id::AccountId, mailbox::FlagChange};
use serde::{Deserialize, Serialize};

use super::{delete_change_index_entry, number_keywords, resolve_uids, update_flag_counts};
use crate::{
    apply::{
        Change, FlagsChanged, Outcome, Rejected, Transaction,
        change::{MailboxChange, MailboxEvent},
        check_limit,
    },
    command::{Command, mailbox::next_modseq, mailbox_state},
    key::{
        mailbox::{MailboxKey, account_state},
        people::own_seen,
    },
    record::{
        mailbox::{
            ChangeMark, Keywords, MAX_KEYWORDS, MailboxMessage, ModSeq, StoredFlags, SystemFlags, Uid,
            Vanished, VanishedMessage,
        },
        seen::OwnSeen,
        state::AccountState,
    },
};

/// Changes flags of messages; all changed messages get the same MODSEQ.
///
/// Missing messages are skipped (RFC 9051 §6.4.9). A message whose flags do not change keeps its MODSEQ.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeFlags {
    /// The mailbox that has the messages.
    pub mailbox: MailboxKey,
    /// The UIDs of the messages to change: at most [`MAX_FLAGGED`].
    pub uids: Vec<Uid>,
    /// The flags to add, to remove, or to replace the current flags.
    pub change: FlagChange,
    /// UNCHANGEDSINCE of RFC 7162 §3.1.3: messages that changed after this MODSEQ are not changed, but reported in the outcome.
    pub unchanged_since: Option<ModSeq>,
}

/// The most messages whose flags one command may change.
pub const MAX_FLAGGED: usize = 1000;

/// Like [`ChangeFlags`], for a user who has a private `\Seen` flag in this shared mailbox. The other flags are shared by all
/// users.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeOwnFlags {
    /// The user whose private `\Seen` changes: an account other than the mailbox's owner.
    pub reader: AccountId,
    /// The messages and the change of their flags.
    pub change: ChangeFlags,
}

impl ChangeOwnFlags {
    pub(in crate::command) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let mailbox = &self.change.mailbox;
        let key = own_seen(mailbox.tenant, mailbox.account, self.reader);
        let before: OwnSeen = tx.find_undamaged(&key)?.unwrap_or_default();

        let mut after = before.clone();
        let outcome = self.change.apply_for(Some(&mut after), tx)?;
        if after != before {
            tx.put(key, &after)?;
        }
        Ok(outcome)
    }
}

impl ChangeFlags {
    /// Wraps this flag change in a command. `reader` is the user of a shared mailbox who has a private `\Seen` flag, which needs
    /// [`ChangeOwnFlags`]; with `None` the command is [`ChangeFlags`].
    #[must_use]
    pub fn by(self, reader: Option<AccountId>) -> Command {
        match reader {
            Some(reader) => Command::ChangeOwnFlags(ChangeOwnFlags { reader, change: self }),
            None => Command::ChangeFlags(self),
        }
    }

    pub(in crate::command) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        self.apply_for(None, tx)
    }

    /// Applies the flag change to the messages. `own` holds the private `\Seen` flags of the user, if that user has any. A change
    /// of only the private `\Seen` also assigns a new MODSEQ, because that is how the user's other clients find the change.
    fn apply_for(
        &self,
        mut own: Option<&mut OwnSeen>,
        tx: &mut Transaction<'_>,
    ) -> Result<Outcome, Rejected> {
        check_limit("messages", self.uids.len(), MAX_FLAGGED)?;
        let key = &self.mailbox;
        let account_key = account_state(key.tenant, key.account);
        let mut account: AccountState = tx.get(&account_key, Rejected::NoSuchAccount)?;
        let mut mailbox = mailbox_state(key, tx)?;
        let modseq = next_modseq(&account)?;

        let (requested, keywords) = self.number_requested_flags(tx)?;

        let mut outcome = FlagsChanged::default();
        let mut deleted = Vec::new();
        for uid in resolve_uids(&self.uids, &mailbox) {
            let Some(mut message) = tx.find::<MailboxMessage>(&key.message(uid))? else {
                continue;
            };
            if self.unchanged_since.is_some_and(|since| message.modseq > since) {
                outcome.modified.push(uid);
                continue;
            }

            // The change is applied to the flags as this user sees them, with the private `\Seen` in place of the shared one.
            let mut shown = message.flags.clone();
            if let Some(own) = &own {
                shown.system = own.flags(message.document, shown.system);
            }
            let mut flags = match &self.change {
                FlagChange::Add(_) => shown.with(&requested),
                FlagChange::Remove(_) => shown.without(&requested),
                FlagChange::Replace(_) => requested.clone(),
            };
            check_limit("keywords", flags.keywords().len(), MAX_KEYWORDS)?;
            if flags == shown {
                continue;
            }
            if let Some(own) = &mut own {
                own.set_seen(message.document, !flags.system.unseen());
                flags.system = restore_seen_flag(message.flags.system, flags.system);
            }

            if message.flags.system.deleted() {
                deleted.push(VanishedMessage::from_message(uid, &message));
            }
            update_flag_counts(&mut mailbox, Some(message.flags.system), Some(flags.system));
            delete_change_index_entry(key, uid, &message, tx);
            message.flags = flags;
            message.modseq = modseq;
            tx.put(key.changed(modseq, uid), &ChangeMark)?;
            tx.put(key.message(uid), &message)?;
            outcome.changed.push(uid);
        }

        // JMAP hides messages that have the flag `\Deleted`. So record which of the changed messages had that flag until now, so
        // that JMAP can tell during which MODSEQs they were hidden.
        if !deleted.is_empty() {
            mailbox.vanished = mailbox.vanished.saturating_add(1);
            let record = Vanished {
                at: tx.at,
                runs: Vec::new(),
                messages: deleted,
            };
            tx.put(key.vanished(modseq), &record)?;
        }

        if !outcome.changed.is_empty() {
            account.modseq = modseq;
            mailbox.highest_modseq = modseq;
            tx.put(account_key, &account)?;
            tx.put(key.state(), &mailbox)?;
            if let Some(keywords) = keywords {
                tx.put(key.keywords(), &keywords)?;
            }
            tx.notify(Change::Mailbox(MailboxChange {
                tenant: key.tenant,
                mailbox: key.mailbox,
                state: mailbox,
                what: MailboxEvent::FlagsChanged(outcome.changed.clone()),
            }));
        }

        outcome.modseq = mailbox.highest_modseq;
        Ok(Outcome::FlagsChanged(outcome))
    }

    /// Converts the flags in the request to their stored form. Also returns the mailbox's list of keywords if it has grown, which
    /// a removal of flags never causes.
    fn number_requested_flags(
        &self,
        tx: &Transaction<'_>,
    ) -> Result<(StoredFlags, Option<Keywords>), Rejected> {
        match &self.change {
            FlagChange::Add(flags) | FlagChange::Replace(flags) => number_keywords(&self.mailbox, flags, tx),
            FlagChange::Remove(flags) if flags.keywords().is_empty() => {
                number_keywords(&self.mailbox, flags, tx)
            }
            FlagChange::Remove(flags) => {
                let keywords: Keywords = tx.find(&self.mailbox.keywords())?.unwrap_or_default();
                Ok((keywords.numbers(flags), None))
            }
        }
    }
}

/// Returns `flags` with the `\Seen` flag of `stored`, so that a change of a private `\Seen` leaves the shared flag alone.
const fn restore_seen_flag(stored: SystemFlags, flags: SystemFlags) -> SystemFlags {
    if stored.unseen() {
        flags.without(SystemFlags::SEEN)
    } else {
        flags.with(SystemFlags::SEEN)
    }
}
