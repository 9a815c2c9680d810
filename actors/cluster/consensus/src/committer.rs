//! On the leader: evaluates the batches of all nodes, and commits the result as one entry.
//!
//! An entry is only correct directly after the state that it was computed from. So only one entry is in flight at a time, and it is
//! appended only in the term in which it was evaluated.

use std::{collections::BTreeMap, io, sync::Arc};

use bytes::Bytes;
use message::id::NodeId;
use openraft::{impls::ProgressResponder, type_config::alias::CommittedLeaderIdOf};
use store::replica::EvaluatedGroup;
use tokio::time::Instant;

use crate::{
    encoding::{Content, Encoded, Types, encode},
    log::MAX_RECORD_OCTETS,
    log_storage::blocking,
    shared::Shared,
};

/// How many bytes of entries the leader's own disk may lag behind the followers' disks. These entries are kept in memory.
const MAX_UNSYNCED_OCTETS: u64 = 128 << 20;

/// The sequence number of the last batch of commands from each process, by node and run. Batches up to that number are duplicates, or
/// their callers have given up.
type LastBatches = BTreeMap<(NodeId, u64), u64>;

pub(crate) async fn run(shared: Arc<Shared>) -> io::Result<()> {
    let (mut term, mut committed) = (0, LastBatches::new());
    loop {
        let next = shared.inbox.lock().front().map(|batch| batch.term);
        let Some(next) = next else {
            shared.inbox_filled.notified().await;
            continue;
        };
        if next > term {
            term = next;
            committed.clear();
        }
        if shared.local.storage.log.unsynced_octets() > MAX_UNSYNCED_OCTETS {
            shared.local.storage.flush().await?;
        }
        let (this, before) = (Arc::clone(&shared), committed.clone());
        *shared.evaluating_since.lock() = Some(Instant::now());
        let evaluated = blocking(move || evaluate(&this, term, before)).await?;
        *shared.evaluating_since.lock() = None;
        if let Some((entry, after)) = evaluated
            && commit(&shared, term, entry).await?
        {
            committed = after;
        }
    }
}

/// Evaluates the waiting batches of store commands, and encodes the result as one log entry. Blocks.
fn evaluate(shared: &Shared, term: u64, mut last: LastBatches) -> io::Result<Option<(Bytes, LastBatches)>> {
    let replica = shared.local.store.replica();
    let mut evaluation = replica.evaluate().map_err(io::Error::other)?;
    let mut answers = Vec::new();
    let next = || shared.inbox.lock().pop_front_if(|batch| batch.term <= term);
    while !evaluation.is_full()
        && let Some(batch) = next()
    {
        let number = last.entry((batch.origin.node, batch.origin.run)).or_default();
        if batch.term == term && batch.origin.number > *number {
            *number = batch.origin.number;
            answers.push((batch.origin, evaluation.add(&batch.tasks)));
        }
    }
    if answers.is_empty() {
        return Ok(None);
    }
    let mut content = Content::Group(evaluation.finish(), answers);
    let mut entry = encode(&content)?;
    if let Content::Group(group, answers) = &mut content
        && entry.len() > MAX_RECORD_OCTETS
    {
        tracing::error!(target: "angarium::cluster", octets = entry.len(), "changes are too large for the log and were refused");
        *group = EvaluatedGroup::default();
        answers.iter_mut().for_each(|(_, answers)| answers.refuse());
        entry = encode(&content)?;
    }
    Ok(Some((entry, last)))
}

/// Waits until an entry is applied. `false` if it was not appended, or if no further entry of this term will be.
async fn commit(shared: &Shared, term: u64, entry: Bytes) -> io::Result<bool> {
    let (responder, written) = ProgressResponder::complete_only();
    let write = shared.raft.write(Encoded(entry)).responder(responder);
    let leader = CommittedLeaderIdOf::<Types>::new(term);
    write.with_leader(leader).await.map_err(io::Error::other)?;
    let mut applied = shared.local.applied.subscribe();
    tokio::select! {
        Ok(written) = written => Ok(written.is_ok()),
        _ = applied.wait_for(|it| it.position.last.term > term) => Ok(false),
    }
}
