//! Message data in a bucket.

use std::{fmt, ops::Range};

use bytes::Bytes;
use message::id::{BlobId, Id, TenantId};
use serde::{Deserialize, Serialize};

use super::{Record, blob::BlobRow, records};

/// An object has this many chunks of a blob, or the rest. This is part of the format.
pub const CHUNKS_PER_OBJECT: u32 = 32;

records! {
    ObjectName: "name of an object",
    StoredObject: "object",
    ObjectContent: "content of an object",
    BucketUsage: "usage of the bucket",
    OwnClaim: "claim of a restored store",
}

/// Names a restored store in its bucket, because its [fingerprint](crate::read::bucket::fingerprint) is that of its original.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnClaim(pub Id);

/// The name of an object. No name is used for two uploads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectName {
    /// The tenant.
    pub tenant: TenantId,
    /// The blob.
    pub blob: BlobId,
    /// The number of its first chunk.
    pub first: u32,
    /// The id of the upload, which has the time of its start.
    pub upload: Id,
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}/{}-{}-{}",
            self.tenant.get(),
            self.blob,
            self.first,
            self.upload
        )
    }
}

/// An object that has replaced chunks of a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredObject {
    /// Its name.
    pub name: ObjectName,
    /// Its size.
    pub octets: u64,
    /// Its BLAKE3.
    pub checksum: [u8; 32],
    /// A copy of the blob's record without references, because salvage cannot compute that from the data.
    pub blob: BlobRow,
}

impl StoredObject {
    /// The numbers of its chunks.
    #[must_use]
    pub fn chunks(&self) -> Range<u32> {
        chunks_from(self.name.first, &self.blob)
    }
}

/// The chunks of the object that begins with this one.
pub(crate) fn chunks_from(first: u32, blob: &BlobRow) -> Range<u32> {
    first..blob.chunks.min(first.saturating_add(CHUNKS_PER_OBJECT))
}

/// What an object contains, in the bucket and in backups.
#[derive(Serialize, Deserialize)]
pub(crate) struct ObjectContent {
    pub(crate) blob: BlobRow,
    /// In their stored form.
    pub(crate) chunks: Vec<Bytes>,
}

/// The objects that are in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketUsage {
    /// Their number.
    pub objects: u64,
    /// Their size.
    pub octets: u64,
}

impl BucketUsage {
    pub(crate) const fn plus(self, object: &StoredObject) -> Self {
        Self {
            objects: self.objects.saturating_add(1),
            octets: self.octets.saturating_add(object.octets),
        }
    }

    pub(crate) const fn minus(self, object: &StoredObject) -> Self {
        Self {
            objects: self.objects.saturating_sub(1),
            octets: self.octets.saturating_sub(object.octets),
        }
    }
}
