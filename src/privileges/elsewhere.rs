//! On systems other than Linux, a user belongs to the whole process and keeps no single right of root. So the user is not changed there.

use anyhow::bail;
use nix::unistd::{User, setuid};
use rustix::process::{Gid, Uid};

use super::Kept;

const REFUSAL: &str =
    "angarium can change its user only on Linux; run it as the user who owns the data directory";

pub(super) fn groups_of(_user: &User) -> anyhow::Result<Vec<Gid>> {
    bail!(REFUSAL)
}

pub(super) fn change(_uid: Uid, _gid: Gid, _groups: &[Gid], _kept: Kept) -> anyhow::Result<()> {
    bail!(REFUSAL)
}

/// Tries to become root, and returns whether that has worked.
pub(super) fn can_become_root() -> bool {
    setuid(nix::unistd::ROOT).is_ok()
}

/// Does nothing, because only Linux has capabilities that must survive execve(2).
pub(crate) fn keep_over_exec() -> rustix::io::Result<()> {
    Ok(())
}
