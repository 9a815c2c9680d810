//! The committer's queue of tasks, with limits on their number and their total size in bytes.

use std::collections::VecDeque;

use bytes::Bytes;
use message::id::CommandId;
use parking_lot::{Condvar, Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, oneshot};

use crate::{
    apply::Outcome, command::Proposal, engine::remote::QueueControl, key::Key, options::Options,
    propose::ProposeError,
};

/// The answer to a task: the outcome of a command, if there is one.
pub type Reply = Result<Option<Outcome>, ProposeError>;

/// A request to the committer: a command, a query, or a write of chunks.
#[derive(Debug, Serialize, Deserialize)]
pub enum Task {
    /// Applies a proposed command to the store.
    Propose(Box<Proposal>),
    /// Checks whether a message was accepted, by looking up the key of the first step in its delivery history.
    Recall(Key),
    /// Looks up the stored outcome of the command with this id.
    Outcome(CommandId),
    /// Writes chunks of a message that is still being received, so that no record refers to them yet. The write is not synced to
    /// disk.
    Write(Vec<(Key, Bytes)>),
    /// Deletes the chunks of an upload, if the upload's marker record still exists.
    Discard {
        /// The key of the upload's marker record. A command that accepts the blob deletes this record.
        upload: Key,
        /// The keys of all chunks that may have been written.
        chunks: Vec<Key>,
    },
    /// Changes nothing, and is answered after all tasks before it.
    Barrier,
    /// Encrypts the values of these keys if they are still in plain text. For the key of an object in the S3 bucket, it only
    /// makes sure that the tenant has an encryption key.
    Encrypt(Vec<Key>),
}

/// A task in the committer's queue, with the channel for its answer.
#[derive(Debug)]
pub struct Queued {
    /// The work that the committer is asked to do.
    pub task: Task,
    /// The channel for the answer. It is closed if the caller has stopped waiting.
    pub reply: oneshot::Sender<Reply>,
    /// The bytes that this task counts towards [`Options::max_queue_octets`].
    pub octets: usize,
}

impl Task {
    const fn is_discard(&self) -> bool {
        matches!(self, Self::Discard { .. })
    }

    /// Whether the task should be skipped because its caller has stopped waiting. Two kinds of task are never skipped: deletions
    /// of chunks, and barriers, which only wait for the tasks before them.
    #[must_use]
    pub fn is_withdrawn(&self, reply: &oneshot::Sender<Reply>) -> bool {
        reply.is_closed() && !matches!(self, Self::Discard { .. } | Self::Barrier)
    }
}

#[derive(Debug)]
pub(crate) struct Queue {
    waiting: Mutex<QueueState>,
    /// Wakes the committer thread when a task arrives or the queue is closed.
    filled: Condvar,
    /// Wakes the async task that reads this queue when work arrives. A cluster replica has such a task instead of a committer
    /// thread.
    notify: Notify,
    closing: Notify,
}

#[derive(Debug)]
struct QueueState {
    limits: Options,
    tasks: VecDeque<Queued>,
    octets: usize,
    /// Set when the queue is closed: the error with which new tasks are refused.
    closed: Option<ProposeError>,
    /// Whether tasks are refused because a remote engine is unavailable.
    is_paused: bool,
    committer_sleeps: bool,
}

impl Queue {
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            waiting: Mutex::new(QueueState {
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

    /// Adds a task, or refuses it at once if the queue is full or closed. A task with a size of zero is never refused because
    /// the queue is full: queries must be answered, and deletions of chunks free space.
    pub(crate) fn push(&self, task: Task, octets: usize) -> oneshot::Receiver<Reply> {
        let (reply, receiver) = oneshot::channel();
        let mut waiting = self.lock();

        let is_full = octets > 0
            && (waiting.tasks.len() >= waiting.limits.max_queue
                || waiting.octets + octets > waiting.limits.max_queue_octets);
        let is_refused = is_full || (waiting.is_paused && !task.is_discard());
        let mut refusal = waiting.closed.clone();
        if refusal.is_none() && is_refused {
            refusal = Some(ProposeError::Overloaded);
        }
        if let Some(error) = refusal {
            drop(waiting);
            drop(reply.send(Err(error)));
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

    /// Waits for a task asynchronously, without blocking the thread.
    pub(crate) async fn wait_for_task(&self) {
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
    pub(crate) async fn wait_for_task_or_end(&self) {
        tokio::select! {
            () = self.wait_for_task() => {}
            () = self.wait_for_end() => {}
        }
    }

    async fn wait_for_end(&self) {
        loop {
            let closed = self.closing.notified();
            if self.is_ending() {
                return;
            }
            closed.await;
        }
    }

    /// Takes the next group of tasks, which will share one sync. The first task is taken even if it exceeds the group's size
    /// limit.
    pub(crate) fn take(&self) -> Vec<Queued> {
        let mut waiting = self.lock();
        let limits = &waiting.limits;
        let mut count = 0;
        let mut octets = 0;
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

    /// Refuses new tasks. Tasks that are already waiting are still performed.
    pub(crate) fn close(&self) {
        self.lock().closed.get_or_insert(ProposeError::Unknown);
        self.filled.notify_one();
        self.closing.notify_waiters();
    }

    /// Accepts tasks again, unless the store has failed.
    pub(crate) fn reopen(&self) {
        self.lock()
            .closed
            .take_if(|error| *error != ProposeError::Poisoned);
    }

    /// The number of waiting tasks, and their total size in bytes.
    pub(crate) fn depth(&self) -> (usize, usize) {
        let waiting = self.lock();
        (waiting.tasks.len(), waiting.octets)
    }

    /// Locks the queue. No code that can panic runs while this lock is held.
    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.waiting.lock()
    }
}

impl QueueControl for Queue {
    fn is_ending(&self) -> bool {
        matches!(
            self.lock().closed,
            Some(ProposeError::Unknown | ProposeError::Poisoned)
        )
    }

    fn refuse(&self, error: &ProposeError) {
        let mut waiting = self.lock();
        waiting.closed = Some(error.clone());
        waiting.octets = 0;
        let tasks = std::mem::take(&mut waiting.tasks);
        drop(waiting);

        self.closing.notify_waiters();
        for task in tasks {
            drop(task.reply.send(Err(error.clone())));
        }
    }

    fn pause(&self) {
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

    fn resume(&self) {
        self.lock().is_paused = false;
    }
}
