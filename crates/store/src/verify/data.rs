//! Checks the data of messages against its checksums.

use message::id::{BlobId, TenantId};

use super::Finding;
use crate::{
    blob::{BlobError, BlobRef, chunk},
    engine::StoreError,
    key::{
        KeyRange,
        blob::{self, BLOBS},
    },
    read::bucket::object,
    view::View,
};

/// What a message counts for whose data is in the bucket.
const OBJECT_RECORD_OCTETS: u64 = 512;

/// A part of a check of message data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageStep {
    /// How many messages were read.
    pub messages: u64,
    /// How many octets they have.
    pub octets: u64,
    /// The key after which the check continues; `None` at the end.
    pub next: Option<Vec<u8>>,
}

/// Checks the data of messages after a key, until this many octets were read. Message data never changes, so
/// each part may be read from another view, also after a restart.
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
            let tenant = crate::key::tenant_of(&prefix).unwrap_or_default();
            let key = blob::blob(tenant, id);
            step.messages += 1;
            // A small message takes time, too.
            step.octets += match object(view, tenant, id, 0)? {
                Some(_) => OBJECT_RECORD_OCTETS,
                None => row.octets + 1,
            };
            if let Err(why) = verify_blob(view, tenant, &row.blob(id)) {
                found(Finding {
                    key: Some(key.clone()),
                    problem: format!("message data: {why}"),
                    is_damaged: false,
                });
            }
            if step.octets >= octets {
                step.next = Some(key.bytes);
                return Ok(step);
            }
        }
    }
    Ok(step)
}

/// Compares the data of a message with its checksum, one chunk at a time. The bucket is not asked: see
/// [`verify_objects`](super::verify_objects).
pub fn verify_blob(view: &View, tenant: TenantId, blob: &BlobRef) -> Result<(), BlobError> {
    if read_blob(view, tenant, blob.id, Some(blob.chunks))? == *blob {
        return Ok(());
    }
    Err(BlobError::Damaged {
        id: blob.id,
        chunk: 0,
        why: "the checksum of the message is wrong",
    })
}

/// Computes size and checksum of a message's data, which has this many chunks, or all that there are. If some are in
/// the bucket, the others are only decoded, and the result is what the record of the object says.
pub(crate) fn read_blob(
    view: &View,
    tenant: TenantId,
    id: BlobId,
    mut chunks: Option<u32>,
) -> Result<BlobRef, BlobError> {
    let mut hasher = blake3::Hasher::new();
    let (mut chunk, mut recorded) = (0, None);
    while chunks.is_none_or(|chunks| chunk < chunks) {
        let Some(stored) = view.get(&blob::chunk(tenant, id, chunk))? else {
            if let Some(object) =
                object(view, tenant, id, chunk)?.filter(|object| object.chunks().contains(&chunk))
            {
                (chunk, chunks) = (object.chunks().end, Some(object.blob.chunks));
                recorded = Some(object.blob.blob(id));
                continue;
            }
            if chunk > 0 && chunks.is_none() {
                break;
            }
            return Err(BlobError::Missing { id, chunk });
        };
        let octets = chunk::decode(&stored).map_err(|why| BlobError::Damaged { id, chunk, why })?;
        hasher.update(&octets);
        chunk += 1;
    }
    Ok(recorded.unwrap_or_else(|| BlobRef {
        id,
        octets: hasher.count(),
        checksum: *hasher.finalize().as_bytes(),
        chunks: chunk,
    }))
}
