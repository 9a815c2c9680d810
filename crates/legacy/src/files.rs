//! Small operations on files, with errors that name the path.

use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use store::{backup::BackupError, disk, open::OpenError};

/// The beginning of the file `format` of a store.
pub(crate) const STORE_TITLE: &str = "angarium store format ";

pub(crate) fn io_error(path: &Path) -> impl FnOnce(io::Error) -> BackupError {
    let path = path.to_owned();
    move |why| BackupError::Io { path, why }
}

pub(crate) fn unusable(path: &Path, why: impl ToString) -> BackupError {
    BackupError::Unusable {
        path: path.to_owned(),
        why: why.to_string(),
    }
}

/// The number in the file `format` of a directory. Whatever is wrong with that file is reported by [`store`], which reads it next.
pub(crate) fn format_of(dir: &Path, title: &str) -> Option<u32> {
    let line = fs::read_to_string(dir.join("format")).ok()?;
    line.strip_prefix(title)?.trim().parse().ok()
}

pub(crate) fn write_format(dir: &Path, title: &str, format: u32) -> Result<(), BackupError> {
    let path = dir.join("format");
    disk::write_file(&path, 0o644, format!("{title}{format}\n").as_bytes()).map_err(io_error(&path))
}

pub(crate) fn create_dir(dir: &Path) -> Result<(), BackupError> {
    disk::create_dir_all(dir, 0o700).map_err(io_error(dir))
}

pub(crate) fn remove_dir(dir: &Path) -> Result<(), BackupError> {
    disk::remove_dir_all(dir).map_err(io_error(dir))
}

/// Renames a file or directory, durably.
pub(crate) fn rename(from: &Path, to: &Path) -> Result<(), BackupError> {
    fs::rename(from, to).map_err(io_error(to))?;
    for parent in [to, from].into_iter().filter_map(Path::parent) {
        disk::sync_dir(parent).map_err(io_error(parent))?;
    }
    Ok(())
}

/// The entries of a directory, sorted by name; empty if the directory does not exist.
pub(crate) fn entries(dir: &Path) -> Result<Vec<PathBuf>, BackupError> {
    let listing = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        listing => listing.map_err(io_error(dir))?,
    };
    let paths: io::Result<Vec<_>> = listing.map(|entry| Ok(entry?.path())).collect();
    let mut paths = paths.map_err(io_error(dir))?;
    paths.sort_unstable();
    Ok(paths)
}

/// The lock on a directory of a store or of backups. All versions take the same one.
pub(crate) struct Lock(File);

impl Lock {
    pub(crate) fn take(dir: &Path) -> Result<Self, BackupError> {
        let path = dir.join("lock");
        let opened = match File::options().append(true).create(true).open(&path) {
            // Backups are also read from read-only media, where a copy may lack the empty file.
            Err(why) if why.kind() == ErrorKind::ReadOnlyFilesystem => {
                File::open(&path).or_else(|_| File::open(dir))
            }
            opened => opened,
        };
        let file = opened.map_err(io_error(&path))?;

        match file.try_lock() {
            Ok(()) => Ok(Self(file)),
            Err(TryLockError::WouldBlock) => Err(OpenError::InUse { path, pid: None }.into()),
            Err(TryLockError::Error(why)) => Err(BackupError::Io { path, why }),
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing the file would not end the lock while a child process has inherited it.
        drop(self.0.unlock());
    }
}

/// A locked directory beside a new data directory, in which the data directory is prepared. It is deleted on drop.
pub(crate) struct Scratch {
    pub(crate) dir: PathBuf,
    _lock: Lock,
}

impl Scratch {
    /// Creates the scratch directory beside `data`. Fails unless `data` is missing or empty. What an interrupted run has left is
    /// deleted.
    pub(crate) fn beside(data: &Path) -> Result<Self, BackupError> {
        // Strip a trailing slash, or the scratch directory would be inside the data directory.
        let mut name = data.components().as_path().as_os_str().to_owned();
        name.push(".converting");
        let dir = PathBuf::from(name);

        require_empty(data)?;
        if dir.join("lock").is_file() {
            let _lock = Lock::take(&dir)?;
            remove_dir(&dir)?;
        }
        require_empty(&dir)?;

        create_dir(&dir)?;
        let lock = Lock::take(&dir)?;
        Ok(Self { dir, _lock: lock })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // An error is ignored: the next run tries to delete the directory again, and reports a failure.
        drop(remove_dir(&self.dir));
    }
}

fn require_empty(dir: &Path) -> Result<(), BackupError> {
    if !entries(dir)?.is_empty() {
        return Err(unusable(
            dir,
            "not empty: a store is only written into a new directory",
        ));
    }
    Ok(())
}
