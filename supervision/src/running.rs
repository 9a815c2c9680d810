//! The handle to a running supervision tree, with which administrators inspect and control its actors.

use std::convert::Infallible;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::crash::{CrashKind, CrashReport, Subject, truncate_text};
use crate::end::EndReason;
use crate::inspection::Inspection;
use crate::mailbox::{Control, MailboxCounters, NanoInstant, SentMessage};
use crate::panics::{UNOWNED_CLASS, next_unowned_panic};
use crate::run::Event;
use crate::settings::Settings;
use crate::slot::{DynamicChildren, Phase, Slot, SlotChildren};
use crate::supervisor::{Child, DRAIN_GRACE, Supervisor};
use crate::tree::{ClassSummary, Collapsed, Tree, TreePhase};

/// How long [`Running::inspect`] waits for an answer. The time includes waiting behind the messages in the actor's mailbox.
pub const INSPECT_LIMIT: Duration = Duration::from_secs(2);

/// A handle to a running supervision tree. Cheap to clone; dropping the handle does not end the tree.
#[derive(Clone)]
pub struct Running {
    root: Arc<Slot>,
    tree: Arc<Tree>,
}

/// Why an actor could not be inspected or controlled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlError {
    /// The tree has no actor at the given path.
    #[error("no such path")]
    NotFound,
    /// The actor is not running.
    #[error("not running")]
    NotRunning,
    /// A supervisor cannot be suspended.
    #[error("a supervisor cannot be suspended, only a single actor")]
    Supervisor,
    /// The actor did not answer in time.
    #[error("no answer")]
    NoAnswer,
}

/// Where [`Running::inject_panic`] causes a panic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PanicIn {
    /// Panic in the task that handles the actor's messages.
    Actor,
    /// Panic in one of the actor's [`crate::Tasks`]: at once in a running task, or else in the next task that the actor starts.
    Task,
    /// Panic in a dynamic child's companion task, which outlives the child's restarts (see [`crate::Reservation::start_with`]).
    Companion,
}

/// The status and counters of one actor, as a row in a listing of the tree.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The actor's path in the tree, such as `/store/sweeper`.
    pub path: String,
    /// The actor's [`crate::Actor::CLASS`].
    pub class: &'static str,
    /// Where the actor is in its life cycle: starting, running, parked and so on.
    pub phase: Phase,
    /// Whether the actor is suspended.
    pub suspended: bool,
    /// When the actor was last started.
    pub started: Option<SystemTime>,
    /// How often the actor at this path has been restarted.
    pub restarts: u32,
    /// The report of the actor's last crash.
    pub failure: Option<Box<CrashReport>>,
    /// Messages handled since the last start.
    pub handled: u64,
    /// Messages in the mailbox, including the current one.
    pub depth: u64,
    /// The age of the oldest message in the mailbox.
    pub oldest: Option<Duration>,
    /// The mean time to handle a message.
    pub mean: Duration,
    /// The longest time to handle a message.
    pub longest: Duration,
    /// What the message that is being handled is about, such as an email or an account.
    pub subject: Option<Subject>,
}

/// Starts a tree and waits until all static children have started.
///
/// # Errors
/// Returns [`Collapsed`] if a child has crashed more often than the restart limit allows, or if two children of a supervisor
/// have the same name.
pub async fn start(root: Supervisor, settings: Settings) -> Result<Running, Collapsed> {
    let tree = Tree::new(settings);
    let root = Child::from(root);
    root.start_root(&tree);
    let running = Running {
        root: root.slot,
        tree,
    };

    let mut progress = running.tree.progress.subscribe();
    let is_start_over = |progress: &TreePhase| !matches!(progress, TreePhase::Starting);
    if let Ok(TreePhase::Ended(Err(collapsed))) = progress.wait_for(is_start_over).await.as_deref() {
        return Err(collapsed.clone());
    }
    Ok(running)
}

impl Running {
    /// Lists the actor at `path` and all its descendants. The counters are read without asking the actors.
    pub fn tree(&self, path: &str) -> Vec<Row> {
        self.tree_to(path, usize::MAX)
    }

    /// Lists the actor at `path` and its descendants, down to `depth` levels below it.
    pub fn tree_to(&self, path: &str, depth: usize) -> Vec<Row> {
        let mut rows = Vec::new();
        self.survey(path, depth, |row| {
            rows.push(row);
            ControlFlow::Continue(())
        });
        rows
    }

    /// Passes the rows of [`Running::tree_to`] to `see` one by one, until `see` returns `Break`. This avoids collecting them,
    /// since a tree may have 100,000 actors.
    pub fn survey(&self, path: &str, depth: usize, mut see: impl FnMut(Row) -> ControlFlow<()>) {
        let Some(slot) = find(&self.root, path) else {
            return;
        };
        let parent_path = slot.parent().map_or_else(String::new, |parent| parent.path());
        let _ = walk_slots(&slot, &parent_path, depth, &mut |slot, parent_path| {
            see(make_row(slot, parent_path))
        });
    }

    /// The rows of all actors whose oldest message has waited longer than `older_than`.
    pub fn stuck(&self, older_than: Duration) -> Vec<Row> {
        let mut rows = Vec::new();
        self.survey("/", usize::MAX, |row| {
            if row.oldest.is_some_and(|oldest| oldest > older_than) {
                rows.push(row);
            }
            ControlFlow::Continue(())
        });
        rows
    }

    /// The counters of all actors, summed up for each class and sorted by the name of the class.
    pub fn classes(&self) -> Vec<ClassSummary> {
        // Read the totals of the ended actors first, and add the counters of the running actors afterwards. An actor that ends in
        // between is then missed, but never counted twice.
        let mut classes = self.tree.classes();
        let now = NanoInstant::now();

        let _ = walk_slots(&self.root, "", usize::MAX, &mut |slot, _| {
            let mailbox = slot.mailbox();
            let counters = mailbox.as_deref().map(|mailbox| mailbox.read_counters(now));
            let counters = counters.unwrap_or_default();
            let sums = classes.entry(slot.class).or_default();
            sums.actors += 1;
            sums.running += u64::from(slot.phase().is_running());
            sums.parked += u64::from(slot.phase() == Phase::Parked);
            sums.suspended += u64::from(slot.state().is_suspended());
            sums.depth += counters.depth;
            sums.oldest = sums.oldest.max(counters.oldest.unwrap_or_default());
            sums.handled += counters.handled;
            sums.busy += counters.busy;
            sums.longest = sums.longest.max(counters.longest);
            ControlFlow::Continue(())
        });

        let classes = classes.into_iter();
        classes
            .map(|(class, sums)| ClassSummary { class, ..sums })
            .collect()
    }

    /// Replaces the settings, and notifies all running actors through [`crate::Actor::configure`]. Actors that start from now
    /// on get the new settings. The returned future waits until each running actor has applied the settings or has ended.
    pub fn configure(&self, settings: Settings) -> impl Future<Output = ()> + Send + use<> {
        self.tree.set_settings(settings);
        let (done, mut all_done) = mpsc::channel(1);
        self.root.send_control(Control::Configure(done));
        async move {
            all_done.recv().await;
        }
    }

    /// The current settings of the whole tree.
    pub fn settings(&self) -> Settings {
        self.tree.settings()
    }

    /// Asks the actor at `path` to describe its state.
    pub async fn inspect(&self, path: &str) -> Result<Inspection, ControlError> {
        let (reply, answer) = oneshot::channel();
        self.find(path)?.send_control(Control::Inspect(reply));
        match timeout(INSPECT_LIMIT, answer).await {
            Ok(answer) => answer.map_err(|_| ControlError::NotRunning),
            Err(_elapsed) => Err(ControlError::NoAnswer),
        }
    }

    /// Kills an actor and all its descendants at once. The kill counts as a crash.
    pub fn kill(&self, path: &str) -> Result<(), ControlError> {
        self.find(path)?.kill(EndReason::killed("killed"));
        Ok(())
    }

    /// Fault injection: causes a real panic with the text [`crate::INJECTED_PANIC`].
    ///
    /// # Errors
    /// Returns [`ControlError::NotRunning`] if the actor is not running, or if it lacks the chosen place: it has no companion
    /// task, or has made no set of tasks since its start.
    pub fn inject_panic(&self, path: &str, place: PanicIn) -> Result<(), ControlError> {
        let slot = self.find(path)?;
        let owner = match place {
            PanicIn::Actor => {
                if !slot.send_control(Control::Panic) {
                    return Err(ControlError::NotRunning);
                }
                return Ok(());
            }
            PanicIn::Task => slot.state().task_owner(),
            PanicIn::Companion => slot.state().companion_owner(),
        };
        owner.ok_or(ControlError::NotRunning)?.inject_panic();
        Ok(())
    }

    /// Fault injection: sends an actor a message, such as the message that its timer would send later. A message of the wrong
    /// type crashes the actor.
    pub fn inject_message<M: Send + 'static>(&self, path: &str, msg: M) -> Result<(), ControlError> {
        let address = crate::Address::new(self.find(path)?);
        address.cast(msg).map_err(|_| ControlError::NotRunning)
    }

    /// The names of an actor's running tasks; `None` if the actor has made no set of tasks since its start.
    pub fn tasks(&self, path: &str) -> Option<Vec<&'static str>> {
        let owner = self.find(path).ok()?.state().task_owner();
        owner.map(|owner| owner.task_names())
    }

    /// Makes a crash report in this tree for each panic that no actor owns, including earlier panics, and never returns. Needs
    /// [`crate::watch_panics`]. Such a report has the class [`UNOWNED_CLASS`], and the name of the thread instead of a path.
    pub async fn list_unowned_panics(&self) -> Infallible {
        loop {
            let panic = next_unowned_panic().await;
            self.tree.add_crash(&Arc::new(CrashReport {
                path: panic.place,
                class: UNOWNED_CLASS,
                kind: CrashKind::Panic,
                text: truncate_text(panic.text),
                subject: None,
                alive: Duration::ZERO,
                at: SystemTime::now(),
            }));
        }
    }

    /// Suspends an actor after its current message. Further messages wait until the actor is resumed, but it can still be
    /// inspected and configured. A shutdown or a restart ends the suspension.
    ///
    /// # Errors
    /// Fails if the path is unknown, if the actor is not running, or if it is a supervisor.
    pub fn suspend(&self, path: &str) -> Result<(), ControlError> {
        let slot = self.find(path)?;
        if !matches!(slot.below, SlotChildren::Nothing) {
            return Err(ControlError::Supervisor);
        }
        if !slot.suspend() {
            return Err(ControlError::NotRunning);
        }
        Ok(())
    }

    /// Resumes a suspended actor.
    pub fn resume(&self, path: &str) -> Result<(), ControlError> {
        self.find(path)?.resume();
        Ok(())
    }

    /// Restarts an actor, without counting a crash. Also starts a child that is parked (given up after too many crashes).
    ///
    /// # Errors
    /// Returns [`ControlError::NotFound`] for an unknown path or the root, and [`ControlError::NotRunning`] if the actor's
    /// supervisor is not running.
    pub fn restart(&self, path: &str) -> Result<(), ControlError> {
        let slot = self.find(path)?;
        let parent = slot.parent().ok_or(ControlError::NotFound)?;
        let sent = parent.send(SentMessage::new(Event::Restart(slot), NanoInstant::now(), None));
        sent.map(|_| ()).map_err(|_| ControlError::NotRunning)
    }

    /// Asks a dynamic child to shut down gracefully. The child is not killed at the deadline; use [`Running::expel`] for that.
    ///
    /// # Errors
    /// Returns [`ControlError::NotFound`] unless `path` names a dynamic child, and [`ControlError::NotRunning`] if that child
    /// is not running.
    pub fn dismiss(&self, path: &str, deadline: Instant) -> Result<(), ControlError> {
        let is_asked = self.with_dynamic_child(path, |_, slot| slot.drain(deadline))?;
        if !is_asked {
            return Err(ControlError::NotRunning);
        }
        Ok(())
    }

    /// Ends a child of a dynamic supervisor at once, together with its companion task (such as the task that owns its socket),
    /// without counting a crash.
    ///
    /// # Errors
    /// Returns [`ControlError::NotFound`] unless `path` names a dynamic child.
    pub fn expel(&self, path: &str) -> Result<(), ControlError> {
        self.with_dynamic_child(path, |pool, slot| pool.expel(slot))
    }

    fn with_dynamic_child<T>(
        &self,
        path: &str,
        act: impl FnOnce(&dyn DynamicChildren, &Arc<Slot>) -> T,
    ) -> Result<T, ControlError> {
        let slot = self.find(path)?;
        let parent = slot.parent().ok_or(ControlError::NotFound)?;
        match &parent.below {
            SlotChildren::Pool(pool) => Ok(act(&**pool, &slot)),
            _ => Err(ControlError::NotFound),
        }
    }

    /// Graceful shutdown: children end in reverse start order, and are killed at the deadline. Returns when all actors
    /// have ended.
    ///
    /// # Errors
    /// Returns [`Collapsed`] if the tree has crashed, or if an actor cannot be killed because it never awaits.
    pub async fn drain(&self, deadline: Instant) -> Result<(), Collapsed> {
        if !self.root.drain(deadline) {
            self.root.kill(EndReason::killed("killed"));
        }
        let graces = DRAIN_GRACE.saturating_mul(self.root.shutdown_steps().saturating_add(2));
        let last = deadline.max(Instant::now()) + graces;
        match timeout_at(last, self.ended()).await {
            Ok(end) => end,
            Err(_) => Err(Collapsed("an actor cannot be killed".to_owned())),
        }
    }

    /// Waits until all actors have ended.
    ///
    /// # Errors
    /// Returns [`Collapsed`] if the tree ended without a shutdown. The process should then exit with an error.
    pub async fn ended(&self) -> Result<(), Collapsed> {
        let mut progress = self.tree.progress.subscribe();
        let has_ended = |progress: &TreePhase| matches!(progress, TreePhase::Ended(_));
        match progress.wait_for(has_ended).await.as_deref() {
            Ok(TreePhase::Ended(end)) => end.clone(),
            _ => Ok(()),
        }
    }

    /// The latest crash reports, the newest last. At most [`crate::CRASH_REPORTS`] are kept.
    pub fn crash_reports(&self) -> Vec<CrashReport> {
        let reports = self.tree.crashes.latest();
        reports.iter().map(|report| CrashReport::clone(report)).collect()
    }

    /// How often actors have crashed while handling a message about `subject`, such as one email. Counts are kept for at most
    /// [`crate::CRASH_SUBJECTS`] subjects.
    pub fn crashes(&self, subject: Subject) -> u32 {
        self.tree.crashes.crash_count(subject)
    }

    /// Resets to zero the count of crashes that `subject`, such as one email, has caused.
    pub fn forgive(&self, subject: Subject) {
        self.tree.crashes.forget(subject);
    }

    fn find(&self, path: &str) -> Result<Arc<Slot>, ControlError> {
        find(&self.root, path).ok_or(ControlError::NotFound)
    }
}

impl fmt::Debug for Running {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Running").finish_non_exhaustive()
    }
}

/// Finds the actor's place in the tree (its slot) by its path. The key of a dynamic child may contain slashes, so the whole rest of the
/// path is tried as a key first.
fn find(root: &Arc<Slot>, path: &str) -> Option<Arc<Slot>> {
    let mut rest = path.strip_prefix('/')?.trim_end_matches('/');
    let mut slot = Arc::clone(root);
    while !rest.is_empty() {
        let (name, below) = rest.split_once('/').unwrap_or((rest, ""));
        (slot, rest) = match &slot.below {
            SlotChildren::Nothing => return None,
            SlotChildren::Pool(pool) => match pool.child(rest) {
                Some(child) => (child, ""),
                None => (pool.child(name)?, below),
            },
            SlotChildren::Static(children) => {
                (children().into_iter().find(|child| *child.name == *name)?, below)
            }
        };
    }
    Some(slot)
}

/// Calls `see` for an actor's place in the tree (its slot) and for all places below it, each with the path of its parent. The actors of
/// an on-demand subtree that is not running are skipped.
fn walk_slots(
    slot: &Slot,
    parent_path: &str,
    depth: usize,
    see: &mut dyn FnMut(&Slot, &str) -> ControlFlow<()>,
) -> ControlFlow<()> {
    see(slot, parent_path)?;
    let is_idle = slot.phase() == Phase::Idle;
    let Some(depth) = depth.checked_sub(1).filter(|_| !is_idle) else {
        return ControlFlow::Continue(());
    };
    let path = join_path(parent_path, &slot.name);
    let mut children = slot.children().into_iter();
    children.try_for_each(|child| walk_slots(&child, &path, depth, see))
}

fn join_path(parent_path: &str, name: &str) -> String {
    let mut path = String::with_capacity(parent_path.len() + 1 + name.len());
    path.push_str(parent_path.trim_end_matches('/'));
    path.push('/');
    path.push_str(name);
    path
}

fn make_row(slot: &Slot, parent_path: &str) -> Row {
    let mailbox = slot.mailbox();
    let reading = mailbox
        .as_deref()
        .map(|mailbox| mailbox.read_counters(NanoInstant::now()));
    let MailboxCounters {
        depth,
        oldest,
        handled,
        busy,
        longest,
        subject,
    } = reading.unwrap_or_default();
    let state = slot.state();
    Row {
        path: join_path(parent_path, &slot.name),
        class: slot.class,
        phase: slot.phase(),
        suspended: state.is_suspended(),
        started: state.started,
        restarts: state.restarts,
        failure: state.crash.as_deref().cloned().map(Box::new),
        handled,
        depth,
        oldest,
        mean: u32::try_from(handled)
            .ok()
            .and_then(|handled| busy.checked_div(handled))
            .unwrap_or_default(),
        longest,
        subject,
    }
}
