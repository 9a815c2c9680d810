//! Keys of message data.

use message::id::{BlobId, TenantId};

use super::{Key, Keyspace, Partition, Table, tables};
use crate::record::blob::BlobRow;

tables! {
    /// Blobs with their reference counts.
    BLOBS: Table<BlobId, BlobRow> = (Blob, b'b');
}

/// The chunks of blobs. Chunks are not encoded as records, but have a format of their own.
pub const CHUNKS: Table<(BlobId, u32), ()> = Table::new(Keyspace::Blob, b'c');
/// Marker records of blobs whose upload is in progress, by which abandoned chunks are found. The command that accepts a blob of
/// several chunks removes the blob's marker.
pub const UPLOADS: Table<BlobId, ()> = Table::new(Keyspace::Blob, b'u');

/// Returns the key of a blob's record, which has its reference count.
#[must_use]
pub fn blob(tenant: TenantId, blob: BlobId) -> Key {
    BLOBS.key(tenant, Partition::OF_TENANT, &[blob.as_bytes()])
}

/// Returns the key of one chunk of a blob.
#[must_use]
pub fn chunk(tenant: TenantId, blob: BlobId, number: u32) -> Key {
    CHUNKS.key(
        tenant,
        partition_of_chunks(blob),
        &[blob.as_bytes(), &number.to_be_bytes()],
    )
}

/// Returns the key of the marker record that exists while a blob's upload is in progress.
#[must_use]
pub fn upload(tenant: TenantId, blob: BlobId) -> Key {
    UPLOADS.key(tenant, partition_of_chunks(blob), &[blob.as_bytes()])
}

/// Returns the partition (section of the tenant's keys) that holds a blob's chunks. It is the partition of the cluster node that
/// wrote the chunks.
const fn partition_of_chunks(blob: BlobId) -> Partition {
    Partition::of_message(message::id::MessageId::new(blob.id()))
}
