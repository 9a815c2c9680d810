//! What a shard needs of its database. All methods that can fail block, for a limited time.

use std::{any::Any, collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use message::id::NodeId;
use store::{
    engine::{DiskUse, Snapshot, StoreError},
    key::Key,
};

/// New values by key; `None` deletes the key.
pub type SortedWrites = BTreeMap<Key, Option<Bytes>>;

/// A database with records and a short log, which has an entry for each commit.
pub trait ShardDatabase: Any + Send + Sync {
    /// The newest value of a key.
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError>;

    /// A snapshot, which may begin only with its first read.
    fn snapshot(&self) -> Box<dyn Snapshot>;

    /// The database's state, with the log entries after commit number `after`; with `None`, no entries are returned. No failover
    /// can lose what this reports.
    ///
    /// # Errors
    /// [`StoreError::Poisoned`] if the database must not be used any more.
    fn progress(&self, after: Option<u64>) -> Result<Progress, StoreError>;

    /// Begins a new epoch, unless another writer has the lock.
    fn claim(&self, node: NodeId) -> Result<Option<Arc<dyn ShardWriter>>, StoreError>;

    /// Why the database has refused the last claim although it answers: it is read-only or full.
    fn refusal(&self) -> Option<String> {
        None
    }

    /// Asks whether commits are set to wait for a synchronous standby.
    fn has_standby(&self) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Whether a commit had waited for the synchronous standby for some seconds when the progress was last read.
    fn awaits_standby(&self) -> bool {
        false
    }

    /// Keeps all nodes from using the database, until an administrator accepts that it has lost commits.
    fn mark_lost(&self, why: &str) -> Result<(), StoreError>;

    /// The space that the database's records take.
    fn disk_use(&self) -> Result<DiskUse, StoreError>;
}

/// The state of a database at one moment.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The number of commits so far.
    pub commits: u64,
    /// The epoch of the last claim.
    pub epoch: u64,
    /// The node that has made the last claim.
    pub owner: Option<NodeId>,
    /// Whether a writer has the lock.
    pub is_locked: bool,
    /// The first of the entries that were asked for, as far as the log still has them.
    pub entries: Vec<Bytes>,
}

/// The right to commit during one epoch. The writer has the database's lock until it is dropped, or its process is silent for some
/// seconds.
pub trait ShardWriter: Send + Sync {
    /// The epoch in which this writer commits.
    fn epoch(&self) -> u64;

    /// The number of commits of the database.
    fn commits(&self) -> u64;

    /// The newest value of a key, if that is known without a round trip.
    fn cached(&self, key: &Key) -> Option<Option<Bytes>>;

    /// The values of these keys, in one round trip. They are cached.
    fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError>;

    /// Makes the writes and adds the entry, atomically and durably, unless a later epoch has begun.
    fn commit(&self, writes: SortedWrites, entry: &[u8]) -> Result<(), CommitError>;

    /// Whether the database has answered so recently that this writer still has the lock.
    fn has_lease(&self) -> bool;

    /// Whether this writer may still commit.
    fn is_open(&self) -> bool;
}

/// Why a commit is not confirmed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CommitError {
    /// Nothing was written, and the next commit may succeed.
    #[error("{0}")]
    Refused(String),
    /// The commit may or may not have been made. The writer must not be used again.
    #[error("{0}")]
    Lost(String),
}
