//! Checks the data of messages against its checksums.

use invariant::Invariant;
use message::id::{BlobId, TenantId};

use super::Finding;
use crate::{
    blob::{BlobError, BlobRef, EncryptionError},
    chunk,
    engine::StoreError,
    key::{
        KeyRange,
        blob::{self, BLOBS},
    },
    read::bucket::object,
    record::blob::UNKNOWN_CHECKSUM,
    view::View,
};

/// The size in bytes that is assumed for a message whose data is in the S3 bucket, and is therefore not read. It counts towards
/// the amount of work in one step of the check.
const ASSUMED_BYTES_PER_BUCKET_MESSAGE: u64 = 512;

/// The result of one step in a check of message data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageStep {
    /// The number of messages that the step has read.
    pub messages: u64,
    /// The total size of the messages that the step has read, in bytes.
    pub octets: u64,
    /// The number of messages that cannot be decrypted at the moment. They are not reported as problems, because their chunks
    /// have correct checksums.
    pub locked: u64,
    /// The key after which the next step continues; `None` when the check is complete.
    pub next: Option<Vec<u8>>,
}

/// Checks the data of the messages whose keys come after `after`, until `octets` bytes have been read. Message data never
/// changes, so each step may use another view, even after a restart.
pub fn verify_messages(
    view: &View,
    after: Option<&[u8]>,
    octets: u64,
    mut found: impl FnMut(Finding),
) -> Result<MessageStep, StoreError> {
    let mut step = MessageStep::default();
    for prefix in BLOBS.prefixes(view, None)? {
        for row in BLOBS.records(view, KeyRange::prefix(BLOBS.space, prefix).after(after)) {
            let (id, row) = row?;
            let tenant = crate::key::tenant_of(&prefix).expect_or_default("a prefix begins with a tenant");
            let key = blob::blob(tenant, id);
            step.messages += 1;
            // Each message counts for at least one byte, because even an empty message takes time.
            step.octets += match object(view, tenant, id, 0)? {
                Some(_) => ASSUMED_BYTES_PER_BUCKET_MESSAGE,
                None => row.octets + 1,
            };
            match verify_blob(view, tenant, &row.blob(id)) {
                Ok(()) => {}
                Err(BlobError::Encryption(_)) => step.locked += 1,
                Err(BlobError::Store(error @ StoreError::Unavailable(_))) => return Err(error),
                Err(error) => found(Finding {
                    key: Some(key.clone()),
                    problem: format!("message data: {error}"),
                    is_damaged: false,
                }),
            }
            if step.octets >= octets {
                step.next = Some(key.bytes);
                return Ok(step);
            }
        }
    }
    Ok(step)
}

/// Compares the data of a message with its checksum, one chunk at a time. Data in the S3 bucket is not downloaded: see
/// [`verify_objects`](super::verify_objects).
///
/// # Errors
/// Fails if the data is damaged, missing or unreadable. [`BlobError::Encryption`] is returned only if the checks that need no
/// key have found nothing wrong.
pub fn verify_blob(view: &View, tenant: TenantId, blob: &BlobRef) -> Result<(), BlobError> {
    let (found, locked) = read_blob(view, tenant, blob.id, Some(blob.chunks))?;
    if (found.octets, found.chunks) == (blob.octets, blob.chunks)
        && (locked.is_some() || blob.matches_checksum(&found.checksum))
    {
        return locked.map_or(Ok(()), |error| Err(error.into()));
    }
    Err(BlobError::Damaged {
        id: blob.id,
        chunk: 0,
        why: "the checksum of the message is wrong",
    })
}

/// Computes the size and checksum of a message's data. `chunks` is its number of chunks; with `None`, all existing chunks are
/// read.
///
/// If some chunks are in the S3 bucket, the local chunks are only decoded, and size and checksum come from the object's record.
/// If some chunks cannot be decrypted, the checksum is unknown, and the reason is returned too.
pub(crate) fn read_blob(
    view: &View,
    tenant: TenantId,
    id: BlobId,
    mut chunks: Option<u32>,
) -> Result<(BlobRef, Option<EncryptionError>), BlobError> {
    let mut hasher = blake3::Hasher::new();
    let mut chunk = 0;
    let mut octets = 0;
    let mut recorded = None;
    let mut locked = None;

    while chunks.is_none_or(|chunks| chunk < chunks) {
        let Some(stored) = view.get(&blob::chunk(tenant, id, chunk))? else {
            if let Some(object) =
                object(view, tenant, id, chunk)?.filter(|object| object.chunks().contains(&chunk))
            {
                chunk = object.chunks().end;
                chunks = Some(object.blob.chunks);
                recorded = Some(object.blob.blob(id));
                continue;
            }
            if chunk > 0 && chunks.is_none() {
                break;
            }
            return Err(BlobError::Missing { id, chunk });
        };

        octets += match view.open_chunk(tenant, id, chunk, &stored) {
            Ok(plain) => {
                hasher.update(&plain);
                plain.len()
            }
            Err(BlobError::Encryption(error)) => {
                locked = Some(error);
                chunk::verify_and_read_header(&stored).map_or(0, |(_, length)| length)
            }
            Err(error) => return Err(error),
        } as u64;
        chunk += 1;
    }

    let found = recorded.unwrap_or_else(|| BlobRef {
        id,
        octets,
        checksum: locked
            .as_ref()
            .map_or_else(|| hasher.finalize().into(), |_| UNKNOWN_CHECKSUM),
        chunks: chunk,
    });
    Ok((found, locked))
}
