//! The actor of a static supervisor: starts, restarts and shuts down its children.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Child, DRAIN_GRACE, StaticSupervisor};
use crate::actor::{Actor, Drained};
use crate::address::TIMEOUT_IN_PLACE_OF_OVERFLOW;
use crate::context::{Context, Timer};
use crate::crash::CrashReport;
use crate::end::EndReason;
use crate::error::ActorError;
use crate::inspection::Inspection;
use crate::restart::{Intensity, RecentRestarts, Restart, log_restart_and_get_delay};
use crate::run::{Event, Run};
use crate::settings::Settings;
use crate::slot::Phase;
use crate::strategy::ChildStage;

/// The actor of a static supervisor. When this actor ends, its children are killed; when it is restarted, its children are too.
pub(super) struct StaticSupervisorActor;

pub(super) struct StaticSupervisorState {
    run: Arc<Run>,
    group: Arc<StaticSupervisor>,
    children: Vec<SupervisedChild>,
    restarts: RecentRestarts,
    /// True until all children have started for the first time.
    is_starting: bool,
    shutdown: Option<Shutdown>,
}

/// A shutdown in progress. Children from `index` on are ending or have ended.
struct Shutdown {
    deadline: Instant,
    index: usize,
}

/// A child specification together with the supervisor's bookkeeping about that child.
struct SupervisedChild {
    child: Arc<Child>,
    stage: ChildStage,
    /// The recent restarts of this child, which determine its backoff.
    restarts: RecentRestarts,
    /// The timer of the child's restart backoff, or of its shutdown deadline.
    timer: Option<Timer>,
    /// Sends `Event::Outdated` when the condition under which the child runs (see `Child::only_while`) must be evaluated again.
    condition: Option<Timer>,
    /// The deadline of the child's shutdown, if a shutdown has begun.
    deadline: Option<Instant>,
}

impl Actor for StaticSupervisorActor {
    const CLASS: &'static str = "supervisor";
    type Msg = Event;
    type Args = Arc<StaticSupervisor>;
    type State = StaticSupervisorState;

    async fn pre_start(
        ctx: &Context<Event>,
        group: Arc<StaticSupervisor>,
    ) -> Result<StaticSupervisorState, ActorError> {
        let children = group.children();
        let mut names = HashSet::new();
        if let Some(twice) = children.iter().find(|child| !names.insert(&child.slot.name)) {
            return Err(ActorError(format!("two children named {:?}", twice.slot.name)));
        }

        let mut state = StaticSupervisorState {
            run: Arc::clone(ctx.run()),
            children: children.into_iter().map(SupervisedChild::new).collect(),
            group,
            restarts: RecentRestarts::default(),
            is_starting: true,
            shutdown: None,
        };
        state.configure_children(ctx)?;
        state.start_ready_children(ctx);
        Ok(state)
    }

    async fn handle(
        ctx: &Context<Event>,
        event: Event,
        state: &mut StaticSupervisorState,
    ) -> Result<(), ActorError> {
        let (Event::Started(slot)
        | Event::Ended(slot, _)
        | Event::Retry(slot)
        | Event::Overdue(slot)
        | Event::Restart(slot)
        | Event::Outdated(slot)
        | Event::CompanionEnded(slot)) = &event
        else {
            return Ok(());
        };
        let is_in_slot = |known: &SupervisedChild| Arc::ptr_eq(&known.child.slot, slot);
        let Some(index) = state.children.iter().position(is_in_slot) else {
            return Ok(());
        };
        let Some(supervised) = state.children.get_mut(index) else {
            return Ok(());
        };

        match (event, supervised.stage) {
            (Event::Started(_), ChildStage::Starting) => supervised.stage = ChildStage::Up,
            (Event::Retry(_), ChildStage::Waiting) => supervised.stage = ChildStage::Due,
            (Event::Overdue(slot), _) => slot.kill(EndReason::killed("killed: not drained by the deadline")),
            (Event::Ended(_, crash), _) => state.handle_child_end(ctx, index, crash.as_deref())?,
            (Event::Outdated(_), _) if state.shutdown.is_some() || supervised.deadline.is_some() => {}
            (Event::Outdated(_), ChildStage::Done) => supervised.stage = ChildStage::Due,
            (Event::Outdated(slot), ChildStage::Starting | ChildStage::Up) => {
                supervised.stage = ChildStage::Restarting;
                slot.kill(EndReason::Stopped);
            }
            (Event::Restart(_), _) if supervised.deadline.is_none() => {
                state.restart_child_and_siblings(index)
            }
            _ => {}
        }

        state.start_ready_children(ctx);
        state.continue_shutdown(ctx);
        Ok(())
    }

    async fn configure(
        ctx: &Context<Event>,
        _: &Settings,
        state: &mut StaticSupervisorState,
    ) -> Result<(), ActorError> {
        state.configure_children(ctx)?;
        state.start_ready_children(ctx);
        Ok(())
    }

    async fn drain(
        ctx: &Context<Event>,
        deadline: Instant,
        state: &mut StaticSupervisorState,
    ) -> Result<Drained, ActorError> {
        let index = state.children.len();
        state.shutdown.get_or_insert(Shutdown { deadline, index });
        state.continue_shutdown(ctx);
        Ok(Drained::Later)
    }

    fn inspect(state: &StaticSupervisorState) -> Inspection {
        Inspection::default()
            .with("strategy", format!("{:?}", state.group.strategy))
            .with("children", state.children.len())
            .with("starting", state.is_starting)
            .with("draining", state.shutdown.is_some())
    }
}

impl Drop for StaticSupervisorState {
    fn drop(&mut self) {
        self.run.forbid_child_starts();
        for supervised in self.children.iter().rev() {
            supervised.child.slot.kill(EndReason::Stopped);
        }
    }
}

impl StaticSupervisorState {
    /// Decides whether the child at `index`, which has ended, is restarted or stays down.
    fn handle_child_end(
        &mut self,
        ctx: &Context<Event>,
        index: usize,
        crash: Option<&CrashReport>,
    ) -> Result<(), ActorError> {
        let Some(supervised) = self.children.get_mut(index) else {
            return Ok(());
        };
        supervised.timer = None;
        let restart = supervised.child.restart;

        if supervised.deadline.is_some() {
            supervised.mark_done();
            // The settings may ask for a new child with the same name, which had to wait until the old child ended.
            return self.configure_children(ctx);
        }

        match supervised.stage {
            ChildStage::Restarting if restart != Restart::Temporary => supervised.stage = ChildStage::Due,
            ChildStage::Restarting => supervised.mark_done(),
            _ if restart.should_restart(crash.is_some()) => return self.restart(ctx, index, crash),
            _ => supervised.mark_done(),
        }
        Ok(())
    }

    /// Restarts a child that has ended, and its siblings as the strategy requires. Fails, which crashes the supervisor, if the
    /// restart limit is exceeded.
    fn restart(
        &mut self,
        ctx: &Context<Event>,
        index: usize,
        crash: Option<&CrashReport>,
    ) -> Result<(), ActorError> {
        let intensity = self.group.intensity;
        let now = Instant::now();
        let Some(supervised) = self.children.get_mut(index) else {
            return Ok(());
        };
        let slot = Arc::clone(&supervised.child.slot);

        // The restart limit applies to all children together, while the backoff depends only on the restarts of this child.
        let own_count = supervised.restarts.count_if_within_limit(intensity, now);
        let total_count = self.restarts.count_if_within_limit(intensity, now);
        let (Some(_), Some(count)) = (total_count, own_count) else {
            let Intensity { restarts, period } = intensity;
            let path = slot.path();
            let last = crash.map_or_else(|| "it stopped".to_owned(), ToString::to_string);
            return Err(ActorError(format!(
                "restart intensity exceeded ({restarts} in {period:?}) by {path}; last: {last}"
            )));
        };

        let wait = log_restart_and_get_delay(count, &slot);
        supervised.stage = ChildStage::Done;
        self.restart_child_and_siblings(index);
        if !wait.is_zero()
            && let Some(supervised) = self.children.get_mut(index)
        {
            supervised.stage = ChildStage::Waiting;
            supervised.timer = Some(ctx.after(wait, Event::Retry(slot)));
        }
        Ok(())
    }

    /// Restarts the child at `index`, and its siblings as the strategy requires. Children that are running are stopped first.
    fn restart_child_and_siblings(&mut self, index: usize) {
        let affected = self
            .group
            .strategy
            .positions_restarted_together(index, self.children.len());
        for at in affected.rev() {
            let Some(supervised) = self.children.get_mut(at) else {
                continue;
            };
            let SupervisedChild { child, stage, .. } = supervised;
            let is_sibling = at != index;
            if supervised.deadline.is_some() || (is_sibling && *stage == ChildStage::Waiting) {
                continue;
            }
            match stage {
                ChildStage::Up | ChildStage::Starting => {
                    *stage = ChildStage::Restarting;
                    child.slot.kill(EndReason::Stopped);
                }
                // As in OTP, a temporary child that has ended is not restarted together with its siblings.
                ChildStage::Done if is_sibling && child.restart == Restart::Temporary => continue,
                ChildStage::Done | ChildStage::Waiting => *stage = ChildStage::Due,
                ChildStage::Due | ChildStage::Restarting => continue,
            }
            self.run.count_restart(&child.slot);
        }
    }

    /// Adds and removes children according to the current settings.
    fn configure_children(&mut self, ctx: &Context<Event>) -> Result<(), ActorError> {
        let group = Arc::clone(&self.group);
        let Some(configured) = group.configured.as_ref().filter(|_| self.shutdown.is_none()) else {
            return Ok(());
        };
        let settings = ctx.settings();
        let wanted = (configured.wanted)(&settings);
        let now = Instant::now();
        let deadline = now
            .checked_add((configured.deadline)(&settings))
            .unwrap_or(now + TIMEOUT_IN_PLACE_OF_OVERFLOW);

        // Shut down the children that are no longer wanted. Each stays in the list until it has ended.
        self.children.retain_mut(|supervised| {
            let slot = &supervised.child.slot;
            let is_wanted = |kind| {
                wanted
                    .iter()
                    .any(|(name, as_kind)| **name == *slot.name && as_kind == kind)
            };
            if supervised.deadline.is_none() && supervised.child.kind.as_ref().is_none_or(is_wanted) {
                return true;
            }
            supervised.shut_down(ctx, deadline);
            let has_ended = supervised.stage == ChildStage::Done;
            if has_ended {
                supervised.child.slot.close();
            }
            !has_ended
        });

        // Add the wanted children that are missing.
        for (name, kind) in wanted {
            // The name is taken by a child that stays, or by a removed child that is still ending.
            if self.children.iter().any(|known| *known.child.slot.name == *name) {
                continue;
            }

            let child = (configured.make)(&settings, &name);
            if *child.slot.name != *name {
                return Err(ActorError(format!(
                    "a child {:?} made for {name:?}",
                    child.slot.name
                )));
            }

            child.slot.set_parent(&self.run.slot);
            let kind = Some(kind);
            self.children
                .push(SupervisedChild::new(Arc::new(Child { kind, ..child })));
        }

        let children = self
            .children
            .iter()
            .map(|supervised| Arc::clone(&supervised.child));
        group.set_children(children.collect());
        Ok(())
    }

    /// Starts the children that may be started now.
    fn start_ready_children(&mut self, ctx: &Context<Event>) {
        let mut stages: Vec<ChildStage> = self.children.iter().map(|supervised| supervised.stage).collect();
        for (index, supervised) in self.children.iter_mut().enumerate() {
            if !self.group.strategy.may_start(self.is_starting, index, &stages) {
                continue;
            }
            if !supervised.meets_condition(ctx) {
                supervised.stage = ChildStage::Done;
                supervised.child.slot.set_phase(Phase::Idle);
                if let Some(stage) = stages.get_mut(index) {
                    *stage = ChildStage::Done;
                }
                continue;
            }

            supervised.stage = ChildStage::Starting;
            let Child { slot, spawn, .. } = &*supervised.child;
            slot.set_phase(Phase::Waiting);
            self.run.start_child(slot, spawn);
        }

        let is_up = |stage: &ChildStage| matches!(stage, ChildStage::Up | ChildStage::Done);
        if self.is_starting && stages.iter().all(is_up) {
            self.is_starting = false;
            self.run.announce_started();
        }
    }

    /// Shuts the children down one after the other, beginning with the last, and stops the supervisor when all have ended.
    fn continue_shutdown(&mut self, ctx: &Context<Event>) {
        let Some(Shutdown { deadline, index }) = &mut self.shutdown else {
            return;
        };
        let deadline = (*deadline).max(Instant::now() + DRAIN_GRACE);

        loop {
            // Wait for the child that was last asked to shut down.
            let ending = self.children.get(*index);
            if ending.is_some_and(|supervised| supervised.stage != ChildStage::Done) {
                return;
            }
            let Some(next) = index.checked_sub(1) else {
                break;
            };
            *index = next;
            if let Some(supervised) = self.children.get_mut(next) {
                supervised.shut_down(ctx, deadline);
            }
        }

        ctx.stop();
    }
}

impl SupervisedChild {
    fn new(child: Arc<Child>) -> Self {
        Self {
            child,
            stage: ChildStage::Due,
            restarts: RecentRestarts::default(),
            timer: None,
            condition: None,
            deadline: None,
        }
    }

    fn meets_condition(&mut self, ctx: &Context<Event>) -> bool {
        let Some(condition) = &self.child.condition else {
            return true;
        };
        let (holds, outdated) = condition();
        self.condition = Some(ctx.send_when(outdated, Event::Outdated(Arc::clone(&self.child.slot))));
        holds
    }

    /// Begins the shutdown of the child, which must end by `deadline`. If a shutdown has begun already, the deadline can only
    /// be shortened.
    fn shut_down(&mut self, ctx: &Context<Event>, deadline: Instant) {
        let slot = &self.child.slot;
        match self.stage {
            ChildStage::Due | ChildStage::Waiting | ChildStage::Done => return self.mark_done(),
            _ if self.deadline.is_some_and(|told| told <= deadline) => return,
            ChildStage::Up if self.deadline.is_some() || slot.drain(deadline) => {
                // A child that is a supervisor shuts its own children down one after the other, so allow a grace period for each of
                // them.
                let grace = match slot.shutdown_steps() {
                    1 => Duration::ZERO,
                    steps => DRAIN_GRACE.saturating_mul(steps),
                };
                let wait = deadline.saturating_duration_since(Instant::now()) + grace;
                self.timer = Some(ctx.after(wait, Event::Overdue(Arc::clone(slot))));
            }
            ChildStage::Up | ChildStage::Starting | ChildStage::Restarting => slot.kill(EndReason::Stopped),
        }
        self.deadline = Some(deadline);
    }

    /// Marks the child as ended for good, so that it is not started again and calls to it fail.
    fn mark_done(&mut self) {
        self.stage = ChildStage::Done;
        self.timer = None;
        self.child.slot.set_phase(Phase::Closed);
    }
}
