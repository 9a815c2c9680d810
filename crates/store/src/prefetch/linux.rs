//! Reads stored values into the page cache ahead of their use, with the system calls of Linux.

use std::{
    fs::File,
    io::{self, IoSliceMut},
    num::NonZeroU64,
    task::{Context, Poll, Waker},
};

use a10::{AsyncFd, Ring, fs::AdviseFlag};
use rustix::{
    fs::{Advice, fadvise},
    io::{ReadWriteFlags, preadv2},
};

use super::{FileRange, RangesByFile};

/// The number of operations that fit into the submission queue of an io_uring.
pub(super) const RING_ENTRIES: u32 = 256;

pub(super) fn is_cached(range: &FileRange) -> bool {
    let mut byte = [0];
    let buffers = &mut [IoSliceMut::new(&mut byte)];
    File::open(&range.path)
        .is_ok_and(|file| preadv2(file, buffers, range.offset, ReadWriteFlags::NOWAIT).is_ok())
}

pub(super) fn prefetch_with_fadvise(ranges: &RangesByFile) -> io::Result<()> {
    for (path, ranges) in ranges {
        let file = File::open(path)?;
        for &(offset, length) in ranges {
            fadvise(&file, offset, NonZeroU64::new(length.into()), Advice::WillNeed)?;
        }
    }
    Ok(())
}

/// Prefetches with io_uring. Each call sets up a ring of its own, which costs less than one read from the disk.
pub(super) fn prefetch_with_io_uring(ranges: &RangesByFile) -> io::Result<()> {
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

    // The first poll of an operation submits it, if the ring has room. Keep polling until all operations have completed.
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

pub(super) fn check_io_uring() -> io::Result<()> {
    new_ring().map(drop)
}

fn new_ring() -> io::Result<Ring> {
    Ring::config().with_submission_queue_size(RING_ENTRIES).build()
}
