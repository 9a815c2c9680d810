//! Which shard has a key, and which records every node keeps in memory.

use bytes::Bytes;
use message::id::TenantId;

use crate::{
    blob::keyring::is_key_record,
    engine::{StoreError, Write},
    key::{
        Key, KeyRange, Keyspace, SYSTEM_TENANT,
        bucket::{self, BUCKET_USAGE, PENDING_OBJECTS, UNUSED_OBJECTS},
        encryption::{MASTER, WRAPPED_KEYS, complete_mark, mark, sealed_mark},
        expunged::keeps_expunged,
        once::RESULTS,
        tenant_of,
        webhook::{WEBHOOKS, webhooks},
    },
    record::{self, bucket::ObjectName},
    sequence,
};

/// Where a key is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyHome {
    /// With the records of this tenant. Those of [`SYSTEM_TENANT`] are in the main shard.
    Tenant(TenantId),
    /// In whichever shard has written it. These belong to no tenant, but are written too often to be kept in one place.
    AnyShard,
}

impl KeyHome {
    /// The keyspaces that have keys of [`Self::AnyShard`].
    pub const SPACES_OF_ANY_SHARD: [Keyspace; 2] = [Keyspace::Blob, Keyspace::Once];

    /// Where a key is found.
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

    /// Where a value is written. A row of the [`object_lists`] stays with the tenant of its object, whose commands remove it.
    #[must_use]
    pub fn of_write((key, value): &Write) -> Self {
        let is_listed = PENDING_OBJECTS.has(key) || UNUSED_OBJECTS.has(key);
        match value
            .as_ref()
            .filter(|_| is_listed)
            .map(|value| record::decode(value))
        {
            Some(Ok(ObjectName { tenant, .. })) => Self::Tenant(tenant),
            _ => Self::of(key),
        }
    }
}

/// The objects that are being uploaded, and those to delete.
#[must_use]
pub fn object_lists() -> [KeyRange; 2] {
    [*PENDING_OBJECTS, *UNUSED_OBJECTS].map(|table| table.of_tenant(SYSTEM_TENANT))
}

/// The key of [`BucketUsage`](crate::record::bucket::BucketUsage).
#[must_use]
pub fn usage_key() -> Key {
    bucket::usage()
}

/// The records of the server that commands of all tenants read. They seldom change.
#[must_use]
pub fn mirrored_keys() -> [Key; 6] {
    [
        webhooks(SYSTEM_TENANT),
        keeps_expunged(),
        mark(),
        sealed_mark(),
        complete_mark(),
        WRAPPED_KEYS.named(SYSTEM_TENANT, MASTER),
    ]
}

/// Whether every node must learn of a write to this key. That is so for all [`mirrored_keys`].
#[must_use]
pub fn is_announced(key: &Key) -> bool {
    key.space == Keyspace::Directory && (is_key_record(key) || WEBHOOKS.has(key) || *key == keeps_expunged())
}

/// The key of the number of commands that a shard has committed.
#[must_use]
pub fn sequence_key() -> Key {
    sequence::key()
}

/// The number in its value; 0 without one.
pub fn read_sequence(value: Option<Bytes>) -> Result<u64, StoreError> {
    sequence::decode(value)
}

/// Sets it.
#[must_use]
pub fn write_sequence(sequence: u64) -> Write {
    sequence::write(sequence)
}
