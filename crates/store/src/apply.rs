//! The store's state machine: what a command changes.
//!
//! [`apply`] reads single records, never ranges, and depends on nothing but these and the proposal: it knows
//! no clock and no random numbers. A command that concerns a range, such as all mailboxes of an account,
//! lists its members and is rejected as [`Stale`](Rejected::Stale) when they have changed since.

pub mod change;
pub mod rejected;

use std::collections::HashMap;

use bytes::Bytes;
use message::{
    id::{CommandId, MailboxId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use crate::{
    command::{Proposal, events},
    engine::StoreError,
    key::{Damaged, Key},
    record::{
        self, Record,
        mailbox::{ModSeq, Uid, UidValidity},
    },
};
pub use change::Change;
pub use rejected::Rejected;

/// The most keys that one command may write; larger work is left to [`Reap`](crate::command::Reap).
pub const MAX_WRITES: usize = 8192;
/// The most octets of keys and values that one command may write.
pub const MAX_WRITE_OCTETS: usize = 8 << 20;
/// Keys that most commands write.
const USUAL_WRITES: usize = 12;

/// Reads the newest value of a key.
pub type Read<'r> = dyn Fn(&Key) -> Result<Option<Bytes>, StoreError> + 'r;

/// The new values of keys; `None` deletes the key.
pub type Writes = HashMap<Key, Option<Bytes>>;

/// What a command does.
#[derive(Clone, Debug)]
pub struct Applied {
    /// What it writes.
    pub writes: Writes,
    /// What its caller is told.
    pub outcome: Outcome,
    /// What the subscribers of the change feed are told.
    pub changes: Vec<Change>,
}

/// Says what a command changes.
///
/// # Errors
/// [`Rejected`]: the command changes nothing.
pub fn apply(proposal: &Proposal, read: &Read<'_>) -> Result<Applied, Rejected> {
    let mut tx = Transaction {
        id: proposal.id,
        at: proposal.at,
        has_events: proposal.has_events,
        read,
        writes: Writes::with_capacity(USUAL_WRITES),
        changes: Vec::new(),
    };
    let outcome = proposal.command.apply(&mut tx)?;
    let octets: usize = tx.writes.iter().map(octets_of).sum();
    if tx.writes.len() > MAX_WRITES || octets > MAX_WRITE_OCTETS {
        let keys = tx.writes.len();
        return Err(Rejected::Broken(format!(
            "it writes {keys} keys and {octets} octets"
        )));
    }
    // After the check: webhooks must not make a command too large.
    if tx.has_events {
        events::mailboxes_changed(&mut tx)?;
    }
    Ok(Applied {
        writes: tx.writes,
        outcome,
        changes: tx.changes,
    })
}

/// Octets of a key and its new value.
pub(crate) fn octets_of((key, value): (&Key, &Option<Bytes>)) -> usize {
    key.bytes.len() + value.as_ref().map_or(0, Bytes::len)
}

/// A command while it is applied: it sees what is stored and what it has written itself.
pub(crate) struct Transaction<'r> {
    /// The id of the command.
    pub(crate) id: CommandId,
    /// When the command was proposed.
    pub(crate) at: Timestamp,
    /// See [`Proposal::has_events`].
    pub(crate) has_events: bool,
    read: &'r Read<'r>,
    writes: Writes,
    changes: Vec<Change>,
}

impl Transaction<'_> {
    pub(crate) fn value(&self, key: &Key) -> Result<Option<Bytes>, Rejected> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => (self.read)(key).map_err(|error| Rejected::Unreadable(error.to_string())),
        }
    }

    pub(crate) fn exists(&self, key: &Key) -> Result<bool, Rejected> {
        Ok(self.value(key)?.is_some())
    }

    pub(crate) fn find<R: Record>(&self, key: &Key) -> Result<Option<R>, Rejected> {
        let value = self.value(key)?;
        Ok(value.map(|value| Damaged::check(key, &value)).transpose()?)
    }

    /// The record at a key; if there is none, the command is rejected with `absent`.
    pub(crate) fn get<R: Record>(&self, key: &Key, absent: Rejected) -> Result<R, Rejected> {
        self.find(key)?.ok_or(absent)
    }

    /// The record at a key; a damaged one counts as absent, where it must not block the command.
    pub(crate) fn find_undamaged<R: Record>(&self, key: &Key) -> Result<Option<R>, Rejected> {
        Ok(self.value(key)?.and_then(|value| record::decode(&value).ok()))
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

    /// Changes a record in place.
    pub(crate) fn update<R: Record>(
        &mut self,
        key: Key,
        absent: Rejected,
        change: impl FnOnce(&mut R) -> Result<(), Rejected>,
    ) -> Result<R, Rejected> {
        let mut record = self.get(&key, absent)?;
        change(&mut record)?;
        self.put(key, &record)?;
        Ok(record)
    }

    pub(crate) fn notify(&mut self, change: Change) {
        self.changes.push(change);
    }

    pub(crate) fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// How many keys it has written so far.
    pub(crate) fn written(&self) -> usize {
        self.writes.len()
    }
}

/// Rejects what is larger than its limit.
pub(crate) fn bounded(what: &'static str, size: usize, limit: usize) -> Result<(), Rejected> {
    if size > limit {
        return Err(Rejected::TooLarge { what, limit });
    }
    Ok(())
}

/// What the caller of a committed command is told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Outcome {
    /// The command is done.
    Done,
    /// The message is in a mailbox, by this command or by an earlier one.
    Appended(Appended),
    /// The flags are changed.
    FlagsChanged(FlagsChanged),
    /// The messages are removed.
    Expunged(Expunged),
    /// The mailbox is created.
    MailboxCreated {
        /// Its UIDVALIDITY.
        uid_validity: UidValidity,
    },
    /// One step of a removal is done.
    Reaped {
        /// Whether nothing is left to remove.
        finished: bool,
    },
    /// The messages are copied or moved.
    Copied(Copied),
    /// The mark for `\Recent` is raised.
    MarkedRecent {
        /// The mark before: messages above it are recent for the caller alone.
        previous: Uid,
    },
}

/// The messages that were copied: COPYUID of RFC 4315 §3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copied {
    /// The UIDVALIDITY of the destination.
    pub uid_validity: UidValidity,
    /// The UIDs of each original and its copy, ascending.
    pub uids: Vec<(Uid, Uid)>,
}

/// Where a message was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// The mailbox.
    pub mailbox: MailboxId,
    /// The mailbox's UIDVALIDITY.
    pub uid_validity: UidValidity,
    /// The message's UID.
    pub uid: Uid,
    /// The MODSEQ of the append.
    pub modseq: ModSeq,
}

/// The messages whose flags were changed, and those that were left alone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlagsChanged {
    /// The mailbox's highest MODSEQ after the command.
    pub modseq: ModSeq,
    /// Messages whose flags changed.
    pub changed: Vec<Uid>,
    /// Messages that had changed after `unchanged_since`: MODIFIED of RFC 7162 §3.1.3.
    pub modified: Vec<Uid>,
}

/// The messages that were expunged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expunged {
    /// The mailbox's highest MODSEQ after the command.
    pub modseq: ModSeq,
    /// Their UIDs, ascending.
    pub uids: Vec<Uid>,
}

#[cfg(test)]
mod tests;
