//! Commands on the recipients of messages in the mail queue (spool): the recipients are delivered, deferred, held, bounced or
//! removed.

use std::collections::BTreeSet;

use message::{
    address::DomainName,
    id::{MessageId, TenantId},
};
use serde::{Deserialize, Serialize};

use super::{
    Accept,
    events::{self, schedule_delivery},
    references::release_blob,
};
use crate::{
    apply::{Appended, Change, Outcome, Rejected, Transaction, check_limit},
    key::{
        spool::{DueKey, message as message_key, pause as pause_key, recipient as recipient_key},
        trail::TrailKey,
    },
    record::{
        reason::{Reason, ReasonKind},
        spool::{
            Attempt, MAX_FACT_OCTETS, MAX_RECIPIENTS, Pause, RecipientNumber, RecipientState, Route,
            SpoolMessage, SpoolRecipient,
        },
        trail::{Headline, MAX_ACTOR_OCTETS, Settlement, TrailEvent, TrailStep},
    },
};

/// Records the result of an attempt to deliver a message to a recipient. A delivery into a local mailbox uses
/// [`Append`](super::Append) instead.
///
/// A repeated command with the same id returns the same outcome, and does not queue the message in the field `accept` again. To
/// release a recipient that is on hold, record the result `Deferred`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Settle {
    /// The message's tenant.
    pub tenant: TenantId,
    /// The id of the message in the mail queue (spool) whose delivery was attempted.
    pub message: MessageId,
    /// The number of the recipient within the message.
    pub recipient: RecipientNumber,
    /// The number of the delivery attempt: the recipient's `attempts` + 1. If two commands report a result for the same attempt,
    /// the second is rejected as `Stale`.
    pub attempt: u32,
    /// The result of the delivery attempt: delivered, deferred, bounced or held.
    pub settlement: Settlement,
    /// A new route for the recipient's further attempts; `None` keeps the current route.
    pub route: Option<Route>,
    /// The name of the worker (actor) that attempted the delivery, as its path in the supervision tree. It is recorded in the
    /// message's delivery history.
    pub actor: String,
    /// A further message to add to the mail queue in the same transaction: a copy for another tenant, or a delivery status
    /// notification for the sender. If the delivery was deferred, the notification is a delay warning, and the recipient's record
    /// notes that the warning was sent.
    pub accept: Option<Accept>,
}

impl Settle {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let pending = PendingRecipient::find(self.tenant, self.message, self.recipient, self.attempt, tx);
        let step = TrailKey::of_recipient(self.message, self.recipient, self.attempt);
        // The attempt has already ended, so this command may be a retry. The attempt's entry in the delivery history has the id
        // of the command that ended the attempt.
        if pending.is_err()
            && let Some(step) = tx.find_undamaged::<TrailStep>(&step.key(self.tenant))?
        {
            if step.command == Some(tx.id) {
                return Ok(Outcome::Done);
            }
            return Err(Rejected::Stale("the attempt has ended"));
        }

        check_limit("reason", self.settlement.text().len(), MAX_FACT_OCTETS)?;
        check_limit("actor's path", self.actor.len(), MAX_ACTOR_OCTETS)?;
        let mut pending = pending?;
        pending.publish(None, Some(&self.settlement), tx)?;
        if let Some(accept) = &self.accept {
            accept.apply(tx)?;
        }

        let (state, reason) = match &self.settlement {
            Settlement::Delivered { .. } | Settlement::Bounced { .. } => {
                if pending.is_last() {
                    release_blob(self.tenant, pending.message.blob(self.message), tx)?;
                }
                let event = TrailEvent::Settled(self.settlement.clone());
                pending.finish(&self.actor, event, tx)?;
                return Ok(Outcome::Done);
            }
            Settlement::Deferred { next_due, why } => (RecipientState::Due(*next_due), why),
            Settlement::Held { why } => {
                let state = RecipientState::Held {
                    since: tx.at,
                    why: why.clone(),
                };
                (state, why)
            }
        };
        pending.keep_pending(state, reason, self, tx)?;
        Ok(Outcome::Done)
    }
}

impl Accept {
    /// Puts all recipients of the message that was just queued on hold, and records that they are quarantined for `reason`.
    pub(super) fn quarantine(&self, reason: &str, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        for recipient in (0..self.spooled.recipients.len() as u16).map(RecipientNumber::new) {
            let why = Reason::new(ReasonKind::Quarantined, reason);
            let hold = Settle {
                tenant: self.spooled.tenant,
                message: self.spooled.message,
                recipient,
                attempt: 1,
                settlement: Settlement::Held { why },
                route: None,
                actor: self.actor.clone(),
                accept: None,
            };
            hold.apply(tx)?;
        }
        Ok(())
    }
}

/// Deletes recipients of a message from the spool without delivering to them, as an administrator does. The message is deleted
/// with its last recipient.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Remove {
    /// The message's tenant.
    pub tenant: TenantId,
    /// The id of the message in the mail queue (spool) that loses recipients.
    pub message: MessageId,
    /// The numbers of the recipients to remove. All must be pending.
    pub recipients: Vec<RecipientNumber>,
    /// The reason, for the message's history: at most [`MAX_FACT_OCTETS`] bytes.
    pub why: String,
    /// The name of the worker (actor) that removes the recipients, as its path in the supervision tree. It is recorded in the
    /// message's delivery history.
    pub actor: String,
}

impl Remove {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        // The limit is one higher, because the copy for an external archive is an additional recipient.
        check_limit("recipients", self.recipients.len(), MAX_RECIPIENTS + 1)?;
        check_limit("reason", self.why.len(), MAX_FACT_OCTETS)?;
        check_limit("actor's path", self.actor.len(), MAX_ACTOR_OCTETS)?;

        let key = message_key(self.tenant, self.message);
        let mut message: SpoolMessage = tx.get(&key, Rejected::NoSuchMessage)?;
        let recipients: BTreeSet<RecipientNumber> = self.recipients.iter().copied().collect();
        for recipient in recipients {
            let recipient_key = recipient_key(self.tenant, self.message, recipient);
            let pending = PendingRecipient {
                tenant: self.tenant,
                id: self.message,
                number: recipient,
                message: message.clone(),
                recipient: tx.get(&recipient_key, Rejected::NoSuchRecipient)?,
            };
            let why = self.why.clone();
            pending.delete_recipient(&self.actor, TrailEvent::Removed { why }, tx)?;
            message.pending = message.pending.saturating_sub(1);
        }

        if message.pending == 0 {
            tx.delete(key);
            release_blob(self.tenant, message.blob(self.message), tx)?;
        } else {
            tx.put(key, &message)?;
        }
        tx.notify(Change::Removed {
            tenant: self.tenant,
            message: self.message,
        });
        Ok(Outcome::Done)
    }
}

/// Pauses deliveries to a remote domain, or resumes them. The command is idempotent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PauseDomain {
    /// The tenant whose outgoing mail is paused.
    pub tenant: TenantId,
    /// The remote domain.
    pub domain: DomainName,
    /// The pause to store; `None` resumes deliveries.
    pub pause: Option<Pause>,
}

impl PauseDomain {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = pause_key(self.tenant, &self.domain);
        match &self.pause {
            Some(pause) => {
                check_limit("reason", pause.why.text.len(), MAX_FACT_OCTETS)?;
                tx.put(key, pause)?;
            }
            None => tx.delete(key),
        }

        tx.notify(Change::Paused {
            tenant: self.tenant,
            domain: self.domain.clone(),
            until: self.pause.as_ref().map_or(tx.at, |pause| pause.until),
        });
        Ok(Outcome::Done)
    }
}

/// A recipient that still waits for delivery in the mail queue (spool), together with the record of its message.
pub(super) struct PendingRecipient {
    tenant: TenantId,
    id: MessageId,
    number: RecipientNumber,
    pub(super) message: SpoolMessage,
    recipient: SpoolRecipient,
}

impl PendingRecipient {
    /// Reads a pending recipient and its message. Fails with `Stale` unless `attempt` is the number of the recipient's next
    /// attempt.
    pub(super) fn find(
        tenant: TenantId,
        id: MessageId,
        number: RecipientNumber,
        attempt: u32,
        tx: &Transaction<'_>,
    ) -> Result<Self, Rejected> {
        let message: SpoolMessage = tx.get(&message_key(tenant, id), Rejected::NoSuchMessage)?;
        let recipient_key = recipient_key(tenant, id, number);
        let recipient: SpoolRecipient = tx.get(&recipient_key, Rejected::NoSuchRecipient)?;
        if recipient.attempts.checked_add(1) != Some(attempt) {
            return Err(Rejected::Stale("another attempt is next"));
        }
        Ok(Self {
            tenant,
            id,
            number,
            message,
            recipient,
        })
    }

    /// Publishes the event for the recipient's delivery attempt. Call this before [`Self::is_last`], because webhooks are added
    /// to the message as recipients.
    pub(super) fn publish(
        &mut self,
        appended: Option<Appended>,
        settlement: Option<&Settlement>,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        let message = (self.id, &mut self.message);
        events::publish_attempt(self.tenant, message, &self.recipient, (appended, settlement), tx)
    }

    pub(super) const fn is_last(&self) -> bool {
        self.message.pending <= 1
    }

    /// Removes the recipient from the spool, and also the message if this was its last recipient. The caller must release or
    /// take over the spool's reference to the blob.
    pub(super) fn finish(
        mut self,
        actor: &str,
        event: TrailEvent,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        self.delete_recipient(actor, event, tx)?;

        let key = message_key(self.tenant, self.id);
        self.message.pending = self.message.pending.saturating_sub(1);
        if self.message.pending == 0 {
            tx.delete(key);
        } else {
            tx.put(key, &self.message)?;
        }

        tx.notify(Change::RecipientDone {
            tenant: self.tenant,
            message: self.id,
            recipient: self.number,
            pending: self.message.pending,
        });
        Ok(())
    }

    /// Deletes the record of the recipient, and adds `event` to the message's history.
    fn delete_recipient(
        &self,
        actor: &str,
        event: TrailEvent,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        self.add_step(actor, event, tx)?;
        tx.delete(recipient_key(self.tenant, self.id, self.number));
        Ok(())
    }

    /// Ends the attempt but keeps the recipient in the spool: scheduled for a retry, or held.
    fn keep_pending(
        mut self,
        state: RecipientState,
        reason: &Reason,
        command: &Settle,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        self.add_step(
            &command.actor,
            TrailEvent::Settled(command.settlement.clone()),
            tx,
        )?;

        if let Some(route) = &command.route {
            self.recipient.route = route.clone();
        }
        self.recipient.attempts = command.attempt;
        self.recipient.warned |= command.accept.is_some();
        self.recipient.last = Some(Attempt {
            at: tx.at,
            why: reason.clone(),
        });

        let tenant = self.tenant;
        let message = self.id;
        let recipient = self.number;
        self.recipient.state = state;
        if let Some(due) = self.due_key() {
            schedule_delivery(tenant, due, tx)?;
        } else {
            tx.notify(Change::Held {
                tenant,
                message,
                recipient,
            });
        }

        tx.put(recipient_key(tenant, message, recipient), &self.recipient)
    }

    /// Ends the current delivery attempt: adds an entry to the message's delivery history, and removes the recipient from the
    /// index of recipients by due time.
    fn add_step(&self, actor: &str, event: TrailEvent, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        let number = self.recipient.attempts.saturating_add(1);
        let step = TrailStep {
            at: tx.at,
            command: matches!(event, TrailEvent::Settled(_)).then_some(tx.id),
            headline: Headline::default(),
            actor: actor.to_owned(),
            event,
        };
        tx.put(
            TrailKey::of_recipient(self.id, self.number, number).key(self.tenant),
            &step,
        )?;
        if let Some(due) = self.due_key() {
            tx.delete(due.key(self.tenant));
        }
        Ok(())
    }

    fn due_key(&self) -> Option<DueKey> {
        DueKey::for_recipient(self.id, self.number, self.message.priority, &self.recipient)
    }
}
