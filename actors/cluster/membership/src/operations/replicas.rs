//! `cluster verify` and `cluster rebuild`.

use std::time::Duration;

use message::{id::NodeId, time::Timestamp};
use operation_schema::{Exit, Problem, Server, Spec};
use runtime::admin::{AdminContext, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::cluster::ClusterMember;
use tokio::time::{Instant, sleep};

use super::cluster_of;
use crate::{
    comparison::{ReplicaScans, ReplicaVerdict, ScanOutcome},
    member::ClusterNode,
    replica_check::{begin, check_rebuild},
};

const POLL: Duration = Duration::from_millis(100);
/// How long `cluster verify` waits for missing results while no node reports that it is still scanning its store.
const SILENCE_LIMIT: Duration = Duration::from_secs(10);

/// Compare all records and messages of the nodes; a damaged node then rebuilds itself
#[derive(Deserialize, JsonSchema)]
pub struct ClusterVerify {}

/// The result of a comparison.
#[derive(Serialize, JsonSchema)]
pub struct ReplicaComparison {
    /// Whether all nodes have the same records, and none is damaged.
    equal: bool,
    nodes: Vec<ReplicaRow>,
}

/// The store of one node.
#[derive(Serialize, JsonSchema)]
struct ReplicaRow {
    name: String,
    /// `equal`, `differs`, `damaged` or `unconfirmed`.
    result: &'static str,
    /// The log entry at which it was read.
    index: Option<u64>,
    records: Option<u64>,
    /// The hash of the node's store, or why there is none.
    detail: String,
}

impl Operation for ClusterVerify {
    const SPEC: Spec = Spec::read("cluster verify").on(Server::Running).administrators();
    type Answer = ReplicaComparison;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ReplicaComparison, Problem> {
        let cluster = cluster_of(context)?;
        let (began, nodes) = begin(&cluster).await?;
        let results = collect(&cluster, call, began, &nodes).await?;
        let members = &cluster.roster().members;
        Ok(ReplicaComparison {
            equal: members
                .iter()
                .all(|member| results.verdict(member.number) == ReplicaVerdict::Equal),
            nodes: members.iter().map(|member| row(&results, member)).collect(),
        })
    }

    fn exit(answer: &ReplicaComparison) -> Exit {
        if answer.equal { Exit::DONE } else { Exit::FAILED }
    }
}

/// Waits for the results of `nodes`. Each result is kept once seen, because a damaged node restarts soon after it has reported.
async fn collect(
    cluster: &ClusterNode,
    call: &Call,
    began: Timestamp,
    nodes: &[NodeId],
) -> Result<ReplicaScans, Problem> {
    let mut results = ReplicaScans {
        voters: cluster.consensus.status().voters,
        ..ReplicaScans::default()
    };
    let (mut last_running, mut records) = (Instant::now(), 0);
    while nodes.iter().any(|node| !results.scans.contains_key(node)) && last_running.elapsed() < SILENCE_LIMIT
    {
        sleep(POLL).await;
        for (node, scan) in cluster
            .survey()
            .scans()
            .scans
            .into_iter()
            .filter(|(_, scan)| scan.began == began)
        {
            records = records.max(scan.records);
            match scan.outcome {
                ScanOutcome::Running => last_running = Instant::now(),
                _ => drop(results.scans.insert(node, scan)),
            }
        }
        if !call.output.progress("records", records, None) {
            return Err(Problem::failed("the comparison continues: see `cluster status`"));
        }
    }
    Ok(results)
}

fn row(results: &ReplicaScans, member: &ClusterMember) -> ReplicaRow {
    let scan = results.scans.get(&member.number);
    ReplicaRow {
        name: member.name.clone(),
        result: results.verdict(member.number).word(),
        index: scan.map(|scan| scan.index),
        records: scan.map(|scan| scan.records),
        detail: scan
            .map_or("no answer, or another comparison has begun", |scan| {
                scan.outcome.detail()
            })
            .to_owned(),
    }
}

/// Restart this node, and replace its store with a copy from another one
#[derive(Deserialize, JsonSchema)]
pub struct ClusterRebuild {}

impl Operation for ClusterRebuild {
    const SPEC: Spec =
        Spec::permanent("cluster rebuild", "the old store of the node is deleted").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let cluster = cluster_of(context)?;
        let survey = cluster.fresh_survey().await;
        check_rebuild(&cluster, &survey)?;
        let notes = vec!["the node restarts, and answers again when the copy is complete".to_owned()];
        let change = call
            .change(format!("rebuild the node {}", survey.name(survey.own)))
            .with("node", survey.name(survey.own));
        let changed = change.make(context, async { Ok(notes.into()) }).await?;
        // Request the rebuild only now, so that the restart cannot prevent the entry in the audit log.
        if !call.is_dry_run {
            cluster.request_rebuild("`cluster rebuild` was run".to_owned());
        }
        Ok(changed)
    }
}
