//! The committer: the thread that applies all commands, one after another.
//!
//! The committer takes the waiting tasks from its queue, applies each command to the state that the commands before it left,
//! writes everything as one batch with one sync, and only then publishes the changes and answers. A panic in the committer is a
//! bug: the store has then failed, and the process must end.
//!
//! A command whose caller has stopped waiting is not applied: an SMTP client that was told to try again would otherwise send
//! its message twice. So tasks are taken from the queue only when the engine can take a batch, however long a compaction keeps
//! the engine busy.
//!
//! If the disk is full or the database is unavailable, a batch changes nothing. Its commands are refused, and the committer
//! goes on.

mod encryption;
pub(crate) mod remote;

use std::{
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use bytes::Bytes;
use message::id::CommandId;

use crate::{
    apply::{Applied, Outcome, Rejected, USUAL_WRITES_PER_COMMAND, Writes, check_limit, write_size_bytes},
    command::Proposal,
    engine::{Group, StoreError, Write, remote::MAX_KEY_BYTES, sequence},
    feed::Committed,
    key::{self, Key},
    mark::Mark,
    propose::ProposeError,
    queue::{Queued, Reply, Task},
    record,
    sealing::{Sealer, seal_records, unreadable},
    shared::Core,
};

/// How long commands wait for the engine to accept writes. After that, commands are refused until the engine can take a batch
/// again. An SMTP client waits ten minutes for the reply to its message (RFC 5321 §4.5.3.2.6).
const MAX_WAIT_FOR_ENGINE: Duration = Duration::from_secs(4 * 60);

/// A function that reads the newest stored value of a key.
pub type StoredValues<'r> = dyn Fn(&Key) -> Result<Option<Bytes>, StoreError> + Sync + 'r;

/// A function that looks a key up in a cache: `None` if the key is not cached, and `Some(None)` if it is known not to exist.
pub type CachedValues<'r> = dyn Fn(&Key) -> Option<Option<Bytes>> + 'r;

/// The state of the committer thread.
pub(crate) struct Committer {
    pub(crate) core: Arc<Core>,
    /// The sequence number of the last command that was written.
    pub(crate) sequence: u64,
    /// Whether the storage engine was ready for the last batch within the time limit. If not, commands are refused until the
    /// engine is ready again.
    pub(crate) has_room: bool,
    /// Deletions of the chunks of abandoned uploads that could not be written yet, for example on a full disk. They are added to
    /// the next batch.
    pub(crate) deferred: Writes,
}

/// The writes of a group of commands, collected in memory until they are written atomically.
pub(crate) struct Batch<'c> {
    core: &'c Core,
    /// Encrypts records; `None` if the store is not encrypted. An error if the store is locked because its master key is
    /// missing.
    pub(crate) sealer: Result<Option<&'c Sealer>, StoreError>,
    writes: Writes,
    pub(crate) changes: Vec<Committed>,
    pub(crate) commands: u64,
    /// The sequence number of the last command in the batch.
    pub(crate) sequence: u64,
    /// The size of the writes in bytes, including writes that a later write to the same key has replaced.
    pub(crate) octets: usize,
    /// The first error from reading a remote engine. It makes the whole batch fail.
    outage: OnceLock<StoreError>,
    /// If set, stored values are read from this function instead of from the engine.
    pub(crate) source: Option<&'c StoredValues<'c>>,
}

impl Committer {
    /// Runs until the queue is closed and empty, or the store fails.
    pub(crate) fn run(mut self) {
        let guard = PanicGuard(Arc::clone(&self.core));
        while self.core.queue.wait() {
            if let Err(error) = self.commit_next() {
                self.core.poison(error.to_string());
                break;
            }
        }
        self.core.update_sequence_mark(Mark::sync);
        drop(guard);
    }

    /// Commits one batch: takes the waiting tasks, applies them in memory, writes the result, and answers the callers.
    fn commit_next(&mut self) -> Result<(), StoreError> {
        self.wait_for_room()?;
        let tasks = self.core.queue.take();
        if !self.has_room {
            self.refuse(tasks);
            return Ok(());
        }

        let mut batch = Batch::new(&self.core, self.sequence);
        batch.writes = self.deferred.clone();
        batch.reserve(tasks.len());
        // With a remote engine, fetch the records that the commands will read in a few round trips, instead of one for each
        // key.
        if let Some(remote) = self.core.engine.remote() {
            let tasks = tasks.iter().map(|queued| &queued.task);
            remote::prefetch_records_for_tasks(&self.core, tasks, &|key| remote.cached(key), &|keys| {
                remote.load(keys).map(drop)
            });
        }

        let mut performed = Vec::with_capacity(tasks.len());
        for queued in tasks {
            if !queued.task.is_withdrawn(&queued.reply) {
                let answer = batch.perform(&queued.task);
                performed.push((queued, answer));
            }
        }

        let sequence = batch.sequence;
        let written = batch.write();
        if matches!(written, Err(StoreError::Full | StoreError::Unavailable(_))) {
            self.refuse(performed.into_iter().map(|(queued, _)| queued).collect());
            return Ok(());
        }

        self.sequence = sequence;
        self.deferred = Writes::default();

        // If a write to a remote database fails, the node that takes over may still find the batch there. So callers learn that
        // the outcome is unknown, and do not report a refusal.
        let failure = match self.core.engine.remote() {
            Some(_) => ProposeError::Unknown,
            None => ProposeError::Poisoned,
        };
        for (Queued { reply, .. }, answer) in performed {
            let answer = if written.is_ok() {
                answer
            } else {
                Err(failure.clone())
            };
            // Sending fails if the caller has stopped waiting.
            drop(reply.send(answer));
        }
        written
    }

    /// Answers the queued requests while the store cannot write. Commands are refused, queries still get their answer, and
    /// deletions of chunks are kept for a later batch.
    fn refuse(&mut self, tasks: Vec<Queued>) {
        let mut batch = Batch::new(&self.core, self.sequence);
        batch.writes = std::mem::take(&mut self.deferred);

        for Queued { task, reply, .. } in tasks {
            let answer = match task {
                Task::Propose(_) | Task::Write(_) | Task::Encrypt(_) => Err(ProposeError::Overloaded),
                _ => batch.perform(&task),
            };
            drop(reply.send(answer));
        }

        self.deferred = batch.writes;
    }

    /// Waits until the storage engine can take another batch of writes, and records the result in `has_room`. After one wait has
    /// timed out, later calls only check the engine without waiting.
    fn wait_for_room(&mut self) -> Result<(), StoreError> {
        let limit = if self.has_room {
            MAX_WAIT_FOR_ENGINE
        } else {
            Duration::ZERO
        };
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
}

impl<'c> Batch<'c> {
    pub(crate) fn new(core: &'c Core, sequence: u64) -> Self {
        Self {
            core,
            sealer: core.sealer().map_err(unreadable),
            writes: Writes::default(),
            changes: Vec::new(),
            commands: 0,
            sequence,
            octets: 0,
            outage: OnceLock::new(),
            source: None,
        }
    }

    /// Reserves memory for the usual number of writes of `tasks` tasks.
    pub(crate) fn reserve(&mut self, tasks: usize) {
        self.writes.reserve(tasks * USUAL_WRITES_PER_COMMAND);
    }

    /// Adds the writes of a task to the batch, and returns the answer to give once the batch is written.
    pub(crate) fn perform(&mut self, task: &Task) -> Reply {
        if let Err(error) = &self.sealer
            && matches!(task, Task::Propose(_) | Task::Write(_) | Task::Encrypt(_))
        {
            return Err(Rejected::from(error.clone()).into());
        }

        match task {
            Task::Barrier => Ok(None),
            Task::Encrypt(keys) => {
                self.encrypt_stored(keys)?;
                Ok(None)
            }
            Task::Propose(proposal) => self.propose(proposal).map(Some),
            Task::Recall(step) => match self.read(step) {
                Ok(found) => Ok(found.map(|_| Outcome::Done)),
                Err(_) => Err(ProposeError::Unknown),
            },
            Task::Outcome(id) => self.read_outcome(*id).map_err(|_| ProposeError::Unknown),
            Task::Write(chunks) => {
                let mut chunks: Writes = chunks
                    .iter()
                    .map(|(key, value)| (key.clone(), Some(value.clone())))
                    .collect();
                self.encrypt_chunks(&mut chunks)?;
                self.extend(chunks);
                Ok(None)
            }
            Task::Discard { upload, chunks } => {
                // Delete an upload's chunks only if the record that marks the upload as unfinished still exists. If that record
                // is gone, the data belongs to an accepted message or was already deleted. If the record is unreadable, the
                // cleanup is left to the next start.
                if let Ok(Some(_)) = self.read(upload) {
                    let keys = chunks.iter().chain([upload]);
                    self.extend(keys.map(|key| (key.clone(), None)));
                }
                Ok(None)
            }
        }
    }

    /// Applies a command, and adds its writes and its notifications to the batch. A rejected command adds no notification.
    fn propose(&mut self, proposal: &Proposal) -> Result<Outcome, ProposeError> {
        // Some commands store their outcome, so that a retry with the same id gets the same answer and is not applied twice.
        let keeps_result = proposal.command.keeps_result();
        if keeps_result {
            let known = self.read_outcome(proposal.id).map_err(Rejected::from)?;
            if let Some(outcome) = known {
                self.core.statistics().repeated += 1;
                return Ok(outcome);
            }
        }

        let applied = proposal.apply(&|key| Ok(self.read(key)?));
        let Applied {
            mut writes,
            outcome,
            changes,
        } = applied.inspect_err(|_| self.core.statistics().rejected += 1)?;

        // A remote database limits the length of keys.
        if self.core.engine.remote().is_some() {
            let longest = writes.keys().map(|key| key.bytes.len()).max();
            check_limit("a name", longest.unwrap_or(0), MAX_KEY_BYTES)?;
        }

        self.encrypt_chunks(&mut writes)?;
        if keeps_result {
            let result = record::encode(&outcome).map_err(Rejected::from)?;
            self.writes.insert(key::once::result(proposal.id), Some(result));
        }
        self.extend(writes);

        self.commands += 1;
        self.sequence += 1;
        if !changes.is_empty() {
            self.changes.push(Committed {
                sequence: self.sequence,
                changes,
            });
        }
        Ok(outcome)
    }

    /// Reads the value of a key as the commands of this batch have left it so far.
    fn read(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.writes.get(key) {
            return Ok(value.clone());
        }
        if let Some(source) = self.source {
            return self.core.unseal(key, source(key)?);
        }
        match self.core.engine.remote() {
            Some(remote) => self.read_remote(remote, key),
            None => self.core.get(key),
        }
    }

    /// Reads the stored outcome of the command with this id, if that command was applied before.
    fn read_outcome(&self, id: CommandId) -> Result<Option<Outcome>, StoreError> {
        let value = self.read(&key::once::result(id))?;
        let outcome = value.map(|value| record::decode(&value)).transpose();
        outcome.map_err(|error| StoreError::Unreadable(format!("command {id}: {error}")))
    }

    fn extend(&mut self, writes: impl IntoIterator<Item = Write>) {
        for (key, value) in writes {
            self.octets += write_size_bytes((&key, &value));
            self.writes.insert(key, value);
        }
    }

    /// Takes the writes out of the batch in their stored form: encrypted if necessary, and with the sequence number of the last
    /// command.
    pub(crate) fn take_writes(&mut self) -> Vec<Write> {
        let sequence = (self.commands > 0).then(|| sequence::build_write(self.sequence));
        let mut writes: Vec<_> = self.writes.drain().chain(sequence).collect();
        if let Ok(Some(sealer)) = self.sealer {
            seal_records(sealer, &mut writes);
        }
        writes
    }

    /// Writes the batch and then publishes its changes, so that callers find their changes in the feed by the time they are
    /// answered.
    fn write(mut self) -> Result<(), StoreError> {
        if let Some(error) = self.outage.take() {
            return Err(error);
        }

        if !self.writes.is_empty() {
            let writes = self.take_writes();
            // Sync only if the batch has commands. Otherwise it only writes or deletes chunks of unfinished uploads, which the
            // sync of a later command makes durable.
            let sync = self.commands > 0;
            let start = Instant::now();
            let octets = writes
                .iter()
                .map(|(key, value)| write_size_bytes((key, value)))
                .sum();

            self.core.write(Group { writes, sync })?;
            self.core.count_write(self.commands, octets, start, self.sequence);
            if sync {
                self.core.update_sequence_mark(|mark| mark.write(self.sequence));
            }
        }

        if !self.changes.is_empty() {
            // Sending fails only if the feed has no subscriber.
            drop(self.core.feed.send(Arc::new(self.changes)));
        }
        Ok(())
    }
}

/// Marks the store as failed if the committer thread panics.
struct PanicGuard(Arc<Core>);

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.poison("the committer panicked".to_owned());
        }
    }
}
