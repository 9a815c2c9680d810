//! Commands for a migration, which give a mailbox and its messages the UIDVALIDITY, UIDs and MODSEQ that they have on another
//! server.
//!
//! Readers follow a mailbox by asking for the UIDs above those that they know. Where these commands break that order, they raise
//! the mailbox's [`vanished_floor`](MailboxState::vanished_floor), so that every reader rereads the whole mailbox.

use serde::{Deserialize, Serialize};

use super::{
    import::{MAX_IMPORTED, MAX_IMPORTED_OCTETS, NewMessage},
    mailbox::next_modseq,
    mailbox_state,
    messages::check_tenant_quota,
};
use crate::{
    apply::{
        Change, Outcome, Rejected, Transaction,
        change::{MailboxChange, MailboxEvent},
        check_limit,
    },
    key::mailbox::{MailboxKey, account_state},
    record::{
        mailbox::{MailboxState, ModSeq, Uid, UidValidity},
        state::AccountState,
    },
};

/// For a migration from another IMAP server: raises a mailbox's UIDNEXT and MODSEQ to those of the original mailbox, and may
/// adopt the original's UIDVALIDITY. This server does not know which messages were expunged over there. So a client that
/// resynchronises from a lower MODSEQ is told that every UID without a message has vanished.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AlignMailbox {
    /// The local copy of the mailbox.
    pub mailbox: MailboxKey,
    /// The original mailbox's UIDVALIDITY, which the local copy takes over; `None` keeps the current value. If an empty mailbox
    /// takes over a value, its UIDs restart at 1.
    pub uid_validity: Option<UidValidity>,
    /// The mailbox's UIDNEXT is raised to at least this value.
    pub uid_next: Uid,
    /// The original mailbox's highest MODSEQ. All later changes of the local copy get a higher MODSEQ.
    pub modseq: ModSeq,
}

impl AlignMailbox {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = &self.mailbox;
        let account_key = account_state(key.tenant, key.account);
        let mut account: AccountState = tx.get(&account_key, Rejected::NoSuchAccount)?;
        let mut state: MailboxState = mailbox_state(key, tx)?;

        if let Some(uid_validity) = self.uid_validity {
            let next = uid_validity
                .next()
                .ok_or(Rejected::NotPermitted("no UIDVALIDITY is left"))?;
            account.next_uid_validity = account.next_uid_validity.max(next);
            state.uid_validity = uid_validity;
            if state.usage.messages == 0 {
                state.uid_next = Uid::new(1);
                tx.delete(key.recent_uid_key());
            }
        }
        state.uid_next = state.uid_next.max(self.uid_next);

        account.modseq = account.modseq.max(self.modseq);
        account.modseq = next_modseq(&account)?;
        state.highest_modseq = account.modseq;
        state.vanished_floor = account.modseq;

        tx.put(account_key, &account)?;
        tx.put(key.state(), &state)?;
        tx.notify(Change::Mailbox(MailboxChange {
            tenant: key.tenant,
            mailbox: key.mailbox,
            state,
            what: MailboxEvent::FlagsChanged(Vec::new()),
        }));
        Ok(Outcome::Done)
    }
}

/// Adds messages under given UIDs, all or none. Rejected with [`Rejected::Stale`] if one of the UIDs is in use. The account's
/// quota is not checked, because the user already has this mail on the other server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PlaceMessages {
    /// The mailbox that gets the messages.
    pub mailbox: MailboxKey,
    /// The messages with their UIDs: at most [`MAX_IMPORTED`].
    pub messages: Vec<(Uid, NewMessage)>,
}

impl PlaceMessages {
    pub(super) fn octets(&self) -> usize {
        self.messages.iter().map(|(_, message)| message.octets()).sum()
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("messages", self.messages.len(), MAX_IMPORTED)?;
        check_limit("octets of messages", self.octets(), MAX_IMPORTED_OCTETS)?;

        for (uid, message) in &self.messages {
            if uid.get() == 0 {
                return Err(Rejected::NotPermitted("no message has the UID 0"));
            }
            if tx.exists(&self.mailbox.message(*uid))? {
                return Err(Rejected::Stale("another message has this UID"));
            }
            message.import_as(&self.mailbox, Some(*uid), tx)?;
        }

        check_tenant_quota(self.mailbox.tenant, tx)?;
        Ok(Outcome::Done)
    }
}
