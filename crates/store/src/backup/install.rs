//! Puts a restored store into its data directory.
//!
//! Mail clients know UIDs that were given out after the backup. So the store is renamed only when its counters are advanced:
//! a server that found it earlier, after a kill, would give those UIDs to other messages.

use std::{fs, path::Path};

use message::time::Timestamp;

use super::{
    BackupError, Manifest,
    restore::{create_unfinished, remove_unfinished},
};
use crate::{disk, options::Options, store::Store};

/// Lets `restore` write a store beside `data`, advances its counters by the age of the backup, and renames it. Blocks.
///
/// # Errors
/// [`BackupError`]; then there is no data directory, and the restore can be repeated.
pub fn install(
    data: &Path,
    options: Options,
    now: impl FnOnce() -> Timestamp,
    restore: impl FnOnce(&Path) -> Result<Manifest, BackupError>,
) -> Result<Manifest, BackupError> {
    let (scratch, lock) = create_unfinished(data)?;

    let staged = scratch.dir.join("data");
    let installed = restore(&staged).and_then(|manifest| {
        let backup_age = Some(now().since(manifest.at));
        advance_and_rename(
            &staged,
            data,
            Options {
                backup_age,
                ..options
            },
        )?;
        Ok(manifest)
    });

    // What cannot be removed now is removed by the next restore, which reports the cause.
    drop(lock);
    drop(remove_unfinished(data));
    installed
}

fn advance_and_rename(staged: &Path, data: &Path, options: Options) -> Result<(), BackupError> {
    let (store, _) = Store::open(staged, options)?;
    store.close()?;

    // The engine uses its paths until it is dropped.
    drop(store);
    fs::rename(staged, data).map_err(BackupError::io(data))?;
    data.parent()
        .map_or(Ok(()), disk::sync_dir)
        .map_err(BackupError::io(data))
}
