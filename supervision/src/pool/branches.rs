//! Branches: supervisors that are added and removed while the tree runs, and started on demand.

use std::fmt;
use std::sync::Arc;

use tokio::time::Instant;

use super::{Pool, PoolChild};
use crate::end::EndReason;
use crate::restart::{Intensity, Restart};
use crate::slot::{Phase, Slot};
use crate::supervisor::{Child, Supervisor};

/// A dynamic supervisor whose children are supervisors. Cheap to clone.
///
/// A branch starts with the first call to one of its actors, or with [`crate::Address::start`], and ends when one of its actors
/// calls [`crate::Context::passivate`]. A crashed branch is restarted. A branch that exceeds the restart limit is parked, and
/// the other branches keep running.
#[derive(Clone)]
pub struct Branches {
    slot: Arc<Slot>,
    pool: Arc<Pool>,
}

impl Branches {
    /// Makes a dynamic supervisor that has no subtrees (branches) yet. `intensity` limits the restarts of each branch.
    pub fn new(name: &str, intensity: Intensity) -> Self {
        let pool = Pool::new(usize::MAX, Restart::Transient, intensity, true);
        Self {
            slot: pool.make_supervisor_slot(name),
            pool,
        }
    }

    /// Adds a subtree, which is not started until one of its actors is called. The branch's name must not be in use.
    pub fn add(&self, branch: Supervisor) {
        let Child { slot, spawn, .. } = branch.into();
        slot.set_parent(&self.slot);
        slot.set_phase(Phase::Idle);
        self.pool.table().insert(PoolChild::new(&slot, &spawn));
    }

    /// Shuts a branch down by `deadline`, and removes it. Calls to the branch's actors fail from now on.
    pub fn remove(&self, name: &str, deadline: Instant) {
        let mut table = self.pool.table();
        let Some(child) = table.children.get(name) else {
            return;
        };
        let slot = Arc::clone(&child.slot);
        if !child.is_running {
            table.children.remove(name);
            drop(table);
            return slot.close();
        }
        drop(table);

        // In the phase `Closed` the subtree is not restarted, and is removed once it has ended.
        slot.set_phase(Phase::Closed);
        if !slot.drain(deadline) {
            slot.kill(EndReason::Stopped);
        }
    }
}

impl From<&Branches> for Child {
    fn from(branches: &Branches) -> Self {
        branches.pool.make_child_spec(&branches.slot)
    }
}

impl fmt::Debug for Branches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Branches").finish_non_exhaustive()
    }
}
