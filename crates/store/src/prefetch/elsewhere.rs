//! The prefetch functions for systems other than Linux. They read nothing ahead.

use std::io;

use super::{FileRange, RangesByFile};

/// Every value counts as cached, so that no ranges are collected.
pub(super) fn is_cached(_range: &FileRange) -> bool {
    true
}

pub(super) fn prefetch_with_fadvise(_ranges: &RangesByFile) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(super) fn prefetch_with_io_uring(_ranges: &RangesByFile) -> io::Result<()> {
    check_io_uring()
}

pub(super) fn check_io_uring() -> io::Result<()> {
    Err(io::Error::new(
        io::ErrorKind::Unsupported,
        "only Linux has io_uring",
    ))
}
