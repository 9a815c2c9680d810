//! The table of refusals in memory, and the rules for eviction when it is full.

use std::{cmp::Reverse, collections::HashMap, hash::Hash, sync::Arc};

use message::{Timestamp, id::Id};
use serde::{Deserialize, Serialize};

use crate::Refusal;

/// The most refusals that are kept in total, and for one client.
pub(crate) const MAX_ENTRIES: usize = 20_000;
pub(crate) const MAX_OF_CLIENT: usize = 1_000;

/// The limits are enforced only after this many new entries, because enforcing them scans the whole table.
pub(crate) const THIN_AFTER: usize = 1_000;

/// When and how often a refusal has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seen {
    pub(crate) id: Id,
    pub(crate) first: Timestamp,
    pub(crate) last: Timestamp,
    pub(crate) count: u64,
}

impl Seen {
    /// The sort key for paging. It is unique in a cluster, and greater for a refusal that was seen later.
    pub(crate) fn position(&self) -> Id {
        Id::compose(self.last, self.id.node(), self.id.tail())
    }
}

pub(crate) type Entry = (Arc<Refusal>, Seen);

#[derive(Default)]
pub(crate) struct Table {
    rows: HashMap<Arc<Refusal>, Row>,
    /// The number of refusals that were added since the table's size limits were last enforced.
    added: usize,
    has_changes: bool,
}

struct Row {
    seen: Seen,
    is_saved: bool,
}

impl Table {
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) const fn is_saved(&self) -> bool {
        !self.has_changes
    }

    pub(crate) fn add(&mut self, refusal: Refusal, id: Id, now: Timestamp) {
        self.has_changes = true;

        if let Some(row) = self.rows.get_mut(&refusal) {
            row.seen.last = row.seen.last.max(now);
            row.seen.count = row.seen.count.saturating_add(1);
            row.is_saved = false;
            return;
        }

        let seen = Seen {
            id,
            first: now,
            last: now,
            count: 1,
        };
        self.insert(
            refusal,
            Row {
                seen,
                is_saved: false,
            },
        );
    }

    /// Adds a line of the file, which replaces an earlier line about the same refusal.
    pub(crate) fn restore(&mut self, refusal: Refusal, seen: Seen) {
        self.insert(refusal, Row { seen, is_saved: true });
    }

    pub(crate) fn remove(&mut self, entries: &[Entry]) {
        for (refusal, _) in entries {
            self.rows.remove(refusal);
        }
    }

    pub(crate) fn entries(&self) -> Vec<Entry> {
        let rows = self.rows.iter();
        rows.map(|(refusal, row)| (Arc::clone(refusal), row.seen))
            .collect()
    }

    /// The entries that are not in the file yet. From here on they count as saved.
    pub(crate) fn take_changed(&mut self) -> Vec<Entry> {
        self.has_changes = false;

        let mut changed = Vec::new();
        for (refusal, row) in self.rows.iter_mut().filter(|(_, row)| !row.is_saved) {
            row.is_saved = true;
            changed.push((Arc::clone(refusal), row.seen));
        }
        changed
    }

    fn insert(&mut self, refusal: Refusal, row: Row) {
        if self.added >= THIN_AFTER {
            self.thin();
        }
        if self.rows.insert(Arc::new(refusal), row).is_none() {
            self.added += 1;
        }
    }

    /// Evicts entries above the limits, from the sources that have the most. Entries to keep are picked round-robin: among tenants,
    /// within a tenant among its networks, within a network among its clients, and within a client among its senders, newest first.
    fn thin(&mut self) {
        self.added = 0;
        let all = self.entries();
        let mut order: Vec<&Entry> = all.iter().collect();
        order.sort_unstable_by_key(|(_, seen)| Reverse(seen.position()));

        let mut dropped = Vec::new();
        take_turns(&mut order, |refusal| (refusal.source(), refusal.from.as_deref()));
        let kept = take_turns(&mut order, Refusal::source).partition_point(|turn| *turn < MAX_OF_CLIENT);
        dropped.extend(order.drain(kept..));

        if order.len() > MAX_ENTRIES {
            take_turns(&mut order, |refusal| (refusal.tenant(), refusal.source_network()));
            take_turns(&mut order, Refusal::tenant);
            dropped.extend(order.drain(MAX_ENTRIES..));
        }

        for (refusal, _) in dropped {
            self.rows.remove(refusal);
        }
    }
}

/// Reorders entries round-robin: the first entry of each group, then the second of each, and so on. Returns each entry's position within
/// its group, counted from 0.
fn take_turns<'a, G: Eq + Hash>(order: &mut Vec<&'a Entry>, group: impl Fn(&'a Refusal) -> G) -> Vec<usize> {
    let mut turns = HashMap::new();
    let mut ranked = Vec::with_capacity(order.len());
    for entry in order.drain(..) {
        let turn = turns.entry(group(&entry.0)).or_insert(0);
        ranked.push((*turn, entry));
        *turn += 1;
    }

    ranked.sort_by_key(|(turn, _)| *turn);
    order.extend(ranked.iter().map(|(_, entry)| *entry));
    ranked.into_iter().map(|(turn, _)| turn).collect()
}
