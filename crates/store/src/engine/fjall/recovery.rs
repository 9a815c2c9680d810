//! The engine of a data directory: a fjall database that survives a full disk.
//!
//! After one failed write, flush or compaction, fjall refuses all writes. So the database is closed, the failed batch is
//! removed from the journal, and the database is opened again. Reads keep working throughout.
//!
//! | the database is | writes |
//! |---|---|
//! | open | succeed while the journal has [room](super::headroom) |
//! | closed | fail with [`StoreError::Full`] |
//! | open without its worker, until there is room for a flush | succeed while the journal has room, and stay in memory |
//!
//! Other failures, and any doubt about which data is durable, give [`StoreError::Poisoned`]. If the process is killed during a
//! recovery, the files are in a state that a kill during a normal write could also leave.

use std::{
    fmt::Display,
    io,
    ops::ControlFlow,
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::{
        Arc, Weak,
        mpsc::{self, RecvTimeoutError},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use bytes::Bytes;
use fjall::SeqNo;
use parking_lot::{Mutex, RwLock};

use super::{FjallEngine, Worker, headroom::Headroom, is_full, journal, reclaim_in_steps, trees::Trees};
use crate::{
    engine::{Compactions, DiskUse, Engine, Group, Snapshot, StoreError},
    key::{Key, Keyspace},
    space::{Space, SpaceGauge},
};

/// How often the recovery thread checks the database, and the minimum time between two attempts to reopen the database.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which closing checks whether other threads have stopped using the database.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Failures that follow each other within this time are assumed to have the same cause.
const SAME_CAUSE_WINDOW: Duration = Duration::from_secs(10 * 60);
/// fjall does not say why its worker has failed. After this many failures on a disk with free space, the store concludes that
/// lack of space is not the cause, and gives up.
const MAX_UNEXPLAINED_FAILURES: u32 = 3;

pub(crate) struct RecoveringEngine {
    shared: Arc<SharedDatabase>,
    /// The recovery thread, and a sender whose drop ends that thread.
    watcher: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

struct SharedDatabase {
    dir: PathBuf,
    cache_bytes: u64,
    gauge: Arc<SpaceGauge>,
    /// The open database. The write lock is held only briefly, to swap the contents.
    current: RwLock<CurrentDatabase>,
    /// Held while a batch is written, and while the database is closed or opened.
    writer: Mutex<WriterState>,
}

struct CurrentDatabase {
    /// `None` while the database is closed.
    engine: Option<Arc<FjallEngine>>,
    trees: Arc<Trees>,
    /// The compaction statistics from before the database was last closed and reopened, so that the totals do not restart at 0.
    compactions: Compactions,
}

struct WriterState {
    headroom: Headroom,
    /// Tracks the readers of the closed database, which may still use files that a compaction has replaced.
    old_readers: Weak<Trees>,
    next_opening: Instant,
    last_failure: Instant,
    unexplained_failures: u32,
    /// The free disk space, in bytes, at the last attempt to start fjall's worker thread on a nearly full disk. The next attempt
    /// waits until twice as much is free.
    tried_with: u64,
    fatal: Option<StoreError>,
}

impl RecoveringEngine {
    pub(crate) fn new(engine: FjallEngine, gauge: Arc<SpaceGauge>) -> io::Result<Self> {
        let writer = WriterState {
            headroom: Headroom::new(&engine.dir),
            old_readers: Weak::new(),
            next_opening: Instant::now(),
            last_failure: Instant::now(),
            unexplained_failures: 0,
            tried_with: 0,
            fatal: None,
        };
        let shared = Arc::new(SharedDatabase {
            dir: engine.dir.clone(),
            cache_bytes: engine.database.cache_capacity(),
            gauge,
            current: RwLock::new(CurrentDatabase {
                trees: Arc::clone(&engine.trees),
                engine: Some(Arc::new(engine)),
                compactions: Compactions::default(),
            }),
            writer: Mutex::new(writer),
        });

        let (stop, stopped) = mpsc::channel();
        let watched = Arc::clone(&shared);
        let thread = thread::Builder::new().name("store-recovery".to_owned());
        let thread = thread.spawn(move || watched.run_recovery_loop(&stopped))?;

        Ok(Self {
            shared,
            watcher: Some((stop, thread)),
        })
    }

    /// Returns the open database for a flush or a compaction. Fails if its worker thread is paused for lack of space.
    fn require_running_worker(&self) -> Result<Arc<FjallEngine>, StoreError> {
        let engine = self.shared.ensure_writable(&mut self.shared.writer.lock());
        match engine {
            Ok(engine) if engine.worker == Worker::Running => Ok(engine),
            Ok(_) | Err(StoreError::Full) => Err(StoreError::Uncompacted(
                "the disk is full: free some disk space".to_owned(),
            )),
            Err(error) => Err(error),
        }
    }
}

impl Drop for RecoveringEngine {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.watcher.take() {
            drop(stop);
            // The result of the join is ignored, because a panic of the thread was reported when it happened.
            drop(thread.join());
        }
    }
}

impl Engine for RecoveringEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.shared.current.read().trees.get(key, SeqNo::MAX)
    }

    fn write(&self, group: Group) -> Result<(), StoreError> {
        let shared = &self.shared;
        let writer = &mut *shared.writer.lock();
        let engine = shared.ensure_writable(writer)?;
        if engine.would_wait_for_ever() {
            return Err(StoreError::Full);
        }
        writer
            .headroom
            .take_space_for_batch(journal::batch_size_bytes(&group.writes), &shared.gauge)?;

        let Err(error) = engine.commit(group) else {
            return Ok(());
        };
        drop(engine);
        shared.close_failed(writer, &error)?;
        Err(StoreError::Full)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        let current = self.shared.current.read();
        match &current.engine {
            Some(engine) => engine.snapshot(),
            None => current.trees.snapshot(None),
        }
    }

    fn wait_for_room(&self, limit: Duration) -> Result<bool, StoreError> {
        match self.shared.engine().map(|engine| engine.wait_for_room(limit)) {
            Some(Ok(has_room)) => Ok(has_room),
            // The database is closed or has failed, so there is no compaction to wait for. The next write deals with the
            // failure.
            Some(Err(_)) | None => Ok(true),
        }
    }

    fn start_writeback(&self) {
        if let Some(engine) = self.shared.engine() {
            engine.start_writeback();
        }
    }

    fn disk_use(&self) -> DiskUse {
        match self.shared.engine() {
            Some(engine) => engine.disk_use(),
            None => DiskUse {
                journals: journal::total_size(&self.shared.dir).unwrap_or_default(),
                spaces: self.shared.current.read().trees.space_use(),
            },
        }
    }

    fn compactions(&self) -> Compactions {
        self.shared.current.read().all_compactions()
    }

    fn reclaim(
        &self,
        room: &dyn Fn() -> u64,
        watch: &mut dyn FnMut(Keyspace) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StoreError> {
        // Get the database anew for each step, and hold no reference to it while the callback `watch` runs. That callback may
        // wait for a write which has to close the database, and closing waits until all references are gone.
        reclaim_in_steps(watch, &|space| {
            self.require_running_worker()?.reclaim_step(space, room)
        })
    }

    fn has_many_tombstones(&self, space: Keyspace) -> bool {
        self.shared
            .engine()
            .is_some_and(|engine| engine.has_many_tombstones(space))
    }

    fn compact(&self, space: Keyspace, room: u64) -> Result<(), StoreError> {
        self.require_running_worker()?.compact(space, room)
    }

    fn scrub(&self, room: &dyn Fn() -> u64, watch: &dyn Fn() -> ControlFlow<()>) -> Result<(), StoreError> {
        let engine = || match watch() {
            ControlFlow::Continue(()) => self.require_running_worker(),
            ControlFlow::Break(()) => Err(StoreError::Uncompacted("it was stopped".to_owned())),
        };
        super::scrub::erase_old_values(self, &engine, room)
    }

    fn flush(&self) -> Result<(), StoreError> {
        self.require_running_worker()?.flush()
    }
}

impl SharedDatabase {
    /// The loop of the recovery thread. Recovery cannot be left to the next write: the files of a failed compaction fill the
    /// disk until the database is reopened, and no mail is accepted while the disk is full.
    fn run_recovery_loop(&self, stopped: &mpsc::Receiver<()>) {
        while stopped.recv_timeout(RECOVERY_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let writer = &mut *self.writer.lock();

            let round = catch_unwind(AssertUnwindSafe(|| {
                // If the database cannot be made writable, the error is ignored here, because the next write reports it.
                if let Ok(engine) = self.ensure_writable(writer) {
                    writer.headroom.renew(&self.gauge);
                    // Each write frees flushed memtables too, but an idle server writes nothing after its last flush.
                    engine.drop_old_versions();
                }
            }));

            // A recovery that has stopped halfway may have left a failed batch in the journal. So the next write must not
            // reopen the database; instead it poisons the store, which ends the process.
            if round.is_err() {
                writer.give_up("the recovery thread panicked");
            }
        }
    }

    fn engine(&self) -> Option<Arc<FjallEngine>> {
        self.current.read().engine.clone()
    }

    /// Returns the database, ready for writes. If it has failed or is closed, first takes the steps of recovery that are
    /// possible now.
    fn ensure_writable(&self, writer: &mut WriterState) -> Result<Arc<FjallEngine>, StoreError> {
        if let Some(error) = &writer.fatal {
            return Err(error.clone());
        }

        if let Some(engine) = self.engine() {
            if let Err(error) = engine.check_not_failed() {
                drop(engine);
                self.close_failed(writer, &error)?;
            } else if engine.worker == Worker::Paused && writer.may_open() && self.has_room_for_worker(writer)
            {
                // The disk has free space again. Close the database, so that it is reopened with fjall's worker thread, which was
                // paused for lack of space.
                drop(engine);
                self.close(writer)?;
            } else {
                return Ok(engine);
            }
        }

        self.open(writer)
    }

    fn has_room_for_worker(&self, writer: &WriterState) -> bool {
        let free = self.gauge.measure();
        let unflushed = self.current.read().trees.unflushed_bytes();
        free > unflushed && (free / 2 > writer.tried_with || self.gauge.space(0) == Space::Enough)
    }

    /// Closes a database that has failed, if a full disk may be the cause. Any other failure poisons the store.
    fn close_failed(&self, writer: &mut WriterState, error: &fjall::Error) -> Result<(), StoreError> {
        if !is_full(error) && !matches!(error, fjall::Error::Poisoned) {
            return Err(writer.give_up(error));
        }

        self.gauge.measure();
        writer.count_failure(self.gauge.was_low());
        if writer.unexplained_failures >= MAX_UNEXPLAINED_FAILURES {
            return Err(writer.give_up(format!("writes keep failing although the disk has room: {error}")));
        }

        tracing::error!(%error, "a write to the store has failed; reopening it when running backups and checks have ended");
        self.close(writer)
    }

    /// Closes the database. Afterwards the journals durably hold exactly the batches that were written without an error.
    fn close(&self, writer: &mut WriterState) -> Result<(), StoreError> {
        let mut current = self.current.write();
        current.compactions = current.all_compactions();
        let Some(engine) = current.engine.take() else {
            return Ok(());
        };
        drop(current);

        let engine = wait_for_other_users(engine);
        let trees = Arc::clone(&engine.trees);
        let worker = engine.worker;
        let failed_batch = *engine.failed_batch.lock();

        // Dropping the engine ends fjall's worker. It may also write the rest of the failed batch, so that batch is cut off
        // only afterwards.
        drop(engine);

        if worker == Worker::Running {
            self.current.write().trees = trees.clone_for_new_readers();
            writer.old_readers = Arc::downgrade(&trees);
        }

        let cut = journal::cut_failed_batches(&self.dir, failed_batch, trees.newest_unflushed_seqno());
        cut.map_err(|error| writer.give_up(error))?;

        // Truncating the journal has freed its preallocated space. Allocate that space again before another program takes it.
        writer.headroom = Headroom::new(&self.dir);
        writer.headroom.renew(&self.gauge);

        journal::check_durable(&self.dir).map_err(|error| writer.give_up(error))
    }

    /// Reopens the database: with its worker thread if the disk has room for a flush, and otherwise without.
    fn open(&self, writer: &mut WriterState) -> Result<Arc<FjallEngine>, StoreError> {
        if !writer.may_open() {
            return Err(StoreError::Full);
        }

        // Delete the files that compactions have made obsolete, before reopening the database. Otherwise the closed database's
        // LSM trees would delete those files when they are dropped, and by then the reopened database may have new files with the
        // same names.
        let old = Arc::clone(&self.current.read().trees);
        old.delete_replaced_files()
            .map_err(|error| writer.give_up(error))?;

        let mut worker = Worker::Paused;
        if self.has_room_for_worker(writer) {
            worker = Worker::Running;
            writer.tried_with = match self.gauge.space(0) {
                Space::Enough => 0,
                Space::Low => self.gauge.free(),
            };
        }

        let opened = FjallEngine::open_with(&self.dir, self.cache_bytes, worker);
        writer.next_opening = Instant::now() + RECOVERY_INTERVAL;
        let engine = match opened {
            Ok(engine) => Arc::new(engine),
            Err(error) if is_full(&error) && worker == Worker::Paused => return Err(StoreError::Full),
            Err(error) => return Err(writer.give_up(error)),
        };
        old.keep_files_of(&engine.trees);

        let mut current = self.current.write();
        current.trees = Arc::clone(&engine.trees);
        current.engine = Some(Arc::clone(&engine));
        drop(current);

        match worker {
            Worker::Running => tracing::warn!("the store is reopened"),
            Worker::Paused => tracing::warn!("the store is reopened; compactions wait for free disk space"),
        }
        Ok(engine)
    }
}

impl CurrentDatabase {
    fn all_compactions(&self) -> Compactions {
        let open = self
            .engine
            .as_deref()
            .map(Engine::compactions)
            .unwrap_or_default();
        Compactions {
            made: self.compactions.made + open.made,
            time: self.compactions.time + open.time,
        }
    }
}

impl WriterState {
    /// Whether the database may be reopened now. Opening deletes the files that compactions have replaced, so it waits for
    /// their readers.
    fn may_open(&self) -> bool {
        self.old_readers.strong_count() == 0 && Instant::now() >= self.next_opening
    }

    fn count_failure(&mut self, was_space_low: bool) {
        if self.last_failure.elapsed() > SAME_CAUSE_WINDOW {
            self.unexplained_failures = 0;
            self.tried_with = 0;
        }
        self.last_failure = Instant::now();

        if was_space_low {
            self.unexplained_failures = 0;
        } else {
            self.unexplained_failures += 1;
        }
    }

    fn give_up(&mut self, reason: impl Display) -> StoreError {
        self.fatal
            .insert(StoreError::Poisoned(reason.to_string()))
            .clone()
    }
}

/// Waits until no other thread holds the engine. Such threads flush or compact, and notice the failure at their next step.
fn wait_for_other_users(mut shared: Arc<FjallEngine>) -> FjallEngine {
    loop {
        match Arc::try_unwrap(shared) {
            Ok(engine) => return engine,
            Err(still_shared) => shared = still_shared,
        }
        thread::sleep(POLL_INTERVAL);
    }
}
