//! Mailboxes that take their numbers from another server, in the model.

use message::time::Timestamp;
use store::{
    apply::Outcome,
    command::{AlignMailbox, PlaceMessages},
};

use super::{Model, Refusal};

impl Model {
    pub(super) fn align_mailbox(&mut self, command: &AlignMailbox) -> Result<Outcome, Refusal> {
        let key = command.mailbox;
        let account = self.account(key.tenant, key.account)?;
        let mailbox = account.mailboxes.get_mut(&key.mailbox).ok_or("NoSuchMailbox")?;

        if let Some(validity) = command.uid_validity {
            mailbox.validity = validity.get();
            let next = mailbox.validity.checked_add(1).ok_or("NotPermitted")?;
            account.next_validity = account.next_validity.max(next);
            if mailbox.messages.is_empty() {
                mailbox.next_uid = 1;
                mailbox.recent = 0;
            }
        }

        account.modseq = account.modseq.max(command.modseq.get()) + 1;
        mailbox.highest = account.modseq;
        mailbox.floor = account.modseq;
        mailbox.next_uid = mailbox.next_uid.max(command.uid_next.get());
        Ok(Outcome::Done)
    }

    pub(super) fn place_messages(
        &mut self,
        command: &PlaceMessages,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        let key = &command.mailbox;
        for (uid, new) in &command.messages {
            if uid.get() == 0 {
                return Err("NotPermitted");
            }
            let deleted = self.deleted_mailboxes.get(&key.mailbox);
            if self.message(key, *uid).is_some() || deleted.is_some_and(|it| it.messages.contains_key(uid)) {
                return Err("Stale");
            }

            // It is imported like any other message, and then gets its own number.
            let next = self.import_message(key, new, at)?.uid;
            let mailbox = self.existing(key)?;
            let message = mailbox.messages.remove(&next).unwrap();
            mailbox.messages.insert(*uid, message);
            mailbox.next_uid = next.get().max(uid.get().checked_add(1).ok_or("NotPermitted")?);
            if *uid < next {
                mailbox.floor = mailbox.highest;
            }
        }

        self.check_quotas(key, false, true)?;
        Ok(Outcome::Done)
    }
}
