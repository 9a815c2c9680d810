//! The command on submissions and snoozes.
//!
//! The queue takes a due message without writing anything, so cancelling could not be atomic against it. A held submission is
//! therefore accepted with the due time [`ON_RELEASE`](crate::record::spool::ON_RELEASE), and becomes due only by [`OutboxChange::Release`].
//!
//! Submitting only when the time has come would refuse a message after its user has gone, and hide it from operators.

use message::{
    id::{AccountId, MailboxId, MessageId, TenantId},
    mailbox::{FlagChange, Flags, Keyword, Rights, SystemFlags, Uid},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    ChangeFlags, CopyMessages, Expunge, Remove,
    events::{announce, schedule},
    require_account,
};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, bounded},
    key::{
        Key,
        mailbox::MailboxKey,
        outbox::{OUTBOXES, PREFERENCES, SENDER_IDENTITIES, SUBMITTED_ENVELOPES},
        spool::{DueKey, message as message_key, recipient as recipient_key},
    },
    record::{
        mailbox::MailboxMessage,
        outbox::{
            MAX_HELD, MAX_SNOOZES, MAX_SUBMISSIONS, Outbox, Snooze, SubmittedEnvelope, SubmittedMail,
            UndoStatus,
        },
        spool::{RecipientNumber, RecipientState, Route, SpoolMessage, SpoolRecipient},
    },
};

const TOO_LATE: Rejected = Rejected::Stale("the message has been released");

/// Changes the submissions or snoozes of an account, and moves their messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeOutbox {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account.
    pub account: AccountId,
    /// The change.
    pub change: OutboxChange,
}

/// Moves an email from all its places, of which the first must still exist, into one mailbox.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EmailMove {
    /// Its places.
    pub from: Vec<(MailboxId, Uid)>,
    /// The mailbox.
    pub to: MailboxId,
}

/// A change of an [`Outbox`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum OutboxChange {
    /// Records a message that the same batch accepts.
    Submit {
        /// Its record; revisions and place are set here.
        submission: SubmittedMail,
        /// Its envelope.
        envelope: SubmittedEnvelope,
        /// Where the draft goes, and whether it waits there.
        draft: Option<(EmailMove, bool)>,
        /// The revision that the client has seen, if it must still be the last.
        revision: Option<u64>,
    },
    /// Makes a held message due, and moves a scheduled email to this mailbox. Cancels it if that is gone or marked `\Deleted`.
    Release(MessageId, Option<MailboxId>),
    /// Removes a held message from the spool, and makes its email a draft again. `Stale` if the queue may have taken it.
    Cancel(MessageId, Option<EmailMove>),
    /// Sets [`SubmittedMail::steps`].
    Progress(MessageId, Option<u32>),
    /// Forgets a submission that is not held.
    Expire(MessageId),
    /// Snoozes the email with this id.
    Snooze(MessageId, EmailMove, Timestamp),
    /// Ends the snooze of the message at this place, and moves it to this mailbox, unread and with `$new`.
    Wake((MailboxId, Uid), Option<MailboxId>),
    /// Changes nothing, but tells of other changes in the same batch.
    Notify,
}

impl ChangeOutbox {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let (tenant, account) = (self.tenant, self.account);
        require_account(tenant, account, tx)?;
        let key = OUTBOXES.named(tenant, &account.to_string());
        let mut outbox: Outbox = tx.find(&key)?.unwrap_or_default();
        self.change(&mut outbox, tx)?;
        let finished = outbox
            .submissions
            .iter()
            .filter(|it| it.status != UndoStatus::Pending);
        let surplus = finished.rev().skip(MAX_SUBMISSIONS);
        for message in Vec::from_iter(surplus.map(|it| it.message)) {
            self.expire(&mut outbox, message, tx);
        }
        tx.put(key, &outbox)?;
        tx.notify(Change::Outbox { tenant, account });
        Ok(Outcome::Done)
    }

    fn change(&self, outbox: &mut Outbox, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        match &self.change {
            OutboxChange::Submit {
                submission,
                envelope,
                draft,
                revision,
            } => {
                if revision.is_some_and(|revision| revision != outbox.revision) {
                    return Err(Rejected::Stale("the submissions have changed"));
                }
                tx.put(
                    envelope_key(self.tenant, self.account, submission.message),
                    envelope,
                )?;
                self.submit(outbox, submission.clone(), draft.as_ref(), tx)?;
            }
            OutboxChange::Release(message, sent) => self.release(held(outbox, *message)?, *sent, tx)?,
            OutboxChange::Cancel(message, draft) => {
                let submission = held(outbox, *message)?;
                self.cancel(submission, "canceled by its sender", tx)?;
                if submission.status != UndoStatus::Canceled {
                    return Err(TOO_LATE);
                }
                if let Some(draft) = draft {
                    let place = self.move_email(draft, tx)?;
                    self.flag(place, FlagChange::Add(Flags::new(SystemFlags::DRAFT, [])), tx)?;
                }
            }
            OutboxChange::Progress(message, steps) => changed(outbox, *message)?.steps = *steps,
            OutboxChange::Expire(message) => self.expire(outbox, *message, tx),
            OutboxChange::Snooze(email, moved, until) => {
                outbox.snoozes.retain(|snooze| snooze.email != *email);
                outbox.snoozes.push(Snooze {
                    email: *email,
                    place: self.move_email(moved, tx)?,
                    until: *until,
                });
                bounded("snoozed messages", outbox.snoozes.len(), MAX_SNOOZES)?;
            }
            OutboxChange::Wake(place, inbox) => {
                outbox.snoozes.retain(|snooze| snooze.place != *place);
                if let Some(to) = inbox.filter(|_| matches!(self.is_kept(*place, tx), Ok(true))) {
                    let from = vec![*place];
                    let place = self.move_email(&EmailMove { from, to }, tx)?;
                    self.flag(place, FlagChange::Remove(Flags::new(SystemFlags::SEEN, [])), tx)?;
                    let new = Flags::new(SystemFlags::default(), Keyword::new("$new").ok());
                    // The mailbox or the message may have all the keywords that it can have.
                    match self.flag(place, FlagChange::Add(new), tx) {
                        Ok(()) | Err(Rejected::TooLarge { .. }) => {}
                        Err(why) => return Err(why),
                    }
                }
            }
            OutboxChange::Notify => {}
        }
        Ok(())
    }

    fn submit(
        &self,
        outbox: &mut Outbox,
        mut submission: SubmittedMail,
        draft: Option<&(EmailMove, bool)>,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        if let Some((draft, is_scheduled)) = draft {
            // Of two requests for one draft, the second does not find it here.
            let place = self.move_email(draft, tx)?;
            self.flag(place, FlagChange::Remove(Flags::new(SystemFlags::DRAFT, [])), tx)?;
            self.flag(place, FlagChange::Add(Flags::new(SystemFlags::SEEN, [])), tx)?;
            submission.scheduled = is_scheduled.then_some(place);
        }
        outbox.revision += 1;
        (submission.created, submission.modified) = (outbox.revision, outbox.revision);
        outbox.submissions.push(submission);
        let held = outbox
            .submissions
            .iter()
            .filter(|it| it.status == UndoStatus::Pending);
        bounded("scheduled messages", held.count(), MAX_HELD)
    }

    fn release(
        &self,
        submission: &mut SubmittedMail,
        sent: Option<MailboxId>,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        if let Some(place) = submission.scheduled {
            if !self.is_kept(place, tx)? {
                return self.cancel(
                    submission,
                    "its sender has deleted it from the mailbox Scheduled",
                    tx,
                );
            }
            if let Some(to) = sent {
                let from = vec![place];
                self.move_email(&EmailMove { from, to }, tx)?;
            }
        }
        (submission.status, submission.scheduled) = (UndoStatus::Final, None);
        let (tenant, id) = (self.tenant, submission.message);
        let Some((message, mut recipients)) = self.spooled(id, tx)? else {
            return Ok(());
        };
        // An administrator may have held or released the others.
        recipients.retain(|(_, it)| it.awaits_release());
        let to = recipients.iter().map(|(_, it)| (&it.address, &it.route));
        announce(tenant, id, to, false, tx)?;
        for (number, mut recipient) in recipients {
            let Some(mut due) = DueKey::of(id, number, message.priority, &recipient) else {
                continue;
            };
            tx.delete(due.key(tenant));
            (due.due, recipient.state) = (tx.at, RecipientState::Due(tx.at));
            tx.put(recipient_key(tenant, id, number), &recipient)?;
            schedule(tenant, due, tx)?;
        }
        Ok(())
    }

    /// Removes what is in the spool. That is "canceled" only if no recipient has ever been due.
    fn cancel(
        &self,
        submission: &mut SubmittedMail,
        why: &str,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        (submission.status, submission.scheduled) = (UndoStatus::Final, None);
        let Some((_, mut recipients)) = self.spooled(submission.message, tx)? else {
            return Ok(());
        };
        let key = envelope_key(self.tenant, self.account, submission.message);
        let count = tx
            .find_undamaged(&key)?
            .map_or(0, |it: SubmittedEnvelope| it.named.len());
        // Webhooks get their events anyway, and an archive its copy.
        recipients.retain(|(_, it)| !matches!(it.route, Route::Webhook(_) | Route::Archive(_)));
        // Each hold and release counts as an attempt, so a recipient that is held after one has never been due.
        let was_never_due = |it: &SpoolRecipient| {
            it.awaits_release() || (matches!(it.state, RecipientState::Held { .. }) && it.attempts == 1)
        };
        if count > 0 && recipients.iter().filter(|(_, it)| was_never_due(it)).count() == count {
            (submission.status, submission.steps) = (UndoStatus::Canceled, None);
        }
        let remove = Remove {
            tenant: self.tenant,
            message: submission.message,
            recipients: recipients.into_iter().map(|(number, _)| number).collect(),
            why: why.to_owned(),
            actor: String::new(),
        };
        remove.apply(tx).map(drop)
    }

    /// A message in the spool, and its pending recipients. A damaged one must not hold back the others.
    fn spooled(
        &self,
        id: MessageId,
        tx: &Transaction<'_>,
    ) -> Result<Option<(SpoolMessage, Recipients)>, Rejected> {
        let Some(message) = tx.find_undamaged::<SpoolMessage>(&message_key(self.tenant, id))? else {
            return Ok(None);
        };
        let mut recipients = Vec::new();
        for number in (0..message.recipients).map(RecipientNumber::new) {
            let recipient = tx.find_undamaged(&recipient_key(self.tenant, id, number))?;
            recipients.extend(recipient.map(|recipient| (number, recipient)));
        }
        Ok(Some((message, recipients)))
    }

    fn expire(&self, outbox: &mut Outbox, message: MessageId, tx: &mut Transaction<'_>) {
        let is_it = |it: &mut SubmittedMail| it.message == message && it.status != UndoStatus::Pending;
        if outbox.submissions.extract_if(.., is_it).count() == 0 {
            return;
        }
        tx.delete(envelope_key(self.tenant, self.account, message));
        outbox.revision += 1;
        outbox.expired.push((message, outbox.revision));
        if outbox.expired.len() > MAX_SUBMISSIONS {
            outbox.oldest_revision = outbox.expired.remove(0).1;
        }
    }

    const fn key(&self, mailbox: MailboxId) -> MailboxKey {
        let Self { tenant, account, .. } = *self;
        MailboxKey {
            tenant,
            account,
            mailbox,
        }
    }

    /// Whether a message is there, and not marked `\Deleted`. Those of a deleted mailbox are removed later than its state.
    fn is_kept(&self, (mailbox, uid): (MailboxId, Uid), tx: &Transaction<'_>) -> Result<bool, Rejected> {
        let row: Option<MailboxMessage> = tx.find(&self.key(mailbox).message(uid))?;
        Ok(row.is_some_and(|row| !row.flags.system.deleted()) && tx.exists(&self.key(mailbox).state())?)
    }

    fn move_email(&self, moved: &EmailMove, tx: &mut Transaction<'_>) -> Result<(MailboxId, Uid), Rejected> {
        let gone = || Rejected::Stale("the message was moved at the same time");
        let (&(mailbox, uid), others) = moved.from.split_first().ok_or_else(gone)?;
        let copy = CopyMessages {
            from: self.key(mailbox),
            to: self.key(moved.to),
            uids: vec![uid],
            remove: true,
            rights: Rights::ALL,
        };
        let Outcome::Copied(copied) = copy.apply(tx)? else {
            return Err(gone());
        };
        for &(mailbox, uid) in others {
            let expunge = Expunge {
                mailbox: self.key(mailbox),
                uids: vec![uid],
                only_deleted: false,
            };
            expunge.for_good(tx)?;
        }
        Ok((moved.to, copied.uids.first().ok_or_else(gone)?.1))
    }

    fn flag(
        &self,
        place: (MailboxId, Uid),
        change: FlagChange,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        let command = ChangeFlags {
            mailbox: self.key(place.0),
            uids: vec![place.1],
            change,
            unchanged_since: None,
        };
        command.apply(tx).map(drop)
    }
}

type Recipients = Vec<(RecipientNumber, SpoolRecipient)>;

fn envelope_key(tenant: TenantId, account: AccountId, message: MessageId) -> Key {
    SUBMITTED_ENVELOPES.named(tenant, &format!("{account}/{message}"))
}

/// A submission that is about to be changed.
fn changed(outbox: &mut Outbox, message: MessageId) -> Result<&mut SubmittedMail, Rejected> {
    let found = outbox.submissions.iter_mut().find(|it| it.message == message);
    let submission = found.ok_or(Rejected::Stale("the submission has expired"))?;
    outbox.revision += 1;
    submission.modified = outbox.revision;
    Ok(submission)
}

fn held(outbox: &mut Outbox, message: MessageId) -> Result<&mut SubmittedMail, Rejected> {
    let submission = changed(outbox, message)?;
    (submission.status == UndoStatus::Pending)
        .then_some(submission)
        .ok_or(TOO_LATE)
}

/// Deletes the records of an account, and cancels what it has scheduled.
pub(super) fn delete_all(
    tenant: TenantId,
    account: AccountId,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let (name, change) = (account.to_string(), OutboxChange::Notify);
    let command = ChangeOutbox {
        tenant,
        account,
        change,
    };
    let outbox: Outbox = tx
        .find_undamaged(&OUTBOXES.named(tenant, &name))?
        .unwrap_or_default();
    for mut submission in outbox.submissions {
        if submission.status == UndoStatus::Pending {
            command.cancel(&mut submission, "the account of its sender was deleted", tx)?;
        }
        tx.delete(envelope_key(tenant, account, submission.message));
    }
    tx.delete(OUTBOXES.named(tenant, &name));
    tx.delete(SENDER_IDENTITIES.named(tenant, &name));
    tx.delete(PREFERENCES.named(tenant, &name));
    Ok(())
}
