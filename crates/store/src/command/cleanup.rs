//! Commands that remove, in bounded steps, what deletions left and what is older than its retention time.

use std::collections::BTreeSet;

use message::{
    id::{AccountId, BlobId, CommandId, MailboxId, MessageId, ReceiptId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    collection,
    expunged::keeping_of_deleted,
    messages::{MAX_EXPUNGED, remove_message},
    references::delete_chunks,
};
use crate::{
    apply::{Outcome, Rejected, Transaction, bounded},
    key::{
        Key,
        directory::ban as ban_key,
        expunged::kept_mailbox,
        mailbox::{MailboxKey, blob_tombstone},
        once,
        spool::message as message_key,
        trail::{TrailKey, audit as audit_key},
        webhook::WEBHOOK_ATTEMPTS,
    },
    record::{
        ban::{Ban, Network},
        bucket::CHUNKS_PER_OBJECT,
        expunged::KeptMailbox,
        mailbox::{BlobTombstone, MailboxMessage, MailboxState, MailboxTombstone, ModSeq, Uid, Vanished},
    },
};

/// How many records one step removes.
pub const MAX_SWEEP: usize = 1000;

/// Removes a part of what a deletion left. The outcome says whether it was the last.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reap {
    /// The tenant.
    pub tenant: TenantId,
    /// The part.
    pub step: ReapStep,
}

/// What one step removes. Records that are gone already are skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReapStep {
    /// At most [`MAX_EXPUNGED`] messages of a deleted mailbox.
    Messages {
        /// The account that had the mailbox.
        account: AccountId,
        /// The deleted mailbox.
        mailbox: MailboxId,
        /// The messages.
        uids: Vec<Uid>,
    },
    /// At most [`MAX_SWEEP`] records of expunged messages of a deleted mailbox.
    Vanished {
        /// The account that had the mailbox.
        account: AccountId,
        /// The deleted mailbox.
        mailbox: MailboxId,
        /// The records.
        modseqs: Vec<ModSeq>,
    },
    /// At most [`MAX_SWEEP`] chunks of a deleted blob.
    Chunks(BlobId),
    /// At most [`MAX_SWEEP`] records of a deleted collection; with none, its tombstone.
    Collection(MailboxId, Vec<Key>),
}

impl Reap {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let finished = match &self.step {
            ReapStep::Messages {
                account,
                mailbox,
                uids,
            } => {
                bounded("messages", uids.len(), MAX_EXPUNGED)?;
                self.reap_mailbox(*account, *mailbox, tx, |key, rest, tx| {
                    let kept = keeping_of_deleted(key, tx)?;
                    for &uid in uids {
                        let reaped = reap_message(key, uid, kept.as_ref(), tx)?;
                        rest.messages = rest.messages.saturating_sub(reaped.into());
                    }
                    Ok(())
                })?
            }
            ReapStep::Vanished {
                account,
                mailbox,
                modseqs,
            } => {
                bounded("records", modseqs.len(), MAX_SWEEP)?;
                self.reap_mailbox(*account, *mailbox, tx, |key, rest, tx| {
                    for &modseq in modseqs {
                        if tx.exists(&key.vanished(modseq))? {
                            tx.delete(key.vanished(modseq));
                            rest.vanished = rest.vanished.saturating_sub(1);
                        }
                    }
                    Ok(())
                })?
            }
            ReapStep::Chunks(blob) => self.reap_chunks(*blob, tx)?,
            ReapStep::Collection(id, records) => {
                bounded("records", records.len(), MAX_SWEEP)?;
                collection::reap(self.tenant, *id, records, tx)?
            }
        };
        Ok(Outcome::Reaped { finished })
    }

    /// Removes records of a deleted mailbox, and the tombstone when nothing is left; says whether that is so.
    fn reap_mailbox(
        &self,
        account: AccountId,
        mailbox: MailboxId,
        tx: &mut Transaction<'_>,
        reap: impl FnOnce(&MailboxKey, &mut MailboxTombstone, &mut Transaction<'_>) -> Result<(), Rejected>,
    ) -> Result<bool, Rejected> {
        let key = MailboxKey::new(self.tenant, account, mailbox);
        let Some(mut rest) = tx.find::<MailboxTombstone>(&key.tombstone())? else {
            return Ok(true);
        };
        if rest.owner != account {
            return Err(Rejected::Stale("the mailbox belonged to another account"));
        }
        reap(&key, &mut rest, tx)?;
        if rest.messages == 0 && rest.vanished == 0 {
            tx.delete(key.tombstone());
            if tx.exists(&kept_mailbox(&key))? {
                tx.delete(kept_mailbox(&key));
            }
            return Ok(true);
        }
        tx.put(key.tombstone(), &rest)?;
        Ok(false)
    }

    fn reap_chunks(&self, blob: BlobId, tx: &mut Transaction<'_>) -> Result<bool, Rejected> {
        let key = blob_tombstone(self.tenant, blob);
        let Some(rest) = tx.find::<BlobTombstone>(&key)? else {
            return Ok(true);
        };
        // No step ends within an object.
        let step = MAX_SWEEP as u32 / CHUNKS_PER_OBJECT * CHUNKS_PER_OBJECT;
        let next = rest.chunks.min(rest.next.saturating_add(step));
        delete_chunks(self.tenant, blob, rest.next..next, tx)?;
        if next == rest.chunks {
            tx.delete(key);
            return Ok(true);
        }
        tx.put(key, &BlobTombstone { next, ..rest })?;
        Ok(false)
    }
}

/// Deletes a message of a deleted mailbox, also if its record is damaged; says whether it was there.
fn reap_message(
    key: &MailboxKey,
    uid: Uid,
    kept: Option<&KeptMailbox>,
    tx: &mut Transaction<'_>,
) -> Result<bool, Rejected> {
    let message_key = key.message(uid);
    if !tx.exists(&message_key)? {
        return Ok(false);
    }
    match tx.find_undamaged::<MailboxMessage>(&message_key)? {
        Some(message) => remove_message(key, uid, &message, kept, tx)?,
        None => {
            tx.delete(message_key);
            tx.delete(key.summary(uid));
        }
    }
    Ok(true)
}

/// Deletes records that are older than their retention time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sweep {
    /// The tenant; results of commands, bans and the audit log belong to no tenant.
    pub tenant: TenantId,
    /// Records from this time on stay, even if they are listed.
    pub before: Timestamp,
    /// The records.
    pub rows: SweepRows,
}

/// At most [`MAX_SWEEP`] records to delete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SweepRows {
    /// Results of commands.
    Results(Vec<CommandId>),
    /// Steps of the history of messages; those of messages in the spool stay.
    Trail(Vec<TrailKey>),
    /// Attempts of webhooks, by their names. The caller has checked their age.
    WebhookAttempts(Vec<String>),
    /// Records of expunged messages of one mailbox, from the oldest on.
    Vanished {
        /// The mailbox.
        mailbox: MailboxKey,
        /// The records.
        modseqs: Vec<ModSeq>,
    },
    /// Bans that ended before that time.
    Bans(Vec<Network>),
    /// Entries of the audit log.
    Audit(Vec<ReceiptId>),
    /// Records of removed items of one collection, from the oldest on.
    RemovedItems {
        /// The collection.
        collection: MailboxKey,
        /// The records.
        modseqs: Vec<ModSeq>,
    },
}

impl SweepRows {
    /// How many records there are.
    #[must_use]
    pub const fn count(&self) -> usize {
        match self {
            Self::Results(rows) => rows.len(),
            Self::Trail(rows) => rows.len(),
            Self::WebhookAttempts(rows) => rows.len(),
            Self::Vanished { modseqs, .. } | Self::RemovedItems { modseqs, .. } => modseqs.len(),
            Self::Bans(rows) => rows.len(),
            Self::Audit(rows) => rows.len(),
        }
    }
}

impl Sweep {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        bounded("records", self.rows.count(), MAX_SWEEP)?;
        match &self.rows {
            SweepRows::Results(ids) => {
                let old = ids.iter().filter(|id| id.id().timestamp() < self.before);
                old.for_each(|&id| tx.delete(once::result(id)));
            }
            SweepRows::Audit(ids) => {
                let old = ids.iter().filter(|id| id.id().timestamp() < self.before);
                old.for_each(|&id| tx.delete(audit_key(id)));
            }
            SweepRows::WebhookAttempts(names) => {
                for name in names {
                    tx.delete(WEBHOOK_ATTEMPTS.named(self.tenant, name));
                }
            }
            SweepRows::Trail(steps) => {
                for &step in steps {
                    if self.is_old(step.message, tx)? {
                        tx.delete(step.key(self.tenant));
                    }
                }
            }
            SweepRows::Vanished { mailbox, modseqs } => self.sweep_vanished(mailbox, modseqs, tx)?,
            SweepRows::RemovedItems { collection, modseqs } => {
                collection::sweep(collection, modseqs, self.before, tx)?;
            }
            SweepRows::Bans(networks) => {
                for network in networks {
                    let ban: Option<Ban> = tx.find_undamaged(&ban_key(network))?;
                    if ban
                        .and_then(|ban| ban.until)
                        .is_some_and(|until| until < self.before)
                    {
                        tx.delete(ban_key(network));
                    }
                }
            }
        }
        Ok(Outcome::Done)
    }

    /// Whether a message came before the given time and has left the spool.
    fn is_old(&self, message: MessageId, tx: &Transaction<'_>) -> Result<bool, Rejected> {
        Ok(message.id().timestamp() < self.before && !tx.exists(&message_key(self.tenant, message))?)
    }

    fn sweep_vanished(
        &self,
        mailbox: &MailboxKey,
        modseqs: &[ModSeq],
        tx: &mut Transaction<'_>,
    ) -> Result<(), Rejected> {
        let mut state: MailboxState = tx.get(&mailbox.state(), Rejected::NoSuchMailbox)?;
        let before = state.vanished;
        for modseq in modseqs.iter().copied().collect::<BTreeSet<_>>() {
            let key = mailbox.vanished(modseq);
            let vanished: Option<Vanished> = tx.find(&key)?;
            if vanished.is_some_and(|vanished| vanished.at < self.before) {
                tx.delete(key);
                state.vanished_floor = state.vanished_floor.max(modseq);
                state.vanished = state.vanished.saturating_sub(1);
            }
        }
        if state.vanished != before {
            tx.put(mailbox.state(), &state)?;
        }
        Ok(())
    }
}
