//! What the owner of a shard is asked to do, and what it answers. Nodes send these by their position in the enums: add new variants
//! at the end.

use std::sync::Arc;

use bytes::Bytes;
use message::id::TenantId;
use serde::{Deserialize, Serialize};
use store::{
    engine::{StoreError, Write},
    key::Key,
    shard::{Reply, Task},
};

use crate::{
    log::{Origin, decode},
    records::{Decision, Lock, LockMode, TransactionId},
};

/// The requests of one node, in their order.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub(crate) origin: Origin,
    /// The epoch in which the batch may be evaluated. An owner of another epoch refuses it.
    pub(crate) epoch: u64,
    pub(crate) requests: Vec<Arc<Request>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// A task of the store, for the shard that has its tenant.
    Task(Arc<Task>),
    /// A task on the records that each shard has for itself.
    Local(Arc<Task>),
    /// To a participant: locks keys for a transaction, and returns their values.
    Prepare(TransactionId, Lock),
    /// To the coordinator: commits a task with the keys that the participants have locked. `epoch` was current before the
    /// participants locked them.
    Decide {
        id: TransactionId,
        epoch: u64,
        task: Arc<Task>,
        prepared: Vec<PreparedKey>,
    },
    /// To a participant: makes the writes of a transaction, which are none after an abort, and unlocks.
    Finish(TransactionId, Vec<Write>),
    /// To the coordinator: returns the decision, or aborts a transaction that has none.
    Resolve(TransactionId),
    /// To the coordinator: deletes the decision, and publishes its changes.
    Forget(TransactionId),
    /// A step in moving a tenant to another shard. The number identifies the move.
    Move(TenantId, u32, MoveStep),
}

/// A key that a participant has locked, with its value.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PreparedKey {
    pub(crate) shard: String,
    pub(crate) key: Key,
    pub(crate) mode: LockMode,
    pub(crate) value: Option<Bytes>,
}

/// The steps of a tenant's move, in their order. Each step is refused unless the shard's record of the move is at the right stage.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum MoveStep {
    /// At the source: begins to move the tenant to the named shard.
    Leave(String),
    /// At the target: prepares to receive the tenant's records from the named shard.
    Expect(String),
    /// At the target: writes records.
    Import(Vec<Write>),
    /// At the source: deletes these lists of changed keys, and shows that the move goes on.
    Copied(Vec<Key>),
    /// At the source: makes writes wait. The number names the attempt.
    Hold(u64),
    /// At the source: commits the move, which cannot be cancelled afterwards, if the attempt with this number still has the tenant's
    /// writes paused.
    Send(u64),
    /// At the target: takes the tenant.
    Arrive,
    /// At the source: gives the tenant up.
    Release,
    /// At the source: ends a move that is not decided.
    Cancel,
    /// At the source: like `Cancel`, but only if no step has come for a long time.
    CancelIfSilent,
    /// At the target: ends a cancelled move.
    Discard,
    /// Deletes records that a move has left.
    Purge(Vec<Key>),
    /// All records that the move has left are deleted.
    Purged,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    /// The answer to a task.
    Reply(Reply),
    /// Nothing was done, because a key is locked or the tenant's writes are held.
    Busy,
    /// Nothing was done, because another shard has the tenant.
    Elsewhere,
    /// Nothing was done, because the task needs keys of other shards, and so a two-phase commit.
    Spans,
    /// The step does not fit the stage of the move.
    Outdated,
    Done,
    Values(Vec<Option<Bytes>>),
    Decided(Reply, Decision),
    Decision(Option<Decision>),
}

/// What the owner says of a batch. Its responses are in the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Verdict {
    Committed,
    /// The batch is not committed, and never will be.
    Refused(String),
    /// This node does not own the shard in the batch's epoch.
    NotOwner,
    /// The batch may have been committed. Only the log can tell.
    Unknown,
}

impl Request {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, StoreError> {
        let mut request = decode(bytes)?;
        if let Self::Task(task) | Self::Local(task) | Self::Decide { task, .. } = &mut request
            && let Some(task) = Arc::get_mut(task)
        {
            task.complete();
        }
        Ok(request)
    }

    pub(crate) const fn task(&self) -> Option<&Arc<Task>> {
        match self {
            Self::Task(task) | Self::Local(task) | Self::Decide { task, .. } => Some(task),
            _ => None,
        }
    }
}
