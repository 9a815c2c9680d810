//! `cluster drain`, `resume`, `remove`, `leave` and `handover`.

use std::{sync::Arc, time::Duration};

use message::id::NodeId;
use operation_schema::{Problem, Server, Spec};
use runtime::{
    admin::{AdminContext, Call, Changed, Notes, Operation},
    cluster::Cluster as _,
};
use schemars::JsonSchema;
use serde::Deserialize;
use store::record::cluster::{ClusterMember, MemberMode, Roster};

use super::cluster_of;
use crate::{
    member::{ClusterNode, HANDOVER_LIMIT, HANDOVER_SERVICE, wait_until},
    survey::Survey,
};

/// How long `cluster remove` waits for the leader to finish.
const REMOVAL_LIMIT: Duration = Duration::from_secs(60);

/// Let a node take no new sessions and pass on leadership, also after a restart; it still replicates and votes
#[derive(Deserialize, JsonSchema)]
pub struct ClusterDrain {
    /// Name of the node (default: this one)
    node: Option<String>,
}

impl Operation for ClusterDrain {
    const SPEC: Spec = Spec::change("cluster drain", "cluster resume")
        .argument("node")
        .on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (cluster, ClusterMember { number, name, .. }) = find(context, self.node).await?;
        let change = call
            .change(format!("drain the node {name}"))
            .with("node", name.as_str())
            .undone_by(format!("cluster resume {name}"));
        let drain = async move {
            cluster
                .update(|roster| set_mode(roster, number, MemberMode::Draining))
                .await
        };
        change.make(context, drain).await
    }
}

/// Let a drained node take sessions again, or cancel a removal that has not finished
#[derive(Deserialize, JsonSchema)]
pub struct ClusterResume {
    /// Name of the node (default: this one)
    node: Option<String>,
}

impl Operation for ClusterResume {
    const SPEC: Spec = Spec::change("cluster resume", "cluster drain")
        .argument("node")
        .on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (cluster, ClusterMember { number, name, .. }) = find(context, self.node).await?;
        let change = call
            .change(format!("resume the node {name}"))
            .with("node", name.as_str())
            .undone_by(format!("cluster drain {name}"));
        let resume = async move {
            cluster
                .update(|roster| set_mode(roster, number, MemberMode::Active))
                .await
        };
        change.make(context, resume).await
    }
}

/// Remove a node from the cluster; if it runs, it stops
#[derive(Deserialize, JsonSchema)]
pub struct ClusterRemove {
    /// Name of the node
    node: String,
}

const JOIN_AGAIN: &str = "the node can join again with an empty data directory";

impl Operation for ClusterRemove {
    const SPEC: Spec = Spec::permanent("cluster remove", JOIN_AGAIN).on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        remove(context, call, Some(self.node)).await
    }
}

/// Remove this node from the cluster, and stop it
#[derive(Deserialize, JsonSchema)]
pub struct ClusterLeave {}

impl Operation for ClusterLeave {
    const SPEC: Spec = Spec::permanent("cluster leave", JOIN_AGAIN).on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        remove(context, call, None).await
    }
}

/// Make another node the leader
#[derive(Deserialize, JsonSchema)]
pub struct ClusterHandover {
    /// Name of the new leader (default: the follower that has most of the log)
    node: Option<String>,
}

impl Operation for ClusterHandover {
    const SPEC: Spec = Spec::change("cluster handover", "cluster handover")
        .argument("node")
        .on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (cluster, member) = find(context, self.node.clone()).await?;
        let (to, survey) = (self.node.map(|_| member.number), cluster.fresh_survey().await);
        let old = survey
            .raft
            .leader
            .ok_or_else(|| Problem::unavailable("there is no leader"))?;
        if to == Some(old) {
            let answer = Some(vec![format!("{} is the leader already", member.name)].into());
            return Ok(Changed {
                receipt: None,
                answer,
            });
        }
        let is_wanted = move |node: NodeId| node != old && to.is_none_or(|to| to == node);
        if !survey
            .raft
            .voters
            .iter()
            .any(|&node| is_wanted(node) && survey.can_lead(node))
        {
            return Err(Problem::failed(
                "the new leader must be a follower that is ready: see `cluster status`",
            ));
        }
        let name = survey.name(old);
        let handover = async move {
            cluster
                .call(
                    old,
                    HANDOVER_SERVICE,
                    serde_json::to_vec(&to)?.into(),
                    HANDOVER_LIMIT,
                )
                .await?;
            cluster.require_leader().await?;
            match cluster.consensus.status().leader {
                Some(new) if is_wanted(new) => Ok(vec![format!("{} is the leader", survey.name(new))].into()),
                _ => Err(Problem::failed(
                    "another election has interfered: see `cluster status`",
                )),
            }
        };
        let change = call
            .change(format!("hand over the leadership of {name}"))
            .with("node", name.as_str());
        change
            .undone_by(format!("cluster handover {name}"))
            .make(context, handover)
            .await
    }
}

/// The member with a name, or this one.
async fn find(context: &AdminContext, name: Option<String>) -> Result<(ClusterNode, ClusterMember), Problem> {
    let cluster = cluster_of(context)?;
    cluster.require_leader().await?;
    let roster = cluster.roster();
    let member = match name {
        Some(name) => roster.members.iter().find(|it| it.name == name),
        None => roster.member(cluster.number),
    };
    Ok((cluster, member.cloned().ok_or_else(no_member)?))
}

fn no_member() -> Problem {
    Problem::not_found("the cluster has no such node: see `cluster status`")
}

fn set_mode(roster: &mut Roster, number: NodeId, mode: MemberMode) -> Result<Notes, Problem> {
    let member = roster.members.iter_mut().find(|it| it.number == number);
    member.ok_or_else(no_member)?.mode = mode;
    let mut notes = Notes::default();
    if roster.members.iter().all(|it| it.mode != MemberMode::Active) {
        notes.notes.push("no node takes new sessions now".to_owned());
    }
    Ok(notes)
}

async fn remove(context: &AdminContext, call: &Call, name: Option<String>) -> Result<Changed, Problem> {
    let (cluster, ClusterMember { number, name, .. }) = find(context, name).await?;
    // The leader checks this again before it acts.
    check_removal(cluster.fresh_survey().await, number)?;
    let shared = cluster.clone();
    let mark = async move {
        shared
            .update(|roster| set_mode(roster, number, MemberMode::Leaving))
            .await
    };
    let changed = call
        .change(format!("remove the node {name}"))
        .make(context, mark)
        .await?;
    // Wait for the removal only now, after the audit log has been written: a removed node could not write it.
    let is_removed = || cluster.roster().is_removed(number) || cluster.stop.is_removed();
    if !call.is_dry_run && !wait_until(REMOVAL_LIMIT, is_removed).await {
        return Err(Problem::failed(format!(
            "{name} is not removed yet, and the leader keeps trying; `cluster resume {name}` cancels that"
        )));
    }
    Ok(changed)
}

fn check_removal(mut survey: Survey, number: NodeId) -> Result<(), Problem> {
    set_mode(Arc::make_mut(&mut survey.roster), number, MemberMode::Leaving)?;
    match survey.spare(&survey.wanted_voters()) {
        Some(_) => Ok(()),
        None => Err(Problem::failed(format!(
            "without {} the cluster would have no working majority: see `cluster status`",
            survey.name(number)
        ))),
    }
}
