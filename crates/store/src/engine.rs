//! The interface that the store needs from a key-value engine.

pub mod fjall;
pub mod memory;
pub mod remote;
pub(crate) mod sequence;

use std::{ops::ControlFlow, time::Duration};

use bytes::Bytes;

use self::remote::RemoteEngine;
use crate::{
    apply::Rejected,
    key::{Key, KeyRange, Keyspace},
    prefetch::FileRange,
};

/// A key and its new value; `None` deletes the key.
pub type Write = (Key, Option<Bytes>);

/// A group of writes that the engine commits atomically.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// The writes, at most one for each key.
    pub writes: Vec<Write>,
    /// Whether this group, and all earlier groups, must be durable when [`Engine::write`] returns.
    pub sync: bool,
}

impl Group {
    /// Makes a group of `writes` that the engine commits atomically. If `sync` is true, the engine also syncs the group to disk.
    #[must_use]
    pub const fn new(writes: Vec<Write>, sync: bool) -> Self {
        Self { writes, sync }
    }
}

/// A key-value engine with atomic batches over all keyspaces and snapshot reads.
pub trait Engine: Send + Sync + 'static {
    /// The newest value of a key.
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError>;

    /// Writes a group atomically.
    ///
    /// # Errors
    /// After [`StoreError::Full`] or [`StoreError::Unavailable`], nothing was written. After [`StoreError::Poisoned`], the
    /// process must end.
    fn write(&self, group: Group) -> Result<(), StoreError>;

    /// Takes a snapshot, which later writes do not change. A remote engine takes the snapshot only at its first read.
    fn snapshot(&self) -> Box<dyn Snapshot>;

    /// Returns the engine as a [`RemoteEngine`] if its data is on another server.
    fn remote(&self) -> Option<&dyn RemoteEngine> {
        None
    }

    /// Waits at most `limit` until the engine can take another batch, and returns whether it can. The committer calls this
    /// before it takes commands from its queue, because callers can withdraw commands that are still queued.
    ///
    /// # Errors
    /// Returns [`StoreError::Poisoned`] if the engine has failed.
    fn wait_for_room(&self, _limit: Duration) -> Result<bool, StoreError> {
        Ok(true)
    }

    /// Starts to write unsynced groups to the disk, so that the next sync is short. Gives no guarantee of durability, and may
    /// block.
    fn start_writeback(&self) {}

    /// The disk space that the engine uses, for each keyspace.
    fn disk_use(&self) -> DiskUse {
        DiskUse::default()
    }

    /// The number and duration of the compactions that the engine started by itself.
    fn compactions(&self) -> Compactions {
        Compactions::default()
    }

    /// Compacts all keyspaces, so that deleted data leaves the disk. Blocks for a long time, while reads and writes go on.
    /// `room` returns how many bytes may be written before any are freed. `watch` is called before each step and may stop the
    /// compaction.
    ///
    /// # Errors
    /// Returns [`StoreError::Uncompacted`], for example for lack of free space. No data is lost.
    fn reclaim(
        &self,
        _room: &dyn Fn() -> u64,
        _watch: &mut dyn FnMut(Keyspace) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StoreError> {
        Ok(ControlFlow::Continue(()))
    }

    /// Whether reads of a keyspace would be much faster after [`Self::compact`].
    fn has_many_tombstones(&self, _space: Keyspace) -> bool {
        false
    }

    /// Rewrites a keyspace without its deleted records, provided that this needs at most `room` bytes. Blocks.
    ///
    /// # Errors
    /// Returns [`StoreError::Uncompacted`] if the compaction fails. No data is lost.
    fn compact(&self, _space: Keyspace, _room: u64) -> Result<(), StoreError> {
        Ok(())
    }

    /// Erases from the files every value that was replaced or deleted before this call. Unlike [`Self::reclaim`], this waits
    /// for snapshots that still read such values, and does not skip small amounts of garbage. Blocks for a long time.
    ///
    /// # Errors
    /// Returns [`StoreError::Uncompacted`] if the work fails or `watch` stops it. No data is lost.
    fn scrub(&self, _room: &dyn Fn() -> u64, _watch: &dyn Fn() -> ControlFlow<()>) -> Result<(), StoreError> {
        Ok(())
    }

    /// Writes the memtables to tables, and deletes the journals and other files that are not needed any more.
    /// Blocks.
    fn flush(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// An iterator over a range of keys, in key order. It must not be advanced after it has returned an error.
pub type Scan<'s, T> = Box<dyn DoubleEndedIterator<Item = Result<T, StoreError>> + 's>;

/// One entry of a scan: the bytes of a key, and its value.
pub type Row = (Bytes, Bytes);

/// A consistent view of the engine at one moment. Callers pass only ranges whose start is before their end.
pub trait Snapshot: Send + 'static {
    /// The value of a key in this snapshot; `None` if the key does not exist.
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError>;

    /// The keys in a range with their values.
    fn rows(&self, range: &KeyRange) -> Scan<'_, Row>;

    /// Whether a key exists. An engine can answer this without reading a large value.
    fn has(&self, key: &Key) -> Result<bool, StoreError> {
        Ok(self.get(key)?.is_some())
    }

    /// The keys in a range. An engine can list them without reading large values.
    fn keys(&self, range: &KeyRange) -> Scan<'_, Bytes> {
        Box::new(self.rows(range).map(|row| Ok(row?.0)))
    }

    /// Finds the file and the offsets of a large value that is stored apart from its key, without reading the value.
    fn locate(&self, _key: &Key) -> Option<FileRange> {
        None
    }

    /// Announces that `keys` will be read, so that a remote engine can fetch them in one round trip. If the fetch fails, the
    /// later reads report the failure.
    fn preload(&self, _keys: &mut dyn Iterator<Item = Key>) {}

    /// Fails if any read of this snapshot has ended with [`StoreError::Unavailable`].
    fn check_available(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Makes reads over all tenants leave out the shards that are down, instead of failing.
    fn skip_unavailable(&mut self) {}

    /// Whether a shard that is down is left out of this snapshot, because of [`Self::skip_unavailable`].
    fn is_partial(&self) -> bool {
        false
    }
}

/// Compactions that an engine started by itself since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compactions {
    /// The number of compactions.
    pub made: u64,
    /// The total duration of the compactions.
    pub time: Duration,
}

/// The disk space that an engine uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskUse {
    /// The disk space used by each keyspace.
    pub spaces: Vec<SpaceUse>,
    /// The total size of the journal files, in bytes.
    pub journals: u64,
}

impl DiskUse {
    /// The total size of all keyspaces and journals, in bytes.
    #[must_use]
    pub fn octets(&self) -> u64 {
        self.spaces.iter().map(|space| space.octets).sum::<u64>() + self.journals
    }

    /// The bytes of deleted data that are still on disk, as far as the engine knows of them.
    #[must_use]
    pub fn garbage(&self) -> u64 {
        self.spaces.iter().map(|space| space.garbage).sum()
    }
}

/// The disk space that one keyspace uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpaceUse {
    /// The keyspace that was measured.
    pub space: Keyspace,
    /// The total size of the keyspace's files, in bytes.
    pub octets: u64,
    /// The bytes of values in the keyspace's files that the last compaction found to be deleted.
    pub garbage: u64,
}

/// A failure of the engine.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// A write or a sync failed. It is unknown which data is durable, so the process must end.
    #[error("the store has failed: {0}")]
    Poisoned(String),
    /// Deleted data could not be removed from the disk.
    #[error("cannot compact: {0}")]
    Uncompacted(String),
    /// The engine cannot read a value.
    #[error("cannot read: {0}")]
    Unreadable(String),
    /// The disk has no room. Nothing was written, and a later write may succeed.
    #[error("the disk is full")]
    Full,
    /// The database server of a remote engine is down, or refuses requests. Nothing was written or damaged, and a retry may
    /// succeed.
    #[error("the database is unavailable: {0}")]
    Unavailable(String),
}

impl From<StoreError> for Rejected {
    fn from(error: StoreError) -> Self {
        Self::Unreadable(error.to_string())
    }
}
