//! The results of a comparison of the replicas, and what follows from them. Nothing here does I/O.
//!
//! Each node hashes its store at the same log entry and sends the result with its heartbeats, so every node can judge all.

use std::collections::{BTreeMap, BTreeSet};

use message::{id::NodeId, time::Timestamp};
use serde::{Deserialize, Serialize};

/// One node's scan of its store, with progress and result, in a comparison of all replicas.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ReplicaScan {
    /// When the comparison began, which also identifies it.
    pub(crate) began: Timestamp,
    /// The log entry at which the store is read.
    pub(crate) index: u64,
    /// Records that were read so far.
    pub(crate) records: u64,
    pub(crate) outcome: ScanOutcome,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ScanOutcome {
    #[default]
    Running,
    /// The BLAKE3 hash of all keys and values. All of their checksums were valid.
    Hash(String),
    Damaged(String),
    /// The scan has failed for a reason that says nothing about the store's content.
    Failed(String),
}

impl ScanOutcome {
    pub(crate) fn detail(&self) -> &str {
        match self {
            Self::Running => "running",
            Self::Hash(text) | Self::Damaged(text) | Self::Failed(text) => text,
        }
    }
}

/// What a comparison says about one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaVerdict {
    /// A majority of the voters has the same records.
    Equal,
    /// Another node has other records, and no majority has these.
    Differs,
    Damaged,
    /// The node has no result, or too few other nodes have a result.
    Unconfirmed,
}

impl ReplicaVerdict {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Equal => "equal",
            Self::Differs => "differs",
            Self::Damaged => "damaged",
            Self::Unconfirmed => "unconfirmed",
        }
    }
}

/// The latest scans of the nodes. They may belong to different comparisons.
#[derive(Default)]
pub(crate) struct ReplicaScans {
    pub(crate) voters: BTreeSet<NodeId>,
    pub(crate) scans: BTreeMap<NodeId, ReplicaScan>,
}

impl ReplicaScans {
    pub(crate) fn is_running(&self) -> bool {
        self.scans
            .values()
            .any(|scan| scan.outcome == ScanOutcome::Running)
    }

    pub(crate) fn verdict(&self, node: NodeId) -> ReplicaVerdict {
        let (index, hash) = match self.scans.get(&node).map(|scan| (scan.index, &scan.outcome)) {
            Some((index, ScanOutcome::Hash(hash))) => (index, hash),
            Some((_, ScanOutcome::Damaged(_))) => return ReplicaVerdict::Damaged,
            _ => return ReplicaVerdict::Unconfirmed,
        };
        let (mut votes, mut is_contradicted) = (0, false);
        for (other, scan) in self.scans.iter().filter(|(_, scan)| scan.index == index) {
            match &scan.outcome {
                ScanOutcome::Hash(same) if same == hash => votes += usize::from(self.voters.contains(other)),
                ScanOutcome::Hash(_) => is_contradicted = true,
                _ => {}
            }
        }
        match votes > self.voters.len() / 2 {
            true => ReplicaVerdict::Equal,
            false if is_contradicted && !self.is_running() => ReplicaVerdict::Differs,
            false => ReplicaVerdict::Unconfirmed,
        }
    }

    /// Whether a node may replace its store without asking the operator: its store is damaged, a majority has equal stores, and no node
    /// from which it could copy differs from that majority. A difference without damage is a bug, and the store that differs may be the
    /// right one.
    pub(crate) fn should_rebuild(&self, node: NodeId) -> bool {
        let any = |verdict| self.scans.keys().any(|&other| self.verdict(other) == verdict);
        self.verdict(node) == ReplicaVerdict::Damaged
            && !self.is_running()
            && any(ReplicaVerdict::Equal)
            && !any(ReplicaVerdict::Differs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three voters and perhaps a learner. A letter is a hash (upper case: at another index), `!` damage, `.` a running scan.
    fn scans(outcomes: &str) -> ReplicaScans {
        let scan = |sign: char| ReplicaScan {
            index: sign.is_uppercase().into(),
            outcome: match sign {
                '!' => ScanOutcome::Damaged(String::new()),
                '.' => ScanOutcome::Running,
                hash => ScanOutcome::Hash(hash.to_lowercase().collect()),
            },
            ..ReplicaScan::default()
        };
        let nodes = || (1..).map(NodeId::new);
        ReplicaScans {
            voters: nodes().take(3).collect(),
            scans: nodes().zip(outcomes.chars().map(scan)).collect(),
        }
    }

    #[test]
    fn a_majority_of_voters_at_one_index_decides() {
        for (outcomes, verdicts, first_rebuilds) in [
            ("aaa", "equal equal equal", false),
            ("baa", "differs equal equal", false),
            ("Baa", "unconfirmed equal equal", false),
            ("ab.", "unconfirmed unconfirmed unconfirmed", false),
            ("!aa", "damaged equal equal", true),
            ("!aA", "damaged unconfirmed unconfirmed", false),
            ("!ab", "damaged differs differs", false),
            ("!!aa", "damaged damaged unconfirmed unconfirmed", false),
            ("!aab", "damaged equal equal differs", false),
            ("!aa.", "damaged equal equal unconfirmed", false),
        ] {
            let all = scans(outcomes);
            let found: Vec<_> = all.scans.keys().map(|&node| all.verdict(node).word()).collect();
            assert_eq!(found.join(" "), verdicts, "{outcomes}");
            assert_eq!(all.should_rebuild(NodeId::new(1)), first_rebuilds, "{outcomes}");
        }
    }
}
