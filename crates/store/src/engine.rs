//! What the store needs of a key-value engine.

pub mod fjall;
pub mod memory;
pub mod remote;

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

/// What is written together.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// The writes, at most one for each key.
    pub writes: Vec<Write>,
    /// Whether the group, and all before it, must be durable when [`Engine::write`] returns.
    pub sync: bool,
}

impl Group {
    /// A group of these writes.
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
    /// [`StoreError::Full`] and [`StoreError::Unavailable`]: nothing was written. [`StoreError::Poisoned`]: the process must end.
    fn write(&self, group: Group) -> Result<(), StoreError>;

    /// A snapshot, which later writes do not change. That of a remote engine begins with its first read.
    fn snapshot(&self) -> Box<dyn Snapshot>;

    /// Itself, if it is on another server.
    fn remote(&self) -> Option<&dyn RemoteEngine> {
        None
    }

    /// Waits at most `limit` until the engine can take another batch; says whether it can. The committer asks
    /// before it takes commands from its queue, because until then their callers can withdraw them.
    ///
    /// # Errors
    /// [`StoreError::Poisoned`]
    fn wait_for_room(&self, _limit: Duration) -> Result<bool, StoreError> {
        Ok(true)
    }

    /// Starts to write unsynced groups to the disk, so that the next sync is short. Promises nothing; may block.
    fn start_writeback(&self) {}

    /// Space on disk by keyspace.
    fn disk_use(&self) -> DiskUse {
        DiskUse::default()
    }

    /// Compactions that the engine started by itself.
    fn compactions(&self) -> Compactions {
        Compactions::default()
    }

    /// Compacts all keyspaces, so that deleted data leaves the disk. Blocks for long; reads and writes go on.
    /// `room` says how many octets may be written before any are freed; `watch` is called before each step
    /// and may stop the work.
    ///
    /// # Errors
    /// [`StoreError::Uncompacted`], for example for lack of free space; nothing is lost.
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

    /// Writes a keyspace again without its deleted records, if it takes at most `room` bytes. Blocks.
    ///
    /// # Errors
    /// [`StoreError::Uncompacted`]; nothing is lost.
    fn compact(&self, _space: Keyspace, _room: u64) -> Result<(), StoreError> {
        Ok(())
    }

    /// Removes every value from the files that was replaced or deleted before this call. Unlike [`Self::reclaim`] it waits for
    /// snapshots that still read them, and leaves none because it is small. Blocks for long.
    ///
    /// # Errors
    /// [`StoreError::Uncompacted`], also if `watch` has stopped it; nothing is lost.
    fn scrub(&self, _room: &dyn Fn() -> u64, _watch: &dyn Fn() -> ControlFlow<()>) -> Result<(), StoreError> {
        Ok(())
    }

    /// Writes the memtables to tables, and deletes the journals and other files that are not needed any more.
    /// Blocks.
    fn flush(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// What a range has, in key order. It must not be read on after an error.
pub type Scan<'s, T> = Box<dyn DoubleEndedIterator<Item = Result<T, StoreError>> + 's>;

/// The octets of a key, and its value.
pub type Row = (Bytes, Bytes);

/// Reads of one moment. The start of a range is always before its end.
pub trait Snapshot: Send + 'static {
    /// The value of a key.
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError>;

    /// The keys in a range with their values.
    fn rows(&self, range: &KeyRange) -> Scan<'_, Row>;

    /// Whether a key exists; a large value is not read for this.
    fn has(&self, key: &Key) -> Result<bool, StoreError> {
        Ok(self.get(key)?.is_some())
    }

    /// The keys in a range; large values are not read for this.
    fn keys(&self, range: &KeyRange) -> Scan<'_, Bytes> {
        Box::new(self.rows(range).map(|row| Ok(row?.0)))
    }

    /// The file range of a value that is stored apart from its key, without reading it.
    fn locate(&self, _key: &Key) -> Option<FileRange> {
        None
    }

    /// Announces reads of these keys, which a remote engine fetches in one round trip. Those reads report a failure.
    fn preload(&self, _keys: &mut dyn Iterator<Item = Key>) {}

    /// Fails if any of its reads has ended with [`StoreError::Unavailable`].
    fn check_available(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Makes reads over all tenants leave out the shards that are down, instead of failing.
    fn skip_unavailable(&mut self) {}

    /// Whether [`Self::skip_unavailable`] leaves a shard out.
    fn is_partial(&self) -> bool {
        false
    }
}

/// Compactions that an engine started by itself since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compactions {
    /// How many.
    pub made: u64,
    /// How long they took together.
    pub time: Duration,
}

/// Space on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskUse {
    /// By keyspace.
    pub spaces: Vec<SpaceUse>,
    /// Octets of journals.
    pub journals: u64,
}

impl DiskUse {
    /// Octets in total.
    #[must_use]
    pub fn octets(&self) -> u64 {
        self.spaces.iter().map(|space| space.octets).sum::<u64>() + self.journals
    }

    /// Octets of deleted data, as far as they are known.
    #[must_use]
    pub fn garbage(&self) -> u64 {
        self.spaces.iter().map(|space| space.garbage).sum()
    }
}

/// Space on disk of a keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpaceUse {
    /// The keyspace.
    pub space: Keyspace,
    /// Octets of its files.
    pub octets: u64,
    /// Octets of values in them that were found to be deleted by the last compaction.
    pub garbage: u64,
}

/// A failure of the engine.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// A write or a sync failed: what is durable is not known, and the process must end.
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
    /// The server of a remote engine is down, or refuses. Nothing was written or is damaged, and a later attempt may succeed.
    #[error("the database is unavailable: {0}")]
    Unavailable(String),
}

impl From<StoreError> for Rejected {
    fn from(error: StoreError) -> Self {
        Self::Unreadable(error.to_string())
    }
}
