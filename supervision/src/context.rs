//! The [`Context`] gives an actor access to its own address, settings, tasks and timers.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::AbortHandle;

use crate::address::Address;
use crate::crash::{CrashKind, CrashReport, Subject};
use crate::mailbox::{Mailbox, NanoInstant, SentMessage};
use crate::run::Run;
use crate::settings::Settings;
use crate::slot::{Phase, Slot, SlotChildren};
use crate::task::Tasks;

/// An actor's handle to its own address, settings, tasks and timers. It is passed to the functions of [`crate::Actor`].
pub struct Context<M> {
    mailbox: Arc<Mailbox>,
    run: Arc<Run>,
    accepts: PhantomData<fn(M)>,
}

impl<M: Send + 'static> Context<M> {
    pub(crate) fn new(run: Arc<Run>, mailbox: Arc<Mailbox>) -> Self {
        Self {
            mailbox,
            run,
            accepts: PhantomData,
        }
    }

    /// The address of this actor. It stays valid after a restart.
    pub fn address(&self) -> Address<M> {
        Address::new(Arc::clone(&self.run.slot))
    }

    /// The path of this actor in the tree, such as `/store/sweeper`.
    pub fn path(&self) -> String {
        self.run.slot.path()
    }

    /// The current settings of the whole tree.
    pub fn settings(&self) -> Settings {
        self.run.tree.settings()
    }

    /// How often actors of the tree have crashed while handling a message about `subject`, such as one email. Counts are kept for
    /// at most [`crate::CRASH_SUBJECTS`] subjects.
    pub fn crashes(&self, subject: Subject) -> u32 {
        self.run.tree.crashes.crash_count(subject)
    }

    /// The report of the last crash while handling a message about `subject`, if it is among the latest [`crate::CRASH_REPORTS`]
    /// reports. Kills do not count.
    pub fn last_crash(&self, subject: Subject) -> Option<Arc<CrashReport>> {
        let mut reports = self.run.tree.crashes.latest().into_iter();
        reports.rfind(|report| report.subject == Some(subject) && report.kind != CrashKind::Killed)
    }

    /// Calls `handle` for each crash report of the tree, one after the other, and never returns. Each report is passed on only once.
    /// Reports from before this call come first, including crashes of this actor, unless they are no longer among the latest
    /// [`crate::CRASH_REPORTS`].
    pub fn follow_crashes<H: Fn(Arc<CrashReport>) -> F, F: Future<Output = ()>>(
        &self,
        handle: H,
    ) -> impl Future<Output = ()> + use<M, H, F> {
        let tree = Arc::clone(&self.run.tree);
        async move {
            loop {
                let crash = tree.crashes.next_report().await;
                handle(crash).await;
            }
        }
    }

    /// Makes an empty set of tasks. Its tasks end with this actor, and crash this actor if they panic or fail.
    pub fn tasks<T: Send + 'static>(&self) -> Tasks<T> {
        Tasks::with_owner(Some(self.run.task_owner()))
    }

    /// Reports a panic that a task has caught with [`crate::catching`] because the panic concerns only `subject`, such as one
    /// email. The actor keeps running.
    pub fn task_crashed(&self, panic: String, subject: Subject) {
        self.run.record_crash(CrashKind::Panic, panic, Some(subject));
    }

    /// Ends this actor when it has handled the messages in its mailbox. A permanent child is restarted.
    pub fn stop(&self) {
        self.mailbox.stop();
    }

    /// Ends this actor, an idle on-demand child, once it has handled the messages in its mailbox. Calls that arrive meanwhile
    /// start the actor again, so no message is lost. Has no effect during a shutdown.
    ///
    /// If this actor belongs to an on-demand subtree (a branch of [`crate::Branches`]), the whole subtree ends. The subtree starts
    /// again if messages were still waiting for this actor.
    pub fn passivate(&self) {
        let Some(slot) = self.enclosing_dynamic_child() else {
            return;
        };
        if !slot.compare_and_set_phase(Phase::Up, Phase::Passivating) {
            return;
        }

        if let Some(mailbox) = slot.mailbox().as_deref() {
            mailbox.stop();
        }

        // If this actor is part of an on-demand subtree (a branch), the subtree ends without waiting for the actor to empty its
        // mailbox. So if other messages are waiting, have the subtree started again.
        let is_branch = !Arc::ptr_eq(&slot, &self.run.slot);
        if is_branch && self.mailbox.depth() > 1 {
            slot.start_on_demand();
        }
    }

    /// Walks up the tree to the nearest child of a dynamic supervisor: either this actor itself, or the root of the on-demand subtree
    /// that contains this actor.
    fn enclosing_dynamic_child(&self) -> Option<Arc<Slot>> {
        let mut slot = Arc::clone(&self.run.slot);
        while let Some(parent) = slot.parent() {
            if matches!(parent.below, SlotChildren::Pool(_)) {
                return Some(slot);
            }
            slot = parent;
        }
        None
    }

    /// Sends `msg` to this actor after `delay`, unless the returned timer is dropped first.
    pub fn after(&self, delay: Duration, msg: M) -> Timer {
        self.send_when(async move { tokio::time::sleep(delay).await }, msg)
    }

    /// Sends `msg` to this actor when the future `event` has completed, unless the returned timer is dropped first.
    pub(crate) fn send_when(&self, event: impl Future<Output = ()> + Send + 'static, msg: M) -> Timer {
        let message = SentMessage::new(msg, NanoInstant::NEVER, None);
        Timer::start(Arc::clone(&self.mailbox), event, message)
    }

    pub(crate) fn run(&self) -> &Arc<Run> {
        &self.run
    }
}

impl<M> Drop for Context<M> {
    fn drop(&mut self) {
        self.run.release_actor();
    }
}

impl<M> fmt::Debug for Context<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("path", &self.run.slot.path())
            .finish_non_exhaustive()
    }
}

/// The timer of a delayed message. Dropping the timer cancels the message.
#[derive(Debug)]
#[must_use = "dropping the timer cancels the message"]
pub struct Timer(AbortHandle);

impl Timer {
    fn start(
        mailbox: Arc<Mailbox>,
        event: impl Future<Output = ()> + Send + 'static,
        mut message: SentMessage,
    ) -> Self {
        let task = tokio::spawn(async move {
            event.await;
            message.at = NanoInstant::now();
            let _ = mailbox.send(message);
        });
        Self(task.abort_handle())
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        self.0.abort();
    }
}
