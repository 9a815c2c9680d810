//! What the server and systemd tell each other. Without systemd these functions do nothing.

use std::{net::TcpListener, time::Duration};

use anyhow::Context as _;
use listenfd::ListenFd;
use sd_notify::NotifyState;
use supervision::{ControlError, Running};
use tokio::task::AbortHandle;

/// The listening sockets that systemd has opened for this process (socket activation).
///
/// # Errors
/// When one of them is not a listening TCP socket.
pub fn inherited_sockets() -> anyhow::Result<Vec<TcpListener>> {
    let mut passed = ListenFd::from_env();
    let mut sockets = Vec::new();
    for number in 0..passed.len() {
        let context = || format!("socket {number} from systemd is not a listening TCP socket");
        if let Some(socket) = passed.take_tcp_listener(number).with_context(context)? {
            socket.set_nonblocking(true).with_context(context)?;
            sockets.push(socket);
        }
    }
    Ok(sockets)
}

/// The server is ready, or a reload has ended.
pub fn ready(status: &str) {
    notify(&[NotifyState::Ready, NotifyState::Status(status)]);
}

/// A reload has started.
pub fn reloading() {
    match NotifyState::monotonic_usec_now() {
        Ok(now) => notify(&[NotifyState::Reloading, now]),
        Err(why) => tracing::warn!(target: "angarium", %why, "cannot notify systemd of the reload"),
    }
}

/// The server is stopping.
pub fn stopping() {
    notify(&[NotifyState::Stopping]);
}

/// Keeps systemd from ending a server that copies the store of another node, which can take hours.
#[must_use]
pub fn extend_start() -> Watchdog {
    const EXTENSION_MICROS: u32 = 180_000_000;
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

/// Notifies the watchdog of systemd, if there is one, while the root supervisor answers.
#[must_use]
pub fn watchdog(tree: &Running) -> Option<Watchdog> {
    // Twice as often as required, as sd_watchdog_enabled(3) recommends.
    let interval: Duration = sd_notify::watchdog_enabled()? / 2;
    let tree = tree.clone();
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

/// Stops notifying when it is dropped.
pub struct Watchdog(AbortHandle);

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.0.abort();
    }
}
