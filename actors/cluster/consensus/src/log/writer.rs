//! Writes the changes of the log to its files, in order.
//!
//! A sync is fastest if it only overwrites allocated blocks, because the file system then has no metadata to commit. So
//! files are reused after a purge, and a new file is filled with zeros a little ahead of its records.

use std::{
    collections::BTreeSet,
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;

use super::{
    Synced,
    files::LogFiles,
    format::{self, LogRecord, MANIFEST, MARK_OCTETS, VOTE, file_name},
    manifest::{Location, LogManifest, Sizes},
};

/// How many purged files are kept for reuse.
pub(super) const SPARE_FILES: usize = 2;
/// Records are collected up to this size for one system call.
const BUFFER_OCTETS: usize = 1 << 20;
/// Filling a file with zeros writes every block twice. That pays off only if at least this many syncs fit into the filled space.
const SYNCS_PER_FILL: u64 = 8;

pub(super) enum LogJob {
    Append(LogRecord),
    SaveManifest(LogManifest),
    SaveVote(Bytes),
    /// Log files with a lower number than this are deleted when they are purged, instead of being reused.
    Retire(u64),
    /// Reports to the caller whether the earlier writes of the log have succeeded.
    Confirm(Synced),
    /// Reports an invalid append, which changed nothing.
    Refuse(Synced, String),
}

impl LogJob {
    pub(super) fn complete(self, failure: Option<&Arc<io::Error>>) {
        match (self, failure) {
            (Self::Confirm(done), None) => done(Ok(())),
            (Self::Confirm(done), Some(error)) => done(Err(io::Error::new(error.kind(), Arc::clone(error)))),
            (Self::Refuse(done, reason), _) => done(Err(io::Error::new(io::ErrorKind::InvalidInput, reason))),
            (Self::Append(_) | Self::SaveManifest(_) | Self::SaveVote(_) | Self::Retire(_), _) => {}
        }
    }
}

pub(super) struct LogWriter {
    files: Arc<dyn LogFiles>,
    sizes: Sizes,
    /// The numbers of the files that exist.
    numbers: BTreeSet<u64>,
    /// The number of the oldest log file that the manifest on disk still needs.
    first_file: u64,
    /// The number of the oldest log file that may be reused after a purge. Older files are deleted; see [`LogJob::Retire`].
    first_reusable: u64,
    /// The file position at which the buffer will be written.
    tail: Location,
    buffer: Vec<u8>,
    /// The offset up to which the current file is durable.
    synced: u64,
    /// The length of the current file, including its zeros.
    allocated: u64,
    failure: Option<Arc<io::Error>>,
}

impl LogWriter {
    /// Saves the manifest that recovery has produced, and continues at its tail.
    pub(super) fn start(files: Arc<dyn LogFiles>, manifest: &LogManifest, sizes: Sizes) -> io::Result<Self> {
        let numbers = files
            .names()?
            .iter()
            .filter_map(|name| format::file_number(name))
            .collect();
        let mut writer = Self {
            files,
            sizes,
            numbers,
            first_file: 0,
            first_reusable: 0,
            tail: Location::default(),
            buffer: Vec::new(),
            synced: 0,
            allocated: 0,
            failure: None,
        };
        writer.save_manifest(manifest)?;
        Ok(writer)
    }

    /// Writes the queued changes of the log, and makes them durable. Returns the duration of the final sync, if one was needed.
    pub(super) fn execute(&mut self, jobs: &[LogJob]) -> Result<Option<Duration>, Arc<io::Error>> {
        if let Some(failure) = &self.failure {
            return Err(Arc::clone(failure));
        }
        let result = jobs
            .iter()
            .try_for_each(|job| self.write(job))
            .and_then(|()| self.sync());
        result.map_err(|error| Arc::clone(self.failure.insert(Arc::new(error))))
    }

    fn write(&mut self, job: &LogJob) -> io::Result<()> {
        match job {
            LogJob::Append(record) => {
                format::put_record(&mut self.buffer, self.tail.salt, self.synced, record);
                if self.buffer.len() >= BUFFER_OCTETS {
                    self.flush()?;
                }
            }
            LogJob::SaveManifest(manifest) => {
                self.sync()?;
                self.save_manifest(manifest)?;
            }
            LogJob::SaveVote(vote) => {
                self.sync()?;
                self.files.replace(VOTE, &format::encode_file(&Some(vote))?)?;
            }
            LogJob::Retire(before) => {
                self.first_reusable = *before;
                self.remove_retired()?;
            }
            LogJob::Confirm(_) | LogJob::Refuse(..) => {}
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        let end = self.tail.offset + self.buffer.len() as u64;
        let is_small = (end - self.synced) * SYNCS_PER_FILL <= self.sizes.fill;
        if is_small && end + MARK_OCTETS as u64 > self.allocated {
            self.allocated = (end + self.sizes.fill).min(self.sizes.file).max(end);
            self.buffer
                .extend_from_slice(&vec![0; (self.allocated - end) as usize]);
        }
        self.write_buffer()?;
        self.tail.offset = end;
        Ok(())
    }

    fn write_buffer(&mut self) -> io::Result<()> {
        self.files
            .write(&file_name(self.tail.file), self.tail.offset, &self.buffer)?;
        self.buffer.clear();
        self.buffer.shrink_to(4 * BUFFER_OCTETS);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<Option<Duration>> {
        if self.buffer.is_empty() && self.synced == self.tail.offset {
            return Ok(None);
        }
        let started = Instant::now();
        self.flush()?;
        self.files.sync(&file_name(self.tail.file))?;
        self.synced = self.tail.offset;
        // Append a sync mark, which records how far the file is durable. Without it, damage to the last records would look like an
        // interrupted write. It is not synced; the next record overwrites it with the same bytes.
        format::put_mark(&mut self.buffer, self.tail.salt, self.synced);
        self.write_buffer()?;
        Ok(Some(started.elapsed()))
    }

    /// Saves the manifest. All records that `manifest` lists must be durable.
    fn save_manifest(&mut self, manifest: &LogManifest) -> io::Result<()> {
        let name = file_name(manifest.tail.file);
        if self.numbers.insert(manifest.tail.file) {
            match self.take_spare(0) {
                Some(spare) => self.files.rename(&spare, &name)?,
                None => self.files.create(&name)?,
            }
            self.files.sync_directory()?;
        }
        self.files.replace(MANIFEST, &format::encode_file(manifest)?)?;
        self.first_file = manifest.first_file();
        self.tail = manifest.tail;
        self.synced = manifest.tail.offset;
        self.allocated = self.files.length(&name)?;
        self.remove_retired()?;
        while let Some(spare) = self.take_spare(SPARE_FILES) {
            self.files.remove(&spare)?;
        }
        Ok(())
    }

    fn remove_retired(&mut self) -> io::Result<()> {
        while self
            .numbers
            .first()
            .is_some_and(|first| *first < self.first_reusable)
            && let Some(spare) = self.take_spare(0)
        {
            self.files.remove(&spare)?;
            self.files.sync_directory()?;
        }
        Ok(())
    }

    /// Takes the name of a purged file for reuse or deletion, if there are more than `keep` purged files.
    fn take_spare(&mut self, keep: usize) -> Option<String> {
        self.numbers.range(..self.first_file).nth(keep)?;
        self.numbers.pop_first().map(file_name)
    }
}
