//! Commands on the spool: a message is accepted, and each of its recipients is delivered, deferred, held or
//! bounced.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use message::{
    address::{DomainName, EmailAddress, ReversePath},
    envelope::{BodyKind, MailOptions, RecipientOptions},
    id::{ConnectionId, MessageId, TenantId},
    time::Timestamp,
};

use super::{cleanup::release_blob, events};
use crate::{
    apply::{Appended, Change, Outcome, Rejected, Transaction, bounded, rejected::Noun},
    blob::{BlobRef, SealedBlob},
    key::{
        Key,
        blob::{blob as blob_key, chunk as chunk_key, upload as upload_key},
        spool::{DueKey, message as message_key, pause as pause_key, recipient as recipient_key},
        trail::TrailKey,
    },
    read::spool::SpoolView,
    record::{
        self,
        blob::BlobRow,
        reason::{Reason, ReasonKind},
        spool::{
            Arrival, Attempt, Due, MAX_FACT_OCTETS, MAX_RECIPIENTS, MAX_SCREENING_OCTETS,
            MAX_SIGNATURES_OCTETS, MAX_VERDICTS, Pause, Priority, RecipientNumber, RecipientState, Route,
            Screening, SpoolMessage, SpoolRecipient,
        },
        trail::{
            Headline, MAX_ACTOR_OCTETS, MAX_TRAIL_RECIPIENTS, Settlement, TrailEvent, TrailRecipient,
            TrailStep, shortened,
        },
    },
};

/// Accepts a message into the spool: the server is responsible for it from now on.
///
/// This happens once for each message: a repetition has no effect, whatever the id of the command. When the
/// message's history was deleted, it is rejected with `Exists`.
#[derive(Clone, Debug)]
pub struct Accept {
    /// The message. It is shared with the change feed, so that the queue need not read it.
    pub spooled: Arc<Spooled>,
    /// The last chunk of the message's blob, in its stored form.
    pub last_chunk: Bytes,
    /// The path of the accepting actor, for the message's history.
    pub actor: String,
    /// The reply to the client, for the message's history.
    pub reply: String,
    headline: Headline,
    /// The records, encoded in the thread of the caller.
    records: Result<Vec<(Key, Bytes)>, Rejected>,
}

/// A message as it enters the spool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spooled {
    /// The message's tenant.
    pub tenant: TenantId,
    /// A new id.
    pub message: MessageId,
    /// The envelope sender.
    pub reverse_path: ReversePath,
    /// The BODY parameter of MAIL.
    pub body: BodyKind,
    /// The message's data.
    pub blob: BlobRef,
    /// When and from whom it came.
    pub arrival: Arrival,
    /// Its place in the queue.
    pub priority: Priority,
    /// When its delivery may begin.
    pub due: Timestamp,
    /// The other parameters of MAIL.
    pub options: MailOptions,
    /// DKIM-Signature fields, which are sent to other servers before the data: at most [`MAX_SIGNATURES_OCTETS`].
    pub signatures: Bytes,
    /// The result of its checks.
    pub screening: Screening,
    /// 1 to [`MAX_RECIPIENTS`] recipients, numbered from 0 in this order.
    pub recipients: Vec<Addressee>,
}

impl Spooled {
    /// A message that this server has written, such as a bounce: from `<>`, due at once, and still without recipients.
    #[must_use]
    pub fn generated(tenant: TenantId, message: MessageId, blob: &BlobRef, at: Timestamp) -> Self {
        Self {
            tenant,
            message,
            reverse_path: ReversePath::Null,
            body: BodyKind::SevenBit,
            blob: blob.clone(),
            arrival: Arrival {
                protocol: "local".to_owned(),
                ..Arrival::new(at)
            },
            priority: Priority::default(),
            due: at,
            options: MailOptions::default(),
            signatures: Bytes::new(),
            screening: Screening::default(),
            recipients: Vec::new(),
        }
    }

    /// What the spool has for a recipient before its first attempt, so that the queue need not read it.
    #[must_use]
    pub fn view(&self, number: RecipientNumber) -> Option<SpoolView> {
        Some(SpoolView {
            recipient: self.recipients.get(usize::from(number.get()))?.pending(self.due),
            message: self.record(),
            blob: self.blob.clone(),
        })
    }

    fn record(&self) -> SpoolMessage {
        let recipients = self.recipients.len() as u16;
        SpoolMessage {
            reverse_path: self.reverse_path.clone(),
            body: self.body,
            other_blob: self.blob.other_than(self.message),
            octets: self.blob.octets,
            arrived: self.arrival.at,
            login: self.arrival.login,
            priority: self.priority,
            recipients,
            pending: recipients,
            options: self.options.clone(),
            signatures: self.signatures.clone(),
            screening: self.screening.clone(),
        }
    }
}

/// A recipient of a message that is accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addressee {
    /// The address.
    pub address: EmailAddress,
    /// The path as the client wrote it.
    pub original: String,
    /// How the message gets there.
    pub route: Route,
    /// The parameters of RCPT.
    pub options: RecipientOptions,
}

impl Addressee {
    /// Its record before the first attempt.
    pub(super) fn pending(&self, due: Timestamp) -> SpoolRecipient {
        SpoolRecipient {
            address: self.address.clone(),
            original: self.original.clone(),
            route: self.route.clone(),
            state: RecipientState::Due(due),
            attempts: 0,
            last: None,
            options: self.options.clone(),
            warned: false,
        }
    }
}

impl Accept {
    /// Accepts a message that comes from this server, not from a client.
    #[must_use]
    pub fn generated(spooled: Spooled, sealed: SealedBlob, actor: &str) -> Self {
        let reply = format!("250 2.0.0 Ok, accepted as {}", spooled.message);
        Self::new(spooled, sealed, actor, reply)
    }

    /// Accepts the message whose data is in `sealed`.
    #[must_use]
    pub fn new(
        spooled: Spooled,
        sealed: SealedBlob,
        actor: impl Into<String>,
        reply: impl Into<String>,
    ) -> Self {
        let blob = sealed.blob;
        Self {
            spooled: Arc::new(Spooled { blob, ..spooled }),
            last_chunk: sealed.last_chunk,
            actor: actor.into(),
            reply: reply.into(),
            headline: sealed.headline,
            records: Err(Rejected::broken("the records are not encoded")),
        }
    }

    /// Encodes the records: five, and two for each recipient.
    pub(super) fn encode(&mut self, at: Timestamp) {
        self.records = self.check().and_then(|()| self.encoded(at));
    }

    /// Octets of the records, which include the last chunk.
    pub(super) fn octets(&self) -> usize {
        let records = self.records.iter().flatten();
        records.map(|(key, value)| key.bytes.len() + value.len()).sum()
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let records = self.records.as_ref().map_err(Clone::clone)?;
        let (tenant, blob) = (self.spooled.tenant, &self.spooled.blob);
        if tx.exists(&TrailKey::accepted(self.spooled.message).key(tenant))? {
            return Ok(Outcome::Done);
        }
        // It must not reset the count of references.
        if tx.exists(&blob_key(tenant, blob.id))? {
            return Err(Rejected::Exists(Noun::Message));
        }
        super::terms::count_message(&self.spooled, tx)?;
        for (key, value) in records {
            tx.write(key.clone(), Some(value.clone()));
        }
        if blob.chunks > 1 {
            tx.delete(upload_key(tenant, blob.id));
        }
        tx.notify(Change::Accepted(Arc::clone(&self.spooled)));
        match &self.spooled.screening.quarantine {
            Some(why) => self.quarantine(why, tx)?,
            None => events::received(&self.spooled, tx)?,
        }
        Ok(Outcome::Done)
    }

    /// Holds all recipients.
    fn quarantine(&self, why: &str, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        for recipient in (0..self.spooled.recipients.len() as u16).map(RecipientNumber::new) {
            let why = Reason::new(ReasonKind::Quarantined, why);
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

    fn check(&self) -> Result<(), Rejected> {
        let Spooled {
            recipients,
            arrival,
            blob,
            signatures,
            screening,
            ..
        } = &*self.spooled;
        if recipients.is_empty() {
            return Err(Rejected::NotPermitted("a message needs a recipient"));
        }
        if blob.chunks == 0 {
            return Err(Rejected::NotPermitted("a blob needs a chunk"));
        }
        bounded("recipients", recipients.len(), MAX_RECIPIENTS)?;
        bounded("signatures", signatures.len(), MAX_SIGNATURES_OCTETS)?;
        bounded(
            "added header fields",
            screening.fields.len(),
            MAX_SCREENING_OCTETS,
        )?;
        for why in screening.junk.iter().chain(&screening.quarantine) {
            bounded("reason", why.len(), MAX_FACT_OCTETS)?;
        }
        for recipient in recipients {
            bounded("recipient's path", recipient.original.len(), MAX_FACT_OCTETS)?;
        }
        bounded("actor's path", self.actor.len(), MAX_ACTOR_OCTETS)?;
        bounded("reply", self.reply.len(), MAX_FACT_OCTETS)?;
        bounded("verdicts", arrival.verdicts.len(), MAX_VERDICTS)?;
        let facts = [&arrival.helo, &arrival.protocol].into_iter();
        for fact in facts.chain(&arrival.tls).chain(&arrival.verdicts) {
            bounded("fact about the client", fact.len(), MAX_FACT_OCTETS)?;
        }
        Ok(())
    }

    fn encoded(&self, at: Timestamp) -> Result<Vec<(Key, Bytes)>, Rejected> {
        let spooled = &*self.spooled;
        let (tenant, message, blob) = (spooled.tenant, spooled.message, &spooled.blob);
        let row = spooled.record();
        let named = spooled.recipients.iter().take(MAX_TRAIL_RECIPIENTS);
        let named = named.map(|recipient| TrailRecipient {
            address: recipient.address.clone(),
            options: recipient.options.clone(),
        });
        let step = TrailStep {
            at,
            command: None,
            headline: self.headline.clone(),
            actor: shortened(&self.actor, spooled.arrival.connection.map(ConnectionId::id)),
            event: TrailEvent::Accepted {
                arrival: Box::new(spooled.arrival.clone()),
                reverse_path: spooled.reverse_path.clone(),
                options: Box::new(spooled.options.clone()),
                recipients: named.collect(),
                octets: blob.octets,
                reply: shortened(&self.reply, Some(message.id())),
            },
        };
        let mut records = Vec::with_capacity(4 + 2 * spooled.recipients.len());
        let mut put = |key, value| records.push((key, value));
        put(message_key(tenant, message), record::encode(&row)?);
        put(TrailKey::accepted(message).key(tenant), record::encode(&step)?);
        put(blob_key(tenant, blob.id), record::encode(&BlobRow::new(blob, 1))?);
        put(
            chunk_key(tenant, blob.id, blob.chunks - 1),
            self.last_chunk.clone(),
        );
        for (number, addressee) in (0..).map(RecipientNumber::new).zip(&spooled.recipients) {
            let row = addressee.pending(spooled.due);
            let due = DueKey {
                destination: addressee.route.destination(),
                priority: spooled.priority,
                due: spooled.due,
                message,
                recipient: number,
            };
            put(recipient_key(tenant, message, number), record::encode(&row)?);
            put(due.key(tenant), record::encode(&Due)?);
        }
        Ok(records)
    }
}

/// Ends an attempt to deliver a message to a recipient, other than by [`Append`](super::Append).
///
/// A repetition under the same id returns the same outcome, and accepts nothing again. A held recipient is
/// released by deferring it.
#[derive(Clone, Debug)]
pub struct Settle {
    /// The message's tenant.
    pub tenant: TenantId,
    /// The message.
    pub message: MessageId,
    /// The recipient.
    pub recipient: RecipientNumber,
    /// The number of the attempt: the recipient's `attempts` + 1. Of two commands for one attempt the second
    /// is `Stale`.
    pub attempt: u32,
    /// How the attempt ended.
    pub settlement: Settlement,
    /// Another way for the recipient from now on.
    pub route: Option<Route>,
    /// The path of the delivering actor, for the message's history.
    pub actor: String,
    /// A message to accept in the same transaction: a copy for another tenant, or a report to the sender. With
    /// `Deferred` it tells of the delay, which is recorded.
    pub accept: Option<Accept>,
}

impl Settle {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let step = TrailKey::of_recipient(self.message, self.recipient, self.attempt);
        // A damaged record is written again: it must not keep the recipient in the spool for ever.
        if let Some(step) = tx.find_undamaged::<TrailStep>(&step.key(self.tenant))? {
            if step.command == Some(tx.id) {
                return Ok(Outcome::Done);
            }
            return Err(Rejected::Stale("the attempt has ended"));
        }
        bounded("reason", self.settlement.text().len(), MAX_FACT_OCTETS)?;
        bounded("actor's path", self.actor.len(), MAX_ACTOR_OCTETS)?;
        let mut pending =
            PendingRecipient::find(self.tenant, self.message, self.recipient, self.attempt, tx)?;
        pending.publish(None, Some(&self.settlement), tx)?;
        if let Some(accept) = &self.accept {
            accept.apply(tx)?;
        }
        let (state, why) = match &self.settlement {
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
                let (since, reason) = (tx.at, why.clone());
                (RecipientState::Held { since, why: reason }, why)
            }
        };
        pending.keep(state, why, self, tx)?;
        Ok(Outcome::Done)
    }
}

/// Deletes recipients of a message from the spool for an administrator, and the message with its last one.
#[derive(Clone, Debug)]
pub struct Remove {
    /// The message's tenant.
    pub tenant: TenantId,
    /// The message.
    pub message: MessageId,
    /// The recipients.
    pub recipients: Vec<RecipientNumber>,
    /// The reason, at most [`MAX_FACT_OCTETS`].
    pub why: String,
    /// The path of the proposing actor, for the message's history.
    pub actor: String,
}

impl Remove {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        bounded("recipients", self.recipients.len(), MAX_RECIPIENTS)?;
        bounded("reason", self.why.len(), MAX_FACT_OCTETS)?;
        bounded("actor's path", self.actor.len(), MAX_ACTOR_OCTETS)?;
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
            pending.leave(&self.actor, TrailEvent::Removed { why }, tx)?;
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

/// Pauses deliveries to a domain, or resumes them. Repeating it does no harm.
#[derive(Clone, Debug)]
pub struct PauseDomain {
    /// The tenant.
    pub tenant: TenantId,
    /// The domain.
    pub domain: DomainName,
    /// The pause; `None` ends it.
    pub pause: Option<Pause>,
}

impl PauseDomain {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = pause_key(self.tenant, &self.domain);
        match &self.pause {
            Some(pause) => {
                bounded("reason", pause.why.text.len(), MAX_FACT_OCTETS)?;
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

/// A recipient in the spool, with its message.
pub(super) struct PendingRecipient {
    tenant: TenantId,
    id: MessageId,
    number: RecipientNumber,
    pub(super) message: SpoolMessage,
    recipient: SpoolRecipient,
}

impl PendingRecipient {
    /// The recipient, whose next attempt must be this one.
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

    /// Publishes the event of its attempt. This must come before [`Self::is_last`], because webhooks are recipients, too.
    pub(super) fn publish(
        &mut self,
        appended: Option<Appended>,
        settlement: Option<&Settlement>,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        let message = (self.id, &mut self.message);
        events::attempted(self.tenant, message, &self.recipient, (appended, settlement), tx)
    }

    pub(super) const fn is_last(&self) -> bool {
        self.message.pending <= 1
    }

    /// Removes the recipient from the spool, and the message with the last one. The reference to the blob is
    /// left to the caller.
    pub(super) fn finish(
        mut self,
        actor: &str,
        event: TrailEvent,
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        self.leave(actor, event, tx)?;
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

    /// Deletes the record of the recipient, and adds the reason to the message's history.
    fn leave(&self, actor: &str, event: TrailEvent, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        self.add_step(actor, event, tx)?;
        tx.delete(recipient_key(self.tenant, self.id, self.number));
        Ok(())
    }

    /// Keeps the recipient in the spool in another state.
    fn keep(
        mut self,
        state: RecipientState,
        why: &Reason,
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
            why: why.clone(),
        });
        let (tenant, message, recipient) = (self.tenant, self.id, self.number);
        if let RecipientState::Due(due) = state {
            let key = self.due_key(due);
            tx.put(key.key(tenant), &Due)?;
            tx.notify(Change::Deferred {
                tenant,
                message,
                recipient,
                destination: key.destination,
                priority: key.priority,
                due,
            });
        } else {
            tx.notify(Change::Held {
                tenant,
                message,
                recipient,
            });
        }
        self.recipient.state = state;
        tx.put(recipient_key(tenant, message, recipient), &self.recipient)
    }

    /// Ends the current attempt: adds it to the message's history and deletes its entry in the due index.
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
        if let RecipientState::Due(due) = self.recipient.state {
            tx.delete(self.due_key(due).key(self.tenant));
        }
        Ok(())
    }

    fn due_key(&self, due: Timestamp) -> DueKey {
        DueKey {
            destination: self.recipient.route.destination(),
            priority: self.message.priority,
            due,
            message: self.id,
            recipient: self.number,
        }
    }
}
