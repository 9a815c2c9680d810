//! The command that accepts a message into the mail queue (spool).

use std::sync::Arc;

use bytes::Bytes;
use message::{
    address::ReversePath,
    envelope::{BodyKind, MailOptions},
    id::{ConnectionId, MessageId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    Addressee, Spooled, events,
    references::{add_blob, add_reference},
};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit},
    key::{
        Key,
        spool::{DueKey, message as message_key, recipient as recipient_key},
        trail::TrailKey,
    },
    pending_blob::SealedBlob,
    record::{
        self,
        blob::BlobRef,
        spool::{
            Arrival, Due, MAX_FACT_OCTETS, MAX_RECIPIENTS, MAX_SCREENING_OCTETS, MAX_SIGNATURES_OCTETS,
            MAX_VERDICTS, Priority, RecipientNumber, RecipientState, Screening, SpoolMessage, SpoolRecipient,
            SpoolView,
        },
        trail::{
            Headline, MAX_ACTOR_OCTETS, MAX_TRAIL_RECIPIENTS, TrailEvent, TrailRecipient, TrailStep,
            replace_id_by_placeholder,
        },
    },
};

/// Accepts a message into the spool. From then on the server is responsible for delivering the message.
///
/// This happens once for each message: a repeated command has no effect, whatever its id. If the message's history was already
/// deleted, the repetition is rejected with `Exists`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Accept {
    /// The message's envelope and recipients. The notification of the commit shares this value, so that the delivery queue need
    /// not read it from the store.
    pub spooled: Arc<Spooled>,
    /// The last chunk of the message's blob, in its stored form. Empty if the message shares the blob of another message.
    pub last_chunk: Bytes,
    /// The name of the worker (actor) that accepted the message, as its path in the supervision tree. It is recorded in the
    /// message's delivery history.
    pub actor: String,
    /// The SMTP reply to the client, for the message's history.
    pub reply: String,
    headline: Headline,
    /// The records that put the message into the mail queue. They are encoded in the caller's thread, to save the store's single
    /// writer thread that work.
    #[serde(skip, default = "records_not_encoded_error")]
    records: Result<Vec<(Key, Bytes)>, Rejected>,
}

fn records_not_encoded_error() -> Result<Vec<(Key, Bytes)>, Rejected> {
    Err(Rejected::broken("the records are not encoded"))
}

impl Spooled {
    /// Creates a message that this server has written, such as a bounce: from `<>`, due at once, and still without recipients.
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

    /// Builds the mail queue's records of the message and one recipient, as they are before the first delivery attempt, so that
    /// the queue need not read them from the store.
    #[must_use]
    pub fn view(&self, number: RecipientNumber) -> Option<SpoolView> {
        Some(SpoolView {
            recipient: self
                .recipients
                .get(usize::from(number.get()))?
                .to_pending_recipient(self.due),
            message: self.to_record(),
            blob: self.blob.clone(),
        })
    }

    fn to_record(&self) -> SpoolMessage {
        let recipients = self.recipients.len() as u16;
        SpoolMessage {
            reverse_path: self.reverse_path.clone(),
            body: self.body,
            other_blob: self.blob.id_if_different_from(self.message),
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

impl Addressee {
    /// Returns the recipient's spool record as it is before the first delivery attempt.
    pub(super) fn to_pending_recipient(&self, due: Timestamp) -> SpoolRecipient {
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
    /// Makes the command that queues a message which this server has generated, such as a bounce, rather than received from a
    /// client.
    #[must_use]
    pub fn generated(spooled: Spooled, sealed: SealedBlob, actor: &str) -> Self {
        let reply = format!("250 2.0.0 Ok, accepted as {}", spooled.message);
        Self::new(spooled, sealed, actor, reply)
    }

    /// Makes the command that queues a message which this server has generated, and which shares the data of another message. The
    /// other message must still be in the mail queue.
    #[must_use]
    pub fn sharing(spooled: Spooled, headline: Headline, actor: &str) -> Self {
        let sealed = SealedBlob {
            blob: spooled.blob.clone(),
            last_chunk: Bytes::new(),
            headline,
        };
        Self::generated(spooled, sealed, actor)
    }

    /// Whether the message shares the data of another message, as after [`Self::sharing`].
    #[must_use]
    pub const fn is_sharing(&self) -> bool {
        self.last_chunk.is_empty()
    }

    /// Makes the command that accepts a message into the mail queue. `sealed` is the message's completely written data.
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
            records: records_not_encoded_error(),
        }
    }

    /// Checks the limits and encodes the records: two for the message, and two for each recipient. An error is kept, and rejects
    /// the command when it is applied.
    pub(super) fn encode(&mut self, at: Timestamp) {
        self.records = self.validate().and_then(|()| self.encode_records(at));
    }

    /// Returns the size in bytes of the encoded records and of the last chunk.
    pub(super) fn octets(&self) -> usize {
        let records = self.records.iter().flatten();
        let octets: usize = records.map(|(key, value)| key.bytes.len() + value.len()).sum();
        octets + self.last_chunk.len()
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let records = self.records.as_ref().map_err(Clone::clone)?;
        let tenant = self.spooled.tenant;
        let blob = &self.spooled.blob;

        // If the message's delivery history already records its acceptance, this command is a retry, and the message must not be
        // queued again.
        if tx.exists(&TrailKey::accepted(self.spooled.message).key(tenant))? {
            return Ok(Outcome::Done);
        }

        if self.is_sharing() {
            add_reference(tenant, blob.id, tx)?;
        } else {
            add_blob(tenant, blob, self.last_chunk.clone(), tx)?;
        }
        super::plan::count_in_daily_usage(&self.spooled, tx)?;
        super::correspondents::remember_recipients(&self.spooled, tx)?;
        for (key, value) in records {
            tx.write(key.clone(), Some(value.clone()));
        }

        tx.notify(Change::Accepted(Arc::clone(&self.spooled)));
        super::retention::archive_message(&self.spooled, self.is_sharing(), tx)?;
        match &self.spooled.screening.quarantine {
            Some(reason) => self.quarantine(reason, tx)?,
            None => events::publish_received(&self.spooled, tx)?,
        }
        Ok(Outcome::Done)
    }

    fn validate(&self) -> Result<(), Rejected> {
        let Spooled {
            recipients,
            arrival,
            signatures,
            screening,
            ..
        } = &*self.spooled;
        if recipients.is_empty() {
            return Err(Rejected::NotPermitted("a message needs a recipient"));
        }

        check_limit("recipients", recipients.len(), MAX_RECIPIENTS)?;
        check_limit("signatures", signatures.len(), MAX_SIGNATURES_OCTETS)?;
        check_limit(
            "added header fields",
            screening.fields.len(),
            MAX_SCREENING_OCTETS,
        )?;
        for reason in screening.junk.iter().chain(&screening.quarantine) {
            check_limit("reason", reason.len(), MAX_FACT_OCTETS)?;
        }
        for recipient in recipients {
            check_limit("recipient's path", recipient.original.len(), MAX_FACT_OCTETS)?;
        }

        check_limit("actor's path", self.actor.len(), MAX_ACTOR_OCTETS)?;
        check_limit("reply", self.reply.len(), MAX_FACT_OCTETS)?;
        check_limit("verdicts", arrival.verdicts.len(), MAX_VERDICTS)?;
        let facts = [&arrival.helo, &arrival.protocol].into_iter();
        for fact in facts.chain(&arrival.tls).chain(&arrival.verdicts) {
            check_limit("fact about the client", fact.len(), MAX_FACT_OCTETS)?;
        }
        Ok(())
    }

    fn encode_records(&self, at: Timestamp) -> Result<Vec<(Key, Bytes)>, Rejected> {
        let spooled = &*self.spooled;
        let tenant = spooled.tenant;
        let message = spooled.message;
        let blob = &spooled.blob;

        let row = spooled.to_record();
        let named = spooled.recipients.iter().take(MAX_TRAIL_RECIPIENTS);
        let named = named.map(|recipient| TrailRecipient {
            address: recipient.address.clone(),
            options: recipient.options.clone(),
        });
        let step = TrailStep {
            at,
            command: None,
            headline: self.headline.clone(),
            actor: replace_id_by_placeholder(&self.actor, spooled.arrival.connection.map(ConnectionId::id)),
            event: TrailEvent::Accepted {
                arrival: Box::new(spooled.arrival.clone()),
                reverse_path: spooled.reverse_path.clone(),
                options: Box::new(spooled.options.clone()),
                recipients: named.collect(),
                octets: blob.octets,
                reply: replace_id_by_placeholder(&self.reply, Some(message.id())),
            },
        };

        let mut records = Vec::with_capacity(2 + 2 * spooled.recipients.len());
        let mut put = |key, value| records.push((key, value));
        put(message_key(tenant, message), record::encode(&row)?);
        put(TrailKey::accepted(message).key(tenant), record::encode(&step)?);

        for (number, addressee) in (0..).map(RecipientNumber::new).zip(&spooled.recipients) {
            let row = addressee.to_pending_recipient(spooled.due);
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
