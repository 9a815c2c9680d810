//! The command for JMAP email submissions and snoozed messages.
//!
//! The queue starts to deliver a due message without writing to the store, so a cancellation could not tell whether a delivery
//! has begun. Therefore a message that is scheduled for later sending is queued with the special due time
//! [`ON_RELEASE`](crate::record::spool::ON_RELEASE), and becomes due only through the command [`OutboxChange::Release`].
//!
//! The message enters the mail queue at once. If it were submitted only at its send time, it could be refused when the user is no
//! longer there to notice, and administrators would not see it until then.

use message::{
    id::{AccountId, MailboxId, MessageId, TenantId},
    mailbox::{FlagChange, Flags, Keyword, Rights, SystemFlags, Uid},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    ChangeFlags, CopyMessages, Expunge, Remove,
    events::{publish_received_for, schedule_delivery},
    require_account,
};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit},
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

const ALREADY_RELEASED: Rejected = Rejected::Stale("the message has been released");

/// Changes an account's outbox, which lists its JMAP email submissions and snoozed messages, and moves the affected messages
/// between mailboxes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeOutbox {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account whose outbox changes.
    pub account: AccountId,
    /// The change to make to one email submission or snoozed message.
    pub change: OutboxChange,
}

/// Moves an email from all mailboxes that contain it into one mailbox.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EmailMove {
    /// The mailbox and UID of each copy of the email. The first copy must still exist and is moved; the others are expunged.
    pub from: Vec<(MailboxId, Uid)>,
    /// The destination mailbox.
    pub to: MailboxId,
}

/// A change of an [`Outbox`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum OutboxChange {
    /// Records a JMAP email submission. Another command in the same batch adds the submitted message to the mail queue.
    Submit {
        /// The submission's record. The command sets `created`, `modified` and `scheduled`.
        submission: SubmittedMail,
        /// The SMTP envelope of the submission, as JMAP shows it.
        envelope: SubmittedEnvelope,
        /// Where to move the draft after the submission, if anywhere. The flag is true if the email waits in that mailbox until
        /// its scheduled send time.
        draft: Option<(EmailMove, bool)>,
        /// The revision (change counter) of the outbox that the client has seen. If given, the command is rejected as `Stale`
        /// unless the outbox still has this revision.
        revision: Option<u64>,
    },
    /// Starts the delivery of a message whose scheduled send time has come, and moves the user's copy from the mailbox where it
    /// waits to the given mailbox. If that copy is gone or marked `\Deleted`, the submission is canceled instead.
    Release(MessageId, Option<MailboxId>),
    /// Removes a scheduled message from the spool, and makes its email a draft again. `Stale` if the queue may have begun to
    /// deliver it.
    Cancel(MessageId, Option<EmailMove>),
    /// Records the current number of entries in a submitted message's delivery history, in [`SubmittedMail::steps`]. This marks
    /// the submission as changed, so that JMAP clients fetch its new delivery status.
    Progress(MessageId, Option<u32>),
    /// Removes the record of a submission, unless the message still waits for its scheduled send time.
    Expire(MessageId),
    /// Snoozes the email with this id: moves it away until the given time.
    Snooze(MessageId, EmailMove, Timestamp),
    /// Ends the snooze of the message with this mailbox and UID, and moves it to the given mailbox, unread and with the keyword
    /// `$new`.
    Wake((MailboxId, Uid), Option<MailboxId>),
    /// Changes nothing in the outbox, but publishes an outbox notification on the change feed, to announce what other commands in
    /// the same batch have changed.
    Notify,
}

impl ChangeOutbox {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let tenant = self.tenant;
        let account = self.account;
        require_account(tenant, account, tx)?;

        let key = OUTBOXES.named(tenant, &account.to_string());
        let mut outbox: Outbox = tx.find(&key)?.unwrap_or_default();
        self.apply_change(&mut outbox, tx)?;

        // Limit the outbox's list of submissions: of those that are no longer pending, keep only the newest `MAX_SUBMISSIONS`.
        let finished = outbox
            .submissions
            .iter()
            .filter(|submission| submission.status != UndoStatus::Pending);
        let surplus: Vec<_> = finished
            .rev()
            .skip(MAX_SUBMISSIONS)
            .map(|submission| submission.message)
            .collect();
        for message in surplus {
            self.expire_submission(&mut outbox, message, tx);
        }

        tx.put(key, &outbox)?;
        tx.notify(Change::Outbox { tenant, account });
        Ok(Outcome::Done)
    }

    fn apply_change(&self, outbox: &mut Outbox, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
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
            OutboxChange::Release(message, sent) => {
                self.release_scheduled_message(edit_pending_submission(outbox, *message)?, *sent, tx)?
            }
            OutboxChange::Cancel(message, draft) => {
                let submission = edit_pending_submission(outbox, *message)?;
                self.cancel(submission, "canceled by its sender", tx)?;
                if submission.status != UndoStatus::Canceled {
                    return Err(ALREADY_RELEASED);
                }
                if let Some(draft) = draft {
                    let place = self.move_email(draft, tx)?;
                    self.change_flags(place, FlagChange::Add(Flags::new(SystemFlags::DRAFT, [])), tx)?;
                }
            }
            OutboxChange::Progress(message, steps) => edit_submission(outbox, *message)?.steps = *steps,
            OutboxChange::Expire(message) => self.expire_submission(outbox, *message, tx),
            OutboxChange::Snooze(email, moved, until) => {
                outbox.snoozes.retain(|snooze| snooze.email != *email);
                outbox.snoozes.push(Snooze {
                    email: *email,
                    place: self.move_email(moved, tx)?,
                    until: *until,
                });
                check_limit("snoozed messages", outbox.snoozes.len(), MAX_SNOOZES)?;
            }
            OutboxChange::Wake(place, inbox) => {
                outbox.snoozes.retain(|snooze| snooze.place != *place);
                if let Some(to) = inbox.filter(|_| matches!(self.is_present(*place, tx), Ok(true))) {
                    self.return_snoozed(*place, to, tx)?;
                }
            }
            OutboxChange::Notify => {}
        }
        Ok(())
    }

    /// Moves a snoozed message to the mailbox `to`, marks it as unread, and adds the keyword `$new`.
    fn return_snoozed(
        &self,
        place: (MailboxId, Uid),
        to: MailboxId,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        let from = vec![place];
        let place = self.move_email(&EmailMove { from, to }, tx)?;
        self.change_flags(place, FlagChange::Remove(Flags::new(SystemFlags::SEEN, [])), tx)?;

        // Add the keyword `$new`, unless the mailbox or the message has reached its limit of keywords.
        let new = Flags::new(SystemFlags::default(), Keyword::new("$new").ok());
        match self.change_flags(place, FlagChange::Add(new), tx) {
            Ok(()) | Err(Rejected::TooLarge { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn submit(
        &self,
        outbox: &mut Outbox,
        mut submission: SubmittedMail,
        draft: Option<&(EmailMove, bool)>,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        if let Some((draft, is_scheduled)) = draft {
            // If two requests submit the same draft, the move fails for the second one, so the draft is sent only once.
            let place = self.move_email(draft, tx)?;
            self.change_flags(place, FlagChange::Remove(Flags::new(SystemFlags::DRAFT, [])), tx)?;
            self.change_flags(place, FlagChange::Add(Flags::new(SystemFlags::SEEN, [])), tx)?;
            submission.scheduled = is_scheduled.then_some(place);
        }

        outbox.revision += 1;
        submission.created = outbox.revision;
        submission.modified = outbox.revision;
        outbox.submissions.push(submission);

        let held = outbox
            .submissions
            .iter()
            .filter(|submission| submission.status == UndoStatus::Pending);
        check_limit("scheduled messages", held.count(), MAX_HELD)
    }

    fn release_scheduled_message(
        &self,
        submission: &mut SubmittedMail,
        sent: Option<MailboxId>,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        if let Some(place) = submission.scheduled {
            if !self.is_present(place, tx)? {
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
        submission.status = UndoStatus::Final;
        submission.scheduled = None;

        let tenant = self.tenant;
        let id = submission.message;

        let Some((message, mut recipients)) = self.read_spooled(id, tx)? else {
            return Ok(());
        };
        // Start the delivery only to recipients that still wait for the scheduled send time. An administrator may have held or
        // released the other recipients.
        recipients.retain(|(_, recipient)| recipient.awaits_release());
        let to = recipients
            .iter()
            .map(|(_, recipient)| (&recipient.address, &recipient.route));
        publish_received_for(tenant, id, to, false, tx)?;

        for (number, mut recipient) in recipients {
            let Some(mut due) = DueKey::for_recipient(id, number, message.priority, &recipient) else {
                continue;
            };
            tx.delete(due.key(tenant));
            due.due = tx.at;
            recipient.state = RecipientState::Due(tx.at);
            tx.put(recipient_key(tenant, id, number), &recipient)?;
            schedule_delivery(tenant, due, tx)?;
        }
        Ok(())
    }

    /// Removes the submission's remaining recipients from the spool. The status becomes `Canceled` only if no delivery can have
    /// begun, and `Final` otherwise.
    fn cancel(
        &self,
        submission: &mut SubmittedMail,
        reason: &str,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        submission.status = UndoStatus::Final;
        submission.scheduled = None;
        let Some((_, mut recipients)) = self.read_spooled(submission.message, tx)? else {
            return Ok(());
        };

        let key = envelope_key(self.tenant, self.account, submission.message);
        let envelope: Option<SubmittedEnvelope> = tx.find_undamaged(&key)?;
        let submitted_count = envelope.map_or(0, |envelope| envelope.named.len());

        // Cancel only the real recipients. The other entries in the queue stay, so that webhooks get their events, and an
        // external archive its copy, even for a canceled message.
        recipients.retain(|(_, recipient)| !matches!(recipient.route, Route::Webhook(_) | Route::Archive(_)));
        let never_due = recipients
            .iter()
            .filter(|(_, recipient)| was_never_due(recipient));
        if submitted_count > 0 && never_due.count() == submitted_count {
            submission.status = UndoStatus::Canceled;
            submission.steps = None;
        }

        let remove = Remove {
            tenant: self.tenant,
            message: submission.message,
            recipients: recipients.into_iter().map(|(number, _)| number).collect(),
            why: reason.to_owned(),
            actor: String::new(),
        };
        remove.apply(tx).map(drop)
    }

    /// Reads a message in the spool and its pending recipients. Damaged recipients are left out, so that they do not block the
    /// others.
    fn read_spooled(
        &self,
        id: MessageId,
        tx: &Transaction<'_>,
    ) -> Result<Option<(SpoolMessage, Recipients)>, Rejected> {
        let Some(message) = tx.find_undamaged::<SpoolMessage>(&message_key(self.tenant, id))? else {
            return Ok(None);
        };

        let mut recipients = Vec::new();
        for number in (0..message.recipients).map(RecipientNumber::new) {
            if let Some(recipient) = tx.find_undamaged(&recipient_key(self.tenant, id, number))? {
                recipients.push((number, recipient));
            }
        }
        Ok(Some((message, recipients)))
    }

    fn expire_submission(&self, outbox: &mut Outbox, message: MessageId, tx: &mut Transaction<'_>) {
        let is_expired = |submission: &mut SubmittedMail| {
            submission.message == message && submission.status != UndoStatus::Pending
        };
        if outbox.submissions.extract_if(.., is_expired).count() == 0 {
            return;
        }

        tx.delete(envelope_key(self.tenant, self.account, message));
        outbox.revision += 1;
        outbox.expired.push((message, outbox.revision));
        if outbox.expired.len() > MAX_SUBMISSIONS {
            outbox.oldest_revision = outbox.expired.remove(0).1;
        }
    }

    const fn mailbox_key(&self, mailbox: MailboxId) -> MailboxKey {
        MailboxKey::new(self.tenant, self.account, mailbox)
    }

    /// Whether a message exists and is not marked `\Deleted`. The mailbox is checked too, because the messages of a deleted
    /// mailbox are removed later than its state record.
    fn is_present(&self, (mailbox, uid): (MailboxId, Uid), tx: &Transaction<'_>) -> Result<bool, Rejected> {
        let row: Option<MailboxMessage> = tx.find(&self.mailbox_key(mailbox).message(uid))?;
        Ok(row.is_some_and(|row| !row.flags.system.deleted())
            && tx.exists(&self.mailbox_key(mailbox).state())?)
    }

    fn move_email(&self, moved: &EmailMove, tx: &mut Transaction<'_>) -> Result<(MailboxId, Uid), Rejected> {
        let gone = || Rejected::Stale("the message was moved at the same time");
        let (&(mailbox, uid), others) = moved.from.split_first().ok_or_else(gone)?;

        let copy = CopyMessages {
            from: self.mailbox_key(mailbox),
            to: self.mailbox_key(moved.to),
            uids: vec![uid],
            remove: true,
            rights: Rights::ALL,
        };
        let Outcome::Copied(copied) = copy.apply(tx)? else {
            return Err(gone());
        };

        for &(mailbox, uid) in others {
            let expunge = Expunge {
                mailbox: self.mailbox_key(mailbox),
                uids: vec![uid],
                only_deleted: false,
            };
            expunge.apply_permanently(tx)?;
        }
        Ok((moved.to, copied.uids.first().ok_or_else(gone)?.1))
    }

    fn change_flags(
        &self,
        place: (MailboxId, Uid),
        change: FlagChange,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        let command = ChangeFlags {
            mailbox: self.mailbox_key(place.0),
            uids: vec![place.1],
            change,
            unchanged_since: None,
        };
        command.apply(tx).map(drop)
    }
}

type Recipients = Vec<(RecipientNumber, SpoolRecipient)>;

/// Whether the queue cannot have started a delivery to this recipient of a scheduled message. That is so if the recipient still
/// waits for the send time, or went straight from waiting to being on hold. Putting on hold and releasing each count as an
/// attempt, so the second case shows as a held recipient with exactly one attempt.
fn was_never_due(recipient: &SpoolRecipient) -> bool {
    let is_held = matches!(recipient.state, RecipientState::Held { .. });
    recipient.awaits_release() || (is_held && recipient.attempts == 1)
}

fn envelope_key(tenant: TenantId, account: AccountId, message: MessageId) -> Key {
    SUBMITTED_ENVELOPES.named(tenant, &format!("{account}/{message}"))
}

/// Returns the submission record of a message so that the caller can change it. Raises the outbox's revision, and marks the
/// submission as modified in that revision.
fn edit_submission(outbox: &mut Outbox, message: MessageId) -> Result<&mut SubmittedMail, Rejected> {
    let found = outbox
        .submissions
        .iter_mut()
        .find(|submission| submission.message == message);
    let submission = found.ok_or(Rejected::Stale("the submission has expired"))?;
    outbox.revision += 1;
    submission.modified = outbox.revision;
    Ok(submission)
}

fn edit_pending_submission(outbox: &mut Outbox, message: MessageId) -> Result<&mut SubmittedMail, Rejected> {
    let submission = edit_submission(outbox, message)?;
    if submission.status != UndoStatus::Pending {
        return Err(ALREADY_RELEASED);
    }
    Ok(submission)
}

/// Deletes an account's outbox, sender identities and preferences, and cancels its scheduled submissions.
pub(super) fn delete_outbox_of_account(
    tenant: TenantId,
    account: AccountId,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let name = account.to_string();
    let command = ChangeOutbox {
        tenant,
        account,
        change: OutboxChange::Notify,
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
