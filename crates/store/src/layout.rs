//! The files of a data directory, its lock and its format number, and the errors of opening a store.

use std::{
    fs::{self, OpenOptions, TryLockError},
    io::{self, ErrorKind, Read as _, Write as _},
    path::{Path, PathBuf},
};

use crate::{
    disk::{self, Lock},
    format::{FORMAT, FORMAT_3, REMOTE_FORMAT, SEALED_FORMAT, current_equivalent_format},
};

/// The text before the format number in the file `format`.
pub(crate) const FORMAT_TITLE: &str = "angarium store format ";

/// The folder in the data directory that has a file for each shard, with the sequence number of the newest command seen in that
/// shard.
pub(crate) const SHARD_MARKS_FOLDER: &str = "marks";

/// The reason why a store cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The operating system returned an error for a file or directory.
    #[error("cannot open {path}")]
    Io {
        /// The file or directory that could not be opened.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The store is in a format that this version cannot read.
    #[error("{path}: this version reads store format {known}, not {found}: run the version that wrote it")]
    Format {
        /// The file that holds the store's format number.
        path: PathBuf,
        /// The format number that the store has.
        found: u32,
        /// The format number that this version writes.
        known: u32,
    },
    /// There is not enough free space to convert the store to the current format. Nothing was changed.
    #[error(
        "{path}: converting the store to the current format needs {needed} free octets, and may use {free}"
    )]
    Full {
        /// The data directory of the store to convert.
        path: PathBuf,
        /// The free bytes that the conversion needs.
        needed: u64,
        /// The free bytes that the conversion may use.
        free: u64,
    },
    /// The conversion to the current format has failed, for example because the disk is full.
    #[error(
        "{path}: cannot convert the store to the current format ({why}): remove the cause and start again, \
         which continues the conversion"
    )]
    Unconverted {
        /// The data directory of the partly converted store.
        path: PathBuf,
        /// The error that stopped the conversion.
        why: String,
    },
    /// Another process has the store open.
    #[error("{path}: another angarium process{pid} has it open", pid = .pid.map(|pid| format!(" (pid {pid})")).unwrap_or_default())]
    InUse {
        /// The lock file of the data directory.
        path: PathBuf,
        /// The id of the process that holds the lock, if the lock file names it.
        pid: Option<u32>,
    },
    /// A file of the store is damaged.
    #[error(
        "{path} is damaged ({why}): restore a backup into a new data directory, or copy what can be read into one \
         with `angarium salvage`"
    )]
    Damaged {
        /// The damaged file or directory.
        path: PathBuf,
        /// A description of the damage.
        why: String,
    },
    /// Commands that were acknowledged as durable are missing from the store. Nothing was changed.
    #[error(
        "{path} has lost data: {why}; restore a backup, copy what can be read into a new data directory \
         with `angarium salvage`, or continue without the lost data with `angarium check store --accept-truncation`"
    )]
    Truncated {
        /// The directory of the engine's files.
        path: PathBuf,
        /// A description of the lost data.
        why: String,
    },
}

impl OpenError {
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }

    pub(crate) fn damaged(path: &Path, why: impl ToString) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            why: why.to_string(),
        }
    }
}

/// The paths of the files in a data directory.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) dir: PathBuf,
    pub(crate) format: PathBuf,
    pub(crate) lock: PathBuf,
    pub(crate) mark: PathBuf,
    /// A marker file that exists while the store is being converted to the current format.
    pub(crate) upgrade: PathBuf,
    /// The path of the folder with a complete copy of another cluster member's store. The folder exists only while that copy is
    /// replacing this member's store.
    pub(crate) snapshot: PathBuf,
    /// The folder with the engine's files.
    pub(crate) store: PathBuf,
}

impl Layout {
    pub(crate) fn of(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            format: dir.join("format"),
            lock: dir.join("lock"),
            mark: dir.join("mark"),
            upgrade: dir.join("upgrade"),
            snapshot: dir.join("cluster/snapshot"),
            store: dir.join("store"),
        }
    }

    /// Locks the data directory against other processes. Creates the directory if it is missing.
    pub(crate) fn lock(&self) -> Result<Lock, OpenError> {
        disk::create_dir_all(&self.dir, 0o777).map_err(OpenError::io(&self.dir))?;
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = options.open(&self.lock).map_err(OpenError::io(&self.lock))?;

        let mut lock = match Lock::try_take(file) {
            Ok(lock) => lock,
            Err((mut file, TryLockError::WouldBlock)) => {
                let mut pid = String::new();
                drop(file.read_to_string(&mut pid));
                return Err(OpenError::InUse {
                    path: self.lock.clone(),
                    pid: pid.trim().parse().ok(),
                });
            }
            Err((_, TryLockError::Error(error))) => return Err(OpenError::io(&self.lock)(error)),
        };

        // The process id is only a hint for people. Errors are ignored, because a full disk must not keep the store from
        // opening.
        let file = lock.file();
        let pid = std::process::id();
        drop(file.set_len(0).and_then(|()| writeln!(file, "{pid}")));
        Ok(lock)
    }

    /// Reads the store's format number; `None` if there is no store. Fails if this version does not know the format.
    pub(crate) fn read_format(&self) -> Result<Option<u32>, OpenError> {
        let path = self.format.clone();
        match disk::read_number(&path, FORMAT_TITLE) {
            Ok(format) if format == FORMAT_3 || current_equivalent_format(format).is_some() => {
                Ok(Some(format))
            }
            Ok(REMOTE_FORMAT) => Err(refusal_error(
                &self.dir,
                "its mail is in PostgreSQL, but store.postgres is not set",
            )),
            Ok(found) => Err(OpenError::Format {
                path,
                found,
                known: FORMAT,
            }),
            // The file `format` is missing, so the store is either damaged or was never completely created. The file `mark` tells
            // which: it holds the newest durable sequence number, and gets content only after the first command. A non-empty
            // `mark` means damage, and an empty one an unfinished creation.
            Err(error) if error.kind() == ErrorKind::NotFound => match fs::metadata(&self.mark) {
                Ok(mark) if mark.len() > 0 => Err(OpenError::damaged(&path, "the file is missing")),
                _ => Ok(None),
            },
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(OpenError::damaged(&path, error)),
            Err(error) => Err(OpenError::io(&path)(error)),
        }
    }

    /// Whether the records of the store are in a [remote](crate::open::remote) engine.
    pub(crate) fn is_remote(&self) -> bool {
        matches!(disk::read_number(&self.format, FORMAT_TITLE), Ok(REMOTE_FORMAT))
    }

    pub(crate) fn may_be_sealed(&self) -> bool {
        matches!(
            disk::read_number(&self.format, FORMAT_TITLE).map(current_equivalent_format),
            Ok(Some(SEALED_FORMAT)) | Err(_)
        )
    }

    pub(crate) fn write_format(&self, format: u32) -> Result<(), OpenError> {
        let line = format!("{FORMAT_TITLE}{format}\n");
        disk::write_file(&self.format, 0o644, line.as_bytes()).map_err(OpenError::io(&self.format))
    }
}

/// The error for a data directory that this process refuses to use, for a reason that the administrator must resolve.
pub(crate) fn refusal_error(dir: &Path, reason: impl ToString) -> OpenError {
    OpenError::io(dir)(io::Error::other(reason.to_string()))
}
