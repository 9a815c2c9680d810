//! The functions that answer other nodes, and the actors in which they run.

use std::{collections::BTreeMap, io, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use message::id::NodeId;
use parking_lot::Mutex;
use runtime::cluster::{RemoteAnswer, RemoteService};
use supervision::{Address, CallError, Reply};
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{Instant, timeout_at},
};

use crate::stream::PeerStream;

/// The service of Raft, which is the only one that does not run in the gateway.
pub(crate) const RAFT: &str = "raft";

type JoinHandler = Arc<dyn Fn(SocketAddr, Bytes) -> RemoteAnswer<Bytes> + Send + Sync>;
type SnapshotHandler = Arc<dyn Fn(NodeId, PeerStream) -> RemoteAnswer<()> + Send + Sync>;

#[derive(Default)]
pub(crate) struct HandlerTable {
    pub(crate) services: BTreeMap<&'static str, RemoteService>,
    pub(crate) join: Option<JoinHandler>,
    pub(crate) snapshot: Option<SnapshotHandler>,
    pub(crate) report: Option<Arc<dyn Fn() -> Bytes + Send + Sync>>,
    pub(crate) acceptor: Option<Address<Job>>,
    pub(crate) gateway: Option<Address<Job>>,
}

/// The functions that answer the requests of other nodes. Clones share the table.
#[derive(Clone, Default)]
pub(crate) struct Handlers(pub(crate) Arc<Mutex<HandlerTable>>);

impl Handlers {
    pub(crate) fn get<T: Clone>(&self, entry: impl FnOnce(&HandlerTable) -> &Option<T>) -> io::Result<T> {
        entry(&self.0.lock()).clone().ok_or_else(unavailable)
    }

    pub(crate) fn service(&self, name: &str) -> io::Result<RemoteService> {
        let service = self.0.lock().services.get(name).cloned();
        service.ok_or_else(|| io::Error::other(format!("the node does not offer the service {name}")))
    }
}

/// A request that a supervised actor answers. Its permit bounds the actor's mailbox and tasks.
pub(crate) struct Job {
    work: RemoteAnswer<Bytes>,
    deadline: Instant,
    permit: OwnedSemaphorePermit,
    reply: Reply<io::Result<Bytes>>,
}

impl Job {
    /// Gives work to an actor, and waits for its result.
    pub(crate) async fn submit(
        actor: &Address<Self>,
        permit: OwnedSemaphorePermit,
        limit: Duration,
        work: impl Future<Output = io::Result<Bytes>> + Send + 'static,
    ) -> io::Result<Bytes> {
        let (work, deadline) = (Box::pin(work), Instant::now() + limit);
        let job = |reply| Self {
            work,
            deadline,
            permit,
            reply,
        };
        actor.call(limit, job).await.map_err(|why| match why {
            CallError::Unavailable => unavailable(),
            CallError::Unknown => io::Error::other("the node did not finish the request"),
        })?
    }

    /// Does the work, as long as the caller waits for it.
    pub(crate) async fn run(self) {
        if Instant::now() < self.deadline
            && let Ok(answer) = timeout_at(self.deadline, self.work).await
        {
            self.reply.send(answer);
        }
        drop(self.permit);
    }
}

fn unavailable() -> io::Error {
    io::Error::other("the node is starting or stopping")
}

pub(crate) fn busy() -> io::Error {
    io::Error::other("the node has too many requests in progress")
}
