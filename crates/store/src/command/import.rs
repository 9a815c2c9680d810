//! Commands that add messages to a mailbox without the spool: from a client, or from another mailbox.
//!
//! A copy writes the summary again, so that the summaries of a mailbox are read in the order of its UIDs.

use std::sync::Arc;

use bytes::Bytes;
use message::{
    id::{BlobId, MessageId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    mailbox_state,
    messages::{AddedMessage, Expunge, check_account_quota, check_tenant_quota, resolved},
    references::{add_blob, count_reference},
};
use crate::{
    apply::{Copied, Outcome, Rejected, Transaction, bounded, rejected::Noun},
    blob::PendingBlob,
    key::{
        blob::blob as blob_key,
        mailbox::{MailboxKey, account_state, tenant_state},
    },
    record::{
        blob::BlobRow,
        mailbox::{
            Flags, Keywords, MailboxMessage, MessageSummary, Parsed, Rights, SystemFlags, Uid, own_thread,
        },
        state::{AccountState, Limits, TenantState},
    },
};

/// How many messages one command may import.
pub const MAX_IMPORTED: usize = 1000;
/// The limit of the sum of [`NewMessage::octets`] in one command.
pub const MAX_IMPORTED_OCTETS: usize = 7 << 20;
/// How many messages one command may copy: their summaries must fit into one transaction.
pub const MAX_COPIED: usize = 512;
/// Octets that the copy of an ordinary message writes.
pub(super) const USUAL_COPY_OCTETS: usize = 2048;

/// Adds messages to a mailbox, all or none. They get consecutive UIDs; the outcome is [`Outcome::Appended`] of
/// the first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportMessages {
    /// The mailbox.
    pub mailbox: MailboxKey,
    /// 1 to [`MAX_IMPORTED`] messages.
    pub messages: Vec<NewMessage>,
    /// A message that is expunged before quotas are checked (RFC 8508); `NoSuchMessage` if it is missing.
    pub replace: Option<(MailboxKey, Uid)>,
}

/// A message to import.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewMessage {
    /// Its data, whose id becomes that of the message.
    pub blob: Arc<PendingBlob>,
    /// Flags and keywords.
    pub flags: Flags,
    /// INTERNALDATE.
    pub internal_date: Timestamp,
    /// Its conversation; without one it is alone in a new one.
    pub thread: Option<ThreadId>,
    /// Whether `summary` is complete.
    pub parsed: Parsed,
    /// See [`MessageSummary::summary`].
    pub summary: Option<Bytes>,
}

impl NewMessage {
    /// Octets that it adds to the command: the summary and the last chunk. Other chunks are stored already.
    #[must_use]
    pub fn octets(&self) -> usize {
        self.blob.sealed.last_chunk.len() + self.summary.as_ref().map_or(0, Bytes::len)
    }

    fn import(&self, key: &MailboxKey, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        self.import_as(key, None, tx)
    }

    /// Without a UID, it gets the next one.
    pub(super) fn import_as(
        &self,
        key: &MailboxKey,
        uid: Option<Uid>,
        tx: &mut Transaction<'_>,
    ) -> Result<Outcome, Rejected> {
        add_blob(
            key.tenant,
            &self.blob.sealed.blob,
            self.blob.sealed.last_chunk.clone(),
            tx,
        )?;
        let blob = &self.blob.sealed.blob;
        let message = MessageId::new(blob.id.id());
        let added = AddedMessage {
            message,
            other_blob: None,
            size: blob.octets,
            flags: self.flags.clone(),
            internal_date: self.internal_date,
            document: None,
            thread: self.thread.unwrap_or(own_thread(message)),
            summary: MessageSummary {
                prefix: Bytes::new(),
                parsed: self.parsed,
                summary: self.summary.clone(),
            },
        };
        added.add_as(key, uid, tx).map(Outcome::Appended)
    }
}

impl ImportMessages {
    pub(super) fn octets(&self) -> usize {
        self.messages.iter().map(NewMessage::octets).sum()
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        bounded("messages", self.messages.len(), MAX_IMPORTED)?;
        bounded("octets of messages", self.octets(), MAX_IMPORTED_OCTETS)?;
        let Some((first, others)) = self.messages.split_first() else {
            return Err(Rejected::NotPermitted("there is no message to import"));
        };
        let outcome = first.import(&self.mailbox, tx)?;
        for message in others {
            message.import(&self.mailbox, tx)?;
        }
        if let Some((mailbox, uid)) = self.replace {
            mailbox_state(&mailbox, tx)?;
            let replaced: MailboxMessage = tx.get(&mailbox.message(uid), Rejected::NoSuchMessage)?;
            expunge(mailbox, vec![uid], tx)?;

            // Removing the attachments of a message is a way to make room, unless a copy keeps them.
            if mailbox.account == self.mailbox.account
                && others.is_empty()
                && first.blob.sealed.blob.octets <= replaced.size
                && !tx.exists(&blob_key(mailbox.tenant, replaced.blob()))?
            {
                return Ok(outcome);
            }
        }
        check_account_quota(&self.mailbox, tx)?;
        check_tenant_quota(self.mailbox.tenant, tx)?;
        Ok(outcome)
    }
}

/// Copies or moves messages within a tenant. Missing messages are skipped. A quota is checked only if its
/// usage grows. Copies within an account share their data, and may exceed it by a bounded amount: many clients delete a message
/// by copying it to Trash first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CopyMessages {
    /// The mailbox that has them.
    pub from: MailboxKey,
    /// The mailbox that gets them, which may be the same.
    pub to: MailboxKey,
    /// At most [`MAX_COPIED`] messages.
    pub uids: Vec<Uid>,
    /// Whether the originals are expunged.
    pub remove: bool,
    /// The user's rights to `to`. Flags that they do not allow are dropped. RFC 4314 §4
    pub rights: Rights,
}

impl CopyMessages {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        bounded("messages", self.uids.len(), MAX_COPIED)?;
        let (from, to) = (&self.from, &self.to);
        if from.tenant != to.tenant {
            return Err(Rejected::NotPermitted(
                "the mailboxes belong to different tenants",
            ));
        }
        let source = mailbox_state(from, tx)?;
        let uid_validity = mailbox_state(to, tx)?.uid_validity;
        let keywords: Keywords = tx.find(&from.keywords())?.unwrap_or_default();
        let is_same_account = from.account == to.account;

        let mut uids = Vec::new();
        let mut blobs = Vec::new();
        // Higher UIDs could be those of the copies.
        for &uid in resolved(&self.uids, &source).range(..source.uid_next) {
            let Some(row) = tx.find::<MailboxMessage>(&from.message(uid))? else {
                continue;
            };
            let copy = AddedMessage {
                message: row.message,
                other_blob: row.other_blob,
                size: row.size,
                flags: self.allowed(keywords.flags(&row.flags)),
                internal_date: row.internal_date,
                document: is_same_account.then_some(row.document),
                thread: row.thread,
                summary: tx.get(&from.summary(uid), Rejected::broken("a message has no summary"))?,
            };
            uids.push((uid, copy.add(to, tx)?.uid));
            count_reference(to.tenant, row.blob(), tx)?;
            blobs.push(row.blob());
        }
        if !uids.is_empty() {
            if !is_same_account {
                check_account_quota(to, tx)?;
            }
            if self.remove {
                expunge(*from, uids.iter().map(|(original, _)| *original).collect(), tx)?;
            } else if is_same_account {
                check_own_copies(to, &blobs, tx)?;
            } else {
                check_tenant_quota(to.tenant, tx)?;
            }
        }
        Ok(Outcome::Copied(Copied { uid_validity, uids }))
    }

    fn allowed(&self, flags: Flags) -> Flags {
        let system = flags.system;
        let mut allowed = if self.rights.has(Rights::WRITE) {
            flags
        } else {
            Flags::default()
        };
        for (flag, right) in [
            (SystemFlags::SEEN, Rights::SEEN),
            (SystemFlags::DELETED, Rights::DELETE_MESSAGES),
        ] {
            allowed.system = match system.has(flag) && self.rights.has(right) {
                true => allowed.system.with(flag),
                false => allowed.system.without(flag),
            };
        }
        allowed
    }
}

/// Allows copies up to twice the quotas. Above that, as after a quota was lowered, only the first copy of each message.
fn check_own_copies(to: &MailboxKey, blobs: &[BlobId], tx: &Transaction<'_>) -> Result<(), Rejected> {
    let account: AccountState = tx.get(&account_state(to.tenant, to.account), Rejected::NoSuchAccount)?;
    let tenant: TenantState = tx.get(&tenant_state(to.tenant), Rejected::NoSuchTenant)?;
    let whose = if !doubled(account.limits).allow(account.usage) {
        Noun::Account
    } else if !doubled(tenant.limits).allow(tenant.usage) {
        Noun::Tenant
    } else {
        return Ok(());
    };

    for blob in blobs {
        let row: BlobRow = tx.get(
            &blob_key(to.tenant, *blob),
            Rejected::broken("a message has no blob"),
        )?;
        if row.refs > 2 {
            return Err(Rejected::OverQuota { whose });
        }
    }
    Ok(())
}

fn doubled(limits: Limits) -> Limits {
    Limits {
        octets: limits.octets.map(|most| most.saturating_mul(2)),
        messages: limits.messages.map(|most| most.saturating_mul(2)),
    }
}

fn expunge(mailbox: MailboxKey, uids: Vec<Uid>, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
    Expunge {
        mailbox,
        uids,
        only_deleted: false,
    }
    .for_good(tx)
}
