//! Keeping deleted messages for a while, bringing them back, and forgetting them.

use message::id::{BlobId, TenantId};
use serde::{Deserialize, Serialize};

use super::{
    messages::{AddedMessage, Expunge, MAX_EXPUNGED, check_account_quota, check_tenant_quota},
    references::release_blob,
};
use crate::{
    apply::{Outcome, Rejected, Transaction, bounded},
    key::{
        expunged::{EXPUNGED, keeps_expunged, kept_mailbox, name},
        mailbox::{MailboxKey, account_state},
    },
    record::{
        expunged::{ExpungedMessage, KeptMailbox},
        mailbox::{Mailbox, MailboxMessage, MessageSummary, Parsed, SystemFlags, Uid},
    },
};

/// Name and keywords of a mailbox, if what is deleted from it is to be kept. Damage must not block a deletion.
pub(super) fn keeping(key: &MailboxKey, tx: &Transaction<'_>) -> Result<Option<KeptMailbox>, Rejected> {
    if !tx.exists(&keeps_expunged())? {
        return Ok(None);
    }
    let keywords = tx.find_undamaged(&key.keywords())?.unwrap_or_default();
    let mailbox: Option<Mailbox> = tx.find_undamaged(&key.mailbox())?;
    Ok(mailbox.map(|mailbox| KeptMailbox {
        name: mailbox.name,
        keywords,
    }))
}

/// The same for a deleted mailbox. Nothing is kept for an account that is gone.
pub(super) fn keeping_of_deleted(
    key: &MailboxKey,
    tx: &Transaction<'_>,
) -> Result<Option<KeptMailbox>, Rejected> {
    if !tx.exists(&account_state(key.tenant, key.account))? {
        return Ok(None);
    }
    tx.find_undamaged(&kept_mailbox(key))
}

/// Records a message that is being deleted. The record takes over its reference to the data.
pub(super) fn keep(
    key: &MailboxKey,
    mailbox: &KeptMailbox,
    uid: Uid,
    message: &MailboxMessage,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let Some(summary) = tx.find_undamaged::<MessageSummary>(&key.summary(uid))? else {
        return release_blob(key.tenant, message.blob(), tx);
    };

    let mut flags = mailbox.keywords.flags(&message.flags);
    flags.system = flags.system.without(SystemFlags::DELETED);
    let row = ExpungedMessage {
        at: tx.at,
        mailbox: mailbox.name.clone(),
        message: message.message,
        blob: message.blob(),
        prefix: summary.prefix,
        size: message.size,
        flags,
        internal_date: message.internal_date,
        thread: message.thread,
    };
    tx.put(EXPUNGED.named(key.tenant, &name(key, uid, tx.at)), &row)
}

/// Like [`Expunge`], but the messages cannot come back.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExpungeForGood(pub Expunge);

impl ExpungeForGood {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        self.0.for_good(tx)
    }
}

/// Brings deleted messages back, with new UIDs. Those that are not kept any more are skipped, so a repetition doubles nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unexpunge {
    /// A mailbox of the account that had them.
    pub to: MailboxKey,
    /// The [names](name) of at most [`MAX_EXPUNGED`] messages.
    pub names: Vec<String>,
}

impl Unexpunge {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        bounded("messages", self.names.len(), MAX_EXPUNGED)?;
        let of_account = format!("{}/", self.to.account);

        for name in &self.names {
            if !name.starts_with(&of_account) {
                return Err(Rejected::NotPermitted("the message belongs to another account"));
            }
            let key = EXPUNGED.named(self.to.tenant, name);
            let Some(row) = tx.find::<ExpungedMessage>(&key)? else {
                continue;
            };

            let message = AddedMessage {
                message: row.message,
                other_blob: Some(row.blob).filter(|blob| *blob != BlobId::new(row.message.id())),
                size: row.size,
                flags: row.flags,
                internal_date: row.internal_date,
                document: None,
                thread: row.thread,
                summary: MessageSummary {
                    prefix: row.prefix,
                    parsed: Parsed::Whole,
                    summary: None,
                },
            };
            message.add(&self.to, tx)?;
            tx.delete(key);
        }

        check_account_quota(&self.to, tx)?;
        check_tenant_quota(self.to.tenant, tx)?;
        Ok(Outcome::Done)
    }
}

/// Deletes kept messages for good. The caller has checked their age and the legal holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForgetExpunged {
    /// Their tenant.
    pub tenant: TenantId,
    /// The [names](name) of at most [`MAX_EXPUNGED`] messages.
    pub names: Vec<String>,
}

impl ForgetExpunged {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        bounded("messages", self.names.len(), MAX_EXPUNGED)?;
        for name in &self.names {
            let key = EXPUNGED.named(self.tenant, name);
            if let Some(row) = tx.find_undamaged::<ExpungedMessage>(&key)? {
                release_blob(self.tenant, row.blob, tx)?;
            }
            tx.delete(key);
        }
        Ok(Outcome::Done)
    }
}
