//! The one way to start a task: [`Tasks`]. A task ends with its actor, and its panic or failure crashes that actor.

mod owner;

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::runtime::Handle;
use tokio::task::{AbortHandle, JoinError, JoinSet};

pub(crate) use self::owner::TaskOwner;
use crate::error::ActorError;
use crate::panics::{CaughtPanic, catch_panic, catching_panic};

/// Boxes a future for `tokio::spawn` or a `JoinSet`. All boxed tasks with the same result type share one copy of tokio's
/// generic code, which the compiler would otherwise generate for each type of future.
pub fn boxed<T>(task: impl Future<Output = T> + Send + 'static) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(task)
}

/// The future of a task. If it returns an error, the task's actor crashes.
type TaskFuture<T> = Pin<Box<dyn Future<Output = Result<T, ActorError>> + Send>>;

/// How a task of [`Tasks`] has ended.
enum TaskOutcome<T> {
    Returned(T),
    /// The task's actor has ended or crashed, perhaps because of this task.
    Interrupted,
    /// The task panicked or failed, but had no actor to crash, so the code that joins the task gets the panic.
    Panicked(CaughtPanic),
}

/// Tasks of one actor, from [`crate::Context::tasks`]. Keep them in the actor's state: dropping the set ends its tasks.
///
/// A task is dropped at its current `.await` when its actor ends. If a task panics or fails, the actor is killed at once, and
/// its supervisor sees a crash that names the task. This happens whether or not the task is ever joined.
#[must_use = "dropping the set ends its tasks"]
pub struct Tasks<T = ()> {
    set: JoinSet<TaskOutcome<T>>,
    owner: Option<Arc<TaskOwner>>,
    /// The runtime on which tasks are spawned; `None` means the runtime of the caller.
    runtime: Option<Handle>,
}

// `Tasks` is unwind safe because a panic cannot leave it half changed. Public types that once held a `JoinSet` and now hold `Tasks`
// need this to stay unwind safe.
impl<T> UnwindSafe for Tasks<T> {}
impl<T> RefUnwindSafe for Tasks<T> {}

impl<T: Send + 'static> Tasks<T> {
    pub(crate) fn with_owner(owner: Option<Arc<TaskOwner>>) -> Self {
        Self {
            set: JoinSet::new(),
            owner,
            runtime: None,
        }
    }

    /// Makes a set of tasks in code that has no [`crate::Context`] at hand. Inside a task of an actor, the new tasks belong to
    /// that actor.
    ///
    /// Anywhere else, such as in [`crate::Actor::handle`], a task's panic or failure continues as a panic in the code that
    /// joins the task. If the task is never joined, the panic is reported like a panic that no actor owns.
    pub fn nested() -> Self {
        Self::with_owner(TaskOwner::current())
    }

    /// Makes this set spawn its tasks on `runtime` instead of the caller's runtime.
    pub fn on(self, runtime: Handle) -> Self {
        Self {
            runtime: Some(runtime),
            ..self
        }
    }

    /// Starts a task whose result [`Self::join_next`] returns. The name appears in crash reports.
    pub fn spawn_for_result(
        &mut self,
        name: &'static str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> AbortHandle {
        // An `async` block instead of `map` would hold the future twice, and double the memory of each task.
        self.start(name, Box::pin(task.map(Ok)))
    }

    /// Waits for the result of the next task that returns; `None` if no task is left. Safe to cancel.
    pub async fn join_next(&mut self) -> Option<T> {
        while let Some(joined) = self.set.join_next().await {
            if let Some(result) = unwrap_joined_task(joined) {
                return Some(result);
            }
        }
        None
    }

    /// Returns the result of a task that has already finished, without waiting.
    pub fn try_join_next(&mut self) -> Option<T> {
        while let Some(joined) = self.set.try_join_next() {
            if let Some(result) = unwrap_joined_task(joined) {
                return Some(result);
            }
        }
        None
    }

    /// The number of tasks that are running, or that have ended but were not joined yet.
    pub fn len(&self) -> usize {
        self.set.len()
    }

    /// Whether the set has no task that is running or waiting to be joined.
    pub fn is_empty(&self) -> bool {
        self.set.is_empty()
    }

    /// Ends all tasks without waiting for them, and forgets their results. The set can be used again.
    pub fn clear(&mut self) {
        self.set = JoinSet::new();
    }

    /// Ends all tasks, and waits until they were dropped.
    pub async fn shutdown(&mut self) {
        self.set.shutdown().await;
    }

    fn start(&mut self, name: &'static str, work: TaskFuture<T>) -> AbortHandle {
        let task = supervise(self.owner.clone(), name, work);
        match &self.runtime {
            Some(runtime) => self.set.spawn_on(task, runtime),
            None => self.set.spawn(task),
        }
    }
}

impl Tasks {
    /// Starts a task. The name appears in crash reports. Tasks that have ended are forgotten, so none needs to be joined.
    pub fn spawn(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> AbortHandle {
        self.forget_ended();
        self.spawn_for_result(name, task)
    }

    /// Starts a task that returns a `Result`. An error crashes the actor. As with [`Self::spawn`], the name appears in crash
    /// reports, and the task need not be joined.
    pub fn spawn_fallible(
        &mut self,
        name: &'static str,
        task: impl Future<Output = Result<(), ActorError>> + Send + 'static,
    ) -> AbortHandle {
        self.forget_ended();
        self.start(name, Box::pin(task))
    }

    /// Starts a task that runs `job` periodically. Two rounds of the job never overlap.
    pub fn spawn_periodic<Round: Future<Output = ()> + Send>(
        &mut self,
        name: &'static str,
        schedule: Periodic,
        mut job: impl FnMut() -> Round + Send + 'static,
    ) -> AbortHandle {
        self.spawn(name, async move {
            tokio::time::sleep(schedule.first_delay).await;
            loop {
                job().await;
                tokio::time::sleep(schedule.pause).await;
            }
        })
    }

    /// How many tasks are still running.
    pub fn running(&mut self) -> usize {
        self.forget_ended();
        self.len()
    }

    /// Converts the set into a value that keeps the tasks running until it is dropped.
    pub fn hold(self) -> HeldTasks {
        let mut holder = JoinSet::new();
        holder.spawn(async move {
            let _tasks = self;
            std::future::pending().await
        });
        holder
    }

    fn forget_ended(&mut self) {
        while self.try_join_next().is_some() {}
    }
}

/// A value that keeps tasks running until it is dropped, from [`Tasks::hold`]. It is a `JoinSet` because some actors have that type as
/// their public state, which must not change. New actors keep [`Tasks`] in their state instead.
pub type HeldTasks = JoinSet<()>;

impl<T> fmt::Debug for Tasks<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tasks")
            .field("len", &self.set.len())
            .finish_non_exhaustive()
    }
}

/// The schedule of a job in [`Tasks::spawn_periodic`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Periodic {
    first_delay: Duration,
    /// The time from the end of one round of the job to the beginning of the next round.
    pause: Duration,
}

impl Periodic {
    /// Runs the job at once, and again after each `pause`, which counts from the end of a round.
    pub const fn every(pause: Duration) -> Self {
        Self {
            first_delay: Duration::ZERO,
            pause,
        }
    }

    /// Delays the first round of the job by `first_delay`.
    #[must_use]
    pub const fn starting_after(self, first_delay: Duration) -> Self {
        Self { first_delay, ..self }
    }
}

/// Runs blocking code on a thread of tokio's pool, beginning at once. A panic continues in the code that awaits the result, and
/// so crashes the actor of that code. If the future was dropped, the panic is reported like a panic that no actor owns.
///
/// Blocking code cannot be interrupted: it runs to its end even if the future is dropped.
pub fn blocking<T, Function>(work: Function) -> impl Future<Output = T> + Send + use<T, Function>
where
    T: Send + 'static,
    Function: FnOnce() -> T + Send + 'static,
{
    let thread = tokio::task::spawn_blocking(move || catch_panic(work));
    async move {
        match thread.await {
            Ok(Ok(result)) => result,
            Ok(Err(panic)) => panic.resume(),
            // The runtime is shutting down, and is about to drop the waiting task too.
            Err(_cancelled) => std::future::pending().await,
        }
    }
}

async fn supervise<T>(
    owner: Option<Arc<TaskOwner>>,
    name: &'static str,
    mut work: TaskFuture<T>,
) -> TaskOutcome<T> {
    if let Some(owner) = owner {
        return match owner.run_task(name, work.as_mut()).await {
            Some(result) => TaskOutcome::Returned(result),
            None => TaskOutcome::Interrupted,
        };
    }

    match catching_panic(work.as_mut()).await {
        Ok(Ok(result)) => TaskOutcome::Returned(result),
        Ok(Err(error)) => TaskOutcome::Panicked(CaughtPanic::new(format!("task {name}: {error}"))),
        Err(panic) => TaskOutcome::Panicked(panic),
    }
}

/// Unwraps the result of a joined task, or resumes its panic. Returns `None` for a task that was aborted or interrupted.
fn unwrap_joined_task<T>(joined: Result<TaskOutcome<T>, JoinError>) -> Option<T> {
    match joined {
        Ok(TaskOutcome::Returned(result)) => Some(result),
        Ok(TaskOutcome::Panicked(panic)) => panic.resume(),
        // A `JoinError` is an abort, or a panic in a destructor, which `supervise` cannot catch. The panic hook has reported
        // such a panic.
        Ok(TaskOutcome::Interrupted) | Err(_) => None,
    }
}
