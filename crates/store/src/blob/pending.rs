//! Blobs that a command owns until it is applied.

use std::{fmt::Debug, sync::Arc};

use message::id::{BlobId, TenantId};
use serde::{Deserialize, Serialize};

use super::SealedBlob;

/// What a pending blob needs of the store, so that commands do not depend on the queue in which they wait.
pub(super) trait DiscardChunks: Debug + Send + Sync {
    fn discard_chunks(&self, tenant: TenantId, id: BlobId, chunks: u32);
}

/// A complete blob. When this is dropped, its chunks are deleted unless a command that refers to it was applied.
#[derive(Debug, Serialize, Deserialize)]
pub struct PendingBlob {
    /// The blob.
    pub sealed: SealedBlob,
    #[serde(skip)]
    pub(super) store: Option<(Arc<dyn DiscardChunks>, TenantId)>,
}

impl From<SealedBlob> for PendingBlob {
    /// The chunks still belong to the caller.
    fn from(sealed: SealedBlob) -> Self {
        Self { sealed, store: None }
    }
}

impl Drop for PendingBlob {
    fn drop(&mut self) {
        if let Some((store, tenant)) = &self.store {
            let blob = &self.sealed.blob;
            store.discard_chunks(*tenant, blob.id, blob.chunks.saturating_sub(1));
        }
    }
}
