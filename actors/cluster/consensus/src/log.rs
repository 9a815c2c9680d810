//! The write-ahead log of a node, and its vote. It knows nothing of Raft but terms and indexes.
//!
//! A change is visible to readers when its call returns. One thread then writes the changes in the order of the calls,
//! with one sync for all appends that are waiting. On a full disk it waits for room. After any other failure every further
//! change fails, because the kernel may have dropped the pages. Of the methods of an open log, only [`Log::read`] waits for
//! the disk.

mod files;
mod format;
mod manifest;
mod recovery;
mod simulated;
mod state;
#[cfg(test)]
mod tests;
mod writer;

use std::{
    io,
    ops::Range,
    path::Path,
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use store::simulation::SCHEDULER;
use supervision::Essential;

pub use self::format::{LogPosition, LogRecord, MAX_RECORD_OCTETS};
pub use self::simulated::SimulatedDisk;
use self::{
    files::{LogDirectory, LogFiles},
    manifest::{Extent, Sizes},
    state::LogState,
    writer::LogWriter,
};

/// Called once, on the writer's thread, when a change and all before it are durable or have failed.
pub type Synced = Box<dyn FnOnce(io::Result<()>) + Send>;

/// A handle of the log. Dropping the last one waits until the pending changes are written.
#[derive(Clone)]
pub struct Log {
    shared: Arc<Shared>,
    /// The thread that writes the log. `None` over a simulated disk, where the caller writes.
    thread: Option<Arc<WriterThread>>,
}

struct Shared {
    files: Arc<dyn LogFiles>,
    /// The log's state in memory. The lock is never held during I/O.
    state: Mutex<LogState>,
    changed: Condvar,
    writer: Mutex<LogWriter>,
}

struct WriterThread {
    shared: Arc<Shared>,
    handle: Option<JoinHandle<()>>,
}

impl Log {
    /// Opens or creates the log in `directory`. It reads only the newest file; damage in others is found by [`read`](Self::read).
    /// `InvalidData` means that records are damaged, which [`discard`](Self::discard) resolves.
    pub fn open(directory: &Path) -> io::Result<Self> {
        let shared = Shared::open(Arc::new(LogDirectory::open(directory)?), Sizes::DEFAULT)?;
        shared.files.set_waits_for_room(true);

        let for_thread = Arc::clone(&shared);
        #[expect(
            clippy::disallowed_methods,
            reason = "the writer blocks on syncs, and lives as long as the log, which outlives every actor"
        )]
        let handle = thread::Builder::new()
            .name("log-writer".into())
            .spawn(move || for_thread.run())?;

        let thread = Some(Arc::new(WriterThread {
            shared: Arc::clone(&shared),
            handle: Some(handle),
        }));
        Ok(Self { shared, thread })
    }

    /// Opens or creates a log on a simulated disk, with files and a cache that are `smaller` times smaller than usual. It has no
    /// thread: a change is written by the [`SCHEDULER`], or else during its call.
    pub fn simulated(disk: &SimulatedDisk, smaller: u64) -> io::Result<Self> {
        let sizes = Sizes {
            file: Sizes::DEFAULT.file / smaller,
            extent: Sizes::DEFAULT.extent / smaller,
            fill: Sizes::DEFAULT.fill / smaller,
            cache: Sizes::DEFAULT.cache / smaller,
        };
        let shared = Shared::open(Arc::new(disk.clone()), sizes)?;
        Ok(Self { shared, thread: None })
    }

    /// An empty log on a simulated disk of its own.
    #[expect(clippy::expect_used, reason = "a simulated disk fails only on request")]
    pub fn memory() -> Self {
        Self::simulated(&SimulatedDisk::new(0), 1).expect("an empty disk without faults")
    }

    /// Whether a log was created in `directory`, and still has the file of its vote.
    pub fn exists(directory: &Path) -> io::Result<bool> {
        directory.join(format::VOTE).try_exists()
    }

    /// Purges a log that is not open, and so removes damage before `up_to`. Fails unless that record itself is intact.
    pub fn purge_damaged(directory: &Path, up_to: LogPosition) -> io::Result<()> {
        recovery::purge_damaged(&LogDirectory::open(directory)?, up_to)
    }

    /// Deletes all records of a log that is not open, and keeps the vote. Must be repeated if it is interrupted.
    pub fn discard(directory: &Path) -> io::Result<()> {
        recovery::discard(&LogDirectory::open(directory)?)
    }

    /// The last position that was purged.
    pub fn purged(&self) -> Option<LogPosition> {
        self.shared.state.lock().manifest.purged
    }

    /// The position of the last record, or else the last that was purged.
    pub fn last(&self) -> Option<LogPosition> {
        self.shared.state.lock().manifest.last()
    }

    /// The vote that was saved last.
    pub fn vote(&self) -> Option<Bytes> {
        self.shared.state.lock().vote.clone()
    }

    /// Appends records, whose indexes must continue the log. Without records it only waits for earlier changes.
    pub fn append(&self, records: Vec<LogRecord>, done: Synced) {
        self.change(|state| state.append(records, done));
    }

    /// Replaces the vote.
    pub fn save_vote(&self, vote: Bytes, done: Synced) {
        self.change(|state| state.save_vote(vote, done));
    }

    /// Removes the record with the index `from` and all after it.
    pub fn truncate(&self, from: u64) {
        self.change(|state| state.truncate(from));
    }

    /// Removes the records up to and including `up_to`. If that is beyond the end, the log continues after it.
    pub fn purge(&self, up_to: LogPosition) {
        self.change(|state| state.purge(up_to));
    }

    /// What [`read`](Self::read) would return, if it is in memory.
    pub fn cached(&self, range: Range<u64>, max_octets: usize) -> Option<Vec<LogRecord>> {
        let state = self.shared.state.lock();
        let (on_disk, cached) = state.locate(range);
        on_disk
            .is_empty()
            .then(|| cached.take_while(within(max_octets)).cloned().collect())
    }

    /// The existing records of `range`, as long as their data fits `max_octets`; the first record is always returned. `InvalidData`
    /// means that a record is damaged.
    pub fn read(&self, range: Range<u64>, max_octets: usize) -> io::Result<Vec<LogRecord>> {
        loop {
            let state = self.shared.state.lock();
            let (on_disk, cached) = state.locate(range.clone());
            let cached = cached.take_while(within(max_octets)).cloned().collect();
            let (extents, first_file) = (state.manifest.extents_of(&on_disk), state.manifest.first_file());
            drop(state);
            let records = self.shared.read(&extents, &on_disk, cached, max_octets);
            // A file that was freed during the read may have been reused, which is not damage.
            if records.is_ok() || self.shared.state.lock().manifest.first_file() == first_file {
                return records;
            }
        }
    }

    /// Reads all records, and returns the index after which they begin; `None` if the log was never used. Blocks.
    pub fn verify(&self) -> io::Result<Option<u64>> {
        let mut next = 0;
        while let Some(record) = self.read(next..u64::MAX, MAX_RECORD_OCTETS)?.pop() {
            next = record.position.index + 1;
        }
        Ok(self.purged().map(|purged| purged.index))
    }

    /// The index up to which records must be purged so that the rest takes at most `retention` bytes.
    pub fn beyond(&self, retention: u64) -> Option<u64> {
        self.shared.state.lock().manifest.beyond(retention)
    }

    /// Marks the present files to be deleted instead of reused when their records are purged. Only the first call has an effect.
    pub(crate) fn retire_files(&self) {
        self.change(LogState::retire_files);
    }

    /// The index up to which records must be purged so that the retired files are deleted.
    pub(crate) fn retired(&self) -> Option<u64> {
        self.shared.state.lock().retired
    }

    /// The bytes of records that are not synced yet. They stay in memory, so the caller must limit this amount.
    pub fn unsynced_octets(&self) -> u64 {
        self.shared.state.lock().unsynced_octets
    }

    /// The 99th percentile of the duration of recent syncs.
    pub fn sync_p99(&self) -> Duration {
        let mut times = Vec::from(self.shared.state.lock().sync_times.clone());
        times.sort_unstable();
        times.get(times.len() * 99 / 100).copied().unwrap_or_default()
    }

    /// Lets changes fail on a full disk, so that the node can stop.
    pub(crate) fn stop_waiting_for_room(&self) {
        self.shared.files.set_waits_for_room(false);
    }

    fn change(&self, change: impl FnOnce(&mut LogState)) {
        change(&mut self.shared.state.lock());
        if self.thread.is_some() {
            self.shared.changed.notify_one();
            return;
        }
        let shared = Arc::clone(&self.shared);
        match SCHEDULER.get() {
            Some(schedule) => schedule("log", Box::new(move || shared.write_pending())),
            None => shared.write_pending(),
        }
    }
}

impl Shared {
    fn open(files: Arc<dyn LogFiles>, sizes: Sizes) -> io::Result<Arc<Self>> {
        let (manifest, vote) = recovery::recover(&*files, sizes)?;
        let writer = Mutex::new(LogWriter::start(Arc::clone(&files), &manifest, sizes)?);
        let state = Mutex::new(LogState::new(manifest, vote, sizes));
        Ok(Arc::new(Self {
            files,
            state,
            changed: Condvar::new(),
            writer,
        }))
    }

    fn run(&self) {
        let _essential = Essential::new("the writer of the Raft log");
        loop {
            let is_idle = |state: &mut LogState| state.jobs.is_empty() && !state.is_closed;
            let mut state = self.state.lock();
            self.changed.wait_while(&mut state, is_idle);
            if state.jobs.is_empty() {
                return;
            }
            drop(state);

            self.write_pending();
        }
    }

    fn write_pending(&self) {
        let mut writer = self.writer.lock();
        let mut state = self.state.lock();
        let (jobs, octets) = (std::mem::take(&mut state.jobs), state.unsynced_octets);
        drop(state);
        let result = writer.execute(&jobs);
        if let Ok(sync_time) = result {
            self.state.lock().synced(octets, sync_time);
        }
        drop(writer);
        for job in jobs {
            job.complete(result.as_ref().err());
        }
    }

    /// Reads the `wanted` records from `extents` on disk, followed by the records in `cached`.
    fn read(
        &self,
        extents: &[Extent],
        wanted: &Range<u64>,
        cached: Vec<LogRecord>,
        max_octets: usize,
    ) -> io::Result<Vec<LogRecord>> {
        let (mut records, mut fits) = (Vec::new(), within(max_octets));
        for extent in extents {
            for record in extent.read(&*self.files, wanted)? {
                if !fits(&&record) {
                    return Ok(records);
                }
                records.push(record);
            }
        }
        records.extend(cached.into_iter().take_while(|record| fits(&record)));
        Ok(records)
    }
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        self.shared.files.set_waits_for_room(false);
        self.shared.state.lock().is_closed = true;
        self.shared.changed.notify_one();
        // A callback may own the last handle, and a thread cannot join itself.
        let handle = self
            .handle
            .take_if(|handle| handle.thread().id() != thread::current().id());
        if handle.is_some_and(|handle| handle.join().is_err()) {
            tracing::error!("the writer of the replication log panicked");
        }
    }
}

/// A predicate that holds for the first record, and for further ones while all their data fits `max_octets`.
fn within(max_octets: usize) -> impl FnMut(&&LogRecord) -> bool {
    let (mut octets, mut is_first) = (0, true);
    move |record| {
        octets += record.data.len();
        std::mem::take(&mut is_first) || octets <= max_octets
    }
}
