//! Decides which shard stores a key, and which records every node keeps in memory.

use bytes::Bytes;
use message::id::TenantId;

use crate::{
    blob::keyring::is_key_record,
    engine::{StoreError, Write, sequence},
    key::{
        Key, KeyRange, Keyspace, SYSTEM_TENANT,
        bucket::{self, BUCKET_USAGE, PENDING_OBJECTS, UNUSED_OBJECTS},
        encryption::{MASTER, WRAPPED_KEYS, all_encrypted_marker_key, mark, sealed_marker_key},
        expunged::keeps_expunged,
        once::RESULTS,
        tenant_of,
        webhook::{WEBHOOKS, webhooks},
    },
    record::{self, bucket::ObjectName},
};

/// The shard in which a key is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyHome {
    /// The key is in the shard of this tenant. The keys of [`SYSTEM_TENANT`] are in the main shard.
    Tenant(TenantId),
    /// The key is stored in whichever shard has written it, so a read must look in all shards. Such keys belong to no tenant, but
    /// are written too often to be kept in one shard.
    AnyShard,
}

impl KeyHome {
    /// The keyspaces that contain keys which may be stored in any shard; see [`Self::AnyShard`].
    pub const SPACES_OF_ANY_SHARD: [Keyspace; 2] = [Keyspace::Blob, Keyspace::Once];

    /// The shard in which to look for `key`.
    #[must_use]
    pub fn of(key: &Key) -> Self {
        if key.space == Keyspace::Meta {
            return Self::Tenant(SYSTEM_TENANT);
        }

        let tables = [*RESULTS, *PENDING_OBJECTS, *UNUSED_OBJECTS, *BUCKET_USAGE];
        match tenant_of(&key.bytes).unwrap_or(SYSTEM_TENANT) {
            SYSTEM_TENANT if tables.iter().any(|table| table.has(key)) => Self::AnyShard,
            tenant => Self::Tenant(tenant),
        }
    }

    /// The shard to which a write goes. A row in the lists of pending and unused S3 objects ([`object_lists`]) goes to the shard
    /// of its object's tenant, whose commands later remove the row.
    #[must_use]
    pub fn of_write((key, value): &Write) -> Self {
        let is_listed = PENDING_OBJECTS.has(key) || UNUSED_OBJECTS.has(key);
        if is_listed
            && let Some(value) = value
            && let Ok(ObjectName { tenant, .. }) = record::decode(value)
        {
            return Self::Tenant(tenant);
        }
        Self::of(key)
    }
}

/// The key ranges of two lists of S3 objects: the objects that are being uploaded, and the objects that wait for deletion.
#[must_use]
pub fn object_lists() -> [KeyRange; 2] {
    [*PENDING_OBJECTS, *UNUSED_OBJECTS].map(|table| table.tenant_range(SYSTEM_TENANT))
}

/// The key of [`BucketUsage`](crate::record::bucket::BucketUsage).
#[must_use]
pub fn usage_key() -> Key {
    bucket::usage_key()
}

/// The keys of the server-wide records that commands of all tenants read. These records seldom change.
#[must_use]
pub fn mirrored_keys() -> [Key; 6] {
    [
        webhooks(SYSTEM_TENANT),
        keeps_expunged(),
        mark(),
        sealed_marker_key(),
        all_encrypted_marker_key(),
        WRAPPED_KEYS.named(SYSTEM_TENANT, MASTER),
    ]
}

/// Whether every node must be told about a write to this key. This is true for all [`mirrored_keys`], among others.
#[must_use]
pub fn is_announced(key: &Key) -> bool {
    key.space == Keyspace::Directory && (is_key_record(key) || WEBHOOKS.has(key) || *key == keeps_expunged())
}

/// The key of a shard's sequence number, which counts the commands that the shard has committed.
#[must_use]
pub fn sequence_key() -> Key {
    sequence::key()
}

/// Decodes a shard's sequence number from the value at [`sequence_key`]. A missing value means 0.
pub fn read_sequence(value: Option<Bytes>) -> Result<u64, StoreError> {
    sequence::decode(value)
}

/// The write that sets a shard's sequence number.
#[must_use]
pub fn write_sequence(sequence: u64) -> Write {
    sequence::build_write(sequence)
}
