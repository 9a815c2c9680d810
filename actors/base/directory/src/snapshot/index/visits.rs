//! Counts the entries that loops over the snapshot visit. The count reveals a request that scans the whole directory.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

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
