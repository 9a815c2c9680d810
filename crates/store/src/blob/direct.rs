//! Direct uploads: large blobs go to the S3 bucket without passing through the database.
//!
//! The writer holds the chunks in memory. When the blob is complete, its objects are recorded as pending and uploaded. One
//! batch of commands then adds the blob, and records the objects in place of its chunks. That batch is rejected if an object is
//! no longer pending.
//!
//! The upload marker of such a blob exists only inside the batch, so no other command can accept a blob whose data is not
//! durable. If memory is short or the bucket fails, the chunks are written to the store as usual.

use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use message::id::{BlobId, Id, TenantId};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{BlobError, BucketError, LoadedObject, PendingBlob, SealedBlob, chunk, is_encrypted};
use crate::{
    command::{Batch, Command, MAX_BATCH, Offload, Save},
    key::encryption::sealed_mark,
    record::{
        blob::BlobRow,
        bucket::{CHUNKS_PER_OBJECT, ObjectName},
    },
    shared::Core,
    store::Store,
};

/// The limit in bytes for all chunks that are held in memory together. A blob takes three times its size while it is uploaded
/// and read back.
const MAX_HELD_BYTES: usize = 64 << 20;

/// Each held chunk counts for at least this many bytes, which bounds the number of chunks and objects.
const MIN_COUNTED_BYTES: usize = 16 << 10;

/// A function that generates the ids of uploads and commands.
type NewId<'f> = dyn Fn() -> Id + Sync + 'f;

/// The chunks that wait in memory for a direct upload. The last chunk of a blob is in its [`SealedBlob`].
pub(crate) struct HeldChunks {
    blobs: Mutex<HashMap<(TenantId, BlobId), Vec<HeldChunk>>>,
    free_bytes: Arc<Semaphore>,
}

struct HeldChunk {
    stored: Bytes,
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
        let bytes = stored.len().max(MIN_COUNTED_BYTES) as u32;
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

    /// The stored form of a held chunk; `None` if that chunk is not held in memory.
    pub(crate) fn get(&self, tenant: TenantId, id: BlobId, number: u32) -> Option<Bytes> {
        let blobs = self.blobs.lock();
        Some(blobs.get(&(tenant, id))?.get(number as usize)?.stored.clone())
    }

    /// Frees the held chunks of a blob. Returns whether the blob had any, in which case none of its chunks is in the store.
    pub(crate) fn release(&self, tenant: TenantId, id: BlobId) -> bool {
        self.take(tenant, id).is_some()
    }

    fn all(&self, tenant: TenantId, id: BlobId) -> Option<Vec<Bytes>> {
        let blobs = self.blobs.lock();
        let chunks = blobs.get(&(tenant, id))?;
        Some(chunks.iter().map(|chunk| chunk.stored.clone()).collect())
    }

    fn take(&self, tenant: TenantId, id: BlobId) -> Option<Vec<HeldChunk>> {
        self.blobs.lock().remove(&(tenant, id))
    }
}

impl Core {
    /// Gives up the direct upload of a blob, and writes its held chunks to the store.
    pub(super) async fn spill(&self, tenant: TenantId, id: BlobId, reason: &str) -> Result<(), BlobError> {
        if let Some(bucket) = self.bucket.get() {
            bucket.note_fallback(reason);
        }

        let chunks = self.held.take(tenant, id).unwrap_or_default();
        for (number, chunk) in (0..).zip(chunks) {
            self.write_chunk(tenant, id, number, chunk.stored.clone()).await?;
        }
        Ok(())
    }
}

impl Store {
    /// Stores the data of a blob from [`Self::direct_blob_writer`]. Call it once, before proposing the command that adds the
    /// blob. If the data goes to the bucket, that command becomes a batch with the same outcome.
    ///
    /// # Errors
    /// Fails if neither the bucket nor the store takes the data. The command must not be proposed then.
    pub async fn store_direct_blob(
        &self,
        blob: &PendingBlob,
        command: &mut Command,
        new_id: &NewId<'_>,
    ) -> Result<(), BlobError> {
        let Some((_, tenant)) = blob.store else {
            return Ok(());
        };
        let id = blob.sealed.blob.id;
        let Some(chunks) = self.core().held.all(tenant, id) else {
            return Ok(());
        };

        let uploaded = Box::pin(self.upload_held(tenant, &blob.sealed, chunks, command, new_id)).await;
        if let Err(reason) = uploaded {
            Box::pin(self.core().spill(tenant, id, &reason.to_string())).await?;
        }
        Ok(())
    }

    /// Uploads the held chunks of a blob, and wraps `command` in a batch that records the objects. `command` is changed only if
    /// the upload succeeds.
    async fn upload_held(
        &self,
        tenant: TenantId,
        sealed: &SealedBlob,
        mut chunks: Vec<Bytes>,
        command: &mut Command,
        new_id: &NewId<'_>,
    ) -> Result<(), Fallback> {
        chunks.push(sealed.last_chunk.clone());
        let objects = pack(tenant, sealed, &chunks, new_id)?;

        // Besides setting the upload marker, the first command routes the batch to the shard that has the tenant's pending
        // objects.
        let mut commands = vec![Command::Save(Save::upload_mark(tenant, sealed.blob.id))];
        if chunk::is_clear(&sealed.last_chunk) {
            if is_encrypted(&|key| self.core().key_record(key)).map_err(BlobError::from)? {
                return Err(Fallback::EncryptionBegan);
            }
            // Encryption may also be turned on during the upload, and its pass over old data would miss these plain-text
            // objects. So the batch is rejected in that case.
            commands.push(Command::Save(Save::require_absent(sealed_mark())));
        }
        match command.clone() {
            Command::Batch(Batch(own)) => commands.extend(own),
            own => commands.push(own),
        }
        for object in &objects {
            commands.push(Command::Offload(Offload::Replace(*object.record())));
        }
        if commands.len() > MAX_BATCH {
            return Err(Fallback::BatchTooLarge);
        }

        let bucket = self.bucket().ok_or(BucketError::NotConfigured)?;
        bucket.upload_directly(self, new_id().into(), objects).await?;
        *command = Command::Batch(Batch(commands));
        Ok(())
    }
}

/// Why a complete blob is written to the store after all, instead of being uploaded directly.
#[derive(Debug, thiserror::Error)]
enum Fallback {
    #[error("encryption was turned on while the message arrived")]
    EncryptionBegan,
    #[error("the message has too many commands")]
    BatchTooLarge,
    #[error(transparent)]
    Bucket(#[from] BucketError),
    #[error(transparent)]
    Blob(#[from] BlobError),
}

fn pack(
    tenant: TenantId,
    sealed: &SealedBlob,
    chunks: &[Bytes],
    new_id: &NewId<'_>,
) -> Result<Vec<LoadedObject>, BlobError> {
    let row = BlobRow::new(&sealed.blob, 0);
    let mut objects = Vec::new();
    for (index, part) in (0..).zip(chunks.chunks(CHUNKS_PER_OBJECT as usize)) {
        let name = ObjectName {
            tenant,
            blob: sealed.blob.id,
            first: index * CHUNKS_PER_OBJECT,
            upload: new_id(),
        };
        objects.push(LoadedObject::of_chunks(name, row, part.to_vec())?);
    }
    Ok(objects)
}
