//! The command for a local delivery that carries out the decisions of filters and Sieve scripts.

use std::sync::Arc;

use bytes::Bytes;
use message::{
    id::{AccountId, MailboxId, MessageId, TenantId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

pub use super::protocols::SCRIPT_PROTOCOL;
use super::{
    Accept, CreateMailbox, NewMailbox,
    messages::{AddedMessage, check_account_quota, check_tenant_quota},
    references::{add_blob, add_reference, release_blob},
    settle::PendingRecipient,
};
use crate::{
    apply::{Appended, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        mailbox::MailboxKey,
        trail::{TRACKED, TrailKey},
    },
    pending_blob::PendingBlob,
    record::{
        mailbox::{Flags, MessageSummary},
        spool::{MAX_FACT_OCTETS, RecipientNumber, SpoolMessage},
        trail::{Headline, MAX_NOTE_OCTETS, Settlement, Tracked, TrailEvent, TrailStep},
    },
};

/// Finishes the delivery to a local recipient, with any number of effects such as filing, redirects and replies. Either all
/// effects happen exactly once, or none happens.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Deliver {
    /// The message's tenant.
    pub tenant: TenantId,
    /// The id of the message to deliver, which is in the mail queue (spool).
    pub message: MessageId,
    /// The number of the recipient within the message.
    pub recipient: RecipientNumber,
    /// The number of this delivery attempt: the recipient's `attempts` + 1, as in [`Settle`](super::Settle).
    pub attempt: u32,
    /// The account that gets the message.
    pub account: AccountId,
    /// Mailboxes to create before the message is stored.
    pub new_mailboxes: Vec<NewMailbox>,
    /// The versions of the message to store, each with the mailboxes that get it. Versions differ if a script has edited the
    /// header. Empty if nothing is stored.
    pub filings: Vec<Filing>,
    /// The delivery result to record for the recipient if the message is stored in no mailbox: `Delivered` or `Bounced`.
    pub unfiled: Settlement,
    /// The messages that this delivery sends: redirects, replies and notifications. They are added to the mail queue. If the
    /// command is rejected, dropping it deletes their data.
    pub sent: Vec<(Accept, Arc<PendingBlob>)>,
    /// The records by which Sieve's `vacation` and `duplicate` recognise later deliveries.
    pub tracked: Vec<TrackedName>,
    /// What filters and scripts did and why, for the message's history: at most [`MAX_NOTE_OCTETS`] bytes.
    pub note: String,
}

/// One version of a delivered message, with either the original or an edited header, and the mailboxes in which this version is
/// stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Filing {
    /// The message data with the header as a Sieve script has edited it. With `None`, the mailboxes share the data of the queued
    /// message.
    pub edited: Option<Arc<PendingBlob>>,
    /// The header fields that this delivery puts before the message, and the parsed envelope and body structure that are cached
    /// for IMAP.
    pub summary: MessageSummary,
    /// The conversation thread proposed for the message. If one of its Message-IDs is already known in the account, the message
    /// joins that existing thread instead.
    pub thread: ThreadId,
    /// The date that IMAP reports as INTERNALDATE.
    pub internal_date: Timestamp,
    /// The mailboxes, each with the flags that the message has there.
    pub mailboxes: Vec<(MailboxId, Flags)>,
}

/// A record to write into [`TRACKED`], by which Sieve's `vacation` or `duplicate` recognises later deliveries.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TrackedName {
    /// The name of the record in the table.
    pub name: String,
    /// When the record expires.
    pub expires: Timestamp,
    /// Whether the script found no such record. If another delivery has written the record since, the command is rejected with
    /// `Exists`.
    pub is_new: bool,
}

impl Deliver {
    pub(super) fn octets(&self) -> usize {
        let mut total = 0;
        for filing in &self.filings {
            let summary = &filing.summary;
            let per_mailbox = summary.prefix.len() + summary.summary.as_ref().map_or(0, Bytes::len);
            let edited = filing
                .edited
                .as_ref()
                .map_or(0, |blob| blob.sealed.last_chunk.len());
            total += per_mailbox * filing.mailboxes.len() + edited;
        }
        for (accept, _) in &self.sent {
            total += accept.octets();
        }
        total
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let tenant = self.tenant;
        let account = self.account;
        check_limit("reason", self.unfiled.text().len(), MAX_FACT_OCTETS)?;
        let mut pending = PendingRecipient::find(tenant, self.message, self.recipient, self.attempt, tx)?;
        self.write_tracking_and_note(tx)?;

        for mailbox in self.new_mailboxes.iter().cloned() {
            let create = CreateMailbox {
                tenant,
                account,
                mailbox,
                parent: None,
            };
            create.apply(tx)?;
        }

        // If the message is stored in several mailboxes, its delivery history and the webhook event name only the first copy.
        let mut first = None;
        for filing in &self.filings {
            let appended = self.store_filing(filing, first.is_none(), &pending.message, tx)?;
            first = first.or(appended.map(|appended| (appended, filing.summary.parsed)));
        }

        for (accept, _) in &self.sent {
            accept.apply(tx)?;
        }

        let event = if let Some((appended, parsed)) = first {
            pending.publish(Some(appended), None, tx)?;
            TrailEvent::Appended {
                account,
                appended,
                parsed,
            }
        } else {
            pending.publish(None, Some(&self.unfiled), tx)?;
            TrailEvent::Settled(self.unfiled.clone())
        };

        // If this was the last recipient, the message leaves the mail queue, so release the queue's reference to the message
        // data. Each copy in a mailbox has its own reference.
        if pending.is_last() {
            release_blob(tenant, pending.message.blob(self.message), tx)?;
        }
        pending.finish("", event, tx)?;
        Ok(Outcome::Done)
    }

    /// Writes the records by which Sieve's `vacation` and `duplicate` recognise later deliveries. Also adds the description of
    /// what filters and scripts did (`self.note`) to the message's delivery history.
    fn write_tracking_and_note(&self, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        for tracked in &self.tracked {
            let key = TRACKED.named(self.tenant, &tracked.name);
            let expires = tracked.expires;
            let is_valid = |known: Tracked| known.expires > tx.at;
            if tracked.is_new && tx.find_undamaged(&key)?.is_some_and(is_valid) {
                return Err(Rejected::Exists(Noun::Message));
            }
            tx.put(key, &Tracked { expires })?;
        }

        check_limit("note", self.note.len(), MAX_NOTE_OCTETS)?;
        let step = TrailStep {
            at: tx.at,
            command: None,
            actor: String::new(),
            event: TrailEvent::Filtered {
                note: self.note.clone(),
            },
            headline: Headline::default(),
        };
        // In the delivery history, the description of what the filters did is stored as the recipient's entry number 0. That
        // number is free because delivery attempts are numbered from 1.
        tx.put(
            TrailKey::of_recipient(self.message, self.recipient, 0).key(self.tenant),
            &step,
        )
    }

    /// Stores one version of the message in each of its mailboxes, and returns where the first copy is.
    fn store_filing(
        &self,
        filing: &Filing,
        is_first: bool,
        spooled: &SpoolMessage,
        tx: &mut Transaction<'_>,
    ) -> Result<Option<Appended>, Rejected> {
        let (blob, octets) = match &filing.edited {
            Some(edited) => (edited.sealed.blob.id, edited.sealed.blob.octets),
            None => (spooled.blob(self.message), spooled.octets),
        };

        // Messages of an account with the same id must have the same content (RFC 8474 §5.1). So only the first stored version
        // keeps the message's id, and each further version uses the id of its own blob.
        let message = if is_first {
            self.message
        } else {
            MessageId::new(blob.id())
        };

        let mut first = None;
        for (mailbox, flags) in &filing.mailboxes {
            match (&filing.edited, first) {
                (Some(edited), None) => add_blob(
                    self.tenant,
                    &edited.sealed.blob,
                    edited.sealed.last_chunk.clone(),
                    tx,
                )?,
                _ => add_reference(self.tenant, blob, tx)?,
            }

            let added = AddedMessage {
                message,
                other_blob: (blob.id() != message.id()).then_some(blob),
                size: octets.saturating_add(filing.summary.prefix.len() as u64),
                flags: flags.clone(),
                internal_date: filing.internal_date,
                document: None,
                thread: filing.thread,
                summary: filing.summary.clone(),
            };

            let key = MailboxKey::new(self.tenant, self.account, *mailbox);
            first.get_or_insert(added.add(&key, tx)?);
            check_account_quota(&key, tx)?;
            check_tenant_quota(self.tenant, tx)?;
        }
        Ok(first)
    }
}
