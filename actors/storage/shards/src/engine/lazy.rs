//! A database that is opened when its server first answers, so that a node can start without it.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use message::id::NodeId;
use store::{
    engine::{DiskUse, Snapshot, StoreError},
    key::Key,
};

use super::unavailable::UnavailableSnapshot;
use crate::{Progress, ShardDatabase, ShardWriter};

/// Only [`ShardDatabase::progress`] tries to open the database. Until then all other calls fail at once, so no client waits for a
/// frozen server.
pub struct LazyDatabase<D> {
    open: Box<dyn Fn() -> Result<D, StoreError> + Send + Sync>,
    database: OnceLock<D>,
}

impl<D> LazyDatabase<D> {
    /// Wraps a database that is opened later. `open` connects and makes all checks of a start. An error other than
    /// [`StoreError::Unavailable`] keeps a node from starting.
    #[must_use]
    pub fn new(open: impl Fn() -> Result<D, StoreError> + Send + Sync + 'static) -> Self {
        Self {
            open: Box::new(open),
            database: OnceLock::new(),
        }
    }

    fn opened(&self) -> Result<&D, StoreError> {
        let database = self.database.get();
        database.ok_or_else(|| StoreError::Unavailable("a shard has not answered since the start".to_owned()))
    }
}

impl<D: ShardDatabase> ShardDatabase for LazyDatabase<D> {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.opened()?.get(key)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        match self.opened() {
            Ok(database) => database.snapshot(),
            Err(error) => UnavailableSnapshot::boxed(error),
        }
    }

    fn progress(&self, after: Option<u64>) -> Result<Progress, StoreError> {
        if self.database.get().is_none() {
            let database = (self.open)()?;
            self.database.get_or_init(|| database);
        }
        self.opened()?.progress(after)
    }

    fn claim(&self, node: NodeId) -> Result<Option<Arc<dyn ShardWriter>>, StoreError> {
        self.opened()?.claim(node)
    }

    fn refusal(&self) -> Option<String> {
        self.database.get()?.refusal()
    }

    fn has_standby(&self) -> Result<bool, StoreError> {
        self.opened()?.has_standby()
    }

    fn awaits_standby(&self) -> bool {
        match self.database.get() {
            Some(database) => database.awaits_standby(),
            None => false,
        }
    }

    fn mark_lost(&self, reason: &str) -> Result<(), StoreError> {
        self.opened()?.mark_lost(reason)
    }

    fn disk_use(&self) -> Result<DiskUse, StoreError> {
        self.opened()?.disk_use()
    }
}
