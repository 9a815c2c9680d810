//! What one node knows of all members at a moment, and what follows from it. Nothing here does I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use consensus::RaftStatus;
use message::id::NodeId;
use serde::{Deserialize, Serialize};
use store::record::cluster::{MemberMode, Roster};

use crate::comparison::{ReplicaScan, ReplicaScans};

/// A clock that is this far off is reported.
pub(crate) const CLOCK_WARNING: Duration = Duration::from_secs(2);
/// A node whose clock is this far off is not ready.
const CLOCK_LIMIT: Duration = Duration::from_secs(30);
/// The most voters in a cluster. More would only make commits slower.
const MAX_VOTERS: usize = 5;

/// What a node tells the others twice a second. It is JSON, so that versions can add fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    pub(crate) version: String,
    pub(crate) format_level: u32,
    pub(crate) has_leader: bool,
    pub(crate) is_current: bool,
    pub(crate) is_stopping: bool,
    pub(crate) is_space_low: bool,
    /// Mail is encrypted, and its master key is missing or wrong.
    pub(crate) is_locked: bool,
    pub(crate) applied: u64,
    pub(crate) behind: u64,
    /// The log entries after this index must be kept for a node that copies this node's store, or catches up after a copy.
    pub(crate) holds_log_after: Option<u64>,
    pub(crate) disk_free: Option<u64>,
    pub(crate) sync_p99: Duration,
    pub(crate) sessions: u64,
    /// What is wrong with the node's shared settings.
    pub(crate) settings: Option<String>,
    pub(crate) scan: Option<ReplicaScan>,
    /// The sender's clock minus the receiver's clock, in milliseconds. The receiver measures it.
    #[serde(skip)]
    pub(crate) clock_offset_millis: i64,
}

/// A disk with fewer free bytes counts as full, because a log entry may not fit.
const FULL_BYTES: u64 = 16 << 20;

/// The state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Ready,
    Unreachable,
    Leaving,
    Draining,
    Stopping,
    NoLeader,
    CatchingUp,
    ClockWrong,
    Locked,
    DiskLow,
    /// The node is behind, because it cannot write its log.
    DiskFull,
}

impl Condition {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Unreachable => "unreachable",
            Self::Leaving => "leaving",
            Self::Draining => "draining",
            Self::Stopping => "stopping",
            Self::NoLeader => "no leader",
            Self::CatchingUp => "catching up",
            Self::ClockWrong => "clock wrong",
            Self::Locked => "locked",
            Self::DiskLow => "disk low",
            Self::DiskFull => "disk full",
        }
    }
}

/// What the leader does next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    HandOver,
    AddLearner(NodeId),
    SetVoters(BTreeSet<NodeId>),
    Remove(NodeId),
    RaiseFormat(u32),
}

pub(crate) struct Survey {
    pub(crate) own: NodeId,
    pub(crate) roster: Arc<Roster>,
    pub(crate) raft: RaftStatus,
    /// The reports of this node, and of the members that it has heard from recently.
    pub(crate) reports: BTreeMap<NodeId, Report>,
}

const fn majority(of: usize) -> usize {
    of / 2 + 1
}

impl Survey {
    pub(crate) fn name(&self, node: NodeId) -> String {
        self.roster
            .member(node)
            .map_or_else(|| format!("node {}", node.get()), |it| it.name.clone())
    }

    pub(crate) fn scans(&self) -> ReplicaScans {
        let scans = self
            .reports
            .iter()
            .filter_map(|(node, it)| Some((*node, it.scan.clone()?)));
        ReplicaScans {
            voters: self.raft.voters.clone(),
            scans: scans.collect(),
        }
    }

    fn is(&self, node: NodeId, mode: MemberMode) -> bool {
        self.roster.member(node).is_some_and(|it| it.mode == mode)
    }

    pub(crate) fn condition(&self, node: NodeId) -> Condition {
        match self.reports.get(&node) {
            None => Condition::Unreachable,
            Some(_) if self.is(node, MemberMode::Leaving) => Condition::Leaving,
            Some(it) if it.is_stopping => Condition::Stopping,
            Some(_) if self.is(node, MemberMode::Draining) => Condition::Draining,
            Some(it) if !it.is_current && it.disk_free.is_some_and(|free| free < FULL_BYTES) => {
                Condition::DiskFull
            }
            Some(it) if !it.is_current && !it.has_leader => Condition::NoLeader,
            Some(it) if !it.is_current => Condition::CatchingUp,
            Some(_) if self.clock_error(node) >= CLOCK_LIMIT => Condition::ClockWrong,
            Some(it) if it.is_locked => Condition::Locked,
            Some(it) if it.is_space_low => Condition::DiskLow,
            Some(_) => Condition::Ready,
        }
    }

    /// Why this node takes no new sessions.
    pub(crate) fn unready(&self) -> Option<Condition> {
        match self.condition(self.own) {
            Condition::Ready => None,
            // If the whole cluster is short of space, stay ready: new mail is refused on all nodes, and users must be able to log
            // in and delete mail.
            Condition::DiskLow if self.is_space_low() => None,
            other => Some(other),
        }
    }

    /// The smallest distance between a node's clock and the clocks of a majority. Zero if too few clocks are known to tell which is
    /// wrong.
    pub(crate) fn clock_error(&self, node: NodeId) -> Duration {
        let Some(own) = self.reports.get(&node) else {
            return Duration::ZERO;
        };
        let distance = |it: &Report| it.clock_offset_millis.abs_diff(own.clock_offset_millis);
        let mut distances: Vec<u64> = self.reports.values().map(distance).collect();
        distances.sort_unstable();
        let millis = distances
            .into_iter()
            .nth_back(majority(self.roster.members.len()) - 1);
        Duration::from_millis(millis.unwrap_or(0))
    }

    fn count(&self, nodes: &BTreeSet<NodeId>, test: impl Fn(&Report) -> bool) -> usize {
        nodes
            .iter()
            .filter(|node| self.reports.get(node).is_some_and(&test))
            .count()
    }

    /// Whether a commit needs a voter that is short of disk space.
    pub(crate) fn is_space_low(&self) -> bool {
        let voters = &self.raft.voters;
        self.count(voters, |it| it.is_space_low) > 0
            && self.count(voters, |it| !it.is_space_low) < majority(voters.len())
    }

    /// How many more of these voters could fail; `None` if no majority of them works.
    pub(crate) fn spare(&self, voters: &BTreeSet<NodeId>) -> Option<usize> {
        self.count(voters, |it| it.is_current && !it.is_stopping)
            .checked_sub(majority(voters.len()))
    }

    pub(crate) fn can_lead(&self, node: NodeId) -> bool {
        self.raft.voters.contains(&node) && self.condition(node) == Condition::Ready
    }

    /// The other voter that is ready and has most of the log.
    pub(crate) fn successor(&self) -> Option<NodeId> {
        let others = self
            .raft
            .voters
            .iter()
            .copied()
            .filter(|&node| node != self.own && self.can_lead(node));
        others.max_by_key(|node| self.raft.matched.get(node))
    }

    /// The voters that the cluster should have: those that stay, and enough ready learners to make an odd number (an even number
    /// tolerates no further failure). No voter is demoted to reach an odd number, because new mail would then be on fewer disks
    /// than the operator expects.
    pub(crate) fn wanted_voters(&self) -> BTreeSet<NodeId> {
        let mut voters = self.raft.voters.clone();
        voters.retain(|&node| !self.is(node, MemberMode::Leaving));
        let mut ready = self.raft.learners.clone();
        ready.retain(|&node| self.condition(node) == Condition::Ready);
        let possible = MAX_VOTERS.min(voters.len() + ready.len());
        let odd = possible.saturating_sub(1) | 1;
        voters.extend(ready.into_iter().take(odd.saturating_sub(voters.len())));
        voters
    }

    /// The next step that brings Raft into line with the roster, if this node leads and the step is safe.
    pub(crate) fn next_step(&self) -> Option<Step> {
        let raft = &self.raft;
        if !raft.is_leading {
            return None;
        }
        // A leader whose store is stalled still sends heartbeats, so nothing else would replace it.
        if self.condition(self.own) != Condition::Ready && self.successor().is_some() {
            return Some(Step::HandOver);
        }
        for node in self
            .roster
            .members
            .iter()
            .map(|it| it.number)
            .filter(|it| !raft.voters.contains(it))
        {
            if self.is(node, MemberMode::Leaving) && !raft.is_joint {
                return Some(Step::Remove(node));
            }
            // A new node reports when it has copied the store.
            if !raft.learners.contains(&node) && self.reports.contains_key(&node) && !raft.is_joint {
                return Some(Step::AddLearner(node));
            }
        }
        // Keep this node among the voters: a leader that is leaving the cluster is removed by its successor.
        let mut voters = self.wanted_voters();
        voters.insert(self.own);
        if (voters != raft.voters || raft.is_joint) && self.spare(&voters).is_some() {
            return Some(Step::SetVoters(voters));
        }
        self.supported_level(&self.roster)
            .filter(|&level| level > self.roster.format_level)
            .map(Step::RaiseFormat)
    }

    /// The format level that all members support, if all have reported.
    pub(crate) fn supported_level(&self, roster: &Roster) -> Option<u32> {
        let levels = roster
            .members
            .iter()
            .map(|it| Some(self.reports.get(&it.number)?.format_level));
        levels.min()?
    }
}

#[cfg(test)]
mod tests;
