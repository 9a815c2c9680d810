//! Opens a data directory: takes its lock, checks its format, its free space and its journals, and opens the engine.

mod accepted_loss;
mod claims;
pub mod remote;

use std::{
    fs,
    io::{self, ErrorKind},
    panic::catch_unwind,
    path::Path,
    time::{Duration, Instant},
};

pub use crate::layout::OpenError;
use crate::{
    blob::is_encrypted,
    disk::{self, Lock},
    engine::{
        Engine as _, Group, StoreError,
        fjall::{
            FjallEngine,
            journal::{self, Journals},
        },
        sequence,
    },
    format::{ENCRYPTED_FORMAT, FORMAT, FORMAT_3, current_equivalent_format},
    layout::{FORMAT_TITLE, Layout},
    mark::Mark,
    options::Options,
    rebuild::advance_counters,
    space::SpaceGauge,
    upgrade,
};

/// A report on the opening of a store: its sequence number, and the repairs that were needed.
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

/// Whether this version would convert the store in a data directory; `None` if there is no store. Takes no lock and writes
/// nothing, so another process may have the store open.
///
/// # Errors
/// Fails if the store's format cannot be read, or this version cannot open a store of that format.
pub fn needs_conversion(dir: &Path) -> Result<Option<bool>, OpenError> {
    let format = Layout::of(dir).read_format()?;
    Ok(format.map(|format| current_equivalent_format(format) != Some(format)))
}

/// Raises the format number of an open data directory, so that versions without encryption refuse to open it.
pub fn mark_encrypted(dir: &Path) -> Result<(), OpenError> {
    let layout = Layout::of(dir);
    match disk::read_number(&layout.format, FORMAT_TITLE) {
        Ok(FORMAT) => layout.write_format(ENCRYPTED_FORMAT),
        _ => Ok(()),
    }
}

/// An open data directory: its storage engine, the file with the newest durable sequence number, the monitor of free disk space,
/// and the directory's lock.
pub(crate) struct Opened<E> {
    pub(crate) engine: E,
    pub(crate) mark: Mark,
    pub(crate) gauge: SpaceGauge,
    pub(crate) lock: Lock,
    pub(crate) report: OpenReport,
}

/// Opens or creates the store in a data directory.
///
/// Lost commands are detected by comparing the file `mark`, which says how many commands were durable, first with the journals
/// and then with the opened engine. The journals are repaired only after the first comparison, so that a store refused there
/// stays unchanged for salvage.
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

    journal::remove_torn_journal_copy(&layout.store).map_err(OpenError::io(&layout.store))?;

    // Convert a store of an older format.
    if format == Some(FORMAT_3) || layout.upgrade.exists() {
        convert_format_3(&layout, &engine, &gauge)?;
    } else if let Some(newest) = format.and_then(current_equivalent_format)
        && format != Some(newest)
    {
        layout.write_format(newest)?;
        tracing::info!(target: "angarium::store", format = newest, "converted the store; earlier versions no longer open it");
    }

    // After a loss or a restore, clients may have seen UIDs and MODSEQs that the store no longer knows. Skip past them.
    if loss.is_some() || options.backup_age.is_some() {
        advance_counters(&engine, options.backup_age.unwrap_or_default()).map_err(unreadable)?;
        let written = engine.write(Group::new(vec![sequence::build_write(sequence)], true));
        written.map_err(unreadable)?;
        mark.reset(sequence).map_err(OpenError::io(&layout.mark))?;
    }
    if created {
        layout.write_format(FORMAT)?;
    }

    if is_encrypted(&|key| engine.get(key)).unwrap_or(false) {
        // The store is encrypted, so make sure that its format number says so. A store that was salvaged or copied from another
        // node may still have the plain number. The error is ignored, because a full disk must not keep the store from opening.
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

/// Converts a store of format 3, or continues an interrupted conversion. As soon as the conversion has begun, the version
/// that wrote the store refuses to open it.
fn convert_format_3(layout: &Layout, engine: &FjallEngine, gauge: &SpaceGauge) -> Result<(), OpenError> {
    // Check the free space only before the conversion begins. Once begun it must be allowed to finish, because no other
    // version reads the store any more.
    if !layout.upgrade.exists() {
        let needed = upgrade::needed_octets(&engine.disk_use());
        let free = gauge.bytes_available_for_compaction();
        if free < needed {
            return Err(OpenError::Full {
                path: layout.dir.clone(),
                needed,
                free,
            });
        }
        disk::write_file(&layout.upgrade, 0o644, &[]).map_err(OpenError::io(&layout.upgrade))?;
    }

    layout.write_format(FORMAT)?;
    upgrade::upgrade(engine).map_err(|error| match error {
        StoreError::Poisoned(why) => OpenError::Unconverted {
            path: layout.dir.clone(),
            why,
        },
        other => OpenError::damaged(&layout.store, other),
    })?;
    // The removal needs no sync: if the marker file is back after a power cut, the next start finds nothing left to
    // convert.
    fs::remove_file(&layout.upgrade).map_err(OpenError::io(&layout.upgrade))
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
