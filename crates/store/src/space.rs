//! Free disk space: whether there is enough for new messages, and the reserve file, which is deleted to make room on a full
//! disk.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use rustix::fs::statvfs;

use crate::file_hints;

/// Whether there is enough free space for new messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Space {
    /// The disk has enough free space for new messages.
    Enough,
    /// The disk has too little free space for new messages. Messages can still be read and deleted.
    Low,
}

/// The free space is measured again when the last measurement is this old.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The free space is measured again after this many bytes have been written.
const CHECK_INTERVAL_BYTES: u64 = 16 << 20;
/// Each byte of a message takes space twice: it is written to a journal, and to a value file before the journal is deleted.
const WRITE_AMPLIFICATION: u64 = 2;
/// 1/`COMPACTION_SPACE_DIVISOR` of the file system is kept free for compactions, which write new tables before they delete old tables.
const COMPACTION_SPACE_DIVISOR: u64 = 64;
/// The most bytes that are kept free for compactions. The engine merges levels of 256 MiB.
const MAX_COMPACTION_OCTETS: u64 = 512 << 20;
/// The disk space that is preallocated for the journal is 1/`HEADROOM_DIVISOR` of the reserve file's size, but between
/// `MIN_HEADROOM_BYTES` and `MAX_HEADROOM_BYTES`.
const HEADROOM_DIVISOR: u64 = 4;
const MIN_HEADROOM_BYTES: u64 = 256 << 10;
const MAX_HEADROOM_BYTES: u64 = 64 << 20;

type FreeSpaceProbe = Box<dyn Fn() -> io::Result<u64> + Send + Sync>;

/// Measures the free space of a file system, and manages the reserve file.
pub(crate) struct SpaceGauge {
    probe: FreeSpaceProbe,
    reserve_octets: AtomicU64,
    file_octets: AtomicU64,
    compaction_octets: u64,
    file: PathBuf,
    /// The free bytes at the last measurement.
    free: AtomicU64,
    /// The bytes that are reserved for messages that are still being received.
    reserved: AtomicU64,
    /// The bytes that were written since the last measurement.
    written: AtomicU64,
    checked: Mutex<Instant>,
    was_low: AtomicBool,
}

impl SpaceGauge {
    /// Measures the free space for the first time, and deletes the reserve file if the disk is full.
    pub(crate) fn new(dir: &Path, reserve_octets: u64, file_octets: u64) -> io::Result<Self> {
        let data = dir.to_owned();
        let probe = move || {
            let stat = statvfs(&data)?;
            Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
        };
        let stat = statvfs(dir)?;
        let octets = stat.f_blocks.saturating_mul(stat.f_frsize);
        Ok(Self {
            compaction_octets: (octets / COMPACTION_SPACE_DIVISOR).min(MAX_COMPACTION_OCTETS),
            ..Self::with_probe(Box::new(probe), dir, reserve_octets, file_octets)?
        })
    }

    fn with_probe(
        probe: FreeSpaceProbe,
        dir: &Path,
        reserve_octets: u64,
        file_octets: u64,
    ) -> io::Result<Self> {
        let free = probe()?;
        let gauge = Self {
            probe,
            reserve_octets: reserve_octets.into(),
            file_octets: file_octets.into(),
            compaction_octets: 0,
            file: dir.join("reserve"),
            free: free.into(),
            reserved: AtomicU64::new(0),
            written: AtomicU64::new(0),
            checked: Mutex::new(Instant::now()),
            was_low: AtomicBool::new(false),
        };
        gauge.update_reserve_file(free);
        Ok(gauge)
    }

    /// Whether there is enough space for a new message of `octets` bytes.
    pub(crate) fn space(&self, octets: u64) -> Space {
        let needed = octets.saturating_mul(WRITE_AMPLIFICATION);
        if self.would_leave_free(self.reserve_octets.load(Relaxed).saturating_add(needed)) {
            Space::Enough
        } else {
            Space::Low
        }
    }

    /// How many bytes a compaction may write before it frees any. It may use all free space except a quarter of the configured
    /// minimum of free space (the reserve).
    pub(crate) fn bytes_available_for_compaction(&self) -> u64 {
        self.refresh_measurement(self.checked.lock());
        let kept = self.reserve_octets.load(Relaxed) / 4 + self.reserved.load(Relaxed);
        self.free().saturating_sub(kept)
    }

    /// Whether `octets` bytes stay free when all messages that are being received have been written.
    fn would_leave_free(&self, octets: u64) -> bool {
        if let Some(checked) = self.checked.try_lock()
            && checked.elapsed() >= CHECK_INTERVAL
        {
            self.refresh_measurement(checked);
        }
        let taken = self.written.load(Relaxed) + self.reserved.load(Relaxed);
        self.free()
            >= octets
                .saturating_add(self.compaction_octets)
                .saturating_add(taken)
    }

    pub(crate) fn configure(&self, reserve_octets: u64, file_octets: u64) {
        self.reserve_octets.store(reserve_octets, Relaxed);
        let checked = self.checked.lock();
        if self.file_octets.swap(file_octets, Relaxed) != file_octets
            && let Err(error) = fs::remove_file(&self.file)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot delete the reserve file");
        }
        self.refresh_measurement(checked);
    }

    pub(crate) fn after_write(&self, octets: u64) {
        if self.written.fetch_add(octets, Relaxed) + octets >= CHECK_INTERVAL_BYTES
            && let Some(checked) = self.checked.try_lock()
        {
            self.refresh_measurement(checked);
        }
    }

    /// Measures the free space now, and returns it in bytes.
    pub(crate) fn measure(&self) -> u64 {
        self.refresh_measurement(self.checked.lock());
        self.free()
    }

    /// Whether any measurement since the last call has found less free space than the configured minimum (the reserve).
    pub(crate) fn was_low(&self) -> bool {
        self.was_low.swap(false, Relaxed)
    }

    /// How many bytes are preallocated behind the end of the journal.
    pub(crate) fn headroom_bytes(&self) -> u64 {
        (self.file_octets.load(Relaxed) / HEADROOM_DIVISOR).clamp(MIN_HEADROOM_BYTES, MAX_HEADROOM_BYTES)
    }

    /// The free bytes at the last measurement.
    pub(crate) fn free(&self) -> u64 {
        self.free.load(Relaxed)
    }

    fn refresh_measurement(&self, mut checked: MutexGuard<'_, Instant>) {
        *checked = Instant::now();
        self.written.store(0, Relaxed);
        match (self.probe)() {
            Ok(free) => {
                self.free.store(free, Relaxed);
                self.was_low
                    .fetch_or(free < self.reserve_octets.load(Relaxed), Relaxed);
                self.update_reserve_file(free);
            }
            Err(error) => tracing::warn!(%error, "cannot read the free space"),
        }
    }

    /// Manages the reserve file, which only occupies disk space that can be freed in an emergency. The file is deleted when the
    /// free space is less than its size. It is created when the free space is twice the sum of its size and the configured
    /// minimum of free space.
    fn update_reserve_file(&self, free: u64) {
        let file_octets = self.file_octets.load(Relaxed);
        if file_octets == 0 {
            return;
        }
        let needed = self.reserve_octets.load(Relaxed).saturating_add(file_octets);
        let exists = self.file.exists();
        let result = if exists && free < file_octets {
            tracing::warn!(free, "the disk is full: deleting the reserve file");
            fs::remove_file(&self.file)
        } else if !exists && free / 2 >= needed {
            File::create(&self.file)
                .and_then(|file| file_hints::preallocate(&file, file_octets))
                .inspect_err(|_| drop(fs::remove_file(&self.file)))
        } else {
            Ok(())
        };
        if let Err(error) = result {
            tracing::warn!(%error, "cannot update the reserve file");
        }
    }
}

impl std::fmt::Debug for SpaceGauge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SpaceGauge")
            .field("free", &self.free)
            .finish_non_exhaustive()
    }
}

/// Disk space that is reserved for a message while it is received. The unused rest is released when this value is dropped.
///
/// A new message is accepted only if the configured minimum of free space remains. Once a message has begun to arrive, half of
/// that minimum is enough, because other writers may have filled the disk in the meantime.
#[derive(Debug)]
pub(crate) struct Reservation {
    /// The monitor of the free space on the store's disk; `None` for a store without a data directory.
    gauge: Option<Arc<SpaceGauge>>,
    /// The size of the message, in bytes, for which space has been reserved.
    message: u64,
    /// The reserved bytes that have not been written yet.
    reserved: u64,
}

impl Reservation {
    pub(crate) const fn new(gauge: Option<Arc<SpaceGauge>>) -> Self {
        Self {
            gauge,
            message: 0,
            reserved: 0,
        }
    }

    /// Grows the reservation to fit a message of `octets` bytes, if there is enough space.
    pub(crate) fn reserve(&mut self, octets: u64) -> Space {
        let more = octets
            .saturating_sub(self.message)
            .saturating_mul(WRITE_AMPLIFICATION);
        let Some(gauge) = self.gauge.as_ref().filter(|_| more > 0) else {
            return Space::Enough;
        };

        let free = gauge.reserve_octets.load(Relaxed);
        let free = if self.message == 0 { free } else { free / 2 };
        // Reserve before checking, so that two messages cannot get the same space.
        gauge.reserved.fetch_add(more, Relaxed);
        if gauge.would_leave_free(free) {
            self.message = octets;
            self.reserved += more;
            return Space::Enough;
        }
        gauge.reserved.fetch_sub(more, Relaxed);
        Space::Low
    }

    /// Whether the reserved space is still free, although other programs may have filled the disk.
    pub(crate) fn is_still_free(&self) -> bool {
        let holds = |gauge: &Arc<SpaceGauge>| gauge.would_leave_free(gauge.reserve_octets.load(Relaxed) / 2);
        self.gauge.as_ref().is_none_or(holds)
    }

    /// Releases the reservation for `octets` bytes that have been written to the journal.
    pub(crate) fn release(&mut self, octets: u64) {
        let octets = octets.min(self.reserved);
        self.reserved -= octets;
        if let Some(gauge) = &self.gauge {
            gauge.reserved.fetch_sub(octets, Relaxed);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release(self.reserved);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, atomic::Ordering::SeqCst};

    use super::*;

    const RESERVE: u64 = 1000;
    const FILE: u64 = 100;

    /// Makes a gauge for a simulated disk, and the variable through which the test sets its free space.
    fn gauge(dir: &Path, free: u64) -> (SpaceGauge, Arc<AtomicU64>) {
        let disk = Arc::new(AtomicU64::new(free));
        let probed = Arc::clone(&disk);
        let probe = Box::new(move || Ok(probed.load(SeqCst)));
        (SpaceGauge::with_probe(probe, dir, RESERVE, FILE).unwrap(), disk)
    }

    fn check_again(gauge: &SpaceGauge) {
        gauge.after_write(CHECK_INTERVAL_BYTES);
    }

    #[test]
    fn new_messages_leave_the_reserve_free() {
        let dir = tempfile::tempdir().unwrap();
        let (gauge, disk) = gauge(dir.path(), RESERVE);
        for (free, expected) in [
            (RESERVE, Space::Enough),
            (RESERVE - 1, Space::Low),
            (0, Space::Low),
            (u64::MAX, Space::Enough),
        ] {
            disk.store(free, SeqCst);
            check_again(&gauge);
            assert_eq!(gauge.space(0), expected, "{free} octets free");
        }
    }

    #[test]
    fn space_is_reserved_for_messages_that_are_being_received() {
        let dir = tempfile::tempdir().unwrap();
        let (gauge, disk) = gauge(dir.path(), RESERVE + 10_000);
        let gauge = Arc::new(gauge);
        let reservation = || Reservation::new(Some(Arc::clone(&gauge)));
        let (mut first, mut second) = (reservation(), reservation());
        assert_eq!(first.reserve(4000), Space::Enough);
        assert_eq!(second.reserve(1001), Space::Low);
        assert_eq!(second.reserve(1000), Space::Enough);
        assert_eq!((gauge.space(0), gauge.space(1)), (Space::Enough, Space::Low));
        // The first message is larger than declared, and may now use half of the reserve.
        assert_eq!(first.reserve(4000 + RESERVE / 4), Space::Enough);
        assert_eq!(first.reserve(4001 + RESERVE / 4), Space::Low);
        drop(second);
        // 3,000 bytes are in the journal now, but still have to be written to a value file.
        first.release(3000);
        disk.store(RESERVE + 7000, SeqCst);
        check_again(&gauge);
        assert_eq!((gauge.space(750), gauge.space(751)), (Space::Enough, Space::Low));
        // Other programs fill the disk further.
        let left = 2 * (4000 + RESERVE / 4) - 3000;
        for (free, holds) in [(RESERVE / 2 + left, true), (RESERVE / 2 + left - 1, false)] {
            disk.store(free, SeqCst);
            check_again(&gauge);
            assert_eq!(first.is_still_free(), holds, "{free} octets free");
        }
        drop(first);
        assert_eq!(gauge.reserved.load(SeqCst), 0);
    }

    #[test]
    fn free_space_is_checked_again_after_large_writes() {
        let dir = tempfile::tempdir().unwrap();
        let (gauge, disk) = gauge(dir.path(), RESERVE);
        disk.store(0, SeqCst);
        gauge.after_write(CHECK_INTERVAL_BYTES - 1);
        assert_eq!(gauge.free(), RESERVE);
        gauge.after_write(1);
        assert_eq!(gauge.free(), 0);
    }

    #[test]
    fn the_reserve_file_exists_unless_the_disk_is_full() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("reserve");
        let (gauge, disk) = gauge(dir.path(), 10 * RESERVE);
        let check = |free: u64, exists: bool| {
            disk.store(free, SeqCst);
            check_again(&gauge);
            assert_eq!(file.exists(), exists, "{free} octets free");
        };
        assert_eq!(fs::metadata(&file).unwrap().len(), FILE);
        check(RESERVE - 1, true);
        check(FILE, true);
        check(FILE - 1, false);
        // The space that deleting the reserve file has freed is not enough to create the file again.
        check(2 * FILE, false);
        check(2 * (RESERVE + FILE) - 1, false);
        check(2 * (RESERVE + FILE), true);
    }

    #[test]
    fn the_size_of_the_reserve_file_can_change() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("reserve");
        let gauge = SpaceGauge::with_probe(Box::new(|| Ok(1 << 30)), dir.path(), 1 << 20, 64 << 10).unwrap();
        for (reserve, octets, space) in [
            (1 << 20, 128 << 10, Space::Enough),
            (2 << 30, 128 << 10, Space::Low),
        ] {
            gauge.configure(reserve, octets);
            assert_eq!(fs::metadata(&file).unwrap().len(), octets);
            assert_eq!(gauge.space(0), space);
        }
        gauge.configure(1 << 20, 0);
        assert!(!file.exists());
        assert_eq!(gauge.space(0), Space::Enough);
    }

    #[test]
    fn a_start_on_a_full_disk_deletes_the_reserve_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("reserve");
        drop(gauge(dir.path(), 10 * RESERVE));
        assert!(file.exists());
        let (gauge, _) = gauge(dir.path(), 0);
        assert!(!file.exists());
        assert_eq!(gauge.space(0), Space::Low);
    }

    #[test]
    fn the_free_space_of_a_real_file_system_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let gauge = SpaceGauge::new(dir.path(), 1, 1 << 20).unwrap();
        assert_eq!(gauge.space(0), Space::Enough);
        let all = SpaceGauge::new(dir.path(), u64::MAX, 1 << 20).unwrap();
        assert_eq!(all.space(0), Space::Low);
    }
}
