//! What the rest of the server knows of a cluster. Writes need none of it: the store forwards them to the leader.

mod leader;
mod locks;
mod services;

use std::{io, pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use message::id::NodeId;
use operations::Problem;
use store::space::Space;
use tokio::{sync::watch, time::timeout};

pub use self::{leader::SendPermit, locks::NamedLock};
use crate::node::Node;

/// How long a read index may take. That is enough for an election.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(5);

/// An answer that depends on other nodes.
pub type RemoteAnswer<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

/// Answers the requests that nodes send to a service.
pub type RemoteService = Arc<dyn Fn(NodeId, Bytes) -> RemoteAnswer<Bytes> + Send + Sync>;

/// The state of this node in its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeState {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The term, while this node runs the queues and the other work that only one node may do. Cleared before a handover.
    pub leading: Option<u64>,
    /// Why this node takes no new sessions.
    pub unready: Option<String>,
    /// Whether fewer than a majority of the voters have space for new mail.
    pub is_space_low: bool,
    /// All members with their names, including this node.
    pub members: Vec<(NodeId, String)>,
}

/// The cluster of this node.
pub trait Cluster: Send + Sync {
    /// The number of this node.
    fn number(&self) -> NodeId;

    /// The state of this node, and its changes.
    fn state(&self) -> watch::Receiver<NodeState>;

    /// Whether a majority has confirmed this node as the leader so recently that no other can have been elected.
    fn has_lease(&self) -> bool;

    /// Waits until the local store has everything that was committed before the call (a read index).
    fn catch_up(&self) -> RemoteAnswer<()>;

    /// Sends a request to a service of a node, which may be this one. Request and answer may be lost.
    fn call(&self, to: NodeId, service: &'static str, request: Bytes, limit: Duration)
    -> RemoteAnswer<Bytes>;

    /// Offers a service to all nodes, or replaces the one of this name.
    fn serve(&self, service: &'static str, handler: RemoteService);
}

impl Node {
    /// Its number in the cluster; 0 for a node alone.
    pub fn number(&self) -> NodeId {
        self.cluster
            .as_ref()
            .map_or(NodeId::new(0), |cluster| cluster.number())
    }

    /// Reads its state in the cluster; `None` for a node alone.
    pub fn cluster_state<T>(&self, read: impl FnOnce(&NodeState) -> T) -> Option<T> {
        Some(read(&self.cluster.as_ref()?.state().borrow()))
    }

    /// The other members of the cluster.
    pub fn others(&self) -> Vec<NodeId> {
        let members =
            self.cluster_state(|state| Vec::from_iter(state.members.iter().map(|(number, _)| *number)));
        members
            .into_iter()
            .flatten()
            .filter(|number| *number != self.number())
            .collect()
    }

    /// Why it takes no new sessions.
    pub fn unready(&self) -> Option<String> {
        self.cluster_state(|state| state.unready.clone())?
    }

    /// Whether there is room for a new message of this size, here and on a majority of the cluster.
    pub fn space(&self, octets: u64) -> Space {
        match self.cluster_state(|state| state.is_space_low) {
            Some(true) => Space::Low,
            _ => self.store.space(octets),
        }
    }

    /// Waits until the store has everything that any node has acknowledged so far.
    ///
    /// # Errors
    /// When there is no leader, or this node is far behind.
    pub async fn catch_up(&self) -> Result<(), Problem> {
        let Some(cluster) = &self.cluster else {
            return Ok(());
        };
        // Boxed, so that it does not enlarge the futures of a node alone.
        let caught_up = Box::pin(timeout(CATCH_UP_LIMIT, cluster.catch_up())).await;
        caught_up
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|why| Problem::unavailable(format!("this node cannot catch up with the cluster: {why}")))
    }
}
