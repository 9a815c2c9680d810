//! The spool in the model.

use message::id::{MessageId, TenantId};
use std::collections::BTreeSet;
use store::{
    apply::{Appended, Outcome},
    command::{Accept, Append, CreateMailbox, Deliver, Filing, Proposal, Remove, Settle},
    key::mailbox::MailboxKey,
    record::{
        mailbox::MessageSummary,
        spool::{RecipientNumber, RecipientState},
        trail::Settlement,
    },
};

use super::{Message, Model, Recipient, Refusal, Spooled, Step};

impl Model {
    pub(super) fn accept(&mut self, command: &Accept, proposal: &Proposal) -> Result<Outcome, Refusal> {
        let spooled = &command.spooled;
        if spooled.recipients.is_empty() {
            return Err("NotPermitted");
        }
        let first = (spooled.message, None, 0);
        if self
            .trail
            .get(&first)
            .is_some_and(|step| step.tenant == spooled.tenant)
        {
            return Ok(Outcome::Done);
        }
        if !command.is_sharing() {
            self.add_blob(spooled.tenant, &spooled.blob)?;
        } else if !self.has_blob(spooled.tenant, spooled.blob.id) {
            return Err("Broken");
        }
        self.count_message(spooled, proposal.at)?;

        let recipients = spooled.recipients.iter().zip(0..).map(|(addressee, number)| {
            let route = addressee.route.clone();
            let state = RecipientState::Due(spooled.due);
            (
                RecipientNumber::new(number),
                Recipient {
                    route,
                    options: addressee.options.clone(),
                    state,
                    attempts: 0,
                },
            )
        });
        let entry = Spooled {
            tenant: spooled.tenant,
            blob: spooled.blob.clone(),
            priority: spooled.priority,
            options: spooled.options.clone(),
            recipients: recipients.collect(),
        };
        self.spool.insert(spooled.message, entry);

        let step = Step {
            tenant: spooled.tenant,
            command: None,
            appended: None,
        };
        self.trail.insert(first, step);
        self.archive(command, proposal.at);
        Ok(Outcome::Done)
    }

    pub(super) fn append(&mut self, command: &Append, proposal: &Proposal) -> Result<Outcome, Refusal> {
        let place = (command.message, Some(command.recipient), command.attempt);
        if let Some(step) = self
            .trail
            .get(&place)
            .filter(|step| step.tenant == command.tenant)
        {
            return step.appended.map(Outcome::Appended).ok_or("Stale");
        }
        let recipient = self.waiting(command.tenant, command.message, command.recipient)?;
        if recipient.attempts + 1 != command.attempt {
            return Err("Stale");
        }
        let blob = self.spool[&command.message].blob.clone();
        let message = Message {
            message: command.message,
            blob: blob.id,
            size: blob.octets + command.prefix.len() as u64,
            flags: command.flags.clone(),
            modseq: 0,
            changed: 0,
            internal_date: command.internal_date,
            saved: proposal.at,
            thread: command.thread,
            document: None,
            summary: MessageSummary {
                prefix: command.prefix.clone(),
                parsed: command.parsed,
                summary: command.summary.clone(),
            },
        };
        let key = MailboxKey::new(command.tenant, command.account, command.mailbox);
        let appended = self.add_message(&key, message)?;
        self.check_quotas(&key, true, true)?;
        let step = Step {
            tenant: command.tenant,
            command: None,
            appended: Some(appended),
        };
        self.trail.insert(place, step);
        self.done(command.message, command.recipient);
        Ok(Outcome::Appended(appended))
    }

    pub(super) fn deliver(&mut self, command: &Deliver, proposal: &Proposal) -> Result<Outcome, Refusal> {
        let &Deliver {
            tenant,
            account,
            message,
            recipient,
            attempt,
            ..
        } = command;
        if self.waiting(tenant, message, recipient)?.attempts + 1 != attempt {
            return Err("Stale");
        }
        for tracked in &command.tracked {
            let before = self
                .tracked
                .insert((tenant, tracked.name.clone()), tracked.expires);
            if tracked.is_new && before > Some(proposal.at) {
                return Err("Exists");
            }
        }
        for mailbox in command.new_mailboxes.iter().cloned() {
            self.create_mailbox(&CreateMailbox {
                tenant,
                account,
                mailbox,
                parent: None,
            })?;
        }
        let mut copies = Vec::new();
        for filing in &command.filings {
            self.file(command, filing, proposal, &mut copies)?;
        }
        for (accept, _) in &command.sent {
            self.accept(accept, proposal)?;
        }
        for (number, appended) in [(0, None), (attempt, copies.first().copied())] {
            self.trail.insert(
                (message, Some(recipient), number),
                Step {
                    tenant,
                    command: (number > 0 && appended.is_none()).then_some(proposal.id),
                    appended,
                },
            );
        }
        self.done(message, recipient);
        Ok(Outcome::Done)
    }

    fn file(
        &mut self,
        command: &Deliver,
        filing: &Filing,
        proposal: &Proposal,
        copies: &mut Vec<Appended>,
    ) -> Result<(), Refusal> {
        let edited = filing.edited.as_ref().map(|edited| &edited.sealed.blob);
        let blob = edited.unwrap_or(&self.spool[&command.message].blob).clone();
        self.blobs.insert(blob.id, (command.tenant, blob.clone()));
        let id = if copies.is_empty() {
            command.message
        } else {
            blob.id.id().into()
        };
        for (mailbox, flags) in &filing.mailboxes {
            let message = Message {
                message: id,
                blob: blob.id,
                size: blob.octets + filing.summary.prefix.len() as u64,
                flags: flags.clone(),
                modseq: 0,
                changed: 0,
                internal_date: filing.internal_date,
                saved: proposal.at,
                thread: filing.thread,
                document: None,
                summary: filing.summary.clone(),
            };
            let key = MailboxKey::new(command.tenant, command.account, *mailbox);
            copies.push(self.add_message(&key, message)?);
            self.check_quotas(&key, true, true)?;
        }
        Ok(())
    }

    pub(super) fn settle(&mut self, command: &Settle, proposal: &Proposal) -> Result<Outcome, Refusal> {
        let place = (command.message, Some(command.recipient), command.attempt);
        match self.trail.get(&place) {
            Some(step) if step.tenant != command.tenant => {}
            Some(step) if step.command == Some(proposal.id) => return Ok(Outcome::Done),
            Some(_) => return Err("Stale"),
            None => {}
        }
        let recipient = self.waiting(command.tenant, command.message, command.recipient)?;
        let attempts = recipient.attempts;
        if attempts + 1 != command.attempt {
            return Err("Stale");
        }
        if let Some(accept) = &command.accept {
            self.accept(accept, proposal)?;
        }
        let step = Step {
            tenant: command.tenant,
            command: Some(proposal.id),
            appended: None,
        };
        self.trail.insert(place, step);
        let state = match &command.settlement {
            Settlement::Delivered { .. } | Settlement::Bounced { .. } => {
                self.done(command.message, command.recipient);
                return Ok(Outcome::Done);
            }
            Settlement::Deferred { next_due, .. } => RecipientState::Due(*next_due),
            Settlement::Held { why } => RecipientState::Held {
                since: proposal.at,
                why: why.clone(),
            },
        };
        let spooled = self.spool.get_mut(&command.message).unwrap();
        let recipient = spooled.recipients.get_mut(&command.recipient).unwrap();
        if let Some(route) = &command.route {
            recipient.route = route.clone();
        }
        recipient.attempts += 1;
        recipient.state = state;
        Ok(Outcome::Done)
    }

    pub(super) fn remove(&mut self, command: &Remove) -> Result<Outcome, Refusal> {
        let spooled = self
            .spool
            .get(&command.message)
            .filter(|spooled| spooled.tenant == command.tenant);
        let spooled = spooled.ok_or("NoSuchMessage")?.clone();
        let listed: BTreeSet<_> = command.recipients.iter().copied().collect();
        if listed
            .iter()
            .any(|number| !spooled.recipients.contains_key(number))
        {
            return Err("NoSuchRecipient");
        }
        for number in listed {
            self.remove_recipient(command.message, number);
        }
        Ok(Outcome::Done)
    }

    pub(super) fn remove_recipient(&mut self, message: MessageId, number: RecipientNumber) {
        let spooled = &self.spool[&message];
        let place = (message, Some(number), spooled.recipients[&number].attempts + 1);
        let step = Step {
            tenant: spooled.tenant,
            command: None,
            appended: None,
        };
        self.trail.insert(place, step);
        self.done(message, number);
    }

    pub(super) fn waiting(
        &self,
        tenant: TenantId,
        message: MessageId,
        recipient: RecipientNumber,
    ) -> Result<&Recipient, Refusal> {
        let spooled = self
            .spool
            .get(&message)
            .filter(|spooled| spooled.tenant == tenant);
        spooled
            .ok_or("NoSuchMessage")?
            .recipients
            .get(&recipient)
            .ok_or("NoSuchRecipient")
    }

    pub(super) fn done(&mut self, message: MessageId, recipient: RecipientNumber) {
        let spooled = self.spool.get_mut(&message).unwrap();
        spooled.recipients.remove(&recipient);
        if spooled.recipients.is_empty() {
            self.spool.remove(&message);
        }
    }
}
