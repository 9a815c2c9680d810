//! The handle through which a node reaches the others, and answers them.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use consensus::{Lane, MAX_MESSAGE_OCTETS, Transport};
use futures_util::future::join_all;
use message::id::NodeId;
use parking_lot::Mutex;
use runtime::{
    clock::Clock,
    cluster::{RemoteAnswer, RemoteService},
};
use supervision::boxed;
use tokio::{
    net::TcpListener,
    time::{Instant, timeout},
};

use crate::{
    certificates::NodeIdentity,
    endpoint::LocalEndpoint,
    handlers::{HandlerTable, Handlers, RAFT},
    heartbeat::heartbeat,
    listener,
    pool::StreamPool,
    remote::RemoteClient,
    stream::{PeerStream, Purpose, SILENCE_LIMIT},
    tls::NodeTls,
};

/// The longest time for a forwarded proposal. Its caller usually has a shorter deadline.
const PROPOSAL_LIMIT: Duration = Duration::from_secs(30);

/// Tasks that no actor owns. If one of them panics, the panic hook lists the crash, and the others continue.
#[expect(
    clippy::disallowed_types,
    reason = "Raft needs the network while the supervision tree starts, drains or restarts"
)]
pub(crate) type NetworkTasks = tokio::task::JoinSet<()>;

/// The answer of a node to a heartbeat.
#[derive(Clone, Debug)]
pub struct PeerReport {
    /// What the node says about itself; see [`PeerNetwork::on_heartbeat`].
    pub report: Bytes,
    /// How far the other node's clock is ahead of this node's. The error is at most half of the round trip.
    pub clock_offset_millis: i64,
    /// How long the answer took.
    pub round_trip: Duration,
    /// When the answer arrived.
    pub at: Instant,
}

/// The connections to one node. Each kind of traffic has its own, so that large messages do not delay small ones.
pub(crate) struct Link {
    entries: Arc<StreamPool>,
    control: Arc<StreamPool>,
    pub(crate) heartbeats: Arc<StreamPool>,
    pub(crate) proposals: RemoteClient,
    pub(crate) services: RemoteClient,
    pub(crate) heard: Mutex<Option<PeerReport>>,
}

/// The connections of this node to all others. Copies share everything.
#[derive(Clone)]
pub struct PeerNetwork {
    pub(crate) endpoint: Arc<LocalEndpoint>,
    pub(crate) handlers: Handlers,
    links: Arc<Mutex<BTreeMap<NodeId, Arc<Link>>>>,
    listeners: Arc<Mutex<NetworkTasks>>,
}

impl PeerNetwork {
    /// A network that can dial, but does not listen yet. Other nodes reach this one at `address`.
    pub fn new(identity: &NodeIdentity, address: SocketAddr, clock: Clock) -> io::Result<Self> {
        Ok(Self {
            endpoint: Arc::new(LocalEndpoint::new(identity, address, clock)?),
            handlers: Handlers::default(),
            links: Arc::default(),
            listeners: Arc::default(),
        })
    }

    /// Accepts connections until the network is closed.
    pub fn listen(&self, socket: TcpListener) {
        let listen = listener::listen(socket, Arc::clone(&self.endpoint), self.handlers.clone());
        self.listeners.lock().spawn(boxed(listen));
    }

    /// Closes the port and all connections, and drops the handlers.
    pub fn close(&self) {
        self.listeners.lock().abort_all();
        self.endpoint.close();
        self.links.lock().clear();
        *self.handlers.0.lock() = HandlerTable::default();
    }

    /// Uses a renewed certificate for new connections.
    pub fn set_identity(&self, identity: &NodeIdentity) -> io::Result<()> {
        let tls = NodeTls::new(identity, self.endpoint.clock)?;
        self.endpoint.tls.store(Arc::new(tls));
        Ok(())
    }

    /// Sets the addresses of the members. Removed nodes are disconnected and refused.
    pub fn set_members(&self, members: BTreeMap<NodeId, SocketAddr>, removed: BTreeSet<NodeId>) {
        self.links.lock().retain(|node, _| !removed.contains(node));
        self.endpoint.set_members(members, removed);
    }

    /// The addresses of the other members, and of admitted nodes that this one does not know as members yet.
    pub fn addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        self.endpoint.addresses()
    }

    /// Waits until another node says that this one was removed.
    pub async fn removed(&self) {
        self.endpoint.removed.wait().await;
    }

    /// The latest answer of a node to a heartbeat, unless it is unreachable.
    pub fn heard(&self, node: NodeId) -> Option<PeerReport> {
        let heard = self.links.lock().get(&node)?.heard.lock().clone();
        heard.filter(|heard| heard.at.elapsed() < SILENCE_LIMIT)
    }

    /// Sends a heartbeat now to each node that is not known to be unreachable. Returns those that answer.
    pub async fn ask_for_reports(&self) -> BTreeSet<NodeId> {
        let mut asked = Vec::new();
        for node in self.addresses().into_keys() {
            asked.push(async move {
                self.heard(node)?;
                let link = self.link(node);
                let report = heartbeat(&link.heartbeats, self.endpoint.clock).await.ok()?;
                *link.heard.lock() = Some(report);
                Some(node)
            });
        }
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Sets the handler for Raft's requests on all lanes.
    pub fn on_raft(&self, handler: RemoteService) {
        self.serve(RAFT, handler);
    }

    /// Sets the handler for requests to [`join`](crate::join). Anybody can send these.
    pub fn on_join(
        &self,
        handler: impl Fn(SocketAddr, Bytes) -> RemoteAnswer<Bytes> + Send + Sync + 'static,
    ) {
        self.handlers.0.lock().join = Some(Arc::new(handler));
    }

    /// Sets the handler that serves the other end of [`Self::open_snapshot`].
    pub fn on_snapshot(
        &self,
        handler: impl Fn(NodeId, PeerStream) -> RemoteAnswer<()> + Send + Sync + 'static,
    ) {
        self.handlers.0.lock().snapshot = Some(Arc::new(handler));
    }

    /// Sets the function that makes this node's report for each heartbeat. The report must be below 64 KiB, and the function must
    /// not block.
    pub fn on_heartbeat(&self, report: impl Fn() -> Bytes + Send + Sync + 'static) {
        self.handlers.0.lock().report = Some(Arc::new(report));
    }

    /// Offers a service, or replaces the one of this name. A request is cancelled at its caller's time limit.
    pub fn serve(&self, service: &'static str, handler: RemoteService) {
        self.handlers.0.lock().services.insert(service, handler);
    }

    /// Calls a service of a node, which may be this one. After an error, the request may have been handled or not.
    pub fn call_service(
        &self,
        to: NodeId,
        service: &'static str,
        request: Bytes,
        limit: Duration,
    ) -> RemoteAnswer<Bytes> {
        if to == self.endpoint.node {
            let handler = self.handlers.service(service);
            return Box::pin(async move { timeout(limit, handler?(to, request)).await? });
        }
        let link = self.link(to);
        Box::pin(async move { link.services.call(service, request, limit).await })
    }

    /// Opens a stream for a snapshot. Its users set the deadlines.
    pub async fn open_snapshot(&self, to: NodeId) -> io::Result<PeerStream> {
        self.endpoint.dial(to, Purpose::Snapshot).await
    }

    pub(crate) fn link(&self, to: NodeId) -> Arc<Link> {
        let new = || Link {
            entries: StreamPool::new(&self.endpoint, to, Purpose::Raft),
            control: StreamPool::new(&self.endpoint, to, Purpose::Raft),
            heartbeats: StreamPool::new(&self.endpoint, to, Purpose::Heartbeat),
            proposals: RemoteClient::new(&self.endpoint, to),
            services: RemoteClient::new(&self.endpoint, to),
            heard: Mutex::default(),
        };
        Arc::clone(self.links.lock().entry(to).or_insert_with(|| Arc::new(new())))
    }
}

impl Transport for PeerNetwork {
    fn call(&self, to: NodeId, lane: Lane, request: Bytes) -> RemoteAnswer<Bytes> {
        let link = self.link(to);
        Box::pin(async move {
            match lane {
                Lane::Entries => link.entries.call(&request, MAX_MESSAGE_OCTETS).await,
                Lane::Control => link.control.call(&request, MAX_MESSAGE_OCTETS).await,
                Lane::Proposals => link.proposals.call(RAFT, request, PROPOSAL_LIMIT).await,
            }
        })
    }
}
