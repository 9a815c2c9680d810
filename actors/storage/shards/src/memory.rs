//! A database in memory with the faults of a real one, for tests.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use message::id::NodeId;
use parking_lot::{Mutex, MutexGuard};
use store::{
    engine::{DiskUse, Engine as _, Group, Snapshot, StoreError, memory::MemoryEngine},
    key::Key,
};

use crate::{CommitError, Progress, ShardDatabase, ShardWriter, SortedWrites};

/// A shard database in memory, for tests. Clones are the same database.
#[derive(Clone, Default)]
pub struct MemoryDatabase(Arc<Mutex<State>>);

/// What happens to the next commit.
#[derive(Clone, Copy, Debug)]
pub enum CommitFault {
    /// The database refuses the commit.
    Refused,
    /// The connection ends before the commit is made.
    LostRequest,
    /// The connection ends after the commit is made.
    LostReply,
}

#[derive(Default)]
struct State {
    records: MemoryEngine,
    /// An entry for each commit, unless it is trimmed.
    log: Vec<Option<Bytes>>,
    epoch: u64,
    owner: Option<NodeId>,
    lock: Weak<MemoryWriter>,
    fault: Option<CommitFault>,
    loss: Option<String>,
}

struct MemoryWriter {
    database: MemoryDatabase,
    epoch: u64,
}

impl MemoryDatabase {
    /// Takes the lock from its writer without telling the writer, as happens to a frozen node.
    pub fn revoke_lock(&self) {
        self.state().lock = Weak::new();
    }

    /// Lets the next commit fail.
    pub fn fail_next_commit(&self, fault: CommitFault) {
        self.state().fault = Some(fault);
    }

    /// Deletes all entries of the log.
    pub fn trim_log(&self) {
        self.state().log.fill(None);
    }

    /// Forgets the last commit, but not its writes.
    pub fn lose_commit(&self) {
        self.state().log.pop();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl ShardDatabase for MemoryDatabase {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.state().records.get(key)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.state().records.snapshot()
    }

    fn progress(&self, after: Option<u64>) -> Result<Progress, StoreError> {
        let state = self.state();
        if let Some(why) = &state.loss {
            return Err(StoreError::Poisoned(why.clone()));
        }

        let entries = state
            .log
            .iter()
            .skip(after.map_or(usize::MAX, |after| after as usize));
        Ok(Progress {
            commits: state.log.len() as u64,
            epoch: state.epoch,
            owner: state.owner,
            is_locked: state.lock.strong_count() > 0,
            entries: entries.flatten().take(16).cloned().collect(),
        })
    }

    fn claim(&self, node: NodeId) -> Result<Option<Arc<dyn ShardWriter>>, StoreError> {
        let mut state = self.state();
        if state.lock.strong_count() > 0 {
            return Ok(None);
        }

        state.epoch += 1;
        state.owner = Some(node);
        let writer = Arc::new(MemoryWriter {
            database: self.clone(),
            epoch: state.epoch,
        });
        state.lock = Arc::downgrade(&writer);
        Ok(Some(writer))
    }

    fn mark_lost(&self, why: &str) -> Result<(), StoreError> {
        self.state().loss = Some(why.to_owned());
        Ok(())
    }

    fn disk_use(&self) -> Result<DiskUse, StoreError> {
        Ok(DiskUse::default())
    }
}

impl ShardWriter for MemoryWriter {
    fn epoch(&self) -> u64 {
        self.epoch
    }

    fn commits(&self) -> u64 {
        self.database.state().log.len() as u64
    }

    fn cached(&self, key: &Key) -> Option<Option<Bytes>> {
        self.database.get(key).ok()
    }

    fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError> {
        keys.iter().map(|key| self.database.get(key)).collect()
    }

    fn commit(&self, writes: SortedWrites, entry: &[u8]) -> Result<(), CommitError> {
        let lost = |why: &str| Err(CommitError::Lost(why.to_owned()));
        let mut state = self.database.state();
        if state.epoch != self.epoch {
            return lost("another node has taken over");
        }

        let fault = state.fault.take();
        match fault {
            Some(CommitFault::Refused) => return Err(CommitError::Refused("the disk is full".to_owned())),
            Some(CommitFault::LostRequest) => return lost("the request was lost"),
            Some(CommitFault::LostReply) | None => {}
        }

        let written = state
            .records
            .write(Group::new(writes.into_iter().collect(), true));
        written.map_err(|why| CommitError::Refused(why.to_string()))?;
        state.log.push(Some(Bytes::copy_from_slice(entry)));
        fault.map_or(Ok(()), |_| lost("the reply was lost"))
    }

    fn has_lease(&self) -> bool {
        self.database.state().epoch == self.epoch
    }

    fn is_open(&self) -> bool {
        true
    }
}
