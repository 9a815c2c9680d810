//! Keys of the records about objects in an S3 bucket. From before its upload until after its deletion, each object is in one of
//! three tables: pending, in use, or unused.

use message::{
    id::{BlobId, Id, TenantId},
    time::Timestamp,
};

use super::{Key, Partition, SYSTEM_TENANT, Table, tables};
use crate::record::bucket::{BucketUsage, CHUNKS_PER_OBJECT, ObjectName, OwnClaim, StoredObject};

tables! {
    /// The S3 objects whose upload has begun and is not finished, by the id of the upload.
    PENDING_OBJECTS: Table<Id, ObjectName> = (Blob, b'p');
    /// The S3 objects that hold message data and are in use, by blob and first chunk.
    OBJECTS: Table<(BlobId, u32), StoredObject> = (Blob, b'o');
    /// The S3 objects that are to be deleted, by the time since which they are unused. These records are in the system tenant,
    /// which is never erased.
    UNUSED_OBJECTS: Table<(Timestamp, Id), ObjectName> = (Blob, b'x');
    /// The number and total size of the objects in [`OBJECTS`].
    BUCKET_USAGE: Table<(), BucketUsage> = (Blob, b's');
    /// The id under which a restored store identifies itself in its S3 bucket, to tell it from the original store. The table has
    /// at most one record, in the system tenant and with an empty name.
    OWN_CLAIM: Table<String, OwnClaim> = (Directory, b'O');
}

/// Returns the key of the record of the bucket object that holds this chunk of a blob.
#[must_use]
pub fn object(tenant: TenantId, blob: BlobId, chunk: u32) -> Key {
    let first = chunk - chunk % CHUNKS_PER_OBJECT;
    OBJECTS.key(
        tenant,
        Partition::OF_TENANT,
        &[blob.as_bytes(), &first.to_be_bytes()],
    )
}

pub(crate) fn used_object_key(name: &ObjectName) -> Key {
    object(name.tenant, name.blob, name.first)
}

pub(crate) fn pending_object_key(name: &ObjectName) -> Key {
    PENDING_OBJECTS.key(SYSTEM_TENANT, Partition::OF_TENANT, &[name.upload.as_bytes()])
}

pub(crate) fn unused_object_key(since: Timestamp, name: &ObjectName) -> Key {
    let since = since.as_millis().to_be_bytes();
    UNUSED_OBJECTS.key(
        SYSTEM_TENANT,
        Partition::OF_TENANT,
        &[&since, name.upload.as_bytes()],
    )
}

pub(crate) fn usage_key() -> Key {
    BUCKET_USAGE.key(SYSTEM_TENANT, Partition::OF_TENANT, &[])
}
