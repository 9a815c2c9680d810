//! The committer: the thread that applies all commands, one after another.
//!
//! It takes the tasks that wait, applies each command to what the commands before it left, writes everything
//! as one batch with one sync, and only then publishes the changes and answers. A panic in it is a bug: the
//! store has then failed, and the process must end.
//!
//! A command whose caller has stopped waiting is not applied: an SMTP client that was told to try again would
//! otherwise send its message twice. So tasks are taken from the queue only when the engine can take a batch,
//! however long its compaction lasts.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use message::id::CommandId;
use tokio::sync::oneshot;

use crate::{
    apply::{Applied, Outcome, Rejected, USUAL_WRITES, Writes, octets_of},
    command::Proposal,
    engine::{Group, StoreError},
    feed::Committed,
    key::{self, Key},
    propose::ProposeError,
    queue::{Queued, Reply, Task},
    record,
    sequence::{self, Mark},
    shared::Core,
};

/// How long commands wait for the engine; then they are refused until it can take a batch again. An SMTP
/// client waits ten minutes after the end of its message (RFC 5321 §4.5.3.2.6).
const MAX_WAIT: Duration = Duration::from_secs(4 * 60);

/// The state of the committer thread.
pub(crate) struct Committer {
    pub(crate) core: Arc<Core>,
    pub(crate) mark: Option<Mark>,
    pub(crate) sequence: u64,
    /// Whether the engine could take the last batch in time.
    pub(crate) has_room: bool,
    /// Deletions of chunks that the engine could not take.
    pub(crate) deferred: Writes,
}

/// What is written next, and the answers after that.
#[derive(Default)]
struct Batch {
    writes: Writes,
    replies: Vec<(oneshot::Sender<Reply>, Reply)>,
    changes: Vec<Committed>,
    commands: usize,
}

impl Committer {
    /// Runs until the queue is closed and empty, or a write fails.
    pub(crate) fn run(mut self) {
        let guard = PanicGuard(Arc::clone(&self.core));
        while self.core.queue.wait() {
            if let Err(why) = self.commit_next() {
                self.core.poison(why.to_string());
                break;
            }
        }
        if let Some(Err(error)) = self.mark.as_mut().map(Mark::sync) {
            tracing::error!(%error, "cannot sync the sequence mark");
        }
        drop(guard);
    }

    fn commit_next(&mut self) -> Result<(), StoreError> {
        self.wait_for_room()?;
        let mut batch = Batch {
            writes: std::mem::take(&mut self.deferred),
            ..Batch::default()
        };
        let tasks = self.core.queue.take();
        batch.writes.reserve(tasks.len() * USUAL_WRITES);
        for Queued { task, reply, .. } in tasks.into_iter().filter(|task| !task.is_withdrawn()) {
            let answer = self.perform(&mut batch, task);
            batch.replies.push((reply, answer));
        }
        let (writes, changes) = (batch.writes, Arc::new(batch.changes));
        if !self.has_room {
            self.deferred = writes;
        } else if !writes.is_empty()
            && let Err(why) = self.write(writes, Arc::clone(&changes), batch.commands)
        {
            for (reply, _) in batch.replies {
                drop(reply.send(Err(ProposeError::Poisoned)));
            }
            return Err(why);
        }
        // Before the answers, so that callers find their changes in the feed.
        if !changes.is_empty() {
            // Fails if nobody has subscribed.
            drop(self.core.feed.send(changes));
        }
        for (reply, answer) in batch.replies {
            drop(reply.send(answer));
        }
        Ok(())
    }

    /// Adds the writes of a task to the batch, and returns the answer to give once they are written.
    fn perform(&mut self, batch: &mut Batch, task: Task) -> Reply {
        match task {
            Task::Propose(_) | Task::Write(_) if !self.has_room => Err(ProposeError::Overloaded),
            Task::Propose(proposal) => self.propose(batch, &proposal).map(Some),
            Task::Recall(step) => match self.read(batch, &step) {
                Ok(found) => Ok(found.map(|_| Outcome::Done)),
                Err(_) => Err(ProposeError::Unknown),
            },
            Task::Outcome(id) => self.outcome(batch, id).map_err(|_| ProposeError::Unknown),
            Task::Write(chunks) => {
                let chunks = chunks.into_iter().map(|(key, value)| (key, Some(value)));
                batch.writes.extend(chunks);
                Ok(None)
            }
            Task::Discard { upload, chunks } => {
                // Without its mark the blob was accepted, or discarded already. An unreadable one is left
                // to the next start.
                if let Ok(Some(_)) = self.read(batch, &upload) {
                    let keys = chunks.into_iter().chain([upload]);
                    batch.writes.extend(keys.map(|key| (key, None)));
                }
                Ok(None)
            }
        }
    }

    fn wait_for_room(&mut self) -> Result<(), StoreError> {
        let limit = if self.has_room { MAX_WAIT } else { Duration::ZERO };
        let had_room = std::mem::replace(&mut self.has_room, self.core.engine.wait_for_room(limit)?);
        match (had_room, self.has_room) {
            (true, false) => {
                tracing::error!("a compaction takes too long: commands are refused until it ends")
            }
            (false, true) => tracing::warn!("the compaction has ended: commands are accepted again"),
            _ => {}
        }
        Ok(())
    }

    fn propose(&mut self, batch: &mut Batch, proposal: &Proposal) -> Result<Outcome, ProposeError> {
        let keeps_result = proposal.command.keeps_result();
        if keeps_result {
            let known = self.outcome(batch, proposal.id).map_err(Rejected::from)?;
            if let Some(outcome) = known {
                self.core.statistics().repeated += 1;
                return Ok(outcome);
            }
        }
        let applied = proposal.apply(&|key| Ok(self.read(batch, key)?));
        let Applied {
            writes,
            outcome,
            changes,
        } = applied.inspect_err(|_| self.core.statistics().rejected += 1)?;
        if keeps_result {
            let result = record::encode(&outcome).map_err(Rejected::from)?;
            batch.writes.insert(key::once::result(proposal.id), Some(result));
        }
        batch.writes.extend(writes);
        batch.commands += 1;
        self.sequence += 1;
        if !changes.is_empty() {
            batch.changes.push(Committed {
                sequence: self.sequence,
                changes,
            });
        }
        Ok(outcome)
    }

    /// The value of a key after the commands of the group so far.
    fn read(&self, batch: &Batch, key: &Key) -> Result<Option<Bytes>, StoreError> {
        match batch.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => self.core.engine.get(key),
        }
    }

    /// The outcome that is kept for a command.
    fn outcome(&self, batch: &Batch, id: CommandId) -> Result<Option<Outcome>, StoreError> {
        let value = self.read(batch, &key::once::result(id))?;
        let outcome = value.map(|value| record::decode(&value)).transpose();
        outcome.map_err(|error| StoreError::Unreadable(format!("command {id}: {error}")))
    }

    fn write(
        &mut self,
        mut writes: Writes,
        changes: Arc<Vec<Committed>>,
        commands: usize,
    ) -> Result<(), StoreError> {
        let sync = commands > 0;
        if sync {
            writes.extend([sequence::write(self.sequence)]);
        }
        let octets: usize = writes.iter().map(octets_of).sum();
        let start = Instant::now();
        let writes = writes.into_iter().collect();
        self.core.engine.write(Group {
            writes,
            changes,
            sync,
        })?;
        let mut statistics = self.core.statistics();
        statistics.count_write(commands as u64, octets, start.elapsed(), self.sequence);
        drop(statistics);
        if let Some(mark) = self.mark.as_mut().filter(|_| sync) {
            let written = mark.write(self.sequence);
            written.map_err(|error| StoreError::Poisoned(format!("sequence mark: {error}")))?;
        }
        if let Some(gauge) = &self.core.gauge {
            gauge.after_write(octets as u64);
        }
        Ok(())
    }
}

/// Declares the store failed if the committer panics.
struct PanicGuard(Arc<Core>);

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.poison("the committer panicked".to_owned());
        }
    }
}
