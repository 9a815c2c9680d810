//! The mail server's side of the edges ("home"): their state, and outgoing connections through them.

pub(crate) mod keeper;
pub(crate) mod listeners;
pub(crate) mod operations;
mod peer;
pub(crate) mod records;
mod session;
pub(crate) mod status;

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Weak},
    time::Duration,
};

use connection::listener::acceptor::Entrance;
use net::Socket;
use parking_lot::Mutex;
use telemetry::EDGE_CONNECTIONS_OUTGOING;
use tokio::sync::watch;

use self::peer::Peer;
use crate::{
    SMTP_PORT,
    link::Opener,
    wire::{self, Answer, Request, plain, within},
};

/// The timeout for connecting to a mail server through an edge. It is a little longer than the edge's own timeout.
const CONNECT_TIME: Duration = Duration::from_secs(25);

/// The edges of a running server: rented servers that lend it their public addresses. Clones share them.
#[derive(Clone, Default)]
pub struct Edges {
    shared: Arc<Shared>,
    /// If set, [`Self::dial`] uses only the edge (relay server) with this address.
    only: Option<IpAddr>,
}

#[derive(Default)]
struct Shared {
    peers: watch::Sender<BTreeMap<IpAddr, Arc<Peer>>>,
    reading: Mutex<Reading>,
    /// The handles that start sessions for an edge's clients, by listener name. The listeners own these handles.
    entrances: Mutex<BTreeMap<String, Weak<Entrance>>>,
    connected: watch::Sender<()>,
    /// Held while an edge is added or removed.
    changing: tokio::sync::Mutex<()>,
}

/// Whether the records of the edges have been read.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Reading {
    /// No attempt has been made to read the records. This state is permanent in a cluster, which has no edges.
    #[default]
    NotTried,
    Failed,
    Done,
}

impl Edges {
    /// Registers the entrance through which clients of edges reach a listener. It stays registered while the caller keeps it.
    pub fn set_entrance(&self, listener: &str, entrance: &Arc<Entrance>) {
        let mut entrances = self.shared.entrances.lock();
        entrances.insert(listener.to_owned(), Arc::downgrade(entrance));
    }

    /// A channel that signals whenever waiting mail may have a new route, as when a link to an edge has come up. A link that is
    /// already up counts, too.
    #[must_use]
    pub fn follow_links(&self) -> watch::Receiver<()> {
        let mut links = self.shared.connected.subscribe();
        if self.peers().iter().any(|peer| peer.opener().is_some()) {
            links.mark_changed();
        }
        links
    }

    /// The address of each edge that has joined, with a handle that dials only through that edge. This lets callers try a spare edge,
    /// which the usual order would never reach.
    #[must_use]
    pub fn one_by_one(&self) -> Vec<(IpAddr, Self)> {
        let mut ways = Vec::new();
        for peer in self.peers().iter().filter(|peer| peer.has_joined()) {
            let way = Self {
                shared: Arc::clone(&self.shared),
                only: Some(peer.name()),
            };
            ways.push((peer.name(), way));
        }
        ways
    }

    /// Connects to a mail server. Once an edge was added, port 25 of public addresses is reached only through an edge, unless
    /// `sources` names an address of this machine.
    ///
    /// # Errors
    /// Fails if the mail server cannot be reached, or if an edge is needed and none is connected.
    pub async fn dial(&self, to: SocketAddr, sources: &[IpAddr]) -> io::Result<Socket> {
        if to.port() != SMTP_PORT || !net::is_public(to.ip()) || !sources.is_empty() {
            return net::dial(to, sources).await;
        }
        if *self.shared.reading.lock() == Reading::Failed {
            return Err(io::Error::other("the edges cannot be read from the store"));
        }

        let mut peers = self.peers();
        if peers.is_empty() {
            return net::dial(to, sources).await;
        }
        peers.retain(|peer| self.only.is_none_or(|only| only == peer.name()));

        // Edges are always tried in the same order, because servers that greylist want each attempt from the same address.
        let mut failures = Vec::new();
        let mut passed_over = Vec::<Arc<Peer>>::new();
        for peer in peers {
            let name = peer.name();
            let Some(opener) = peer.opener() else {
                failures.push(format!("the edge {name} is not connected"));
                continue;
            };
            match within(CONNECT_TIME, connect_through(&opener, to)).await {
                Ok(socket) => {
                    peer.state.lock().cannot_reach = None;
                    // Blame the skipped edges only for IPv4 destinations, because not every edge has IPv6.
                    for other in passed_over.iter().filter(|_| to.is_ipv4()) {
                        other.state.lock().cannot_reach = Some(to.ip());
                    }
                    return Ok(socket);
                }
                Err(error) => failures.push(format!("from the edge {name}: {error}")),
            }
            // If the link to the edge has just ended, the failure does not show that the edge cannot reach port 25.
            if peer.opener().is_some() {
                passed_over.push(peer);
            }
        }
        Err(io::Error::other(failures.join("; ")))
    }

    /// All edges, in the order of their addresses.
    fn peers(&self) -> Vec<Arc<Peer>> {
        self.shared.peers.borrow().values().cloned().collect()
    }

    fn peer(&self, address: IpAddr) -> Option<Arc<Peer>> {
        self.shared.peers.borrow().get(&address).cloned()
    }

    /// Replaces or removes an edge. The link of the old one ends at once.
    fn set_peer(&self, address: IpAddr, peer: Option<Peer>) {
        self.shared.peers.send_modify(|peers| {
            if let Some(old) = peers.remove(&address) {
                old.remove();
            }
            if let Some(peer) = peer {
                peers.insert(address, Arc::new(peer));
            }
        });
    }

    fn entrance(&self, listener: &str) -> Option<Arc<Entrance>> {
        self.shared.entrances.lock().get(listener)?.upgrade()
    }
}

async fn connect_through(opener: &Opener, to: SocketAddr) -> io::Result<Socket> {
    let mut stream = opener.open().await?;
    wire::send(&mut stream, &Request::Connect(to)).await?;
    let answer: Answer = wire::receive(&mut stream).await?;
    answer.map_err(|error| io::Error::other(plain(&error)))?;

    EDGE_CONNECTIONS_OUTGOING.count(1);
    Ok(Box::new(stream))
}
