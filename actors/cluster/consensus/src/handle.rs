//! Starts Raft on a node, and is the handle to it. Raft belongs to the process, so that the crash of an actor never takes a voter
//! out of the cluster.

use std::{
    collections::{BTreeSet, VecDeque},
    io,
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::{FutureExt as _, future::BoxFuture};
use message::id::NodeId;
use openraft::{
    ChangeMembers, EmptyNode, Raft, SnapshotPolicy, async_runtime::WatchReceiver as _, raft::VoteRequest,
};
use parking_lot::Mutex;
use store::{store::Store, view::View};
use tokio::{
    sync::{Notify, oneshot, watch},
    time::{Instant, sleep, timeout},
};

use crate::{
    committer,
    encoding::{Ballot, Content, Encoded, Request, encode, log_id},
    log::{Log, LogPosition},
    log_storage::blocking,
    network::{Lane, Network, Transport},
    proposer, requests,
    shared::{GRACE, Handover, RaftFailure, RaftSettings, RaftStatus, Shared, TICK},
    state_machine::ReplicatedStore,
};

/// The store is synced (a checkpoint) after this time, or after this many bytes of entries. Only entries before the last checkpoint
/// are purged.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);
const CHECKPOINT_OCTETS: u64 = 64 << 20;

/// The delay before log entries are wiped from the disk, in which other nodes can still fetch them.
const WIPE_DELAY: Duration = Duration::from_secs(5);

/// After this many bytes of applied entries, the disk is told to start writing the store's changes.
const WRITEBACK_OCTETS: u64 = 1 << 20;

/// The timeout for committing a membership change, or a marker entry for comparing the stores. The entry can still be committed later.
const CHANGE_LIMIT: Duration = Duration::from_secs(30);

#[expect(
    clippy::disallowed_types,
    reason = "Raft must outlive every actor; the end of one of its tasks stops the node"
)]
type RaftTasks = tokio::task::JoinSet<()>;

/// Raft on one node. While it runs, all changes of the store go through the log. Copies share everything.
#[derive(Clone)]
pub struct Consensus {
    shared: Arc<Shared>,
    tasks: Arc<Mutex<RaftTasks>>,
    reads: Arc<ReadIndexes>,
}

/// Lets all readers that wait share one request to the leader.
#[derive(Default)]
struct ReadIndexes {
    requests: AtomicU64,
    /// The number of the last request that was answered, and its answer. Locked during a request.
    last: tokio::sync::Mutex<(u64, u64)>,
}

impl Consensus {
    /// Starts Raft over a store that comes from a snapshot or from [`make_sole_voter`](crate::make_sole_voter).
    pub fn start(
        node: NodeId,
        store: &Store,
        log: Log,
        transport: Arc<dyn Transport>,
        settings: RaftSettings,
    ) -> BoxFuture<'_, Result<Self, RaftFailure>> {
        // Without the box, each crate that awaits this would compile all of openraft again.
        Box::pin(Self::start_raft(node, store, log, transport, settings))
    }

    async fn start_raft(
        node: NodeId,
        store: &Store,
        log: Log,
        transport: Arc<dyn Transport>,
        settings: RaftSettings,
    ) -> Result<Self, RaftFailure> {
        let local = ReplicatedStore::open(node, rand::random(), store, log);
        let local = Arc::new(local.map_err(|error| RaftFailure::NeedsSnapshot(error.to_string()))?);
        let (mut storage, stored) = (local.storage.clone(), local.last());
        if storage
            .log
            .purged()
            .is_some_and(|purged| purged.index > stored.index)
        {
            return Err(RaftFailure::NeedsSnapshot(
                "the store is older than the beginning of the log".to_owned(),
            ));
        }
        storage
            .continue_after(stored, node)
            .await
            .map_err(|error| local.failure(error))?;
        let config = Arc::new(
            raft_config(&settings)
                .validate()
                .map_err(|error| local.failure(error))?,
        );
        let network = Network {
            transport,
            local: Arc::clone(&local),
        };
        let raft = Raft::new(node, config, network.clone(), storage, Arc::clone(&local)).await;
        let shared = Arc::new(Shared {
            raft: raft.map_err(|error| local.failure(error))?,
            local,
            network,
            settings,
            inbox: Mutex::default(),
            inbox_filled: Notify::new(),
            contact: Mutex::default(),
            led_at: Mutex::new(Instant::now()),
            current_at: Mutex::default(),
            evaluating_since: Mutex::default(),
            handover: Mutex::default(),
            held_after: Mutex::default(),
            failure: watch::Sender::default(),
        });
        store.replica().open_queue();
        let consensus = Self {
            shared,
            tasks: Arc::default(),
            reads: Arc::default(),
        };
        consensus.spawn(proposer::run);
        consensus.spawn(committer::run);
        consensus.spawn(watch_progress);
        consensus.spawn(end_failed_handovers);
        consensus.spawn(limit_log);
        consensus.spawn(write_back);
        Ok(consensus)
    }

    /// Starts a task without which the node cannot continue. The panic hook lists a panic of the task.
    fn spawn<F: Future<Output = io::Result<()>> + Send + 'static>(&self, task: fn(Arc<Shared>) -> F) {
        let shared = Arc::clone(&self.shared);
        self.tasks.lock().spawn(async move {
            let ended = AssertUnwindSafe(task(Arc::clone(&shared))).catch_unwind().await;
            shared.fail(match ended {
                Ok(Err(error)) => shared.local.failure(error),
                _ => shared.local.failure("a task has crashed"),
            });
        });
    }

    /// Answers a request of any [`Lane`]. The transport must have authenticated its sender.
    pub fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<'_, io::Result<Bytes>> {
        Box::pin(async move { requests::answer(&self.shared, from, &request).await })
    }

    /// The state of this node.
    #[must_use]
    pub fn status(&self) -> RaftStatus {
        self.shared.status()
    }

    /// Waits until the status may have changed.
    pub async fn changed(&self) {
        self.shared.changed().await;
    }

    /// Whether a majority has confirmed this leader so recently that it has not voted for another, unless a node restarted.
    #[must_use]
    pub fn has_lease(&self) -> bool {
        self.shared.has_lease()
    }

    /// Waits until the store has everything that was committed before the call. Relies on no clock.
    pub async fn catch_up(&self) -> io::Result<()> {
        let caught_up = timeout(GRACE, async {
            let index = self.read_index().await?;
            let mut applied = self.shared.local.applied.subscribe();
            let reached = applied.wait_for(|it| it.position.last.index >= index).await;
            reached.map(drop).map_err(io::Error::other)
        });
        caught_up
            .await
            .map_err(|_| io::Error::other("this node cannot catch up with the leader"))?
    }

    async fn read_index(&self) -> io::Result<u64> {
        let (shared, earlier) = (&self.shared, self.reads.requests.load(SeqCst));
        let mut last = self.reads.last.lock().await;
        while last.0 <= earlier {
            let leader = shared
                .elected()
                .await
                .ok_or_else(|| io::Error::other("the cluster has no leader"))?;
            let request = self.reads.requests.fetch_add(1, SeqCst) + 1;
            let index = match leader.node == shared.local.node {
                true => shared.read_index().await,
                false => {
                    shared
                        .network
                        .call(leader.node, Lane::Control, &Request::ReadIndex)
                        .await
                }
            };
            match index {
                Ok(index) => *last = (request, index),
                Err(_) => shared.changed().await,
            }
        }
        Ok(last.1)
    }

    /// Requests that all entries from before the first call are removed from the disk, whatever the retention. Returns whether they
    /// are gone yet.
    ///
    /// # Errors
    /// When the log cannot be written.
    pub async fn wipe_log(&self) -> io::Result<bool> {
        let storage = &self.shared.local.storage;
        storage.log.retire_files();
        if storage.log.purged().map(|position| position.index) < storage.log.retired() {
            return Ok(false);
        }
        storage.flush().await?;
        Ok(true)
    }

    /// Keeps the entries after an index even if they exceed the retention. `None` releases the hold.
    pub fn hold_log_after(&self, index: Option<u64>) {
        *self.shared.held_after.lock() = index;
    }

    /// The index after which the log would begin if only the setting `log_retention` counted, and no entries were held for other nodes.
    #[must_use]
    pub fn retained_after(&self) -> u64 {
        let log = &self.shared.local.storage.log;
        let purged = log.purged().map_or(0, |position| position.index);
        log.beyond(self.shared.settings.log_retention).unwrap_or(purged)
    }

    /// On the leader: begins to send the log to a node.
    pub async fn add_learner(&self, node: NodeId) -> io::Result<()> {
        self.change(ChangeMembers::AddNodes([(node, EmptyNode {})].into()))
            .await
    }

    /// On the leader: makes these members the voters, and the others learners.
    pub async fn set_voters(&self, voters: BTreeSet<NodeId>) -> io::Result<()> {
        self.change(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    /// On the leader: stops sending the log to a learner.
    pub async fn remove_learner(&self, node: NodeId) -> io::Result<()> {
        self.change(ChangeMembers::RemoveNodes([node].into())).await
    }

    async fn change(&self, change: ChangeMembers<NodeId, EmptyNode>) -> io::Result<()> {
        let changed = timeout(CHANGE_LIMIT, self.shared.raft.change_membership(change, true)).await?;
        changed.map(drop).map_err(io::Error::other)
    }

    /// On the leader: asks another voter to take over, and waits until another node has committed an entry.
    pub async fn transfer(&self, to: NodeId) -> io::Result<()> {
        let (shared, status) = (&self.shared, self.status());
        if !status.is_leading || to == shared.local.node || !status.voters.contains(&to) {
            return Err(io::Error::other(
                "only the leader can hand over, and only to another voter",
            ));
        }
        *shared.handover.lock() = Some(Handover {
            term: status.term,
            at: Instant::now(),
        });
        shared
            .raft
            .trigger()
            .transfer_leader(to)
            .await
            .map_err(io::Error::other)?;
        let mut applied = shared.local.applied.subscribe();
        let next_term = applied.wait_for(|it| it.position.last.term > status.term);
        let has_ended = timeout(GRACE, next_term).await.is_ok();
        match has_ended && !self.status().is_leading {
            true => Ok(()),
            false => Err(io::Error::other("no other node has taken over")),
        }
    }

    /// A view of the store at the [marker entry](Self::mark) with this id in the log. That entry must be committed after the call.
    pub fn view_at_mark(&self, id: u64) -> impl Future<Output = io::Result<View>> + Send + use<> {
        let (sender, view) = oneshot::channel();
        let mut marks = self.shared.local.marks.lock();
        marks.retain(|_, waiting| !waiting.is_closed());
        marks.insert(id, sender);
        view.map(|view| view.map_err(io::Error::other))
    }

    /// On the leader: commits an entry at which the stores of all nodes can be compared.
    pub async fn mark(&self, id: u64) -> io::Result<()> {
        let written = self
            .shared
            .raft
            .client_write(Encoded(encode(&Content::Mark(id))?));
        timeout(CHANGE_LIMIT, written)
            .await?
            .map(drop)
            .map_err(io::Error::other)
    }

    /// Waits until this node cannot continue.
    pub async fn failed(&self) -> RaftFailure {
        let mut failures = self.shared.failure.subscribe();
        loop {
            if let Some(failure) = failures.borrow_and_update().clone() {
                return failure;
            }
            // `changed` cannot fail, because the sender lives as long as this handle.
            let _ = failures.changed().await;
        }
    }

    /// Stops Raft and syncs the store. Changes that are not answered yet fail.
    pub async fn shutdown(&self) {
        self.stop().await;
        if let Err(error) = self.shared.local.checkpoint().await {
            tracing::warn!(target: "angarium::cluster", %error, "cannot sync the store; the next start applies the log again");
        }
    }

    pub(crate) async fn stop(&self) {
        self.shared.local.store.replica().close_queue();
        self.shared.local.storage.log.stop_waiting_for_room();
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        tasks.shutdown().await;
        // The result is ignored: a failure of Raft has been reported already.
        drop(self.shared.raft.shutdown().await);
    }
}

fn raft_config(settings: &RaftSettings) -> openraft::Config {
    let millis = |duration: Duration| duration.as_millis() as u64;
    openraft::Config {
        heartbeat_interval: millis(settings.heartbeat),
        election_timeout_min: millis(settings.election),
        election_timeout_max: millis(settings.lease()),
        // Pre-vote, because a node that comes back must not depose a working leader.
        enable_pre_vote: Some(true),
        // A leader that can send but not receive stops its heartbeats, so that the others elect a new leader.
        quorum_loss_probe_interval: Some(millis(settings.lease() * 3)),
        // A restarted leader must not resume its term, because the committer remembers the batches of a term only in memory.
        enable_leader_restore: Some(false),
        // A follower can come back without entries that it has confirmed. The leader must then send them again; without
        // this it would go on counting them as stored there. See "A log that goes back" in docs/development/replication.md.
        allow_log_reversion: Some(true),
        backoff: Some("50ms 100ms ...250ms".to_owned()),
        // Snapshots and purging are both left to `limit_log`.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..openraft::Config::default()
    }
}

/// Fails if the task in which openraft runs has ended. That task reports an error, but after a panic it only falls silent.
fn check_core(shared: &Shared) -> io::Result<()> {
    let mut reports = shared.raft.server_metrics();
    drop(reports.borrow_and_update());
    let has_ended = matches!(reports.changed().now_or_never(), Some(Err(_)));

    // The running state is read afterwards, so that an error that was reported just before the end is not taken for a panic.
    shared
        .metrics(|it| it.running_state.clone())
        .map_err(io::Error::other)?;
    if has_ended {
        return Err(io::Error::other("the task of Raft has crashed"));
    }
    Ok(())
}

/// Tracks when this node last had a leader, and how far its store lags behind the commits.
async fn watch_progress(shared: Arc<Shared>) -> io::Result<()> {
    let (mut commits, mut term) = (VecDeque::new(), 0);
    loop {
        check_core(&shared)?;
        let (status, now, store) = (shared.status(), Instant::now(), &shared.local.store);
        if status.leader.is_some() {
            *shared.led_at.lock() = now;
            // A new leader knows what is committed only after its own first entry.
            if shared.local.last().term == status.term {
                commits.push_back((now, status.committed));
            }
            // A new leader may not know that this node has event subscribers. The barrier tells it.
            if std::mem::replace(&mut term, status.term) != term && store.replica().has_subscribers() {
                drop(store.barrier());
            }
        }
        commits.retain(|(at, _)| at.elapsed() < GRACE);
        while let Some((at, _)) = commits.pop_front_if(|(_, index)| *index <= status.applied) {
            // A node that is not yet current must catch up more closely, or it would flap between accepting and refusing sessions.
            if status.is_current || at.elapsed() < GRACE / 2 {
                *shared.current_at.lock() = Some(at);
            }
        }
        sleep(TICK).await;
    }
}

/// Makes this node a follower if a handover has failed, because no other node has taken over in time. openraft would keep it a
/// leader without heartbeats, which is never a candidate, even if no other node can be elected. It has no call for stepping down,
/// but a vote has that effect.
async fn end_failed_handovers(shared: Arc<Shared>) -> io::Result<()> {
    loop {
        sleep(TICK).await;
        let Some(Handover { term, at }) = *shared.handover.lock() else {
            continue;
        };
        let (current, last) = shared.metrics(|it| (it.current_term, it.last_log_index));
        if current != term || at.elapsed() < GRACE {
            continue;
        }
        // Vote for no member: a stale leader that sees an unrequested vote for itself fails an assertion in openraft.
        let members = shared.metrics(|it| Arc::clone(&it.membership_config));
        let mut numbers = (0..=u16::MAX).rev().map(NodeId::new);
        let nobody = numbers.find(|node| members.membership().get_node(node).is_none());
        let ballot = Ballot {
            term: term + 1,
            node: nobody.ok_or_else(|| io::Error::other("every number is that of a member"))?,
            is_elected: false,
        };
        let last = last.map(|index| log_id(LogPosition { term, index }));
        let mut request = VoteRequest::new(ballot.vote(), last);
        request.leadership_transfer_from = Some(shared.metrics(|it| it.vote));
        shared.raft.vote(request).await.map_err(io::Error::other)?;
    }
}

/// Starts writing the store's changes to disk early. This keeps syncs short, because no entry is applied during a sync.
async fn write_back(shared: Arc<Shared>) -> io::Result<()> {
    let mut applied = shared.local.applied.subscribe();
    loop {
        let next = applied.borrow().octets + WRITEBACK_OCTETS;
        let reached = applied.wait_for(|it| it.octets >= next).await.map(drop);
        reached.map_err(io::Error::other)?;
        let replica = shared.local.store.replica();
        let start = move || {
            replica.start_writeback();
            Ok(())
        };
        blocking(start).await?;
    }
}

/// Has the store synced, and purges the entries that exceed the retention and are not held.
async fn limit_log(shared: Arc<Shared>) -> io::Result<()> {
    let (local, trigger) = (&shared.local, shared.raft.trigger());
    let (mut synced_at, mut synced_octets) = (Instant::now(), 0);
    let mut was_held = false;
    let mut retired_at = Instant::now();
    loop {
        sleep(TICK * 5).await;
        let checkpoint = shared.metrics(|it| it.snapshot.map_or(0, |id| id.index));
        let octets = local.applied.borrow().octets;
        let is_due =
            synced_at.elapsed() >= CHECKPOINT_INTERVAL || octets - synced_octets >= CHECKPOINT_OCTETS;
        if is_due && local.last().index > checkpoint {
            (synced_at, synced_octets) = (Instant::now(), octets);
            trigger.snapshot().await.map_err(io::Error::other)?;
        }

        let excess = local.storage.log.beyond(shared.settings.log_retention);
        if local.storage.log.retired().is_none() {
            retired_at = Instant::now();
        }
        let retired = local
            .storage
            .log
            .retired()
            .filter(|_| retired_at.elapsed() >= WIPE_DELAY);
        let excess = excess.max(retired).map(|index| index.min(checkpoint));
        let held_after = *shared.held_after.lock();
        if let Some(after) = held_after.filter(|after| !was_held && Some(*after) < excess) {
            tracing::info!(target: "angarium::cluster", after, "keeping more log than cluster.log_retention for another node");
            was_held = true;
        } else if was_held && held_after.is_none() {
            tracing::info!(target: "angarium::cluster", "the log is limited to cluster.log_retention again");
            was_held = false;
        }

        let purging = local.purging.lock().map_or(0, |position| position.index);
        if let Some(index) = excess
            .map(|index| index.min(held_after.unwrap_or(u64::MAX)))
            .filter(|index| *index > purging)
            && let Some(position) = local.storage.position_at(index).await?
        {
            *local.purging.lock() = Some(position);
            trigger.purge_log(index).await.map_err(io::Error::other)?;
        }
    }
}
