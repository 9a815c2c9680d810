//! Which part of the mail a node delivers to mailboxes, and moves to the bucket.
//!
//! The keys of a message are in the partition of the node that has accepted it. Among nodes that share databases, each *worker* has
//! its own partition, and the leader has those without a worker. With replication the leader has all.
//!
//! A share is no lock. Nodes learn of a change at different times, so two can have the same partition, and the store's commands must
//! let only one of them take effect.

use std::{future::pending, sync::Arc};

use message::id::{Id, NodeId};
use store::key::Partition;
use tokio::sync::watch;

use crate::node::Node;

/// The partitions of the mail for which a node does the deliveries and the moves to the bucket, at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkShare {
    own: NodeId,
    is_leading: bool,
    /// The nodes that serve their own partitions of the mail, sorted by node number.
    workers: Arc<[NodeId]>,
}

impl WorkShare {
    /// Computes which partitions of the mail the node `own` serves. That node need not be one of the `workers`.
    #[must_use]
    pub fn new(own: NodeId, is_leading: bool, mut workers: Vec<NodeId>) -> Self {
        workers.sort_unstable();
        Self {
            own,
            is_leading,
            workers: workers.into(),
        }
    }

    /// The nodes that are alive and serve their own partitions, by number. Empty unless nodes share databases.
    #[must_use]
    pub fn workers(&self) -> &[NodeId] {
        &self.workers
    }

    /// The worker that serves a partition; `None` if that is left to the leader. Numbers that are equal modulo 256 have the same
    /// partition, and the lowest of them gets it.
    #[must_use]
    pub fn worker_of(&self, partition: Partition) -> Option<NodeId> {
        self.workers
            .iter()
            .copied()
            .find(|worker| Partition::of_node(*worker) == partition)
    }

    /// Whether this node serves a partition.
    #[must_use]
    pub fn has(&self, partition: Partition) -> bool {
        match self.worker_of(partition) {
            Some(worker) => worker == self.own,
            None => self.is_leading,
        }
    }

    /// Whether this node serves the message or blob with this id.
    #[must_use]
    pub fn has_id(&self, id: Id) -> bool {
        self.has(Partition::of_node(id.node()))
    }

    /// Whether this node serves no partition.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.is_leading && !self.has(Partition::of_node(self.own))
    }

    /// This node's part of a limit for all workers together. The part is at least one, so that no partition stands still.
    #[must_use]
    pub fn part_of(&self, limit: u32) -> u32 {
        let workers = self.workers.len().max(1) as u32;
        let rank = self.workers.partition_point(|worker| *worker < self.own) as u32;
        let gets_remainder = rank < limit % workers;
        (limit / workers + u32::from(gets_remainder)).max(1)
    }
}

impl Node {
    /// Subscribes to the partitions of the mail that this node serves; `None` unless the nodes divide the work.
    pub fn shares(&self) -> Option<watch::Receiver<WorkShare>> {
        self.cluster.as_ref()?.shares()
    }

    /// Whether nodes other than the leader also deliver a part of the mail.
    pub fn divides_work(&self) -> bool {
        self.shares().is_some()
    }

    /// The partitions that this node serves now.
    pub fn share(&self) -> WorkShare {
        if let Some(shares) = self.shares() {
            return shares.borrow().clone();
        }
        WorkShare {
            own: self.number(),
            is_leading: self.is_leading(),
            workers: Arc::default(),
        }
    }

    /// Waits until the partitions that this node serves differ from those in `known`.
    pub async fn share_changed(&self, known: &WorkShare) {
        let mut has_changed = false;
        if let Some(mut shares) = self.shares() {
            has_changed = shares.wait_for(|share| share != known).await.is_ok();
        } else if let Some(cluster) = &self.cluster {
            let mut states = cluster.state();
            has_changed = states
                .wait_for(|state| state.leading.is_some() != known.is_leading)
                .await
                .is_ok();
        }

        if !has_changed {
            pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: u16 = 2;

    fn share(own: u16, workers: &[u16]) -> WorkShare {
        let workers = workers.iter().copied().map(NodeId::new).collect();
        WorkShare::new(NodeId::new(own), own == LEADER, workers)
    }

    #[test]
    fn each_partition_has_one_node() {
        // Node 3 is no worker, node 9 is gone, and the numbers 1 and 257 collide.
        let workers = [257, 1, LEADER, 260];
        for (accepting, expected) in [
            (1, 1),
            (257, 1),
            (LEADER, LEADER),
            (3, LEADER),
            (9, LEADER),
            (4, 260),
        ] {
            let partition = Partition::of_node(NodeId::new(accepting));
            let mut serving = vec![1, LEADER, 3, 257, 260];
            serving.retain(|node| share(*node, &workers).has(partition));
            assert_eq!(serving, [expected], "the mail of node {accepting}");
        }

        let is_empty = [1, LEADER, 3, 257].map(|node| share(node, &workers).is_empty());
        assert_eq!(is_empty, [false, false, true, true]);
    }

    #[test]
    fn the_parts_of_a_limit_add_up_to_it() {
        let workers = [1, 2, 7];
        assert_eq!(workers.map(|node| share(node, &workers).part_of(8)), [3, 3, 2]);
        assert_eq!(workers.map(|node| share(node, &workers).part_of(1)), [1, 1, 1]);
        assert_eq!(share(LEADER, &[]).part_of(8), 8);
    }
}
