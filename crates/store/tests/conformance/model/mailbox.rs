//! Mailboxes in the model.

use std::collections::BTreeSet;

use message::time::Timestamp;
use store::{
    apply::{Expunged, FlagsChanged, Outcome},
    command::{
        ChangeFlags, ChangeOwnFlags, CreateMailbox, DeleteMailbox, Expunge, FlagChange, RenameMailbox,
    },
    key::mailbox::MailboxKey,
    record::mailbox::{MailboxName, ModSeq, SystemFlags, Uid},
};

use super::{Mailbox, Message, Model, Refusal, SeenMarks};

impl Model {
    pub(super) fn change_own_flags(
        &mut self,
        command: &ChangeOwnFlags,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        let key = command.change.mailbox;
        let place = ((key.tenant, key.account), command.reader);
        let mut marks = self.own_seen.remove(&place).unwrap_or_default();

        let outcome = self.change_flags(&command.change, Some(&mut marks), at)?;
        if !marks.is_empty() {
            self.own_seen.insert(place, marks);
        }
        Ok(outcome)
    }

    pub(super) fn change_flags(
        &mut self,
        command: &ChangeFlags,
        mut marks: Option<&mut SeenMarks>,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        let (account_modseq, mailbox) = self.mailbox(&command.mailbox)?;
        let modseq = *account_modseq + 1;
        let mut outcome = FlagsChanged::default();
        for uid in mailbox.named(&command.uids) {
            let message = mailbox.messages.get_mut(&uid).unwrap();
            if command
                .unchanged_since
                .is_some_and(|since| message.modseq > since.get())
            {
                outcome.modified.push(uid);
                continue;
            }

            let document = message.document.unwrap();
            let mut shown = message.flags.clone();
            if let Some(mark) = marks.as_ref().and_then(|marks| marks.get(&document)) {
                shown.system = shown.system.without(SystemFlags::SEEN).with(*mark);
            }
            let mut flags = match &command.change {
                FlagChange::Add(more) => shown.with(more),
                FlagChange::Remove(less) => shown.without(less),
                FlagChange::Replace(flags) => flags.clone(),
            };
            if flags == shown {
                continue;
            }

            if let Some(marks) = &mut marks {
                marks.insert(document, only_seen(flags.system));
                flags.system = flags
                    .system
                    .without(SystemFlags::SEEN)
                    .with(only_seen(message.flags.system));
            }
            if message.flags.system.deleted() {
                mailbox.vanished.insert(modseq, (at, Vec::new()));
            }
            message.flags = flags;
            message.modseq = modseq;
            message.changed = modseq;
            outcome.changed.push(uid);
        }
        if !outcome.changed.is_empty() {
            mailbox.highest = modseq;
            *account_modseq = modseq;
            if let FlagChange::Add(flags) | FlagChange::Replace(flags) = &command.change {
                mailbox.learn(flags);
            }
        }
        outcome.modseq = ModSeq::new(mailbox.highest);
        Ok(Outcome::FlagsChanged(outcome))
    }

    pub(super) fn expunge_for_good(&mut self, command: &Expunge, at: Timestamp) -> Result<Outcome, Refusal> {
        let (account_modseq, mailbox) = self.mailbox(&command.mailbox)?;
        let mut uids = Vec::new();
        for uid in command.uids.iter().copied().collect::<BTreeSet<_>>() {
            let is_deleted = mailbox
                .messages
                .get(&uid)
                .is_some_and(|message| message.flags.system.deleted());
            if (is_deleted || !command.only_deleted) && mailbox.messages.remove(&uid).is_some() {
                uids.push(uid);
            }
        }
        if !uids.is_empty() {
            *account_modseq += 1;
            mailbox.highest = *account_modseq;
            mailbox.vanished.insert(*account_modseq, (at, uids.clone()));
        }
        Ok(Outcome::Expunged(Expunged {
            modseq: ModSeq::new(mailbox.highest),
            uids,
        }))
    }

    pub(super) fn create_mailbox(&mut self, command: &CreateMailbox) -> Result<Outcome, Refusal> {
        let account = self.account(command.tenant, command.account)?;
        let id = command.mailbox.id;
        let named = account
            .mailboxes
            .values()
            .any(|mailbox| mailbox.name == command.mailbox.name);
        if named || account.mailboxes.contains_key(&id) {
            return Err("Exists");
        }
        account.modseq += 1;
        account.list_modseq = account.modseq;
        let uid_validity = account.add(&command.mailbox);
        if let Some(parent) = command.parent {
            let acl = account.mailboxes.get(&parent).ok_or("NoSuchMailbox")?.acl.clone();
            account.mailboxes.get_mut(&id).unwrap().acl = acl;
        }
        Ok(Outcome::MailboxCreated { uid_validity })
    }

    pub(super) fn rename(&mut self, command: &RenameMailbox) -> Result<Outcome, Refusal> {
        if command.from.is_inbox() {
            return Err("NotPermitted");
        }
        let account = self.account(command.tenant, command.account)?;
        if account.list_modseq != command.list_modseq.get() {
            return Err("Stale");
        }
        if command.mailboxes.is_empty() {
            return Err("NoSuchMailbox");
        }
        let taken: BTreeSet<_> = account
            .mailboxes
            .values()
            .map(|mailbox| mailbox.name.clone())
            .collect();
        for renamed in &command.mailboxes {
            let mailbox = account.mailboxes.get_mut(&renamed.id).ok_or("NoSuchMailbox")?;
            if mailbox.name != renamed.name {
                return Err("Stale");
            }
            let rest = renamed
                .name
                .as_str()
                .strip_prefix(command.from.as_str())
                .ok_or("NotPermitted")?;
            let name = MailboxName::new(&format!("{}{rest}", command.to)).map_err(|_| "TooLarge")?;
            if taken.contains(&name) {
                return Err("Exists");
            }
            mailbox.name = name;
        }
        account.modseq += 1;
        account.list_modseq = account.modseq;
        Ok(Outcome::Done)
    }

    pub(super) fn delete_mailbox(&mut self, command: &DeleteMailbox) -> Result<Outcome, Refusal> {
        if command.name.is_inbox() {
            return Err("NotPermitted");
        }
        let key = &command.mailbox;
        let account = self.account(key.tenant, key.account)?;
        let mailbox = account.mailboxes.get(&key.mailbox).ok_or("NoSuchMailbox")?;
        if mailbox.name != command.name {
            return Err("Stale");
        }
        account.modseq += 1;
        account.list_modseq = account.modseq;
        let mailbox = account.mailboxes.remove(&key.mailbox).unwrap();
        self.leave_tombstone(key.tenant, key.account, key.mailbox, mailbox);
        Ok(Outcome::Done)
    }

    pub(super) fn message(&self, key: &MailboxKey, uid: Uid) -> Option<&Message> {
        let account = self.accounts.get(&(key.tenant, key.account))?;
        account.mailboxes.get(&key.mailbox)?.messages.get(&uid)
    }

    pub(super) fn has_undeleted(&self, key: &MailboxKey, uid: Uid) -> bool {
        self.message(key, uid)
            .is_some_and(|message| !message.flags.system.deleted())
    }

    /// A mailbox and the MODSEQ of its account.
    pub(super) fn mailbox(&mut self, key: &MailboxKey) -> Result<(&mut u64, &mut Mailbox), Refusal> {
        let account = self.account(key.tenant, key.account)?;
        let mailbox = account.mailboxes.get_mut(&key.mailbox).ok_or("NoSuchMailbox")?;
        Ok((&mut account.modseq, mailbox))
    }
}

fn only_seen(flags: SystemFlags) -> SystemFlags {
    if flags.unseen() {
        SystemFlags::NONE
    } else {
        SystemFlags::SEEN
    }
}
