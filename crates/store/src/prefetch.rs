//! Prefetching: asks the kernel to read many values into its page cache at once, so that a caller who then reads them one by
//! one does not wait for the disk each time.
//!
//! Prefetching is only advice. Its failures are ignored, because the reads that follow report them.

#[cfg(not(target_os = "linux"))]
mod elsewhere;
#[cfg(target_os = "linux")]
mod linux;

use std::{collections::BTreeMap, io, path::PathBuf};

#[cfg(not(target_os = "linux"))]
use elsewhere as system;
#[cfg(target_os = "linux")]
use linux as system;

/// How many messages to prefetch at once.
pub const MESSAGES_AT_ONCE: usize = 64;

/// The most bytes that are prefetched at once, because other reads have to wait behind the prefetch.
const MAX_PREFETCH_BYTES: u64 = 16 << 20;

/// The range in a file where a value is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileRange {
    /// The path of the file that holds the value.
    pub path: PathBuf,
    /// The offset of the range's first byte in the file.
    pub offset: u64,
    /// The length of the range, in bytes.
    pub length: u32,
}

/// How the kernel is asked to prefetch values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PrefetchMethod {
    /// Prefetches with one `posix_fadvise` call for each value.
    #[default]
    SystemCalls,
    /// Prefetches all values with one io_uring submission.
    IoUring,
}

/// The offsets and lengths to prefetch, grouped by file.
type RangesByFile = BTreeMap<PathBuf, Vec<(u64, u32)>>;

impl PrefetchMethod {
    /// Returns [`Self::IoUring`] after checking that this process can use io_uring.
    ///
    /// # Errors
    /// Fails if the kernel is older than Linux 6.6, or forbids io_uring.
    pub fn io_uring() -> io::Result<Self> {
        system::check_io_uring().map(|()| Self::IoUring)
    }

    /// Prefetches these file ranges. `None` stands for a value that needs no read of its own.
    pub(crate) fn prefetch(self, values: impl Iterator<Item = Option<FileRange>>) {
        let ranges = collect_uncached_ranges(values, system::is_cached);
        if ranges.is_empty() {
            return;
        }

        let advised = match self {
            Self::SystemCalls => system::prefetch_with_fadvise(&ranges),
            Self::IoUring => system::prefetch_with_io_uring(&ranges),
        };
        if let Err(why) = advised {
            tracing::debug!(target: "angarium::store", %why, "cannot prefetch");
        }
    }
}

/// Collects the ranges to prefetch. If the first value is in memory, the others are assumed to be too, and nothing is returned:
/// looking them all up would slow down a server with a warm cache.
fn collect_uncached_ranges(
    mut values: impl Iterator<Item = Option<FileRange>>,
    is_cached: fn(&FileRange) -> bool,
) -> RangesByFile {
    let mut ranges = RangesByFile::new();
    let Some(first) = values.next().flatten().filter(|first| !is_cached(first)) else {
        return ranges;
    };

    let mut bytes = 0;
    for FileRange { path, offset, length } in [first].into_iter().chain(values.flatten()) {
        ranges.entry(path).or_default().push((offset, length));
        bytes += u64::from(length);
        if bytes >= MAX_PREFETCH_BYTES {
            break;
        }
    }
    ranges
}

#[cfg(test)]
mod tests;
