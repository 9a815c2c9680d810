//! Commands on the messages of a mailbox. This file adds messages; its submodules change their flags and expunge them.

mod expunge;
mod flags;

use std::collections::BTreeSet;

use bytes::Bytes;
use message::{
    id::{AccountId, BlobId, MailboxId, MessageId, TenantId, ThreadId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

pub(super) use self::expunge::remove_message;
pub use self::{
    expunge::Expunge,
    flags::{ChangeFlags, ChangeOwnFlags, MAX_FLAGGED},
};
pub use super::limits::MAX_EXPUNGED;
use super::{
    mailbox::next_modseq, mailbox_state, references::add_reference, settle::PendingRecipient, spool::Accept,
    threads,
};
use crate::{
    apply::{
        Appended, Change, Outcome, Rejected, Transaction,
        change::{MailboxChange, MailboxEvent},
        check_limit,
        rejected::Noun,
    },
    key::{
        mailbox::{MailboxKey, account_state, tenant_state},
        trail::TrailKey,
    },
    record::{
        mailbox::{
            DocumentId, Flags, Keywords, MAX_KEYWORDS, MAX_MAILBOX_KEYWORDS, MAX_PREFIX_OCTETS,
            MAX_SUMMARY_OCTETS, MailboxMessage, MailboxState, MessageSummary, Parsed, StoredFlags,
            SystemFlags, Uid,
        },
        spool::RecipientNumber,
        state::{AccountState, TenantState, Usage},
        trail::{TrailEvent, TrailStep},
    },
};
pub use message::mailbox::FlagChange;

/// Moves a message from the spool into a mailbox. One transaction stores the message and removes its recipient from the spool.
///
/// This happens once for each recipient. A repeated command returns the first UID, whatever mailbox it names, as long as the
/// message's history is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Append {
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
    /// The mailbox that gets the message.
    pub mailbox: MailboxId,
    /// Header fields to put before the message; see
    /// [`MessageSummary::prefix`].
    pub prefix: Bytes,
    /// The IMAP flags and keywords that the message begins with.
    pub flags: Flags,
    /// The date that IMAP reports as INTERNALDATE.
    pub internal_date: Timestamp,
    /// The conversation thread proposed for the message. If one of its Message-IDs is already known in the account, the message
    /// joins that existing thread instead.
    pub thread: ThreadId,
    /// Whether all, part or none of the message's MIME structure was parsed to build the envelope and body structure that are
    /// cached for IMAP.
    pub parsed: Parsed,
    /// The encoded envelope, body structure and header fields; see [`MessageSummary::summary`].
    pub summary: Option<Bytes>,
    /// A delivery status notification (DSN) for the sender, to add to the mail queue in the same transaction.
    pub accept: Option<Box<Accept>>,
}

impl Append {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let pending = PendingRecipient::find(self.tenant, self.message, self.recipient, self.attempt, tx);
        let step = TrailKey::of_recipient(self.message, self.recipient, self.attempt);
        // Failing to find the pending recipient may mean that this command is a retry. Then the message's delivery history has an
        // entry for this attempt, from which the first outcome is returned again.
        if pending.is_err()
            && let Some(step) = tx.find_undamaged::<TrailStep>(&step.key(self.tenant))?
        {
            return match step.event {
                TrailEvent::Appended { appended, .. } => Ok(Outcome::Appended(appended)),
                _ => Err(Rejected::Stale("the attempt has ended")),
            };
        }
        let mut pending = pending?;

        let key = MailboxKey::new(self.tenant, self.account, self.mailbox);
        let message = AddedMessage {
            message: self.message,
            other_blob: pending.message.other_blob,
            size: pending.message.octets.saturating_add(self.prefix.len() as u64),
            flags: self.flags.clone(),
            internal_date: self.internal_date,
            document: None,
            thread: self.thread,
            summary: MessageSummary {
                prefix: self.prefix.clone(),
                parsed: self.parsed,
                summary: self.summary.clone(),
            },
        };
        let appended = message.add(&key, tx)?;
        check_account_quota(&key, tx)?;
        check_tenant_quota(self.tenant, tx)?;

        pending.publish(Some(appended), None, tx)?;
        // The new copy in the mailbox needs a reference to the message data. If this is the last recipient, the message leaves
        // the mail queue, and the copy takes over the queue's reference, which saves writing the reference count.
        if !pending.is_last() {
            add_reference(self.tenant, pending.message.blob(self.message), tx)?;
        }
        if let Some(accept) = &self.accept {
            accept.apply(tx)?;
        }

        let event = TrailEvent::Appended {
            account: self.account,
            appended,
            parsed: self.parsed,
        };
        pending.finish("", event, tx)?;
        Ok(Outcome::Appended(appended))
    }
}

/// A message that enters a mailbox by delivery, import or copy. The fields are those of [`MailboxMessage`].
pub(super) struct AddedMessage {
    pub(super) message: MessageId,
    pub(super) other_blob: Option<BlobId>,
    pub(super) size: u64,
    pub(super) flags: Flags,
    pub(super) internal_date: Timestamp,
    /// The message's number in the account's search index; `None` if the message is new to the account.
    pub(super) document: Option<DocumentId>,
    pub(super) thread: ThreadId,
    pub(super) summary: MessageSummary,
}

impl AddedMessage {
    /// Stores the message with the mailbox's next UID and the account's next MODSEQ. The caller must check quotas, and add the
    /// reference to the blob.
    pub(super) fn add(self, key: &MailboxKey, tx: &mut Transaction<'_>) -> Result<Appended, Rejected> {
        self.add_as(key, None, tx)
    }

    /// Like [`Self::add`], but stores the message under `uid` if one is given. The caller has checked that this UID is unused.
    pub(super) fn add_as(
        self,
        key: &MailboxKey,
        uid: Option<Uid>,
        tx: &mut Transaction<'_>,
    ) -> Result<Appended, Rejected> {
        let summary = self.summary.summary.as_ref().map_or(0, Bytes::len);
        check_limit(
            "added header fields",
            self.summary.prefix.len(),
            MAX_PREFIX_OCTETS,
        )?;
        check_limit("keywords", self.flags.keywords().len(), MAX_KEYWORDS)?;
        check_limit("summary", summary, MAX_SUMMARY_OCTETS)?;

        let tenant_key = tenant_state(key.tenant);
        let account_key = account_state(key.tenant, key.account);
        let mut tenant: TenantState = tx.get(&tenant_key, Rejected::NoSuchTenant)?;
        let mut account: AccountState = tx.get(&account_key, Rejected::NoSuchAccount)?;
        let mut mailbox = mailbox_state(key, tx)?;

        for usage in [&mut tenant.usage, &mut account.usage, &mut mailbox.usage] {
            *usage = usage.plus(Usage::of_message(self.size));
        }

        let uid = uid.unwrap_or(mailbox.uid_next);
        let modseq = next_modseq(&account)?;
        account.modseq = modseq;
        mailbox.highest_modseq = modseq;
        if uid < mailbox.uid_next {
            // The message was inserted below UIDs that clients already know, where they do not look for new messages. Raising
            // `vanished_floor` makes them read the whole mailbox again.
            mailbox.vanished_floor = modseq;
        } else {
            let uid_next = uid.next();
            mailbox.uid_next = uid_next.ok_or(Rejected::NotPermitted("no UID is left in the mailbox"))?;
        }
        update_flag_counts(&mut mailbox, None, Some(self.flags.system));

        // A copy within the account keeps the original's number in the search index (document id) and its conversation thread. A
        // message that is new to the account gets both here.
        let document = match self.document {
            Some(document) => document,
            None => allocate_document_id(&mut account)?,
        };

        let (flags, keywords) = number_keywords(key, &self.flags, tx)?;
        if let Some(keywords) = keywords {
            tx.put(key.keywords(), &keywords)?;
        }
        let thread = match &self.summary.summary {
            Some(summary) if self.document.is_none() => {
                threads::assign_thread(key, summary, self.thread, modseq, tx)?
            }
            _ => self.thread,
        };

        let row = MailboxMessage {
            message: self.message,
            other_blob: self.other_blob,
            size: self.size,
            flags,
            internal_date: self.internal_date,
            appended: modseq,
            modseq,
            document,
            thread,
            saved_after: tx.at.as_secs() as i64 - self.message.id().timestamp().as_secs() as i64,
        };
        tx.put(tenant_key, &tenant)?;
        tx.put(account_key, &account)?;
        tx.put(key.state(), &mailbox)?;
        tx.put(key.message(uid), &row)?;
        tx.put(key.summary(uid), &self.summary)?;

        tx.notify(Change::Mailbox(MailboxChange {
            tenant: key.tenant,
            mailbox: key.mailbox,
            state: mailbox,
            what: MailboxEvent::Appended {
                uid,
                message: self.message,
                size: self.size,
                flags: self.flags,
            },
        }));

        Ok(Appended {
            mailbox: key.mailbox,
            uid_validity: mailbox.uid_validity,
            uid,
            modseq,
        })
    }
}

/// Takes the account's next number for a message in the search index.
fn allocate_document_id(account: &mut AccountState) -> Result<DocumentId, Rejected> {
    let document = account.next_document;
    let next = document.next();
    account.next_document = next.ok_or(Rejected::NotPermitted("no document id is left in the account"))?;
    Ok(document)
}

pub(super) fn check_account_quota(key: &MailboxKey, tx: &Transaction<'_>) -> Result<(), Rejected> {
    let account: AccountState = tx.get(&account_state(key.tenant, key.account), Rejected::NoSuchAccount)?;
    if !account.limits.allow(account.usage) {
        return Err(Rejected::OverQuota { whose: Noun::Account });
    }
    Ok(())
}

pub(super) fn check_tenant_quota(tenant: TenantId, tx: &Transaction<'_>) -> Result<(), Rejected> {
    let tenant: TenantState = tx.get(&tenant_state(tenant), Rejected::NoSuchTenant)?;
    if !tenant.limits.allow(tenant.usage) {
        return Err(Rejected::OverQuota { whose: Noun::Tenant });
    }
    Ok(())
}

/// Updates a mailbox's counts of unseen and deleted messages for one message. `before` is `None` for an appended message, and
/// `after` is `None` for a removed one.
fn update_flag_counts(mailbox: &mut MailboxState, before: Option<SystemFlags>, after: Option<SystemFlags>) {
    let count = |counter: u32, has: fn(SystemFlags) -> bool| {
        let less = counter.saturating_sub(before.is_some_and(has).into());
        less.saturating_add(after.is_some_and(has).into())
    };
    mailbox.unseen = count(mailbox.unseen, SystemFlags::unseen);
    mailbox.deleted = count(mailbox.deleted, SystemFlags::deleted);
}

/// Converts flags to their stored form, in which keywords are numbers. Also returns the mailbox's list of keywords if it has
/// grown, in which case the caller must write the list.
fn number_keywords(
    key: &MailboxKey,
    flags: &Flags,
    tx: &Transaction<'_>,
) -> Result<(StoredFlags, Option<Keywords>), Rejected> {
    if flags.keywords().is_empty() {
        return Ok((Keywords::default().numbers(flags), None));
    }

    let mut keywords: Keywords = tx.find(&key.keywords())?.unwrap_or_default();
    let has_new = keywords.add(flags);
    check_limit(
        "keywords of the mailbox",
        keywords.all().len(),
        MAX_MAILBOX_KEYWORDS,
    )?;
    Ok((keywords.numbers(flags), has_new.then_some(keywords)))
}

/// Placeholder for the UID that a mailbox assigned last, in [`ChangeFlags`] and [`CopyMessages`](super::CopyMessages). It lets a
/// [`Batch`](super::Batch) refer to a message that the same batch has added. No message has this UID.
pub const LAST_UID: Uid = Uid::new(u32::MAX);

/// Sorts and deduplicates UIDs, and replaces the placeholder [`LAST_UID`] by the UID that the mailbox assigned last.
pub(super) fn resolve_uids(uids: &[Uid], mailbox: &MailboxState) -> BTreeSet<Uid> {
    let last = Uid::new(mailbox.uid_next.get().saturating_sub(1));
    let resolve = |&uid| if uid == LAST_UID { last } else { uid };
    uids.iter().map(resolve).collect()
}

/// A precondition for a [`Batch`](super::Batch), whose other commands would skip a missing message: changes nothing, but is
/// rejected with [`Rejected::Stale`] if the message is missing or has `\Deleted`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequireMessage {
    /// The mailbox that must have the message.
    pub mailbox: MailboxKey,
    /// The UID of the message that must exist.
    pub uid: Uid,
}

impl RequireMessage {
    pub(super) fn apply(&self, tx: &Transaction<'_>) -> Result<Outcome, Rejected> {
        match tx.find::<MailboxMessage>(&self.mailbox.message(self.uid))? {
            Some(row) if !row.flags.system.deleted() && tx.exists(&self.mailbox.state())? => {
                Ok(Outcome::Done)
            }
            _ => Err(Rejected::Stale("the message was moved or deleted")),
        }
    }
}

/// Deletes a message's entry in the index of changed messages. A message whose flags never changed has no entry.
fn delete_change_index_entry(key: &MailboxKey, uid: Uid, message: &MailboxMessage, tx: &mut Transaction<'_>) {
    if message.modseq != message.appended {
        tx.delete(key.changed(message.modseq, uid));
    }
}
