//! Reading blobs.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use message::id::{BlobId, TenantId};

use super::{BlobError, BlobRef, chunk};
use crate::{key::blob, shared::Core};

/// Reads one blob. All reads may touch the disk and block.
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
        let stored = self.engine.get(&blob::chunk(tenant, id, chunk))?;
        let stored = stored.ok_or(BlobError::Missing { id, chunk })?;
        chunk::decode(&stored).map_err(|why| BlobError::Damaged { id, chunk, why })
    }
}
