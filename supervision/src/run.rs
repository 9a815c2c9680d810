//! A run is one execution of an actor. It lasts from the start until the actor's state is dropped and all its descendants have
//! ended. The actor and its children each hold a reference to the run. When the last reference is dropped, the supervisor is
//! told, and may restart the actor.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use ractor::ActorCell;
use tokio::time::Instant;

use crate::crash::{CrashKind, CrashReport, Subject};
use crate::end::{EndReason, KillSwitch};
use crate::mailbox::{Mailbox, NanoInstant, SentMessage};
use crate::slot::{Phase, Slot};
use crate::task::TaskOwner;
use crate::tree::Tree;

/// A function that makes the arguments of an actor and spawns the actor.
pub(crate) type SpawnFn = Arc<dyn Fn(Arc<Run>) + Send + Sync>;

/// The messages that supervisors handle.
pub(crate) enum Event {
    /// A child has started.
    Started(Arc<Slot>),
    /// A child and all its descendants have ended. The report is present if the child crashed.
    Ended(Arc<Slot>, Option<Arc<CrashReport>>),
    /// The backoff delay before a child's restart has passed.
    Retry(Arc<Slot>),
    /// A child has not ended by its deadline.
    Overdue(Arc<Slot>),
    /// The deadline of a shutdown has passed.
    AllOverdue,
    /// A child's companion task (the task that outlives the child's restarts, such as the owner of its socket) has ended.
    CompanionEnded(Arc<Slot>),
    /// The condition under which a child runs (see `Child::only_while`) may have changed, and must be evaluated again.
    Outdated(Arc<Slot>),
    /// An administrator has asked for the restart of a child.
    Restart(Arc<Slot>),
}

pub(crate) struct Run {
    pub(crate) slot: Arc<Slot>,
    pub(crate) tree: Arc<Tree>,
    began: Instant,
    /// Set when the actor is ending, so that no further child is started.
    closed: AtomicBool,
    kill_switch: Arc<KillSwitch>,
    /// The owner of the actor's tasks. It is made on first use, because sessions, the most numerous actors, have no tasks.
    task_owner: OnceLock<Arc<TaskOwner>>,
    /// The current execution of the supervisor, which lasts as long as any child refers to it. This field must be dropped last, because
    /// dropping it may end the supervisor.
    parent: Option<Arc<Run>>,
}

impl Run {
    /// Starts the root of a tree.
    pub(crate) fn start_root(slot: &Arc<Slot>, spawn: impl FnOnce(Arc<Self>), tree: &Arc<Tree>) {
        Self::start(slot, spawn, Arc::clone(tree), None);
    }

    /// Starts a child of this supervisor, without waiting for the child's `pre_start`.
    pub(crate) fn start_child(self: &Arc<Self>, slot: &Arc<Slot>, spawn: &SpawnFn) {
        Self::start(
            slot,
            |run| spawn(run),
            Arc::clone(&self.tree),
            Some(Arc::clone(self)),
        );
    }

    /// Counts a restart of the child in `slot`, both in the child's own counter and in the totals for its class of actors.
    pub(crate) fn count_restart(&self, slot: &Slot) {
        slot.state().restarts += 1;
        self.tree
            .update_class_totals(slot.class, |totals| totals.restarted += 1);
    }

    fn start(slot: &Arc<Slot>, spawn: impl FnOnce(Arc<Self>), tree: Arc<Tree>, parent: Option<Arc<Self>>) {
        let run = Arc::new(Self {
            slot: Arc::clone(slot),
            tree,
            began: Instant::now(),
            closed: AtomicBool::new(false),
            kill_switch: Arc::default(),
            task_owner: OnceLock::new(),
            parent,
        });

        // Register the kill switch before checking below whether starts are still allowed. A concurrent shutdown first forbids starts
        // and then uses the registered kill switch, so in either order the new actor is stopped.
        slot.begin_run(&run.kill_switch);
        let is_closed = run
            .parent
            .as_ref()
            .is_some_and(|parent| parent.closed.load(Ordering::SeqCst));
        if is_closed || slot.phase() == Phase::Closed {
            run.record_end_reason(EndReason::Stopped);
            return;
        }

        run.tree
            .update_class_totals(slot.class, |totals| totals.started += 1);
        // The caller may be on another tokio runtime, because any call can start an on-demand child.
        let tree = Arc::clone(&run.tree);
        let _entered = tree.runtime.enter();
        spawn(run);
    }

    /// Makes the mailbox for this execution of the actor. From now on the actor can be killed, and a kill that was requested earlier
    /// takes effect.
    pub(crate) fn attach_mailbox(&self, cell: ActorCell) -> Arc<Mailbox> {
        let mailbox = Arc::new(Mailbox::new(cell, self.slot.last_sequence_number()));
        let mut state = self.kill_switch.state();
        state.mailbox = Some(Arc::clone(&mailbox));
        if state.end.is_some() {
            mailbox.kill();
        }
        mailbox
    }

    /// Records why this execution of the actor ends, unless a reason has been recorded already.
    pub(crate) fn record_end_reason(&self, end: EndReason) {
        self.kill_switch.state().end.get_or_insert(end);
    }

    /// Called when the actor's state is dropped. Ends the actor's tasks, and adds its counters to the totals of its class.
    pub(crate) fn release_actor(&self) {
        if let Some(owner) = self.task_owner.get() {
            owner.end();
        }
        if let Some(mailbox) = self.slot.release_actor() {
            let counters = mailbox.read_counters(NanoInstant::NEVER);
            self.tree.update_class_totals(self.slot.class, |totals| {
                totals.handled += counters.handled;
                totals.busy += counters.busy;
            });
        }
    }

    /// Prevents further starts of children.
    pub(crate) fn forbid_child_starts(&self) {
        self.closed.store(true, Ordering::SeqCst);
    }

    /// Tells the supervisor that the actor has started. A static supervisor counts as started once all its children have
    /// started.
    pub(crate) fn announce_started(&self) {
        match &self.parent {
            Some(parent) => parent.send_event(Event::Started(Arc::clone(&self.slot))),
            None => self.tree.announce_started(),
        }
    }

    /// Sends an event to the supervisor whose execution this `Run` is. If that supervisor has been restarted since, the new one does
    /// not get the event.
    pub(crate) fn send_event(&self, event: Event) {
        let mailbox = self.kill_switch.state().mailbox.clone();
        if let Some(mailbox) = mailbox {
            let _ = mailbox.send(SentMessage::new(event, NanoInstant::now(), None));
        }
    }

    /// Logs and records a crash of the actor, and returns the report.
    pub(crate) fn record_crash(
        &self,
        kind: CrashKind,
        text: String,
        subject: Option<Subject>,
    ) -> Arc<CrashReport> {
        self.tree
            .report_crash(&self.slot, kind, text, subject, self.began.elapsed())
    }

    /// The handle that ties background tasks to this execution of the actor: the tasks end with the actor, and their failure crashes
    /// it.
    pub(crate) fn task_owner(&self) -> Arc<TaskOwner> {
        let owner = self.task_owner.get_or_init(|| {
            let kill_switch = Arc::downgrade(&self.kill_switch);
            let owner = TaskOwner::new(&self.slot, &self.tree, kill_switch, self.began);
            self.slot.state().task_owner = Some(Arc::<TaskOwner>::downgrade(&owner));
            owner
        });
        Arc::clone(owner)
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.slot.release_actor();
        let end = self.kill_switch.state().end.take();
        let crash = match end.unwrap_or_else(|| EndReason::killed("killed")) {
            EndReason::Stopped => None,
            EndReason::Crashed { kind, text, subject } => Some(self.record_crash(kind, text, subject)),
        };

        match &self.parent {
            Some(parent) => parent.send_event(Event::Ended(Arc::clone(&self.slot), crash)),
            None => {
                self.slot.close();
                self.tree.record_end(crash);
            }
        }
    }
}
