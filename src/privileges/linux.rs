//! The system calls with which a thread changes its user on Linux.

use std::ffi::CString;

use nix::unistd::{User, getgrouplist};
use rustix::{
    process::{Gid, Uid},
    thread::{
        CapabilitySet, CapabilitySets, capabilities, configure_capability_in_ambient_set, set_capabilities,
        set_keep_capabilities, set_no_new_privs, set_thread_groups, set_thread_res_gid, set_thread_res_uid,
    },
};

use super::Kept;

const LOW_PORTS: CapabilitySet = CapabilitySet::NET_BIND_SERVICE;

pub(super) fn groups_of(user: &User) -> anyhow::Result<Vec<Gid>> {
    let groups = getgrouplist(&CString::new(user.name.as_str())?, user.gid)?;
    Ok(groups
        .into_iter()
        .map(|group| Gid::from_raw(group.as_raw()))
        .collect())
}

/// Tries to become root, and returns whether that has worked.
pub(super) fn can_become_root() -> bool {
    set_thread_res_uid(Some(Uid::ROOT), Some(Uid::ROOT), Some(Uid::ROOT)).is_ok()
}

/// Lets the capability that [`super::become_user`] has kept survive execve(2).
pub(crate) fn keep_over_exec() -> rustix::io::Result<()> {
    let held = capabilities(None)?;
    if !held.permitted.contains(LOW_PORTS) || held.inheritable.contains(LOW_PORTS) {
        return Ok(());
    }
    set_capabilities(
        None,
        CapabilitySets {
            inheritable: LOW_PORTS,
            ..held
        },
    )?;
    configure_capability_in_ambient_set(LOW_PORTS, true)
}

/// Changes the user and the groups of this thread for good.
pub(super) fn change(uid: Uid, gid: Gid, groups: &[Gid], kept: Kept) -> anyhow::Result<()> {
    let kept = match kept {
        Kept::LowPorts => LOW_PORTS,
        Kept::LowPortsAndReading => LOW_PORTS | CapabilitySet::DAC_READ_SEARCH,
    };

    // Without PR_SET_KEEPCAPS, changing the user would clear all capabilities.
    set_keep_capabilities(true)?;
    set_thread_groups(groups)?;
    set_thread_res_gid(Some(gid), Some(gid), Some(gid))?;
    set_thread_res_uid(Some(uid), Some(uid), Some(uid))?;
    let held = capabilities(None)?;
    set_capabilities(
        None,
        CapabilitySets {
            effective: held.permitted & kept,
            permitted: held.permitted & kept,
            inheritable: CapabilitySet::empty(),
        },
    )?;
    set_keep_capabilities(false)?;
    Ok(set_no_new_privs(true)?)
}
