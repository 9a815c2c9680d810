//! The committer's queue, with limits on the number of tasks and their octets.

use std::collections::VecDeque;

use bytes::Bytes;
use message::id::CommandId;
use parking_lot::{Condvar, Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, oneshot};

use crate::{apply::Outcome, command::Proposal, key::Key, options::Options, propose::ProposeError};

/// The answer to a task: the outcome of a command, if there is one.
pub type Reply = Result<Option<Outcome>, ProposeError>;

/// Something for the committer to do.
#[derive(Debug, Serialize, Deserialize)]
pub enum Task {
    /// Applies a command.
    Propose(Box<Proposal>),
    /// Looks up the first step of a message's history.
    Recall(Key),
    /// Looks up the kept outcome of a command.
    Outcome(CommandId),
    /// Writes chunks of a blob that nothing refers to yet, without a sync.
    Write(Vec<(Key, Bytes)>),
    /// Deletes chunks if the mark of their upload still exists.
    Discard {
        /// The key of that mark.
        upload: Key,
        /// The keys of all chunks that may have been written.
        chunks: Vec<Key>,
    },
    /// Changes nothing, and is answered after all tasks before it.
    Barrier,
    /// Writes the values of these keys again if they are still in clear. For an object, it gives the tenant a key.
    Encrypt(Vec<Key>),
}

/// A task in the queue.
#[derive(Debug)]
pub struct Queued {
    /// What is asked for.
    pub task: Task,
    /// Closed if the caller has stopped waiting.
    pub reply: oneshot::Sender<Reply>,
    /// What it counts towards [`Options::max_queue_octets`].
    pub octets: usize,
}

impl Task {
    const fn is_discard(&self) -> bool {
        matches!(self, Self::Discard { .. })
    }

    /// Whether the caller has stopped waiting for the reply. Some tasks are done although nobody waits.
    #[must_use]
    pub fn is_withdrawn(&self, reply: &oneshot::Sender<Reply>) -> bool {
        reply.is_closed() && !matches!(self, Self::Discard { .. } | Self::Barrier)
    }
}

#[derive(Debug)]
pub(crate) struct Queue {
    waiting: Mutex<Waiting>,
    filled: Condvar,
    /// The same for a replica, which has no thread.
    notify: Notify,
    closing: Notify,
}

#[derive(Debug)]
struct Waiting {
    limits: Options,
    tasks: VecDeque<Queued>,
    octets: usize,
    /// Why no more tasks are taken.
    closed: Option<ProposeError>,
    /// Whether tasks are refused because a remote engine is unavailable.
    is_paused: bool,
    committer_sleeps: bool,
}

impl Queue {
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            waiting: Mutex::new(Waiting {
                limits: options.clone(),
                tasks: VecDeque::new(),
                octets: 0,
                closed: None,
                is_paused: false,
                committer_sleeps: false,
            }),
            filled: Condvar::new(),
            notify: Notify::new(),
            closing: Notify::new(),
        }
    }

    pub(crate) fn configure(&self, options: &Options) {
        self.lock().limits = options.clone();
    }

    /// Adds a task, or refuses it at once if the queue is full or closed. Tasks without octets are never
    /// refused because the queue is full: recalls must be answered, and discarded chunks free space.
    pub(crate) fn push(&self, task: Task, octets: usize) -> oneshot::Receiver<Reply> {
        let (reply, receiver) = oneshot::channel();
        let mut waiting = self.lock();
        let is_full = octets > 0
            && (waiting.tasks.len() >= waiting.limits.max_queue
                || waiting.octets + octets > waiting.limits.max_queue_octets);
        let is_refused = is_full || (waiting.is_paused && !task.is_discard());
        let refusal = waiting
            .closed
            .clone()
            .or(is_refused.then_some(ProposeError::Overloaded));
        if let Some(why) = refusal {
            drop(waiting);
            drop(reply.send(Err(why)));
            return receiver;
        }
        waiting.octets += octets;
        waiting.tasks.push_back(Queued { task, reply, octets });
        let must_wake = std::mem::take(&mut waiting.committer_sleeps);
        drop(waiting);
        if must_wake {
            self.notify.notify_one();
            self.filled.notify_one();
        }
        receiver
    }

    /// Waits for a task. Returns `false` when the queue is closed and empty.
    pub(crate) fn wait(&self) -> bool {
        let mut waiting = self.lock();
        while waiting.tasks.is_empty() && waiting.closed.is_none() {
            waiting.committer_sleeps = true;
            self.filled.wait(&mut waiting);
        }
        !waiting.tasks.is_empty()
    }

    /// Waits for a task without blocking.
    pub(crate) async fn filled(&self) {
        let is_empty = || {
            let mut waiting = self.lock();
            waiting.committer_sleeps = waiting.tasks.is_empty();
            waiting.committer_sleeps
        };
        while is_empty() {
            self.notify.notified().await;
        }
    }

    /// Waits until there is a task, or the store is being closed.
    pub(crate) async fn filled_or_ending(&self) {
        tokio::select! {
            () = self.filled() => {}
            () = self.ending() => {}
        }
    }

    async fn ending(&self) {
        loop {
            let closed = self.closing.notified();
            if self.is_ending() {
                return;
            }
            closed.await;
        }
    }

    /// Takes the tasks that share the next sync.
    pub(crate) fn take(&self) -> Vec<Queued> {
        let mut waiting = self.lock();
        let limits = &waiting.limits;
        let (mut count, mut octets) = (0, 0);
        for task in waiting.tasks.iter().take(limits.max_group.max(1)) {
            if count > 0 && octets + task.octets > limits.max_group_octets {
                break;
            }
            octets += task.octets;
            count += 1;
        }
        waiting.octets -= octets;
        waiting.tasks.drain(..count).collect()
    }

    /// Refuses new tasks; those that wait are still done.
    pub(crate) fn close(&self) {
        self.lock().closed.get_or_insert(ProposeError::Unknown);
        self.filled.notify_one();
        self.closing.notify_waiters();
    }

    /// Whether the store is being closed, or has failed.
    pub(crate) fn is_ending(&self) -> bool {
        matches!(
            self.lock().closed,
            Some(ProposeError::Unknown | ProposeError::Poisoned)
        )
    }

    /// Takes tasks again, unless the store has failed.
    pub(crate) fn reopen(&self) {
        self.lock().closed.take_if(|why| *why != ProposeError::Poisoned);
    }

    /// Refuses all tasks, also those that wait.
    pub(crate) fn refuse(&self, why: &ProposeError) {
        let mut waiting = self.lock();
        waiting.closed = Some(why.clone());
        waiting.octets = 0;
        let tasks = std::mem::take(&mut waiting.tasks);
        drop(waiting);
        self.closing.notify_waiters();
        for task in tasks {
            drop(task.reply.send(Err(why.clone())));
        }
    }

    /// Refuses all tasks until [`Self::resume`]. Deletions of chunks stay, because nobody would repeat them.
    pub(crate) fn pause(&self) {
        let mut waiting = self.lock();
        waiting.is_paused = true;
        for queued in std::mem::take(&mut waiting.tasks) {
            if queued.task.is_discard() {
                waiting.tasks.push_back(queued);
            } else {
                waiting.octets -= queued.octets;
                drop(queued.reply.send(Err(ProposeError::Overloaded)));
            }
        }
    }

    pub(crate) fn resume(&self) {
        self.lock().is_paused = false;
    }

    /// How many tasks and octets wait.
    pub(crate) fn depth(&self) -> (usize, usize) {
        let waiting = self.lock();
        (waiting.tasks.len(), waiting.octets)
    }

    /// Nothing panics while this lock is held.
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock()
    }
}
