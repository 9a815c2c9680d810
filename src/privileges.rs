//! Drops the privileges of a server that was started as root. The server keeps one capability: binding ports below 1024, which a
//! reload also needs. On Linux the user ID belongs to a thread (credentials(7)), so privileges must be dropped before other threads
//! start.
//!
//! The user changes before the log, the store and the listeners are opened, so no data is processed as root, and all files belong to
//! the new user. The user is a command-line option and not a setting, because a reload cannot change it.

#[cfg(not(target_os = "linux"))]
mod elsewhere;
#[cfg(target_os = "linux")]
mod linux;

use std::{fs, os::unix::fs::MetadataExt as _, panic::resume_unwind, path::Path, thread};

use anyhow::{Context, bail, ensure};
#[cfg(not(target_os = "linux"))]
use elsewhere as system;
#[cfg(target_os = "linux")]
use linux as system;
use nix::unistd::User;
use rustix::process::{Gid, Uid, getegid, geteuid};
pub(crate) use system::keep_over_exec;
use system::{can_become_root, change, groups_of};

/// The rights of root that a thread keeps when it changes its user.
#[derive(Clone, Copy)]
enum Kept {
    /// The capability to bind ports below 1024.
    LowPorts,
    /// The capabilities to bind ports below 1024, and to read every file.
    LowPortsAndReading,
}

/// Switches to the user `name` and that user's groups, and gives up root permanently. Creates the data directory for the user if it is
/// missing.
///
/// # Errors
/// Fails if the user does not exist or is root, or if this process may not change its user.
pub fn become_user(name: &str, data: &Path) -> anyhow::Result<()> {
    become_user_keeping(name, data, Kept::LowPorts)
}

fn become_user_keeping(name: &str, data: &Path, kept: Kept) -> anyhow::Result<()> {
    let user = User::from_name(name)
        .with_context(|| format!("cannot look up the user {name:?}"))?
        .with_context(|| format!("there is no user {name:?}"))?;
    let (uid, gid) = (Uid::from_raw(user.uid.as_raw()), Gid::from_raw(user.gid.as_raw()));
    ensure!(!uid.is_root(), "the user {name:?} is root; choose another one");
    if geteuid() == uid && getegid() == gid {
        return Ok(());
    }
    if !geteuid().is_root() {
        bail!("only root can become {name:?}");
    }
    create_directory(data, &user)?;
    let groups = groups_of(&user).with_context(|| format!("cannot look up the groups of {name:?}"))?;
    change(uid, gid, &groups, kept).with_context(|| format!("cannot become {name:?}"))?;
    // Verify that the process cannot become root again, because security depends on that.
    ensure!(
        !can_become_root() && geteuid() == uid,
        "the process can still become root"
    );
    Ok(())
}

/// Drops root privileges to the owner of the store, or of the data directory if it has no store yet. Otherwise root would create files
/// there that the owner cannot open. Returns `false` if this process is not root, or root is the owner.
///
/// # Errors
/// Fails if the user cannot be changed.
pub fn become_owner(data: &Path) -> anyhow::Result<bool> {
    become_owner_keeping(data, Kept::LowPorts)
}

fn become_owner_keeping(data: &Path, kept: Kept) -> anyhow::Result<bool> {
    let Some(owner) = other_owner(data) else {
        return Ok(false);
    };
    match User::from_uid(owner.uid().into())? {
        Some(user) => become_user_keeping(&user.name, data, kept)?,
        None => change(Uid::from_raw(owner.uid()), Gid::from_raw(owner.gid()), &[], kept)
            .with_context(|| format!("cannot become the owner of {}", data.display()))?,
    }
    Ok(true)
}

/// Runs `work` as the owner of the store (see [`become_owner`]). The calling thread keeps its user.
///
/// # Errors
/// Fails if the user cannot be changed, or `work` fails.
pub fn as_owner<T: Send>(data: &Path, work: impl FnOnce() -> anyhow::Result<T> + Send) -> anyhow::Result<T> {
    as_owner_keeping(data, Kept::LowPorts, work)
}

/// Like [`as_owner`], but `work` can still read every file that root can read. Child processes do not inherit this capability.
pub(crate) fn as_owner_reading_all<T: Send>(
    data: &Path,
    work: impl FnOnce() -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    as_owner_keeping(data, Kept::LowPortsAndReading, work)
}

fn as_owner_keeping<T: Send>(
    data: &Path,
    kept: Kept,
    work: impl FnOnce() -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    if other_owner(data).is_none() {
        return work();
    }
    // Change the user in a separate thread, so that the next command of the admin shell starts as root again.
    let unprivileged = || become_owner_keeping(data, kept).and_then(|_| work());
    thread::scope(|scope| scope.spawn(unprivileged).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

/// Checks that the Unix user `name` can read a file. The check is skipped unless this process is root and the user exists.
///
/// # Errors
/// Fails if the user cannot open the file.
pub(crate) fn check_readable(name: &str, path: &Path) -> anyhow::Result<()> {
    let Some(user) = User::from_name(name)?.filter(|_| geteuid().is_root()) else {
        return Ok(());
    };
    let groups = groups_of(&user)?;

    let open = || {
        change(
            Uid::from_raw(user.uid.as_raw()),
            Gid::from_raw(user.gid.as_raw()),
            &groups,
            Kept::LowPorts,
        )?;
        fs::File::open(path).map(drop).with_context(|| {
            format!(
                "the user {name}, as which the server runs, cannot read {}",
                path.display()
            )
        })
    };
    thread::scope(|scope| scope.spawn(open).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

/// The name or number of the user to whom [`as_owner`] changes. `None` if that function keeps the user.
pub(crate) fn other_owner_name(data: &Path) -> Option<String> {
    let uid = other_owner(data)?.uid();
    let user = User::from_uid(uid.into()).ok().flatten();
    Some(user.map_or_else(|| uid.to_string(), |user| user.name))
}

fn other_owner(data: &Path) -> Option<fs::Metadata> {
    let owner = fs::metadata(data.join("format")).or_else(|_| fs::metadata(data));
    owner.ok().filter(|owner| geteuid().is_root() && owner.uid() != 0)
}

/// Creates the data directory for `user` while the process is still root, because the user may not be allowed to create it.
pub(crate) fn create_directory(data: &Path, user: &User) -> anyhow::Result<()> {
    use std::os::unix::fs::{DirBuilderExt as _, chown};
    if data.exists() {
        return Ok(());
    }
    let context = || format!("cannot create the data directory {}", data.display());
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(data)
        .with_context(context)?;
    chown(data, Some(user.uid.as_raw()), Some(user.gid.as_raw())).with_context(context)
}
