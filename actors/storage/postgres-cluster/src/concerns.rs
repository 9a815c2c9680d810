//! What needs attention, for `shard list`, `today` and the alerts.

use std::{collections::BTreeSet, sync::atomic::Ordering::SeqCst};

use membership::operations::ClusterConcern;
use runtime::cluster::Cluster as _;
use shards::{GRACE, MAIN, OtherNodes as _};
use store::engine::remote::RECORD_FORMAT;

use crate::{
    node::SharedNode,
    roster::{Member, NodeStage},
};

/// The most nodes, and the most settings, that a concern names.
const MAX_LISTED: usize = 5;

/// What needs attention as this node sees it, the most urgent first.
#[must_use]
pub fn concerns(node: &SharedNode) -> Vec<ClusterConcern> {
    let roster = node.roster();
    let of_shards = node.shards.indexes().filter_map(|shard| of_shard(node, shard));
    let others = roster.0.iter().filter(|member| member.number != node.number());
    of_shards
        .chain(node.shards.indexes().filter_map(|shard| of_restore(node, shard)))
        .chain(others.filter_map(|member| of_member(node, member)))
        .chain(of_settings(node))
        .collect()
}

/// The concern about differing settings. There is one for all nodes, because no node can tell which of them has the right settings.
fn of_settings(node: &SharedNode) -> Option<ClusterConcern> {
    let roster = node.roster();
    let mut nodes = Vec::new();
    let mut settings = BTreeSet::new();
    for member in roster.alive().filter(|member| member.number != node.number()) {
        let differences = node.settings.differences(member);
        if !differences.is_empty() {
            nodes.push(member.name.clone());
            settings.extend(differences);
        }
    }
    if nodes.is_empty() {
        return None;
    }

    Some(ClusterConcern {
        what: format!(
            "The settings of {} differ from those of {}: {}",
            listed(nodes),
            roster.name(node.number()),
            listed(Vec::from_iter(settings))
        ),
        advice: "Give all nodes the same values, and run `angarium reload` on each.".to_owned(),
        is_error: false,
        is_of_quorum: false,
        member: Some("settings".to_owned()),
    })
}

fn listed(mut names: Vec<String>) -> String {
    if names.len() <= MAX_LISTED {
        return names.join(", ");
    }
    let rest = names.split_off(MAX_LISTED);
    format!("{} and {} more", names.join(", "), rest.len())
}

fn of_shard(node: &SharedNode, shard: usize) -> Option<ClusterConcern> {
    let name = node.shards.name(shard);
    let status = node.shards.status(shard);
    let is_leaderless = shard == MAIN && node.led_at.lock().elapsed() > GRACE;

    let (what, advice) = if status.outage.is_some() || status.silent_for > GRACE {
        let why = status.outage.as_deref().unwrap_or("it does not answer");
        (
            format!("The database of the shard {name} is unavailable"),
            format!("Reason: {why}"),
        )
    } else if node.shards.awaits_standby(shard) {
        (
            format!("The database of the shard {name} waits for its synchronous standby"),
            "Nothing can be committed. Start the standby, or change synchronous_standby_names.".to_owned(),
        )
    } else if let Some(reason) = &status.refusal
        && !node.reaches_owner(shard)
    {
        // Report here that the database refuses changes, because without a leader no node sends the alert `store`.
        (
            format!("The database of the shard {name} refuses changes"),
            format!("Reason: {reason}"),
        )
    } else if is_leaderless || status.unowned_for.is_some_and(|time| time > GRACE) {
        let advice = "Check the network between the nodes, and the synchronous standby of its database.";
        (
            format!("The shard {name} has no owner that this node can reach"),
            advice.to_owned(),
        )
    } else {
        return None;
    };

    Some(ClusterConcern {
        what,
        advice,
        is_error: true,
        is_of_quorum: shard == MAIN,
        member: (shard != MAIN).then(|| name.to_owned()),
    })
}

fn of_restore(node: &SharedNode, shard: usize) -> Option<ClusterConcern> {
    if !node.shards.is_outdated(shard) {
        return None;
    }

    let name = node.shards.name(shard);
    Some(ClusterConcern {
        what: format!(
            "The shard {name} is from before a move of a tenant, whose mail is now missing or wrong"
        ),
        advice:
            "Stop all nodes. Restore all shards to the same time, or restore an earlier backup of Angarium."
                .to_owned(),
        is_error: true,
        is_of_quorum: false,
        member: Some(format!("{name}-restored")),
    })
}

/// Why the database of a shard refuses changes. Only the owner and the nodes that have tried a change see that themselves.
pub(crate) fn refusal(node: &SharedNode, shard: usize) -> Option<String> {
    let status = node.shards.status(shard);
    if status.refusal.is_some() {
        return status.refusal;
    }

    let owner = status.owner.filter(|owner| *owner != node.number())?;
    let roster = node.roster();
    let refusals = &roster.member(owner)?.report.refusals;
    refusals.get(node.shards.name(shard)).cloned()
}

fn of_member(node: &SharedNode, member: &Member) -> Option<ClusterConcern> {
    let Member {
        name,
        address,
        report,
        ..
    } = member;
    let mut shards = node.shards.indexes().map(|shard| node.shards.name(shard));

    let (what, advice) = match report.stage {
        NodeStage::Starting | NodeStage::Stopping | NodeStage::Stopped => return None,
        NodeStage::Running if !member.is_alive() => (
            "has ended without notice, or cannot reach the database".to_owned(),
            "Its shards have other owners. It is forgotten after an hour.",
        ),
        NodeStage::Running if report.store_format < RECORD_FORMAT && node.is_format_raised.load(SeqCst) => (
            "runs an earlier version".to_owned(),
            "Upgrade it. It cannot read mail that the others have stored while it was away.",
        ),
        NodeStage::Running if !node.others.is_reachable(member.number) => (
            format!("does not answer at {address}"),
            "Check cluster.address and the network.",
        ),
        NodeStage::Running => {
            let lacking = shards.find(|shard| !report.shards.iter().any(|it| it == shard))?;
            (
                format!("lacks the shard {lacking}"),
                "Configure that there, and restart the node.",
            )
        }
    };

    Some(ClusterConcern {
        what: format!("The node {name} {what}"),
        advice: advice.to_owned(),
        is_error: false,
        is_of_quorum: false,
        member: Some(name.clone()),
    })
}
