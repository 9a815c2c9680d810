//! Direct uploads: large blobs go to the S3 bucket without passing through the database.
//!
//! The writer holds the chunks in memory. When the blob is complete, its objects are recorded as pending and uploaded. One
//! batch of commands then adds the blob, and records the objects in place of its chunks. That batch is rejected if an object is
//! no longer pending.
//!
//! The upload marker of such a blob exists only inside the batch, so no other command can accept a blob whose data is not
//! durable. If memory is short or the bucket fails, the chunks are written to the store as usual.

use bytes::Bytes;
use message::id::{BlobId, Id, TenantId};

use super::{BlobError, BucketError, LoadedObject, PendingBlob, SealedBlob, is_encrypted};
use crate::{
    chunk,
    command::{Batch, Command, MAX_BATCH, Offload, Save},
    key::encryption::sealed_marker_key,
    record::{
        blob::BlobRow,
        bucket::{CHUNKS_PER_OBJECT, ObjectName},
    },
    shared::Core,
    store::Store,
};

/// A function that generates the ids of uploads and commands.
type IdGenerator<'f> = dyn Fn() -> Id + Sync + 'f;

impl Core {
    /// Gives up uploading a blob straight to the S3 bucket, and writes the chunks that wait in memory to the store instead.
    pub(super) async fn write_held_chunks_to_store(
        &self,
        tenant: TenantId,
        id: BlobId,
        reason: &str,
    ) -> Result<(), BlobError> {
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
        new_id: &IdGenerator<'_>,
    ) -> Result<(), BlobError> {
        let Some((_, tenant)) = blob.store else {
            return Ok(());
        };
        let id = blob.sealed.blob.id;
        let Some(chunks) = self.core().held.all(tenant, id) else {
            return Ok(());
        };

        let uploaded = Box::pin(self.upload_held_chunks(tenant, &blob.sealed, chunks, command, new_id)).await;
        if let Err(reason) = uploaded {
            Box::pin(
                self.core()
                    .write_held_chunks_to_store(tenant, id, &reason.to_string()),
            )
            .await?;
        }
        Ok(())
    }

    /// Uploads a blob's chunks from memory to the S3 bucket, and wraps `command` in a batch that also records the uploaded
    /// objects. `command` is changed only if the upload succeeds.
    async fn upload_held_chunks(
        &self,
        tenant: TenantId,
        sealed: &SealedBlob,
        mut chunks: Vec<Bytes>,
        command: &mut Command,
        new_id: &IdGenerator<'_>,
    ) -> Result<(), FallbackReason> {
        chunks.push(sealed.last_chunk.clone());
        let objects = pack_into_objects(tenant, sealed, &chunks, new_id)?;

        // The batch first writes the record that marks the blob as being uploaded, because the command that adds the blob is
        // rejected without that record. Being the first command, this write also sends the batch to the tenant's database shard,
        // where the pending S3 uploads are recorded.
        let mut commands = vec![Command::Save(Save::upload_mark(tenant, sealed.blob.id))];
        if chunk::is_unencrypted(&sealed.last_chunk) {
            if is_encrypted(&|key| self.core().key_record(key)).map_err(BlobError::from)? {
                return Err(FallbackReason::EncryptionBegan);
            }
            // Encryption may be turned on during the upload, and the job that then encrypts existing data would miss these
            // unencrypted objects. So add a precondition that rejects the batch in that case.
            commands.push(Command::Save(Save::require_absent(sealed_marker_key())));
        }
        match command.clone() {
            Command::Batch(Batch(own)) => commands.extend(own),
            own => commands.push(own),
        }
        for object in &objects {
            commands.push(Command::Offload(Offload::Replace(*object.record())));
        }
        if commands.len() > MAX_BATCH {
            return Err(FallbackReason::BatchTooLarge);
        }

        let bucket = self.bucket().ok_or(BucketError::NotConfigured)?;
        bucket.upload_directly(self, new_id().into(), objects).await?;
        *command = Command::Batch(Batch(commands));
        Ok(())
    }
}

/// Why a complete blob is written to the store after all, instead of being uploaded directly.
#[derive(Debug, thiserror::Error)]
enum FallbackReason {
    #[error("encryption was turned on while the message arrived")]
    EncryptionBegan,
    #[error("the message has too many commands")]
    BatchTooLarge,
    #[error(transparent)]
    Bucket(#[from] BucketError),
    #[error(transparent)]
    Blob(#[from] BlobError),
}

fn pack_into_objects(
    tenant: TenantId,
    sealed: &SealedBlob,
    chunks: &[Bytes],
    new_id: &IdGenerator<'_>,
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
