//! The limits of a source, and the meter that stops a decompression bomb.

use std::{
    cell::Cell,
    io::{self, Read, Seek, SeekFrom},
    rc::Rc,
};

/// The largest file of events or contacts, in bytes. Such a file is held in memory.
pub(crate) const MAX_ITEM_FILE: u64 = 256 << 20;
/// The most messages in an mbox, and the most files in a directory. This is as many as an import accepts.
pub(crate) const MAX_MESSAGES: usize = 10_000_000;
/// The most members of an archive, including the members of archives inside it.
pub(crate) const MAX_MEMBERS: u64 = 1_000_000;
/// The most bytes that the paths of an archive's members may take together.
const MAX_PATHS: u64 = 256 << 20;
/// The most levels in the path of a file.
pub(crate) const MAX_DEPTH: usize = 64;
/// How deeply a file may be nested in archives and compressions. A .tgz counts as two layers.
pub(crate) const MAX_NESTING: u8 = 8;
/// The most bytes that one file on disk may unpack to. A part of a Google Takeout has 50 GB, or one larger mbox.
const MAX_UNPACKED: u64 = 1 << 40;
/// The highest compression ratio that is accepted. Mail shrinks to a tenth at best, and the zeros of a decompression bomb to less than
/// a thousandth.
const MAX_RATIO: u64 = 500;
/// How many bytes may be unpacked before the limit on the compression ratio applies.
const FREE_UNPACKED: u64 = 512 << 20;

/// Counts how much has been read and unpacked of one file on disk, for progress and for the limits.
#[derive(Default)]
pub(crate) struct Meter {
    size: u64,
    read: Cell<u64>,
    is_read_twice: Cell<bool>,
    unpacked: Cell<u64>,
    members: Cell<u64>,
    path_bytes: Cell<u64>,
    is_exceeded: Cell<bool>,
}

impl Meter {
    pub(crate) fn new(size: u64) -> Rc<Self> {
        Rc::new(Self {
            size,
            ..Self::default()
        })
    }

    pub(crate) const fn size(&self) -> u64 {
        self.size
    }

    /// How many bytes of [`Self::size`] count as done in the progress report.
    pub(crate) fn done(&self) -> u64 {
        let passes = if self.is_read_twice.get() { 2 } else { 1 };
        self.size.min(self.read.get() / passes)
    }

    pub(crate) fn expect_second_pass(&self) {
        self.is_read_twice.set(true);
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.is_exceeded.get()
    }

    /// Refuses an archive by the size that it declares.
    pub(crate) fn check_declared(&self, bytes: u64) -> io::Result<()> {
        self.check(self.unpacked.get().saturating_add(bytes), self.size)
    }

    pub(crate) fn count_member(&self, path: &[u8]) -> io::Result<()> {
        self.members.set(self.members.get() + 1);
        self.path_bytes.set(self.path_bytes.get() + path.len() as u64);

        if self.members.get() > MAX_MEMBERS {
            return Err(self.exceed(format!("it has more than {MAX_MEMBERS} files")));
        }
        if self.path_bytes.get() > MAX_PATHS {
            return Err(self.exceed(format!("its file names have more than {} MiB", MAX_PATHS >> 20)));
        }
        Ok(())
    }

    fn count_unpacked(&self, bytes: u64) -> io::Result<()> {
        self.unpacked.set(self.unpacked.get() + bytes);
        self.check(self.unpacked.get(), self.read.get().min(self.size))
    }

    fn check(&self, unpacked: u64, packed: u64) -> io::Result<()> {
        if unpacked > MAX_UNPACKED {
            return Err(self.exceed(format!("it unpacks to more than {} TiB", MAX_UNPACKED >> 40)));
        }
        if unpacked > packed.saturating_mul(MAX_RATIO).saturating_add(FREE_UNPACKED) {
            return Err(self.exceed(format!("it unpacks to more than {MAX_RATIO} times its size")));
        }
        Ok(())
    }

    fn exceed(&self, limit: String) -> io::Error {
        self.is_exceeded.set(true);
        let text = format!("{limit}, which is the limit; if you trust it, unpack it and import the files");
        io::Error::new(io::ErrorKind::QuotaExceeded, text)
    }
}

/// A file whose bytes count as progress.
pub(crate) struct Packed<R>(pub(crate) R, pub(crate) Rc<Meter>);

impl<R: Read> Read for Packed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.read.set(self.1.read.get() + count as u64);
        Ok(count)
    }
}

impl<R: Seek> Seek for Packed<R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

/// The output of a decompressor, which fails beyond the limits.
pub(crate) struct Unpacked<R>(pub(crate) R, pub(crate) Rc<Meter>);

impl<R: Read> Read for Unpacked<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer).map_err(damaged)?;
        self.1.count_unpacked(count as u64)?;
        Ok(count)
    }
}

/// A decompression error that has been explained already, so that outer layers of archives pass it on unchanged.
#[derive(Debug, thiserror::Error)]
#[error("it is compressed or packed, and is damaged or cut off ({0})")]
struct Damaged(io::Error);

/// Turns the error of a decompressor into one that tells the user that the file is damaged, unless the error explains itself.
pub(crate) fn damaged(why: io::Error) -> io::Error {
    let is_explained = why.kind() == io::ErrorKind::QuotaExceeded
        || why.raw_os_error().is_some()
        || why.get_ref().is_some_and(|inner| inner.is::<Damaged>());
    if is_explained {
        why
    } else {
        io::Error::other(Damaged(why))
    }
}

/// Reads a stream to its end. Fails if it has more than `limit` bytes.
pub(crate) fn read_all(reader: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if reader.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(io::Error::other(too_large(limit)));
    }
    Ok(bytes)
}

pub(crate) fn too_large(limit: u64) -> String {
    format!("it has more than {} MiB, which is the limit", limit >> 20)
}
