//! What the rest of the server knows of a cluster. Writes need none of it: the store forwards them to the leader.

use std::{io, pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use message::id::NodeId;
use tokio::sync::watch;

use crate::share::WorkShare;

/// The newest format of records, forwarded commands and log entries that this build supports. A build that adds one raises this
/// level, and uses the new format only when [all nodes know it](crate::node::Node::has_format_level).
pub const FORMAT_LEVEL: u32 = 14;

/// An answer that depends on other nodes.
pub type RemoteAnswer<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

/// Answers the requests that nodes send to a service.
pub type RemoteService = Arc<dyn Fn(NodeId, Bytes) -> RemoteAnswer<Bytes> + Send + Sync>;

/// The state of this node in its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeState {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The election term, while this node runs the queues and the other work that only one node may do. Cleared before a handover.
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

    /// Subscribes to the partitions of the mail that this node delivers and moves to the bucket. `None` if the leader does all of that
    /// work.
    fn shares(&self) -> Option<watch::Receiver<WorkShare>> {
        None
    }

    /// Whether any node runs a version with an earlier store format. Only for nodes that share databases.
    fn has_older_nodes(&self) -> bool {
        false
    }

    /// The lowest [`FORMAT_LEVEL`] that any node reports. Only for nodes that share databases. Versions before level 10 report 0.
    fn lowest_format_level(&self) -> u32 {
        FORMAT_LEVEL
    }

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
