//! This node as a member of its cluster. The handle belongs to the process, like the store, so the crash of an actor never takes a
//! voter out of the cluster.

use std::{
    io,
    ops::Deref,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use consensus::{Consensus, RaftFailure, RaftStatus, log::Log};
use message::id::{Id, NodeId};
use operation_schema::Problem;
use parking_lot::Mutex;
use peers::PeerNetwork;
use runtime::{
    cluster::{Cluster, NodeState, RemoteAnswer, RemoteService},
    node::Node,
};
use store::{read::ReadError, record::cluster::Roster, space::Space};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::{
    LOG,
    comparison::ReplicaScan,
    files::{ClusterDir, Marker},
    log_holds::LogHolds,
    roster::{self, FORMAT_LEVEL},
    stop::{StopReason, StopRequest},
    survey::{Condition, Report, Survey},
};

/// The service by which other nodes ask the leader for a handover.
pub(crate) const HANDOVER_SERVICE: &str = "handover";
/// The time limit of a handover, including the end of the leader's work.
pub(crate) const HANDOVER_LIMIT: Duration = Duration::from_secs(20);
/// How long a handover waits for the commands that were proposed before it.
const BARRIER_LIMIT: Duration = Duration::from_secs(1);
/// The polling interval while waiting for a condition.
const POLL: Duration = Duration::from_millis(20);

/// This node in its cluster. Copies share everything.
#[derive(Clone)]
pub struct ClusterNode(pub(crate) Arc<MemberParts>);

/// What a [`ClusterNode`] consists of.
pub struct MemberParts {
    /// The store, clock and other services of the process. The field `cluster` is not set, because that would be a reference cycle.
    pub(crate) node: Node,
    pub(crate) number: NodeId,
    pub(crate) consensus: Consensus,
    pub(crate) peers: PeerNetwork,
    pub(crate) log: Log,
    pub(crate) dir: ClusterDir,
    pub(crate) stop: StopRequest,
    /// The first id that this process has made. Older ids with this node's number were made by earlier processes.
    pub(crate) first_id: Id,
    pub(crate) changing: Changing,
}

#[derive(Default)]
pub(crate) struct Changing {
    state: watch::Sender<NodeState>,
    roster: ArcSwap<Roster>,
    /// Held while the roster (the stored list of members) is read, so that an older roster never replaces a newer one.
    reading: Mutex<()>,
    /// Held during a handover.
    handover: tokio::sync::Mutex<()>,
    is_stopping: AtomicBool,
    pub(crate) log_holds: Mutex<LogHolds>,
    /// This node's scan of its store in the latest comparison of the replicas.
    pub(crate) scan: watch::Sender<Option<ReplicaScan>>,
    /// What is wrong with the shared settings on this node.
    pub(crate) settings_problem: watch::Sender<Option<String>>,
}

impl Deref for ClusterNode {
    type Target = MemberParts;

    fn deref(&self) -> &MemberParts {
        &self.0
    }
}

impl ClusterNode {
    /// The store, clock and other services of the process, with this cluster attached and with ids that carry this node's number.
    pub fn node(&self) -> Node {
        let mut node = self.node.clone();
        node.cluster = Some(Arc::new(self.clone()));
        node
    }

    /// The roster (the stored list of members) as it was last read.
    pub(crate) fn roster(&self) -> Arc<Roster> {
        self.changing.roster.load_full()
    }

    /// Reads the roster (the stored list of members) from the local store, and passes a change on to the connections.
    pub(crate) async fn refresh(&self) -> Result<(), Problem> {
        let this = self.clone();
        // Do not use the thread pool for store reads: client sessions could delay this read there.
        let read = supervision::blocking(move || {
            let _reading = this.changing.reading.lock();
            let roster = match roster::find(&this.node.store) {
                Ok(Some(roster)) => roster,
                // A store error may be temporary, such as a lack of file descriptors.
                Err(ReadError::Store(why)) => return Err(why.into()),
                Ok(None) | Err(ReadError::Damaged(_)) => {
                    let why = "the record of the members is damaged";
                    this.request_rebuild(why.to_owned());
                    return Err(Problem::failed(why));
                }
            };
            if roster != *this.roster() {
                let numbers = (0..=roster.last_number).map(NodeId::new);
                let removed = numbers.filter(|&number| roster.is_removed(number)).collect();
                let members = roster.members.iter().map(|it| (it.number, it.address)).collect();
                this.peers.set_members(members, removed);
                this.changing.roster.store(Arc::new(roster));
            }
            Ok(())
        });
        read.await
    }

    /// Catches up with the leader, and reads the newest roster. Fails if there is no leader.
    pub(crate) async fn require_leader(&self) -> Result<(), Problem> {
        self.node().catch_up().await?;
        self.refresh().await
    }

    /// Changes the roster (the stored list of members) for all nodes. `change` may be called several times.
    pub(crate) async fn update<T>(
        &self,
        change: impl Fn(&mut Roster) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        self.require_leader().await?;
        let result = roster::update(&self.node, change).await?;
        self.refresh().await?;
        self.publish();
        Ok(result)
    }

    pub(crate) fn report(&self, raft: &RaftStatus) -> Report {
        let sessions = [
            &telemetry::SMTP_CONNECTIONS_OPEN,
            &telemetry::IMAP_CONNECTIONS_OPEN,
            &telemetry::POP3_CONNECTIONS_OPEN,
            &telemetry::MANAGESIEVE_CONNECTIONS_OPEN,
        ];
        let holds_log_after = self.changing.log_holds.lock().oldest_own();
        Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            format_level: FORMAT_LEVEL,
            has_leader: raft.leader.is_some(),
            is_current: raft.is_current,
            is_stopping: self.changing.is_stopping.load(SeqCst),
            is_space_low: self.node.store.space(0) == Space::Low,
            is_locked: self.node.store.snapshot().check_unlocked().is_err(),
            applied: raft.applied,
            behind: raft.committed.saturating_sub(raft.applied),
            holds_log_after,
            disk_free: self.node.store.statistics().free_octets,
            sync_p99: self.log.sync_p99(),
            sessions: sessions.iter().map(|open| open.value()).sum(),
            scan: self.changing.scan.borrow().clone(),
            settings: self.changing.settings_problem.borrow().clone(),
            clock_offset_millis: 0,
        }
    }

    pub(crate) fn survey(&self) -> Survey {
        let (own, roster, raft) = (self.number, self.roster(), self.consensus.status());
        let heard = roster.members.iter().filter_map(|member| {
            let heard = self.peers.heard(member.number)?;
            let mut report: Report = serde_json::from_slice(&heard.report).ok()?;
            report.clock_offset_millis = heard.clock_offset_millis;
            Some((member.number, report))
        });
        let reports = heard.chain([(own, self.report(&raft))]).collect();
        Survey {
            own,
            roster,
            raft,
            reports,
        }
    }

    /// Asks all nodes for their state now, so that a node that has just failed does not count as alive. Takes two seconds at most.
    pub(crate) async fn fresh_survey(&self) -> Survey {
        let answered = self.peers.ask_for_reports().await;
        let mut survey = self.survey();
        survey
            .reports
            .retain(|node, _| *node == self.number || answered.contains(node));
        survey
    }

    /// Tells the rest of the server the state of this node.
    pub(crate) fn publish(&self) {
        self.changing.state.send_if_modified(|state| {
            let survey = self.survey();
            let is_leading = survey.raft.is_leading && self.changing.handover.try_lock().is_ok();

            // A node that is short of space refuses new mail, but stays ready for sessions, so that users can read and delete mail.
            let unready = survey.unready().filter(|why| *why != Condition::DiskLow);
            let new = NodeState {
                leader: survey.raft.leader,
                leading: is_leading.then_some(survey.raft.term),
                unready: unready.map(|why| why.word().to_owned()),
                is_space_low: survey.is_space_low(),
                members: survey
                    .roster
                    .members
                    .iter()
                    .map(|it| (it.number, it.name.clone()))
                    .collect(),
            };
            std::mem::replace(state, new) != *state
        });
    }

    /// If this node leads, ends the leader's work and passes leadership on. Mail is accepted until the election itself.
    pub(crate) async fn hand_over(&self, to: Option<NodeId>) -> io::Result<()> {
        let handover = async {
            let _handover = self.changing.handover.lock().await;
            if !self.consensus.status().is_leading {
                return Ok(());
            }
            self.publish();
            self.node.finish_sending().await;
            // The barrier entry follows the last commands of the leader's work, and a voter that has just failed does not get it. A
            // timeout is ignored: a leader that cannot apply the entry must hand over all the more.
            drop(timeout(BARRIER_LIMIT, self.node.store.barrier()).await);
            let survey = self.survey();
            let to = to.or_else(|| survey.successor());
            let to = to.ok_or_else(|| io::Error::other("no other voter is ready"))?;
            tracing::info!(target: LOG, to = survey.name(to), "handing over leadership");
            self.consensus.transfer(to).await
        };
        timeout(HANDOVER_LIMIT, handover).await?
    }

    /// Asks the process to restart, and to replace its store with a copy from another node. Blocks for one sync.
    pub(crate) fn request_rebuild(&self, why: String) {
        self.stop.make(prepare_rebuild(&self.dir, why));
    }

    /// Waits until this node cannot remain a member as it is, and then asks the process to stop.
    pub async fn watch(self) {
        tokio::select! {
            failure = self.consensus.failed() => match failure {
                RaftFailure::NeedsSnapshot(why) => self.request_rebuild(why),
                RaftFailure::Fatal(why) => self.stop.make(StopReason::Failed(why)),
            },
            () = self.peers.removed() => {
                let marked = self.dir.mark(Marker::Removed);
                self.stop.make(marked.map_or_else(StopReason::failed, |()| StopReason::Removed));
            }
        }
    }

    /// The first step of a graceful shutdown: passes leadership on, if another node can take it.
    pub async fn begin_shutdown(&self) {
        self.changing.is_stopping.store(true, SeqCst);
        if self.survey().successor().is_some()
            && let Err(why) = self.hand_over(None).await
        {
            tracing::warn!(target: LOG, %why, "cannot hand over leadership before stopping");
        }
    }

    /// The last step of a shutdown, after the actors have ended and before the store is closed.
    pub async fn shutdown(&self) {
        self.consensus.shutdown().await;
        self.peers.close();
    }
}

impl Cluster for ClusterNode {
    fn number(&self) -> NodeId {
        self.number
    }

    fn state(&self) -> watch::Receiver<NodeState> {
        self.changing.state.subscribe()
    }

    fn has_lease(&self) -> bool {
        self.consensus.has_lease()
    }

    fn catch_up(&self) -> RemoteAnswer<()> {
        let consensus = self.consensus.clone();
        Box::pin(async move { consensus.catch_up().await })
    }

    fn call(
        &self,
        to: NodeId,
        service: &'static str,
        request: Bytes,
        limit: Duration,
    ) -> RemoteAnswer<Bytes> {
        self.peers.call_service(to, service, request, limit)
    }

    fn serve(&self, service: &'static str, handler: RemoteService) {
        self.peers.serve(service, handler);
    }
}

/// Marks the store to be replaced at the next start, if there is a node to copy it from. Blocks.
pub(crate) fn prepare_rebuild(dir: &ClusterDir, why: String) -> StopReason {
    let marked = dir.identity().and_then(|file| match file.others.is_empty() {
        true => Err(io::Error::other(
            "there is none; restore a backup, or use `angarium salvage`",
        )),
        false => dir.mark(Marker::Rebuild),
    });
    match marked {
        Ok(()) => StopReason::Restart(format!("the store will be copied from another node: {why}")),
        Err(error) => StopReason::Failed(format!(
            "{why}; the store cannot be copied from another node: {error}"
        )),
    }
}

/// Whether the condition became true in time.
pub(crate) async fn wait_until(limit: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL).await;
    }
    true
}
