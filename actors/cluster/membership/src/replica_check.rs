//! Hashes the store of this node for comparisons with the others, and has the node rebuilt if it is damaged. It begins a
//! comparison every night on the leader, and on any node that has read a damaged record.
//!
//! Supervised by `/cluster` (permanent). When it dies, this node has no result in the running comparison.

use std::{io, pin::pin, time::Duration};

use futures_util::future::join_all;
use message::{id::NodeId, time::Timestamp};
use operation_schema::Problem;
use serde::{Deserialize, Serialize};
use store::{backup::snapshot::SnapshotSegments, space::Space, view::View};
use supervision::{
    Actor, ActorError, Address, Context, Reply, Tasks, Timer, blocking, catching, report_panic,
};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    LOG,
    comparison::{ReplicaScan, ReplicaVerdict, ScanOutcome},
    member::ClusterNode,
    survey::Survey,
};

const SERVICE: &str = "compare";
const TICK: Duration = Duration::from_secs(2);
const CALL_LIMIT: Duration = Duration::from_secs(10);
/// How long a node waits for the log entry at which it is to read its store.
const MARK_LIMIT: Duration = Duration::from_secs(60);
/// The nightly comparison begins at 03:00 UTC.
const NIGHTLY_AT: Duration = Duration::from_hours(3);
const DAY: Duration = Duration::from_hours(24);
/// The least time between two comparisons that this node begins by itself.
const MIN_INTERVAL: Duration = Duration::from_hours(1);
/// How long to wait for the other nodes to report that they take part in a comparison. The scan of a small store ends before they
/// do.
const REPORT_DELAY: Duration = Duration::from_secs(5);
/// The longest description of damage. It is short because it is sent with every heartbeat.
const MAX_DAMAGE_CHARACTERS: usize = 300;

#[derive(Serialize, Deserialize)]
enum CompareRequest {
    /// To every node: scan the store when the marker entry of this comparison appears in the log. The time identifies the comparison.
    Prepare(Timestamp),
    /// To the leader, after `Prepare`: commit the marker entry at which all nodes scan their stores.
    Mark(Timestamp),
}

pub(crate) enum Msg {
    Prepare(Timestamp, Reply<()>),
    Tick,
}

pub(crate) struct ReplicaCheck;

pub(crate) struct State {
    cluster: ClusterNode,
    /// The running scan, which ends when this is dropped.
    scan: Tasks,
    /// The task that begins a comparison. It must be a task, because it also sends requests to this actor.
    beginning: Tasks,
    /// The start time, which serves as the id, of the last comparison whose result was logged.
    logged: Option<Timestamp>,
    night: u64,
    /// The store's count of damaged records when this node last began a comparison.
    damaged_records: u64,
    not_before: Instant,
    timer: Timer,
}

impl Actor for ReplicaCheck {
    const CLASS: &'static str = "replica_check";
    type Msg = Msg;
    type Args = ClusterNode;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, cluster: ClusterNode) -> Result<State, ActorError> {
        cluster
            .changing
            .scan
            .send_modify(|scan| drop(scan.take_if(|scan| scan.outcome == ScanOutcome::Running)));
        let (shared, actor) = (cluster.clone(), ctx.address());
        cluster.node().serve(SERVICE, move |request| {
            answer(shared.clone(), actor.clone(), request)
        });
        Ok(State {
            night: night_of(cluster.node.clock.timestamp()),
            cluster,
            scan: ctx.tasks(),
            beginning: ctx.tasks(),
            logged: None,
            damaged_records: 0,
            not_before: Instant::now(),
            timer: ctx.after(TICK, Msg::Tick),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Prepare(began, reply) => {
                state.scan.shutdown().await;
                state.scan.spawn("scan", scan(state.cluster.clone(), began));
                reply.send(());
            }
            Msg::Tick => {
                state.timer = ctx.after(TICK, Msg::Tick);
                let survey = state.cluster.survey();
                if !survey.scans().is_running() && survey.raft.leader.is_some() {
                    state.act_on_result(&survey);
                    state.begin_if_due(&survey);
                }
            }
        }
        Ok(())
    }
}

impl State {
    /// Logs a new result. A rebuild follows one tick later at the earliest, so that the others hear the result first.
    fn act_on_result(&mut self, survey: &Survey) {
        let all = survey.scans();
        let Some(ReplicaScan {
            began,
            index,
            records,
            outcome,
        }) = all.scans.get(&survey.own)
        else {
            return;
        };
        let is_recent = self.cluster.node.clock.timestamp() < *began + REPORT_DELAY;
        if is_recent && all.verdict(survey.own) == ReplicaVerdict::Unconfirmed {
            return;
        }
        if self.logged.replace(*began) != Some(*began) {
            let (verdict, detail) = (all.verdict(survey.own), outcome.detail());
            let result = verdict.word();
            match verdict {
                ReplicaVerdict::Equal => {
                    tracing::info!(target: LOG, result, index, records, "replicas compared")
                }
                _ => tracing::warn!(target: LOG, result, index, records, detail, "replicas compared"),
            }
        } else if all.should_rebuild(survey.own) && check_rebuild(&self.cluster, survey).is_ok() {
            self.cluster
                .request_rebuild(format!("it is damaged: {}", outcome.detail()));
        }
    }

    fn begin_if_due(&mut self, survey: &Survey) {
        if Instant::now() < self.not_before {
            return;
        }
        let cluster = self.cluster.clone();
        let night = night_of(cluster.node.clock.timestamp());
        let is_nightly =
            std::mem::replace(&mut self.night, night) < night && survey.raft.leader == Some(survey.own);
        let damaged_records = cluster.node.store.statistics().damaged_records;
        if !is_nightly && damaged_records == self.damaged_records {
            return;
        }
        self.damaged_records = damaged_records;
        self.not_before = Instant::now() + MIN_INTERVAL;
        self.beginning.spawn("comparison", async move {
            if let Err(why) = begin(&cluster).await {
                tracing::warn!(target: LOG, %why, "cannot compare the replicas");
            }
        });
    }
}

/// The number of the day, counted so that a new day begins at the time of the nightly comparison.
fn night_of(now: Timestamp) -> u64 {
    now.as_secs().saturating_sub(NIGHTLY_AT.as_secs()) / DAY.as_secs()
}

/// Begins a comparison on all nodes that answer, and ends an earlier one. Returns the time that identifies it, and these nodes.
pub(crate) async fn begin(cluster: &ClusterNode) -> Result<(Timestamp, Vec<NodeId>), Problem> {
    cluster.require_leader().await?;
    let (began, roster) = (cluster.node.clock.timestamp(), cluster.roster());
    let members: Vec<_> = roster.members.iter().map(|member| member.number).collect();
    let answers = join_all(
        members
            .iter()
            .map(|&node| ask(cluster, node, CompareRequest::Prepare(began))),
    )
    .await;
    let leader = cluster.consensus.status().leader.unwrap_or(cluster.number);
    ask(cluster, leader, CompareRequest::Mark(began)).await?;
    let prepared = members
        .into_iter()
        .zip(answers)
        .filter(|(_, answer)| answer.is_ok());
    Ok((began, prepared.map(|(node, _)| node).collect()))
}

async fn ask(cluster: &ClusterNode, node: NodeId, request: CompareRequest) -> io::Result<()> {
    let answer: Result<(), String> = cluster.node().ask(node, SERVICE, &request, CALL_LIMIT).await?;
    answer.map_err(io::Error::other)
}

async fn answer(cluster: ClusterNode, actor: Address<Msg>, request: CompareRequest) -> Result<(), String> {
    match request {
        CompareRequest::Prepare(began) => {
            let prepared = actor.call(CALL_LIMIT, |reply| Msg::Prepare(began, reply));
            prepared.await.map_err(|why| why.to_string())
        }
        CompareRequest::Mark(began) => cluster
            .consensus
            .mark(began.as_millis())
            .await
            .map_err(|why| why.to_string()),
    }
}

/// Registers at once for the comparison's marker entry in the log. The returned future scans the store as of that entry, and publishes
/// progress and result.
fn scan(cluster: ClusterNode, began: Timestamp) -> impl Future<Output = ()> {
    let view = timeout(MARK_LIMIT, cluster.consensus.view_at_mark(began.as_millis()));
    let mut scan = ReplicaScan {
        began,
        ..ReplicaScan::default()
    };
    let publish = move |scan: &ReplicaScan| drop(cluster.changing.scan.send_replace(Some(scan.clone())));
    publish(&scan);
    async move {
        let outcome = match view.await {
            Ok(Ok(view)) => hash_or_fail(view, &mut scan, &publish).await,
            _ => Err(io::Error::other(
                "it has not reached the log entry of the comparison",
            )),
        };
        scan.outcome = outcome.unwrap_or_else(|why| ScanOutcome::Failed(why.to_string()));
        publish(&scan);
    }
}

/// Hashes the store, and turns a panic into a failed scan. A restarted actor would begin a new comparison of a damaged store at
/// once, and panic again.
async fn hash_or_fail(
    view: View,
    scan: &mut ReplicaScan,
    publish: impl Fn(&ReplicaScan),
) -> io::Result<ScanOutcome> {
    match catching(pin!(hash(view, scan, publish))).await {
        Ok(outcome) => outcome,
        Err(panic) => {
            report_panic("scan of the replica", panic);
            Err(io::Error::other("its scan has panicked: see `crash list` there"))
        }
    }
}

/// Reads all records and message data, with half of one thread at most.
async fn hash(view: View, scan: &mut ReplicaScan, publish: impl Fn(&ReplicaScan)) -> io::Result<ScanOutcome> {
    let (position, view) = blocking(move || (consensus::snapshot_position(&view), view)).await;
    scan.index = position?.0;
    let (mut segments, mut hasher) = (SnapshotSegments::from(view), blake3::Hasher::new());
    loop {
        let started = Instant::now();
        let next;
        (next, segments) = blocking(move || (segments.next(), segments)).await;
        let segment = match next {
            Some(Ok(segment)) => segment,
            Some(Err(why)) => {
                return Ok(ScanOutcome::Damaged(format!(
                    "{:.MAX_DAMAGE_CHARACTERS$}",
                    why.to_string()
                )));
            }
            None => return Ok(ScanOutcome::Hash(hasher.finalize().to_string())),
        };
        // The names of the segments are not hashed, because the size of segments may differ between versions.
        hasher.update(&segment.octets);
        scan.records += segment.records;
        publish(scan);
        sleep(started.elapsed()).await;
    }
}

/// Fails if a rebuild of this node could not complete, and would only take it out of service.
pub(crate) fn check_rebuild(cluster: &ClusterNode, survey: &Survey) -> Result<(), Problem> {
    let (voters, store) = (&survey.raft.voters, &cluster.node.store);
    let others = survey
        .reports
        .iter()
        .filter(|(node, _)| **node != survey.own && voters.contains(node));
    if others
        .filter(|(_, report)| report.is_current && !report.is_stopping)
        .count()
        <= voters.len() / 2
    {
        return Err(Problem::failed(
            "without this node the cluster would have no working majority: see `cluster status`",
        ));
    }
    let used = store.disk_use();
    let needed = used.octets().saturating_sub(used.garbage());
    match store.space(needed) {
        Space::Enough => Ok(()),
        _ => Err(Problem::failed(format!(
            "a new store beside the old one needs {} MiB of free space; free some, or stop this node, delete the folder \
             `store` in its data directory and start it again",
            needed.div_ceil(1 << 20)
        ))),
    }
}
