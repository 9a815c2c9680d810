//! Limits how many connections are open at the same time, over several listeners.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// A limit that can be changed. Clones share it.
#[derive(Clone, Debug)]
pub struct ConnectionLimit(Arc<Counts>);

#[derive(Debug)]
struct Counts {
    open: AtomicUsize,
    limit: AtomicUsize,
    /// The limit that the [memory](super::memory_guard) allows.
    affordable: AtomicUsize,
}

/// Counts as an open connection until it is dropped.
#[derive(Debug)]
pub struct ConnectionPermit(Arc<Counts>);

impl ConnectionLimit {
    /// Allows this many connections.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(Counts {
            open: AtomicUsize::new(0),
            limit: AtomicUsize::new(limit),
            affordable: AtomicUsize::new(usize::MAX),
        }))
    }

    /// Counts one more connection; `None` at the limit.
    #[must_use]
    pub fn acquire(&self) -> Option<ConnectionPermit> {
        let limit = self.0.limit.load(Relaxed).min(self.0.affordable.load(Relaxed));
        let more = |open: usize| (open < limit).then(|| open.saturating_add(1));
        let open = self.0.open.fetch_update(Relaxed, Relaxed, more);
        open.ok().map(|_| ConnectionPermit(Arc::clone(&self.0)))
    }

    /// Changes the limit. Open connections above it stay open.
    pub fn resize(&self, limit: usize) {
        self.0.limit.store(limit, Relaxed);
    }

    pub(super) fn open(&self) -> usize {
        self.0.open.load(Relaxed)
    }

    pub(super) fn set_affordable(&self, limit: usize) {
        self.0.affordable.store(limit, Relaxed);
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_smaller_limit_does_not_close_connections() {
        let limit = ConnectionLimit::new(2);
        let (one, two) = (limit.acquire(), limit.acquire());
        assert!(one.is_some() && two.is_some());
        assert!(limit.acquire().is_none());
        limit.resize(1);
        drop(one);
        assert!(limit.acquire().is_none());
        drop(two);
        assert!(limit.acquire().is_some());
    }
}
