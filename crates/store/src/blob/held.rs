//! Chunks that are held in memory, up to a limit, until their blob is [uploaded directly](super::direct) to the S3 bucket.

use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use message::id::{BlobId, TenantId};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The limit in bytes for all chunks that are held in memory together. A blob takes three times its size while it is uploaded
/// and read back.
const MAX_HELD_BYTES: usize = 64 << 20;

/// For the memory limit, each chunk that waits for its upload counts as at least this many bytes. This also limits the number of
/// such chunks, and of their S3 objects.
const MIN_COUNTED_BYTES_PER_CHUNK: usize = 16 << 10;

/// The chunks of message data that wait in memory to be uploaded straight to the S3 bucket. The last chunk of each blob is not
/// here, but in its [`SealedBlob`](super::SealedBlob).
pub(crate) struct HeldChunks {
    blobs: Mutex<HashMap<(TenantId, BlobId), Vec<HeldChunk>>>,
    free_bytes: Arc<Semaphore>,
}

pub(super) struct HeldChunk {
    pub(super) stored: Bytes,
    _memory: OwnedSemaphorePermit,
}

impl Default for HeldChunks {
    fn default() -> Self {
        Self {
            blobs: Mutex::default(),
            free_bytes: Arc::new(Semaphore::new(MAX_HELD_BYTES)),
        }
    }
}

impl HeldChunks {
    /// Adds the next chunk of a blob. Returns `false` if there is no memory for the chunk.
    pub(super) fn push(&self, tenant: TenantId, id: BlobId, stored: &[u8]) -> bool {
        let bytes = stored.len().max(MIN_COUNTED_BYTES_PER_CHUNK) as u32;
        let Ok(memory) = Arc::clone(&self.free_bytes).try_acquire_many_owned(bytes) else {
            return false;
        };

        // Copy the bytes, because the compressor's buffer can be much larger than the bytes that are counted.
        let chunk = HeldChunk {
            stored: Bytes::copy_from_slice(stored),
            _memory: memory,
        };
        self.blobs.lock().entry((tenant, id)).or_default().push(chunk);
        true
    }

    /// Returns a chunk that waits in memory for its upload to the S3 bucket, in its encoded form; `None` if that chunk is not in
    /// memory.
    pub(crate) fn get(&self, tenant: TenantId, id: BlobId, number: u32) -> Option<Bytes> {
        let blobs = self.blobs.lock();
        Some(blobs.get(&(tenant, id))?.get(number as usize)?.stored.clone())
    }

    /// Frees the chunks of a blob that wait in memory for their upload. Returns whether the blob had such chunks, in which case
    /// none of its chunks is in the store.
    pub(crate) fn release(&self, tenant: TenantId, id: BlobId) -> bool {
        self.take(tenant, id).is_some()
    }

    pub(super) fn all(&self, tenant: TenantId, id: BlobId) -> Option<Vec<Bytes>> {
        let blobs = self.blobs.lock();
        let chunks = blobs.get(&(tenant, id))?;
        Some(chunks.iter().map(|chunk| chunk.stored.clone()).collect())
    }

    pub(super) fn take(&self, tenant: TenantId, id: BlobId) -> Option<Vec<HeldChunk>> {
        self.blobs.lock().remove(&(tenant, id))
    }
}
