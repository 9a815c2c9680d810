//! The committer of a shard: evaluates batches one after another, and commits them together. All its functions block.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
    time::Instant,
};

use bytes::Bytes;
use message::id::TenantId;
use store::{
    engine::StoreError,
    shard::{read_sequence, sequence_key},
};

use super::{Submitted, group::Group, locks::Locks, moves::MoveWatch};
use crate::{
    CommitError, ShardWriter, Shards,
    log::encode,
    placement::Layout,
    records::{self, LOCKS, TransactionId},
    request::{Batch, Verdict},
};

pub(super) struct Committer {
    shards: Shards,
    shard: usize,
    writer: Arc<dyn ShardWriter>,
    memory: Memory,
    /// The last batch of each process, so that a repetition is not evaluated again.
    last: HashMap<u64, (u64, Verdict)>,
}

/// The state that the committer keeps in memory, so that it need not read the database for it. A copy is cheap, and is restored if a
/// commit is refused.
#[derive(Clone)]
pub(super) struct Memory {
    pub(super) sequence: u64,
    pub(super) layout: Layout,
    pub(super) locks: Arc<Locks>,
    /// Transactions that must not be decided. The next epoch needs no such list, because it decides no transaction of this epoch.
    pub(super) aborted: Arc<HashSet<TransactionId>>,
    /// The tenants that are being moved away from this shard.
    pub(super) moves: HashMap<TenantId, MoveWatch>,
}

impl Committer {
    pub(super) fn new(
        shards: Shards,
        shard: usize,
        writer: Arc<dyn ShardWriter>,
    ) -> Result<Self, StoreError> {
        let snapshot = shards.set.shard(shard).database.snapshot();
        let mut locks = Locks::default();
        for (id, lock) in records::read_all(&*snapshot, LOCKS)? {
            locks.add(id, lock);
        }

        // The records of tenant moves in memory are current, because the caller has caught up with the shard's log.
        let layout = shards.set.placement.load().0.get(shard).cloned();
        let memory = Memory {
            sequence: read_sequence(snapshot.get(&sequence_key())?)?,
            layout: layout.unwrap_or_default(),
            locks: Arc::new(locks),
            aborted: Arc::default(),
            moves: HashMap::new(),
        };
        Ok(Self {
            shards,
            shard,
            writer,
            memory,
            last: HashMap::new(),
        })
    }

    pub(super) fn is_open(&self) -> bool {
        self.writer.is_open()
    }

    /// Makes at least one commit, and gives `send` each entry.
    ///
    /// # Errors
    /// Fails if this committer must not commit again.
    pub(super) fn commit_all(
        &mut self,
        batches: Vec<Submitted>,
        send: &dyn Fn(Bytes),
    ) -> Result<(), StoreError> {
        if batches.is_empty() {
            let result = self.commit(&mut VecDeque::new(), &mut Vec::new(), send);
            // A full database may have room for an epoch, but not for its first entry.
            if let Err(CommitError::Refused(reason)) = &result {
                self.shards.note_refusal(self.shard, reason);
            }
            return result.map_err(|error| StoreError::Unavailable(error.to_string()));
        }

        let mut waiting = VecDeque::from(batches);
        while !waiting.is_empty() {
            let mut taken = Vec::new();
            let verdict = match self.commit(&mut waiting, &mut taken, send) {
                Ok(()) => Verdict::Committed,
                Err(CommitError::Refused(why)) => Verdict::Refused(why),
                Err(CommitError::Lost(why)) => return Err(StoreError::Unavailable(why)),
            };

            for (Batch { origin, .. }, reply) in taken {
                self.last.insert(origin.process, (origin.number, verdict.clone()));
                drop(reply.send(verdict.clone()));
            }
        }
        Ok(())
    }

    /// Moves batches from `waiting` to `taken` until the group is full, and commits them.
    fn commit(
        &mut self,
        waiting: &mut VecDeque<Submitted>,
        taken: &mut Vec<Submitted>,
        send: &dyn Fn(Bytes),
    ) -> Result<(), CommitError> {
        let is_first_entry = waiting.is_empty();
        let mut group = Group::new(&self.shards, self.shard, &*self.writer, self.memory.clone());
        group.load_for(waiting.iter().flat_map(|(batch, _)| &batch.requests));

        while !group.is_full()
            && let Some((batch, reply)) = waiting.pop_front()
        {
            let origin = batch.origin;
            let known = self.last.get_mut(&origin.process);
            if let Some((_, verdict)) = known.filter(|(number, _)| *number >= origin.number) {
                drop(reply.send(verdict.clone()));
                continue;
            }

            // Record the batch now, because a duplicate of it may be waiting in the same queue.
            self.last
                .insert(origin.process, (origin.number, Verdict::Unknown));
            group.add(&batch);
            taken.push((batch, reply));
        }
        if taken.is_empty() && !is_first_entry {
            return Ok(());
        }

        let refused = |why: StoreError| CommitError::Refused(why.to_string());
        let done = group.finish().map_err(refused)?;
        let entry = encode(&done.entry).map_err(refused)?;
        let start = Instant::now();
        self.writer.commit(done.writes, &entry)?;

        self.memory = done.memory;
        self.shards.link.count_commit(done.commands, done.bytes, start);
        send(entry);
        if !self.shards.apply_decoded(self.shard, &done.entry) {
            return Err(CommitError::Lost("this node lacks earlier entries".to_owned()));
        }
        Ok(())
    }
}
