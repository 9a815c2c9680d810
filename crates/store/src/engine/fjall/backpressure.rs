//! Makes writers wait for the engine's worker thread before its queue is full.
//!
//! After each batch, a keyspace with a full memtable asks the worker to rotate the memtable, through a queue of 1,000 slots.
//! When the worker rotates, it puts a flush into the same queue and waits for a free slot. If 1,000 batches were written during
//! a long compaction, the worker deadlocks on its own queue, and memtables and journal grow until the memory is used up (fjall
//! 3.1.13, pull request 323). So this module counts the requests, and makes writers wait before the queue is full.

use std::{
    sync::atomic::{
        AtomicBool, AtomicUsize,
        Ordering::{AcqRel, Acquire, Release},
    },
    time::{Duration, Instant},
};

use fjall::{Database, PersistMode};

use crate::{
    engine::fjall::{Keyspaces, memtable_octets},
    key::Keyspace,
};

/// The most requests to rotate a full memtable that may wait in the queue of fjall's worker thread. The queue has 1,000 slots,
/// and the worker deadlocks if it fills up.
const MAX_ROTATION_REQUESTS: usize = 512;
/// With this many queued requests to rotate a memtable, or with an oversized memtable, fjall's worker thread is assumed to be
/// busy. The writer then rotates (seals) full memtables itself.
const BUSY_WORKER_ROTATION_REQUESTS: usize = 64;
/// How many sealed memtables a keyspace may have. With four, fjall would make writers sleep.
const MAX_SEALED_MEMTABLES: usize = 2;
/// Writers wait when a memtable has grown to this multiple of its configured size.
const MAX_MEMTABLE_GROWTH_FACTOR: u64 = 2;
/// The interval at which a waiting writer checks whether it may continue.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A writer that waits longer than this logs a warning.
const WAIT_WARNING_THRESHOLD: Duration = Duration::from_secs(1);

/// Makes writers wait before the queue of fjall's worker thread is full. It counts the requests to rotate a memtable that may be
/// in that queue.
#[derive(Debug, Default)]
pub(super) struct Backpressure {
    requests: AtomicUsize,
    waiting: AtomicBool,
}

impl Backpressure {
    /// Waits at most `limit` until a batch may be written. Returns false on a timeout.
    pub(super) fn wait(
        &self,
        database: &Database,
        keyspaces: &Keyspaces,
        limit: Duration,
    ) -> Result<bool, fjall::Error> {
        if self.requests.load(Acquire) < BUSY_WORKER_ROTATION_REQUESTS && !keyspaces.has_oversized_memtable()
        {
            return Ok(true);
        }

        let began = Instant::now();
        let mut is_logged = false;
        while !self.make_room(database, keyspaces)? {
            // `persist` writes nothing here, but fails if the database has failed, which ends the wait.
            database.persist(PersistMode::Buffer)?;
            if began.elapsed() >= limit {
                return Ok(false);
            }
            self.waiting.store(true, Release);
            if !is_logged && began.elapsed() > WAIT_WARNING_THRESHOLD {
                tracing::warn!("commits wait for a compaction");
                is_logged = true;
            }
            std::thread::sleep(POLL_INTERVAL);
        }

        self.waiting.store(false, Release);
        if is_logged {
            tracing::warn!(waited = ?began.elapsed(), "commits continue");
        }
        Ok(true)
    }

    /// Updates the count of memtable rotation requests in the queue of fjall's worker thread. Call this after each written batch,
    /// which may have caused one request for each full memtable.
    pub(super) fn count_rotation_requests(&self, keyspaces: &Keyspaces) {
        let full = Keyspace::ALL
            .iter()
            .filter(|&&space| keyspaces.is_memtable_full(space))
            .count();
        if full > 0 {
            self.requests.fetch_add(full, AcqRel);
        }
    }

    /// Whether a write is currently blocked, waiting for fjall's worker thread to catch up.
    #[cfg(test)]
    pub(super) fn is_writer_waiting(&self) -> bool {
        self.waiting.load(Acquire)
    }

    /// Seals full memtables so that they can be flushed. fjall's worker thread normally does that, but is busy now. Returns
    /// whether the next batch may be written.
    fn make_room(&self, database: &Database, keyspaces: &Keyspaces) -> Result<bool, fjall::Error> {
        for space in Keyspace::ALL {
            if keyspaces.is_memtable_full(space) && keyspaces.sealed_memtables(space) < MAX_SEALED_MEMTABLES {
                keyspaces.of(space).rotate_memtable()?;
            }
        }

        // Each request to rotate a full memtable makes fjall's worker thread queue a flush. So if no flush is pending and no
        // memtable is full, the worker has handled all rotation requests.
        let full = Keyspace::ALL
            .iter()
            .any(|&space| keyspaces.is_memtable_full(space));
        if !full && database.outstanding_flushes() == 0 {
            self.requests.store(0, Release);
            return Ok(true);
        }
        Ok(!keyspaces.has_oversized_memtable() && self.requests.load(Acquire) < MAX_ROTATION_REQUESTS)
    }
}

impl Keyspaces {
    /// Whether any keyspace's memtable has grown beyond `MAX_MEMTABLE_GROWTH_FACTOR` times its configured size.
    fn has_oversized_memtable(&self) -> bool {
        Keyspace::ALL.iter().any(|&space| {
            self.active_memtable_bytes(space) > MAX_MEMTABLE_GROWTH_FACTOR * memtable_octets(space)
        })
    }
}

#[cfg(test)]
mod tests;
