//! Which shard has a tenant. Each shard records that for itself, in the commit that changes it. A tenant without any record is in
//! the main shard.

use message::id::TenantId;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use serde::{Deserialize, Serialize};
use store::engine::{Snapshot, StoreError};

use crate::{
    MAIN,
    records::{self, RESIDENCES, layout_key},
};

/// What a shard knows of a tenant that has been moved, or is being moved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Residence {
    /// The number of the tenant's last move in which this shard was the source or the target. It grows with each attempt to move the
    /// tenant.
    pub(crate) number: u32,
    pub(crate) stage: Stage,
}

/// The source of a move goes from `Here` to `Gone`, and its target from `Arriving` to `Here`. The string in each stage names the
/// other shard of the move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    Here,
    /// The tenant is still in this shard. The keys that are written are noted, to be copied again.
    Leaving(String),
    /// The target has all records, and the move cannot be cancelled. The records can still be read in this shard.
    Sent(String),
    /// The tenant is not in this shard. Its old records here are being deleted.
    Purging(String),
    Gone(String),
    /// The tenant is being copied to this shard, but is not here yet.
    Arriving(String),
}

/// One shard's records of all tenants that have been moved, or are being moved, to or from it. Copies are cheap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layout {
    /// The layout's version. It grows with each change, so that a snapshot shows with one read whether a copy is current.
    pub(crate) version: u64,
    pub(crate) residences: RedBlackTreeMapSync<TenantId, Residence>,
    /// The tenants with an unfinished move: their stage is neither `Here` nor `Gone`.
    pub(crate) unsettled: RedBlackTreeSetSync<TenantId>,
}

/// Which shard has which tenant: the records of tenant moves of all shards, as far as this node has followed their logs.
#[derive(Clone, Debug)]
pub(crate) struct Placement(pub(crate) Vec<Layout>);

impl Stage {
    /// The name of the other shard that has the tenant; `None` if the tenant can be read in this shard.
    pub(crate) fn elsewhere(&self) -> Option<&str> {
        match self {
            Self::Here | Self::Leaving(_) | Self::Sent(_) => None,
            Self::Purging(shard) | Self::Gone(shard) | Self::Arriving(shard) => Some(shard),
        }
    }

    /// The other shard of the move.
    pub(crate) fn other(&self) -> Option<&str> {
        match self {
            Self::Leaving(shard) | Self::Sent(shard) => Some(shard),
            stage => stage.elsewhere(),
        }
    }

    /// The order of the stages. Of the two records of one move, the one with the higher rank was written later.
    const fn rank(&self) -> u8 {
        match self {
            Self::Leaving(_) | Self::Arriving(_) | Self::Sent(_) => 0,
            Self::Here | Self::Purging(_) | Self::Gone(_) => 1,
        }
    }
}

impl Layout {
    pub(crate) fn read(snapshot: &dyn Snapshot) -> Result<Self, StoreError> {
        let mut layout = Self {
            version: Self::read_version(snapshot)?,
            ..Self::default()
        };
        for (tenant, residence) in records::read_all(snapshot, RESIDENCES)? {
            layout.set(TenantId::new(tenant as u32), residence);
        }
        Ok(layout)
    }

    pub(crate) fn read_version(snapshot: &dyn Snapshot) -> Result<u64, StoreError> {
        Ok(records::read(snapshot, &layout_key())?.unwrap_or(0))
    }

    pub(crate) fn get(&self, tenant: TenantId) -> Option<&Residence> {
        self.residences.get(&tenant)
    }

    pub(crate) fn set(&mut self, tenant: TenantId, residence: Residence) {
        if matches!(residence.stage, Stage::Here | Stage::Gone(_)) {
            self.unsettled.remove_mut(&tenant);
        } else {
            self.unsettled.insert_mut(tenant);
        }
        self.residences.insert_mut(tenant, residence);
    }
}

impl Placement {
    pub(crate) fn residence(&self, shard: usize, tenant: TenantId) -> Option<&Residence> {
        self.0.get(shard)?.get(tenant)
    }

    /// The shard that had the tenant last, as far as this node knows. `index_of` finds a shard by its name.
    pub(crate) fn guess(&self, tenant: TenantId, index_of: impl Fn(&str) -> Option<usize>) -> usize {
        let residences = (0..self.0.len()).filter_map(|shard| Some((shard, self.residence(shard, tenant)?)));
        match residences.max_by_key(|(_, it)| (it.number, it.stage.rank())) {
            Some((shard, newest)) => newest.stage.elsewhere().and_then(index_of).unwrap_or(shard),
            None => MAIN,
        }
    }
}
