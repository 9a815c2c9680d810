//! File operations whose result must survive a power cut.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, ErrorKind, Write},
    os::unix::fs::{DirBuilderExt as _, FileExt, MetadataExt as _, OpenOptionsExt},
    path::{Path, PathBuf},
};

/// Whether a write has failed for lack of space or quota.
#[must_use]
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// A file that is written under a temporary name, and renamed when it is complete and durable. If the value is dropped before
/// [`Self::finish`], the temporary file is removed.
pub struct NewFile {
    file: File,
    path: PathBuf,
    unfinished: PathBuf,
}

impl NewFile {
    /// Creates the temporary file with the permissions `mode`. When finished, it will replace the file at `path`.
    pub fn create(path: &Path, mode: u32) -> io::Result<Self> {
        let mut unfinished = path.as_os_str().to_owned();
        unfinished.push(".new");
        let unfinished = PathBuf::from(unfinished);
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(mode);
        Ok(Self {
            file: options.open(&unfinished)?,
            path: path.to_owned(),
            unfinished,
        })
    }

    /// Syncs the file, renames it to its final path, and syncs the directory.
    pub fn finish(self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.unfinished, &self.path)?;
        self.path.parent().map_or(Ok(()), sync_dir)
    }
}

impl Write for NewFile {
    fn write(&mut self, octets: &[u8]) -> io::Result<usize> {
        self.file.write(octets)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.unfinished));
    }
}

/// Writes a file atomically and durably: after a crash it has either the old content or the new.
pub fn write_file(path: &Path, mode: u32, octets: &[u8]) -> io::Result<()> {
    let mut file = NewFile::create(path, mode)?;
    file.write_all(octets)?;
    file.finish()
}

/// Reads the number from a file whose only line is `title` followed by a number.
pub(crate) fn read_number(path: &Path, title: &str) -> io::Result<u32> {
    let text = fs::read_to_string(path)?;
    let number = text.strip_prefix(title).and_then(|rest| rest.trim().parse().ok());
    number.ok_or_else(|| {
        io::Error::new(
            ErrorKind::InvalidData,
            format!("expected \"{title}\" and a number"),
        )
    })
}

/// Syncs a directory, which makes the creation, renaming and deletion of its entries durable.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    let dir = if dir.as_os_str().is_empty() {
        Path::new(".")
    } else {
        dir
    };
    File::open(dir)?.sync_all()
}

/// Creates a directory and its missing parents, durably.
pub fn create_dir_all(dir: &Path, mode: u32) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let missing: Vec<_> = dir.ancestors().take_while(is_missing).collect();
    fs::DirBuilder::new().recursive(true).mode(mode).create(dir)?;
    missing.iter().try_for_each(|dir| sync_dir(&dir.join("..")))
}

/// Durably deletes a directory with its contents, if it exists.
pub fn remove_dir_all(dir: &Path) -> io::Result<()> {
    let removed = match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    };
    // Sync the parent even if the directory was gone already: the process that deleted it may have been killed before its sync.
    removed.and_then(|()| dir.parent().map_or(Ok(()), sync_dir))
}

/// A lock on a file (flock(2)). The lock is released when this value is dropped, even if a child process has inherited the
/// file.
#[derive(Debug)]
pub(crate) struct Lock(File);

impl Lock {
    /// Locks a file without waiting. On failure, such as when another process holds the lock, the error gives the file back.
    pub(crate) fn try_take(file: File) -> Result<Self, (File, TryLockError)> {
        match file.try_lock() {
            Ok(()) => Ok(Self(file)),
            Err(error) => Err((file, error)),
        }
    }

    pub(crate) const fn file(&mut self) -> &mut File {
        &mut self.0
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Unlock explicitly: closing the file would release the lock only when the last copy of the descriptor is closed.
        drop(self.0.unlock());
    }
}

/// How many bytes of a file are compared with the disk at a time.
const COMPARED_BLOCK_BYTES: usize = 256 << 10;
/// Direct I/O needs offsets, lengths and buffers that are aligned to the file system's block size, which is at most this many
/// bytes.
const DIRECT_IO_ALIGNMENT_BYTES: usize = 64 << 10;

/// Makes the content that readers of a file see durable, even if an earlier sync has failed. The file may be replaced by a
/// copy, so open it only after this call.
///
/// When a sync fails, Linux gives up on the pages that it could not write, but readers see those pages as long as they are
/// cached. After a reboot the pages are gone, and everything appended after them is lost. Writing them again through the cache
/// is not enough on ext4. Rewriting them with direct I/O drops the cached pages, and leaves the file unreadable if the device
/// still fails. Making a copy, by contrast, can be tried any number of times.
pub fn make_durable(path: &Path) -> io::Result<()> {
    let Err(why) = check_durable(path) else {
        // The content is durable, but sync the directory too: an earlier process may have replaced the file by a copy, and been
        // killed before it synced the directory.
        return path.parent().map_or(Ok(()), sync_dir);
    };
    let mut cached = File::open(path)?;
    tracing::warn!(path = %path.display(), %why, "data of an earlier process is not on the disk: writing it again");

    // Write the copy through `NewFile`. In a direct copy from `File` to `File`, the kernel might share the old disk blocks
    // (reflink) instead of writing the data again.
    let mut copy = NewFile::create(path, cached.metadata()?.mode())?;
    io::copy(&mut cached, &mut copy)?;

    // Verify the copy too: a loop device confirms a write even if only its beginning had room.
    check_durable(&copy.unfinished)?;
    copy.finish()
}

/// Syncs a file, and fails if the content on the disk differs from the content that readers see in the page cache.
pub(crate) fn check_durable(path: &Path) -> io::Result<()> {
    let cached = File::open(path)?;
    cached.sync_all()?;

    match open_for_direct_io(path) {
        Ok(stored) => require_same_content(&cached, &stored),
        Err(error) if error.kind() == ErrorKind::InvalidInput => {
            tracing::warn!(path = %path.display(), "no direct I/O: data that an earlier sync failed to write is not repaired");
            Ok(())
        }
        Err(error) => Err(error),
    }
}

/// Opens a file so that reads bypass the page cache. Fails with [`ErrorKind::InvalidInput`] where that is not possible.
fn open_for_direct_io(path: &Path) -> io::Result<File> {
    cfg_select! {
        target_os = "linux" => {
            let direct = rustix::fs::OFlags::DIRECT.bits().cast_signed();
            OpenOptions::new().read(true).custom_flags(direct).open(path)
        }
        _ => Err(io::Error::new(ErrorKind::InvalidInput, path.display().to_string())),
    }
}

fn require_same_content(cached: &File, stored: &File) -> io::Result<()> {
    let length = cached.metadata()?.len();
    // A small file gets small buffers, because the allocator of an idle server would keep the pages of large buffers.
    let block =
        (length.clamp(1, COMPARED_BLOCK_BYTES as u64) as usize).next_multiple_of(DIRECT_IO_ALIGNMENT_BYTES);
    let mut memory = vec![0; DIRECT_IO_ALIGNMENT_BYTES + 2 * block];
    let aligned = memory.as_ptr().align_offset(DIRECT_IO_ALIGNMENT_BYTES);
    let (cache, disk) = memory.split_at_mut(aligned).1.split_at_mut(block);

    let disk = disk.split_at_mut(block).0;

    for at in (0..length).step_by(block) {
        let octets = cache.split_at_mut(block.min((length - at) as usize)).0;
        cached.read_exact_at(octets, at)?;
        let read = stored.read_at(disk, at)?;
        if disk.get(..read) != Some(octets) {
            return Err(io::Error::other("the disk has not stored what was written"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_ends_even_if_the_descriptor_has_a_copy() {
        let dir = tempfile::tempdir().unwrap();
        let open = || File::create(dir.path().join("lock")).unwrap();
        let mut lock = Lock::try_take(open()).unwrap();
        let copy = lock.file().try_clone().unwrap();
        assert!(Lock::try_take(open()).is_err());
        drop(lock);
        assert!(Lock::try_take(open()).is_ok());
        drop(copy);
    }

    #[test]
    fn missing_data_is_found() {
        let dir = tempfile::tempdir().unwrap();
        let [cached, stored] = ["cached", "stored"].map(|name| dir.path().join(name));
        for length in [0, 1, 5000, COMPARED_BLOCK_BYTES, 2 * COMPARED_BLOCK_BYTES + 5000] {
            let octets: Vec<u8> = (0..length).map(|at| (at % 251) as u8 + 1).collect();
            let middle = length / 2;
            for hole in [0..0, 0..length, middle..length, middle..middle + length.min(1)] {
                fs::write(&cached, &octets).unwrap();
                let mut with_hole = octets.clone();
                with_hole[hole.clone()].fill(0);
                fs::write(&stored, &with_hole).unwrap();
                let compared =
                    require_same_content(&File::open(&cached).unwrap(), &File::open(&stored).unwrap());
                assert_eq!(
                    compared.is_ok(),
                    hole.is_empty(),
                    "{length} octets without {hole:?}"
                );
            }
        }
    }
}
