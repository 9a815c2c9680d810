//! The link between tasks and the actor that owns them: the end of the actor ends the tasks, and a task's panic or failure
//! crashes the actor.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Poll, Waker};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::crash::CrashKind;
use crate::end::{EndReason, KillSwitch};
use crate::error::ActorError;
use crate::panics::{catch_panic_as_text, injected_panic};
use crate::slot::{Slot, TaskControl};
use crate::tree::Tree;

tokio::task_local! {
    /// Links the task that is being polled to its actor, so that nested tasks belong to the same actor.
    static CURRENT: Arc<TaskOwner>;
}

/// Ties background tasks to one run (execution) of an actor: ends the tasks when the run ends, and crashes the actor when a task
/// fails. A companion task, which outlives the restarts of its actor, has a separate `TaskOwner` for itself and its nested tasks.
pub(crate) struct TaskOwner {
    slot: Arc<Slot>,
    tree: Arc<Tree>,
    /// The handle that kills the actor when a task fails. Empty for a companion task (such as the owner of a socket), which outlives
    /// the restarts of its actor.
    kill_switch: Weak<KillSwitch>,
    began: Instant,
    has_ended: AtomicBool,
    /// Set by fault injection: the next task that is polled panics.
    must_panic: AtomicBool,
    tasks: Mutex<RunningTasks>,
}

#[derive(Default)]
struct RunningTasks {
    last_number: u64,
    by_number: BTreeMap<u64, (&'static str, Waker)>,
}

/// Keeps a task in its owner's list of running tasks, until this value is dropped.
struct Registration<'a> {
    owner: &'a TaskOwner,
    number: u64,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.owner.tasks.lock().by_number.remove(&self.number);
    }
}

impl TaskOwner {
    pub(crate) fn new(
        slot: &Arc<Slot>,
        tree: &Arc<Tree>,
        kill_switch: Weak<KillSwitch>,
        began: Instant,
    ) -> Arc<Self> {
        Arc::new(Self {
            slot: Arc::clone(slot),
            tree: Arc::clone(tree),
            kill_switch,
            began,
            has_ended: AtomicBool::new(false),
            must_panic: AtomicBool::new(false),
            tasks: Mutex::default(),
        })
    }

    /// Returns the link to the actor that has started the calling task, or `None` outside the tasks of actors.
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// Polls a task's future until it returns. Returns `None` if the task has panicked or failed, or if the owner has ended.
    pub(crate) async fn run_task<T, Work>(
        self: &Arc<Self>,
        name: &'static str,
        mut work: Pin<&mut Work>,
    ) -> Option<T>
    where
        Work: Future<Output = Result<T, ActorError>> + ?Sized,
    {
        // Register the task before checking `has_ended` and `must_panic`, so that the task is woken if either flag is set after the
        // check.
        let _registration = poll_fn(|cx| Poll::Ready(self.register(name, cx.waker()))).await;

        let polling = poll_fn(|cx| {
            if self.has_ended.load(Ordering::SeqCst) {
                return Poll::Ready(None);
            }
            let polled = catch_panic_as_text(|| {
                if self.must_panic.load(Ordering::SeqCst) && self.must_panic.swap(false, Ordering::SeqCst) {
                    injected_panic();
                }
                work.as_mut().poll(cx)
            });
            match polled {
                Ok(Poll::Pending) => return Poll::Pending,
                Ok(Poll::Ready(Ok(result))) => return Poll::Ready(Some(result)),
                Ok(Poll::Ready(Err(error))) => self.crash(CrashKind::Error, name, &error.0),
                Err(panic) => self.crash(CrashKind::Panic, name, &panic),
            }
            Poll::Ready(None)
        });
        CURRENT.scope(Arc::clone(self), polling).await
    }

    /// Ends all tasks at their current `.await`. Tasks that are started later end at once.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
        self.wake_all();
    }

    fn register(&self, name: &'static str, waker: &Waker) -> Registration<'_> {
        let mut tasks = self.tasks.lock();
        tasks.last_number += 1;
        let number = tasks.last_number;
        tasks.by_number.insert(number, (name, waker.clone()));
        Registration { owner: self, number }
    }

    fn wake_all(&self) {
        // Collect the wakers under the lock, but wake the tasks after releasing it. A runtime that is shutting down drops a woken task
        // at once, and dropping a task takes the same lock.
        let wakers: Vec<Waker> = {
            let tasks = self.tasks.lock();
            tasks.by_number.values().map(|(_, waker)| waker.clone()).collect()
        };
        wakers.into_iter().for_each(Waker::wake);
    }

    fn crash(&self, kind: CrashKind, task: &str, cause: &str) {
        let text = format!("task {task}: {cause}");

        // Kill the actor before ending its other tasks, so that the actor cannot mistake their end for a regular one.
        let is_reported = self.kill_switch.upgrade().is_some_and(|kill_switch| {
            let end = EndReason::Crashed {
                kind,
                text: text.clone(),
                subject: None,
            };
            !self.has_ended.load(Ordering::SeqCst) && kill_switch.kill(end)
        });
        self.end();

        // If the kill above did not record this task's failure as the cause of the actor's end, the failure must be reported here. An
        // error is ignored if the actor was already ending, because errors are normal then, but a panic is always a bug.
        let is_companion = Weak::ptr_eq(&self.kill_switch, &Weak::new());
        if !is_reported && (is_companion || kind == CrashKind::Panic) {
            self.tree
                .report_crash(&self.slot, kind, text, None, self.began.elapsed());
        }
    }
}

impl TaskControl for TaskOwner {
    fn inject_panic(&self) {
        self.must_panic.store(true, Ordering::SeqCst);
        self.wake_all();
    }

    fn task_names(&self) -> Vec<&'static str> {
        let tasks = self.tasks.lock();
        tasks.by_number.values().map(|(name, _)| *name).collect()
    }
}
