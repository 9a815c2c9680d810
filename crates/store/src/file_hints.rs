//! Preallocation and early writeback of files, with the system calls of Linux. On other systems these functions do nothing: the store
//! stays correct, but reserves no disk space, and its syncs may take longer.

pub(crate) use implementation::{preallocate, preallocate_behind_end, start_writeback};

#[cfg(target_os = "linux")]
mod implementation {
    use std::{fs::File, io};

    use rustix::{
        fs::{Advice, FallocateFlags, fadvise, fallocate},
        io::Errno,
    };

    /// Makes a file `length` bytes long, and allocates their disk space. Does nothing if the file system cannot preallocate.
    pub(crate) fn preallocate(file: &File, length: u64) -> io::Result<()> {
        allocate(file, FallocateFlags::empty(), 0, length)
    }

    /// Allocates disk space for a range of a file, and keeps the file's length. Does nothing if the file system cannot preallocate.
    pub(crate) fn preallocate_behind_end(file: &File, offset: u64, length: u64) -> io::Result<()> {
        allocate(file, FallocateFlags::KEEP_SIZE, offset, length)
    }

    fn allocate(file: &File, flags: FallocateFlags, offset: u64, length: u64) -> io::Result<()> {
        match fallocate(file, flags, offset, length) {
            Ok(()) | Err(Errno::OPNOTSUPP) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Starts to write the dirty pages of a file, without waiting for them. See posix_fadvise(2).
    pub(crate) fn start_writeback(file: &File) -> io::Result<()> {
        Ok(fadvise(file, 0, None, Advice::DontNeed)?)
    }
}

#[cfg(not(target_os = "linux"))]
mod implementation {
    use std::{fs::File, io};

    pub(crate) fn preallocate(_file: &File, _length: u64) -> io::Result<()> {
        Ok(())
    }

    pub(crate) fn preallocate_behind_end(_file: &File, _offset: u64, _length: u64) -> io::Result<()> {
        Ok(())
    }

    pub(crate) fn start_writeback(_file: &File) -> io::Result<()> {
        Ok(())
    }
}
