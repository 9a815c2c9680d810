//! Headroom: disk space that is preallocated behind the end of the journal.
//!
//! No other program can take this space, so deletions can be written even on a full disk. Also, a batch that does not fit is
//! refused before fjall fails on it. Copy-on-write file systems do not honour preallocation; there the write fails, and the
//! module `recovery` repairs the database.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use rustix::{
    fs::{SeekFrom, seek},
    io::Errno,
};

use super::journal;
use crate::{disk, engine::StoreError, file_hints, space::SpaceGauge};

pub(super) struct Headroom {
    dir: PathBuf,
    /// The journal file in which space was last preallocated.
    journal: Option<PathBuf>,
    /// The offset in the journal at which the preallocated space ends.
    allocated_to: u64,
    /// The bytes of preallocated space that are still unused.
    left: u64,
}

impl Headroom {
    pub(super) fn new(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            journal: None,
            allocated_to: 0,
            left: 0,
        }
    }

    /// Takes `bytes` of preallocated space for a batch, allocating more if necessary.
    ///
    /// # Errors
    /// Returns [`StoreError::Full`] if the disk has no room for the batch.
    pub(super) fn take_space_for_batch(&mut self, bytes: u64, gauge: &SpaceGauge) -> Result<(), StoreError> {
        if !self.refill(bytes, gauge) && self.left < bytes && !self.allocate(bytes) {
            return Err(StoreError::Full);
        }

        self.left -= bytes;
        Ok(())
    }

    /// Moves the preallocation of disk space to the newest journal file if fjall has begun another one, and tops up the
    /// preallocated space.
    pub(super) fn renew(&mut self, gauge: &SpaceGauge) {
        if self.journal.is_some() && journal::newest_journal_path(&self.dir).ok() != self.journal {
            self.journal = None;
            self.left = 0;
        }
        self.refill(0, gauge);
    }

    /// Preallocates more disk space behind the journal if less than three quarters of the target amount would be left after
    /// writing `bytes`. Returns false if the disk is too full for that.
    fn refill(&mut self, bytes: u64, gauge: &SpaceGauge) -> bool {
        let wanted = gauge.headroom_bytes();
        if self.left >= bytes + wanted / 4 * 3 || self.allocate(bytes + wanted) {
            return true;
        }

        // The disk is full, so measure the free space now. The store then refuses new mail, which leaves the rest of the
        // journal's preallocated space for deletions.
        gauge.measure();
        false
    }

    /// Grows the unused preallocated space to `bytes`. Returns false if the disk is full.
    fn allocate(&mut self, bytes: u64) -> bool {
        match self.extend_to(bytes) {
            Ok(()) => {}
            Err(error) if disk::is_full(&error) => return false,
            Err(error) => {
                tracing::warn!(%error, "cannot allocate space for the journal; writing without it");
                self.journal = None;
            }
        }

        self.left = bytes;
        true
    }

    fn extend_to(&mut self, bytes: u64) -> io::Result<()> {
        let path = journal::newest_journal_path(&self.dir)?;
        let file = File::options().write(true).open(&path)?;
        if self.journal.as_ref() != Some(&path) {
            // Find the end of the written data. A new journal is one large hole that fills from its start, while fjall appends
            // to the end of a journal that was replayed.
            self.allocated_to = match seek(&file, SeekFrom::Hole(0)) {
                Err(Errno::NXIO) => 0,
                end => end?,
            };
            self.left = 0;
            self.journal = Some(path);
        }

        let missing = bytes - self.left;
        file_hints::preallocate_behind_end(&file, self.allocated_to, missing)?;
        self.allocated_to += missing;
        Ok(())
    }
}
