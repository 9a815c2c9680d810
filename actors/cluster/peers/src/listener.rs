//! Accepts the connections of other nodes, and serves each in a task of its own.

use std::{
    collections::HashMap,
    io,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use consensus::MAX_MESSAGE_OCTETS;
use message::id::NodeId;
use supervision::{Essential, boxed};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, oneshot},
    time::{sleep, timeout},
};

use crate::{
    endpoint::{JOIN_LIMIT, LocalEndpoint},
    handlers::{Handlers, Job, RAFT, busy},
    network::NetworkTasks,
    remote,
    stream::{HANDSHAKE_LIMIT, MAX_SMALL_FRAME, PeerStream, Purpose},
};

/// The most connections whose clients have not yet proved that they are nodes of this cluster.
pub(crate) const MAX_UNAUTHENTICATED: usize = 128;

/// The most requests to join that are handled at the same time.
const MAX_JOINS: usize = 8;

/// The pause after `accept` has failed, as it does without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts connections from other nodes. Dropping the future closes all of them.
pub(crate) async fn listen(socket: TcpListener, endpoint: Arc<LocalEndpoint>, handlers: Handlers) {
    let _essential = Essential::new("the listener for other nodes");

    let joins = Arc::new(Semaphore::new(MAX_JOINS));
    let server = Arc::new(PortServer {
        endpoint,
        handlers,
        joins,
    });
    let mut tasks = NetworkTasks::new();
    let mut unauthenticated = Unauthenticated::default();

    loop {
        let (socket, client) = match socket.accept().await {
            Ok(accepted) => accepted,
            Err(why) => {
                tracing::warn!(target: "angarium::cluster", %why, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        while tasks.try_join_next().is_some() {}
        let (server, evicted) = (Arc::clone(&server), unauthenticated.add(client.ip()));
        tasks.spawn(boxed(async move {
            if let Err(why) = server.serve(socket, client, evicted).await {
                tracing::debug!(target: "angarium::cluster", %client, %why, "connection closed");
            }
        }));
    }
}

/// Connections that are not authenticated, from the oldest to the newest. A new one is never refused, because idle connections
/// could then lock the members out. Instead it evicts the oldest connection of the IP address that has the most.
#[derive(Default)]
struct Unauthenticated(Vec<(IpAddr, oneshot::Sender<()>)>);

impl Unauthenticated {
    /// Registers a connection, which counts until the returned receiver is dropped. If the receiver completes, the connection was
    /// evicted and must be closed.
    fn add(&mut self, client: IpAddr) -> oneshot::Receiver<()> {
        self.0.retain(|(_, sender)| !sender.is_closed());
        if self.0.len() >= MAX_UNAUTHENTICATED {
            let mut counts = HashMap::<IpAddr, usize>::new();
            for (source, _) in &self.0 {
                *counts.entry(*source).or_default() += 1;
            }
            let most = counts.values().max();
            if let Some(oldest) = self.0.iter().position(|(source, _)| counts.get(source) == most) {
                self.0.remove(oldest);
            }
        }
        let source = match client.to_canonical() {
            // One host may have all addresses of a /64.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address => address,
        };
        let (sender, receiver) = oneshot::channel();
        self.0.push((source, sender));
        receiver
    }
}

struct PortServer {
    endpoint: Arc<LocalEndpoint>,
    handlers: Handlers,
    joins: Arc<Semaphore>,
}

impl PortServer {
    async fn serve(
        &self,
        socket: TcpStream,
        client: SocketAddr,
        evicted: oneshot::Receiver<()>,
    ) -> io::Result<()> {
        let admitted = tokio::select! {
            admitted = self.authenticate(socket, client) => admitted?,
            _ = evicted => return Err(io::Error::other("too many connections are not authenticated")),
        };
        match admitted {
            Some((from, Purpose::Raft, stream)) => self.answer_raft(from, stream).await,
            Some((_, Purpose::Heartbeat, stream)) => self.answer_heartbeats(stream).await,
            Some((from, Purpose::Actors, stream)) => remote::serve(from, stream, self.handlers.clone()).await,
            Some((from, Purpose::Snapshot, mut stream)) => match self.handlers.get(|it| &it.snapshot) {
                Ok(handler) => handler(from, stream).await,
                Err(why) => stream.send_answer(Err(why)).await,
            },
            Some((_, Purpose::Join, _)) | None => Ok(()),
        }
    }

    /// Admits a node, or answers a request to join and returns nothing.
    async fn authenticate(
        &self,
        socket: TcpStream,
        client: SocketAddr,
    ) -> io::Result<Option<(NodeId, Purpose, PeerStream)>> {
        let config = Arc::clone(&self.endpoint.tls.load().server);
        let handshake = async {
            let (mut stream, purpose) = PeerStream::accept(socket, config).await?;
            io::Result::Ok((stream.receive(MAX_SMALL_FRAME).await?, stream, purpose))
        };
        let (first, mut stream, purpose) = timeout(HANDSHAKE_LIMIT, handshake).await??;
        if purpose == Purpose::Join {
            let answer = self.join(client, first).await;
            timeout(HANDSHAKE_LIMIT, stream.send_answer(answer)).await??;
            return Ok(None);
        }
        let from = self.endpoint.admit(&mut stream, &first).await?;
        Ok(Some((from, purpose, stream)))
    }

    async fn join(&self, client: SocketAddr, request: Bytes) -> io::Result<Bytes> {
        let permit = Arc::clone(&self.joins).try_acquire_owned().map_err(|_| busy())?;
        let handler = self.handlers.get(|it| &it.join)?;
        let work = async move { handler(client, request).await };
        Job::submit(&self.handlers.get(|it| &it.acceptor)?, permit, JOIN_LIMIT, work).await
    }

    async fn answer_raft(&self, from: NodeId, mut stream: PeerStream) -> io::Result<()> {
        loop {
            let request = stream.receive(MAX_MESSAGE_OCTETS).await?;
            let handle = async { self.handlers.service(RAFT)?(from, request).await };
            tokio::select! {
                biased;
                answer = handle => stream.send_answer(answer).await?,
                () = stream.interrupted() => return Ok(()),
            }
        }
    }

    /// Answers heartbeats on a stream. Each answer has this node's time in milliseconds (eight bytes), followed by its report.
    async fn answer_heartbeats(&self, mut stream: PeerStream) -> io::Result<()> {
        loop {
            stream.receive(MAX_SMALL_FRAME).await?;
            let now = self.endpoint.clock.timestamp().as_millis().to_be_bytes();
            let report = self.handlers.get(|it| &it.report);
            let answer = report.map(|report| [now.as_slice(), &report()].concat().into());
            stream.send_answer(answer).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn a_flood_evicts_only_its_own_connections() {
        let mut connections = Unauthenticated::default();
        let mut member = connections.add([192, 0, 2, 1].into());
        let add = |host| connections.add([0x2001, 0xdb8, 0, 0, 0, 0, 0, host].into());
        let mut flood: Vec<_> = (0..1000_u16).map(add).collect();
        assert_eq!(connections.0.len(), MAX_UNAUTHENTICATED);
        assert_eq!(member.try_recv(), Err(TryRecvError::Empty));
        assert_eq!(flood[0].try_recv(), Err(TryRecvError::Closed));
        assert_eq!(flood[999].try_recv(), Err(TryRecvError::Empty));
    }
}
