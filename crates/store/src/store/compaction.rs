//! The methods of [`Store`] that remove deleted data from the disk.

use std::ops::ControlFlow;

use super::Store;
use crate::{engine::StoreError, key::Keyspace};

impl Store {
    /// Compacts the store, so that deleted data leaves the disk. Blocks for a long time; other work goes on until the memtables
    /// are full. `watch` is called before each step and may stop the compaction.
    ///
    /// # Errors
    /// Returns [`StoreError::Uncompacted`], for example for lack of free space. No data is lost.
    pub fn reclaim(
        &self,
        mut watch: impl FnMut(Keyspace) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StoreError> {
        let core = &self.inner.core;
        let _compacting = core.compacting.lock();
        core.engine.reclaim(&|| self.room_for_compaction(), &mut watch)
    }

    /// Whether the mail queue's keyspace is worth compacting: it consists mostly of the deletion markers (tombstones) of
    /// delivered mail, which slow down each search for mail that is due.
    #[must_use]
    pub fn should_compact_spool(&self) -> bool {
        self.inner.core.engine.has_many_tombstones(Keyspace::Spool)
    }

    /// Removes the tombstones of delivered mail from the mail queue's keyspace. Blocks.
    ///
    /// # Errors
    /// Returns [`StoreError::Uncompacted`], for example for lack of free space. No data is lost.
    pub fn compact_spool(&self) -> Result<(), StoreError> {
        let core = &self.inner.core;
        let _compacting = core.compacting.lock();
        core.engine.compact(Keyspace::Spool, self.room_for_compaction())
    }

    fn room_for_compaction(&self) -> u64 {
        let gauge = self.inner.core.gauge.as_ref();
        gauge.map_or(u64::MAX, |gauge| gauge.bytes_available_for_compaction())
    }

    /// Deletes journals and other files that are not needed any more. Blocks.
    pub fn flush(&self) -> Result<(), StoreError> {
        self.inner.core.engine.flush()
    }
}
