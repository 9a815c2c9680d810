//! Finds shards that were restored to a time before a move of a tenant, while the others were not.
//!
//! Each step of a move follows a commit in the other shard. So one shard's record of a move shows how far the other one had come.
//! That record is read first and the other shard afterwards, so a move in progress is never mistaken for a loss.

use std::sync::atomic::Ordering::SeqCst;

use store::engine::StoreError;

use super::ShardSet;
use crate::{
    LOG, MAIN,
    placement::{Layout, Placement, Residence, Stage},
};

impl ShardSet {
    /// Compares the open shards with each other. A restore stops all nodes, so this is needed only when a shard is opened. Blocks.
    pub(super) fn find_outdated(&self) {
        if self.others.is_empty() {
            return;
        }

        let placement = self.placement.load_full();
        for index in self.indexes() {
            let shard = self.shard(index);
            if !shard.is_open.load(SeqCst) {
                continue;
            }
            match self.is_outdated(index, &placement) {
                Ok(true) => shard.is_outdated.store(true, SeqCst),
                Ok(false) => {}
                Err(error) => {
                    tracing::warn!(target: LOG, shard = shard.name, %error, "cannot compare the shard's tenants with the other shards");
                }
            }
        }
    }

    pub(crate) fn outdated_shards(&self) -> Vec<String> {
        let shards = self.indexes().map(|index| self.shard(index));
        let outdated = shards.filter(|shard| shard.is_outdated.load(SeqCst));
        outdated.map(|shard| shard.name.clone()).collect()
    }

    fn is_outdated(&self, index: usize, placement: &Placement) -> Result<bool, StoreError> {
        let shard = self.shard(index);
        let layout = Layout::read(&*shard.database.snapshot())?;

        // A tenant that has no record of a move is in the main shard, and in no other.
        let unrecorded = Residence {
            number: 0,
            stage: if index == MAIN {
                Stage::Here
            } else {
                Stage::Gone(self.main.name.clone())
            },
        };

        let mut is_outdated = false;
        for (_, other_layout) in placement
            .0
            .iter()
            .enumerate()
            .filter(|(other, _)| *other != index)
        {
            for (tenant, other) in &other_layout.residences {
                let own = layout.get(*tenant).unwrap_or(&unrecorded);
                if is_behind(own, &shard.name, other) {
                    tracing::error!(target: LOG, shard = shard.name, %tenant, "the shard is from before a move of this tenant");
                    is_outdated = true;
                }
            }
        }
        Ok(is_outdated)
    }
}

/// Whether the shard `name` has lost part of a tenant's move: its record of the move (`own`) is older than the other shard's record
/// allows.
fn is_behind(own: &Residence, name: &str, other: &Residence) -> bool {
    let has_tenant = matches!(own.stage, Stage::Here | Stage::Leaving(_));
    let is_handed_over = match &other.stage {
        Stage::Sent(target) | Stage::Purging(target) | Stage::Gone(target) => target == name,
        Stage::Here | Stage::Leaving(_) | Stage::Arriving(_) => false,
    };
    if own.number != other.number {
        return own.number < other.number && (has_tenant || is_handed_over);
    }

    // Detect a shard that was restored to a time in the middle of this move.
    match (&own.stage, &other.stage) {
        (Stage::Arriving(_), Stage::Purging(_) | Stage::Gone(_)) => is_handed_over,
        (Stage::Leaving(_), Stage::Here) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The records of the source `a` and the target `b` after each commit of a second move.
    fn states_of_a_move() -> [(Residence, Residence); 7] {
        let earlier = |stage| Residence { number: 1, stage };
        let now = |stage| Residence { number: 2, stage };
        let a = || "a".to_owned();
        let b = || "b".to_owned();

        [
            (earlier(Stage::Here), earlier(Stage::Gone(a()))),
            (now(Stage::Leaving(b())), earlier(Stage::Gone(a()))),
            (now(Stage::Leaving(b())), now(Stage::Arriving(a()))),
            (now(Stage::Sent(b())), now(Stage::Arriving(a()))),
            (now(Stage::Sent(b())), now(Stage::Here)),
            (now(Stage::Purging(b())), now(Stage::Here)),
            (now(Stage::Gone(b())), now(Stage::Here)),
        ]
    }

    #[test]
    fn no_shard_is_behind_a_record_that_was_read_earlier() {
        let states = states_of_a_move();
        for (step, (source, target)) in states.iter().enumerate() {
            for (later_source, later_target) in &states[step..] {
                assert!(
                    !is_behind(later_source, "a", target),
                    "{later_source:?} {target:?}"
                );
                assert!(
                    !is_behind(later_target, "b", source),
                    "{later_target:?} {source:?}"
                );
            }
        }
    }

    #[test]
    fn a_shard_from_the_middle_of_a_completed_move_is_behind() {
        let states = states_of_a_move();
        let (source, target) = &states[6];

        for (restored, _) in &states[..3] {
            assert!(is_behind(restored, "a", target), "{restored:?}");
        }
        for (_, restored) in &states[..4] {
            assert!(is_behind(restored, "b", source), "{restored:?}");
        }
    }
}
