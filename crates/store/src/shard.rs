//! The store's interface for the committers of shards, which run outside the store and on any node.
//!
//! A sharded store has no committer thread, and its engine only reads. A node [takes](ShardLink::take) its waiting tasks, and
//! sends each task to the node that owns the shard. The owner [evaluates](ShardLink::evaluate) the task and commits its writes.
//! Then every node [publishes](ShardLink::publish) the changes. All values in this module are in their stored form, which may
//! be encrypted.

mod keys;
mod mark;

use std::{
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Instant,
};

use bytes::Bytes;
use message::id::TenantId;

pub use self::keys::{
    KeyHome, is_announced, mirrored_keys, object_lists, read_sequence, sequence_key, usage_key,
    write_sequence,
};
pub use self::mark::ShardMark;
use crate::{
    apply::Change,
    blob::keyring::is_key_record,
    committer::{Batch, remote},
    engine::{Snapshot, StoreError, Write, sequence},
    feed::Committed,
    key::{Key, tenant_of, webhook::WEBHOOKS},
    read::webhook,
    replica,
    sealing::unreadable,
    shared::Core,
    view::View,
};
pub use crate::{
    committer::{CachedValues, StoredValues},
    queue::{Queued, Reply, Task},
};

/// The interface to a store for the writers (committers) of its database shards, which take commands from the store, commit them,
/// and publish their changes. Holding this link does not keep the store from being closed.
#[derive(Clone, Debug)]
pub struct ShardLink(pub(crate) Arc<Core>);

/// The result of evaluating a task: its answer, its writes and its changes.
#[derive(Debug)]
pub struct TaskEffect {
    /// The answer to give to the caller once the writes are committed.
    pub reply: Reply,
    /// The writes to commit, at most one for each key.
    pub writes: Vec<Write>,
    /// The changes to publish on the change feed after the commit.
    pub changes: Vec<Change>,
    /// Whether the executed request counts as a command, unlike a query or a write of message chunks. Each command raises the
    /// shard's sequence number.
    pub is_command: bool,
}

impl Task {
    /// The tenant that most of the task's records belong to, which decides the database shard that executes the task; `None` if
    /// the task itself names no tenant.
    #[must_use]
    pub fn tenant(&self) -> Option<TenantId> {
        match self {
            Self::Propose(proposal) => proposal.command.tenant(),
            Self::Recall(key) | Self::Discard { upload: key, .. } => tenant_of(&key.bytes),
            Self::Write(chunks) => tenant_of(&chunks.first()?.0.bytes),
            Self::Encrypt(keys) => tenant_of(&keys.first()?.bytes),
            Self::Outcome(_) | Self::Barrier => None,
        }
    }

    /// Prepares a task that was received from another node. The spool records of an accepted message are not sent over the
    /// network, so they are encoded again here.
    pub fn complete(&mut self) {
        if let Self::Propose(proposal) = self {
            proposal.command.encode(proposal.at);
        }
    }
}

impl ShardLink {
    /// Waits for the next group of tasks. Returns an empty list once the store is closed. Safe to cancel.
    pub async fn take(&self) -> Vec<Queued> {
        self.0.queue.wait_for_task_or_end().await;
        self.0.queue.take()
    }

    /// Fills a cache with the records that `tasks` will read, using as few calls of `load` as possible.
    pub fn load_for<'t>(
        &self,
        tasks: impl Iterator<Item = &'t Task>,
        cached: &CachedValues<'_>,
        load: &dyn Fn(&[Key]) -> Result<(), StoreError>,
    ) {
        remote::prefetch_records_for_tasks(&self.0, tasks, cached, load);
    }

    /// Computes the effect of a task on the records that `values` returns, without changing the store.
    #[must_use]
    pub fn evaluate(&self, task: &Task, values: &StoredValues<'_>) -> TaskEffect {
        let mut batch = Batch::new(&self.0, 0);
        batch.source = Some(values);
        let reply = batch.perform(task);

        let mut writes = batch.take_writes();
        let sequence = sequence::key();
        writes.retain(|(key, _)| *key != sequence);
        TaskEffect {
            reply,
            writes,
            changes: batch
                .changes
                .pop()
                .map(|committed| committed.changes)
                .unwrap_or_default(),
            is_command: batch.commands > 0,
        }
    }

    /// Encodes changes for [`Self::publish`]. They are encrypted if the store encrypts its records.
    pub fn encode_changes(&self, changes: &[Committed]) -> Result<Bytes, StoreError> {
        let sealer = self.0.sealer().map_err(unreadable)?;
        Ok(replica::encode_changes(changes, sealer))
    }

    /// Tells this node about a commit in a database shard. `announced` has those writes of the commit that [every node must
    /// know](is_announced), such as new encryption keys. `changes` has the encoded notifications for the change feed.
    pub fn publish(&self, announced: &[Write], changes: &[Bytes]) -> Result<(), StoreError> {
        if announced.is_empty() && changes.is_empty() {
            return Ok(());
        }

        if announced.iter().any(|(key, _)| WEBHOOKS.has(key)) {
            self.0.has_webhooks.store(true, SeqCst);
        }

        let keys = Vec::from_iter(announced.iter().filter(|(key, _)| is_key_record(key)).cloned());
        if !keys.is_empty() {
            self.0.keyring.update(keys);
            self.0.update_key_file();
        }
        replica::publish(&self.0, changes)
    }

    /// Reloads the state that [`Self::publish`] keeps up to date (encryption keys and webhooks), after this node has missed
    /// commits. Blocks.
    pub fn reload(&self) -> Result<(), StoreError> {
        self.reload_from(|| self.0.engine.snapshot())
    }

    /// Reloads like [`Self::reload`], but from a snapshot that may leave out shards. The cached state of those shards' tenants
    /// is kept. Blocks.
    pub fn reload_from(&self, take_snapshot: impl FnOnce() -> Box<dyn Snapshot>) -> Result<(), StoreError> {
        let keys_before = self.0.keyring.copy_of_cached_records();
        let view = View::from(take_snapshot());
        self.0.keyring.reload(&view, &keys_before)?;
        self.0.update_key_file();
        if !webhook::owners(&view)?.is_empty() {
            self.0.has_webhooks.store(true, SeqCst);
        }
        Ok(())
    }

    /// Tells the subscribers of the change feed that they have missed changes, and must reload their state.
    pub fn publish_gap(&self) {
        drop(self.0.feed.send(Arc::default()));
    }

    /// Counts a commit of this node for the [statistics](crate::statistics).
    pub fn count_commit(&self, commands: u64, bytes: usize, start: Instant) {
        let mut statistics = self.0.statistics();
        let sequence = statistics.sequence;
        statistics.count_write(commands, bytes, start.elapsed(), sequence);
    }

    /// Updates the store's sequence number, which is the number of committed commands of all shards together.
    pub fn set_sequence(&self, sequence: u64) {
        let mut statistics = self.0.statistics();
        statistics.sequence = statistics.sequence.max(sequence);
    }

    /// Writes the store's sequence number to the data directory, so that the next start notices if commands were lost. Blocks.
    pub fn save_sequence(&self) {
        let sequence = self.0.statistics().sequence;
        self.0.update_sequence_mark(|mark| mark.write(sequence));
    }

    /// Marks the store as failed, which ends the process.
    pub fn poison(&self, reason: String) {
        self.0.poison(reason);
    }

    /// Returns a [`replica::Replica`] handle to the store that this link belongs to.
    #[must_use]
    pub fn replica(&self) -> replica::Replica {
        replica::Replica(Arc::clone(&self.0))
    }
}
