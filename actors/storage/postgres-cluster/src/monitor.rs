//! Exchanges reports with the other nodes, publishes the state of this one to the rest of the server, logs changes, and sets the
//! metrics.
//!
//! Supervised by `/cluster` (permanent). Nothing is lost when it dies.

use std::time::Duration;

use runtime::cluster::{Cluster as _, NodeState};
use shards::{MAIN, OtherNodes as _};
use supervision::{Actor, ActorError, Context, Inspection, Periodic, Tasks, Timer};

use crate::{LOG, node::SharedNode, settings};

const INTERVAL: Duration = Duration::from_millis(100);
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct Tick;

pub(crate) struct Monitor;

pub(crate) struct State {
    node: SharedNode,
    last: NodeState,
    /// The exchanges of reports and settings, which may wait for the database or for other nodes.
    _tasks: Tasks,
    timer: Timer,
}

impl Actor for Monitor {
    const CLASS: &'static str = "shard_monitor";
    type Msg = Tick;
    type Args = SharedNode;
    type State = State;

    async fn pre_start(ctx: &Context<Tick>, node: SharedNode) -> Result<State, ActorError> {
        settings::answer_other_nodes(&node);

        let mut tasks = ctx.tasks();
        let reports = Periodic::every(REPORT_INTERVAL).starting_after(REPORT_INTERVAL);
        tasks.spawn_periodic("reports", reports, {
            let node = node.clone();
            move || report(node.clone())
        });
        tasks.spawn_periodic("settings", Periodic::every(settings::INTERVAL), {
            let node = node.clone();
            move || settings::ask_other_nodes(node.clone())
        });

        Ok(State {
            _tasks: tasks,
            node,
            last: NodeState::default(),
            timer: ctx.after(Duration::ZERO, Tick),
        })
    }

    async fn handle(ctx: &Context<Tick>, _: Tick, state: &mut State) -> Result<(), ActorError> {
        state.node.publish();
        let now = state.node.state().borrow().clone();
        log_changes(&state.node, &state.last, &now);
        set_metrics(&state.node, &now);

        state.last = now;
        state.timer = ctx.after(INTERVAL, Tick);
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default()
            .with("nodes", state.last.members.len())
            .with("workers", state.node.share.borrow().workers().len())
            .with("unready", state.last.unready.clone())
    }
}

async fn report(node: SharedNode) {
    if let Err(why) = node.exchange_reports().await {
        // Only logged at `debug`, because the follower of the main shard reports an outage.
        tracing::debug!(target: LOG, %why, "cannot report to the other nodes");
    }
}

fn log_changes(node: &SharedNode, before: &NodeState, now: &NodeState) {
    if now.members != before.members {
        let names = Vec::from_iter(now.members.iter().map(|(_, name)| name.as_str()));
        tracing::info!(target: LOG, nodes = names.join(","), "members changed");
    }
    if let Some(leader) = now.leader.filter(|_| now.leader != before.leader) {
        tracing::info!(target: LOG, leader = node.roster().name(leader), "new leader");
    }
    match &now.unready {
        _ if now.unready == before.unready => {}
        Some(why) => tracing::warn!(target: LOG, why, "this node takes no sessions"),
        None => tracing::info!(target: LOG, "this node takes sessions again"),
    }
}

fn set_metrics(node: &SharedNode, state: &NodeState) {
    let roster = node.roster();
    let others = roster.0.iter().filter(|member| member.number != node.number());
    let unreachable = others
        .filter(|member| !node.others.is_reachable(member.number))
        .count();

    telemetry::CLUSTER_NODES_MEMBERS.set(roster.0.len() as u64);
    telemetry::CLUSTER_NODES_UNREACHABLE.set(unreachable as u64);
    telemetry::CLUSTER_NODES_SPARE.set(roster.0.len().saturating_sub(unreachable + 1) as u64);
    telemetry::CLUSTER_NODE_LEADING.set(state.leading.is_some().into());
    telemetry::CLUSTER_NODE_READY.set(state.unready.is_none().into());

    let main = node.shards.status(MAIN);
    telemetry::CLUSTER_LOG_TERM.set(main.epoch);
    telemetry::CLUSTER_LOG_APPLIED.set(main.commits);
}
