//! The transaction in which a command is applied, and its results.
//!
//! A command reads single records, never ranges, and depends only on these records and on its proposal: it uses no clock and no
//! random numbers. A command that concerns a range, such as all mailboxes of an account, lists the members of the range, and is
//! rejected as [`Stale`](Rejected::Stale) if they have changed since they were listed.

pub mod change;
pub mod rejected;

use std::collections::HashMap;

use bytes::Bytes;
use foldhash::fast::RandomState;
use message::{id::CommandId, time::Timestamp};

pub use crate::record::outcome::{Appended, Copied, Expunged, FlagsChanged, Outcome};
use crate::{
    key::{Damaged, Key, threads::is_thread_table_key},
    record::{self, Record},
};
pub use change::Change;
pub use rejected::Rejected;

/// The most keys that one command may write. Larger deletions are done later, in steps, by the garbage collection command
/// [`Reap`](crate::command::Reap).
pub const MAX_WRITES: usize = 9216;
/// The maximum total size, in bytes, of the keys and values that one command may write.
pub const MAX_WRITE_OCTETS: usize = 8 << 20;
/// Initial capacity of a transaction's map of writes. Most commands write no more keys than this.
pub(crate) const USUAL_WRITES_PER_COMMAND: usize = 12;

/// Callback through which a command reads the newest value of a key.
pub type Read<'r> = dyn Fn(&Key) -> Result<Option<Bytes>, Rejected> + 'r;

/// The new values of keys; `None` deletes the key.
pub type Writes = HashMap<Key, Option<Bytes>, RandomState>;

/// The result of applying a command, before anything is committed.
#[derive(Clone, Debug)]
pub struct Applied {
    /// The keys to write or delete.
    pub writes: Writes,
    /// The answer for the caller that proposed the command.
    pub outcome: Outcome,
    /// The notifications to publish on the change feed after the commit.
    pub changes: Vec<Change>,
}

/// Returns the size in bytes of a key plus its new value.
pub(crate) fn write_size_bytes((key, value): (&Key, &Option<Bytes>)) -> usize {
    key.bytes.len() + value.as_ref().map_or(0, Bytes::len)
}

/// The state of a command while it is applied. Reads see the stored records, overlaid with the command's own writes.
pub(crate) struct Transaction<'r> {
    /// The id of the command that is being applied.
    pub(crate) id: CommandId,
    /// When the command was proposed. Commands use this time in place of a clock.
    pub(crate) at: Timestamp,
    /// Whether the command publishes events for webhooks and event streams. See
    /// [`Proposal::has_events`](crate::command::Proposal::has_events).
    pub(crate) has_events: bool,
    read: &'r Read<'r>,
    writes: Writes,
    changes: Vec<Change>,
}

impl<'r> Transaction<'r> {
    pub(crate) fn new(id: CommandId, at: Timestamp, has_events: bool, read: &'r Read<'r>) -> Self {
        let writes = Writes::with_capacity_and_hasher(USUAL_WRITES_PER_COMMAND, RandomState::default());
        let changes = Vec::new();
        Self {
            id,
            at,
            has_events,
            read,
            writes,
            changes,
        }
    }

    pub(crate) fn check_size(&self) -> Result<(), Rejected> {
        // Writes to the tables of conversation threads do not count towards the size limits: a caller that splits its work into
        // commands cannot know how many of these writes each message causes.
        let counted = self.writes.iter().filter(|(key, _)| !is_thread_table_key(key));
        let keys = counted.clone().count();
        let octets: usize = counted.map(write_size_bytes).sum();

        if keys > MAX_WRITES || octets > MAX_WRITE_OCTETS {
            return Err(Rejected::Broken(format!(
                "it writes {keys} keys and {octets} octets"
            )));
        }
        Ok(())
    }

    pub(crate) fn finish(self, outcome: Outcome) -> Applied {
        Applied {
            writes: self.writes,
            outcome,
            changes: self.changes,
        }
    }

    pub(crate) fn read_raw_value(&self, key: &Key) -> Result<Option<Bytes>, Rejected> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => (self.read)(key),
        }
    }

    pub(crate) fn exists(&self, key: &Key) -> Result<bool, Rejected> {
        Ok(self.read_raw_value(key)?.is_some())
    }

    pub(crate) fn find<R: Record>(&self, key: &Key) -> Result<Option<R>, Rejected> {
        let value = self.read_raw_value(key)?;
        Ok(value.map(|value| Damaged::check(key, &value)).transpose()?)
    }

    /// Reads the record at a key. If there is no record, the command is rejected with `absent`.
    pub(crate) fn get<R: Record>(&self, key: &Key, absent: Rejected) -> Result<R, Rejected> {
        self.find(key)?.ok_or(absent)
    }

    /// Reads the record at a key, and treats a damaged record as absent. Use this where damage must not block the command.
    pub(crate) fn find_undamaged<R: Record>(&self, key: &Key) -> Result<Option<R>, Rejected> {
        Ok(self
            .read_raw_value(key)?
            .and_then(|value| record::decode(&value).ok()))
    }

    pub(crate) fn put<R: Record>(&mut self, key: Key, record: &R) -> Result<(), Rejected> {
        let value = record::encode(record)?;
        self.write(key, Some(value));
        Ok(())
    }

    pub(crate) fn delete(&mut self, key: Key) {
        self.write(key, None);
    }

    pub(crate) fn write(&mut self, key: Key, value: Option<Bytes>) {
        self.writes.insert(key, value);
    }

    pub(crate) fn notify(&mut self, change: Change) {
        self.changes.push(change);
    }

    pub(crate) fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// Returns how many keys the transaction has written or deleted so far.
    pub(crate) fn written_key_count(&self) -> usize {
        self.writes.len()
    }
}

/// Rejects the command with [`Rejected::TooLarge`] if `size` exceeds `limit`. `what` names the quantity in the error text.
pub(crate) fn check_limit(what: &'static str, size: usize, limit: usize) -> Result<(), Rejected> {
    if size > limit {
        return Err(Rejected::TooLarge { what, limit });
    }
    Ok(())
}
