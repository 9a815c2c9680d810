//! Finds shards that were restored to a time before a move of a tenant, while the others were not.
//!
//! Each step of a move follows a commit in the other shard. So one shard's record of a move proves how far the other one had come.
//! The proof is read first and the other shard afterwards, so a move in progress is never mistaken for a loss.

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

        let proofs = self.placement.load_full();
        for index in self.indexes() {
            let shard = self.shard(index);
            if !shard.is_open.load(SeqCst) {
                continue;
            }
            match self.is_outdated(index, &proofs) {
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

    fn is_outdated(&self, index: usize, proofs: &Placement) -> Result<bool, StoreError> {
        let shard = self.shard(index);
        let layout = Layout::read(&*shard.database.snapshot())?;

        // Without a record, a tenant is in the main shard and in no other.
        let unrecorded = Residence {
            number: 0,
            stage: if index == MAIN {
                Stage::Here
            } else {
                Stage::Gone(self.main.name.clone())
            },
        };

        let mut is_outdated = false;
        for (_, other) in proofs.0.iter().enumerate().filter(|(other, _)| *other != index) {
            for (tenant, proof) in &other.residences {
                let own = layout.get(*tenant).unwrap_or(&unrecorded);
                if contradicts(own, &shard.name, proof) {
                    tracing::error!(target: LOG, shard = shard.name, %tenant, "the shard is from before a move of this tenant");
                    is_outdated = true;
                }
            }
        }
        Ok(is_outdated)
    }
}

/// Whether the record of the shard `name` is older than the record of another shard allows.
fn contradicts(own: &Residence, name: &str, proof: &Residence) -> bool {
    let has_tenant = matches!(own.stage, Stage::Here | Stage::Leaving(_));
    let is_handed_over = match &proof.stage {
        Stage::Sent(target) | Stage::Purging(target) | Stage::Gone(target) => target == name,
        Stage::Here | Stage::Leaving(_) | Stage::Arriving(_) => false,
    };
    if own.number != proof.number {
        return own.number < proof.number && (has_tenant || is_handed_over);
    }

    // The shard was taken back into the middle of this move.
    match (&own.stage, &proof.stage) {
        (Stage::Arriving(_), Stage::Purging(_) | Stage::Gone(_)) => is_handed_over,
        (Stage::Leaving(_), Stage::Here) => true,
        _ => false,
    }
}
