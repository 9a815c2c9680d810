//! The store of a member of a cluster. Such a store has no committer thread: the replicated log calls the committer's steps one
//! by one.
//!
//! Each node [takes](Replica::take) its waiting tasks. The leader [evaluates](Evaluation) the tasks of all nodes, which gives
//! writes and answers. When a majority of the nodes has stored these in its log, each node [applies the writes](Replica::write)
//! and [answers](PendingTasks::answer) its own callers. Only the leader runs commands, so nodes may have different versions of
//! a command's code.
//!
//! Answers and changes are encoded apart from the writes. A node that cannot decode them, because the leader has a newer
//! version, still applies the log entry; otherwise the node would stop at that entry at every start.

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering::SeqCst},
    time::{Duration, Instant},
};

use bytes::Bytes;
use invariant::Invariant;
use message::time::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::{
    apply::{Writes, write_size_bytes},
    command::Proposal,
    committer::Batch,
    engine::{Group, StoreError, Write, remote::QueueControl as _, sequence},
    feed::Committed,
    key::{Key, Keyspace, webhook::WEBHOOKS},
    propose::ProposeError,
    queue::{Reply, Task},
    sealing::Sealer,
    shared::Core,
};

/// Once a request to the leader, or a log entry, has reached this many bytes, no further task is added to it.
const TASK_GROUP_TARGET_BYTES: usize = 4 << 20;
/// The most tasks that the leader takes from one request. The sender sends the remaining tasks again.
const MAX_FORWARDED_TASKS: usize = 4096;
/// The most requests to delete the chunks of abandoned uploads that a node keeps while the cluster has no leader. Further uploads
/// are left to the cleanup at the next start.
const MAX_DEFERRED_CHUNK_DELETIONS: usize = 4096;
/// The delay between two attempts to write on a full disk.
const FULL_DISK_PAUSE: Duration = Duration::from_millis(200);

/// The first byte of an encrypted list of change notifications in the replicated log. An unencrypted list begins with its length
/// instead, which is never 0.
const ENCRYPTED_CHANGES_TAG: u8 = 0;
const CHANGES_ENCRYPTION_CONTEXT: &[u8] = b"changes";

/// The key of the record that says how far this node has applied the replicated log. The record is written together with each
/// applied group of writes.
#[must_use]
pub fn applied_key() -> Key {
    Key {
        space: Keyspace::Meta,
        bytes: sequence::APPLIED_KEY.to_vec(),
    }
}

/// The interface through which a cluster's replicated log drives a store.
#[derive(Clone, Debug)]
pub struct Replica(pub(crate) Arc<Core>);

/// The requests to the store (tasks) of one cluster node, in the order in which they were queued. The list is sent to the leader,
/// which executes them.
#[derive(Debug)]
pub struct TaskList(Vec<Arc<Task>>);

/// The leader's answers to the tasks of a [`TaskList`], in order. There may be fewer answers than tasks: the tasks that did not
/// fit into the log entry have no answer yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TaskAnswers {
    count: usize,
    /// An encoded list of [`Reply`] values.
    replies: Bytes,
}

/// The requests to the store (tasks) that callers on this node have made, and that still wait for the answer of the cluster's
/// leader.
#[derive(Debug, Default)]
pub struct PendingTasks(VecDeque<(Arc<Task>, oneshot::Sender<Reply>)>);

/// The result of the leader's execution of a group of tasks: the writes to the store, and the change notifications. Every node
/// applies the same bytes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct EvaluatedGroup {
    writes: Vec<Write>,
    /// Encoded lists of [`Committed`] values, for the change feed.
    changes: Vec<Bytes>,
    commands: u64,
    sequence: u64,
}

/// A group of tasks that the cluster's leader is executing in memory, to compute their writes and answers for the replicated log.
/// The previous group must have been written already, or be abandoned for good.
pub struct Evaluation<'r>(Batch<'r>);

impl Replica {
    /// Opens the queue for tasks. Until this call, a replica refuses all tasks.
    pub fn open_queue(&self) {
        self.0.queue.reopen();
    }

    /// Closes the queue: both waiting and new tasks are refused.
    pub fn close_queue(&self) {
        self.0.queue.refuse(&ProposeError::Unknown);
    }

    /// Waits for tasks, and adds them to `pending`. Safe to cancel.
    pub async fn take(&self, pending: &mut PendingTasks) {
        self.0.queue.wait_for_task().await;
        let tasks = self.0.queue.take().into_iter();
        pending
            .0
            .extend(tasks.map(|queued| (Arc::new(queued.task), queued.reply)));
    }

    /// Decodes the tasks that another node has sent. Their commands get `now`, this node's time, as their timestamp.
    pub fn decode(&self, mut octets: &[u8], now: Timestamp) -> postcard_1::Result<TaskList> {
        let mut tasks = Vec::new();
        while !octets.is_empty() && tasks.len() < MAX_FORWARDED_TASKS {
            let (mut task, rest) = postcard_1::take_from_bytes(octets)?;
            if let Task::Propose(proposal) = task {
                task = Task::Propose(Box::new(Proposal {
                    has_events: proposal.has_events || self.0.has_events(),
                    ..Proposal::new(proposal.id, now, proposal.command)
                }));
            }
            tasks.push(Arc::new(task));
            octets = rest;
        }
        Ok(TaskList(tasks))
    }

    /// Begins to execute the next group of tasks in memory, on the leader, to compute their writes and answers. Blocks.
    pub fn evaluate(&self) -> Result<Evaluation<'_>, StoreError> {
        let sequence = sequence::decode(self.0.engine.get(&sequence::key())?)?;
        Ok(Evaluation(Batch::new(&self.0, sequence)))
    }

    /// Writes a committed group without a sync, and publishes its changes. `applied` is the log's position, a write to
    /// [`applied_key`]. Blocks.
    pub fn write(&self, mut group: EvaluatedGroup, applied: Write) -> Result<(), StoreError> {
        // Groups that were appended to each other may write the same key twice. Keep only the last write to each key.
        if !group.writes.is_sorted_by(|(one, _), (other, _)| one < other) {
            group.writes = Writes::from_iter(group.writes).into_iter().collect();
        }
        group.writes.push(applied);

        let core = &self.0;
        let start = Instant::now();
        let octets: usize = group
            .writes
            .iter()
            .map(|(key, value)| write_size_bytes((key, value)))
            .sum();
        if group.writes.iter().any(|(key, _)| WEBHOOKS.has(key)) {
            core.has_webhooks.store(true, SeqCst);
        }

        self.write_when_there_is_room(&Group::new(group.writes, false))?;
        core.count_write(group.commands, octets, start, group.sequence);
        publish(core, &group.changes)
    }

    /// Starts to write unsynced groups to the disk; see [`Engine::start_writeback`](crate::engine::Engine::start_writeback).
    pub fn start_writeback(&self) {
        self.0.engine.start_writeback();
    }

    /// Writes records that belong to this node only, and makes them and all earlier writes durable. Blocks.
    pub fn sync(&self, writes: Vec<Write>) -> Result<(), StoreError> {
        let sequence = self.0.statistics().sequence;
        self.write_when_there_is_room(&Group::new(writes, true))?;
        self.0.update_sequence_mark(|mark| mark.write(sequence));
        Ok(())
    }

    /// Writes a group, and retries while the disk is full, unless the node is stopping. A write that the cluster has committed
    /// cannot be refused.
    fn write_when_there_is_room(&self, group: &Group) -> Result<(), StoreError> {
        loop {
            match self.0.write(group.clone()) {
                Err(StoreError::Full) if !self.0.queue.is_ending() => std::thread::sleep(FULL_DISK_PAUSE),
                written => return written.inspect_err(|error| self.0.poison(error.to_string())),
            }
        }
    }

    /// Whether a client of this node is subscribed to a stream of events.
    #[must_use]
    pub fn has_subscribers(&self) -> bool {
        self.0.has_subscribers()
    }

    /// Records whether a client of any other node is subscribed to a stream of events.
    pub fn set_remote_subscribers(&self, has_any: bool) {
        self.0.has_remote_subscribers.store(has_any, SeqCst);
    }
}

impl TaskList {
    /// Encodes tasks from the front of the list, as many as fit into one request to the leader.
    pub fn encode(&self) -> postcard_1::Result<Bytes> {
        let mut octets = Vec::new();
        for task in &self.0 {
            postcard_1::to_io(task, &mut octets)?;
            if octets.len() >= TASK_GROUP_TARGET_BYTES {
                break;
            }
        }
        Ok(octets.into())
    }
}

impl TaskAnswers {
    fn new(replies: &[Reply]) -> Self {
        Self {
            count: replies.len(),
            replies: encode(replies),
        }
    }

    /// Replaces all answers by [`ProposeError::Overloaded`]. This is for tasks that the leader has executed in memory, but whose
    /// writes will not be committed.
    pub fn refuse(&mut self) {
        *self = Self::new(&vec![Err(ProposeError::Overloaded); self.count]);
    }
}

impl PendingTasks {
    /// Whether no task is waiting for its answer.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drops the pending tasks whose callers have stopped waiting, and returns the remaining tasks as a list for the cluster's
    /// leader.
    pub fn list(&mut self) -> TaskList {
        self.0.retain(|(task, reply)| !task.is_withdrawn(reply));
        TaskList(self.0.iter().map(|(task, _)| Arc::clone(task)).collect())
    }

    /// Sends the leader's `answers` to the waiting callers. The answers belong, in order, to the tasks at the front of the list
    /// that [`Self::list`] last returned.
    pub fn answer(&mut self, answers: TaskAnswers) {
        let replies: Vec<Reply> = postcard::from_bytes(&answers.replies).unwrap_or_default();
        let mut replies = replies.into_iter();
        for (_, reply) in self.0.drain(..answers.count.min(self.0.len())) {
            drop(reply.send(replies.next().unwrap_or(Err(ProposeError::Unknown))));
        }
    }

    /// Answers all pending tasks with an error. Deletions of chunks stay pending, because nobody would retry them.
    pub fn fail(&mut self, error: &ProposeError) {
        for (task, reply) in std::mem::take(&mut self.0) {
            match *task {
                Task::Discard { .. } if self.0.len() < MAX_DEFERRED_CHUNK_DELETIONS => {
                    self.0.push_back((task, reply))
                }
                _ => drop(reply.send(Err(error.clone()))),
            }
        }
    }
}

impl EvaluatedGroup {
    /// Appends the group that follows this group in the log, so that both are written together.
    pub fn append(&mut self, next: Self) {
        self.writes.extend(next.writes);
        self.changes.extend(next.changes);
        self.commands += next.commands;
        self.sequence = self.sequence.max(next.sequence);
    }
}

impl Evaluation<'_> {
    /// Whether the group has reached its size limit and takes no more tasks.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.0.octets >= TASK_GROUP_TARGET_BYTES
    }

    /// Executes tasks in memory and adds their writes to the group, until the group is full. Returns the answers to the executed
    /// tasks. Blocks.
    pub fn add(&mut self, tasks: &TaskList) -> TaskAnswers {
        self.0.reserve(tasks.0.len());

        let mut replies = Vec::new();
        for task in &tasks.0 {
            if self.is_full() {
                break;
            }
            replies.push(self.0.perform(task));
        }
        TaskAnswers::new(&replies)
    }

    /// Ends the leader's in-memory execution of tasks, and returns their writes and change notifications for the replicated log.
    /// The writes are sorted, so that the same tasks always give the same bytes.
    #[must_use]
    pub fn finish(mut self) -> EvaluatedGroup {
        let mut writes = self.0.take_writes();
        writes.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));

        let changes = Some(&self.0.changes).filter(|changes| !changes.is_empty());
        let sealer = self.0.sealer.clone().unwrap_or_default();
        EvaluatedGroup {
            writes,
            changes: changes
                .into_iter()
                .map(|changes| encode_changes(changes, sealer))
                .collect(),
            commands: self.0.commands,
            sequence: self.0.sequence,
        }
    }
}

/// Decodes lists of changes, and sends them to the subscribers of the change feed.
pub(crate) fn publish(core: &Core, lists: &[Bytes]) -> Result<(), StoreError> {
    // Without the master key this node could not read the next records, and must not serve clients any longer.
    let sealer = core.sealer().map_err(|error| {
        core.poison(format!("the cluster has turned encryption on, and {error}"));
        StoreError::Poisoned(error.to_string())
    })?;

    for changes in lists {
        // Changes that cannot be decoded become an empty list, which tells subscribers to reload their state.
        let changes = decode_changes(changes, sealer).unwrap_or_default();
        drop(core.feed.send(Arc::new(changes)));
    }
    Ok(())
}

/// Encodes changes for the replicated log. They are encrypted if the store is, because they contain subjects and addresses of
/// mail.
pub(crate) fn encode_changes(changes: &[Committed], sealer: Option<&Sealer>) -> Bytes {
    let clear = encode(changes);
    let Some(sealer) = sealer else { return clear };

    let mut sealed = vec![ENCRYPTED_CHANGES_TAG];
    sealer.seal(CHANGES_ENCRYPTION_CONTEXT, &clear, &mut sealed);
    sealed.into()
}

fn decode_changes(encoded: &[u8], sealer: Option<&Sealer>) -> Option<Vec<Committed>> {
    match encoded {
        [ENCRYPTED_CHANGES_TAG, sealed @ ..] => {
            postcard::from_bytes(&sealer?.open(CHANGES_ENCRYPTION_CONTEXT, sealed)?).ok()
        }
        clear => postcard::from_bytes(clear).ok(),
    }
}

fn encode<T: Serialize>(list: &[T]) -> Bytes {
    postcard::to_vec(list)
        .expect_or_default("replies and changes can be encoded")
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{engine::memory::MemoryEngine, feed::Feed, options::Options, store::Store};

    /// An encoded list with one value, of an enum variant that this version does not know.
    const UNKNOWN: Bytes = Bytes::from_static(&[1, 1, 1, 127]);

    #[test]
    fn changes_of_a_newer_version_are_applied_and_subscribers_read_again() {
        let store = Store::replica_over(MemoryEngine::default(), Options::default()).unwrap();
        let (key, mut changes) = (Key::new(Keyspace::Meta, b"new".to_vec()), store.changes());
        let group = EvaluatedGroup {
            writes: vec![(key.clone(), Some(UNKNOWN))],
            changes: vec![UNKNOWN],
            ..EvaluatedGroup::default()
        };
        store.replica().write(group, (applied_key(), None)).unwrap();
        assert_eq!(store.snapshot().get(&key).unwrap(), Some(UNKNOWN));
        assert!(matches!(changes.ready(), Some(Feed::Lagged(_))));
    }
}
