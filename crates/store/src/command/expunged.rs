//! Commands for undelete: restoring expunged messages that were kept, and deleting messages permanently.

use message::id::{BlobId, TenantId};
use serde::{Deserialize, Serialize};

use super::{
    messages::{AddedMessage, Expunge, MAX_EXPUNGED, check_account_quota, check_tenant_quota},
    references::release_blob,
};
use crate::{
    apply::{Outcome, Rejected, Transaction, check_limit},
    key::{expunged::EXPUNGED, mailbox::MailboxKey},
    record::{
        expunged::ExpungedMessage,
        mailbox::{MessageSummary, Parsed},
    },
};

/// Like [`Expunge`], but the messages are not kept for undelete.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExpungeForGood(pub Expunge);

impl ExpungeForGood {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        self.0.apply_permanently(tx)
    }
}

/// Restores expunged messages, with new UIDs. Messages that are no longer kept are skipped, so a repeated command creates no
/// duplicates.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unexpunge {
    /// The destination: a mailbox of the account from which the messages were expunged.
    pub to: MailboxKey,
    /// The record [names](crate::key::expunged::name) of the expunged messages to restore: at most [`MAX_EXPUNGED`].
    pub names: Vec<String>,
}

impl Unexpunge {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("messages", self.names.len(), MAX_EXPUNGED)?;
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

/// Permanently deletes messages that were kept for undelete. The caller has checked their age and the legal holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForgetExpunged {
    /// The tenant that the messages belong to.
    pub tenant: TenantId,
    /// The record [names](crate::key::expunged::name) of the expunged messages to delete: at most [`MAX_EXPUNGED`].
    pub names: Vec<String>,
}

impl ForgetExpunged {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("messages", self.names.len(), MAX_EXPUNGED)?;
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
