//! Checks that `serve` could use the data directory. Nothing is locked or written, and the store is not opened, so the check is safe
//! while a server runs.

use std::{fs, io::ErrorKind, os::unix::fs::MetadataExt as _, path::Path};

use anyhow::{Context as _, bail, ensure};
use config::Config;
use membership::start::is_member;
use rustix::{
    fs::{Access, access},
    io::Errno,
    process::geteuid,
};
use store::open::{self, OpenError};

use super::Checked;
use crate::{old_data, privileges};

/// Fails if `serve` would refuse the data directory.
pub(super) fn check(config: &Config) -> anyhow::Result<Checked> {
    let data = &config.server.data;
    let checked = match fs::metadata(data) {
        Ok(directory) => check_existing(config, &directory),
        Err(error) if error.kind() == ErrorKind::NotFound => check_missing(data),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(not_checked(data)),
        Err(error) => Err(error.into()),
    };
    checked.with_context(|| format!("server.data: cannot use {}", data.display()))
}

/// Checks a data directory that does not exist yet. `serve` creates it, and so does the systemd unit, which may have more permissions
/// than this user.
fn check_missing(data: &Path) -> anyhow::Result<Checked> {
    ensure!(!data.is_symlink(), "it is a link to nothing");

    let absolute = std::path::absolute(data)?;
    let parent = absolute.ancestors().find(|path| path.exists());
    match parent.map(|parent| access(parent, Access::WRITE_OK)) {
        Some(Err(error)) => Ok(Checked::No(format!(
            "server.data: {} is not checked: it does not exist, and this user cannot create it: {error}",
            data.display()
        ))),
        _ => Ok(Checked::Yes),
    }
}

fn check_existing(config: &Config, directory: &fs::Metadata) -> anyhow::Result<Checked> {
    ensure!(directory.is_dir(), "it is not a directory");

    // If an unrelated user runs the check and cannot write, that says nothing about the permissions of the server.
    let data = &config.server.data;
    let user = geteuid();
    let is_foreign = !user.is_root() && user.as_raw() != directory.uid();
    if is_foreign && check_writable(data).is_err() {
        return Ok(not_checked(data));
    }

    // Check as the owner of the directory, because `serve` also switches to that user when root starts it.
    privileges::as_owner(data, || {
        check_writable(data)?;
        check_format(config)
    })?;
    Ok(Checked::Yes)
}

fn check_writable(data: &Path) -> anyhow::Result<()> {
    let files = ["lock", "mark", "store"].map(|name| data.join(name));
    for path in [data.to_owned()].iter().chain(&files) {
        match access(path, Access::READ_OK | Access::WRITE_OK) {
            Ok(()) | Err(Errno::NOENT) => {}
            Err(error) => bail!(
                "the user with the id {} cannot write to {}: {error}",
                geteuid().as_raw(),
                path.display()
            ),
        }
    }
    Ok(())
}

fn check_format(config: &Config) -> anyhow::Result<()> {
    let data = &config.server.data;
    if config.store.postgres.is_some() {
        return Ok(open::remote::check_dir(data)?);
    }
    if old_data::needs_conversion(data) {
        return Ok(());
    }

    match open::needs_conversion(data) {
        Ok(_) => Ok(()),
        // Damage does not prevent the start of a cluster member, which replaces its store by a copy from another node.
        Err(OpenError::Damaged { .. }) if is_member(data) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn not_checked(data: &Path) -> Checked {
    Checked::No(format!(
        "server.data: {} is not checked: this user may not use it; run the command as root",
        data.display()
    ))
}
