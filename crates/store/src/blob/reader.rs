//! Reads the chunks of blobs, from the store or from the S3 bucket.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use message::id::{BlobId, TenantId};

use super::{BlobError, BlobRef, Bucket, BucketError};
use crate::{
    chunk::ChunkAddress,
    key::{Key, blob},
    read::bucket::object,
    record::bucket::StoredObject,
    shared::Core,
    space::Space,
    view::View,
};

/// Reads one blob. Every read may block on the disk or the S3 bucket.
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

    /// The reference to the blob that is read, with its size and checksum.
    #[must_use]
    pub const fn blob(&self) -> &BlobRef {
        &self.blob
    }

    /// Reads the chunk with this number, from 0. All chunks in order make up the message.
    pub fn chunk(&self, number: u32) -> Result<Bytes, BlobError> {
        let id = self.blob.id;
        if number >= self.blob.chunks {
            return Err(BlobError::Missing { id, chunk: number });
        }
        self.core.chunk(self.tenant, id, number)
    }

    /// Reads the whole message and verifies its checksum. Fails if the message has more than `limit` bytes.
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

        if !self.blob.matches_checksum(blake3::hash(&whole).as_bytes()) {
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
        let location = match self.engine.get(&blob::chunk(tenant, id, chunk))? {
            Some(stored) => ChunkLocation::Local(stored),
            // The chunk is not in the local store, so it may have been moved to the S3 bucket. Look again in a snapshot, which
            // has either the chunk or the record of its S3 object, even during the move.
            None => locate(&self.engine.snapshot().into(), (tenant, id, chunk))?,
        };
        self.read_chunk((tenant, id, chunk), location)
    }

    pub(crate) fn read_chunk(
        &self,
        (tenant, id, chunk): ChunkAddress,
        location: ChunkLocation,
    ) -> Result<Bytes, BlobError> {
        let has_space = |octets| self.gauge.as_ref().map(|gauge| gauge.space(octets)) != Some(Space::Low);
        let stored = location.read(self.bucket.get().map(|bucket| &**bucket), chunk, has_space)?;

        // The write that encrypts an old chunk may also create the tenant's key, and the keyring's cache follows a moment
        // later. So a key that is not cached is looked up in the engine.
        let records = |key: &Key| match self.key_record(key)? {
            None => self.engine.get(key),
            found => Ok(found),
        };
        self.keyring.open(&records, (tenant, id, chunk), &stored)
    }
}

/// A chunk of message data whose location was looked up in a snapshot of the store.
/// [`Store::read_chunk`](crate::store::Store::read_chunk) reads the chunk later, without needing that snapshot.
#[derive(Clone, Debug)]
pub struct LocatedChunk {
    pub(crate) address: ChunkAddress,
    pub(crate) location: ChunkLocation,
}

/// Where a chunk is stored: in the store, with its stored bytes, or in an object of the S3 bucket.
#[derive(Clone, Debug)]
pub(crate) enum ChunkLocation {
    Local(Bytes),
    Object(StoredObject),
}

pub(crate) fn locate(view: &View, (tenant, id, chunk): ChunkAddress) -> Result<ChunkLocation, BlobError> {
    if let Some(stored) = view.get(&blob::chunk(tenant, id, chunk))? {
        return Ok(ChunkLocation::Local(stored));
    }
    let object = object(view, tenant, id, chunk)?.filter(|object| object.chunks().contains(&chunk));
    object
        .map(ChunkLocation::Object)
        .ok_or(BlobError::Missing { id, chunk })
}

impl ChunkLocation {
    /// Returns the stored form of the chunk, fetching it from the bucket if necessary.
    pub(crate) fn read(
        self,
        bucket: Option<&dyn Bucket>,
        chunk: u32,
        has_space: impl Fn(u64) -> bool,
    ) -> Result<Bytes, BlobError> {
        match self {
            Self::Local(stored) => Ok(stored),
            Self::Object(object) => {
                let bucket = bucket.ok_or(BucketError::NotConfigured)?;
                Ok(bucket.chunk(&object, chunk, has_space(object.octets))?)
            }
        }
    }
}
