//! Decides the role (administrator or reader) of a Unix user who connects to the administration socket.

use std::{io, time::Duration};

use config::ShellConfig;
use nix::unistd::{Gid, Group, Uid, User};
use operation_schema::Role;
use runtime::admin::Caller;
use rustix::process::geteuid;
use tokio::{net::UnixStream, time::timeout};

/// The timeout for looking up a Unix user. The lookup may go over the network, for example to LDAP.
const LOOK_UP_LIMIT: Duration = Duration::from_secs(2);

/// The Unix user at the other end of a socket connection, as the kernel reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerUser {
    /// The numeric user ID of the connecting process.
    pub uid: u32,
    /// The numeric group ID of the connecting process.
    pub gid: u32,
}

impl PeerUser {
    /// Asks the kernel which user has opened this connection.
    ///
    /// # Errors
    /// Fails if the peer credentials of the socket cannot be read.
    pub fn of(stream: &UnixStream) -> io::Result<Self> {
        let peer = stream.peer_cred()?;
        Ok(Self {
            uid: peer.uid(),
            gid: peer.gid(),
        })
    }

    /// The login name of the user. `None` if the lookup fails or times out.
    pub async fn name(self) -> Option<String> {
        let looked_up = supervision::blocking(move || User::from_uid(Uid::from_raw(self.uid)));
        let user = timeout(LOOK_UP_LIMIT, looked_up).await.ok()?.ok()?;
        user.map(|user| user.name)
    }
}

/// Finds the role of a Unix user, or returns `None` if the user has no role. Root, the server's own user and the users in
/// `shell.administrators` are administrators. Members of the group `shell.readers` are readers.
pub async fn caller(peer: PeerUser, settings: &ShellConfig) -> Option<Caller> {
    let PeerUser { uid, gid } = peer;
    let settings = settings.clone();
    let looked_up = supervision::blocking(move || look_up(uid, gid, &settings));
    // Root and the user of the server are administrators even if the name service is down.
    let known = timeout(LOOK_UP_LIMIT, looked_up).await.unwrap_or_default();
    let is_ours = uid == 0 || uid == geteuid().as_raw();
    let name = known.name.unwrap_or_else(|| format!("uid {uid}"));
    let role = if is_ours { Role::Administrator } else { known.role? };
    Some(Caller::local(uid, name, role))
}

/// The result of looking up a uid in the system's user and group databases.
#[derive(Default)]
struct SystemUser {
    name: Option<String>,
    role: Option<Role>,
}

fn look_up(uid: u32, gid: u32, settings: &ShellConfig) -> SystemUser {
    let user = User::from_uid(Uid::from_raw(uid)).ok().flatten();
    let name = user.as_ref().map(|user| user.name.as_str());
    let is_named = |administrator: &String| {
        administrator.parse() == Ok(uid) || name.is_some_and(|name| name == administrator)
    };
    let role = if settings.administrators.iter().any(is_named) {
        Some(Role::Administrator)
    } else if is_member(user.as_ref(), gid, settings) {
        Some(Role::Reader)
    } else {
        None
    };
    SystemUser {
        name: name.map(str::to_owned),
        role,
    }
}

fn is_member(user: Option<&User>, gid: u32, settings: &ShellConfig) -> bool {
    let Ok(Some(readers)) = readers(settings) else {
        return false;
    };
    readers == gid || user.is_some_and(|user| is_in_group(user, Gid::from_raw(readers)))
}

#[cfg(not(target_vendor = "apple"))]
fn is_in_group(user: &User, group: Gid) -> bool {
    let Ok(name) = std::ffi::CString::new(user.name.as_str()) else {
        return false;
    };
    nix::unistd::getgrouplist(&name, user.gid).is_ok_and(|groups| groups.contains(&group))
}

/// Whether the user is a direct member of the group. Nested groups are not searched, because `nix` has no `getgrouplist` for macOS.
#[cfg(target_vendor = "apple")]
fn is_in_group(user: &User, group: Gid) -> bool {
    let members = Group::from_gid(group).ok().flatten().map(|group| group.mem);
    user.gid == group || members.is_some_and(|members| members.contains(&user.name))
}

/// Looks up the ID of the Unix group that `shell.readers` names, or returns `None` if the setting is empty. Blocks the thread.
///
/// # Errors
/// Fails if the group does not exist or cannot be looked up.
pub fn readers(settings: &ShellConfig) -> Result<Option<u32>, String> {
    let Some(name) = &settings.readers else {
        return Ok(None);
    };
    if let Ok(number) = name.parse() {
        return Ok(Some(number));
    }
    match Group::from_name(name) {
        Ok(Some(group)) => Ok(Some(group.gid.as_raw())),
        Ok(None) => Err(format!("shell.readers: there is no group {name:?}")),
        Err(why) => Err(format!(
            "shell.readers: the group {name:?} cannot be looked up: {why}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(administrators: &[&str], readers: Option<&str>) -> ShellConfig {
        ShellConfig {
            administrators: administrators.iter().map(|&name| name.to_owned()).collect(),
            readers: readers.map(str::to_owned),
        }
    }

    #[test]
    fn roles_can_be_given_by_name_and_id() {
        let role = |uid, gid, settings: &ShellConfig| look_up(uid, gid, settings).role;
        let nobody = settings(&[], None);
        assert_eq!(role(4_000_000, 4_000_000, &nobody), None);
        let known = settings(&["4000000"], Some("4000001"));
        assert_eq!(role(4_000_000, 1, &known), Some(Role::Administrator));
        assert_eq!(role(4_000_001, 4_000_001, &known), Some(Role::Reader));
        assert_eq!(role(4_000_001, 4_000_002, &known), None);
        assert_eq!(role(0, 1, &settings(&["root"], None)), Some(Role::Administrator));
        assert_eq!(role(0, 1, &settings(&[], Some("0"))), Some(Role::Reader));
        assert!(readers(&settings(&[], Some("no such group"))).is_err());
        assert_eq!(role(4_000_000, 1, &settings(&[], Some("no such group"))), None);
    }
}
