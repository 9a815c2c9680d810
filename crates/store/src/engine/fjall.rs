//! The engine on disk: a fjall database.
//!
//! fjall fixes the options of a keyspace when it creates it: changing a constant here changes new stores
//! only.

mod backpressure;
pub(crate) mod files;
mod headroom;
pub(crate) mod journal;
pub(crate) mod recovery;
mod relocate;
mod scrub;
mod trees;
mod values;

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

use self::{backpressure::Backpressure, relocate::Relocation, trees::Trees};
use super::{Compactions, DiskUse, Engine, Group, Snapshot, StoreError};
use crate::{
    disk,
    key::{Key, Keyspace},
};

/// With more threads, fjall 3.1.13 uses a whole core as long as one of them compacts: the one that it
/// keeps for flushes spins.
const WORKER_THREADS: usize = 1;
/// With more, keyspaces are flushed so that the oldest journal can be deleted. This limits what is replayed
/// after a crash. It is the size of one journal, and the least that fjall allows.
const MAX_JOURNALS_OCTETS: u64 = 64 << 20;
/// Memtable of a keyspace of small rows.
const ROWS_MEMTABLE_OCTETS: u64 = 8 << 20;
/// Memtable of the chunks. A flush of 32 MiB delays commits by 50 ms, one of 8 MiB by 20 ms, at the same
/// throughput.
const BLOB_MEMTABLE_OCTETS: u64 = 8 << 20;
/// Keyspaces whose large values are stored apart from their keys, and what is large there: compactions do not
/// copy message data and summaries.
const SEPARATED: [(Keyspace, u32); 2] = [(Keyspace::Blob, 1024), (Keyspace::Summary, 256)];
/// fjall merges so many flushed tables at once with all tables of the next level between their first and last
/// key. This is nearly the whole level, because records of several kinds, tenants and mailboxes grow side by
/// side. So the level must be small: it grows to as many tables of the target size. With fjall's defaults,
/// a message costs more the more are stored (`examples/growth.rs`).
const MERGED_TABLES: u8 = 8;
/// The target size of tables. fjall merges a table of a lower level only if it is at most 50 times as large, and
/// reclaiming space leaves tables of 64 MB.
const TABLE_OCTETS: u64 = 2 << 20;
/// fjall copies live values out of a file when this part of it is garbage: never. See `relocate`.
const STALENESS: f32 = 2.0;

/// With so many sealed memtables, or runs in the first level, fjall makes writers wait for its worker.
const HALT_SEALED: usize = 4;
const HALT_RUNS: usize = 30;

/// Reading past so many tombstones takes some milliseconds.
const MIN_TOMBSTONES: u64 = 10_000;

/// How often the end of a flush is checked.
const FLUSH_CHECK: Duration = Duration::from_millis(5);

/// The engine on disk.
pub struct FjallEngine {
    dir: PathBuf,
    database: Database,
    keyspaces: Keyspaces,
    backpressure: Backpressure,
    relocations: Relocations,
    trees: Arc<Trees>,
    worker: Worker,
    /// The batches from this number on have failed.
    failed_batch: Mutex<Option<SeqNo>>,
}

/// The thread of fjall that flushes and compacts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Worker {
    Running,
    /// There is none, so only the journal is written.
    Paused,
}

/// One for each keyspace with separated values.
type Relocations = [(Keyspace, Arc<Relocation>); SEPARATED.len()];

impl FjallEngine {
    /// Opens or creates a database, and replays its journals.
    ///
    /// # Errors
    /// [`fjall::Error`]
    pub fn open(dir: &Path, cache_octets: u64) -> Result<Self, fjall::Error> {
        Self::open_with(dir, cache_octets, Worker::Running)
    }

    fn open_with(dir: &Path, cache_octets: u64, worker: Worker) -> Result<Self, fjall::Error> {
        let threads = match worker {
            Worker::Running => WORKER_THREADS,
            Worker::Paused => 0,
        };
        let relocations: Relocations = SEPARATED.map(|(space, _)| (space, Arc::default()));
        let all = relocations.clone();
        let filters = move |name: &str| {
            let (_, own) = all.iter().find(|(space, _)| space.name() == name)?;
            Some(Arc::clone(own) as Arc<dyn Factory>)
        };
        let database = Database::builder(dir)
            .with_compaction_filter_factories(Arc::new(filters))
            .cache_size(cache_octets)
            .worker_threads_unchecked(threads)
            .max_journaling_size(MAX_JOURNALS_OCTETS)
            .open()?;
        let keyspaces = Keyspaces::open(&database)?;
        // fjall does so only before it creates the first keyspace.
        disk::sync_dir(&dir.join("keyspaces"))?;
        Ok(Self {
            dir: dir.to_owned(),
            database,
            trees: Trees::new(keyspaces.0.iter().map(|keyspace| keyspace.tree.clone()).collect()),
            keyspaces,
            backpressure: Backpressure::default(),
            relocations,
            worker,
            failed_batch: Mutex::default(),
        })
    }

    fn commit(&self, group: Group) -> Result<(), fjall::Error> {
        // With durability in the batch nothing is visible before it is durable; with persist() after commit()
        // it would be.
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

        // Under the lock, so that no other batch can succeed with this number or a higher one.
        let mut failed_batch = self.failed_batch.lock();
        let number = self.database.seqno();
        if let Err(error) = batch.commit() {
            failed_batch.get_or_insert(number);
            return Err(error);
        }

        self.backpressure.written(&self.keyspaces);
        Ok(())
    }

    fn wait_for_worker(&self, limit: Duration) -> Result<bool, fjall::Error> {
        match self.worker {
            Worker::Running => self.backpressure.wait(&self.database, &self.keyspaces, limit),
            Worker::Paused => Ok(true),
        }
    }

    /// Whether fjall would make a writer wait for a worker that is paused.
    fn would_wait_for_ever(&self) -> bool {
        let halts = |space| {
            self.keyspaces.sealed(space) >= HALT_SEALED
                || self.keyspaces.of(space).tree.l0_run_count() >= HALT_RUNS
        };
        self.worker == Worker::Paused && Keyspace::ALL.into_iter().any(halts)
    }

    /// Writes nothing, but fails if the database has failed.
    fn check(&self) -> Result<(), fjall::Error> {
        self.database.persist(PersistMode::Buffer)
    }

    /// Writes the memtable of a keyspace to a table, and waits for that.
    fn flush_keyspace(&self, space: Keyspace) -> Result<(), StoreError> {
        self.keyspaces.of(space).rotate_memtable().map_err(uncompacted)?;
        while self.keyspaces.sealed(space) > 0 {
            // fjall's own way to wait does not end if the database has failed.
            self.check().map_err(uncompacted)?;
            std::thread::sleep(FLUSH_CHECK);
        }
        Ok(())
    }
}

impl Engine for FjallEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.trees.get(key, SeqNo::MAX)
    }

    fn wait_for_room(&self, limit: Duration) -> Result<bool, StoreError> {
        self.wait_for_worker(limit).map_err(poisoned)
    }

    fn write(&self, group: Group) -> Result<(), StoreError> {
        self.commit(group).map_err(poisoned)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.trees.snapshot(Some(self.database.snapshot()))
    }

    /// fjall syncs its journal before each flush, and takes no writes meanwhile.
    fn start_writeback(&self) {
        // That sync reports the errors of the disk.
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

    /// A deleted record can still have its old value, so at most half of the entries need be tombstones.
    fn has_many_tombstones(&self, space: Keyspace) -> bool {
        let tree = &self.keyspaces.of(space).tree;
        let tombstones = tree.tombstone_count();
        tombstones >= MIN_TOMBSTONES && 3 * tombstones >= tree.approximate_len() as u64
    }

    /// Meanwhile fjall's worker compacts nothing in this keyspace, and does not flush; `backpressure` limits how much memory
    /// that takes.
    fn compact(&self, space: Keyspace, room: u64) -> Result<(), StoreError> {
        self.flush_keyspace(space)?;
        self.keyspaces.room_beside_tables(space, room)?;
        self.keyspaces.of(space).major_compact().map_err(uncompacted)
    }

    fn flush(&self) -> Result<(), StoreError> {
        for space in Keyspace::ALL {
            self.flush_keyspace(space)?;
        }
        // fjall deletes files when a memtable is sealed that is not empty.
        self.write(Group::new(vec![(unused_key(), None)], false))?;
        self.flush_keyspace(Keyspace::Meta)
    }
}

/// For writes that only make fjall do something.
fn unused_key() -> Key {
    Key::new(Keyspace::Meta, b"unused".to_vec())
}

/// Calls `step` for each keyspace, for as long as it says that there is more to do.
fn reclaim_in_steps(
    watch: &mut dyn FnMut(Keyspace) -> ControlFlow<()>,
    step: &dyn Fn(Keyspace) -> Result<bool, StoreError>,
) -> Result<ControlFlow<()>, StoreError> {
    // The chunks first: they free the most, and then there is space to compact the others.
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
    /// Says whether another step can free more.
    fn reclaim_step(&self, space: Keyspace, room: &dyn Fn() -> u64) -> Result<bool, StoreError> {
        self.compact(space, room())?;
        self.flush()?;

        // The first compaction finds out how much of the separated values is garbage.
        self.empty_files(space, room())
    }

    /// Copies live values out of files of values that are mostly garbage; says whether there were any.
    fn empty_files(&self, space: Keyspace, room: u64) -> Result<bool, StoreError> {
        let Some((_, relocation)) = self.relocations.iter().find(|(own, _)| *own == space) else {
            return Ok(false);
        };
        let keyspace = self.keyspaces.of(space);
        let room = self.keyspaces.room_beside_tables(space, room)?;
        let files = relocation.choose(space, &keyspace.tree, room)?;
        if files.is_empty() {
            return Ok(false);
        }
        relocation.begin(&keyspace.tree, files.clone());
        let compacted = keyspace.major_compact().map_err(uncompacted);
        relocation.end(files, compacted.is_ok());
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

fn no_room(space: Keyspace, needed: u64, room: u64) -> StoreError {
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
        let open = |space: Keyspace| database.keyspace(space.name(), || options(space));
        let handles = Keyspace::ALL.into_iter().map(open);
        handles.collect::<Result<_, _>>().map(Self)
    }

    #[expect(clippy::indexing_slicing, reason = "there is one for each variant")]
    fn of(&self, space: Keyspace) -> &fjall::Keyspace {
        &self.0[space as usize]
    }

    /// The octets that a compaction may write besides the tables of a keyspace.
    fn room_beside_tables(&self, space: Keyspace, room: u64) -> Result<u64, StoreError> {
        let keyspace = self.of(space);
        let values = keyspace.tree.current_version().blob_files.on_disk_size();
        let tables = keyspace.disk_space().saturating_sub(values);
        room.checked_sub(tables)
            .ok_or_else(|| no_room(space, tables, room))
    }

    /// Octets of the memtable that is written to.
    fn active_octets(&self, space: Keyspace) -> u64 {
        self.of(space).tree.active_memtable().size()
    }

    /// Whether it must be sealed.
    fn is_full(&self, space: Keyspace) -> bool {
        self.active_octets(space) > memtable_octets(space)
    }

    /// Memtables that wait for a flush.
    fn sealed(&self, space: Keyspace) -> usize {
        self.of(space).tree.sealed_memtable_count()
    }
}

/// Octets at which the memtable of a keyspace is full.
const fn memtable_octets(space: Keyspace) -> u64 {
    match space {
        Keyspace::Meta => 1 << 20,
        Keyspace::Directory => 2 << 20,
        Keyspace::Spool | Keyspace::Mailbox | Keyspace::Trail | Keyspace::Once | Keyspace::Summary => {
            ROWS_MEMTABLE_OCTETS
        }
        Keyspace::Blob => BLOB_MEMTABLE_OCTETS,
    }
}

/// The options that a keyspace is created with.
fn options(space: Keyspace) -> KeyspaceCreateOptions {
    let levels = Leveled::default()
        .with_l0_threshold(MERGED_TABLES)
        .with_table_target_size(TABLE_OCTETS);
    let separated = SEPARATED
        .iter()
        .find(|(own, _)| *own == space)
        .map(|(_, octets)| {
            KvSeparationOptions::default()
                .separation_threshold(*octets)
                .staleness_threshold(STALENESS)
        });
    let plain = KeyspaceCreateOptions::default()
        .max_memtable_size(memtable_octets(space))
        .compaction_strategy(Arc::new(levels))
        .with_kv_separation(separated);
    match space {
        Keyspace::Directory => plain.expect_point_read_hits(true),
        // Nearly all reads are of commands that were never seen: filters at every level answer them.
        Keyspace::Once => plain.filter_policy(FilterPolicy::all(FilterPolicyEntry::Bloom(
            BloomConstructionPolicy::BitsPerKey(10.0),
        ))),
        _ => plain,
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is given to map_err")]
fn poisoned(error: fjall::Error) -> StoreError {
    StoreError::Poisoned(error.to_string())
}

fn uncompacted(error: fjall::Error) -> StoreError {
    StoreError::Uncompacted(match error {
        fjall::Error::Poisoned => "a write to the disk has failed: check its free space".to_owned(),
        error => error.to_string(),
    })
}
