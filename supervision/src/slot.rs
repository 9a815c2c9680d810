//! A slot is the place of an actor in the tree. Addresses point to the slot, which stays while the actor is restarted.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::SystemTime;

use arc_swap::{ArcSwapOption, Guard};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use crate::crash::CrashReport;
use crate::end::{EndReason, KillSwitch};
use crate::mailbox::{Control, Mailbox, SentMessage};

/// The initial capacity in bytes for an actor's path: enough for the path of a connection.
const PATH_CAPACITY_BYTES: usize = 64;

/// Where the actor at one place in the tree is in its life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Phase {
    /// The actor is not running, and starts when it is called or when its condition becomes true.
    Idle,
    /// The actor is not running yet. It will start after its siblings, after its backoff, or when its previous instance has ended.
    Waiting,
    /// The actor is running its `pre_start`.
    Starting,
    /// The actor has started and handles messages.
    Up,
    /// The actor is shutting down, but still handles messages.
    Draining,
    /// The actor is ending because it is idle. A call waits, and then starts the actor again.
    Passivating,
    /// The actor has crashed too often and is not restarted any more. An administrator can restart it.
    Parked,
    /// The actor has ended and will not be restarted.
    Closed,
}

impl Phase {
    const ALL: [Self; 8] = [
        Self::Idle,
        Self::Waiting,
        Self::Starting,
        Self::Up,
        Self::Draining,
        Self::Passivating,
        Self::Parked,
        Self::Closed,
    ];

    /// Whether an actor exists in this phase, which includes starting and shutting down.
    pub fn is_running(self) -> bool {
        matches!(
            self,
            Self::Starting | Self::Up | Self::Draining | Self::Passivating
        )
    }
}

/// The children of an actor in the tree: none for a plain actor, or those of a static or dynamic supervisor.
pub(crate) enum SlotChildren {
    Nothing,
    /// The children of a static supervisor, in the order of their start.
    Static(Box<dyn Fn() -> Vec<Arc<Slot>> + Send + Sync>),
    Pool(Arc<dyn DynamicChildren>),
}

/// The children of a dynamic supervisor.
pub(crate) trait DynamicChildren: Send + Sync {
    fn children(&self) -> Vec<Arc<Slot>>;

    fn child(&self, key: &str) -> Option<Arc<Slot>>;

    /// Starts an on-demand child that is not running: now, or as soon as its previous instance has ended. Returns false if the child
    /// cannot be started.
    fn start_idle_child(self: Arc<Self>, slot: &Arc<Slot>) -> bool;

    /// Ends a child at once, together with its companion task (such as the task that owns its socket).
    fn expel(&self, slot: &Arc<Slot>);

    /// Marks all children as ended for good, and refuses to start children from now on.
    fn close(&self);

    /// How many actors shut down one after the other when one child is shut down, which is more than one only if the child is a
    /// supervisor. The number is the same for all children of a dynamic supervisor.
    fn shutdown_steps(&self) -> u32;
}

/// Lets administrators and tests list the background tasks of an actor, and inject a panic into one of them. It is also used for a
/// companion task (which outlives the actor's restarts, for example to own a socket) and the tasks that the companion has started.
pub(crate) trait TaskControl: Send + Sync {
    /// Makes one task panic: a running task at once, or else the next task that is started.
    fn inject_panic(&self);

    /// The names of the running tasks, the oldest first.
    fn task_names(&self) -> Vec<&'static str>;
}

pub(crate) struct Slot {
    pub(crate) name: Arc<str>,
    pub(crate) class: &'static str,
    pub(crate) below: SlotChildren,
    /// The supervisor's place in the tree; not set for the root.
    parent: OnceLock<Weak<Slot>>,
    phase: AtomicU8,
    /// The mailbox of the running actor.
    mailbox: ArcSwapOption<Mailbox>,
    /// Notified when a call that waits for the actor should try to send again.
    pub(crate) changed: Notify,
    state: Mutex<SlotState>,
}

/// The data about an actor's place in the tree that changes only when the actor starts, ends or is suspended.
#[derive(Default)]
pub(crate) struct SlotState {
    run: Weak<KillSwitch>,
    /// Gives access to the actor's background tasks, for listing them and for fault injection. Set when the running actor makes its
    /// first `Tasks`.
    pub(crate) task_owner: Option<Weak<dyn TaskControl>>,
    pub(crate) companion_owner: Option<Weak<dyn TaskControl>>,
    pub(crate) started: Option<SystemTime>,
    pub(crate) restarts: u32,
    pub(crate) crash: Option<Arc<CrashReport>>,
    /// The channel that carries control requests (such as inspection) to a suspended actor. Dropping it resumes the actor.
    controls: Option<mpsc::UnboundedSender<Control>>,
    /// Two sequence numbers from before the actor last ended: of the last message that was sent to it, and of the last message that it
    /// began to handle. See [`Mailbox::last_sent_and_begun_numbers`].
    sequences: (u64, u64),
}

impl SlotState {
    pub(crate) fn is_suspended(&self) -> bool {
        self.controls.is_some()
    }

    pub(crate) fn task_owner(&self) -> Option<Arc<dyn TaskControl>> {
        self.task_owner.as_ref()?.upgrade()
    }

    pub(crate) fn companion_owner(&self) -> Option<Arc<dyn TaskControl>> {
        self.companion_owner.as_ref()?.upgrade()
    }
}

impl Slot {
    pub(crate) fn new(name: Arc<str>, class: &'static str, below: SlotChildren, phase: Phase) -> Arc<Self> {
        Arc::new(Self {
            name,
            class,
            below,
            parent: OnceLock::new(),
            phase: AtomicU8::new(phase as u8),
            mailbox: ArcSwapOption::const_empty(),
            changed: Notify::new(),
            state: Mutex::default(),
        })
    }

    /// Links this actor's place in the tree to its supervisor's. Only the first call has an effect.
    pub(crate) fn set_parent(&self, parent: &Arc<Self>) {
        let _ = self.parent.set(Arc::downgrade(parent));
    }

    pub(crate) fn parent(&self) -> Option<Arc<Self>> {
        self.parent.get()?.upgrade()
    }

    pub(crate) fn path(&self) -> String {
        let mut path = self.parent().map_or_else(
            || String::with_capacity(PATH_CAPACITY_BYTES),
            |parent| parent.path(),
        );
        if !path.ends_with('/') {
            path.push('/');
        }
        path + &self.name
    }

    /// If the actor is an on-demand child or belongs to an on-demand subtree, and is not running, starts that child or subtree. Returns
    /// false if waiting for the actor is futile, for example because it has crashed too often and is no longer restarted.
    pub(crate) fn start_on_demand(self: &Arc<Self>) -> bool {
        let parent = self.parent();
        if !parent.as_ref().is_none_or(Self::start_on_demand) {
            return false;
        }
        match (self.phase(), parent.as_ref().map(|parent| &parent.below)) {
            (Phase::Parked | Phase::Closed, _) => false,
            (Phase::Idle | Phase::Passivating | Phase::Waiting, Some(SlotChildren::Pool(pool))) => {
                Arc::clone(pool).start_idle_child(self)
            }
            (Phase::Idle, _) => false,
            _ => true,
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, SlotState> {
        self.state.lock()
    }

    pub(crate) fn mailbox(&self) -> Guard<Option<Arc<Mailbox>>> {
        self.mailbox.load()
    }

    pub(crate) fn phase(&self) -> Phase {
        let phase = usize::from(self.phase.load(Ordering::Acquire));
        Phase::ALL.get(phase).copied().unwrap_or(Phase::Closed)
    }

    /// Changes the phase, and wakes the calls that wait for the actor.
    pub(crate) fn set_phase(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Release);
        match phase {
            Phase::Idle | Phase::Parked | Phase::Closed => self.wake_callers(),
            _ => self.changed.notify_waiters(),
        }
    }

    /// Wakes the calls that wait for this actor or for one of its descendants.
    fn wake_callers(&self) {
        self.changed.notify_waiters();
        self.children().iter().for_each(|slot| slot.wake_callers());
    }

    /// Atomically changes the phase from `from` to `to`. Returns false, and changes nothing, if the phase was not `from`.
    pub(crate) fn compare_and_set_phase(&self, from: Phase, to: Phase) -> bool {
        self.phase
            .compare_exchange(from as u8, to as u8, Ordering::AcqRel, Ordering::Acquire)
            .is_ok()
    }

    /// Sends a message and returns its sequence number. If the actor is not running, the error gives the message back.
    pub(crate) fn send(&self, message: SentMessage) -> Result<u64, Option<SentMessage>> {
        match self.mailbox().as_deref() {
            Some(mailbox) => mailbox.send(message),
            None => Err(Some(message)),
        }
    }

    /// Whether an actor may have begun to handle a message whose reply was dropped.
    pub(crate) fn may_have_begun_handling(&self, sequence: u64) -> bool {
        let (last, begun) = self.state().sequences;
        // The message was sent before the actor last ended, so use the counters that were saved at that end.
        if sequence <= last {
            return sequence <= begun;
        }
        let mailbox = self.mailbox();
        mailbox
            .as_deref()
            .is_none_or(|mailbox| sequence <= mailbox.last_sent_and_begun_numbers().1)
    }

    /// Sends a control request. Returns false if the actor is not running.
    pub(crate) fn send_control(&self, control: Control) -> bool {
        // Hold the lock that `publish_mailbox` also takes. An actor that is just starting then cannot miss new settings: it either gets
        // this request, or reads the settings afterwards.
        let state = self.state();
        match &state.controls {
            Some(controls) => controls.send(control).is_ok(),
            None => self
                .mailbox()
                .as_deref()
                .is_some_and(|mailbox| mailbox.send_control(control)),
        }
    }

    /// Starts the graceful shutdown of the actor. A suspended actor is resumed.
    pub(crate) fn drain(&self, deadline: Instant) -> bool {
        self.compare_and_set_phase(Phase::Up, Phase::Draining);
        self.resume();
        self.send_control(Control::Drain(deadline))
    }

    /// Ends the actor after its current message. Returns whether the actor may be in the middle of a message.
    pub(crate) fn stop_now(&self) -> bool {
        self.resume();
        let mailbox = self.mailbox();
        let Some(mailbox) = mailbox.as_deref() else {
            self.kill(EndReason::Stopped);
            return false;
        };
        mailbox.stop_now();
        mailbox.depth() > 0
    }

    /// Suspends the actor. Returns false if the actor is not running or is ending.
    pub(crate) fn suspend(&self) -> bool {
        let mut state = self.state();
        let mailbox = self.mailbox();
        let (Some(mailbox), Phase::Up) = (mailbox.as_deref(), self.phase()) else {
            return false;
        };
        if state.controls.is_none() {
            let (sender, receiver) = mpsc::unbounded_channel();
            if mailbox.suspend(receiver) {
                state.controls = Some(sender);
            }
        }
        state.is_suspended()
    }

    pub(crate) fn resume(&self) {
        self.state().controls = None;
    }

    /// Records that the actor is being started, and keeps the handle with which it can be killed.
    pub(crate) fn begin_run(&self, run: &Arc<KillSwitch>) {
        let mut state = self.state();
        state.run = Arc::downgrade(run);
        state.task_owner = None;
        state.started = Some(SystemTime::now());
        let phase = self.phase();
        if phase != Phase::Closed {
            self.compare_and_set_phase(phase, Phase::Starting);
        }
    }

    /// The sequence number of the last message that was sent to the actor before it ended. After a restart, its mailbox continues from
    /// there.
    pub(crate) fn last_sequence_number(&self) -> u64 {
        self.state().sequences.0
    }

    /// Makes the mailbox of a started actor available to senders.
    pub(crate) fn publish_mailbox(&self, mailbox: &Arc<Mailbox>) {
        let _state = self.state();
        self.mailbox.store(Some(Arc::clone(mailbox)));
        self.compare_and_set_phase(Phase::Starting, Phase::Up);
        self.changed.notify_waiters();
    }

    /// Clears the actor's place in the tree after its state was dropped. Returns the actor's mailbox, if the actor had finished
    /// starting.
    pub(crate) fn release_actor(&self) -> Option<Arc<Mailbox>> {
        let mut state = self.state();
        let mailbox = self.mailbox.swap(None);
        if let Some(mailbox) = &mailbox {
            state.sequences = mailbox.last_sent_and_begun_numbers();
        }
        state.controls = None;
        let phase = self.phase();
        if phase.is_running() {
            self.compare_and_set_phase(phase, Phase::Waiting);
        }
        mailbox
    }

    /// Kills the actor, if it is running.
    pub(crate) fn kill(&self, end: EndReason) {
        let run = self.state().run.upgrade();
        if let Some(run) = run {
            run.kill(end);
        }
    }

    pub(crate) fn children(&self) -> Vec<Arc<Self>> {
        match &self.below {
            SlotChildren::Nothing => Vec::new(),
            SlotChildren::Pool(pool) => pool.children(),
            SlotChildren::Static(children) => children(),
        }
    }

    /// Marks this actor and its descendants as ended for good, so that none of them is started again.
    pub(crate) fn close(&self) {
        self.set_phase(Phase::Closed);
        match &self.below {
            SlotChildren::Pool(pool) => pool.close(),
            _ => self.children().iter().for_each(|slot| slot.close()),
        }
    }

    /// How many actors may have to shut down one after the other when this actor and its descendants are shut down. Each of them may
    /// need a grace period.
    pub(crate) fn shutdown_steps(&self) -> u32 {
        match &self.below {
            SlotChildren::Nothing => 1,
            SlotChildren::Pool(pool) => pool.shutdown_steps().saturating_add(1),
            SlotChildren::Static(_) => {
                let children = self.children();
                let steps = children.iter().map(|slot| slot.shutdown_steps());
                steps.fold(1, u32::saturating_add)
            }
        }
    }
}
