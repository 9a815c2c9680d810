//! Dynamic supervisors ("pools"), for many children of one class, such as connections. Each child has its own restart limit. A
//! child that exceeds the limit is parked, which means no longer restarted, and the other children keep running.

mod actor;
mod branches;
mod dynamic;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::{Mutex, MutexGuard};
use tokio::task::AbortHandle;

use self::actor::PoolActor;
use crate::actor::Actor as _;
use crate::context::Timer;
use crate::end::EndReason;
use crate::restart::{Intensity, RecentRestarts, Restart};
use crate::run::{Run, SpawnFn};
use crate::runner::make_spawn_fn;
use crate::slot::{DynamicChildren, Phase, Slot, SlotChildren};
use crate::supervisor::Child;

pub use self::actor::STOP_LIMIT;
pub use self::branches::Branches;
pub use self::dynamic::{Dynamic, Reservation};

/// A dynamic supervisor keeps entries for on-demand children that are not running. Entries that no address points to are removed
/// whenever the table has doubled in size, but not while it is smaller than this.
const MIN_CHILDREN_BEFORE_CLEANUP: usize = 1024;

/// Why a dynamic child was not started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The supervisor already has its maximum number of children.
    #[error("too many children")]
    LimitReached,
    /// The child with this key has crashed too often, and is no longer restarted.
    #[error("parked after too many crashes")]
    Parked,
    /// A child with this key already exists.
    #[error("there is a child of this key")]
    Exists,
    /// The supervisor is shutting down, or has ended.
    #[error("the supervisor is shutting down")]
    Draining,
    /// The supervisor has not started yet, or is being restarted.
    #[error("the supervisor is not running")]
    Down,
}

/// The children of a dynamic supervisor. Shared by the handles, which start children, and the supervisor's actor, which
/// restarts them.
pub(crate) struct Pool {
    restart: Restart,
    intensity: Intensity,
    limit: AtomicUsize,
    /// The number of children, plus places reserved for future children, that count towards `limit`.
    taken: AtomicUsize,
    /// Whether a child is started by the first call to its address.
    on_demand: bool,
    table: Mutex<PoolTable>,
}

struct PoolTable {
    status: PoolStatus,
    children: HashMap<Arc<str>, PoolChild>,
    /// The number of children at which the table is next cleaned of unused on-demand children.
    sweep_at: usize,
}

/// The state of a dynamic supervisor. Children may be started only while it is `Open`.
enum PoolStatus {
    Down,
    Open(Arc<Run>),
    Draining,
    Closed,
}

struct PoolChild {
    slot: Arc<Slot>,
    spawn: SpawnFn,
    /// Counts the child towards the supervisor's limit on children; `None` if the child is neither running nor being restarted.
    counted: Option<CapacityPermit>,
    /// The child's recent restarts. Allocated at the first crash, to save memory.
    restarts: Option<Box<RecentRestarts>>,
    /// The timer of the child's restart backoff, or of its deadline to stop.
    timer: Option<Timer>,
    companion: Option<AbortHandle>,
    /// Whether the actor is running, as far as the supervisor knows.
    is_running: bool,
    /// Whether the child is being stopped because an administrator has asked for a restart.
    is_restarting: bool,
    /// Whether an on-demand child was called while it was ending. If so, it is started again.
    is_needed: bool,
}

/// Occupies one place under the pool's limit on children, until this value is dropped.
struct CapacityPermit(Arc<Pool>);

impl Drop for CapacityPermit {
    fn drop(&mut self) {
        self.0.taken.fetch_sub(1, Relaxed);
    }
}

impl Pool {
    fn new(limit: usize, restart: Restart, intensity: Intensity, on_demand: bool) -> Arc<Self> {
        Arc::new(Self {
            restart,
            intensity,
            limit: AtomicUsize::new(limit),
            taken: AtomicUsize::new(0),
            on_demand,
            table: Mutex::new(PoolTable {
                status: PoolStatus::Down,
                children: HashMap::new(),
                sweep_at: MIN_CHILDREN_BEFORE_CLEANUP,
            }),
        })
    }

    /// Makes the entry in the supervision tree (the slot) for the dynamic supervisor's own actor.
    fn make_supervisor_slot(self: &Arc<Self>, name: &str) -> Arc<Slot> {
        let below = SlotChildren::Pool(Arc::<Self>::clone(self));
        Slot::new(Arc::from(name), PoolActor::CLASS, below, Phase::Waiting)
    }

    /// Makes the child specification with which another supervisor runs this pool's supervisor.
    fn make_child_spec(self: &Arc<Self>, slot: &Arc<Slot>) -> Child {
        let pool = Arc::clone(self);
        let spawn = make_spawn_fn::<PoolActor>(move |_, _| Arc::clone(&pool));
        Child::new(slot, Restart::Permanent, spawn)
    }

    fn table(&self) -> MutexGuard<'_, PoolTable> {
        self.table.lock()
    }

    /// Counts one more child towards the limit on children, until the result is dropped.
    fn reserve_capacity(self: &Arc<Self>) -> Result<CapacityPermit, StartError> {
        let limit = self.limit.load(Relaxed);
        let take = |taken| (taken < limit).then_some(taken + 1);
        match self.taken.try_update(Relaxed, Relaxed, take) {
            Ok(_) => Ok(CapacityPermit(Arc::clone(self))),
            Err(_) => Err(StartError::LimitReached),
        }
    }
}

impl DynamicChildren for Pool {
    fn children(&self) -> Vec<Arc<Slot>> {
        let table = self.table();
        table
            .children
            .values()
            .map(|child| Arc::clone(&child.slot))
            .collect()
    }

    fn child(&self, key: &str) -> Option<Arc<Slot>> {
        let table = self.table();
        table.children.get(key).map(|child| Arc::clone(&child.slot))
    }

    fn start_idle_child(self: Arc<Self>, slot: &Arc<Slot>) -> bool {
        let (run, spawn) = {
            let mut table = self.table();
            let run = match table.status.current_run_if_accepting_children() {
                Ok(run) => Arc::clone(run),
                // The child cannot start now. Tell the caller to keep waiting only if the supervisor is down, since it will then be
                // restarted.
                Err(error) => return error == StartError::Down,
            };
            let Some(child) = table.child_in_slot(slot) else {
                return false;
            };

            let phase = slot.phase();
            if phase != Phase::Idle {
                child.is_needed |= child.is_running && matches!(phase, Phase::Passivating | Phase::Waiting);
                return true;
            }

            let Ok(counted) = self.reserve_capacity() else {
                return false;
            };
            child.counted = Some(counted);
            child.is_running = true;
            slot.set_phase(Phase::Starting);
            (run, Arc::clone(&child.spawn))
        };

        run.start_child(slot, &spawn);
        true
    }

    fn expel(&self, slot: &Arc<Slot>) {
        if let Some(companion) = self
            .table()
            .child_in_slot(slot)
            .and_then(|child| child.companion.as_ref())
        {
            companion.abort();
        }
        slot.kill(EndReason::Stopped);
    }

    fn close(&self) {
        let mut table = self.table();
        table.status = PoolStatus::Closed;
        let children = std::mem::take(&mut table.children);
        drop(table);
        children.values().for_each(|child| child.slot.close());
    }

    fn shutdown_steps(&self) -> u32 {
        let any = self
            .table()
            .children
            .values()
            .next()
            .map(|child| Arc::clone(&child.slot));
        any.map_or(1, |slot| slot.shutdown_steps())
    }
}

impl PoolStatus {
    fn current_run_if_accepting_children(&self) -> Result<&Arc<Run>, StartError> {
        match self {
            Self::Open(run) => Ok(run),
            Self::Down => Err(StartError::Down),
            Self::Draining | Self::Closed => Err(StartError::Draining),
        }
    }
}

impl PoolTable {
    fn insert(&mut self, child: PoolChild) {
        self.children.insert(Arc::clone(&child.slot.name), child);
    }

    /// The child at this place in the tree; `None` if it was removed, or a newer child has taken over its key.
    fn child_in_slot(&mut self, slot: &Arc<Slot>) -> Option<&mut PoolChild> {
        let child = self.children.get_mut(&slot.name)?;
        Arc::ptr_eq(&child.slot, slot).then_some(child)
    }

    /// Removes the on-demand children that are not running and that no address points to. The amortised cost is constant for each
    /// added child.
    fn remove_unused_slots(&mut self) {
        if self.children.len() < self.sweep_at {
            return;
        }
        let is_used = |slot: &Arc<Slot>| slot.phase() != Phase::Idle || Arc::strong_count(slot) > 1;
        self.children.retain(|_, child| is_used(&child.slot));
        self.sweep_at = self
            .children
            .len()
            .saturating_mul(2)
            .max(MIN_CHILDREN_BEFORE_CLEANUP);
    }

    /// Removes the table entry of a child that has ended and is not restarted. The entry stays if the child is started on demand, or
    /// while a task that accompanies the child (such as the owner of its socket) is still running.
    fn retire_child(&mut self, slot: &Arc<Slot>, on_demand: bool) {
        let Some(child) = self.child_in_slot(slot) else {
            return;
        };
        if child.companion.is_some() {
            slot.set_phase(Phase::Closed);
        } else if on_demand {
            child.counted = None;
            slot.set_phase(Phase::Idle);
        } else {
            self.children.remove(&slot.name);
            slot.set_phase(Phase::Closed);
        }
    }
}

impl PoolChild {
    fn new(slot: &Arc<Slot>, spawn: &SpawnFn) -> Self {
        Self {
            slot: Arc::clone(slot),
            spawn: Arc::clone(spawn),
            counted: None,
            restarts: None,
            timer: None,
            companion: None,
            is_running: false,
            is_restarting: false,
            is_needed: false,
        }
    }
}
