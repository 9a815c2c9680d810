//! The process on the edge. It waits for the link from home, opens the ports that home names, and passes connections on.
//!
//! ```text
//! /              one for one; too many restarts end the process
//! ├── link       runs the link to home, and all connections through it
//! └── acceptor   accepts on all ports
//! ```
//!
//! The listening sockets belong to the process, so they stay open while an actor restarts. The edge stores nothing but its
//! [`EdgeFile`].

mod acceptor;
mod file;
mod handshakes;
mod link_actor;
mod ports;
mod requests;
mod room;

use std::{convert::Infallible, io, net::SocketAddr, sync::Arc, time::Duration};

use supervision::{Running, Settings, Strategy, Supervisor, permanent};
use tokio::{
    net::TcpStream,
    sync::{Mutex, mpsc, watch},
    time::Instant,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

pub use self::file::EdgeFile;
use self::{
    acceptor::Acceptor,
    link_actor::LinkActor,
    ports::{Ports, Sockets},
};
use crate::tls;

/// After more restarts in this period the edge gives up, and leaves the next attempt to its service manager.
const MAX_RESTARTS: u32 = 5;
const RESTART_PERIOD: Duration = Duration::from_secs(30);

/// The timeout for stopping the edge. The actors do not wait for their connections, so only a stuck actor needs this long.
const STOP_LIMIT: Duration = Duration::from_secs(5);

/// What the edge knows about its link.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LinkState {
    /// The mail server (home) has not connected, or the link to it was lost.
    Waiting,
    /// The mail server (home) does not accept this machine as its edge, for the given reason.
    Refused(String),
    /// The link works.
    Connected {
        /// The host name of the mail server that the edge serves.
        home: String,
        /// The ports that are open.
        ports: Vec<u16>,
        /// For each other port, why it is not open.
        errors: Vec<String>,
    },
}

/// An edge that listens for the link from its mail server (home).
pub struct EdgeServer {
    shared: Arc<Shared>,
}

/// An edge whose actors run. Dropping it closes all ports, and kills the actors.
pub struct StartedEdge {
    tree: Running,
    _ports: PortCloser,
}

/// What outlives a restart of the actors.
struct Shared {
    file: EdgeFile,
    tls: TlsAcceptor,
    link_port: Sockets,
    ports: Ports,
    /// The state of the link. It is published at each heartbeat, changed or not.
    state: watch::Sender<LinkState>,
    /// The two ends of the channel by which the acceptor passes connections from the mail server (home) to the actor of the link.
    proven: mpsc::Sender<FromHome>,
    links: Mutex<mpsc::Receiver<FromHome>>,
}

/// A TLS connection whose client has proved that it has the key of the mail server (home).
type FromHome = (TlsStream<TcpStream>, SocketAddr);

impl EdgeServer {
    /// Opens the port of the link.
    ///
    /// # Errors
    /// When the port is in use, or the file has no valid key.
    pub fn bind(file: EdgeFile) -> io::Result<Self> {
        let (proven, links) = mpsc::channel(1);
        let shared = Shared {
            link_port: Sockets::bind(&file.addresses, file.port)?,
            tls: tls::acceptor(&file.key, file.home)?,
            ports: Ports::new(file.addresses.clone()),
            state: watch::Sender::new(LinkState::Waiting),
            proven,
            links: Mutex::new(links),
            file,
        };
        Ok(Self {
            shared: Arc::new(shared),
        })
    }

    /// Subscribes to the state of the link.
    #[must_use]
    pub fn follow(&self) -> watch::Receiver<LinkState> {
        self.shared.state.subscribe()
    }

    /// Runs the edge for its mail server (home). All ports are closed when the future is dropped.
    ///
    /// # Errors
    /// When the actors crash too often, as they do if the port of the link fails.
    pub async fn run(self) -> io::Result<Infallible> {
        let edge = self.start().await?;
        Err(edge.failed().await)
    }

    /// Starts the actors that relay connections for the mail server (home).
    ///
    /// # Errors
    /// When the actors crash too often at their start.
    pub async fn start(self) -> io::Result<StartedEdge> {
        let ports = PortCloser(Arc::clone(&self.shared));

        let (link, link_address) = permanent::<LinkActor>("link", Arc::clone(&self.shared));
        let acceptor = permanent::<Acceptor>("acceptor", (Arc::clone(&self.shared), link_address));
        let root = Supervisor::root(Strategy::OneForOne)
            .intensity(MAX_RESTARTS, RESTART_PERIOD)
            .child(link)
            .child(acceptor);

        let started = supervision::start(root, Settings::default()).await;
        Ok(StartedEdge {
            tree: started.map_err(io::Error::other)?,
            _ports: ports,
        })
    }
}

impl StartedEdge {
    /// The supervision tree of the edge.
    #[must_use]
    pub const fn tree(&self) -> &Running {
        &self.tree
    }

    /// Waits until the edge cannot continue, and returns the reason.
    pub async fn failed(&self) -> io::Error {
        match self.tree.ended().await {
            Err(collapsed) => io::Error::other(format!("the supervision tree has failed: {collapsed}")),
            Ok(()) => io::Error::other("the supervision tree has ended"),
        }
    }

    /// Closes all connections and ports. Unlike a drop, this does not count as a crash.
    ///
    /// # Errors
    /// When the edge has failed, or an actor does not end.
    pub async fn stop(self) -> io::Result<()> {
        let drained = self.tree.drain(Instant::now() + STOP_LIMIT).await;
        drained.map_err(io::Error::other)
    }
}

impl Drop for StartedEdge {
    fn drop(&mut self) {
        // The root always exists, and killing it has no effect once it has ended.
        let _ = self.tree.kill("/");
    }
}

/// Closes all ports at once when it is dropped. The actors, which share the sockets, end only a moment later.
struct PortCloser(Arc<Shared>);

impl Drop for PortCloser {
    fn drop(&mut self) {
        self.0.link_port.close();
        self.0.ports.close_unless(|_| false);
    }
}
