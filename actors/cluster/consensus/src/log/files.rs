//! The log's interface to the file system, and its implementation by a real directory.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use store::disk;

/// The pause before a write is retried on a full disk.
const FULL_DISK_PAUSE: Duration = Duration::from_millis(200);

/// The files of one directory. Contents are durable after `sync`, and names after `sync_directory`.
pub(super) trait LogFiles: Send + Sync {
    fn names(&self) -> io::Result<Vec<String>>;
    fn length(&self, name: &str) -> io::Result<u64>;
    /// Reads a part of a file. Returns fewer bytes than `length` if the file ends earlier.
    fn read(&self, name: &str, offset: u64, length: u64) -> io::Result<Vec<u8>>;
    /// Creates a file, or empties an existing one.
    fn create(&self, name: &str) -> io::Result<()>;
    fn write(&self, name: &str, offset: u64, octets: &[u8]) -> io::Result<()>;
    fn sync(&self, name: &str) -> io::Result<()>;
    /// Like `sync`, but includes data that is only in the page cache because an earlier sync failed.
    fn make_durable(&self, name: &str) -> io::Result<()>;
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    fn sync_directory(&self) -> io::Result<()>;

    /// Sets whether a write waits for room on a full disk, instead of failing.
    fn set_waits_for_room(&self, _waits: bool) {}

    /// Replaces the contents of a file atomically and durably.
    fn replace(&self, name: &str, octets: &[u8]) -> io::Result<()> {
        let temporary = format!("{name}.new");
        self.create(&temporary)?;
        self.write(&temporary, 0, octets)?;
        self.sync(&temporary)?;
        self.rename(&temporary, name)?;
        self.sync_directory()
    }
}

pub(super) struct LogDirectory {
    path: PathBuf,
    /// The file that was written last. Readers open their own, so they never wait for a sync.
    current: Mutex<Option<(String, File)>>,
    waits_for_room: AtomicBool,
}

impl LogDirectory {
    /// Creates the directory durably if it is missing.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        disk::create_dir_all(path, 0o700)?;
        Ok(Self {
            path: path.to_owned(),
            current: Mutex::new(None),
            waits_for_room: AtomicBool::new(false),
        })
    }

    /// Retries a change while the disk is full. A sync must not be repeated: Linux reports its failure only once.
    fn when_there_is_room<T>(&self, change: impl Fn() -> io::Result<T>) -> io::Result<T> {
        let mut is_logged = false;
        loop {
            match change() {
                Err(error) if disk::is_full(&error) && self.waits_for_room.load(Relaxed) => {}
                result => return result,
            }

            if !is_logged {
                tracing::error!(target: "angarium::cluster", "the disk is full: replication to this node waits for room");
                is_logged = true;
            }
            std::thread::sleep(FULL_DISK_PAUSE);
        }
    }

    fn with_file(&self, name: &str, action: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
        let mut current = self.current.lock();
        let open = match current.take().filter(|(open, _)| open == name) {
            Some(open) => open,
            None => (
                name.to_owned(),
                File::options().write(true).open(self.path.join(name))?,
            ),
        };
        action(&current.insert(open).1)
    }
}

impl LogFiles for LogDirectory {
    fn names(&self) -> io::Result<Vec<String>> {
        fs::read_dir(&self.path)?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    fn length(&self, name: &str) -> io::Result<u64> {
        Ok(fs::metadata(self.path.join(name))?.len())
    }

    fn read(&self, name: &str, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.path.join(name))?;
        let length = length.min(file.metadata()?.len().saturating_sub(offset));
        let mut octets = Vec::with_capacity(length as usize);
        file.seek(SeekFrom::Start(offset))?;
        file.take(length).read_to_end(&mut octets)?;
        Ok(octets)
    }

    fn create(&self, name: &str) -> io::Result<()> {
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(0o600);
        let file = self.when_there_is_room(|| options.open(self.path.join(name)))?;
        *self.current.lock() = Some((name.to_owned(), file));
        Ok(())
    }

    fn write(&self, name: &str, offset: u64, octets: &[u8]) -> io::Result<()> {
        self.when_there_is_room(|| self.with_file(name, |file| file.write_all_at(octets, offset)))
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        self.with_file(name, File::sync_data)
    }

    fn make_durable(&self, name: &str) -> io::Result<()> {
        *self.current.lock() = None;
        disk::make_durable(&self.path.join(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        *self.current.lock() = None;
        self.when_there_is_room(|| fs::rename(self.path.join(from), self.path.join(to)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        *self.current.lock() = None;
        fs::remove_file(self.path.join(name))
    }

    fn sync_directory(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }

    fn set_waits_for_room(&self, waits: bool) {
        self.waits_for_room.store(waits, Relaxed);
    }
}
