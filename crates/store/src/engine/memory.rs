//! A storage engine that keeps all records in memory, for tests.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use parking_lot::RwLock;

use super::{Engine, Group, Row, Scan, Snapshot, StoreError};
use crate::key::{Key, KeyRange, Keyspace};

/// An [`Engine`] of ordered maps in memory, for tests.
#[derive(Debug, Default)]
pub struct MemoryEngine {
    spaces: RwLock<MemorySnapshot>,
}

/// The contents of a [`MemoryEngine`]. Copy on write: a keyspace is copied only if it changes while a snapshot exists.
#[derive(Clone, Debug, Default)]
struct MemorySnapshot {
    spaces: BTreeMap<Keyspace, Arc<BTreeMap<Bytes, Bytes>>>,
}

impl Engine for MemoryEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.spaces.read().get(key)
    }

    fn write(&self, group: Group) -> Result<(), StoreError> {
        let mut snapshot = self.spaces.write();
        for (key, value) in group.writes {
            let space = Arc::make_mut(snapshot.spaces.entry(key.space).or_default());
            match value {
                Some(value) => space.insert(key.bytes.into(), value),
                None => space.remove(key.bytes.as_slice()),
            };
        }
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        Box::new(self.spaces.read().clone())
    }
}

impl Snapshot for MemorySnapshot {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        let space = self.spaces.get(&key.space);
        Ok(space.and_then(|space| space.get(key.bytes.as_slice())).cloned())
    }

    fn rows(&self, range: &KeyRange) -> Scan<'_, Row> {
        let space = self.spaces.get(&range.space);
        let rows = space
            .map(|space| space.range::<[u8], _>(range.bounds()))
            .unwrap_or_default();
        Box::new(rows.map(|(key, value)| Ok((key.clone(), value.clone()))))
    }
}
