//! Tables. A table holds all records of one kind.

use std::{marker::PhantomData, ops::Deref};

use message::id::{ID_LENGTH, TenantId};

use super::{
    Key, KeyPart, KeyRange, Keyspace, PARTITIONS_PER_TENANT, PREFIX_OCTETS, Partition, Prefix, tenant_of,
};
use crate::{
    key::Damaged,
    record::{self, Record, RecordError},
};

/// Declares the tables of a module, and lists them for [`all_tables`](super::all_tables).
macro_rules! tables {
    ($($(#[$comment:meta])* $name:ident: $type:ty = ($space:ident, $kind:literal);)+) => {
        $(
            $(#[$comment])*
            pub const $name: $type = Table::new(super::Keyspace::$space, $kind);
        )+
        pub(super) const TABLES: &[&dyn super::AnyTable] = &[$(&$name),+];
    };
}
pub(super) use tables;

/// Identifies a table by its keyspace and by the letter for its kind of record. Methods that do not depend on the record type are
/// defined here, so that they are compiled only once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableId {
    /// The keyspace that holds the table's records.
    pub space: Keyspace,
    /// The letter that identifies the table: the last byte of the prefix of its keys.
    pub kind: u8,
}

impl TableId {
    /// Returns the table that a key belongs to; `None` if the key is too short.
    pub(crate) fn of_key(key: &Key) -> Option<Self> {
        let kind = *key.bytes.get(PREFIX_OCTETS - 1)?;
        Some(Self {
            space: key.space,
            kind,
        })
    }

    /// Whether a key belongs to this table.
    pub(crate) fn has(self, key: &Key) -> bool {
        Self::of_key(key) == Some(self)
    }

    pub(crate) fn prefix(self, tenant: TenantId, partition: Partition) -> Prefix {
        let [a, b, c, d] = tenant.get().to_be_bytes();
        let [e, f] = partition.0.to_be_bytes();
        [a, b, c, d, e, f, self.kind]
    }

    pub(super) fn key(self, tenant: TenantId, partition: Partition, parts: &[&[u8]]) -> Key {
        let octets: usize = parts.iter().map(|part| part.len()).sum();
        let mut bytes = Vec::with_capacity(PREFIX_OCTETS + octets);
        bytes.extend_from_slice(&self.prefix(tenant, partition));
        for part in parts {
            bytes.extend_from_slice(part);
        }
        Key::new(self.space, bytes)
    }

    /// Returns the range of this table's keys in one partition of a tenant.
    pub(crate) fn range(self, tenant: TenantId, partition: Partition) -> KeyRange {
        KeyRange::prefix(self.space, self.prefix(tenant, partition))
    }

    /// Returns the range of a tenant's keys, for a table whose keys are all in [`Partition::OF_TENANT`].
    pub(crate) fn tenant_range(self, tenant: TenantId) -> KeyRange {
        self.range(tenant, Partition::OF_TENANT)
    }

    /// Builds the key of a related record in this table. The new key has the tenant, partition and first id (such as a mailbox
    /// id) of `key`, which may belong to another table.
    pub(crate) fn related_key(self, key: &Key) -> Key {
        let mut bytes = key.bytes.clone();
        bytes.truncate(PREFIX_OCTETS + ID_LENGTH);
        if let Some(kind) = bytes.get_mut(PREFIX_OCTETS - 1) {
            *kind = self.kind;
        }
        Key::new(self.space, bytes)
    }
}

/// All records of one kind. `I` is the type of the id that follows the prefix in each key, and `R` is the type of the records.
pub struct Table<I, R>(TableId, PhantomData<fn() -> (I, R)>);

impl<I, R> Deref for Table<I, R> {
    type Target = TableId;

    fn deref(&self) -> &TableId {
        &self.0
    }
}

impl<I: KeyPart, R> Table<I, R> {
    pub(crate) const fn new(space: Keyspace, kind: u8) -> Self {
        Self(TableId { space, kind }, PhantomData)
    }

    /// Parses the tenant and the id from a key; `None` if the key does not belong to this table.
    #[must_use]
    pub fn parse(&self, key: &[u8]) -> Option<(TenantId, I)> {
        let ([.., high, low, kind], mut rest) = key.split_first_chunk::<PREFIX_OCTETS>()?;
        let is_partition = u16::from_be_bytes([*high, *low]) < PARTITIONS_PER_TENANT;
        let id = I::read(&mut rest)?;
        if *kind != self.kind || !is_partition || !rest.is_empty() {
            return None;
        }
        Some((tenant_of(key)?, id))
    }
}

impl<R> Table<String, R> {
    /// Returns the key of a tenant's record with this name, in a table whose records are stored by name.
    #[must_use]
    pub fn named(&self, tenant: TenantId, name: &str) -> Key {
        self.key(tenant, Partition::OF_TENANT, &[name.as_bytes()])
    }
}

impl<I: KeyPart, R: Record> Table<I, R> {
    /// Decodes a row of this table into its tenant, id and record.
    pub(crate) fn decode(&self, key: &[u8], value: &[u8]) -> Result<(TenantId, I, R), Damaged> {
        let parsed = self.parse(key).ok_or(RecordError(R::NAME, "malformed key"));
        let decoded = parsed.and_then(|(tenant, id)| Ok((tenant, id, record::decode(value)?)));
        decoded.map_err(|error| Damaged::new(self.space, key, error))
    }
}

/// A table with its types erased, so that tables of different record types fit into one list.
pub(crate) trait AnyTable: Deref<Target = TableId> {
    /// Checks that a stored key and value can be decoded as a record of this table.
    fn check_row(&self, key: &[u8], value: &[u8]) -> Result<(), Damaged>;
}

impl<I: KeyPart, R: Record> AnyTable for Table<I, R> {
    fn check_row(&self, key: &[u8], value: &[u8]) -> Result<(), Damaged> {
        self.decode(key, value).map(drop)
    }
}
