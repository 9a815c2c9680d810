//! The records that a shard has for itself. They are in [`Keyspace::Meta`], which backups leave out, and are stored data: their
//! types may only get new variants.

use std::collections::BTreeMap;

use bytes::Bytes;
use message::id::TenantId;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use store::{
    engine::{Snapshot, StoreError, Write},
    key::{Key, KeyRange, Keyspace},
};

use crate::log::decode;

/// The key for the version of the [layout](crate::placement::Layout).
const LAYOUT: &[u8] = b"shard/layout";
/// The key prefix for each tenant's [`Residence`](crate::placement::Residence).
pub(crate) const RESIDENCES: &[u8] = b"shard/tenant/";
/// The key prefix for [`ChangedKeys`], by tenant and number of the commit.
const CHANGED: &[u8] = b"shard/changed/";
/// The key prefix for each transaction's [`Lock`].
pub(crate) const LOCKS: &[u8] = b"shard/lock/";
/// The key prefix for each transaction's [`Decision`].
pub(crate) const DECISIONS: &[u8] = b"shard/decision/";

/// The random number of one attempt at a change that spans shards.
pub(crate) type TransactionId = u128;

/// The keys that one commit has written of a tenant that is being copied.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ChangedKeys {
    pub(crate) keys: Vec<Key>,
    /// The total size of these keys' values at that commit, in bytes.
    pub(crate) bytes: usize,
}

/// The keys that a participant has locked for a prepared transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Lock {
    /// The shard that decides.
    pub(crate) coordinator: String,
    pub(crate) keys: Vec<(Key, LockMode)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LockMode {
    Read,
    Write,
}

/// What is left to do of a transaction that its coordinator has committed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Decision {
    /// The writes that each participant must still make, by the name of its shard.
    pub(crate) writes: BTreeMap<String, Vec<Write>>,
    /// The encoded changes for the change feed. They are published when all participants have made their writes.
    pub(crate) changes: Option<Bytes>,
}

pub(crate) fn layout_key() -> Key {
    Key::new(Keyspace::Meta, LAYOUT)
}

pub(crate) fn residence_key(tenant: TenantId) -> Key {
    Key::new(Keyspace::Meta, [RESIDENCES, &tenant.get().to_be_bytes()].concat())
}

pub(crate) fn changed_key(tenant: TenantId, commit: u64) -> Key {
    let bytes = [CHANGED, &tenant.get().to_be_bytes(), &commit.to_be_bytes()].concat();
    Key::new(Keyspace::Meta, bytes)
}

pub(crate) fn changed_range(tenant: TenantId) -> KeyRange {
    KeyRange::prefix(Keyspace::Meta, [CHANGED, &tenant.get().to_be_bytes()].concat())
}

pub(crate) fn lock_key(id: TransactionId) -> Key {
    Key::new(Keyspace::Meta, [LOCKS, &id.to_be_bytes()].concat())
}

pub(crate) fn decision_key(id: TransactionId) -> Key {
    Key::new(Keyspace::Meta, [DECISIONS, &id.to_be_bytes()].concat())
}

pub(crate) fn read<R: DeserializeOwned>(snapshot: &dyn Snapshot, key: &Key) -> Result<Option<R>, StoreError> {
    snapshot.get(key)?.map(|value| decode(&value)).transpose()
}

/// All records with a prefix, each with the number at the end of its key.
pub(crate) fn read_all<R: DeserializeOwned>(
    snapshot: &dyn Snapshot,
    prefix: &[u8],
) -> Result<Vec<(u128, R)>, StoreError> {
    let mut records = Vec::new();
    for row in snapshot.rows(&KeyRange::prefix(Keyspace::Meta, prefix)) {
        let (key, value) = row?;
        let digits = key.iter().skip(prefix.len());
        let number = digits.fold(0, |number, digit| number << 8 | u128::from(*digit));
        records.push((number, decode(&value)?));
    }
    Ok(records)
}
