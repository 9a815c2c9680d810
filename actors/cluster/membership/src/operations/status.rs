//! `cluster status`. It asks each node for its report, and needs neither a leader nor a majority.

use message::NodeId;
use operation_schema::{Milliseconds, Octets, Problem, Server, Spec, text::duration};
use runtime::admin::{AdminContext, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::cluster::ClusterMember;

use super::cluster_of;
use crate::{
    comparison::ReplicaVerdict,
    member::ClusterNode,
    roster,
    survey::{CLOCK_WARNING, Condition, Survey},
};

/// Show the nodes of the cluster, and what needs attention
#[derive(Deserialize, JsonSchema)]
pub struct ClusterStatus {}

/// The cluster as this node sees it.
#[derive(Serialize, JsonSchema)]
pub struct ClusterOverview {
    cluster: String,
    /// The node that has answered.
    node: String,
    term: u64,
    leader: Option<String>,
    /// How many more voters can fail.
    tolerates: usize,
    /// The index of the newest committed log entry.
    commit: u64,
    format_level: u32,
    /// What is wrong, and what to do.
    problems: Vec<String>,
    nodes: Vec<MemberRow>,
}

/// A member. What it reports itself is null while it is unreachable.
#[derive(Serialize, JsonSchema)]
struct MemberRow {
    name: String,
    role: &'static str,
    state: &'static str,
    version: Option<String>,
    /// Committed log entries that it has not applied.
    behind: Option<u64>,
    disk_free: Option<Octets>,
    sync_p99: Option<Milliseconds>,
    /// The member's clock minus the clock of the node that has answered.
    clock_offset_ms: Option<i64>,
    sessions: Option<u64>,
    address: String,
    number: u16,
    applied: Option<u64>,
}

/// Something about the cluster that needs attention.
pub struct ClusterConcern {
    /// What is wrong, without a full stop.
    pub what: String,
    /// What to do about it.
    pub advice: String,
    /// Whether mail is refused because of this problem.
    pub is_error: bool,
    /// Whether the problem is that this node has no leader.
    pub is_of_quorum: bool,
    /// The name of the member that the problem concerns.
    pub member: Option<String>,
}

impl Operation for ClusterStatus {
    const SPEC: Spec = Spec::read("cluster status").on(Server::Running);
    type Answer = ClusterOverview;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ClusterOverview, Problem> {
        let cluster = cluster_of(context)?;
        let survey = cluster.fresh_survey().await;
        // Publish the state first: a node that reports itself as ready must accept the next session.
        cluster.publish();
        let (raft, roster) = (&survey.raft, &survey.roster);
        Ok(ClusterOverview {
            cluster: roster::cluster_id(roster)?,
            node: survey.name(survey.own),
            term: raft.term,
            leader: raft.leader.map(|leader| survey.name(leader)),
            // Until a change of the voters has ended, a majority of the old voters is needed, too.
            tolerates: survey.spare(&raft.voters).filter(|_| !raft.is_joint).unwrap_or(0),
            commit: raft.committed,
            format_level: roster.format_level,
            problems: all_concerns(&survey)
                .iter()
                .map(|it| format!("{}. {}", it.what, it.advice))
                .collect(),
            nodes: roster.members.iter().map(|member| row(&survey, member)).collect(),
        })
    }
}

fn row(survey: &Survey, member: &ClusterMember) -> MemberRow {
    let report = survey.reports.get(&member.number);
    MemberRow {
        name: member.name.clone(),
        role: match member.number {
            node if survey.raft.leader == Some(node) => "leader",
            node if survey.raft.voters.contains(&node) => "follower",
            _ => "learner",
        },
        state: survey.condition(member.number).word(),
        version: report.map(|it| it.version.clone()),
        behind: report.map(|it| it.behind),
        disk_free: report.and_then(|it| it.disk_free).map(Octets),
        sync_p99: report.map(|it| it.sync_p99.into()),
        clock_offset_ms: report.map(|it| it.clock_offset_millis),
        sessions: report.map(|it| it.sessions),
        address: member.address.to_string(),
        number: member.number.get(),
        applied: report.map(|it| it.applied),
    }
}

/// What needs attention, the most urgent first.
pub fn concerns(cluster: &ClusterNode) -> Vec<ClusterConcern> {
    all_concerns(&cluster.survey())
}

fn all_concerns(survey: &Survey) -> Vec<ClusterConcern> {
    let concern = |what: &str, advice: &str| ClusterConcern {
        what: what.to_owned(),
        advice: advice.to_owned(),
        is_error: true,
        is_of_quorum: false,
        member: None,
    };
    let mut of_cluster = Vec::new();
    if survey.raft.leader.is_none() {
        of_cluster.push(ClusterConcern {
            is_of_quorum: true,
            ..concern(
            "This node has no leader, and refuses mail",
            "Start the other nodes, or repair the network. If a majority is lost for good, see `cluster recover --help`.",
            )
        });
    }
    if survey.is_space_low() {
        of_cluster.push(concern(
            "Too few voters have disk space for new mail",
            "Free some, or enlarge the disks.",
        ));
    }
    if survey.raft.voters.len() < 3 {
        of_cluster.push(ClusterConcern {
            is_error: false,
            ..concern(
                "The cluster has fewer than three voters, and stops if one fails",
                "Add nodes with `cluster token` and `cluster join`.",
            )
        });
    }

    let of_members = survey.roster.members.iter().flat_map(|member| {
        of_member(survey, member)
            .into_iter()
            .map(|(what, advice)| ClusterConcern {
                what,
                advice,
                is_error: false,
                is_of_quorum: false,
                member: Some(member.name.clone()),
            })
    });
    of_cluster.into_iter().chain(of_members).collect()
}

/// Whether this node has the lowest number of those that it hears from. This picks one node even when there is no leader.
pub fn is_first_reachable(cluster: &ClusterNode, own: NodeId) -> bool {
    let survey = cluster.survey();
    let mut numbers = survey.roster.members.iter().map(|member| member.number);
    numbers.all(|number| number >= own || matches!(survey.condition(number), Condition::Unreachable))
}

/// What is wrong with a member, and what to do.
fn of_member(survey: &Survey, member: &ClusterMember) -> Vec<(String, String)> {
    let ClusterMember {
        number,
        name,
        address,
        ..
    } = member;
    let mut found = Vec::new();
    let mut add =
        |what: &str, advice: &str| found.push((format!("The node {name} {what}"), advice.to_owned()));
    match survey.condition(*number) {
        Condition::Unreachable => add(
            &format!("does not answer at {address}"),
            &format!(
                "Its log shows whether it is copying the store. If it is lost, run `cluster remove {name}`."
            ),
        ),
        Condition::Leaving => add(
            "is being removed",
            &format!("`cluster resume {name}` cancels that."),
        ),
        Condition::Draining => add(
            "takes no new sessions",
            &format!("`cluster resume {name}` ends that."),
        ),
        Condition::NoLeader if survey.raft.leader.is_some() => {
            add("has no contact with the leader", "Check the network.")
        }
        Condition::CatchingUp => add(
            "is behind the leader",
            "If that lasts, check its disk and the network.",
        ),
        Condition::Locked => add("cannot decrypt mail", "Run `encryption status` on it."),
        Condition::DiskLow => add(
            "is short of disk space",
            "Free some: it refuses new mail, and falls behind when its disk is full.",
        ),
        Condition::DiskFull => add(
            "is behind, and its disk is full",
            "Free some space: it then catches up.",
        ),
        Condition::Ready | Condition::Stopping | Condition::NoLeader | Condition::ClockWrong => {}
    }
    match survey.scans().verdict(*number) {
        ReplicaVerdict::Damaged => add(
            "has a damaged store",
            "If it does not restart by itself, run `cluster rebuild` on it.",
        ),
        ReplicaVerdict::Differs => add(
            "has other records than another node",
            "Take a backup on it, and run `cluster verify`.",
        ),
        ReplicaVerdict::Equal | ReplicaVerdict::Unconfirmed => {}
    }
    let error = survey.clock_error(*number);
    if error >= CLOCK_WARNING {
        add(
            "has a wrong clock",
            &format!(
                "The clock is {} off. Check its time synchronisation.",
                duration(error)
            ),
        );
    }
    if let Some(settings) = survey.reports.get(number).and_then(|it| it.settings.as_ref()) {
        add(
            settings,
            "Correct it before you reload there: a reload gives its shared settings to all nodes.",
        );
    }
    found
}
