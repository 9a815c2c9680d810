//! Publishes the state of this node to the rest of the server, logs elections and changes of the members, sets the
//! metrics, and tells Raft which entries other nodes still need. It never waits for the disk or for other nodes.
//!
//! Supervised by `/cluster` (permanent). Nothing is lost when it dies.

use std::{collections::BTreeSet, time::Duration};

use message::id::NodeId;
use store::space::Space;
use supervision::{Actor, ActorError, Context, Inspection, Timer};
use tokio::time::Instant;

use crate::{
    LOG,
    member::ClusterNode,
    survey::{CLOCK_WARNING, Condition, Survey},
};

/// Log entries are kept for a copy only while the disk has room for this many more bytes of mail, because new mail matters more
/// than a copy.
const HOLD_MARGIN_OCTETS: u64 = 64 << 20;

pub(crate) struct Tick;

pub(crate) struct Monitor;

pub(crate) struct State {
    cluster: ClusterNode,
    last: Survey,
    /// Whether entries that another node needs are purged for lack of disk space.
    is_hold_refused: bool,
    timer: Timer,
}

impl Actor for Monitor {
    const CLASS: &'static str = "cluster_monitor";
    type Msg = Tick;
    type Args = ClusterNode;
    type State = State;

    async fn pre_start(ctx: &Context<Tick>, cluster: ClusterNode) -> Result<State, ActorError> {
        Ok(State {
            last: cluster.survey(),
            cluster,
            is_hold_refused: false,
            timer: ctx.after(Duration::ZERO, Tick),
        })
    }

    async fn handle(ctx: &Context<Tick>, _: Tick, state: &mut State) -> Result<(), ActorError> {
        state.cluster.publish();
        let survey = state.cluster.survey();
        log_changes(&state.last, &survey);
        set_metrics(&survey);
        state.hold_log(&survey);
        state.last = survey;
        // Waiting for a change of Raft's status takes at most 100 ms.
        state.cluster.consensus.changed().await;
        state.timer = ctx.after(Duration::ZERO, Tick);
        Ok(())
    }

    fn inspect(State { last, .. }: &State) -> Inspection {
        Inspection::default()
            .with("term", last.raft.term)
            .with("state", last.condition(last.own).word())
    }
}

impl State {
    fn hold_log(&mut self, survey: &Survey) {
        let cluster = &self.cluster;
        let now = Instant::now();
        let retained_after = cluster.consensus.retained_after();
        let purged = cluster.log.purged().map_or(0, |position| position.index);

        let mut holds = cluster.changing.log_holds.lock();
        for (node, report) in survey.reports.iter().filter(|(node, _)| **node != survey.own) {
            holds.hear(*node, report, retained_after, now);
        }
        holds.expire(now);
        let needed = holds.oldest(purged);
        drop(holds);

        let is_refused = needed.is_some_and(|after| after < retained_after)
            && cluster.node.store.space(HOLD_MARGIN_OCTETS) == Space::Low;
        if is_refused && !self.is_hold_refused {
            tracing::warn!(target: LOG, "no disk space to keep more log; a node that copies the store may have to begin again");
        }
        self.is_hold_refused = is_refused;
        cluster.consensus.hold_log_after(needed.filter(|_| !is_refused));
    }
}

fn log_changes(old: &Survey, new: &Survey) {
    let (before, raft) = (&old.raft, &new.raft);
    match raft.leader {
        Some(leader) if (before.leader, before.term) != (raft.leader, raft.term) => {
            tracing::info!(target: LOG, leader = new.name(leader), term = raft.term, "new leader");
        }
        // Warn only if the term is unchanged. A new term means that an election is under way, as in every handover.
        None if before.leader.is_some() && before.term == raft.term => {
            tracing::warn!(target: LOG, term = raft.term, "no leader")
        }
        _ => {}
    }
    if (&before.voters, &before.learners) != (&raft.voters, &raft.learners) {
        let names =
            |nodes: &BTreeSet<NodeId>| nodes.iter().map(|&it| new.name(it)).collect::<Vec<_>>().join(",");
        tracing::info!(target: LOG, voters = names(&raft.voters), learners = names(&raft.learners), "members changed");
    }
    for member in &new.roster.members {
        let (node, condition) = (&member.name, new.condition(member.number));
        match condition {
            _ if condition == old.condition(member.number) => {}
            Condition::ClockWrong | Condition::Locked | Condition::DiskLow | Condition::DiskFull => {
                tracing::warn!(target: LOG, node, state = condition.word(), "state changed");
            }
            _ => tracing::info!(target: LOG, node, state = condition.word(), "state changed"),
        }
    }
    let by = new.clock_error(new.own);
    if by >= CLOCK_WARNING && old.clock_error(old.own) < CLOCK_WARNING {
        tracing::warn!(target: LOG, ?by, "the clock of this node differs from those of the majority");
    }
}

fn set_metrics(survey: &Survey) {
    let (raft, members) = (&survey.raft, survey.roster.members.len());
    telemetry::CLUSTER_NODES_MEMBERS.set(members as u64);
    telemetry::CLUSTER_NODES_UNREACHABLE.set(members.saturating_sub(survey.reports.len()) as u64);
    telemetry::CLUSTER_NODES_SPARE.set(survey.spare(&raft.voters).unwrap_or(0) as u64);
    telemetry::CLUSTER_NODE_LEADING.set(raft.is_leading.into());
    telemetry::CLUSTER_NODE_READY.set(survey.unready().is_none().into());
    telemetry::CLUSTER_CLOCK_ERROR.set_time(survey.clock_error(survey.own));
    telemetry::CLUSTER_LOG_TERM.set(raft.term);
    if let Some(own) = survey.reports.get(&survey.own) {
        telemetry::CLUSTER_LOG_APPLIED.set(own.applied);
        telemetry::CLUSTER_LOG_BEHIND.set(own.behind);
        telemetry::CLUSTER_SYNCS_P99.set_time(own.sync_p99);
    }
}
