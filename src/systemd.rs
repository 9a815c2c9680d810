//! Notifications to systemd (sd_notify(3)): readiness, reloads, the watchdog and the descriptor store. Without systemd these functions
//! do nothing.

use std::{
    env,
    io::{self, IoSlice},
    os::{
        fd::{AsFd, AsRawFd as _},
        unix::net::UnixDatagram,
    },
    time::Duration,
};

use nix::libc::{SCM_RIGHTS, SOL_SOCKET};
use sd_notify::NotifyState;
use socket2::{MsgHdr, SockRef};
use supervision::{ControlError, Running};
use tokio::task::AbortHandle;

/// Whether a service manager has started this process and listens to it.
pub(crate) fn is_listening() -> bool {
    env::var_os("NOTIFY_SOCKET").is_some()
}

/// Puts copies of at most 253 descriptors into the descriptor store of the unit. systemd closes them if `FileDescriptorStoreMax` is too low.
pub(crate) fn store_descriptors(name: &str, descriptors: &[impl AsFd]) -> io::Result<()> {
    // Build the control message by hand, as in cmsg(3) of Linux: the length, SOL_SOCKET, SCM_RIGHTS and the descriptors. The crate
    // sd-notify would need another dependency for this.
    let numbers = descriptors.iter().map(|it| it.as_fd().as_raw_fd());
    let fields = [SOL_SOCKET, SCM_RIGHTS].into_iter().chain(numbers);
    let fields: Vec<u8> = fields.flat_map(i32::to_ne_bytes).collect();
    let length = size_of::<usize>() + fields.len();
    let control = [length.to_ne_bytes().as_slice(), fields.as_slice()].concat();
    let text = format!("FDSTORE=1\nFDNAME={name}\n");
    let socket = UnixDatagram::unbound()?;
    socket.connect(env::var_os("NOTIFY_SOCKET").unwrap_or_default())?;
    let buffers = [IoSlice::new(text.as_bytes())];
    let message = MsgHdr::new().with_buffers(&buffers).with_control(&control);
    SockRef::from(&socket).sendmsg(&message, 0).map(drop)
}

/// Removes the descriptors with this name from the descriptor store.
pub(crate) fn remove_descriptors(name: &str) {
    notify(&[NotifyState::Custom(&format!("FDSTOREREMOVE=1\nFDNAME={name}"))]);
}

/// Tells systemd that the server is ready, after the start or after a reload. `status` appears in `systemctl status`.
pub fn ready(status: &str) {
    notify(&[NotifyState::Ready, NotifyState::Status(status)]);
}

/// Tells systemd that a reload has started.
pub fn reloading() {
    match NotifyState::monotonic_usec_now() {
        Ok(now) => notify(&[NotifyState::Reloading, now]),
        Err(why) => tracing::warn!(target: "angarium", %why, "cannot notify systemd of the reload"),
    }
}

/// Tells systemd that the server is stopping.
pub fn stopping() {
    notify(&[NotifyState::Stopping]);
}

/// Keeps extending systemd's start timeout until the returned guard is dropped. A slow start, such as copying the store from another
/// node, can take hours.
#[must_use]
pub fn extend_start() -> Watchdog {
    const EXTENSION_MICROS: u32 = 180_000_000;
    #[expect(
        clippy::disallowed_methods,
        reason = "the tree has not started yet; without this task, systemd ends the start"
    )]
    let task = tokio::spawn(async {
        loop {
            notify(&[
                NotifyState::ExtendTimeoutUsec(EXTENSION_MICROS),
                NotifyState::Watchdog,
            ]);
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
    Watchdog(task.abort_handle())
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(why) = sd_notify::notify(states) {
        tracing::warn!(target: "angarium", %why, "cannot notify systemd");
    }
}

/// Starts a task that pings systemd's watchdog as long as the root supervisor answers. Returns `None` if the unit has no watchdog.
#[must_use]
pub fn watchdog(tree: &Running) -> Option<Watchdog> {
    // Ping twice as often as required, as sd_watchdog_enabled(3) recommends.
    let interval: Duration = sd_notify::watchdog_enabled()? / 2;
    let tree = tree.clone();
    #[expect(
        clippy::disallowed_methods,
        reason = "the task watches the tree from outside; without it, systemd restarts the process"
    )]
    let task = tokio::spawn(async move {
        loop {
            match tree.inspect("/").await {
                Err(ControlError::NoAnswer) => tracing::error!(
                    target: "angarium",
                    "the root supervisor does not answer; systemd will restart the server",
                ),
                _ => notify(&[NotifyState::Watchdog]),
            }
            tokio::time::sleep(interval).await;
        }
    });
    Some(Watchdog(task.abort_handle()))
}

/// A guard for a task that notifies systemd periodically. Dropping the guard stops the task.
pub struct Watchdog(AbortHandle);

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.0.abort();
    }
}
