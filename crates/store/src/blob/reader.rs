//! Reading blobs.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use message::id::{BlobId, TenantId};

use super::{BlobError, BlobRef, BucketError, chunk};
use crate::{key::blob, read::bucket::object, shared::Core, space::Space, view::View};

/// Reads one blob. All reads may wait for the disk or the bucket.
#[derive(Clone, Debug)]
pub struct BlobReader {
    core: Arc<Core>,
    tenant: TenantId,
    blob: BlobRef,
}

impl BlobReader {
    pub(crate) const fn new(core: Arc<Core>, tenant: TenantId, blob: BlobRef) -> Self {
        Self { core, tenant, blob }
    }

    /// The blob.
    #[must_use]
    pub const fn blob(&self) -> &BlobRef {
        &self.blob
    }

    /// The octets of a chunk; all chunks in order are the message.
    pub fn chunk(&self, number: u32) -> Result<Bytes, BlobError> {
        let (id, chunk) = (self.blob.id, number);
        match number < self.blob.chunks {
            true => self.core.chunk(self.tenant, id, chunk),
            false => Err(BlobError::Missing { id, chunk }),
        }
    }

    /// The whole message, if it has at most `limit` octets. Its checksum is verified.
    pub fn whole(&self, limit: u64) -> Result<Bytes, BlobError> {
        let BlobRef {
            id, octets, chunks, ..
        } = self.blob;
        if octets > limit {
            return Err(BlobError::TooLarge { id, octets, limit });
        }
        let whole = if chunks == 1 {
            self.chunk(0)?
        } else {
            let mut whole = BytesMut::new();
            for number in 0..chunks {
                whole.extend_from_slice(&self.chunk(number)?);
                if whole.len() as u64 > octets {
                    break;
                }
            }
            whole.freeze()
        };
        if *blake3::hash(&whole).as_bytes() != self.blob.checksum {
            return Err(BlobError::Damaged {
                id,
                chunk: 0,
                why: "the checksum of the message is wrong",
            });
        }
        Ok(whole)
    }
}

impl Core {
    pub(crate) fn chunk(&self, tenant: TenantId, id: BlobId, chunk: u32) -> Result<Bytes, BlobError> {
        let key = blob::chunk(tenant, id, chunk);
        let mut stored = self.engine.get(&key)?;
        if stored.is_none() {
            // A snapshot has either the chunk or its object, even while the chunk is moved.
            let view = View::from(self.engine.snapshot());
            stored = view.get(&key)?;
            if let Some(object) =
                object(&view, tenant, id, chunk)?.filter(|object| object.chunks().contains(&chunk))
            {
                drop(view);
                let bucket = self.bucket.get().ok_or(BucketError::NotConfigured)?;
                let space = self.gauge.as_ref().map(|gauge| gauge.space(object.octets));
                return Ok(bucket.chunk(&object, chunk, space != Some(Space::Low))?);
            }
        }
        let stored = stored.ok_or(BlobError::Missing { id, chunk })?;
        chunk::decode(&stored).map_err(|why| BlobError::Damaged { id, chunk, why })
    }
}
