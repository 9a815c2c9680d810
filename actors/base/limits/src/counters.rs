//! Counters for many addresses, networks or accounts in memory of limited size.
//!
//! The table is a set-associative cache: a keyed hash, which clients cannot predict, assigns each key to a set of eight
//! entries. In a full set the least important entry is replaced: idle ones first, then those with little traffic.
//! Offenders and addresses with a log-in are replaced last, so a flood of new addresses replaces only itself. Sets are
//! allocated when they are needed.
//!
//! The crate `governor` is not used: its memory grows with the number of keys, and its state cannot be ranked, shown or
//! saved.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    mem::size_of,
    sync::OnceLock,
};

use parking_lot::Mutex;

use super::sliding_window::{SlidingWindow, WindowTime};

/// An address, network or account.
pub(super) type Key = [u8; 16];

/// The number of entries in each set of the set-associative table.
const WAYS: usize = 8;

/// The number of shards of the table. Each has its own lock.
const SHARDS: usize = 64;

/// The most keys of a table whose new counts wait to be sent to other nodes. Further keys are counted only on this node.
const MAX_NEW: usize = 4096;

/// The rate counters of one IP address, network, account or other key of the table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counters {
    key: Key,
    pub(super) connections: SlidingWindow,
    pub(super) messages: SlidingWindow,
    pub(super) recipients: SlidingWindow,
    /// The number of recipients on other servers to which mail was sent.
    pub(super) sent: SlidingWindow,
    /// Offences of the client, weighted in points towards a ban.
    pub(super) offences: SlidingWindow,
    /// Successful log-ins, at most one at a time.
    pub(super) logins: SlidingWindow,
}

/// The current time, as a position in the sliding window of each kind of counter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub(super) connections: WindowTime,
    pub(super) messages: WindowTime,
    pub(super) sent: WindowTime,
    pub(super) offences: WindowTime,
    pub(super) logins: WindowTime,
}

type Set = [Counters; WAYS];

/// A set-associative cache of counters, with a fixed maximum size.
pub(super) struct CounterTable {
    shards: Box<[Mutex<Shard>]>,
    hash: RandomState,
    /// Only in a cluster: the counts that the other nodes have not been sent yet.
    new: OnceLock<Mutex<HashMap<Key, [u32; 6]>>>,
}

type Shard = Box<[Option<Box<Set>>]>;

impl Counters {
    /// The sliding windows of all counters, in the order in which the file of counters stores them.
    pub(super) fn windows(&mut self, now: Times) -> [(&mut SlidingWindow, WindowTime); 6] {
        [
            (&mut self.connections, now.connections),
            (&mut self.messages, now.messages),
            (&mut self.recipients, now.messages),
            (&mut self.offences, now.offences),
            (&mut self.logins, now.logins),
            (&mut self.sent, now.sent),
        ]
    }

    pub(super) fn counts(mut self, now: Times) -> [u32; 6] {
        self.windows(now).map(|(window, now)| window.count(now))
    }

    fn is_empty(&self, now: Times) -> bool {
        self.connections.is_empty(now.connections)
            && self.messages.is_empty(now.messages)
            && self.recipients.is_empty(now.messages)
            && self.sent.is_empty(now.sent)
            && self.offences.is_empty(now.offences)
            && self.logins.is_empty(now.logins)
    }

    /// The rank of this entry for eviction: offences count most, then logins, then traffic. The lowest rank is evicted first.
    pub(super) fn importance(&self, now: Times) -> (u32, bool, u32) {
        let traffic = self
            .connections
            .count(now.connections)
            .saturating_add(self.messages.count(now.messages))
            .saturating_add(self.recipients.count(now.messages))
            .saturating_add(self.sent.count(now.sent));
        (
            self.offences.count(now.offences),
            !self.logins.is_empty(now.logins),
            traffic,
        )
    }
}

impl CounterTable {
    /// A table of at most this size in bytes, but with at least one set in each shard.
    pub(super) fn new(size: usize) -> Self {
        let sets = (size / (size_of::<Set>() + size_of::<Option<Box<Set>>>()) / SHARDS).max(1);
        let shard = |_| Mutex::new(std::iter::repeat_with(|| None).take(sets).collect());
        Self {
            shards: (0..SHARDS).map(shard).collect(),
            hash: RandomState::new(),
            new: OnceLock::new(),
        }
    }

    /// The counters of a key; empty if it is not in the table.
    pub(super) fn get(&self, key: &Key) -> Counters {
        let found = self.set(key, |set| {
            let entries = set.as_deref()?;
            entries.iter().find(|entry| entry.key == *key).copied()
        });
        found.unwrap_or_default()
    }

    /// Takes the counts that were added since the last call. Recording them starts with the first call.
    pub(super) fn take_new(&self) -> HashMap<Key, [u32; 6]> {
        let new = self.new.get_or_init(Mutex::default);
        std::mem::take(&mut new.lock())
    }

    /// Changes the counters of a key.
    pub(super) fn change<R>(
        &self,
        key: &Key,
        now: Times,
        change: impl FnOnce(&mut Counters) -> R,
    ) -> Option<R> {
        let Some(new) = self.new.get() else {
            return self.change_unshared(key, now, change);
        };
        let (before, result, after) = self.change_unshared(key, now, |counters| {
            (counters.counts(now), change(counters), counters.counts(now))
        })?;
        let mut new = new.lock();
        if before != after && (new.len() < MAX_NEW || new.contains_key(key)) {
            for ((sum, before), after) in new.entry(*key).or_default().iter_mut().zip(before).zip(after) {
                *sum = sum.saturating_add(after.saturating_sub(before));
            }
        }
        Some(result)
    }

    /// Changes the counters of a key, without sending the change to other nodes.
    pub(super) fn change_unshared<R>(
        &self,
        key: &Key,
        now: Times,
        change: impl FnOnce(&mut Counters) -> R,
    ) -> Option<R> {
        self.set(key, |set| {
            let entries = set.get_or_insert_with(|| Box::new([Counters::default(); WAYS]));
            entry(entries, key, now).map(change)
        })
    }

    /// Calls a function with all counters that are not empty.
    pub(super) fn for_each(&self, now: Times, mut each: impl FnMut(&Key, &Counters)) {
        for shard in &self.shards {
            let sets = shard.lock();
            let entries = sets.iter().flatten().flat_map(|set| set.iter());
            entries
                .filter(|entry| !entry.is_empty(now))
                .for_each(|entry| each(&entry.key, entry));
        }
    }

    fn set<R>(&self, key: &Key, with: impl FnOnce(&mut Option<Box<Set>>) -> Option<R>) -> Option<R> {
        let hash = self.hash.hash_one(key);
        let shard = self.shards.get(hash as usize % SHARDS)?;
        let mut sets = shard.lock();
        let place = (hash / SHARDS as u64) % sets.len().max(1) as u64;
        with(sets.get_mut(place as usize)?)
    }
}

/// The entry of a key. If there is none, it replaces the least important one.
fn entry<'s>(entries: &'s mut Set, key: &Key, now: Times) -> Option<&'s mut Counters> {
    let own = entries.iter().position(|entry| entry.key == *key);
    if let Some(own) = own {
        return entries.get_mut(own);
    }
    let least = entries.iter_mut().min_by_key(|entry| entry.importance(now))?;
    *least = Counters {
        key: *key,
        ..Counters::default()
    };
    Some(least)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use message::time::Tick;

    use super::*;

    const SIZE: usize = 4 << 20;

    fn now(seconds: u64) -> Times {
        let time = WindowTime::new(Tick::from_micros(seconds * 1_000_000), Duration::from_secs(600));
        Times {
            connections: time,
            messages: time,
            sent: time,
            offences: time,
            logins: time,
        }
    }

    fn key(number: u64) -> Key {
        let [a, b] = [number.to_be_bytes(), (!number).to_be_bytes()];
        [a, b].concat().try_into().unwrap()
    }

    /// The memory of a table in bytes.
    fn size(table: &CounterTable) -> usize {
        let of = |shard: &Mutex<Shard>| {
            let sets = shard.lock();
            let made = sets.iter().flatten().count();
            sets.len() * size_of::<Option<Box<Set>>>() + made * size_of::<Set>()
        };
        table.shards.iter().map(of).sum()
    }

    fn connect(table: &CounterTable, number: u64, seconds: u64) {
        let now = now(seconds);
        table.change(&key(number), now, |entry| {
            entry.connections.add(now.connections, 1)
        });
    }

    #[test]
    fn memory_is_limited() {
        let table = CounterTable::new(SIZE);
        assert!(size(&table) < SIZE / 32, "memory is allocated when it is needed");
        for number in 0..1_000_000 {
            connect(&table, number, 1);
        }
        let taken = size(&table);
        assert!(taken <= SIZE && taken > SIZE / 2, "{taken}");
        let mut known = 0;
        table.for_each(now(1), |_, _| known += 1);
        assert!(known > 40_000, "{known}");
    }

    #[test]
    fn a_flood_of_addresses_does_not_replace_offenders_and_log_ins() {
        let table = CounterTable::new(SIZE);
        let start = now(0);
        for number in 0..1_000 {
            table.change(&key(number), start, |entry| entry.offences.add(start.offences, 1));
            table.change(&key(10_000 + number), start, |entry| {
                entry.logins.add(start.logins, 1)
            });
            for _ in 0..10 {
                connect(&table, 20_000 + number, 0);
            }
        }
        for number in 0..1_000_000 {
            connect(&table, 1_000_000 + number, 1);
        }
        let left = |from: u64| {
            (from..from + 1_000)
                .filter(|number| table.get(&key(*number)) != Counters::default())
                .count()
        };
        let left = [left(0), left(10_000), left(20_000)];
        assert!(left.iter().all(|left| *left > 990), "{left:?}");
        assert!(left[0] == 1_000, "{left:?}");
    }

    #[test]
    fn idle_entries_are_replaced_first() {
        let table = CounterTable::new(0);
        for number in 0..512 {
            connect(&table, number, 0);
            connect(&table, number, 0);
        }
        // Two windows later the old entries are empty.
        for number in 1_000..1_064 {
            connect(&table, number, 1_200);
        }
        let left = (1_000..1_064)
            .filter(|number| table.get(&key(*number)) != Counters::default())
            .count();
        assert!(left > 60, "{left}");
    }
}
