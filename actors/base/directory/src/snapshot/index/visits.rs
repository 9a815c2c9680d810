//! Counts the entries that loops over the snapshot visit. The count reveals a request that scans the whole directory.

use std::{
    hash::Hash,
    ops::{Deref, DerefMut},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use rpds::HashTrieMapSync;

/// A counter of visited entries. Clones share the counter.
#[derive(Clone, Default)]
pub(crate) struct VisitCounter(Arc<AtomicUsize>);

impl VisitCounter {
    pub(crate) fn total(&self) -> usize {
        self.0.load(Relaxed)
    }

    /// Wraps an iterator so that its items are counted. The shared counter is updated only once, when the iterator is dropped.
    pub(crate) fn count<I: Iterator>(&self, entries: I) -> CountingIterator<'_, I> {
        CountingIterator {
            entries,
            visited: 0,
            total: &self.0,
        }
    }
}

pub(crate) struct CountingIterator<'a, I> {
    entries: I,
    visited: usize,
    total: &'a AtomicUsize,
}

impl<I: Iterator> Iterator for CountingIterator<'_, I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        let entry = self.entries.next()?;
        self.visited += 1;
        Some(entry)
    }
}

impl<I> Drop for CountingIterator<'_, I> {
    fn drop(&mut self) {
        if self.visited > 0 {
            self.total.fetch_add(self.visited, Relaxed);
        }
    }
}

/// A hash map that counts the entries which its iterators yield, so that callers cannot forget to count them.
pub(crate) struct VisitCountingMap<K: Eq + Hash, V> {
    map: HashTrieMapSync<K, V>,
    pub(super) visits: VisitCounter,
}

#[expect(
    dead_code,
    reason = "each method hides the one of the inner map, which does not count"
)]
impl<K: Eq + Hash, V> VisitCountingMap<K, V> {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.visits.count(self.map.iter())
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.visits.count(self.map.keys())
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.visits.count(self.map.values())
    }
}

impl<K: Eq + Hash, V> Default for VisitCountingMap<K, V> {
    fn default() -> Self {
        Self {
            map: HashTrieMapSync::default(),
            visits: VisitCounter::default(),
        }
    }
}

impl<K: Eq + Hash, V> Clone for VisitCountingMap<K, V> {
    fn clone(&self) -> Self {
        Self {
            map: self.map.clone(),
            visits: self.visits.clone(),
        }
    }
}

impl<K: Eq + Hash, V> Deref for VisitCountingMap<K, V> {
    type Target = HashTrieMapSync<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.map
    }
}

impl<K: Eq + Hash, V> DerefMut for VisitCountingMap<K, V> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.map
    }
}

impl<'a, K: Eq + Hash, V> IntoIterator for &'a VisitCountingMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = CountingIterator<'a, <&'a HashTrieMapSync<K, V> as IntoIterator>::IntoIter>;

    fn into_iter(self) -> Self::IntoIter {
        self.visits.count(self.map.iter())
    }
}
