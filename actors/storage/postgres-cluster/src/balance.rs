//! Who should own a shard. The lock in the database decides who does, so nodes that disagree here only cause a further handover.

use std::time::Duration;

use message::id::NodeId;

/// How long a node waits before it claims a free shard, for each node that is a better candidate.
const TURN: Duration = Duration::from_millis(300);

/// The most delays of [`TURN`] that a node waits for better candidates, because they may all be dead.
const MAX_TURNS: u32 = 2;

/// A node that is fit to own the shard in question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Candidate {
    /// How many shards the node owns.
    pub(crate) owned: usize,
    pub(crate) number: NodeId,
}

/// How long a shard must be free before this node claims it. A node that is not fit comes last, but is better than no owner.
pub(crate) fn claim_delay(own: NodeId, candidates: &[Candidate]) -> Duration {
    let turns = match candidates.iter().find(|it| it.number == own) {
        Some(this) => MAX_TURNS.min(candidates.iter().filter(|other| *other < this).count() as u32),
        None if candidates.is_empty() => 0,
        None => MAX_TURNS + 3,
    };
    TURN * turns
}

/// Whether this node should give up a shard: because it is not fit to own it, or to even out the number of shards per node. `is_spare`
/// allows the latter. It is true for only one of the node's shards, and never for the main shard, whose owner is the leader.
pub(crate) fn should_release(own: NodeId, candidates: &[Candidate], is_spare: bool) -> bool {
    match candidates.iter().find(|it| it.number == own) {
        Some(this) => is_spare && candidates.iter().any(|other| other.owned + 1 < this.owned),
        None => !candidates.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owning(counts: &[usize]) -> Vec<Candidate> {
        let candidate = |(number, owned): (u16, &usize)| Candidate {
            owned: *owned,
            number: NodeId::new(number),
        };
        (1..).zip(counts).map(candidate).collect()
    }

    #[test]
    fn the_node_with_the_fewest_shards_claims_first() {
        let candidates = owning(&[1, 0, 0, 2]);
        let delays = [1, 2, 3, 4, 9].map(|number| claim_delay(NodeId::new(number), &candidates).as_millis());
        assert_eq!(delays, [600, 0, 300, 600, 1500]);
        assert_eq!(claim_delay(NodeId::new(1), &[]), Duration::ZERO);
    }

    #[test]
    fn a_shard_is_released_only_if_that_helps() {
        let first = NodeId::new(1);
        assert!(should_release(first, &owning(&[2, 0]), true));
        assert!(!should_release(first, &owning(&[2, 0]), false));
        assert!(!should_release(first, &owning(&[2, 1]), true));

        let unfit = NodeId::new(9);
        assert!(should_release(unfit, &owning(&[3]), false));
        assert!(!should_release(unfit, &[], false));
    }
}
