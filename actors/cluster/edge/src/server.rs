//! The process on the edge. It waits for the link from home, opens the ports that home names, and passes connections on.
//!
//! It keeps nothing but its [`EdgeFile`]. It is too small for a tree of actors: its service manager restarts it.

mod file;
mod handshakes;
mod ports;
mod requests;
mod room;

use std::{convert::Infallible, io, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use supervision::boxed;
use tokio::{
    net::TcpStream,
    sync::{Semaphore, mpsc, watch},
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use yamux::Mode;

pub use self::file::EdgeFile;
use self::{
    handshakes::Handshakes,
    ports::{Ports, Sockets},
};
use crate::{
    LOG,
    link::{self, Link, MAX_OUTGOING},
    tls,
    wire::{self, ANSWER_TIME, Answer, Greeting, HEARTBEAT_INTERVAL, plain, within},
};

/// How long a new link waits for a sign of life on the old one.
const TAKEOVER_TIME: Duration = HEARTBEAT_INTERVAL.saturating_mul(3);

/// What the edge knows about its link.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LinkState {
    /// Home has not connected, or the link was lost.
    Waiting,
    /// Home does not take this machine for its edge, for this reason.
    Refused(String),
    /// The link works.
    Connected {
        /// The host name of home.
        home: String,
        /// Those that are open.
        ports: Vec<u16>,
        /// For each other port, why it is not open.
        errors: Vec<String>,
    },
}

/// An edge that listens for home.
pub struct EdgeServer {
    sockets: Sockets,
    acceptor: TlsAcceptor,
    shared: Arc<Shared>,
}

struct Shared {
    file: EdgeFile,
    ports: Mutex<Ports>,
    /// It is sent at each heartbeat, changed or not.
    state: watch::Sender<LinkState>,
}

/// A connection whose client has shown the key of home.
type FromHome = (TlsStream<TcpStream>, SocketAddr);

impl EdgeServer {
    /// Opens the port of the link.
    ///
    /// # Errors
    /// When the port is in use, or the file has no valid key.
    pub fn bind(file: EdgeFile) -> io::Result<Self> {
        Ok(Self {
            sockets: Sockets::bind(&file.addresses, file.port)?,
            acceptor: tls::acceptor(&file.key, file.home)?,
            shared: Arc::new(Shared {
                ports: Mutex::new(Ports::new(file.addresses.clone())),
                state: watch::Sender::new(LinkState::Waiting),
                file,
            }),
        })
    }

    /// The state of the link, from now on.
    #[must_use]
    pub fn follow(&self) -> watch::Receiver<LinkState> {
        self.shared.state.subscribe()
    }

    /// Serves home. All ports are closed when the future is dropped.
    ///
    /// # Errors
    /// When the port of the link fails.
    pub async fn run(self) -> io::Result<Infallible> {
        let (proven, links) = mpsc::channel(1);
        let mut handshakes = Handshakes::default();
        let accept = self.sockets.accept(|socket, peer| {
            handshakes.start(
                peer.ip(),
                handshake(self.acceptor.clone(), socket, peer, proven.clone()),
            );
        });

        tokio::select! {
            failed = accept => failed,
            failed = serve_links(&self.shared, links) => failed,
        }
    }
}

async fn handshake(
    acceptor: TlsAcceptor,
    socket: TcpStream,
    peer: SocketAddr,
    proven: mpsc::Sender<FromHome>,
) {
    let secured = async {
        link::prepare(&socket)?;
        acceptor.accept(socket).await
    };
    match within(ANSWER_TIME, secured).await {
        Ok(socket) => drop(proven.send((socket, peer)).await),
        Err(error) => tracing::debug!(target: LOG, %peer, %error, "a client of the link's port is not home"),
    }
}

/// Runs one link at a time.
async fn serve_links(shared: &Arc<Shared>, mut links: mpsc::Receiver<FromHome>) -> io::Result<Infallible> {
    let mut next = None;
    loop {
        let (socket, peer) = match next.take() {
            Some(link) => link,
            None => links.recv().await.ok_or_else(wire::closed)?,
        };

        let Err(error) = tokio::select! {
            failed = serve_link(shared, socket, peer) => failed,
            failed = wait_for_successor(shared, &mut links, &mut next) => failed,
        };
        tracing::warn!(target: LOG, home = %peer.ip(), %error, "no link to home");

        shared.ports.lock().lose_home();
        shared.state.send_if_modified(|state| {
            let was_connected = matches!(state, LinkState::Connected { .. });
            if was_connected {
                *state = LinkState::Waiting;
            }
            was_connected
        });
    }
}

/// Ends the present link if it is silent while a new one waits in `next`, as when home has got another address. A link that works
/// stays, so that a copy of home, such as the trial of a backup, does not take the mail.
async fn wait_for_successor(
    shared: &Shared,
    links: &mut mpsc::Receiver<FromHome>,
    next: &mut Option<FromHome>,
) -> io::Result<Infallible> {
    loop {
        *next = Some(links.recv().await.ok_or_else(wire::closed)?);
        let mut heartbeats = shared.state.subscribe();
        if timeout(TAKEOVER_TIME, heartbeats.changed()).await.is_err() {
            return Err(io::Error::other("it is silent, and home has opened another"));
        }

        if let Some((mut socket, peer)) = next.take() {
            tracing::warn!(target: LOG, %peer, "refused a second server with the key of home");
            drop(within(ANSWER_TIME, wire::send(&mut socket, &Greeting::Occupied)).await);
        }
    }
}

async fn serve_link(
    shared: &Arc<Shared>,
    mut socket: TlsStream<TcpStream>,
    peer: SocketAddr,
) -> io::Result<Infallible> {
    if let Err(reason) = within(ANSWER_TIME, greet(&shared.file, &mut socket)).await? {
        let reason = plain(&reason);
        shared.state.send_replace(LinkState::Refused(reason.clone()));
        return Err(io::Error::other(format!("home refuses this machine: {reason}")));
    }
    tracing::info!(target: LOG, home = %peer.ip(), "home has connected");

    let (link, opener) = Link::new(Mode::Server);
    let room = Arc::new(Semaphore::new(MAX_OUTGOING));
    let mut tasks = JoinSet::new();
    let accept = |stream| {
        while tasks.try_join_next().is_some() {}
        if let Ok(permit) = Arc::clone(&room).try_acquire_owned() {
            let served = requests::serve(Arc::clone(shared), opener.clone(), stream);
            tasks.spawn(boxed(async move {
                // Home learns of a failure by the end of the stream.
                drop(served.await);
                drop(permit);
            }));
        }
    };
    link.run(socket, accept).await
}

async fn greet(file: &EdgeFile, socket: &mut TlsStream<TcpStream>) -> io::Result<Answer> {
    let proof = match &file.secret {
        Some(secret) => Some(tls::proof(socket.get_ref().1, secret)?.into()),
        None => None,
    };
    let addresses = if file.addresses.is_empty() {
        net::default_sources()
    } else {
        file.addresses.clone()
    };

    wire::send(socket, &Greeting::Hello { proof, addresses }).await?;
    wire::receive(socket).await
}
