//! The state of a node, whether it is alone or in a cluster.

use std::time::Duration;

use message::id::NodeId;
use operation_schema::Problem;
use store::space::Space;
use store::{
    engine::StoreError,
    key::{SYSTEM_TENANT, cluster::ROSTER},
    read::outbound::saved,
};
use tokio::time::timeout;

use super::Node;
use crate::cluster::NodeState;

/// The timeout for catching up with the leader (Raft's read index). It is long enough for an election.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(5);

/// Every version that can share a database has this format level.
const FIRST_LEVEL_WITH_SHARDS: u32 = 7;

/// Nodes that share databases report their format level from this level on. Below it, the level is derived from their store format.
const FIRST_REPORTED_LEVEL: u32 = 10;

impl Node {
    /// Whether all nodes know the commands and records of a format level. Blocks.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn has_format_level(&self, level: u32) -> Result<bool, StoreError> {
        if !self.store.is_replica() {
            return Ok(true);
        }
        if self.store.is_remote() {
            if level >= FIRST_REPORTED_LEVEL {
                let cluster = self.cluster.as_ref();
                return Ok(cluster.is_none_or(|cluster| cluster.lowest_format_level() >= level));
            }
            let has_older_nodes = self.cluster.as_ref().is_some_and(|it| it.has_older_nodes());
            return Ok(level <= FIRST_LEVEL_WITH_SHARDS || !has_older_nodes);
        }

        let roster = saved(&self.store.snapshot(), &ROSTER, SYSTEM_TENANT, "roster")?;
        Ok(roster.is_some_and(|it| it.format_level >= level))
    }

    /// This node's number in the cluster; 0 for a node alone.
    pub fn number(&self) -> NodeId {
        self.cluster
            .as_ref()
            .map_or(NodeId::new(0), |cluster| cluster.number())
    }

    /// Reads this node's state in the cluster; `None` for a node alone.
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

    /// Why this node takes no new sessions; `None` if it is ready.
    pub fn unready(&self) -> Option<String> {
        // The cause of the outage is left out, because unauthenticated clients see this text.
        if self.store.outage().is_some() {
            return Some("the database is unavailable".to_owned());
        }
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
        // Boxed, so that this future does not enlarge the caller's future on servers without a cluster.
        let caught_up = Box::pin(timeout(CATCH_UP_LIMIT, cluster.catch_up())).await;
        caught_up
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|why| Problem::unavailable(format!("this node cannot catch up with the cluster: {why}")))
    }
}
