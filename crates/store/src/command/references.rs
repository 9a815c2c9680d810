//! Reference counts of message data (blobs): a blob is added with one reference, and is deleted when its last reference is
//! released.

use std::ops::Range;

use bytes::Bytes;
use message::id::{BlobId, TenantId};

use super::offload::release_object;
use crate::{
    apply::{Change, MAX_WRITES, Rejected, Transaction, rejected::Noun},
    key::{
        blob::{blob as blob_key, chunk as chunk_key, upload as upload_key},
        bucket::object as object_key,
        mailbox::blob_tombstone,
    },
    record::{
        blob::{BlobRef, BlobRow},
        bucket::CHUNKS_PER_OBJECT,
        mailbox::BlobTombstone,
    },
};

/// Message data with at most this many chunks is deleted at once when its last reference is released. Larger data gets a deletion
/// marker (tombstone), and garbage collection deletes its chunks later.
const MAX_CHUNKS_DELETED_AT_ONCE: u32 = 16;

/// Completes the upload of a blob: writes its last chunk, and its record with a reference count of 1.
pub(super) fn add_blob(
    tenant: TenantId,
    blob: &BlobRef,
    last_chunk: Bytes,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let row = blob_key(tenant, blob.id);
    // The reference count of an existing blob must not be reset.
    if tx.exists(&row)? {
        return Err(Rejected::Exists(Noun::Message));
    }
    let last = blob.chunks.checked_sub(1);
    let last = last.ok_or(Rejected::NotPermitted("a blob needs a chunk"))?;

    if last > 0 {
        let upload = upload_key(tenant, blob.id);
        if !tx.exists(&upload)? {
            return Err(Rejected::Stale("the data of the message was discarded"));
        }
        tx.delete(upload);
    }

    tx.put(row, &BlobRow::new(blob, 1))?;
    tx.write(chunk_key(tenant, blob.id, last), Some(last_chunk));
    Ok(())
}

/// Increments the reference count of a blob.
pub(super) fn add_reference(
    tenant: TenantId,
    blob: BlobId,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let key = blob_key(tenant, blob);
    let mut row: BlobRow = tx.get(&key, Rejected::broken("a message has no blob"))?;
    let refs = row.refs.checked_add(1);
    row.refs = refs.ok_or_else(|| Rejected::broken("a blob has too many references"))?;
    tx.put(key, &row)
}

/// Decrements the reference count of a blob, and deletes the blob when the count reaches 0. If the blob's record is missing or
/// damaged, the blob is left alone, so that the damage does not block the deletion of a message.
pub(super) fn release_blob(tenant: TenantId, blob: BlobId, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    let key = blob_key(tenant, blob);
    let Some(mut row) = tx.find_undamaged::<BlobRow>(&key)? else {
        return Ok(());
    };

    row.refs = row.refs.saturating_sub(1);
    if row.refs > 0 {
        return tx.put(key, &row);
    }
    tx.delete(key);

    // Delete the chunks now only if the blob is small and the transaction has used less than half of its write limit. The other
    // half is reserved for the command's remaining messages.
    if row.chunks <= MAX_CHUNKS_DELETED_AT_ONCE && tx.written_key_count() < MAX_WRITES / 2 {
        return delete_chunks(tenant, blob, 0..row.chunks, tx);
    }

    let rest = BlobTombstone {
        next: 0,
        chunks: row.chunks,
    };
    tx.put(blob_tombstone(tenant, blob), &rest)?;
    tx.notify(Change::Tombstone(tenant));
    Ok(())
}

/// Deletes chunks of a blob, and marks the bucket objects that begin with these chunks as unused.
pub(super) fn delete_chunks(
    tenant: TenantId,
    blob: BlobId,
    chunks: Range<u32>,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    for chunk in chunks {
        tx.delete(chunk_key(tenant, blob, chunk));
        if chunk.is_multiple_of(CHUNKS_PER_OBJECT) {
            release_object(object_key(tenant, blob, chunk), tx)?;
        }
    }
    Ok(())
}
