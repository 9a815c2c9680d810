//! Puts a restored store into its data directory.
//!
//! Mail clients know IMAP UIDs that were given out after the backup. So the store is moved into place only after its counters
//! have been advanced: a server that found the store earlier, after a kill, would give those UIDs to other messages.
//!
//! If the data directory does not exist, the store is written beside it and renamed. An existing data directory cannot be
//! replaced: it may be a mount point, or lie in a directory that only root may write. The store is then written into a folder
//! of the data directory, and its files are moved up: `mark` first and `format` last. No version opens a directory that has
//! `mark` without `format`.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use message::time::Timestamp;

use super::{
    BackupError, Manifest, list_directory,
    restore::{NOT_EMPTY, create_unfinished, remove_unfinished},
};
use crate::{disk, layout::Layout, options::Options, store::Store};

/// The temporary folder, inside an existing data directory, in which the restored store is written.
const SCRATCH_FOLDER: &str = "restore.unfinished";
/// The name of the folder in which the restored store is built. This folder lies in `SCRATCH_FOLDER`, or in the temporary folder
/// beside the data directory.
const STAGED_STORE_FOLDER: &str = "data";

/// Lets `restore` write a store in a temporary place, advances the store's IMAP UID and MODSEQ counters according to the age of
/// the backup, and moves the store to `data`, which must be empty or missing. Blocks.
///
/// # Errors
/// After any error, `data` has no store, and the restore can be repeated.
pub fn install(
    data: &Path,
    options: Options,
    now: impl FnOnce() -> Timestamp,
    restore: impl FnOnce(&Path) -> Result<Manifest, BackupError>,
) -> Result<Manifest, BackupError> {
    let stage = |staged: &Path| {
        let manifest = restore(staged)?;
        let options = Options {
            backup_age: Some(now().since(manifest.at)),
            ..options
        };

        // Opening the store advances its IMAP UID and MODSEQ counters. The store must be closed before its folder is moved,
        // because the open engine uses the old paths.
        let (store, _) = Store::open(staged, options)?;
        store.close()?;
        Ok(manifest)
    };

    if data.is_dir() {
        install_inside(&Layout::of(data), stage)
    } else {
        install_beside(data, stage)
    }
}

fn install_beside(
    data: &Path,
    stage: impl FnOnce(&Path) -> Result<Manifest, BackupError>,
) -> Result<Manifest, BackupError> {
    let (scratch, lock) = create_unfinished(data)?;

    let staged = scratch.dir.join(STAGED_STORE_FOLDER);
    let installed = stage(&staged).and_then(|manifest| {
        fs::rename(&staged, data).map_err(BackupError::io(data))?;
        data.parent()
            .map_or(Ok(()), disk::sync_dir)
            .map_err(BackupError::io(data))?;
        Ok(manifest)
    });

    // A failure to clean up is ignored. The next restore removes the leftovers, or reports why it cannot.
    drop(lock);
    drop(remove_unfinished(data));
    installed
}

fn install_inside(
    data: &Layout,
    stage: impl FnOnce(&Path) -> Result<Manifest, BackupError>,
) -> Result<Manifest, BackupError> {
    let scratch = data.dir.join(SCRATCH_FOLDER);
    let staged = Layout::of(&scratch.join(STAGED_STORE_FOLDER));

    // Check that the directory has no store, twice: before locking, so that no lock file is left in a directory with other
    // content, and again under the lock, when no server can be creating a store there.
    require_no_store(data, &staged)?;
    let _lock = data.lock()?;
    require_no_store(data, &staged)?;
    remove_interrupted_restore(data)?;

    // Restrict the data directory to its owner. This fails if the directory, such as a mounted volume, belongs to another user.
    // The failure is ignored, and the directory keeps the permissions that its administrator has chosen.
    drop(fs::set_permissions(&data.dir, Permissions::from_mode(0o700)));
    disk::create_dir_all(&scratch, 0o700).map_err(BackupError::io(&scratch))?;
    let installed =
        stage(&staged.dir).and_then(|manifest| move_into_data_directory(&staged, data).map(|()| manifest));

    // A failure to clean up is ignored. The next restore removes the leftovers, and beside a complete store they do no harm.
    if data.format.exists() {
        drop(disk::remove_dir_all(&scratch));
    } else if remove_interrupted_restore(data).is_ok() {
        drop(fs::remove_file(&data.lock));
    }
    installed
}

/// Fails if the data directory contains anything besides the leftovers of an interrupted restore.
fn require_no_store(data: &Layout, staged: &Layout) -> Result<(), BackupError> {
    let was_moving =
        data.mark.exists() && !staged.mark.exists() && staged.format.exists() && !data.format.exists();
    if was_moving || significant_entries(data)?.is_empty() {
        return Ok(());
    }
    Err(BackupError::unusable(&data.dir, NOT_EMPTY))
}

/// The entries of the data directory, except those that even an empty data directory may have, such as `lost+found`.
fn significant_entries(data: &Layout) -> Result<Vec<PathBuf>, BackupError> {
    let mut paths = list_directory(&data.dir)?;
    paths.retain(|path| {
        !["lock", "lost+found", SCRATCH_FOLDER]
            .iter()
            .any(|name| path.ends_with(name))
    });
    Ok(paths)
}

/// Deletes the leftovers of an interrupted restore: first the files that were already moved into the data directory, then the
/// file `mark`, then the temporary folder. With this order, `require_no_store` recognises every state that a kill can leave.
fn remove_interrupted_restore(data: &Layout) -> Result<(), BackupError> {
    let mut paths = significant_entries(data)?;
    paths.sort_by_key(|path| *path == data.mark);
    for path in paths {
        let removed = if path.is_dir() {
            fs::remove_dir_all(&path)
        } else {
            fs::remove_file(&path)
        };
        removed
            .and_then(|()| disk::sync_dir(&data.dir))
            .map_err(BackupError::io(&path))?;
    }

    let scratch = data.dir.join(SCRATCH_FOLDER);
    disk::remove_dir_all(&scratch).map_err(BackupError::io(&scratch))
}

/// Moves the files of the restored store from its temporary folder into the data directory, durably and one by one. The file
/// `mark` goes first and the file `format` last, so that no server opens a partly moved store.
fn move_into_data_directory(staged: &Layout, data: &Layout) -> Result<(), BackupError> {
    let mut paths = list_directory(&staged.dir)?;
    paths.retain(|path| *path != staged.lock);
    paths.sort_by_key(|path| (*path != staged.mark, *path == staged.format));

    for path in paths {
        let target = data.dir.join(path.file_name().unwrap_or_default());
        fs::rename(&path, &target)
            .and_then(|()| disk::sync_dir(&data.dir))
            .and_then(|()| disk::sync_dir(&staged.dir))
            .map_err(BackupError::io(&target))?;
    }
    Ok(())
}
