//! Records about message data in object storage (a bucket).

use std::{fmt, ops::Range};

use bytes::Bytes;
use message::id::{BlobId, Id, TenantId};
use serde::{Deserialize, Serialize};

use super::{Record, blob::BlobRow, records};

/// How many chunks of a blob one bucket object holds; a blob's last object may hold fewer. This number is part of the store
/// format.
pub const CHUNKS_PER_OBJECT: u32 = 32;

records! {
    ObjectName: "name of an object",
    StoredObject: "object",
    ObjectContent: "content of an object",
    BucketUsage: "usage of the bucket",
    OwnClaim: "claim of a restored store",
}

/// The id under which a restored store identifies itself in its S3 bucket. Other stores use their
/// [fingerprint](crate::read::bucket::fingerprint) for that, but a restored store has the same fingerprint as its original.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnClaim(pub Id);

/// The name of an object in the S3 bucket. Each upload gets a new name, so no object is ever overwritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectName {
    /// The tenant that owns the blob.
    pub tenant: TenantId,
    /// The blob whose chunks the object holds.
    pub blob: BlobId,
    /// The number of the first chunk in the object.
    pub first: u32,
    /// The id of the upload, which contains the time at which the upload began.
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

/// An object in the S3 bucket that holds chunks of a blob, in place of the chunks in the local store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredObject {
    /// The object's name in the bucket.
    pub name: ObjectName,
    /// The object's size in bytes.
    pub octets: u64,
    /// The BLAKE3 hash of the object.
    pub checksum: [u8; 32],
    /// A copy of the blob's record, without its reference count. The recovery of a damaged store needs this copy, because it
    /// cannot compute the blob's size and checksum from data that is in the S3 bucket.
    pub blob: BlobRow,
}

impl StoredObject {
    /// Returns the numbers of the blob's chunks that the object holds.
    #[must_use]
    pub fn chunks(&self) -> Range<u32> {
        chunk_numbers_of_object(self.name.first, &self.blob)
    }
}

/// Returns the numbers of the chunks in the object whose first chunk is `first`.
pub(crate) fn chunk_numbers_of_object(first: u32, blob: &BlobRow) -> Range<u32> {
    first..blob.chunks.min(first.saturating_add(CHUNKS_PER_OBJECT))
}

/// The content of an object, as it is encoded in the bucket and in backups.
#[derive(Serialize, Deserialize)]
pub(crate) struct ObjectContent {
    pub(crate) blob: BlobRow,
    /// The object's chunks, in their stored form.
    pub(crate) chunks: Vec<Bytes>,
}

/// Totals of the bucket objects that are in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketUsage {
    /// The number of objects in use.
    pub objects: u64,
    /// The total size of the objects in use, in bytes.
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
