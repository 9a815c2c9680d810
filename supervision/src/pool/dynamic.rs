//! The handle through which dynamic children are started and addressed.

use std::fmt;
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use futures_util::FutureExt as _;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::{CapacityPermit, Pool, PoolChild, PoolStatus, StartError};
use crate::actor::Actor;
use crate::address::Address;
use crate::restart::{Intensity, Restart};
use crate::run::{Event, Run, SpawnFn};
use crate::runner::make_spawn_fn;
use crate::settings::Settings;
use crate::slot::{Phase, Slot, SlotChildren};
use crate::supervisor::Child;
use crate::task::TaskOwner;

/// A dynamic supervisor: any number of children of one class, up to a limit. Cheap to clone.
pub struct Dynamic<A: Actor> {
    slot: Arc<Slot>,
    pool: Arc<Pool>,
    /// The function that starts the child for any key; `None` unless children are started on demand.
    on_demand: Option<SpawnFn>,
    actor: PhantomData<fn() -> A>,
}

impl<A: Actor> Dynamic<A> {
    /// Makes a supervisor whose children are started explicitly, by [`Dynamic::start`] or [`Reservation::start_with`].
    pub fn new(name: &str, limit: usize, restart: Restart, intensity: Intensity) -> Self {
        Self::build(name, limit, restart, intensity, None)
    }

    /// Makes a supervisor that starts a child at the first call to the child's [address](Dynamic::address). The next call
    /// starts the child again after it has crashed or ended with [`Context::passivate`](crate::Context::passivate).
    pub fn on_demand(
        name: &str,
        limit: usize,
        intensity: Intensity,
        make_args: impl Fn(&Settings, &str) -> A::Args + Send + Sync + 'static,
    ) -> Self {
        Self::build(
            name,
            limit,
            Restart::Temporary,
            intensity,
            Some(make_spawn_fn::<A>(make_args)),
        )
    }

    fn build(
        name: &str,
        limit: usize,
        restart: Restart,
        intensity: Intensity,
        on_demand: Option<SpawnFn>,
    ) -> Self {
        let pool = Pool::new(limit, restart, intensity, on_demand.is_some());
        Self {
            slot: pool.make_supervisor_slot(name),
            pool,
            on_demand,
            actor: PhantomData,
        }
    }

    /// Starts a child, without waiting for its `pre_start`. `make_args` is called at every start. `key` becomes the last part
    /// of the child's path.
    ///
    /// # Errors
    /// Fails, without starting a child, if the limit is reached, the key is in use, or the supervisor is not running.
    pub fn start(
        &self,
        key: impl Into<Arc<str>>,
        make_args: impl Fn(&Settings) -> A::Args + Send + Sync + 'static,
    ) -> Result<Address<A::Msg>, StartError> {
        let slot = self.new_slot(key.into(), Phase::Starting);
        self.reserve()?.admit_child(
            &slot,
            make_spawn_fn::<A>(move |settings, _| make_args(settings)),
            None,
        )?;
        Ok(Address::new(slot))
    }

    /// Reserves a place under the limit on children, for a child that is started later.
    ///
    /// # Errors
    /// Fails with [`StartError::LimitReached`], [`StartError::Draining`] or [`StartError::Down`].
    pub fn reserve(&self) -> Result<Reservation<A>, StartError> {
        self.pool.table().status.current_run_if_accepting_children()?;
        Ok(Reservation {
            dynamic: self.clone(),
            counted: self.pool.reserve_capacity()?,
        })
    }

    /// The address of the child with this key. An on-demand child need not be running. If children are not started on demand
    /// and the key is unknown, calls to the address return [`crate::CallError::Unavailable`].
    pub fn address(&self, key: &str) -> Address<A::Msg> {
        let mut table = self.pool.table();
        if let Some(child) = table.children.get(key) {
            return Address::new(Arc::clone(&child.slot));
        }

        let on_demand = self.on_demand.as_ref();
        let Some(spawn) = on_demand.filter(|_| !matches!(table.status, PoolStatus::Closed)) else {
            return Address::new(self.new_slot(Arc::from(key), Phase::Closed));
        };
        let slot = self.new_slot(Arc::from(key), Phase::Idle);
        table.remove_unused_slots();
        table.insert(PoolChild::new(&slot, spawn));
        Address::new(slot)
    }

    /// The address of the child with this key, if that child is running or being restarted.
    pub fn running(&self, key: &str) -> Option<Address<A::Msg>> {
        let table = self.pool.table();
        let child = table.children.get(key).filter(|child| child.counted.is_some())?;
        Some(Address::new(Arc::clone(&child.slot)))
    }

    /// The addresses of all children that are running or being restarted.
    pub fn all_running(&self) -> Vec<Address<A::Msg>> {
        let table = self.pool.table();
        let children = table.children.values().filter(|child| child.counted.is_some());
        children
            .map(|child| Address::new(Arc::clone(&child.slot)))
            .collect()
    }

    /// The number of children that are running or being restarted, plus the number of reservations.
    pub fn count(&self) -> usize {
        self.pool.taken.load(Relaxed)
    }

    /// Changes the maximum number of children. Children that already run are not stopped, even above the new limit.
    pub fn set_limit(&self, limit: usize) {
        self.pool.limit.store(limit, Relaxed);
    }

    fn new_slot(&self, key: Arc<str>, phase: Phase) -> Arc<Slot> {
        let slot = Slot::new(key, A::CLASS, SlotChildren::Nothing, phase);
        slot.set_parent(&self.slot);
        slot
    }
}

/// A reserved place under a [`Dynamic`]'s limit on children. Dropping the reservation releases the place.
#[must_use = "dropping the reservation releases it"]
pub struct Reservation<A: Actor> {
    dynamic: Dynamic<A>,
    counted: CapacityPermit,
}

impl<A: Actor> Reservation<A> {
    /// Starts a child with a companion: a task that continues while the child is restarted. For a connection, the task
    /// owns the socket and the child is the session.
    ///
    /// When the companion ends, the child is stopped and removed. When the child is not restarted any more, calls to the child
    /// return [`crate::CallError::Unavailable`] at once, and the companion should end. The companion is aborted when the
    /// supervisor ends, or at the deadline of a shutdown. A panic of the companion is reported as a crash at the child's path.
    ///
    /// # Errors
    /// Fails, without starting the companion, if the key is in use or the supervisor is not running.
    pub fn start_with<F>(
        self,
        key: impl Into<Arc<str>>,
        make_args: impl Fn(&Settings) -> A::Args + Send + Sync + 'static,
        companion: impl FnOnce(Address<A::Msg>) -> F,
    ) -> Result<Address<A::Msg>, StartError>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let slot = self.dynamic.new_slot(key.into(), Phase::Starting);
        let address = Address::new(Arc::clone(&slot));
        let companion = Box::pin(companion(address.clone()));
        self.admit_child(
            &slot,
            make_spawn_fn::<A>(move |settings, _| make_args(settings)),
            Some(companion),
        )?;
        Ok(address)
    }

    fn admit_child(
        self,
        slot: &Arc<Slot>,
        spawn: SpawnFn,
        companion: Option<CompanionFuture>,
    ) -> Result<(), StartError> {
        let run = {
            let mut table = self.dynamic.pool.table();
            let run = Arc::clone(table.status.current_run_if_accepting_children()?);
            if let Some(child) = table.children.get(&slot.name) {
                return Err(match child.slot.phase() {
                    Phase::Parked => StartError::Parked,
                    _ => StartError::Exists,
                });
            }

            table.insert(PoolChild {
                counted: Some(self.counted),
                is_running: true,
                companion: companion.map(|companion| spawn_companion(companion, slot, &run)),
                ..PoolChild::new(slot, &spawn)
            });
            run
        };

        run.start_child(slot, &spawn);
        Ok(())
    }
}

type CompanionFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Starts a child's companion task, which outlives the child's restarts (for example to own a socket). The task holds a reference to
/// the supervisor's `Run` (its current execution), which delays a restart of the supervisor until the task has ended.
fn spawn_companion(companion: CompanionFuture, slot: &Arc<Slot>, run: &Arc<Run>) -> AbortHandle {
    let guard = CompanionGuard(Arc::clone(run), Arc::clone(slot));
    // The guard tells the supervisor that the child's companion task has ended, so it must be dropped after the task's future. A tuple
    // ensures that order, even if the task is aborted.
    let pair = (companion, guard);

    let owner = TaskOwner::new(slot, &run.tree, Weak::new(), Instant::now());
    slot.state().companion_owner = Some(Arc::<TaskOwner>::downgrade(&owner));

    let _entered = run.tree.runtime.enter();
    let task = tokio::spawn(async move {
        let mut pair = pair;
        owner.run_task("companion", pin!(pair.0.as_mut().map(Ok))).await;
    });
    task.abort_handle()
}

/// When dropped, tells the supervisor that a child's companion task (the task that outlives the child's restarts) has ended.
struct CompanionGuard(Arc<Run>, Arc<Slot>);

impl Drop for CompanionGuard {
    fn drop(&mut self) {
        self.0.send_event(Event::CompanionEnded(Arc::clone(&self.1)));
    }
}

impl<A: Actor> From<&Dynamic<A>> for Child {
    fn from(dynamic: &Dynamic<A>) -> Self {
        dynamic.pool.make_child_spec(&dynamic.slot)
    }
}

impl<A: Actor> Clone for Dynamic<A> {
    fn clone(&self) -> Self {
        Self {
            slot: Arc::clone(&self.slot),
            pool: Arc::clone(&self.pool),
            on_demand: self.on_demand.clone(),
            actor: PhantomData,
        }
    }
}

impl<A: Actor> fmt::Debug for Dynamic<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dynamic")
            .field("class", &A::CLASS)
            .field("count", &self.count())
            .finish_non_exhaustive()
    }
}

impl<A: Actor> fmt::Debug for Reservation<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reservation").finish_non_exhaustive()
    }
}
