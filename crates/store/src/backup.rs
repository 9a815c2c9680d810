//! Backups of a running store.
//!
//! A backup directory has *segments*, which are immutable files of records, and for each backup a *manifest*, which lists the
//! segments that make up the store at one moment. A hash of the keys decides where a segment ends, so that a change affects
//! only the segments next to it. Segments that exist already are not written again, and the message data in them is not even
//! read.
//!
//! The manifest is written last. An interrupted backup leaves segments without a manifest, which the next backup reuses.

mod configuration;
mod install;
mod keys;
mod objects;
mod order;
mod remote;
mod restore;
mod segment;
mod series;
pub mod snapshot;
mod take;
mod traces;

use std::{
    collections::BTreeSet,
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, ErrorKind},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use self::order::{BackupName, END_OF_TIME};
pub(crate) use self::restore::NewStore;
pub use self::{
    configuration::BackupConfiguration,
    install::install,
    objects::RestoreBucket,
    order::BackupOrder,
    remote::{CONVERT_FIRST, begin_remote_restore, finish_remote_restore, restore_remote},
    restore::{Restored, Verified, restore, restore_part, restore_with_bucket, verify_backup},
    series::Pruned,
    take::{BackupTime, Taken, take},
    traces::MissingBackup,
};
use crate::{
    blob::{BlobError, BucketError},
    disk::{self, Lock},
    engine::StoreError,
    layout::OpenError,
    record::{self, Record},
};

/// The format number of a backup directory.
const FORMAT: u32 = 2;
/// The format number of a backup directory with [`BackupContent::RecordsOnly`], whose backups only refer to the objects in the S3
/// bucket. Older versions must refuse such a directory: they would mistake those references for the objects' content.
const RECORDS_ONLY_FORMAT: u32 = 1002;
const FORMAT_TITLE: &str = "angarium backup format ";
const SUBDIRECTORIES: [&str; 2] = ["segments", "manifests"];
/// The bytes that a backup leaves free on its disk, which may also be the disk of the store.
const MIN_FREE_DISK_BYTES: u64 = 64 << 20;

/// Whether the backups in a directory include the message data that is in the S3 bucket. All backups in one directory are of the
/// same kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupContent {
    /// All records and all message data, including the objects in the S3 bucket.
    Everything,
    /// The backup has all records, but only the names of the objects in the S3 bucket, not their content. A store that is
    /// restored from this backup needs the same bucket.
    RecordsOnly,
}

/// The description of one backup: its time, and the segments that it consists of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The format number of the store that was backed up.
    pub format: u32,
    /// The sequence number of the newest command in the backup.
    pub sequence: u64,
    /// When the backup began.
    pub at: Timestamp,
    /// The number of records in the backup.
    pub records: u64,
    /// The files ("segments") that hold the backup's records, in the order of the records' keys.
    pub parts: Vec<Part>,
}

/// A manifest's entry for one segment file of the backup, with the file's name, checksum and size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The name of the segment's file.
    pub name: String,
    /// The BLAKE3 hash of the segment's compressed records.
    pub checksum: [u8; 32],
    /// The size of the segment's file, in bytes.
    pub octets: u64,
}

impl Record for Manifest {
    const NAME: &'static str = "manifest";
}

impl Manifest {
    /// The name of the backup, made of its date and the sequence number of its newest command. Use [`BackupOrder`], not the name,
    /// to tell which backup is newer.
    #[must_use]
    pub fn name(&self) -> String {
        BackupName::of(self).to_string()
    }

    /// The total size in bytes of the files that hold the backup's records.
    #[must_use]
    pub fn octets(&self) -> u64 {
        self.parts.iter().map(|part| part.octets).sum()
    }
}

/// The progress of a backup or a restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BackupProgress {
    /// The number of records processed so far.
    pub records: u64,
    /// The total size in bytes of the backup's segment files that were written or read so far.
    pub octets: u64,
    /// The number of the backup's segment files that were written or read so far.
    pub segments: u64,
    /// The number of segment files that this backup has reused, because an earlier backup had already written the same records.
    pub known: u64,
    /// The number of segment files that a restore has to read; `None` while a backup is taken.
    pub total: Option<u64>,
}

/// Why a backup cannot be taken or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The operating system returned an error for a file or directory.
    #[error("{path}: {why}")]
    Io {
        /// The file or directory that could not be read or written.
        path: PathBuf,
        /// The error of the operating system. The field is not named `source`, because a chain of errors would then print it
        /// twice.
        why: io::Error,
    },
    /// A file or directory is damaged, missing, or otherwise unfit for the operation.
    #[error("{path}: {why}")]
    Unusable {
        /// The file or directory that cannot be used.
        path: PathBuf,
        /// The reason why the file or directory cannot be used.
        why: String,
    },
    /// The store cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An object cannot be downloaded from the S3 bucket, or uploaded to it.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// The restored store cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The backup is complete, but its test has failed: the master key and the encryption keys saved with the backup do not
    /// decrypt its messages.
    #[error("the backup is complete, but its mail cannot be decrypted: {0}")]
    Unproven(BlobError),
    /// The caller's progress callback stopped the work. The next backup reuses the segment files written so far.
    #[error("it was stopped; start it again to continue")]
    Stopped,
}

impl BackupError {
    fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |why| Self::Io { path, why }
    }

    fn unusable(path: &Path, why: impl Into<String>) -> Self {
        Self::Unusable {
            path: path.to_owned(),
            why: why.into(),
        }
    }
}

/// A locked backup directory. It contains `format`, `lock`, `order`, `segments/<two digits>/<name>`, `manifests/<name>`,
/// `keys/<name>` and `configuration/<name>`.
struct BackupDir {
    dir: PathBuf,
    content: BackupContent,
    _lock: Lock,
}

impl BackupDir {
    /// Opens a backup directory. A missing or empty directory is first set up for backups with this `content`.
    fn create(dir: &Path, content: BackupContent) -> Result<Self, BackupError> {
        if !dir.join("format").exists() {
            Self::initialise(dir, content)?;
        }
        Self::open(dir)
    }

    /// Creates the folders of a backup directory, and last its file `format`. Fails if the directory has foreign files.
    fn initialise(dir: &Path, content: BackupContent) -> Result<(), BackupError> {
        disk::create_dir_all(dir, 0o700).map_err(BackupError::io(dir))?;
        for path in list_directory(dir)? {
            // A backup that was interrupted at its very beginning may have left these files and empty folders.
            let is_own_file = path.ends_with("lock") || path.ends_with("format.new");
            let is_own_dir =
                SUBDIRECTORIES.iter().any(|name| path.ends_with(name)) && list_directory(&path)?.is_empty();
            if !is_own_file && !is_own_dir {
                return Err(BackupError::unusable(
                    dir,
                    "neither empty nor a directory of backups",
                ));
            }
        }

        for name in SUBDIRECTORIES {
            let folder = dir.join(name);
            disk::create_dir_all(&folder, 0o700).map_err(BackupError::io(&folder))?;
        }

        let line = match content {
            BackupContent::Everything => format!("{FORMAT_TITLE}{FORMAT}\n"),
            BackupContent::RecordsOnly => format!("{FORMAT_TITLE}{RECORDS_ONLY_FORMAT}\n"),
        };
        let format = dir.join("format");
        disk::write_file(&format, 0o600, line.as_bytes()).map_err(BackupError::io(&format))
    }

    fn open(dir: &Path) -> Result<Self, BackupError> {
        Self::open_with_read_only_fallback(dir, &[ErrorKind::ReadOnlyFilesystem])
    }

    /// Opens the backups for a restore, which needs no write permission: root may have copied the backups.
    fn open_to_read(dir: &Path) -> Result<Self, BackupError> {
        Self::open_with_read_only_fallback(dir, &[ErrorKind::ReadOnlyFilesystem, ErrorKind::PermissionDenied])
    }

    /// Opens and locks a backup directory. If the lock file cannot be opened for writing, and the error is one of those in
    /// `read_only`, the lock file is opened for reading instead.
    fn open_with_read_only_fallback(dir: &Path, read_only: &[ErrorKind]) -> Result<Self, BackupError> {
        let content = content_of(dir)?;
        let path = dir.join("lock");
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false).mode(0o600);
        let file = match options.open(&path) {
            // Backups are also restored from read-only snapshots and media. A copy may lack the empty lock file, and then the
            // directory itself is locked.
            Err(error) if read_only.contains(&error.kind()) => File::open(&path).or_else(|_| File::open(dir)),
            opened => opened,
        };
        let file = file.map_err(BackupError::io(&path))?;
        let lock = Lock::try_take(file).map_err(|(_, error)| match error {
            TryLockError::WouldBlock => BackupError::unusable(dir, "another process is using these backups"),
            TryLockError::Error(error) => BackupError::io(&path)(error),
        })?;
        Ok(Self {
            dir: dir.to_owned(),
            content,
            _lock: lock,
        })
    }

    fn segment_path(&self, name: &str) -> PathBuf {
        segment_path(&self.dir, name)
    }

    fn manifest_path(&self, name: &str) -> PathBuf {
        self.dir.join("manifests").join(name)
    }

    /// Fails if writing `octets` more bytes would leave less than `MIN_FREE_DISK_BYTES` on the disk.
    fn require_space(&self, octets: u64) -> Result<(), BackupError> {
        let stat =
            rustix::fs::statvfs(&self.dir).map_err(|error| BackupError::io(&self.dir)(error.into()))?;
        let free = stat.f_bavail.saturating_mul(stat.f_frsize);
        let needed = octets.saturating_add(MIN_FREE_DISK_BYTES);
        if free < needed {
            let reason = format!("the disk is full: {free} octets are free, {needed} are needed");
            return Err(BackupError::unusable(&self.dir, reason));
        }
        Ok(())
    }
}

fn segment_path(dir: &Path, name: &str) -> PathBuf {
    dir.join("segments")
        .join(name.get(..2).unwrap_or("__"))
        .join(name)
}

/// Makes sure that the next backups in a directory will be of the kind `content`: with or without the message data in the S3
/// bucket. Blocks the thread.
///
/// # Errors
/// Fails if the directory has backups of the other kind, or cannot be created.
pub fn prepare(dir: &Path, content: BackupContent) -> Result<(), BackupError> {
    let found = match (content_of(dir), content) {
        (Ok(found), _) => found,
        // The kind of the directory's backups cannot be read. If a backup with all message data is wanted, that is no error here:
        // taking the backup will create the directory, or report what is wrong with the directory.
        (Err(_), BackupContent::Everything) => content,
        (Err(_), BackupContent::RecordsOnly) => BackupDir::create(dir, content)?.content,
    };

    let reason = match found {
        _ if found == content => return Ok(()),
        BackupContent::Everything => "it has whole backups: use another directory with --records-only",
        BackupContent::RecordsOnly => {
            "it has backups of records only: add --records-only, or use another directory"
        }
    };
    Err(BackupError::unusable(dir, reason))
}

/// Reads whether the backups in a directory include the message data that is in the S3 bucket, or only refer to that data.
pub fn content_of(dir: &Path) -> Result<BackupContent, BackupError> {
    let path = dir.join("format");
    match disk::read_number(&path, FORMAT_TITLE) {
        Ok(FORMAT) => Ok(BackupContent::Everything),
        Ok(RECORDS_ONLY_FORMAT) => Ok(BackupContent::RecordsOnly),
        Ok(found) => {
            let reason = format!("this version reads backup format {FORMAT}, not {found}");
            Err(BackupError::unusable(&path, reason))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err(BackupError::unusable(dir, "there are no backups"))
        }
        Err(error) => Err(BackupError::io(&path)(error)),
    }
}

/// Lists the backups in a directory, the oldest first. Also returns the paths of damaged files: manifests, and the file `order`,
/// which records the order in which the backups were made.
pub fn list(dir: &Path) -> Result<(Vec<Manifest>, Vec<PathBuf>), BackupError> {
    list_at(dir, END_OF_TIME)
}

/// Lists the backups in a directory like [`list`], the oldest first. `now` is the current time, and matters for backups by older
/// versions of the server, which did not record their order. Such a backup that is dated after `now` was made with a wrong clock,
/// and is not sorted by its date alone.
pub fn list_at(dir: &Path, now: Timestamp) -> Result<(Vec<Manifest>, Vec<PathBuf>), BackupError> {
    content_of(dir)?;
    let mut paths = list_directory(&dir.join("manifests"))?;
    paths.retain(|path| path.extension().is_none());
    paths.sort_unstable();

    let mut intact = Vec::new();
    let mut damaged = Vec::new();
    for path in paths {
        let octets = fs::read(&path).map_err(BackupError::io(&path))?;
        match record::decode(&octets) {
            Ok(manifest) => intact.push(manifest),
            Err(_) => damaged.push(path),
        }
    }

    let order = BackupOrder::read(dir, now)?;
    order.sort(&mut intact);
    damaged.extend(order.damaged_file());
    Ok((intact, damaged))
}

/// The name of the newest backup in the order of [`list_at`]; `None` if no backup is intact.
pub fn newest_name(dir: &Path, now: Timestamp) -> Result<Option<String>, BackupError> {
    Ok(list_at(dir, now)?.0.last().map(Manifest::name))
}

/// Finds the intact backup with this name or, without a name, the newest intact backup.
fn find_intact_backup(dir: &Path, name: Option<&str>) -> Result<Manifest, BackupError> {
    let mut backups = list(dir)?.0.into_iter().rev();
    let found = backups.find(|backup| name.is_none_or(|name| backup.name() == name));
    found.ok_or_else(|| {
        BackupError::unusable(
            dir,
            format!("there is no intact backup {}", name.unwrap_or_default()),
        )
    })
}

/// Deletes all but the newest `keep` backups, and the segments that only the deleted backups need. Returns the number of
/// deleted backups and the bytes freed. This function counts the backups of all stores in the directory, whereas
/// `Store::prune_backups` spares the backups of other stores.
///
/// # Errors
/// Fails if a manifest or the file `order` is damaged, or a file cannot be deleted. The backups to be kept stay intact.
pub fn prune(dir: &Path, keep: usize) -> Result<(usize, u64), BackupError> {
    let target = BackupDir::open(dir)?;
    let intact = list_undamaged(dir)?;
    let count = intact.len().saturating_sub(keep.max(1));
    let (old, kept) = intact.split_at(count);
    Ok((count, delete_backups(&target, old, kept)?))
}

/// Lists the backups in a directory, the oldest first, before old backups are deleted. Fails if a manifest or the file with the
/// order of the backups is damaged, because it is then unknown which files are still needed.
fn list_undamaged(dir: &Path) -> Result<Vec<Manifest>, BackupError> {
    require_intact_order(dir)?;
    let (intact, damaged) = list(dir)?;
    if let Some(path) = damaged.first() {
        return Err(BackupError::unusable(
            path,
            "damaged: its segments are not known, so none is deleted",
        ));
    }
    Ok(intact)
}

fn require_intact_order(dir: &Path) -> Result<(), BackupError> {
    match BackupOrder::read(dir, END_OF_TIME)?.damaged_file() {
        Some(path) => Err(BackupError::unusable(
            &path,
            "damaged, so it is not certain which backup is the newest; the next backup writes this file anew",
        )),
        None => Ok(()),
    }
}

/// Deletes the `old` backups, and all segment files that no backup in `kept` needs. Returns the total size in bytes of the
/// deleted segment files.
fn delete_backups(target: &BackupDir, old: &[Manifest], kept: &[Manifest]) -> Result<u64, BackupError> {
    let dir = &target.dir;
    for manifest in old {
        let path = target.manifest_path(&manifest.name());
        fs::remove_file(&path).map_err(BackupError::io(&path))?;
    }

    // Make the deletion of the manifests durable before deleting segment files. Otherwise a power cut could leave a backup whose
    // manifest lists files that are gone.
    let manifests = dir.join("manifests");
    disk::sync_dir(&manifests).map_err(BackupError::io(&manifests))?;
    configuration::delete_all_except(dir, kept)?;

    let needed: BTreeSet<PathBuf> = kept
        .iter()
        .flat_map(|manifest| &manifest.parts)
        .map(|part| target.segment_path(&part.name))
        .collect();
    let mut freed = 0;
    for folder in list_directory(&dir.join("segments"))? {
        for path in list_directory(&folder)?
            .into_iter()
            .filter(|path| !needed.contains(path))
        {
            freed += fs::metadata(&path).map_or(0, |known| known.len());
            fs::remove_file(&path).map_err(BackupError::io(&path))?;
        }
    }
    Ok(freed)
}

fn list_directory(dir: &Path) -> Result<Vec<PathBuf>, BackupError> {
    let entries = fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    entries.map_err(BackupError::io(dir))
}
