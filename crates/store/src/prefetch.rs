//! Has the kernel read many values into its page cache at once, so that whoever then reads one after the other does not wait for
//! the disk each time.
//!
//! This is only advice. Its failures are ignored: the reads that follow report them.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, IoSliceMut},
    num::NonZeroU64,
    path::PathBuf,
    task::{Context, Poll, Waker},
};

use a10::{AsyncFd, Ring, fs::AdviseFlag};
use rustix::{
    fs::{Advice, fadvise},
    io::{ReadWriteFlags, preadv2},
};

/// How many messages to prefetch at once.
pub const MESSAGES_AT_ONCE: usize = 64;

/// No more is asked for at once, because other reads wait behind it.
const MAX_BYTES: u64 = 16 << 20;

/// The operations that a ring holds.
const RING_ENTRIES: u32 = 256;

/// Where a value is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileRange {
    /// The file.
    pub path: PathBuf,
    /// Its first byte in the file.
    pub offset: u64,
    /// Its bytes.
    pub length: u32,
}

/// How the kernel is told.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PrefetchMethod {
    /// With a system call for each value.
    #[default]
    SystemCalls,
    /// With one io_uring submission for all values.
    IoUring,
}

/// Offsets and lengths, by file.
type Ranges = BTreeMap<PathBuf, Vec<(u64, u32)>>;

impl PrefetchMethod {
    /// io_uring, if this process can use it.
    ///
    /// # Errors
    /// If the kernel is older than Linux 6.6, or forbids it.
    pub fn io_uring() -> io::Result<Self> {
        new_ring().map(|_| Self::IoUring)
    }

    /// `None` stands for a value that needs no read of its own.
    pub(crate) fn prefetch(self, values: impl Iterator<Item = Option<FileRange>>) {
        let ranges = cold_ranges(values, is_cached);
        if ranges.is_empty() {
            return;
        }

        let advised = match self {
            Self::SystemCalls => advise(&ranges),
            Self::IoUring => advise_in_ring(&ranges),
        };
        if let Err(why) = advised {
            tracing::debug!(target: "angarium::store", %why, "cannot prefetch");
        }
    }
}

/// If the first value needs no read, the others are taken to be in memory too. Looking them up would slow down a warm server.
fn cold_ranges(
    mut values: impl Iterator<Item = Option<FileRange>>,
    is_cached: fn(&FileRange) -> bool,
) -> Ranges {
    let mut ranges = Ranges::new();
    let Some(first) = values.next().flatten().filter(|first| !is_cached(first)) else {
        return ranges;
    };

    let mut bytes = 0;
    for FileRange { path, offset, length } in [first].into_iter().chain(values.flatten()) {
        ranges.entry(path).or_default().push((offset, length));
        bytes += u64::from(length);
        if bytes >= MAX_BYTES {
            break;
        }
    }
    ranges
}

fn is_cached(range: &FileRange) -> bool {
    let mut byte = [0];
    let buffers = &mut [IoSliceMut::new(&mut byte)];
    File::open(&range.path)
        .is_ok_and(|file| preadv2(file, buffers, range.offset, ReadWriteFlags::NOWAIT).is_ok())
}

fn advise(ranges: &Ranges) -> io::Result<()> {
    for (path, ranges) in ranges {
        let file = File::open(path)?;
        for &(offset, length) in ranges {
            fadvise(&file, offset, NonZeroU64::new(length.into()), Advice::WillNeed)?;
        }
    }
    Ok(())
}

/// Each call has a ring of its own, which costs less than one read from the disk.
fn advise_in_ring(ranges: &Ranges) -> io::Result<()> {
    let mut ring = new_ring()?;
    let mut files = Vec::new();
    for (path, ranges) in ranges {
        files.push((AsyncFd::new(File::open(path)?.into(), ring.sq()), ranges));
    }

    let mut operations = Vec::new();
    for (file, ranges) in &files {
        let advise = |&(offset, length)| Box::pin(file.advise(offset, length, AdviseFlag::WILL_NEED));
        operations.extend(ranges.iter().map(advise));
    }

    // The first poll queues an operation, if the ring has room.
    let mut context = Context::from_waker(Waker::noop());
    let mut result = Ok(());
    loop {
        operations.retain_mut(|operation| match operation.as_mut().poll(&mut context) {
            Poll::Pending => true,
            Poll::Ready(Ok(())) => false,
            Poll::Ready(failure) => {
                result = failure;
                false
            }
        });
        if operations.is_empty() {
            return result;
        }
        ring.poll(None)?;
    }
}

fn new_ring() -> io::Result<Ring> {
    Ring::config().with_submission_queue_size(RING_ENTRIES).build()
}

#[cfg(test)]
mod tests;
