//! The part of `angarium setup --restore` that changes the owner of the files that root has copied or written to the service user.
//!
//! Nothing is changed unless this process runs as root and the service user exists.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, lchown},
    path::Path,
};

use anyhow::Context as _;
use nix::unistd::User;
use rustix::process::geteuid;

use super::{INSTALLED, SERVICE_USER, print};
use crate::privileges::{check_readable, create_directory};

const CONFIGURATION: &str = "/etc/angarium";
/// The place in which the systemd unit lets the server write backups.
const BACKUPS: &str = "/var/backups/angarium";

fn service_user() -> anyhow::Result<Option<User>> {
    Ok(User::from_name(SERVICE_USER)?.filter(|_| geteuid().is_root()))
}

/// Creates the data directory if it is missing, so that the restore runs as its owner.
pub(super) fn create_data_directory(data: &Path) -> anyhow::Result<()> {
    let Some(user) = service_user()? else {
        return Ok(());
    };

    // Create missing parent directories with mode 0755 regardless of the umask, so that the server can reach its data directory.
    let missing = Vec::from_iter(data.ancestors().skip(1).take_while(|path| !path.exists()));
    for path in missing.into_iter().rev() {
        fs::create_dir(path)
            .and_then(|()| fs::set_permissions(path, Permissions::from_mode(0o755)))
            .with_context(|| format!("cannot create {}", path.display()))?;
    }
    create_directory(data, &user)
}

/// Lets the server read its configuration, which root may have copied with a strict umask.
pub(super) fn share_configuration() -> anyhow::Result<()> {
    let Some(user) = service_user()? else {
        return Ok(());
    };

    for (path, group_rights) in [(CONFIGURATION, 0o050), (INSTALLED, 0o040)] {
        if check_readable(SERVICE_USER, Path::new(path)).is_err() {
            let mode = fs::metadata(path)?.mode() | group_rights;
            chown(path, None, Some(user.gid.as_raw()))
                .and_then(|()| fs::set_permissions(path, Permissions::from_mode(mode)))
                .with_context(|| format!("cannot let {SERVICE_USER} read {path}"))?;
        }
    }
    Ok(())
}

/// Makes the service user the owner of a file that a setting names, but only if the file is below `/etc/angarium`. The setting comes
/// from a backup, which the service user could have modified, so it must not make root change the owner of any other file.
pub(super) fn give_named_file(file: &Path) -> anyhow::Result<()> {
    let (Some(user), Ok(file)) = (service_user()?, file.canonicalize()) else {
        return Ok(());
    };
    if !file.starts_with(CONFIGURATION) || check_readable(SERVICE_USER, &file).is_ok() {
        return Ok(());
    }

    let is_below = |path: &&Path| path.starts_with(CONFIGURATION) && *path != Path::new(CONFIGURATION);
    for path in file.ancestors().take_while(is_below) {
        give(path, &user).with_context(|| format!("cannot give {} to {SERVICE_USER}", path.display()))?;
    }
    Ok(print(&format!(
        "done: give {} to the user {SERVICE_USER}\n",
        file.display()
    ))?)
}

/// Makes the service user the owner of the backup directory, so that the next backup can be written there. A directory outside
/// /var/backups/angarium, such as a mounted disk, is left unchanged.
pub(super) fn give_backups(directory: &Path) -> anyhow::Result<()> {
    let directory = directory.canonicalize()?;
    let Some(user) = service_user()?.filter(|_| directory.starts_with(BACKUPS)) else {
        return Ok(());
    };

    for path in directory.ancestors().take_while(|path| path.starts_with(BACKUPS)) {
        give(path, &user).with_context(|| format!("cannot give {} to {SERVICE_USER}", path.display()))?;
    }
    give_directory(&directory)
}

/// Makes the service user the owner of a directory and all its content. The server must be stopped, because it could swap in a
/// symbolic link during the walk.
pub(super) fn give_directory(directory: &Path) -> anyhow::Result<()> {
    let Some(user) = service_user()? else {
        return Ok(());
    };
    give_tree(&directory.canonicalize()?, &user)
        .with_context(|| format!("cannot give {} to {SERVICE_USER}", directory.display()))
}

/// Makes `user` the owner of a file or a whole directory tree. Does not follow symbolic links.
fn give_tree(path: &Path, user: &User) -> io::Result<()> {
    if fs::symlink_metadata(path)?.is_dir() {
        for entry in fs::read_dir(path)? {
            give_tree(&entry?.path(), user)?;
        }
    }
    give(path, user)
}

/// Makes `user` the owner of one file, whatever its current owner is: a copy from another machine may carry that machine's user ID.
fn give(path: &Path, user: &User) -> io::Result<()> {
    if fs::symlink_metadata(path)?.uid() == user.uid.as_raw() {
        return Ok(());
    }
    lchown(path, Some(user.uid.as_raw()), Some(user.gid.as_raw()))
}
