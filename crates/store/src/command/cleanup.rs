//! Garbage collection in bounded steps: [`Reap`] removes the contents of deleted mailboxes, collections and blobs, and [`Sweep`]
//! removes records that are older than their retention time.

use std::collections::BTreeSet;

use message::{
    id::{AccountId, BlobId, CommandId, MailboxId, MessageId, ReceiptId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

pub use super::limits::MAX_SWEEP;
use super::{
    collection,
    messages::{MAX_EXPUNGED, remove_message},
    references::delete_chunks,
    undelete::find_kept_deleted_mailbox,
};
use crate::{
    apply::{Outcome, Rejected, Transaction, check_limit},
    key::{
        Key,
        directory::ban as ban_key,
        expunged::kept_mailbox_key,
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

/// Garbage collection: removes a bounded number of the records that remain of a deleted mailbox, collection (such as a calendar)
/// or blob. The outcome says whether all are gone.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reap {
    /// The tenant that owned the deleted object.
    pub tenant: TenantId,
    /// The records to remove.
    pub step: ReapStep,
}

/// The records that one [`Reap`] command removes. Records that are already gone are skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReapStep {
    /// At most [`MAX_EXPUNGED`] messages of a deleted mailbox.
    Messages {
        /// The account that had the mailbox.
        account: AccountId,
        /// The deleted mailbox.
        mailbox: MailboxId,
        /// The UIDs of the messages to remove.
        uids: Vec<Uid>,
    },
    /// Removes at most [`MAX_SWEEP`] of the records in which a deleted mailbox remembered the UIDs of its expunged messages.
    Vanished {
        /// The account that had the mailbox.
        account: AccountId,
        /// The deleted mailbox.
        mailbox: MailboxId,
        /// The MODSEQs under which the records of expunged messages are stored.
        modseqs: Vec<ModSeq>,
    },
    /// At most [`MAX_SWEEP`] chunks of a deleted blob.
    Chunks(BlobId),
    /// Removes at most [`MAX_SWEEP`] records of a deleted collection, such as a calendar. With an empty list, removes the
    /// tombstone that marks the collection as deleted.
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
                check_limit("messages", uids.len(), MAX_EXPUNGED)?;
                self.reap_mailbox(*account, *mailbox, tx, |key, rest, tx| {
                    let kept = find_kept_deleted_mailbox(key, tx)?;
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
                check_limit("records", modseqs.len(), MAX_SWEEP)?;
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
                check_limit("records", records.len(), MAX_SWEEP)?;
                collection::remove_records_of_deleted_collection(self.tenant, *id, records, tx)?
            }
        };
        Ok(Outcome::Reaped { finished })
    }

    /// Calls `reap` to remove some of the records that remain of a deleted mailbox. When none is left, also removes the mailbox's
    /// deletion marker (tombstone). Returns whether the mailbox is completely gone.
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
            if tx.exists(&kept_mailbox_key(&key))? {
                tx.delete(kept_mailbox_key(&key));
            }
            return Ok(true);
        }

        tx.put(key.tombstone(), &rest)?;
        Ok(false)
    }

    /// Deletes the next chunks of a deleted blob. Returns whether the blob is completely gone.
    fn reap_chunks(&self, blob: BlobId, tx: &mut Transaction<'_>) -> Result<bool, Rejected> {
        let key = blob_tombstone(self.tenant, blob);
        let Some(rest) = tx.find::<BlobTombstone>(&key)? else {
            return Ok(true);
        };

        // Round the number of chunks down to a multiple of the chunks in one S3 object, so that no object is deleted only in
        // part.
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

/// Deletes a message of a deleted mailbox, even if its record is damaged. Returns whether the message existed.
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
    /// The tenant of the records. It is ignored for results of commands, bans and the audit log, which belong to no tenant.
    pub tenant: TenantId,
    /// The cutoff time. Records from this time or later are not deleted, even if they are listed in `rows`.
    pub before: Timestamp,
    /// The records to delete if they are old enough.
    pub rows: SweepRows,
}

/// At most [`MAX_SWEEP`] records to delete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SweepRows {
    /// The stored outcomes of the commands with these ids.
    Results(Vec<CommandId>),
    /// Entries ("steps") in the delivery history of messages. The entries of a message that is still in the mail queue are kept.
    Trail(Vec<TrailKey>),
    /// Logged attempts to call webhooks, by the names of their records. The caller has checked that they are old enough to be
    /// deleted.
    WebhookAttempts(Vec<String>),
    /// Records of expunged messages of one mailbox, from the oldest on.
    Vanished {
        /// The mailbox from which the messages were expunged.
        mailbox: MailboxKey,
        /// The MODSEQs under which the records of expunged messages are stored.
        modseqs: Vec<ModSeq>,
    },
    /// Bans that ended before [`Sweep::before`].
    Bans(Vec<Network>),
    /// Entries of the audit log.
    Audit(Vec<ReceiptId>),
    /// The records that tell clients which items were removed from one collection (such as a calendar), from the oldest on.
    RemovedItems {
        /// The collection from which the items were removed.
        collection: MailboxKey,
        /// The MODSEQs under which the records of removed items are stored.
        modseqs: Vec<ModSeq>,
    },
}

impl SweepRows {
    /// Returns the number of listed records.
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
        check_limit("records", self.rows.count(), MAX_SWEEP)?;

        match &self.rows {
            SweepRows::Results(ids) => {
                for &id in ids {
                    if id.id().timestamp() < self.before {
                        tx.delete(once::result(id));
                    }
                }
            }
            SweepRows::Audit(ids) => {
                for &id in ids {
                    if id.id().timestamp() < self.before {
                        tx.delete(audit_key(id));
                    }
                }
            }
            SweepRows::WebhookAttempts(names) => {
                for name in names {
                    tx.delete(WEBHOOK_ATTEMPTS.named(self.tenant, name));
                }
            }
            SweepRows::Trail(steps) => {
                for &step in steps {
                    if self.is_history_expired(step.message, tx)? {
                        tx.delete(step.key(self.tenant));
                    }
                }
            }
            SweepRows::Vanished { mailbox, modseqs } => self.sweep_vanished(mailbox, modseqs, tx)?,
            SweepRows::RemovedItems { collection, modseqs } => {
                collection::delete_old_removal_records(collection, modseqs, self.before, tx)?;
            }
            SweepRows::Bans(networks) => {
                for network in networks {
                    let ban: Option<Ban> = tx.find_undamaged(&ban_key(network))?;
                    let ban_end = ban.and_then(|ban| ban.until);
                    if ban_end.is_some_and(|until| until < self.before) {
                        tx.delete(ban_key(network));
                    }
                }
            }
        }
        Ok(Outcome::Done)
    }

    /// Whether a message's delivery history may be deleted: the message arrived before the cutoff time `self.before`, and has
    /// left the mail queue.
    fn is_history_expired(&self, message: MessageId, tx: &Transaction<'_>) -> Result<bool, Rejected> {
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
