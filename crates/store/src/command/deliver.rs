//! A local delivery with all that filters and Sieve scripts have decided.

use std::sync::Arc;

use bytes::Bytes;
use message::{
    id::{AccountId, MailboxId, MessageId, TenantId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    Accept, CreateMailbox, NewMailbox,
    messages::{AddedMessage, check_account_quota, check_tenant_quota},
    references::{add_blob, count_reference, release_blob},
    settle::PendingRecipient,
};
use crate::{
    apply::{Appended, Outcome, Rejected, Transaction, bounded, rejected::Noun},
    blob::PendingBlob,
    key::{
        mailbox::MailboxKey,
        trail::{TRACKED, TrailKey},
    },
    record::{
        mailbox::{Flags, MessageSummary},
        spool::{MAX_FACT_OCTETS, RecipientNumber, SpoolMessage},
        trail::{Headline, MAX_NOTE_OCTETS, Settlement, Tracked, TrailEvent, TrailStep},
    },
};

/// The protocol in the history of a message that a script has sent. Such a message counts as sent by the tenant.
pub const SCRIPT_PROTOCOL: &str = "sieve";

/// Ends a local recipient with any number of effects: all of them happen once, or none.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Deliver {
    /// The message's tenant.
    pub tenant: TenantId,
    /// The message in the spool.
    pub message: MessageId,
    /// The recipient.
    pub recipient: RecipientNumber,
    /// The number of the attempt, as in [`Settle`](super::Settle).
    pub attempt: u32,
    /// The account that gets the message.
    pub account: AccountId,
    /// Mailboxes to create first.
    pub new_mailboxes: Vec<NewMailbox>,
    /// What is stored.
    pub filings: Vec<Filing>,
    /// How the recipient ends if nothing is stored: `Delivered` or `Bounced`.
    pub unfiled: Settlement,
    /// Redirects, replies and notifications. Their data is deleted when a rejected command is dropped.
    pub sent: Vec<(Accept, Arc<PendingBlob>)>,
    /// What is remembered for later deliveries.
    pub tracked: Vec<TrackedName>,
    /// What was done and why, for the message's history: at most [`MAX_NOTE_OCTETS`].
    pub note: String,
}

/// A version of a message, and the mailboxes that get it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Filing {
    /// The message with another header; without it the data in the spool is shared.
    pub edited: Option<Arc<PendingBlob>>,
    /// Its added header fields and its summary.
    pub summary: MessageSummary,
    /// Its conversation.
    pub thread: ThreadId,
    /// INTERNALDATE.
    pub internal_date: Timestamp,
    /// The mailboxes, each with the flags that the message has there.
    pub mailboxes: Vec<(MailboxId, Flags)>,
}

/// A record of [`TRACKED`] to write.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TrackedName {
    /// Its name.
    pub name: String,
    /// When it is forgotten.
    pub expires: Timestamp,
    /// Whether the script has found none. If another delivery has written it since, the command is rejected with `Exists`.
    pub is_new: bool,
}

impl Deliver {
    pub(super) fn octets(&self) -> usize {
        let filed = self.filings.iter().map(|filing| {
            let (summary, edited) = (&filing.summary, filing.edited.as_ref());
            let each = summary.prefix.len() + summary.summary.as_ref().map_or(0, Bytes::len);
            each * filing.mailboxes.len() + edited.map_or(0, |blob| blob.sealed.last_chunk.len())
        });
        filed
            .chain(self.sent.iter().map(|(accept, _)| accept.octets()))
            .sum()
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let (tenant, account) = (self.tenant, self.account);
        bounded("reason", self.unfiled.text().len(), MAX_FACT_OCTETS)?;
        let mut pending = PendingRecipient::find(tenant, self.message, self.recipient, self.attempt, tx)?;
        self.remember(tx)?;
        for mailbox in self.new_mailboxes.iter().cloned() {
            let create = CreateMailbox {
                tenant,
                account,
                mailbox,
                parent: None,
            };
            create.apply(tx)?;
        }
        let mut first = None;
        for filing in &self.filings {
            let appended = self.file(filing, first.is_none(), &pending.message, tx)?;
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
        if pending.is_last() {
            release_blob(tenant, pending.message.blob(self.message), tx)?;
        }
        pending.finish("", event, tx)?;
        Ok(Outcome::Done)
    }

    /// Writes the tracking records and the note.
    fn remember(&self, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        for tracked in &self.tracked {
            let (key, expires) = (TRACKED.named(self.tenant, &tracked.name), tracked.expires);
            let is_valid = |known: Tracked| known.expires > tx.at;
            if tracked.is_new && tx.find_undamaged(&key)?.is_some_and(is_valid) {
                return Err(Rejected::Exists(Noun::Message));
            }
            tx.put(key, &Tracked { expires })?;
        }
        bounded("note", self.note.len(), MAX_NOTE_OCTETS)?;
        let step = TrailStep {
            at: tx.at,
            command: None,
            actor: String::new(),
            event: TrailEvent::Filtered {
                note: self.note.clone(),
            },
            headline: Headline::default(),
        };
        // No attempt has the number 0.
        tx.put(
            TrailKey::of_recipient(self.message, self.recipient, 0).key(self.tenant),
            &step,
        )
    }

    /// Stores a version, and says where its first copy is.
    fn file(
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
        // Messages of an account with the same id have the same content. RFC 8474 §5.1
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
                _ => count_reference(self.tenant, blob, tx)?,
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
