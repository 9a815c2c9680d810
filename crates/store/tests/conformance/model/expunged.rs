//! Deleted messages that can come back, in the model.

use message::{
    mailbox::{Flags, SystemFlags, Uid},
    time::Timestamp,
};
use store::{
    apply::Outcome,
    command::{Expunge, ForgetExpunged, Unexpunge},
    key::{
        expunged::{keeps_expunged, name},
        mailbox::MailboxKey,
    },
    record::{
        expunged::ExpungedMessage,
        mailbox::{MessageSummary, Parsed},
    },
};

use super::{Mailbox, Message, Model, Refusal, at_most};

impl Model {
    pub(crate) fn keeps_expunged(&self) -> bool {
        self.saved.contains_key(&keeps_expunged())
    }

    pub(super) fn expunge(&mut self, command: &Expunge, at: Timestamp) -> Result<Outcome, Refusal> {
        let before = self.mailbox(&command.mailbox)?.1.clone();
        let outcome = self.expunge_for_good(command, at)?;

        for uid in before.messages.keys() {
            if self.keeps_expunged() && self.message(&command.mailbox, *uid).is_none() {
                self.keep(&command.mailbox, &before, *uid, at);
            }
        }
        Ok(outcome)
    }

    pub(super) fn keep(&mut self, key: &MailboxKey, mailbox: &Mailbox, uid: Uid, at: Timestamp) {
        let message = &mailbox.messages[&uid];
        let kept = ExpungedMessage {
            at,
            mailbox: mailbox.name.clone(),
            message: message.message,
            blob: message.blob,
            prefix: message.summary.prefix.clone(),
            size: message.size,
            flags: mailbox
                .spelled(&message.flags)
                .without(&Flags::new(SystemFlags::DELETED, [])),
            internal_date: message.internal_date,
            thread: message.thread,
        };
        self.expunged.insert((key.tenant, name(key, uid, at)), kept);
    }

    pub(super) fn unexpunge(&mut self, command: &Unexpunge, at: Timestamp) -> Result<Outcome, Refusal> {
        let to = &command.to;
        at_most(command.names.len(), 1000)?;

        for name in &command.names {
            if !name.starts_with(&to.account.to_string()) {
                return Err("NotPermitted");
            }
            let Some(kept) = self.expunged.remove(&(to.tenant, name.clone())) else {
                continue;
            };
            let message = Message {
                message: kept.message,
                blob: kept.blob,
                size: kept.size,
                flags: kept.flags,
                modseq: 0,
                changed: 0,
                internal_date: kept.internal_date,
                saved: at,
                thread: kept.thread,
                document: None,
                summary: MessageSummary {
                    prefix: kept.prefix,
                    parsed: Parsed::Whole,
                    summary: None,
                },
            };
            self.add_message(to, message)?;
        }

        self.account(to.tenant, to.account)?;
        self.check_quotas(to, true, true)?;
        Ok(Outcome::Done)
    }

    pub(super) fn forget_expunged(&mut self, command: &ForgetExpunged) -> Result<Outcome, Refusal> {
        at_most(command.names.len(), 1000)?;
        self.expunged
            .retain(|(tenant, name), _| *tenant != command.tenant || !command.names.contains(name));
        Ok(Outcome::Done)
    }
}
