//! The storage engine on the local disk: a database of fjall, an LSM tree with a journal (write-ahead log).
//!
//! fjall fixes the options of a keyspace when it creates the keyspace. So changing a constant here affects only new stores. The
//! exception is a lower size of a memtable, which the module `backpressure` enforces in older stores too.

mod backpressure;
pub(crate) mod files;
mod headroom;
pub(crate) mod journal;
pub(crate) mod recovery;
mod relocate;
mod scrub;
mod trees;
mod values;
mod versions;

use std::{
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use fjall::{
    AbstractTree as _, Database, KeyspaceCreateOptions, KvSeparationOptions, PersistMode, SeqNo,
    compaction::{Leveled, filter::Factory},
    config::{BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry},
};
use parking_lot::Mutex;

use self::{backpressure::Backpressure, relocate::Relocation, trees::Trees, versions::OpenSnapshots};
use super::{Compactions, DiskUse, Engine, Group, Snapshot, StoreError};
use crate::{
    disk,
    key::{Key, Keyspace},
};

/// The number of fjall's threads for flushes and compactions. With more than one, fjall 3.1.13 uses a whole core during each
/// compaction, because the thread that it reserves for flushes spins.
const WORKER_THREADS: usize = 1;
/// When the journals exceed this many bytes, keyspaces are flushed so that the oldest journal can be deleted. This limits the
/// replay after a crash. The value is the size of one journal, and the least that fjall allows.
const MAX_JOURNALS_OCTETS: u64 = 64 << 20;
/// The size in bytes of the memtable of a keyspace with small rows. The memory that it takes is up to 60 % more than fjall counts.
/// Rows of all keyspaces share the allocator's pages, so the process keeps much of that memory after a flush.
const ROWS_MEMTABLE_OCTETS: u64 = 4 << 20;
/// The size in bytes of the memtable for the records of mailboxes. New keys are spread over the whole keyspace, so a smaller
/// memtable would make compactions rewrite the keyspace more often.
const MAILBOX_MEMTABLE_OCTETS: u64 = 8 << 20;
/// The size in bytes of the memtable for message chunks. A flush of 32 MiB delays commits by 50 ms, and a flush of 8 MiB by 20
/// ms, at the same throughput.
const BLOB_MEMTABLE_OCTETS: u64 = 8 << 20;
/// The keyspaces whose large values are stored in separate value files, apart from their keys, each with the size in bytes from
/// which a value counts as large. This keeps compactions from copying message data and cached header fields.
const VALUE_FILE_THRESHOLDS: [(Keyspace, u32); 2] = [(Keyspace::Blob, 1024), (Keyspace::Summary, 256)];
/// The number of tables (SSTables) flushed from memory that triggers a compaction.
///
/// fjall merges these tables with all tables of the next level whose keys overlap with theirs. That is nearly the whole level,
/// because new records are spread over many kinds, tenants and mailboxes. So the next level must stay small, and this number also
/// sets its size, counted in tables of the target size. With fjall's defaults, the cost of storing a message rises with the
/// number of stored messages (see `examples/growth.rs`).
const COMPACTION_TRIGGER_TABLES: u8 = 8;
/// The target size of fjall's table files (SSTables), in bytes. It must not be much smaller: fjall merges a table of a lower
/// level only if that table is at most 50 times this size, and a compaction that reclaims space leaves tables of 64 MB.
const TABLE_OCTETS: u64 = 2 << 20;
/// The fraction of garbage at which fjall would copy the live values out of a value file. A fraction above 1 turns that off;
/// the module `relocate` does the copying instead.
const VALUE_FILE_STALENESS_THRESHOLD: f32 = 2.0;

/// fjall blocks writers when a keyspace has this many sealed memtables, until its worker thread has flushed one.
const WRITE_STALL_SEALED_MEMTABLES: usize = 4;
/// fjall blocks writers when a keyspace has this many runs of tables in its first level, until its worker thread has merged
/// them.
const WRITE_STALL_TABLE_RUNS: usize = 30;

/// Fewer tombstones than this are not worth a compaction: skipping them takes only some milliseconds.
const MIN_TOMBSTONES: u64 = 10_000;

/// The interval at which a waiting thread checks whether a flush has ended.
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The [`Engine`] that stores records on the local disk, in a fjall database.
pub struct FjallEngine {
    dir: PathBuf,
    database: Database,
    keyspaces: Keyspaces,
    backpressure: Backpressure,
    relocations: Relocations,
    trees: Arc<Trees>,
    snapshots: OpenSnapshots,
    worker: Worker,
    /// The sequence number of the first batch whose write has failed. All later batches fail too.
    failed_batch: Mutex<Option<SeqNo>>,
}

/// The state of fjall's worker thread, which flushes memtables and compacts tables.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Worker {
    Running,
    /// The worker thread was not started, so writes go only to the journal and to memtables.
    Paused,
}

/// For each keyspace that stores large values in separate value files, the [`Relocation`] that tracks which of these files the
/// next compaction empties.
type Relocations = [(Keyspace, Arc<Relocation>); VALUE_FILE_THRESHOLDS.len()];

impl FjallEngine {
    /// Opens or creates a database, and replays its journals.
    ///
    /// # Errors
    /// Fails if fjall cannot create or read the database's files, or another process has locked them.
    pub fn open(dir: &Path, cache_octets: u64) -> Result<Self, fjall::Error> {
        Self::open_with(dir, cache_octets, Worker::Running)
    }

    fn open_with(dir: &Path, cache_octets: u64, worker: Worker) -> Result<Self, fjall::Error> {
        let threads = match worker {
            Worker::Running => WORKER_THREADS,
            Worker::Paused => 0,
        };
        let relocations: Relocations = VALUE_FILE_THRESHOLDS.map(|(space, _)| (space, Arc::default()));
        let filtered = relocations.clone();
        let filters = move |name: &str| {
            let (_, relocation) = filtered.iter().find(|(space, _)| space.name() == name)?;
            Some(Arc::clone(relocation) as Arc<dyn Factory>)
        };

        let database = Database::builder(dir)
            .with_compaction_filter_factories(Arc::new(filters))
            .cache_size(cache_octets)
            .worker_threads_unchecked(threads)
            .max_journaling_size(MAX_JOURNALS_OCTETS)
            .open()?;
        let keyspaces = Keyspaces::open(&database)?;
        // Make the new keyspaces' folders durable. fjall syncs this directory only before it creates the first keyspace.
        disk::sync_dir(&dir.join("keyspaces"))?;

        Ok(Self {
            dir: dir.to_owned(),
            database,
            trees: Trees::new(keyspaces.0.iter().map(|keyspace| keyspace.tree.clone()).collect()),
            keyspaces,
            backpressure: Backpressure::default(),
            relocations,
            snapshots: OpenSnapshots::default(),
            worker,
            failed_batch: Mutex::default(),
        })
    }

    fn commit(&self, group: Group) -> Result<(), fjall::Error> {
        // The sync is part of the batch, so no reader sees the data before it is durable. Calling `persist()` after `commit()`
        // would let readers see it earlier.
        let mode = if group.sync {
            PersistMode::SyncData
        } else {
            PersistMode::Buffer
        };
        self.wait_for_worker(Duration::MAX)?;

        let mut batch = fjall::OwnedWriteBatch::with_capacity(self.database.clone(), group.writes.len())
            .durability(Some(mode));
        for (key, value) in group.writes {
            match value {
                Some(value) => batch.insert(self.keyspaces.of(key.space), key.bytes, value),
                None => batch.remove(self.keyspaces.of(key.space), key.bytes),
            }
        }

        // Hold the lock on `failed_batch` during the commit. If this commit fails, no other batch can then succeed with this
        // sequence number or a higher one.
        let mut failed_batch = self.failed_batch.lock();
        let number = self.database.seqno();
        if let Err(error) = batch.commit() {
            failed_batch.get_or_insert(number);
            return Err(error);
        }

        self.backpressure.count_rotation_requests(&self.keyspaces);
        self.drop_old_versions();
        Ok(())
    }

    /// Frees the memtables that were flushed, unless a snapshot is open.
    fn drop_old_versions(&self) {
        self.snapshots.drop_old_versions(&self.database, &self.keyspaces);
    }

    fn wait_for_worker(&self, limit: Duration) -> Result<bool, fjall::Error> {
        match self.worker {
            Worker::Running => self.backpressure.wait(&self.database, &self.keyspaces, limit),
            Worker::Paused => Ok(true),
        }
    }

    /// Whether a write would block for ever, because fjall would make it wait for a worker thread that is paused.
    fn would_wait_for_ever(&self) -> bool {
        let halts = |space| {
            self.keyspaces.sealed_memtables(space) >= WRITE_STALL_SEALED_MEMTABLES
                || self.keyspaces.of(space).tree.l0_run_count() >= WRITE_STALL_TABLE_RUNS
        };
        self.worker == Worker::Paused && Keyspace::ALL.into_iter().any(halts)
    }

    /// Writes nothing, but fails if the database has failed.
    fn check_not_failed(&self) -> Result<(), fjall::Error> {
        self.database.persist(PersistMode::Buffer)
    }

    /// Writes the memtable of a keyspace to a table, and waits until the table is written.
    fn flush_keyspace(&self, space: Keyspace) -> Result<(), StoreError> {
        self.keyspaces
            .of(space)
            .rotate_memtable()
            .map_err(compaction_error)?;
        while self.keyspaces.sealed_memtables(space) > 0 {
            // Poll instead of using fjall's own wait, which never returns if the database has failed.
            self.check_not_failed().map_err(compaction_error)?;
            std::thread::sleep(FLUSH_POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Engine for FjallEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.trees.get(key, SeqNo::MAX)
    }

    fn wait_for_room(&self, limit: Duration) -> Result<bool, StoreError> {
        self.wait_for_worker(limit).map_err(poisoned_error)
    }

    fn write(&self, group: Group) -> Result<(), StoreError> {
        self.commit(group).map_err(poisoned_error)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.trees.snapshot(Some(self.snapshots.open(&self.database)))
    }

    /// Starts to write the journal's dirty pages to the disk. This shortens the sync of the journal that fjall makes before each
    /// flush, during which fjall accepts no writes.
    fn start_writeback(&self) {
        // An error is ignored here, because the later sync reports errors of the disk.
        drop(journal::start_writeback(&self.dir));
    }

    fn disk_use(&self) -> DiskUse {
        DiskUse {
            spaces: self.trees.space_use(),
            journals: self.database.journal_disk_space().unwrap_or_default(),
        }
    }

    fn compactions(&self) -> Compactions {
        Compactions {
            made: self.database.compactions_completed() as u64,
            time: self.database.time_compacting(),
        }
    }

    fn reclaim(
        &self,
        room: &dyn Fn() -> u64,
        watch: &mut dyn FnMut(Keyspace) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StoreError> {
        reclaim_in_steps(watch, &|space| self.reclaim_step(space, room))
    }

    /// Whether the keyspace has at least `MIN_TOMBSTONES` deletion markers (tombstones), and they are at least a third of its
    /// entries. The threshold is so low because a deleted record may count as two entries, its old value and its tombstone. Even
    /// in a keyspace of only deleted records, just half of the entries may be tombstones.
    fn has_many_tombstones(&self, space: Keyspace) -> bool {
        let tree = &self.keyspaces.of(space).tree;
        let tombstones = tree.tombstone_count();
        tombstones >= MIN_TOMBSTONES && 3 * tombstones >= tree.approximate_len() as u64
    }

    /// While this compaction runs, fjall's worker neither compacts nor flushes the keyspace. The module `backpressure` limits
    /// the memory that piles up meanwhile.
    fn compact(&self, space: Keyspace, room: u64) -> Result<(), StoreError> {
        self.flush_keyspace(space)?;
        self.keyspaces.room_beside_tables(space, room)?;
        self.keyspaces.of(space).major_compact().map_err(compaction_error)
    }

    fn flush(&self) -> Result<(), StoreError> {
        for space in Keyspace::ALL {
            self.flush_keyspace(space)?;
        }
        // fjall deletes obsolete files only when it seals a memtable that is not empty, so make a dummy write.
        self.write(Group::new(vec![(unused_key(), None)], false))?;
        self.flush_keyspace(Keyspace::Meta)
    }
}

/// A key that no record uses, for dummy writes that only trigger work in fjall.
fn unused_key() -> Key {
    Key::new(Keyspace::Meta, b"unused".to_vec())
}

/// Calls `step` for each keyspace, repeatedly until `step` returns false because nothing is left to reclaim.
fn reclaim_in_steps(
    watch: &mut dyn FnMut(Keyspace) -> ControlFlow<()>,
    step: &dyn Fn(Keyspace) -> Result<bool, StoreError>,
) -> Result<ControlFlow<()>, StoreError> {
    // The keyspace of message chunks comes first: it frees the most space, which the compaction of the other keyspaces can then
    // use.
    let others = Keyspace::ALL.into_iter().filter(|space| *space != Keyspace::Blob);
    for space in [Keyspace::Blob].into_iter().chain(others) {
        loop {
            if watch(space).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            if !step(space)? {
                break;
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}

impl FjallEngine {
    /// Compacts a keyspace once, and empties some of its value files. Returns whether another step can free more space.
    fn reclaim_step(&self, space: Keyspace, room: &dyn Fn() -> u64) -> Result<bool, StoreError> {
        self.compact(space, room())?;
        self.flush()?;

        // The compaction above has found out how much of each value file is garbage.
        self.empty_value_files(space, room())
    }

    /// Copies the live values out of value files that hold much garbage. Returns whether any such file was found.
    fn empty_value_files(&self, space: Keyspace, room: u64) -> Result<bool, StoreError> {
        let Some((_, relocation)) = self.relocations.iter().find(|(own, _)| *own == space) else {
            return Ok(false);
        };
        let keyspace = self.keyspaces.of(space);
        let room = self.keyspaces.room_beside_tables(space, room)?;

        let files = relocation.choose_files_to_empty(space, &keyspace.tree, room)?;
        if files.is_empty() {
            return Ok(false);
        }

        relocation.begin_emptying(&keyspace.tree, files.clone());
        let compacted = keyspace.major_compact().map_err(compaction_error);
        relocation.end_emptying(files, compacted.is_ok());
        compacted.map(|()| true)
    }
}

impl std::fmt::Debug for FjallEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FjallEngine")
    }
}

fn is_full(error: &fjall::Error) -> bool {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => disk::is_full(error),
        _ => false,
    }
}

fn no_room_error(space: Keyspace, needed: u64, room: u64) -> StoreError {
    StoreError::Uncompacted(format!(
        "keyspace {} needs {needed} free octets, and may use {room}: free some disk space",
        space.name()
    ))
}

/// Handles of all keyspaces, in the order of [`Keyspace::ALL`].
#[derive(Clone)]
struct Keyspaces(Arc<[fjall::Keyspace]>);

impl Keyspaces {
    fn open(database: &Database) -> Result<Self, fjall::Error> {
        let open = |space: Keyspace| database.keyspace(space.name(), || keyspace_options(space));
        let handles = Keyspace::ALL.into_iter().map(open);
        handles.collect::<Result<_, _>>().map(Self)
    }

    #[expect(clippy::indexing_slicing, reason = "there is one for each variant")]
    fn of(&self, space: Keyspace) -> &fjall::Keyspace {
        &self.0[space as usize]
    }

    /// Returns how many of the `room` free bytes remain for rewriting value files (where large values are stored), after the
    /// space for rewriting the keyspace's tables is subtracted.
    fn room_beside_tables(&self, space: Keyspace, room: u64) -> Result<u64, StoreError> {
        let keyspace = self.of(space);
        let values = keyspace.tree.current_version().blob_files.on_disk_size();
        let tables = keyspace.disk_space().saturating_sub(values);
        room.checked_sub(tables)
            .ok_or_else(|| no_room_error(space, tables, room))
    }

    /// The size in bytes of the memtable that currently takes the keyspace's writes.
    fn active_memtable_bytes(&self, space: Keyspace) -> u64 {
        self.of(space).tree.active_memtable().size()
    }

    /// Whether the keyspace's active memtable has exceeded its size, and must be sealed for a flush.
    fn is_memtable_full(&self, space: Keyspace) -> bool {
        self.active_memtable_bytes(space) > memtable_octets(space)
    }

    /// The number of sealed memtables of a keyspace, which wait for a flush.
    fn sealed_memtables(&self, space: Keyspace) -> usize {
        self.of(space).tree.sealed_memtable_count()
    }
}

/// The size in bytes at which the memtable of a keyspace is full.
const fn memtable_octets(space: Keyspace) -> u64 {
    match space {
        Keyspace::Meta => 1 << 20,
        Keyspace::Directory => 2 << 20,
        Keyspace::Spool | Keyspace::Trail | Keyspace::Once | Keyspace::Summary => ROWS_MEMTABLE_OCTETS,
        Keyspace::Mailbox => MAILBOX_MEMTABLE_OCTETS,
        Keyspace::Blob => BLOB_MEMTABLE_OCTETS,
    }
}

/// The fjall options with which a keyspace is created.
fn keyspace_options(space: Keyspace) -> KeyspaceCreateOptions {
    let levels = Leveled::default()
        .with_l0_threshold(COMPACTION_TRIGGER_TABLES)
        .with_table_target_size(TABLE_OCTETS);
    let separated = VALUE_FILE_THRESHOLDS
        .iter()
        .find(|(own, _)| *own == space)
        .map(|(_, octets)| {
            KvSeparationOptions::default()
                .separation_threshold(*octets)
                .staleness_threshold(VALUE_FILE_STALENESS_THRESHOLD)
        });

    let plain = KeyspaceCreateOptions::default()
        .max_memtable_size(memtable_octets(space))
        .compaction_strategy(Arc::new(levels))
        .with_kv_separation(separated);

    match space {
        Keyspace::Directory => plain.expect_point_read_hits(true),
        // Nearly all reads of this keyspace look up command ids that do not exist. Bloom filters at every level answer such
        // reads.
        Keyspace::Once => plain.filter_policy(FilterPolicy::all(FilterPolicyEntry::Bloom(
            BloomConstructionPolicy::BitsPerKey(10.0),
        ))),
        _ => plain,
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is given to map_err")]
fn poisoned_error(error: fjall::Error) -> StoreError {
    StoreError::Poisoned(error.to_string())
}

fn compaction_error(error: fjall::Error) -> StoreError {
    StoreError::Uncompacted(match error {
        fjall::Error::Poisoned => "a write to the disk has failed: check its free space".to_owned(),
        error => error.to_string(),
    })
}
