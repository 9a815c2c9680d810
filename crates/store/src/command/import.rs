//! Commands that add messages to a mailbox without going through the mail queue: from a client, or from another mailbox.
//!
//! A copy writes the message's summary (its cached header fields and structure) again under the new UID, so that a scan reads the
//! summaries of a mailbox in UID order.

use std::sync::Arc;

use bytes::Bytes;
use message::{
    id::{BlobId, MessageId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    mailbox_state,
    messages::{AddedMessage, Expunge, check_account_quota, check_tenant_quota, resolve_uids},
    references::{add_blob, add_reference},
};
use crate::{
    apply::{Copied, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        blob::blob as blob_key,
        mailbox::{MailboxKey, account_state, tenant_state},
    },
    pending_blob::PendingBlob,
    record::{
        blob::BlobRow,
        mailbox::{
            Flags, Keywords, MailboxMessage, MessageSummary, Parsed, Rights, SystemFlags, Uid,
            derive_thread_id,
        },
        state::{AccountState, Limits, TenantState},
    },
};

/// How many messages one command may import.
pub const MAX_IMPORTED: usize = 1000;
/// The most bytes that the messages may add to one import command: the limit for the sum of their [`NewMessage::octets`].
pub const MAX_IMPORTED_OCTETS: usize = 7 << 20;
/// How many messages one command may copy. Each copy rewrites the message's cached header fields and structure, and all these
/// writes must fit into one transaction.
pub const MAX_COPIED: usize = 512;
/// Estimated number of bytes that copying an ordinary message writes.
pub(super) const USUAL_COPY_OCTETS: usize = 2048;

/// Adds messages to a mailbox, all or none. The messages get consecutive UIDs, and the outcome is [`Outcome::Appended`] for the
/// first message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportMessages {
    /// The mailbox that gets the messages.
    pub mailbox: MailboxKey,
    /// 1 to [`MAX_IMPORTED`] messages.
    pub messages: Vec<NewMessage>,
    /// For IMAP REPLACE (RFC 8508): a message to expunge before quotas are checked. The command is rejected with `NoSuchMessage`
    /// if that message is missing.
    pub replace: Option<(MailboxKey, Uid)>,
}

/// A message to import.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewMessage {
    /// The message data. The id of the blob becomes the id of the message.
    pub blob: Arc<PendingBlob>,
    /// The IMAP flags and keywords that the message begins with.
    pub flags: Flags,
    /// The date that IMAP reports as INTERNALDATE.
    pub internal_date: Timestamp,
    /// The conversation thread proposed for the message; `None` proposes a new thread. If one of its Message-IDs is already known
    /// in the account, the message joins that existing thread instead.
    pub thread: Option<ThreadId>,
    /// Whether all, part or none of the message's MIME structure was parsed to build the envelope and body structure that are
    /// cached for IMAP.
    pub parsed: Parsed,
    /// The encoded envelope, body structure and header fields; see [`MessageSummary::summary`].
    pub summary: Option<Bytes>,
}

impl NewMessage {
    /// Returns how many bytes this message adds to the command: its cached header fields and structure, and the last chunk of its
    /// data. The other chunks are already stored.
    #[must_use]
    pub fn octets(&self) -> usize {
        self.blob.sealed.last_chunk.len() + self.summary.as_ref().map_or(0, Bytes::len)
    }

    fn import(&self, key: &MailboxKey, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        self.import_as(key, None, tx)
    }

    /// Adds the message to a mailbox under `uid`, or under the mailbox's next UID if `uid` is `None`.
    pub(super) fn import_as(
        &self,
        key: &MailboxKey,
        uid: Option<Uid>,
        tx: &mut Transaction<'_>,
    ) -> Result<Outcome, Rejected> {
        let blob = &self.blob.sealed.blob;
        add_blob(key.tenant, blob, self.blob.sealed.last_chunk.clone(), tx)?;

        let message = MessageId::new(blob.id.id());
        let added = AddedMessage {
            message,
            other_blob: None,
            size: blob.octets,
            flags: self.flags.clone(),
            internal_date: self.internal_date,
            document: None,
            thread: self.thread.unwrap_or(derive_thread_id(message)),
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
        check_limit("messages", self.messages.len(), MAX_IMPORTED)?;
        check_limit("octets of messages", self.octets(), MAX_IMPORTED_OCTETS)?;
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

            // Replacing a message by one that is no larger skips the quota check, so that users can make room by removing
            // attachments. The quota is still checked if another copy of the replaced message keeps its data from being freed.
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

/// Copies or moves messages within a tenant. Missing messages are skipped. A quota is checked only if the usage that it limits
/// grows. Copies within an account share their data, and may exceed the quota by a bounded amount, because many clients delete a
/// message by copying it to Trash first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CopyMessages {
    /// The source mailbox.
    pub from: MailboxKey,
    /// The destination mailbox, which may be the source.
    pub to: MailboxKey,
    /// The UIDs of the messages to copy: at most [`MAX_COPIED`].
    pub uids: Vec<Uid>,
    /// Whether the originals are expunged, which makes the copy a move.
    pub remove: bool,
    /// The user's rights to the destination mailbox. Flags that the user may not set there are dropped. RFC 4314 §4
    pub rights: Rights,
}

impl CopyMessages {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("messages", self.uids.len(), MAX_COPIED)?;
        let from = &self.from;
        let to = &self.to;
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
        // Skip UIDs that did not exist before this command (UIDNEXT and above). When source and destination are the same mailbox,
        // such UIDs could otherwise select the new copies.
        for &uid in resolve_uids(&self.uids, &source).range(..source.uid_next) {
            let Some(row) = tx.find::<MailboxMessage>(&from.message(uid))? else {
                continue;
            };
            let copy = AddedMessage {
                message: row.message,
                other_blob: row.other_blob,
                size: row.size,
                flags: self.filter_flags_by_rights(keywords.flags(&row.flags)),
                internal_date: row.internal_date,
                document: is_same_account.then_some(row.document),
                thread: row.thread,
                summary: tx.get(&from.summary(uid), Rejected::broken("a message has no summary"))?,
            };
            uids.push((uid, copy.add(to, tx)?.uid));
            add_reference(to.tenant, row.blob(), tx)?;
            blobs.push(row.blob());
        }

        if !uids.is_empty() {
            if !is_same_account {
                check_account_quota(to, tx)?;
            }
            if self.remove {
                expunge(*from, uids.iter().map(|(original, _)| *original).collect(), tx)?;
            } else if is_same_account {
                check_quota_for_own_copies(to, &blobs, tx)?;
            } else {
                check_tenant_quota(to.tenant, tx)?;
            }
        }
        Ok(Outcome::Copied(Copied { uid_validity, uids }))
    }

    fn filter_flags_by_rights(&self, flags: Flags) -> Flags {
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
            allowed.system = if system.has(flag) && self.rights.has(right) {
                allowed.system.with(flag)
            } else {
                allowed.system.without(flag)
            };
        }
        allowed
    }
}

/// Checks the quota after messages were copied within one account. Such copies may fill up to twice the quota of the account and
/// of the tenant. Beyond that, for example after a quota was lowered, a message may be copied only if it has no other copy yet.
fn check_quota_for_own_copies(
    to: &MailboxKey,
    blobs: &[BlobId],
    tx: &Transaction<'_>,
) -> Result<(), Rejected> {
    let account: AccountState = tx.get(&account_state(to.tenant, to.account), Rejected::NoSuchAccount)?;
    let tenant: TenantState = tx.get(&tenant_state(to.tenant), Rejected::NoSuchTenant)?;
    let whose = if !double_limits(account.limits).allow(account.usage) {
        Noun::Account
    } else if !double_limits(tenant.limits).allow(tenant.usage) {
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

fn double_limits(limits: Limits) -> Limits {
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
    .apply_permanently(tx)
}
