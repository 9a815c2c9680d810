//! Restores a backup into a database on another server, such as PostgreSQL. Until the last write, a marker record says that the
//! store is unfinished, and no server opens the store.

use std::{mem, ops::ControlFlow, path::Path};

use bytes::Bytes;
use message::time::Timestamp;

use super::{
    BackupDir, BackupError, BackupProgress, RestoreBucket, Restored, find_intact_backup,
    restore::{read_records, require_empty},
};
use crate::{
    apply::write_size_bytes,
    engine::{Group, Write, remote::RemoteEngine, sequence},
    format::current_equivalent_format,
    open::remote::restoring_key,
    rebuild::advance_counters,
};

/// A restore commits a transaction whenever it has collected this many bytes.
const BYTES_PER_TRANSACTION: usize = 1 << 20;

/// The advice that is shown for a backup whose format is too old to be restored into a database.
pub const CONVERT_FIRST: &str =
    "the backup is of another version: restore it without store.postgres, and take a new one from there";

/// Restores a backup into a database that is empty, or holds an interrupted restore. The data directory must be new. The
/// counters for IMAP UIDs and MODSEQs are advanced by the age of the backup. Blocks.
///
/// # Errors
/// After any error, the restore can be started again.
pub fn restore_remote(
    dir: &Path,
    name: Option<&str>,
    data: &Path,
    engine: &dyn RemoteEngine,
    bucket: Option<RestoreBucket<'_>>,
    now: impl FnOnce() -> Timestamp,
    watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Restored, BackupError> {
    let restored = begin_remote_restore(dir, name, data, engine, bucket, now, watch)?;
    finish_remote_restore(engine)?;
    Ok(restored)
}

/// Restores like [`restore_remote`], but the store stays marked as unfinished until [`finish_remote_restore`]. So the caller
/// can change the store before any server opens it.
///
/// # Errors
/// After any error, the restore can be started again.
pub fn begin_remote_restore(
    dir: &Path,
    name: Option<&str>,
    data: &Path,
    engine: &dyn RemoteEngine,
    bucket: Option<RestoreBucket<'_>>,
    now: impl FnOnce() -> Timestamp,
    mut watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Restored, BackupError> {
    let backups = BackupDir::open_to_read(dir)?;
    let manifest = find_intact_backup(dir, name)?;
    if current_equivalent_format(manifest.format).is_none() {
        return Err(BackupError::unusable(dir, CONVERT_FIRST));
    }

    let was_interrupted = engine.get(&restoring_key())?.is_some();
    if !was_interrupted && engine.get(&sequence::key())?.is_some() {
        return Err(BackupError::unusable(
            dir,
            "the database has a store already; restore into a new one",
        ));
    }
    require_empty(data)?;

    if was_interrupted {
        engine.clear()?;
    }
    engine.write(Group::new(vec![(restoring_key(), Some(Bytes::new()))], true))?;

    let mut writes = Vec::new();
    let mut bytes = 0;
    let mut write = |(key, value): Write| {
        bytes += write_size_bytes((&key, &value));
        writes.push((key, value));
        if bytes < BYTES_PER_TRANSACTION {
            return Ok(());
        }
        bytes = 0;
        engine.write(Group::new(mem::take(&mut writes), false))
    };
    let progress = read_records(
        (dir, &backups),
        &manifest,
        bucket,
        &|_| true,
        &mut write,
        &mut watch,
    )?;

    engine.write(Group::new(writes, false))?;
    advance_counters(engine, now().since(manifest.at))?;

    engine.write(Group::new(vec![sequence::build_write(manifest.sequence)], true))?;
    Ok(Restored { manifest, progress })
}

/// Lets servers open the store that [`begin_remote_restore`] has written. Blocks.
///
/// # Errors
/// Fails if the engine cannot be written. The restore can then be started again.
pub fn finish_remote_restore(engine: &dyn RemoteEngine) -> Result<(), BackupError> {
    Ok(engine.write(Group::new(vec![(restoring_key(), None)], true))?)
}
