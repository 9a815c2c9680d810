//! What the tasks of one node share, and what follows from it: who leads, and whether this node is up to date.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    sync::Arc,
    time::Duration,
};

use message::{id::NodeId, time::Timestamp};
use openraft::{Instant as _, RaftMetrics, ReadPolicy, async_runtime::WatchReceiver as _};
use parking_lot::Mutex;
use store::replica::TaskList;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};

use crate::{
    encoding::{Ballot, BatchOrigin, Types},
    network::Network,
    state_machine::ReplicatedStore,
};

/// How long writes and reads wait for an election, and how far a node may be behind while it takes sessions.
pub(crate) const GRACE: Duration = Duration::from_secs(5);

/// The polling interval for conditions that change with time alone.
pub(crate) const TICK: Duration = Duration::from_millis(50);

/// The settings of Raft.
#[derive(Clone)]
pub struct RaftSettings {
    /// How often the leader contacts idle followers.
    pub heartbeat: Duration,
    /// The shortest election timeout; the longest is a third more. The timeout begins when the leader's lease has ended. The lease
    /// is as long as the longest timeout.
    pub election: Duration,
    /// Bytes of the log that are kept for absent nodes.
    pub log_retention: u64,
    /// The clock, for commands of other nodes.
    pub now: Arc<dyn Fn() -> Timestamp + Send + Sync>,
}

/// The state of Raft on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftStatus {
    /// The current term.
    pub term: u64,
    /// The leader, if this node is in contact with it, or is the leader and in contact with a majority.
    pub leader: Option<NodeId>,
    /// Whether this node is that leader, and has applied all entries of earlier terms.
    pub is_leading: bool,
    /// The last index that the store has.
    pub applied: u64,
    /// The last index that the leader is known to have committed.
    pub committed: u64,
    /// Whether the store has everything that a leader had committed five seconds ago, and no command has taken that long.
    pub is_current: bool,
    /// The nodes that vote.
    pub voters: BTreeSet<NodeId>,
    /// The nodes that only receive the log.
    pub learners: BTreeSet<NodeId>,
    /// Whether a change of the voters is unfinished.
    pub is_joint: bool,
    /// On the leader: the last index that each node has confirmed.
    pub matched: BTreeMap<NodeId, u64>,
}

/// Why a node cannot continue.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RaftFailure {
    /// The node's store must be rebuilt from that of another node.
    #[error("{0}")]
    NeedsSnapshot(String),
    /// The process must end.
    #[error("{0}")]
    Fatal(String),
}

/// A batch of store commands that waits for the leader to evaluate and commit it in the given term.
pub(crate) struct Submitted {
    pub(crate) term: u64,
    pub(crate) origin: BatchOrigin,
    pub(crate) tasks: Arc<TaskList>,
}

/// The last message of a leader.
#[derive(Clone, Copy)]
pub(crate) struct Contact {
    pub(crate) leader: Ballot,
    pub(crate) committed: u64,
    pub(crate) at: Instant,
}

/// An offer of leadership to another node.
#[derive(Clone, Copy)]
pub(crate) struct Handover {
    pub(crate) term: u64,
    pub(crate) at: Instant,
}

pub(crate) struct Shared {
    pub(crate) raft: openraft::Raft<Types, Arc<ReplicatedStore>>,
    pub(crate) local: Arc<ReplicatedStore>,
    pub(crate) network: Network,
    pub(crate) settings: RaftSettings,
    /// The batches of store commands that wait for the leader's committer: at most one of each node, the oldest first.
    pub(crate) inbox: Mutex<VecDeque<Submitted>>,
    pub(crate) inbox_filled: Notify,
    pub(crate) contact: Mutex<Option<Contact>>,
    /// When this node last had a leader, or else when it started.
    pub(crate) led_at: Mutex<Instant>,
    /// The latest time such that the local store has applied everything that was committed by then.
    pub(crate) current_at: Mutex<Option<Instant>>,
    /// When the committer began to evaluate the current group of commands; `None` while it evaluates none.
    pub(crate) evaluating_since: Mutex<Option<Instant>>,
    /// The last handover that this node has begun.
    pub(crate) handover: Mutex<Option<Handover>>,
    /// Entries after this index are kept, whatever the retention.
    pub(crate) held_after: Mutex<Option<u64>>,
    pub(crate) failure: watch::Sender<Option<RaftFailure>>,
}

impl RaftSettings {
    /// How long followers refuse to vote after a message of their leader.
    pub(crate) fn lease(&self) -> Duration {
        self.election * 4 / 3
    }
}

impl Shared {
    pub(crate) fn metrics<T>(&self, read: impl FnOnce(&RaftMetrics<Types>) -> T) -> T {
        read(&self.raft.metrics().borrow_watched())
    }

    /// The leader with which this node is in contact, as its vote. See [`RaftStatus::leader`].
    pub(crate) fn leader(&self) -> Option<Ballot> {
        let lease = self.settings.lease();
        let term = self.metrics(|it| it.current_term).max(self.local.last().term);
        let contact = self.contact.lock().filter(|contact| contact.at.elapsed() < lease);
        let leader = self
            .confirmed_within(lease)
            .or(contact.map(|contact| contact.leader));
        leader.filter(|leader| leader.term >= term)
    }

    /// The vote for this node, if it leads and a majority has confirmed its leadership within `limit`.
    fn confirmed_within(&self, limit: Duration) -> Option<Ballot> {
        self.metrics(|it| {
            let is_confirmed = it.last_quorum_acked.is_some_and(|at| at.elapsed() < limit)
                || it.membership_config.voter_ids().eq([it.id]);
            (it.state.is_leader() && it.vote.committed && is_confirmed).then(|| it.vote.into())
        })
    }

    /// Whether this node holds the leader's lease. A quarter of the lease is the margin for clocks that run at different rates.
    pub(crate) fn has_lease(&self) -> bool {
        let vote = self.confirmed_within(self.settings.election);
        let handed_over = self.handover.lock().map(|it| it.term);
        vote.is_some_and(|vote| vote.term == self.local.last().term && Some(vote.term) != handed_over)
    }

    /// Waits for a leader; `None` once there has been none for [`GRACE`].
    pub(crate) async fn elected(&self) -> Option<Ballot> {
        loop {
            match self.leader() {
                None if self.led_at.lock().elapsed() < GRACE => self.changed().await,
                leader => return leader,
            }
        }
    }

    /// Waits until leader, term or members may have changed.
    pub(crate) async fn changed(&self) {
        let (mut server, mut applied) = (self.raft.server_metrics(), self.local.applied.subscribe());
        drop(server.borrow_and_update());
        let term = self.local.last().term;
        tokio::select! {
            Ok(()) = server.changed() => {}
            _ = applied.wait_for(|it| it.position.last.term != term) => {}
            () = sleep(TICK) => {}
        }
    }

    pub(crate) fn status(&self) -> RaftStatus {
        let (leader, last) = (self.leader(), self.local.last());
        let told = self.contact.lock().map_or(0, |contact| contact.committed);
        // A leader whose reads hang commits nothing, so it never appears to fall behind. Detect that stall separately.
        let is_stalled = self
            .evaluating_since
            .lock()
            .is_some_and(|at| at.elapsed() >= GRACE);
        let is_current = !is_stalled && self.current_at.lock().is_some_and(|at| at.elapsed() < GRACE);
        self.metrics(|it| {
            let members = it.membership_config.membership();
            let matched = it.replication.iter().flatten();
            RaftStatus {
                term: leader.map_or(it.current_term, |leader| leader.term),
                leader: leader.map(|leader| leader.node),
                is_leading: leader.is_some_and(|leader| (leader.node, leader.term) == (it.id, last.term)),
                applied: last.index,
                committed: it
                    .local_committed
                    .map_or(0, |id| id.index)
                    .max(told)
                    .max(last.index),
                is_current,
                voters: members.voter_ids().collect(),
                learners: members.non_write_voter_ids().collect(),
                is_joint: members.get_joint_config().len() > 1,
                matched: matched
                    .filter_map(|(node, id)| Some((*node, id.as_ref()?.index)))
                    .collect(),
            }
        })
    }

    /// On the leader: the commit index, after a majority has confirmed that it still leads.
    pub(crate) async fn read_index(&self) -> io::Result<u64> {
        let read = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        Ok(read.map_err(io::Error::other)?.read_log_id().index())
    }

    /// Gives a batch to the committer.
    pub(crate) fn submit(&self, batch: Submitted) -> io::Result<()> {
        // Before the first entry of the term is applied, the store may lack entries of earlier leaders.
        let is_leading = |it: Ballot| (it.node, it.term) == (self.local.node, batch.term);
        if !self.leader().is_some_and(is_leading) || self.local.last().term != batch.term {
            return Err(io::Error::other("not the leader of this term"));
        }
        let mut inbox = self.inbox.lock();
        match inbox
            .iter_mut()
            .find(|other| other.origin.node == batch.origin.node)
        {
            Some(other) => *other = batch,
            None => inbox.push_back(batch),
        }
        self.inbox_filled.notify_one();
        Ok(())
    }

    /// Reports that this node cannot continue. Only the first failure is kept.
    pub(crate) fn fail(&self, failure: RaftFailure) {
        self.failure.send_modify(|first| _ = first.get_or_insert(failure));
    }
}

impl ReplicatedStore {
    /// What an error of Raft means for this node.
    pub(crate) fn failure(&self, error: impl std::fmt::Display) -> RaftFailure {
        match self.storage.damage.get() {
            Some(damage) => RaftFailure::NeedsSnapshot(damage.clone()),
            None => RaftFailure::Fatal(format!("replication has failed: {error}")),
        }
    }
}
