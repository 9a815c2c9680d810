//! Pending blobs: message data that is completely written, but that no record refers to yet. The command that will add the
//! reference owns such a blob, so the data is deleted if the command is never applied.

use std::{fmt::Debug, sync::Arc};

use bytes::Bytes;
use message::id::{BlobId, TenantId};
use serde::{Deserialize, Serialize};

use crate::record::{blob::BlobRef, trail::Headline};

/// A blob (the data of a message) whose writing is complete. The value goes into the command that stores the reference to the
/// blob. "Sealed" here means complete, not encrypted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedBlob {
    /// The reference to the blob that records will store.
    pub blob: BlobRef,
    /// The blob's last chunk in its stored form. It is written together with the command.
    pub last_chunk: Bytes,
    /// The message's Subject and Message-ID, taken from the first chunk, to be recorded in the message's delivery history.
    pub headline: Headline,
}

/// Deletes the chunks of a blob (message data) that no command has stored a reference to. This is a trait to avoid an import
/// cycle: commands own such blobs, and the queue that performs the deletion holds commands.
pub(crate) trait DiscardChunks: Debug + Send + Sync {
    fn discard_chunks(&self, tenant: TenantId, id: BlobId, chunks: u32);
}

/// A complete blob that no applied command refers to yet. When this value is dropped, the blob's chunks are deleted unless such
/// a command was applied in the meantime.
#[derive(Debug, Serialize, Deserialize)]
pub struct PendingBlob {
    /// The complete blob, with its last chunk.
    pub sealed: SealedBlob,
    #[serde(skip)]
    pub(crate) store: Option<(Arc<dyn DiscardChunks>, TenantId)>,
}

impl From<SealedBlob> for PendingBlob {
    /// Makes a `PendingBlob` that is not responsible for the blob's chunks: dropping the result deletes nothing.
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
