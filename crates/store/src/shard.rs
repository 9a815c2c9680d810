//! What the store offers to the committers of shards, which run outside of it and on any node.
//!
//! Such a store has no committer thread, and its engine only reads. A node [takes](ShardLink::take) the tasks that wait, and sends
//! each to the owner of a shard. That [evaluates](ShardLink::evaluate) it and commits its writes. Then every node
//! [publishes](ShardLink::publish) the changes. All values here are in their stored form, which may be sealed.

mod keys;
mod mark;
mod outage;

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
pub(crate) use self::mark::SHARD_MARKS;
pub use self::mark::ShardMark;
pub use crate::queue::{Queued, Reply, Task};
use crate::{
    apply::Change,
    blob::keyring::is_key_record,
    committer::{Batch, remote},
    engine::{Snapshot, StoreError, Write},
    feed::Committed,
    key::{Key, tenant_of, webhook::WEBHOOKS},
    read::webhook,
    replica,
    sealing::unreadable,
    sequence,
    shared::Core,
    view::View,
};

/// Reads the newest value of a key.
pub type StoredValues<'r> = dyn Fn(&Key) -> Result<Option<Bytes>, StoreError> + Sync + 'r;

/// The same if that is known without a round trip.
pub type CachedValues<'r> = dyn Fn(&Key) -> Option<Option<Bytes>> + 'r;

/// What the committers of shards may do with a store. It does not keep the store from being closed.
#[derive(Clone, Debug)]
pub struct ShardLink(pub(crate) Arc<Core>);

/// What a task does.
#[derive(Debug)]
pub struct TaskEffect {
    /// To be given once the writes are committed.
    pub reply: Reply,
    /// At most one for each key.
    pub writes: Vec<Write>,
    /// For the change feed.
    pub changes: Vec<Change>,
    /// Whether the sequence counts it.
    pub is_command: bool,
}

impl Task {
    /// The tenant of most of its records; `None` if the task does not tell.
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

    /// Completes a task that another node has sent: the encoded records of a message are not sent.
    pub fn complete(&mut self) {
        if let Self::Propose(proposal) = self {
            proposal.command.encode(proposal.at);
        }
    }
}

impl ShardLink {
    /// Waits for tasks. There are none once the store is closed. Cancel safe.
    pub async fn take(&self) -> Vec<Queued> {
        self.0.queue.filled_or_ending().await;
        self.0.queue.take()
    }

    /// Has `load` fill a cache with what these tasks will read, in few calls.
    pub fn load_for<'t>(
        &self,
        tasks: impl Iterator<Item = &'t Task>,
        cached: &CachedValues<'_>,
        load: &dyn Fn(&[Key]) -> Result<(), StoreError>,
    ) {
        remote::load_for(&self.0, tasks, cached, load);
    }

    /// Says what a task does to these values. It changes nothing.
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
            changes: batch.changes.pop().map(|it| it.changes).unwrap_or_default(),
            is_command: batch.commands > 0,
        }
    }

    /// Encodes changes for [`Self::publish`], sealed if the store is.
    pub fn encode_changes(&self, changes: &[Committed]) -> Result<Bytes, StoreError> {
        let sealer = self.0.sealer().map_err(unreadable)?;
        Ok(replica::encode_changes(changes, sealer))
    }

    /// Tells this node of a commit: those of its writes that [are announced](is_announced), and its changes.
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

    /// Reads again what [`Self::publish`] keeps up to date, after commits that this node has missed. Blocks.
    pub fn reload(&self) -> Result<(), StoreError> {
        self.reload_from(|| self.0.engine.snapshot())
    }

    /// Like [`Self::reload`], with a snapshot that may leave shards out. What is known of their tenants stays. Blocks.
    pub fn reload_from(&self, take_snapshot: impl FnOnce() -> Box<dyn Snapshot>) -> Result<(), StoreError> {
        let keys_before = self.0.keyring.copied();
        let view = View::from(take_snapshot());
        self.0.keyring.reload(&view, &keys_before)?;
        self.0.update_key_file();
        if !webhook::owners(&view)?.is_empty() {
            self.0.has_webhooks.store(true, SeqCst);
        }
        Ok(())
    }

    /// Tells the subscribers of the change feed to read again.
    pub fn publish_gap(&self) {
        drop(self.0.feed.send(Arc::default()));
    }

    /// Counts a commit of this node for the [statistics](crate::statistics).
    pub fn count_commit(&self, commands: u64, bytes: usize, start: Instant) {
        let mut statistics = self.0.statistics();
        let sequence = statistics.sequence;
        statistics.count_write(commands, bytes, start.elapsed(), sequence);
    }

    /// Notes the number of committed commands of all shards together.
    pub fn set_sequence(&self, sequence: u64) {
        let mut statistics = self.0.statistics();
        statistics.sequence = statistics.sequence.max(sequence);
    }

    /// Writes that number to the data directory, so that the next start notices if commands are lost. Blocks.
    pub fn save_sequence(&self) {
        let sequence = self.0.statistics().sequence;
        self.0.with_mark(|mark| mark.write(sequence));
    }

    /// Ends the store, and with it the process.
    pub fn poison(&self, why: String) {
        self.0.poison(why);
    }

    /// The same store as a replicated log sees it.
    #[must_use]
    pub fn replica(&self) -> replica::Replica {
        replica::Replica(Arc::clone(&self.0))
    }
}
