//! Submissions and snoozed messages in the model.

use message::{
    id::{MailboxId, MessageId},
    mailbox::{Flags, Keyword, Rights, SystemFlags, Uid},
    time::Timestamp,
};
use store::{
    apply::{Change, Outcome},
    command::*,
    key::mailbox::MailboxKey,
    record::{
        outbox::{Outbox, Snooze, SubmittedMail, UndoStatus},
        spool::{ON_RELEASE, RecipientState, Route},
    },
};

use super::{Model, Owner, Refusal};

type Place = (MailboxId, Uid);

impl Model {
    pub(super) fn change_outbox(
        &mut self,
        command: &ChangeOutbox,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        let &ChangeOutbox { tenant, account, .. } = command;
        let mut outbox = self.account(tenant, account)?.outbox.take().unwrap_or_default();

        let mut sender = Sender {
            model: self,
            owner: (tenant, account),
            at,
        };
        sender.change(&mut outbox, &command.change)?;

        self.account(tenant, account)?.outbox = Some(outbox);
        self.announced.push(Change::Outbox { tenant, account });
        Ok(Outcome::Done)
    }

    /// Takes a submission out of the spool. It counts as canceled only if nobody can have got it.
    pub(super) fn withdraw(&mut self, owner: Owner, submission: &mut SubmittedMail) {
        let message = submission.message;
        let recipients = self.spool.get(&message).map(|spooled| spooled.recipients.clone());

        let mut never_due = 0;
        for (number, recipient) in recipients.unwrap_or_default() {
            if matches!(recipient.route, Route::Archive(_) | Route::Webhook(_)) {
                continue;
            }
            never_due += usize::from(match recipient.state {
                RecipientState::Due(due) => due == ON_RELEASE,
                RecipientState::Held { .. } => recipient.attempts == 1,
            });
            self.remove_recipient(message, number);
        }

        if never_due > 0 && never_due == self.accounts[&owner].envelopes[&message].named.len() {
            submission.status = UndoStatus::Canceled;
            submission.steps = None;
        }
    }
}

/// The model as one account changes it at one time.
struct Sender<'m> {
    model: &'m mut Model,
    owner: Owner,
    at: Timestamp,
}

impl Sender<'_> {
    fn change(&mut self, outbox: &mut Outbox, change: &OutboxChange) -> Result<(), Refusal> {
        let envelopes = &mut self.model.accounts.get_mut(&self.owner).unwrap().envelopes;
        match change {
            OutboxChange::Submit {
                submission,
                envelope,
                draft,
                revision,
            } => {
                if revision.is_some_and(|seen| seen != outbox.revision) {
                    return Err("Stale");
                }
                envelopes.insert(submission.message, envelope.clone());
                self.submit(outbox, submission.clone(), draft.as_ref())?;
            }
            OutboxChange::Release(message, sent) => self.release(end_hold(outbox, *message)?, *sent)?,
            OutboxChange::Cancel(message, draft) => {
                self.cancel(end_hold(outbox, *message)?, draft.as_ref())?
            }
            OutboxChange::Progress(message, steps) => revise(outbox, *message)?.steps = *steps,
            OutboxChange::Expire(message) => {
                let before = outbox.submissions.len();
                outbox
                    .submissions
                    .retain(|it| it.message != *message || it.status == UndoStatus::Pending);
                if outbox.submissions.len() < before {
                    envelopes.remove(message);
                    outbox.revision += 1;
                    outbox.expired.push((*message, outbox.revision));
                }
            }
            OutboxChange::Snooze(email, moved, until) => {
                let place = self.gather(&moved.from, moved.to)?;
                outbox.snoozes.retain(|snooze| snooze.email != *email);
                outbox.snoozes.push(Snooze {
                    email: *email,
                    place,
                    until: *until,
                });
            }
            OutboxChange::Wake(place, inbox) => {
                outbox.snoozes.retain(|snooze| snooze.place != *place);
                if let Some(inbox) = inbox
                    && self.has(*place)
                {
                    self.wake(*place, *inbox)?;
                }
            }
            OutboxChange::Notify => {}
        }
        Ok(())
    }

    fn submit(
        &mut self,
        outbox: &mut Outbox,
        mut submission: SubmittedMail,
        draft: Option<&(EmailMove, bool)>,
    ) -> Result<(), Refusal> {
        if let Some((moved, waits)) = draft {
            let place = self.gather(&moved.from, moved.to)?;
            self.flag(place, FlagChange::Remove(Flags::new(SystemFlags::DRAFT, [])));
            self.flag(place, FlagChange::Add(Flags::new(SystemFlags::SEEN, [])));
            submission.scheduled = waits.then_some(place);
        }

        outbox.revision += 1;
        submission.created = outbox.revision;
        submission.modified = outbox.revision;
        outbox.submissions.push(submission);
        Ok(())
    }

    fn release(&mut self, submission: &mut SubmittedMail, sent: Option<MailboxId>) -> Result<(), Refusal> {
        if let Some(place) = submission.scheduled.take() {
            if !self.has(place) {
                self.model.withdraw(self.owner, submission);
                return Ok(());
            }
            if let Some(sent) = sent {
                self.gather(&[place], sent)?;
            }
        }

        if let Some(spooled) = self.model.spool.get_mut(&submission.message) {
            for recipient in spooled.recipients.values_mut() {
                if recipient.state == RecipientState::Due(ON_RELEASE) {
                    recipient.state = RecipientState::Due(self.at);
                }
            }
        }
        Ok(())
    }

    fn cancel(&mut self, submission: &mut SubmittedMail, draft: Option<&EmailMove>) -> Result<(), Refusal> {
        submission.scheduled = None;
        self.model.withdraw(self.owner, submission);
        if submission.status != UndoStatus::Canceled {
            return Err("Stale");
        }

        if let Some(moved) = draft {
            let place = self.gather(&moved.from, moved.to)?;
            self.flag(place, FlagChange::Add(Flags::new(SystemFlags::DRAFT, [])));
        }
        Ok(())
    }

    fn wake(&mut self, place: Place, inbox: MailboxId) -> Result<(), Refusal> {
        let place = self.gather(&[place], inbox)?;
        let new = Keyword::new("$new").unwrap();
        self.flag(place, FlagChange::Remove(Flags::new(SystemFlags::SEEN, [])));
        self.flag(place, FlagChange::Add(Flags::new(SystemFlags::NONE, [new])));
        Ok(())
    }

    /// Moves an email from its first place into a mailbox, and deletes it in the others.
    fn gather(&mut self, places: &[Place], to: MailboxId) -> Result<Place, Refusal> {
        let &(from, uid) = places.first().ok_or("Stale")?;
        let moving = CopyMessages {
            from: self.key(from),
            to: self.key(to),
            uids: vec![uid],
            remove: true,
            rights: Rights::ALL,
        };
        let moved = self.model.copy(&moving, self.at)?;
        for &(mailbox, uid) in &places[1..] {
            self.model.take(self.key(mailbox), vec![uid], self.at)?;
        }

        let &(_, uid) = moved.uids.first().ok_or("Stale")?;
        Ok((to, uid))
    }

    fn flag(&mut self, (mailbox, uid): Place, change: FlagChange) {
        let command = ChangeFlags {
            mailbox: self.key(mailbox),
            uids: vec![uid],
            change,
            unchanged_since: None,
        };
        self.model.change_flags(&command, None, self.at).unwrap();
    }

    fn has(&self, (mailbox, uid): Place) -> bool {
        self.model.has_undeleted(&self.key(mailbox), uid)
    }

    fn key(&self, mailbox: MailboxId) -> MailboxKey {
        let (tenant, account) = self.owner;
        MailboxKey::new(tenant, account, mailbox)
    }
}

/// Gives a submission the next revision.
fn revise(outbox: &mut Outbox, message: MessageId) -> Result<&mut SubmittedMail, Refusal> {
    let submission = outbox
        .submissions
        .iter_mut()
        .find(|it| it.message == message)
        .ok_or("Stale")?;
    outbox.revision += 1;
    submission.modified = outbox.revision;
    Ok(submission)
}

fn end_hold(outbox: &mut Outbox, message: MessageId) -> Result<&mut SubmittedMail, Refusal> {
    let submission = revise(outbox, message)?;
    if submission.status != UndoStatus::Pending {
        return Err("Stale");
    }
    submission.status = UndoStatus::Final;
    Ok(submission)
}
