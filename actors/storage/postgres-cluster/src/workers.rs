//! Which nodes deliver their own mail (see [`runtime::share`]). Every node decides this by the same rule from the reports.

use message::id::NodeId;

use crate::roster::{NodeStage, Roster};

/// The nodes that run, and can use every shard that the leader can use. So the leader takes over from a node that is cut off from
/// one database, but nothing changes while that database is down for all.
pub(crate) fn workers(roster: &Roster, leader: Option<NodeId>) -> Vec<NodeId> {
    let mut needed: &[String] = &[];
    if let Some(leader) = leader.and_then(|number| roster.member(number)) {
        // A leader of an older version delivers all mail.
        let Some(shards) = &leader.report.works_on else {
            return Vec::new();
        };
        needed = shards;
    }

    let mut workers = Vec::new();
    for member in roster.alive() {
        let shards = member.report.works_on.as_deref().unwrap_or_default();
        let has_shards = !shards.is_empty() && needed.iter().all(|shard| shards.contains(shard));
        if has_shards && member.report.stage == NodeStage::Running {
            workers.push(member.number);
        }
    }
    workers
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use postgres_engine::NodeRow;

    use super::*;

    const HEALTHY: &str = r#"{"stage": "Running", "works_on": ["main", "east"]}"#;
    const WITHOUT_EAST: &str = r#"{"stage": "Running", "works_on": ["main"]}"#;
    const UNREADY: &str = r#"{"stage": "Running", "works_on": []}"#;
    const STOPPING: &str = r#"{"stage": "Stopping", "works_on": ["main", "east"]}"#;
    const OLD: &str = r#"{"stage": "Running"}"#;

    /// Each node has a report, and the seconds since it. The first one is the leader.
    fn workers_among(nodes: &[(&str, u64)]) -> Vec<u16> {
        let mut rows = Vec::new();
        for (number, (report, seconds)) in (1..).zip(nodes) {
            rows.push(NodeRow {
                number: NodeId::new(number),
                address: ([127, 0, 0, 1], number).into(),
                process: 0,
                report: (*report).to_owned(),
                silent_for: Duration::from_secs(*seconds),
            });
        }
        let found = workers(&Roster::of(&rows), Some(NodeId::new(1)));
        found.into_iter().map(NodeId::get).collect()
    }

    #[test]
    fn the_leader_takes_over_from_a_node_that_cannot_deliver() {
        for other in [
            (HEALTHY, 5),
            (WITHOUT_EAST, 0),
            (UNREADY, 0),
            (STOPPING, 0),
            (OLD, 0),
        ] {
            assert_eq!(
                workers_among(&[(HEALTHY, 0), other, (HEALTHY, 0)]),
                [1, 3],
                "{other:?}"
            );
        }
    }

    #[test]
    fn a_shard_that_the_leader_cannot_use_is_not_needed() {
        assert_eq!(
            workers_among(&[(WITHOUT_EAST, 0), (WITHOUT_EAST, 0), (HEALTHY, 0)]),
            [1, 2, 3]
        );
    }

    #[test]
    fn an_old_leader_keeps_all_mail() {
        assert!(workers_among(&[(OLD, 0), (HEALTHY, 0)]).is_empty());
    }
}
