//! Tables: all records of one kind.

use std::{marker::PhantomData, ops::Deref};

use message::id::{ID_LENGTH, TenantId};

use super::{Key, KeyPart, KeyRange, Keyspace, PARTITIONS, PREFIX_OCTETS, Partition, Prefix, tenant_of};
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

/// Where the records of a table are. What does not depend on their types is defined here, so that it is compiled once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableId {
    /// The keyspace.
    pub space: Keyspace,
    /// The last octet of the prefix of its keys.
    pub kind: u8,
}

impl TableId {
    /// The table of a key.
    pub(crate) fn of(key: &Key) -> Option<Self> {
        let (space, kind) = (key.space, *key.bytes.get(PREFIX_OCTETS - 1)?);
        Some(Self { space, kind })
    }

    /// Whether a key belongs to this table.
    pub(crate) fn has(self, key: &Key) -> bool {
        Self::of(key) == Some(self)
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
        parts.iter().for_each(|part| bytes.extend_from_slice(part));
        Key::new(self.space, bytes)
    }

    /// The keys of a tenant in one partition.
    pub(crate) fn range(self, tenant: TenantId, partition: Partition) -> KeyRange {
        KeyRange::prefix(self.space, self.prefix(tenant, partition))
    }

    /// The keys of a tenant, if they are all in [`Partition::OF_TENANT`].
    pub(crate) fn of_tenant(self, tenant: TenantId) -> KeyRange {
        self.range(tenant, Partition::OF_TENANT)
    }

    /// The key in this table with the tenant, partition and first id of a key of another table.
    pub(crate) fn sibling(self, key: &Key) -> Key {
        let mut bytes = key.bytes.clone();
        bytes.truncate(PREFIX_OCTETS + ID_LENGTH);
        if let Some(kind) = bytes.get_mut(PREFIX_OCTETS - 1) {
            *kind = self.kind;
        }
        Key::new(self.space, bytes)
    }
}

/// All records of one kind: `I` is what follows the prefix in their keys, `R` is their type.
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

    /// Tenant and id in a key; `None` if it is not a key of this table.
    #[must_use]
    pub fn parse(&self, key: &[u8]) -> Option<(TenantId, I)> {
        let ([.., high, low, kind], mut rest) = key.split_first_chunk::<PREFIX_OCTETS>()?;
        let is_partition = u16::from_be_bytes([*high, *low]) < PARTITIONS;
        let id = I::read(&mut rest).filter(|_| *kind == self.kind && is_partition && rest.is_empty())?;
        Some((tenant_of(key)?, id))
    }
}

impl<R> Table<String, R> {
    /// The key of the record with this name.
    #[must_use]
    pub fn named(&self, tenant: TenantId, name: &str) -> Key {
        self.key(tenant, Partition::OF_TENANT, &[name.as_bytes()])
    }
}

impl<I: KeyPart, R: Record> Table<I, R> {
    /// Tenant, id and record of a row.
    pub(crate) fn decode(&self, key: &[u8], value: &[u8]) -> Result<(TenantId, I, R), Damaged> {
        let parsed = self.parse(key).ok_or(RecordError(R::NAME, "malformed key"));
        let decoded = parsed.and_then(|(tenant, id)| Ok((tenant, id, record::decode(value)?)));
        decoded.map_err(|why| Damaged::new(self.space, key, why))
    }
}

/// A table in a list of tables of different types.
pub(crate) trait AnyTable: Deref<Target = TableId> {
    /// Checks that a row can be decoded.
    fn check(&self, key: &[u8], value: &[u8]) -> Result<(), Damaged>;
}

impl<I: KeyPart, R: Record> AnyTable for Table<I, R> {
    fn check(&self, key: &[u8], value: &[u8]) -> Result<(), Damaged> {
        self.decode(key, value).map(drop)
    }
}
