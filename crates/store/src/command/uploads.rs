//! Blobs that an account has uploaded through JMAP, to use them in later requests.
//!
//! One record lists an account's uploads, and the command that adds an upload removes the oldest ones beyond the limits. Uploads
//! do not count for the quota, so that a user with a full mailbox can still write mail.

use std::sync::Arc;

use message::id::{AccountId, TenantId};
use serde::{Deserialize, Serialize};

use super::references::{add_blob, release_blob};
use crate::{
    apply::{Outcome, Rejected, Transaction},
    key::{jmap::UPLOADED_BLOBS, mailbox::account_state},
    pending_blob::PendingBlob,
    record::jmap::{MAX_UPLOADS, UploadedBlobs, is_expired_upload},
};

/// Adds an upload. Removes expired uploads, and then the oldest uploads until the rest fits the limits. RFC 8620 §6
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeUploads {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that owns the uploads. If the account was deleted, all its uploads are removed.
    pub account: AccountId,
    /// The new upload; `None` only removes old uploads.
    pub add: Option<Arc<PendingBlob>>,
    /// The maximum total size in bytes of the account's uploads, which do not count for its quota.
    pub max_octets: u64,
}

impl ChangeUploads {
    pub(super) fn octets(&self) -> usize {
        self.add.as_ref().map_or(0, |blob| blob.sealed.last_chunk.len())
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = UPLOADED_BLOBS.named(self.tenant, &self.account.to_string());
        let UploadedBlobs(mut all) = tx.find_undamaged(&key)?.unwrap_or_default();
        let has_account = tx.exists(&account_state(self.tenant, self.account))?;
        if let Some(PendingBlob { sealed, .. }) = self.add.as_deref() {
            if !has_account {
                return Err(Rejected::NoSuchAccount);
            }
            add_blob(self.tenant, &sealed.blob, sealed.last_chunk.clone(), tx)?;
            all.push((sealed.blob.id, sealed.blob.octets));
        }

        // Go through the uploads from the newest to the oldest, so that the oldest are dropped when a limit is exceeded.
        let mut kept = Vec::new();
        let mut total = 0_u64;
        for (blob, octets) in all.into_iter().rev() {
            total = total.saturating_add(octets);
            let fits = total <= self.max_octets && kept.len() < MAX_UPLOADS;
            if has_account && fits && !is_expired_upload(blob, tx.at) {
                kept.push((blob, octets));
            } else {
                release_blob(self.tenant, blob, tx)?;
            }
        }
        kept.reverse();

        if kept.is_empty() {
            tx.delete(key);
        } else {
            tx.put(key, &UploadedBlobs(kept))?;
        }
        Ok(Outcome::Done)
    }
}
