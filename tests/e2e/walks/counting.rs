//! An engine in memory that counts the keys, ranges and rows that are read, also by the committer.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use bytes::Bytes;
use store::{
    engine::{Engine, Group, Row, Scan, Snapshot, StoreError, memory::MemoryEngine},
    key::{Key, KeyRange},
};

#[derive(Clone, Default)]
pub(super) struct CountingEngine {
    memory: Arc<MemoryEngine>,
    reads: Arc<AtomicUsize>,
}

struct CountingSnapshot {
    memory: Box<dyn Snapshot>,
    reads: Arc<AtomicUsize>,
}

impl CountingEngine {
    pub(super) fn reads(&self) -> usize {
        self.reads.load(Relaxed)
    }
}

impl Engine for CountingEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.reads.fetch_add(1, Relaxed);
        self.memory.get(key)
    }

    fn write(&self, group: Group) -> Result<(), StoreError> {
        self.memory.write(group)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        Box::new(CountingSnapshot {
            memory: self.memory.snapshot(),
            reads: Arc::clone(&self.reads),
        })
    }
}

impl Snapshot for CountingSnapshot {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.reads.fetch_add(1, Relaxed);
        self.memory.get(key)
    }

    fn rows(&self, range: &KeyRange) -> Scan<'_, Row> {
        self.reads.fetch_add(1, Relaxed);
        Box::new(self.memory.rows(range).inspect(|_| {
            self.reads.fetch_add(1, Relaxed);
        }))
    }
}
