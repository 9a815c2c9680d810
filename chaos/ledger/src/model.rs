//! The records of a book, and what follows from them: the state in which each copy of each message may be.
//!
//! A request is recorded before it is sent, and widens what is allowed; its reply narrows it again. A request without a reply
//! may take effect at any later time, so it stays allowed for good.

use std::{collections::BTreeMap, ops::Range};

use serde::{Deserialize, Serialize};

/// Messages are numbered from 0, in the order of the book.
pub(crate) type Number = u32;
/// An index into the accounts.
pub(crate) type User = u16;
/// A UID, or the hash of a unique-id of POP3.
pub(crate) type Id = u64;

/// The flags that are compared; a set of them has the bit of each index. `\Seen` is left out because POP3 may set it.
pub(crate) const FLAGS: [&str; 4] = ["\\Flagged", "\\Answered", "\\Draft", "\\Deleted"];
pub(crate) const DELETED: u8 = 3;

/// Takes the place of UIDVALIDITY, which is never 0, for the ids of POP3.
pub(crate) const POP3: u32 = 0;

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outcome {
    Accepted,
    Refused,
    /// The connection failed before the end of the message was sent.
    #[default]
    NotSent,
    NoReply,
}

/// The kinds of findings. README.md explains them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
#[value(rename_all = "snake_case")]
pub(crate) enum Kind {
    Lost,
    Doubled,
    Changed,
    RefusedButDelivered,
    Misdelivered,
    Vanished,
    Returned,
    FlagLost,
    UidReused,
    UidChanged,
    UidvalidityChanged,
    Unknown,
    Stale,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Subject {
    Message(Number),
    /// Something else in a mailbox; the value only tells findings apart.
    Mailbox(u64),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Store {
    pub(crate) user: User,
    pub(crate) numbers: Vec<Number>,
    pub(crate) flag: u8,
    pub(crate) add: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Record {
    /// The command line with which `send` was started.
    Command(Vec<String>),
    /// Number, size and recipients of a message that is about to be sent.
    Sending(Number, u32, Vec<User>),
    Appending(Number, u32, User),
    /// With a bit for each recipient that RCPT refused.
    Reply(Number, Outcome, u64),
    Storing(Store),
    Stored(Store),
    Deleting(User, Vec<Number>),
    Deleted(User, Vec<Number>),
    /// The mailbox has this UIDVALIDITY from now on; the ids that were seen before have no meaning.
    Validity(User, u32),
    Seen(User, Number, Id),
    Gone(User, Number),
    /// All messages with lower UIDs have been seen.
    Floor(User, Id),
    Finding(User, Subject, Kind, String),
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum State {
    /// Not seen yet, or missing.
    #[default]
    Awaited,
    Present,
    /// Its deletion was not answered.
    Deleting,
    /// The same, and it was missing afterwards.
    Absent,
    Deleted,
}

/// A message for one recipient. There are many, so it has 16 octets.
#[derive(Clone, Copy, Default)]
pub(crate) struct Copy {
    pub(crate) id: Id,
    pub(crate) user: User,
    /// The epoch of the mailbox in which it had this id; 0 if it was never seen.
    pub(crate) epoch: u16,
    pub(crate) state: State,
    /// The flags that it must have, that it may have, and that it was ever asked to get.
    pub(crate) must: u8,
    pub(crate) may: u8,
    pub(crate) tried: u8,
}

pub(crate) struct Message {
    pub(crate) copies: Range<u32>,
    pub(crate) size: u32,
    pub(crate) outcome: Outcome,
    pub(crate) refused: u64,
}

#[derive(Default)]
pub(crate) struct Mailbox {
    pub(crate) validity: Option<u32>,
    /// Counts the changes of `validity`.
    pub(crate) epoch: u16,
    pub(crate) floor: Id,
    pub(crate) live: BTreeMap<Id, Number>,
}

/// `copies` and `octets` are those of accepted messages; `no_reply` includes the messages that are under way.
#[derive(Clone, Copy, Default, Serialize)]
pub(crate) struct Counts {
    pub(crate) accepted: u64,
    pub(crate) copies: u64,
    pub(crate) octets: u64,
    pub(crate) refused: u64,
    pub(crate) not_sent: u64,
    pub(crate) no_reply: u64,
    pub(crate) appends: u64,
    pub(crate) flag_changes: u64,
    pub(crate) deleted: u64,
}

#[derive(Default)]
pub(crate) struct Model {
    pub(crate) messages: Vec<Message>,
    pub(crate) copies: Vec<Copy>,
    pub(crate) mailboxes: BTreeMap<User, Mailbox>,
    pub(crate) findings: BTreeMap<(User, Subject, Kind), String>,
    pub(crate) counts: Counts,
    /// Records that are applied, but not yet written to the book.
    pub(crate) unwritten: Vec<Record>,
    /// Set by `check`, when no node may lag any more.
    pub(crate) is_final: bool,
}

impl Model {
    pub(crate) fn record(&mut self, record: Record) {
        if self.apply(&record).is_none() {
            crate::fail("internal error: a record names a message that does not exist");
        }
        self.unwritten.push(record);
    }

    pub(crate) fn mailbox(&mut self, user: User) -> &mut Mailbox {
        self.mailboxes.entry(user).or_default()
    }

    pub(crate) fn copy(&mut self, user: User, number: Number) -> Option<&mut Copy> {
        let Range { start, end } = self.messages.get(number as usize)?.copies;
        let copies = self.copies.get_mut(start as usize..end as usize)?;
        copies.iter_mut().find(|copy| copy.user == user)
    }

    /// `None` if the record does not fit those before it.
    pub(crate) fn apply(&mut self, record: &Record) -> Option<()> {
        match *record {
            Record::Command(_) => {}
            Record::Sending(number, size, ref users) => self.add(number, size, users)?,
            Record::Appending(number, size, user) => {
                self.counts.appends += 1;
                self.add(number, size, &[user])?;
            }
            Record::Reply(number, outcome, refused) => self.reply(number, outcome, refused)?,
            Record::Storing(ref store) => self.store(store, false)?,
            Record::Stored(ref store) => self.store(store, true)?,
            Record::Deleting(user, ref numbers) => {
                for &number in numbers {
                    self.copy(user, number)?.state = State::Deleting;
                }
            }
            Record::Deleted(user, ref numbers) => {
                self.counts.deleted += numbers.len() as u64;
                for &number in numbers {
                    self.remove(user, number)?.state = State::Deleted;
                }
            }
            Record::Validity(user, validity) => {
                let old = std::mem::take(self.mailbox(user));
                for &number in old.live.values() {
                    self.remove(user, number)?;
                }
                let new = self.mailbox(user);
                (new.validity, new.epoch) = (Some(validity), old.epoch.checked_add(1)?);
            }
            Record::Seen(user, number, id) => {
                self.mailbox(user).live.insert(id, number);
                let epoch = self.mailbox(user).epoch;
                let copy = self.copy(user, number)?;
                (copy.id, copy.epoch) = (id, epoch);
                copy.state = match copy.state {
                    State::Awaited | State::Present => State::Present,
                    _ => State::Deleting,
                };
            }
            Record::Gone(user, number) => {
                let copy = self.remove(user, number)?;
                if copy.state == State::Deleting {
                    copy.state = State::Absent;
                }
            }
            Record::Floor(user, floor) => self.mailbox(user).floor = floor,
            Record::Finding(user, subject, kind, ref text) => {
                self.findings.insert((user, subject, kind), text.clone());
            }
        }
        Some(())
    }

    fn add(&mut self, number: Number, size: u32, users: &[User]) -> Option<()> {
        (number as usize == self.messages.len()).then_some(())?;
        let start = self.copies.len().try_into().ok()?;
        self.copies.extend(users.iter().map(|&user| Copy {
            user,
            ..Copy::default()
        }));
        let copies = start..self.copies.len().try_into().ok()?;
        self.messages.push(Message {
            copies,
            size,
            outcome: Outcome::NoReply,
            refused: 0,
        });
        self.counts.no_reply += 1;
        Some(())
    }

    fn reply(&mut self, number: Number, outcome: Outcome, refused: u64) -> Option<()> {
        let (message, counts) = (self.messages.get_mut(number as usize)?, &mut self.counts);
        (message.outcome, message.refused) = (outcome, refused);
        counts.no_reply = counts.no_reply.checked_sub(1)?;
        match outcome {
            Outcome::Accepted => {
                counts.accepted += 1;
                counts.copies += (message.copies.len() as u64).checked_sub(refused.count_ones().into())?;
                counts.octets += u64::from(message.size);
            }
            Outcome::Refused => counts.refused += 1,
            Outcome::NotSent => counts.not_sent += 1,
            Outcome::NoReply => counts.no_reply += 1,
        }
        Some(())
    }

    fn store(&mut self, store: &Store, is_answered: bool) -> Option<()> {
        let bit = 1_u8.checked_shl(store.flag.into())?;
        for &number in &store.numbers {
            let copy = self.copy(store.user, number)?;
            match (store.add, is_answered) {
                (true, false) => (copy.may, copy.tried) = (copy.may | bit, copy.tried | bit),
                (true, true) => copy.must |= bit,
                (false, false) => copy.must &= !bit,
                (false, true) => copy.may &= !bit,
            }
            self.counts.flag_changes += u64::from(is_answered && store.flag != DELETED);
        }
        Some(())
    }

    /// Takes a copy out of its mailbox. Unless its deletion was requested, it is awaited again.
    fn remove(&mut self, user: User, number: Number) -> Option<&mut Copy> {
        let id = self.copy(user, number)?.id;
        self.mailbox(user).live.remove(&id);
        let copy = self.copy(user, number)?;
        if copy.state == State::Present {
            copy.state = State::Awaited;
        }
        Some(copy)
    }
}
