//! One memory budget, `imap.view_cache`, for the views of all mailboxes and the indexes of JMAP. The least recently used entry is
//! evicted first.

use std::{
    any::Any,
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
};

use message::Id;
use parking_lot::Mutex;

use crate::open::OpenMailbox;

/// The bytes that an empty entry counts towards the budget.
const ENTRY_OCTETS: usize = 1024;

#[derive(Default)]
pub(crate) struct Budget {
    limit: AtomicUsize,
    /// Counts the uses of all entries, and so serves as a clock.
    uses: AtomicU64,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    entries: HashMap<Id, Entry>,
    octets: usize,
}

struct Entry {
    value: Arc<dyn Any + Send + Sync>,
    octets: usize,
    last_use: u64,
}

impl Budget {
    pub(crate) fn set_limit(&self, octets: usize) {
        self.limit.store(octets, Relaxed);
    }

    /// Returns a new logical time of use, which is later than all earlier ones.
    pub(crate) fn now(&self) -> u64 {
        self.uses.fetch_add(1, Relaxed) + 1
    }

    /// Returns the value that is cached under an id, or else inserts a new value.
    pub(crate) fn entry<T: Any + Send + Sync>(&self, id: Id, new: impl Fn() -> Arc<T>) -> Arc<T> {
        let mut table = self.table.lock();
        let entry = table.entries.entry(id).or_insert_with(|| Entry {
            value: new(),
            octets: 0,
            last_use: 0,
        });
        entry.last_use = self.now();
        Arc::clone(&entry.value).downcast().unwrap_or_else(|_| new())
    }

    /// Sets the size of an entry in bytes. If the budget is exceeded, entries other than this one and `kept` are evicted.
    pub(crate) fn resize(&self, id: Id, octets: usize, kept: Id) {
        let mut table = self.table.lock();
        table.resize([id, kept], ENTRY_OCTETS + octets, self.limit.load(Relaxed));
    }

    pub(crate) fn remove(&self, id: Id) {
        let mut table = self.table.lock();
        table.remove(id);
        telemetry::IMAP_VIEWS_OCTETS.set(table.octets as u64);
    }
}

impl Table {
    /// Sets the size of an entry. If the limit is exceeded, a quarter of the limit is freed, so that the entries seldom have to be
    /// sorted.
    fn resize(&mut self, [resized, kept]: [Id; 2], octets: usize, limit: usize) {
        if let Some(entry) = self.entries.get_mut(&resized) {
            self.octets = self.octets - std::mem::replace(&mut entry.octets, octets) + octets;
        }

        if self.octets > limit {
            let entries = self.entries.iter();
            let mut oldest: Vec<_> = entries.map(|(id, entry)| (entry.last_use(), *id)).collect();
            oldest.sort_unstable();
            for (_, id) in oldest {
                if id != resized && id != kept && self.octets > limit / 4 * 3 {
                    self.remove(id);
                }
            }
        }
        telemetry::IMAP_VIEWS_OCTETS.set(self.octets as u64);
    }

    fn remove(&mut self, id: Id) {
        let Some(entry) = self.entries.remove(&id) else {
            return;
        };
        self.octets -= entry.octets;

        // Drop the view directly, not by a message to the actor: the memory limit must also hold while the actor is busy or suspended.
        if let Some(mailbox) = entry.mailbox() {
            mailbox.view.store(None);
        }
    }
}

impl Entry {
    fn mailbox(&self) -> Option<&OpenMailbox> {
        self.value.downcast_ref()
    }

    /// When the entry was last used. The readers of a mailbox record their use in the mailbox itself, so that they need not lock the
    /// table.
    fn last_use(&self) -> u64 {
        let last_read = self.mailbox().map_or(0, |mailbox| mailbox.last_use.load(Relaxed));
        self.last_use.max(last_read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entries_that_were_not_used_for_longest_are_dropped() {
        let budget = Budget::default();
        let kept_after = |number: u8, octets| {
            let id = Id::from_bytes([number; 16]);
            budget.entry(id, Arc::<()>::default);
            let mut table = budget.table.lock();
            table.resize([id; 2], octets, 100);
            let mut kept: Vec<u8> = table.entries.keys().map(|id| id.as_bytes()[0]).collect();
            kept.sort_unstable();
            (kept, table.octets)
        };
        (1..=3).for_each(|number| drop(kept_after(number, 30)));
        assert_eq!(kept_after(1, 35), (vec![1, 2, 3], 95));
        assert_eq!(kept_after(4, 30), (vec![1, 4], 65));
        assert_eq!(kept_after(5, 500), (vec![5], 500));
    }
}
