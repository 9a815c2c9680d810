//! Dials other nodes, and decides which are admitted.
//!
//! A node is admitted if the authority has signed its certificate, and it is not known to be removed. It need not be known as a
//! member: a node that was away must be able to follow a leader that has joined meanwhile. After TLS, the client sends the address
//! of its own port, and the server answers whether it is admitted.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io::{self, ErrorKind},
    net::SocketAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use message::id::NodeId;
use parking_lot::Mutex;
use runtime::clock::Clock;
use tokio::{sync::SetOnce, time::timeout};

use crate::{
    certificates::{ANY_NODE, NodeIdentity, name_of, node_of},
    stream::{Closer, HANDSHAKE_LIMIT, MAX_SMALL_FRAME, PeerStream, Purpose, closed},
    tls::{NodeTls, joining_client},
};

/// The most connections to and from one node. A further connection closes the oldest.
const MAX_CONNECTIONS: usize = 256;

/// The time to answer a request to join.
pub(crate) const JOIN_LIMIT: Duration = Duration::from_secs(30);

const ADMITTED: &[u8] = b"admitted";
const REMOVED: &[u8] = b"removed";

/// This node's side of all connections.
pub(crate) struct LocalEndpoint {
    pub(crate) node: NodeId,
    pub(crate) clock: Clock,
    pub(crate) tls: ArcSwap<NodeTls>,
    /// Set when another node says that this one was removed.
    pub(crate) removed: SetOnce<()>,
    address: SocketAddr,
    known: Mutex<KnownNodes>,
}

#[derive(Default)]
struct KnownNodes {
    addresses: BTreeMap<NodeId, SocketAddr>,
    removed: BTreeSet<NodeId>,
    connections: BTreeMap<NodeId, VecDeque<Weak<Closer>>>,
    is_closed: bool,
}

impl LocalEndpoint {
    pub(crate) fn new(identity: &NodeIdentity, address: SocketAddr, clock: Clock) -> io::Result<Self> {
        Ok(Self {
            node: identity.node()?,
            clock,
            tls: ArcSwap::from_pointee(NodeTls::new(identity, clock)?),
            removed: SetOnce::new(),
            address,
            known: Mutex::default(),
        })
    }

    pub(crate) fn set_members(&self, members: BTreeMap<NodeId, SocketAddr>, removed: BTreeSet<NodeId>) {
        let mut known = self.known.lock();
        known.addresses.extend(members);
        known
            .addresses
            .retain(|node, _| *node != self.node && !removed.contains(node));
        close_all(
            removed
                .iter()
                .filter_map(|node| known.connections.remove(node))
                .flatten(),
        );
        known.removed = removed;
    }

    pub(crate) fn addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.known.lock().addresses.clone()
    }

    pub(crate) fn close(&self) {
        let mut known = self.known.lock();
        known.is_closed = true;
        close_all(std::mem::take(&mut known.connections).into_values().flatten());
    }

    pub(crate) async fn dial(&self, to: NodeId, purpose: Purpose) -> io::Result<PeerStream> {
        let address = self.known.lock().addresses.get(&to).copied();
        let address = address.ok_or_else(|| not_a_member(to))?;
        let config = self.tls.load().client.clone();
        let greet = async {
            let mut stream = PeerStream::connect(address, &name_of(to), config, purpose).await?;
            stream.send(self.address.to_string().as_bytes()).await?;
            let answer = stream.receive(MAX_SMALL_FRAME).await?;
            self.register(to, address, &stream)?;
            match &*answer {
                ADMITTED => Ok(stream),
                REMOVED => {
                    let _ = self.removed.set(());
                    Err(not_a_member(self.node))
                }
                _ => Err(io::Error::other("the answer to the greeting is malformed")),
            }
        };
        timeout(HANDSHAKE_LIMIT, Box::pin(greet)).await?
    }

    /// Answers the greeting of a client, and returns the client's node number.
    pub(crate) async fn admit(&self, stream: &mut PeerStream, greeting: &[u8]) -> io::Result<NodeId> {
        let certificate = stream.tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let node = node_of(certificate.ok_or_else(|| io::Error::other("the client has no certificate"))?)?;
        if node == self.node {
            return Err(io::Error::other("the client has the number of this node"));
        }
        let address = String::from_utf8_lossy(greeting)
            .parse()
            .map_err(io::Error::other)?;
        let registered = self.register(node, address, stream);
        match &registered {
            Ok(()) => stream.send(ADMITTED).await?,
            Err(why) if why.kind() == ErrorKind::PermissionDenied => stream.send(REMOVED).await?,
            Err(_) => {}
        }
        registered.map(|()| node)
    }

    /// Checks and notes a connection under one lock, so that a removal cannot miss it.
    fn register(&self, node: NodeId, address: SocketAddr, stream: &PeerStream) -> io::Result<()> {
        let mut known = self.known.lock();
        if known.is_closed {
            return Err(closed());
        }
        if known.removed.contains(&node) {
            return Err(not_a_member(node));
        }
        known.addresses.entry(node).or_insert(address);
        let open = known.connections.entry(node).or_default();
        open.retain(|closer| closer.strong_count() > 0);
        if open.len() >= MAX_CONNECTIONS {
            close_all(open.pop_front());
        }
        open.push_back(Arc::downgrade(&stream.closer));
        Ok(())
    }
}

/// Asks a member to let this node join. The request is sent only if the authority with this fingerprint has signed the member's
/// certificate.
pub async fn join(address: SocketAddr, fingerprint: [u8; 32], request: Bytes) -> io::Result<Bytes> {
    let ask = async {
        let config = joining_client(fingerprint)?;
        let mut stream = PeerStream::connect(address, ANY_NODE, config, Purpose::Join).await?;
        stream.send(&request).await?;
        stream.receive(MAX_SMALL_FRAME).await
    };
    timeout(HANDSHAKE_LIMIT + JOIN_LIMIT, ask).await?
}

fn close_all(connections: impl IntoIterator<Item = Weak<Closer>>) {
    let open = connections.into_iter().filter_map(|closer| closer.upgrade());
    open.for_each(|closer| closer.close());
}

fn not_a_member(node: NodeId) -> io::Error {
    io::Error::new(
        ErrorKind::PermissionDenied,
        format!("node {node} is not a member of the cluster"),
    )
}
