//! Opens a data directory: takes its lock, checks its format, its free space and its journals, and opens the engine.

mod accepted_loss;
mod claims;
pub(crate) mod format;
pub mod remote;

use std::{
    fs::{self, OpenOptions, TryLockError},
    io::{self, ErrorKind, Read as _, Write as _},
    panic::catch_unwind,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use self::format::{ENCRYPTED_FORMAT, FORMAT, FORMAT_3, REMOTE_FORMAT, SEALED_FORMAT, newest_of};
use crate::{
    blob::is_encrypted,
    disk::{self, Lock},
    engine::{
        Engine as _, Group, StoreError,
        fjall::{
            FjallEngine,
            journal::{self, Journals},
        },
    },
    options::Options,
    rebuild::advance_counters,
    sequence::{self, Mark},
    space::SpaceGauge,
    upgrade,
};

const FORMAT_TITLE: &str = "angarium store format ";

/// What was found when a store was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenReport {
    /// The data directory was empty, and a store was created.
    pub created: bool,
    /// The sequence number of the newest command in the store.
    pub sequence: u64,
    /// How long opening took.
    pub took: Duration,
    /// The bytes of an unfinished write that were removed from the journal. The commands in them were never acknowledged.
    pub torn_octets: u64,
    /// The number of unfinished uploads whose chunks were deleted, because no command had accepted them.
    pub swept_uploads: u64,
    /// Describes the loss of durable commands, if there was one and the administrator accepted it.
    pub accepted_loss: Option<String>,
}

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
    upgrade: PathBuf,
    /// A folder that exists while a member of a cluster replaces its store by the snapshot in this folder.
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
            Ok(format) if format == FORMAT_3 || newest_of(format).is_some() => Ok(Some(format)),
            Ok(REMOTE_FORMAT) => Err(remote::refusal(
                &self.dir,
                "its mail is in PostgreSQL, but store.postgres is not set",
            )),
            Ok(found) => Err(OpenError::Format {
                path,
                found,
                known: FORMAT,
            }),
            // The file `format` is written last when a store is created, and the file `mark` gets content only once a command
            // is durable. So without `format`, a non-empty `mark` means damage, and an empty one an unfinished creation.
            Err(error) if error.kind() == ErrorKind::NotFound => match fs::metadata(&self.mark) {
                Ok(mark) if mark.len() > 0 => Err(OpenError::damaged(&path, "the file is missing")),
                _ => Ok(None),
            },
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(OpenError::damaged(&path, error)),
            Err(error) => Err(OpenError::io(&path)(error)),
        }
    }

    /// Whether the records of the store are in a [`remote`] engine.
    pub(crate) fn is_remote(&self) -> bool {
        matches!(disk::read_number(&self.format, FORMAT_TITLE), Ok(REMOTE_FORMAT))
    }

    pub(crate) fn may_be_sealed(&self) -> bool {
        matches!(
            disk::read_number(&self.format, FORMAT_TITLE).map(newest_of),
            Ok(Some(SEALED_FORMAT)) | Err(_)
        )
    }

    pub(crate) fn write_format(&self, format: u32) -> Result<(), OpenError> {
        let line = format!("{FORMAT_TITLE}{format}\n");
        disk::write_file(&self.format, 0o644, line.as_bytes()).map_err(OpenError::io(&self.format))
    }

    /// Converts a store of format 3, or continues an interrupted conversion. As soon as the conversion has begun, the version
    /// that wrote the store refuses to open it.
    fn upgrade(&self, engine: &FjallEngine, gauge: &SpaceGauge) -> Result<(), OpenError> {
        // Check the free space only before the conversion begins. Once begun it must be allowed to finish, because no other
        // version reads the store any more.
        if !self.upgrade.exists() {
            let needed = upgrade::needed_octets(&engine.disk_use());
            let free = gauge.for_reclaiming();
            if free < needed {
                return Err(OpenError::Full {
                    path: self.dir.clone(),
                    needed,
                    free,
                });
            }
            disk::write_file(&self.upgrade, 0o644, &[]).map_err(OpenError::io(&self.upgrade))?;
        }

        self.write_format(FORMAT)?;
        upgrade::upgrade(engine).map_err(|error| match error {
            StoreError::Poisoned(why) => OpenError::Unconverted {
                path: self.dir.clone(),
                why,
            },
            other => OpenError::damaged(&self.store, other),
        })?;
        // The removal needs no sync: if the marker file is back after a power cut, the next start finds nothing left to
        // convert.
        fs::remove_file(&self.upgrade).map_err(OpenError::io(&self.upgrade))
    }
}

/// Whether this version would convert the store in a data directory; `None` if there is no store. Takes no lock and writes
/// nothing, so another process may have the store open.
///
/// # Errors
/// Fails if the store's format cannot be read, or this version cannot open a store of that format.
pub fn needs_conversion(dir: &Path) -> Result<Option<bool>, OpenError> {
    let format = Layout::of(dir).read_format()?;
    Ok(format.map(|format| newest_of(format) != Some(format)))
}

/// Raises the format number of an open data directory, so that versions without encryption refuse to open it.
pub fn mark_encrypted(dir: &Path) -> Result<(), OpenError> {
    let layout = Layout::of(dir);
    match disk::read_number(&layout.format, FORMAT_TITLE) {
        Ok(FORMAT) => layout.write_format(ENCRYPTED_FORMAT),
        _ => Ok(()),
    }
}

/// An open data directory: its engine, its sequence mark, its gauge of free space and its lock.
pub(crate) struct Opened<E> {
    pub(crate) engine: E,
    pub(crate) mark: Mark,
    pub(crate) gauge: SpaceGauge,
    pub(crate) lock: Lock,
    pub(crate) report: OpenReport,
}

/// Opens or creates the store in a data directory.
///
/// Lost commands are detected by comparing the sequence mark, which says how many commands were durable, first with the
/// journals and then with the opened engine. The journals are repaired only after the first comparison, so that a store refused
/// there stays unchanged for salvage.
pub(crate) fn open(dir: &Path, options: &Options) -> Result<Opened<FjallEngine>, OpenError> {
    let start = Instant::now();
    let layout = Layout::of(dir);
    let lock = layout.lock()?;
    if layout.snapshot.exists() {
        let reason = "the installation of this snapshot was interrupted; start the server to complete it";
        return Err(OpenError::io(&layout.snapshot)(io::Error::other(reason)));
    }

    let format = layout.read_format()?;
    let created = format.is_none();
    let gauge = SpaceGauge::new(dir, options.reserve_octets, options.reserve_file_octets);
    let gauge = gauge.map_err(OpenError::io(dir))?;
    let (mut mark, promised) = Mark::open(&layout.mark).map_err(OpenError::io(&layout.mark))?;

    if created {
        remove_unfinished(&layout.store).map_err(OpenError::io(&layout.store))?;
    }

    let journals = Journals::check(&layout.store).map_err(OpenError::io(&layout.store))?;
    let mut loss = match journals.newest {
        _ if journals.is_empty() && !created => Some("its journals (store/*.jnl) are missing".to_owned()),
        Some(newest) if newest < promised => Some(describe_loss(promised, newest)),
        _ => journals.damage.clone(),
    };

    refuse_unaccepted_loss(&loss, &layout, options)?;
    journals.repair().map_err(OpenError::io(&layout.store))?;

    let engine = open_engine(&layout, options)?;
    let unreadable = |error: StoreError| OpenError::damaged(&layout.store, error);
    let sequence = engine
        .get(&sequence::key())
        .and_then(sequence::decode)
        .map_err(unreadable)?;

    if sequence < promised {
        loss = Some(describe_loss(promised, sequence));
        refuse_unaccepted_loss(&loss, &layout, options)?;
    }

    journal::remove_copy(&layout.store).map_err(OpenError::io(&layout.store))?;

    // Convert a store of an older format.
    if format == Some(FORMAT_3) || layout.upgrade.exists() {
        layout.upgrade(&engine, &gauge)?;
    } else if let Some(newest) = format.and_then(newest_of)
        && format != Some(newest)
    {
        layout.write_format(newest)?;
        tracing::info!(target: "angarium::store", format = newest, "converted the store; earlier versions no longer open it");
    }

    // After a loss or a restore, clients may have seen UIDs and MODSEQs that the store no longer knows. Skip past them.
    if loss.is_some() || options.backup_age.is_some() {
        advance_counters(&engine, options.backup_age.unwrap_or_default()).map_err(unreadable)?;
        let written = engine.write(Group::new(vec![sequence::write(sequence)], true));
        written.map_err(unreadable)?;
        mark.reset(sequence).map_err(OpenError::io(&layout.mark))?;
    }
    if created {
        layout.write_format(FORMAT)?;
    }

    if is_encrypted(&|key| engine.get(key)).unwrap_or(false) {
        // Salvaged stores, and stores copied from other nodes, may be encrypted without the format number saying so. The error
        // is ignored, because a full disk must not keep the store from opening.
        drop(mark_encrypted(dir));
    }

    let report = OpenReport {
        created,
        sequence,
        took: start.elapsed(),
        torn_octets: journals.torn_octets(),
        swept_uploads: 0,
        accepted_loss: loss,
    };
    Ok(Opened {
        engine,
        mark,
        gauge,
        lock,
        report,
    })
}

/// Removes the engine's files if a crash came before the engine had created its first keyspace. Such files hold no data, and
/// the engine cannot open them if its file `version` is missing or torn.
fn remove_unfinished(store: &Path) -> io::Result<()> {
    let has_keyspace = match fs::read_dir(store.join("keyspaces")) {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) if error.kind() == ErrorKind::NotFound => false,
        Err(error) => return Err(error),
    };
    if has_keyspace {
        return Ok(());
    }
    disk::remove_dir_all(store)
}

fn describe_loss(promised: u64, left: u64) -> String {
    let lost = promised.saturating_sub(left);
    format!("command {promised} was durable, but the newest one is {left}: {lost} are lost")
}

fn refuse_unaccepted_loss(
    loss: &Option<String>,
    layout: &Layout,
    options: &Options,
) -> Result<(), OpenError> {
    match loss {
        Some(why) if !options.accept_truncation => Err(OpenError::Truncated {
            path: layout.store.clone(),
            why: why.clone(),
        }),
        _ => Ok(()),
    }
}

fn open_engine(layout: &Layout, options: &Options) -> Result<FjallEngine, OpenError> {
    // fjall panics on some damaged files, so the panic is caught and reported as damage.
    match catch_unwind(|| FjallEngine::open(&layout.store, options.cache_octets)) {
        Ok(opened) => opened.map_err(|error| engine_error(&layout.store, error)),
        Err(_) => Err(OpenError::damaged(&layout.store, "the engine cannot read it")),
    }
}

fn engine_error(dir: &Path, error: fjall::Error) -> OpenError {
    match error {
        fjall::Error::Locked => OpenError::InUse {
            path: dir.join("lock"),
            pid: None,
        },
        fjall::Error::Io(error) => OpenError::io(dir)(error),
        // Of lsm-tree's I/O errors, only a missing permission is no damage. The others mean that a table is missing or
        // truncated.
        fjall::Error::Storage(fjall::LsmError::Io(error)) if error.kind() == ErrorKind::PermissionDenied => {
            OpenError::io(dir)(error)
        }
        error => OpenError::damaged(dir, error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_permissions_are_not_reported_as_damage() {
        for (kind, is_damage) in [
            (ErrorKind::PermissionDenied, false),
            (ErrorKind::UnexpectedEof, true),
        ] {
            let error = engine_error(Path::new("store"), fjall::LsmError::Io(kind.into()).into());
            assert_eq!(matches!(error, OpenError::Damaged { .. }), is_damage);
        }
    }
}
