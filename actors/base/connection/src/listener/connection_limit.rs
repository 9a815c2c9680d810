//! Limits how many connections are open at the same time, over several listeners.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// Each listener admits this many connections even when memory is short, so that idle IMAP clients cannot keep senders out.
const RESERVED: usize = 32;

/// A limit on the number of open connections, which can be resized. Clones share the limit and the count.
#[derive(Clone, Debug)]
pub struct ConnectionLimit {
    all: Arc<Counts>,
    open_on_listener: Arc<AtomicUsize>,
}

#[derive(Debug)]
struct Counts {
    open: AtomicUsize,
    limit: AtomicUsize,
    /// The most connections for which memory is left, as the [memory guard](super::memory_guard) has computed it.
    affordable: AtomicUsize,
}

/// Counts as an open connection until it is dropped.
#[derive(Debug)]
pub struct ConnectionPermit(ConnectionLimit);

impl ConnectionLimit {
    /// Makes a limit of `limit` open connections.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self {
            all: Arc::new(Counts {
                open: AtomicUsize::new(0),
                limit: AtomicUsize::new(limit),
                affordable: AtomicUsize::new(usize::MAX),
            }),
            open_on_listener: Arc::default(),
        }
    }

    /// A handle for one listener. It shares this limit, and has its own reserve of connections for times when memory is short.
    #[must_use]
    pub fn for_listener(&self) -> Self {
        Self {
            all: Arc::clone(&self.all),
            open_on_listener: Arc::default(),
        }
    }

    /// Counts one more connection; `None` at the limit.
    #[must_use]
    pub fn acquire(&self) -> Option<ConnectionPermit> {
        let mut limit = self.all.limit.load(Relaxed);
        if self.open_on_listener.load(Relaxed) >= RESERVED {
            limit = limit.min(self.all.affordable.load(Relaxed));
        }

        let more = |open: usize| (open < limit).then(|| open.saturating_add(1));
        self.all.open.try_update(Relaxed, Relaxed, more).ok()?;
        self.open_on_listener.fetch_add(1, Relaxed);
        Some(ConnectionPermit(self.clone()))
    }

    /// Changes the limit. Open connections above it stay open.
    pub fn resize(&self, limit: usize) {
        self.all.limit.store(limit, Relaxed);
    }

    pub(super) fn open(&self) -> usize {
        self.all.open.load(Relaxed)
    }

    pub(super) fn set_affordable(&self, limit: usize) {
        self.all.affordable.store(limit, Relaxed);
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.0.all.open.fetch_sub(1, Relaxed);
        self.0.open_on_listener.fetch_sub(1, Relaxed);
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
