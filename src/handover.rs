//! Passes state from a stopping server to the next process through systemd's file descriptor store: the listening sockets, and a memfd
//! with the cache of verified passwords and the TLS ticket keys. systemd keeps the descriptors over `restart`, and closes them at
//! `stop`.
//!
//! Client sessions are not kept, because a TLS connection cannot move to another process. The handover avoids the two real costs of a
//! restart: refused connections, and a slow password hash for each client that reconnects.

use std::{
    fs::File,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    os::fd::RawFd,
};

use anyhow::{Context as _, ensure};
use auth::SavedPasswords;
use config::Config;
use connection::{listener::table::ListenerTable, tls::TicketSecrets};
use directory::authenticator::VerifiedPasswords;
use listenfd::ListenFd;
use runtime::clock::Clock;

use crate::systemd;

/// The names of the descriptors in systemd's descriptor store. They must not change, because other versions of the server read them.
const SOCKET: &str = "angarium-listener";
const STATE: &str = "angarium-state";

/// The format marker at the start of the memfd. Change the marker whenever [`SavedState`] changes; a version with another marker then
/// starts without the state.
const STATE_TITLE: &[u8] = b"angarium state 1\n";

/// The largest saved state, in bytes. That is enough for two million cached passwords.
const MAX_STATE_OCTETS: u64 = 64 << 20;

type SavedState = (SavedPasswords, TicketSecrets);

/// The listening sockets and the saved state that systemd has passed to this process.
#[derive(Default)]
pub struct Inherited {
    /// The sockets from systemd's socket activation.
    activated: Vec<TcpListener>,
    /// The sockets of the previous process.
    stored: Vec<TcpListener>,
    state: Option<anyhow::Result<SavedState>>,
}

impl Inherited {
    /// Takes the descriptors that systemd has passed (sd_listen_fds(3)). Must be called before any threads or child processes are
    /// started.
    ///
    /// # Errors
    /// Fails if one of the sockets is not a listening TCP socket.
    pub fn take() -> anyhow::Result<Self> {
        let names = std::env::var("LISTEN_FDNAMES").unwrap_or_default();
        let mut names = names.split(':');
        let (mut passed, mut inherited) = (ListenFd::from_env(), Self::default());
        for number in 0..passed.len() {
            let context = || format!("socket {number} from systemd is not a listening TCP socket");
            let sockets = match names.next() {
                Some(STATE) => {
                    inherited.state = passed.take_raw_fd(number)?.map(read_state);
                    continue;
                }
                Some(SOCKET) => &mut inherited.stored,
                _ => &mut inherited.activated,
            };
            if let Some(socket) = passed.take_tcp_listener(number).with_context(context)? {
                socket.set_nonblocking(true).with_context(context)?;
                sockets.push(socket);
            }
        }
        // Drop duplicates: the previous process has also stored the sockets that come from socket activation.
        let activated = addresses(&inherited.activated);
        let is_activated = |socket: &TcpListener| socket.local_addr().is_ok_and(|it| activated.contains(&it));
        inherited.stored.retain(|socket| !is_activated(socket));
        Ok(inherited)
    }

    /// Whether systemd has passed sockets by socket activation.
    pub(crate) fn is_socket_activated(&self) -> bool {
        !self.activated.is_empty()
    }

    /// Imports the password cache and the TLS ticket keys of the previous process. If they are missing, logins still work, but are
    /// slower at first.
    pub(crate) fn restore(
        &mut self,
        config: &Config,
        clock: Clock,
        ports: &ListenerTable,
    ) -> VerifiedPasswords {
        let verified = VerifiedPasswords::default();
        match self.state.take() {
            Some(Ok((saved, tickets))) => {
                verified.lock().import(clock.tick(), config.auth.remember, saved);
                ports.tickets().import(tickets);
                let (sockets, passwords) = (self.stored.len(), verified.lock().len());
                tracing::info!(target: "angarium", sockets, passwords, "took over from the previous process");
            }
            Some(Err(why)) => {
                tracing::warn!(target: "angarium", %why, "cannot read the log-ins of the previous process");
            }
            None => {}
        }
        verified
    }

    /// Offers the inherited sockets to the listeners. Returns a function to call after the listeners are bound, which closes the
    /// stored sockets that no listener has taken.
    pub(crate) fn offer(self, ports: &ListenerTable) -> std::io::Result<impl FnOnce() + Send + use<>> {
        let (stored, ports) = (addresses(&self.stored), ports.clone());
        ports.inherit(self.activated.into_iter().chain(self.stored))?;
        Ok(move || {
            // Remove systemd's copies of the descriptors, or a reload could never close their ports.
            systemd::remove_descriptors(SOCKET);
            systemd::remove_descriptors(STATE);
            ports.close_unused(&stored);
        })
    }
}

fn addresses(sockets: &[TcpListener]) -> Vec<SocketAddr> {
    sockets
        .iter()
        .filter_map(|socket| socket.local_addr().ok())
        .collect()
}

fn read_state(descriptor: RawFd) -> anyhow::Result<SavedState> {
    // Reopen the descriptor through /proc, because safe Rust cannot turn a raw descriptor into a `File`.
    let opened = File::open(format!("/proc/self/fd/{descriptor}"));
    nix::unistd::close(descriptor)?;
    let mut octets = Vec::new();
    opened?.take(MAX_STATE_OCTETS).read_to_end(&mut octets)?;
    let state = octets
        .strip_prefix(STATE_TITLE)
        .context("they have another format")?;
    Ok(postcard::from_bytes(state)?)
}

/// Hands the listening sockets, the password cache and the TLS ticket keys to systemd. Must be called while the sessions are still
/// open.
///
/// # Errors
/// Fails if systemd does not take the descriptors, or the state is too large.
pub(crate) fn pass_on(ports: &ListenerTable, passwords: SavedPasswords) -> anyhow::Result<()> {
    systemd::store_descriptors(SOCKET, &ports.sockets())?;
    let state: SavedState = (passwords, ports.tickets().current());
    let mut octets = STATE_TITLE.to_vec();
    postcard::to_extend(&state, &mut octets)?;
    ensure!(
        octets.len() as u64 <= MAX_STATE_OCTETS,
        "there are too many passwords"
    );
    let mut file = file_in_memory()?;
    file.write_all(&octets)?;
    Ok(systemd::store_descriptors(STATE, &[file])?)
}

/// Creates the memfd for the saved state. Fails on systems other than Linux.
fn file_in_memory() -> std::io::Result<File> {
    cfg_select! {
        target_os = "linux" => Ok(rustix::fs::memfd_create(STATE, rustix::fs::MemfdFlags::CLOEXEC)?.into()),
        _ => Err(std::io::ErrorKind::Unsupported.into()),
    }
}
