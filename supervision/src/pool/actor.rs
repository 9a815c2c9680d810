//! The actor of a dynamic supervisor: restarts its children, gives up on those that crash too often (parks them), and shuts them down.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::Instant;

use super::{Pool, PoolChild, PoolStatus};
use crate::actor::{Actor, Drained};
use crate::context::{Context, Timer};
use crate::end::EndReason;
use crate::error::ActorError;
use crate::inspection::Inspection;
use crate::restart::{Restart, log_restart_and_get_delay};
use crate::run::{Event, Run};
use crate::slot::{DynamicChildren as _, Phase, Slot};
use crate::supervisor::DRAIN_GRACE;

/// How long an actor may take to finish its current message after its companion task (such as the task that owns its socket) has
/// ended. Then the actor is killed.
pub const STOP_LIMIT: Duration = Duration::from_secs(10);

/// The actor of a dynamic supervisor. When this actor ends, its children are killed and their companion tasks aborted. Only
/// on-demand children are started again, by the next call to them.
pub(super) struct PoolActor;

pub(super) struct PoolState {
    run: Arc<Run>,
    pool: Arc<Pool>,
    /// The timer for the deadline of a shutdown in progress.
    deadline: Option<Timer>,
}

impl Actor for PoolActor {
    const CLASS: &'static str = "dynamic_supervisor";
    type Msg = Event;
    type Args = Arc<Pool>;
    type State = PoolState;

    async fn pre_start(ctx: &Context<Event>, pool: Arc<Pool>) -> Result<PoolState, ActorError> {
        let run = Arc::clone(ctx.run());
        let mut table = pool.table();
        table.status = PoolStatus::Open(Arc::clone(&run));

        // After a restart of the supervisor, only on-demand children are left. They wait for their next call.
        for child in table.children.values() {
            child.slot.set_phase(Phase::Idle);
        }
        drop(table);

        Ok(PoolState {
            run,
            pool,
            deadline: None,
        })
    }

    async fn handle(ctx: &Context<Event>, event: Event, state: &mut PoolState) -> Result<(), ActorError> {
        match event {
            Event::Ended(slot, crash) => state.handle_child_end(ctx, &slot, crash.is_some()),
            Event::Retry(slot) => state.restart(&slot),
            Event::Restart(slot) => state.restart_now(&slot),
            Event::CompanionEnded(slot) => state.handle_companion_end(ctx, &slot),
            Event::Overdue(slot) => slot.kill(EndReason::killed(
                "killed: still busy after its companion has ended",
            )),
            Event::AllOverdue => state.kill_all(),
            Event::Started(_) | Event::Outdated(_) => {}
        }

        let table = state.pool.table();
        if matches!(table.status, PoolStatus::Draining) && table.children.is_empty() {
            ctx.stop();
        }
        Ok(())
    }

    async fn drain(
        ctx: &Context<Event>,
        deadline: Instant,
        state: &mut PoolState,
    ) -> Result<Drained, ActorError> {
        let mut table = state.pool.table();
        table.status = PoolStatus::Draining;

        // Ask each running child to shut down. Remove the children that have neither a running actor nor a running companion task (such
        // as the owner of a socket).
        table.children.retain(|_, child| {
            child.timer = None;
            if child.is_running && !child.slot.drain(deadline) {
                child.slot.kill(EndReason::Stopped);
            }
            let stays = child.is_running || child.companion.is_some();
            if !stays {
                child.slot.set_phase(Phase::Closed);
            }
            stays
        });

        if table.children.is_empty() {
            return Ok(Drained::Now);
        }
        drop(table);

        // A child that is a supervisor shuts its own children down one after the other, and each may need a grace period. Extend the
        // deadline by one grace period for each of them after the first.
        let grace = DRAIN_GRACE.saturating_mul(state.pool.shutdown_steps() - 1);
        let left = deadline.saturating_duration_since(Instant::now()) + grace;
        state.deadline = Some(ctx.after(left, Event::AllOverdue));
        Ok(Drained::Later)
    }

    fn inspect(state: &PoolState) -> Inspection {
        let pool = &state.pool;
        let table = pool.table();
        Inspection::default()
            .with("running", pool.taken.load(Relaxed))
            .with("known", table.children.len())
            .with("limit", pool.limit.load(Relaxed))
            .with("draining", matches!(table.status, PoolStatus::Draining))
    }
}

impl PoolState {
    /// Decides whether a child that has ended is restarted, parked (given up after too many crashes) or removed.
    fn handle_child_end(&self, ctx: &Context<Event>, slot: &Arc<Slot>, crashed: bool) {
        let on_demand = self.pool.on_demand;
        let mut table = self.pool.table();
        let is_open = matches!(table.status, PoolStatus::Open(_));
        let Some(child) = table.child_in_slot(slot) else {
            return;
        };

        child.is_running = false;
        child.timer = None;
        let is_needed = std::mem::take(&mut child.is_needed);

        // Do not restart the child during a shutdown, or if the child is closed for good, as it is after its companion task (such
        // as the task that owns its socket) has ended.
        if !is_open || slot.phase() == Phase::Closed {
            return table.retire_child(slot, false);
        }

        if std::mem::take(&mut child.is_restarting) {
            drop(table);
            return self.restart(slot);
        }

        // An on-demand child is not restarted after a crash, but started by the next call. Its crashes must still count towards the
        // restart limit.
        let counts_as_restart = self.pool.restart.should_restart(crashed) || (on_demand && crashed);
        if !counts_as_restart {
            table.retire_child(slot, on_demand);
            drop(table);
            if on_demand && is_needed {
                Arc::clone(&self.pool).start_idle_child(slot);
            }
            return;
        }

        let restarts = child.restarts.get_or_insert_default();
        match restarts.count_if_within_limit(self.pool.intensity, Instant::now()) {
            None => {
                tracing::error!(path = slot.path(), "parked after too many crashes");
                slot.set_phase(Phase::Parked);
                if child.companion.is_none() {
                    child.counted = None;
                }
            }
            Some(_) if self.pool.restart == Restart::Temporary => table.retire_child(slot, true),
            Some(count) => {
                let wait = log_restart_and_get_delay(count, slot);
                if wait.is_zero() {
                    drop(table);
                    return self.restart(slot);
                }
                child.timer = Some(ctx.after(wait, Event::Retry(Arc::clone(slot))));
            }
        }
    }

    /// Restarts a child, unless it is running, was removed, or the supervisor is shutting down.
    fn restart(&self, slot: &Arc<Slot>) {
        let spawn = {
            let mut table = self.pool.table();
            let is_open = matches!(table.status, PoolStatus::Open(_));
            let Some(child) = table
                .child_in_slot(slot)
                .filter(|child| is_open && !child.is_running)
            else {
                return;
            };
            child.is_running = true;
            child.timer = None;
            Arc::clone(&child.spawn)
        };

        self.run.count_restart(slot);
        self.run.start_child(slot, &spawn);
    }

    /// Restarts a child at an administrator's request: without backoff, and even if the child is parked (given up after too many
    /// crashes).
    fn restart_now(&self, slot: &Arc<Slot>) {
        let mut table = self.pool.table();
        let Some(child) = table.child_in_slot(slot) else {
            return;
        };

        if child.is_running {
            child.is_restarting = true;
            drop(table);
            return slot.kill(EndReason::Stopped);
        }

        if !matches!(slot.phase(), Phase::Parked | Phase::Waiting) {
            return;
        }
        if child.counted.is_none() {
            child.counted = self.pool.reserve_capacity().ok();
        }
        if child.counted.is_none() {
            return tracing::warn!(path = slot.path(), "not restarted: too many children");
        }

        child.restarts = None;
        drop(table);
        self.restart(slot);
    }

    /// Stops and removes a child whose companion task (such as the task that owns its socket) has ended.
    fn handle_companion_end(&self, ctx: &Context<Event>, slot: &Arc<Slot>) {
        let mut table = self.pool.table();
        let Some(child) = table.child_in_slot(slot) else {
            return;
        };
        child.companion = None;
        if !child.is_running {
            return table.retire_child(slot, false);
        }

        // The phase `Closed` keeps the child from being restarted, even if it crashes while it stops.
        slot.set_phase(Phase::Closed);
        if slot.stop_now() {
            child.timer = Some(ctx.after(STOP_LIMIT, Event::Overdue(Arc::clone(slot))));
        }
    }

    fn kill_all(&self) {
        let left = self.pool.children();
        // Log one warning instead of a crash report for each killed child. There may be so many that they would evict all other
        // reports.
        tracing::warn!(
            path = self.run.slot.path(),
            children = left.len(),
            "killed: not drained by the deadline"
        );
        left.iter().for_each(|slot| self.pool.expel(slot));
    }
}

impl Drop for PoolState {
    fn drop(&mut self) {
        self.run.forbid_child_starts();
        let mut table = self.pool.table();
        // If the supervisor has crashed, it will be restarted, and the addresses of on-demand children must stay valid.
        let will_restart = matches!(table.status, PoolStatus::Open(_));
        table.status = if will_restart {
            PoolStatus::Down
        } else {
            PoolStatus::Closed
        };

        let children = std::mem::take(&mut table.children);
        for child in children.values() {
            if will_restart && self.pool.on_demand {
                child.slot.set_phase(Phase::Waiting);
                table.insert(PoolChild::new(&child.slot, &child.spawn));
            } else {
                child.slot.set_phase(Phase::Closed);
            }
        }
        drop(table);

        for child in children.into_values() {
            if let Some(companion) = &child.companion {
                companion.abort();
            }
            child.slot.kill(EndReason::Stopped);
        }
    }
}
