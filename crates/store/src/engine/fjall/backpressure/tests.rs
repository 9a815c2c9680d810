use std::{
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use bytes::Bytes;
use fjall::AbstractTree as _;

use super::*;
use crate::{
    engine::{Engine as _, Group, Write, fjall::FjallEngine},
    key::Key,
};

/// A wait in these tests that takes longer than this counts as a deadlock.
const DEADLINE: Duration = Duration::from_secs(60);

fn key(space: Keyspace, n: u64) -> Key {
    Key {
        space,
        bytes: n.to_be_bytes().to_vec(),
    }
}

fn put(space: Keyspace, n: u64, octets: usize) -> Vec<Write> {
    vec![(key(space, n), Some(Bytes::from(vec![0x5a; octets])))]
}

/// Waits until the condition `holds` is true, and fails the test after `DEADLINE`.
fn until(what: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < DEADLINE, "never: {what}");
        std::thread::yield_now();
    }
}

/// The bytes in all memtables of a keyspace, as fjall counts them.
fn held(engine: &FjallEngine, space: Keyspace) -> u64 {
    engine.keyspaces.of(space).tree.version_memtable_size_sum()
}

/// Blocks fjall's worker in a flush, writes batches until the writer has to wait, and then unblocks the worker. Returns the
/// bytes that were in memtables while the writer waited.
fn with_blocked_worker(space: Keyspace, octets: usize, batches: u64) -> u64 {
    let dir = tempfile::tempdir().unwrap();
    let engine = Arc::new(FjallEngine::open(dir.path(), 1 << 20).unwrap());
    // Holding a keyspace's flush lock blocks the worker, just as a long compaction would.
    let directory = engine.keyspaces.of(Keyspace::Directory).clone();
    let lock = directory.tree.get_flush_lock();
    let group = Group::new(put(Keyspace::Directory, 0, 10), false);
    engine.write(group).unwrap();
    assert!(directory.rotate_memtable().unwrap());
    until("the worker takes the flush", || {
        engine.database.outstanding_flushes() == 0
    });

    let (done, over) = mpsc::channel();
    let writer = std::thread::spawn({
        let engine = Arc::clone(&engine);
        move || {
            for n in 0..batches {
                engine.write(Group::new(put(space, n, octets), false)).unwrap();
            }
            done.send(()).unwrap();
        }
    });
    until("the writer waits for the worker", || {
        engine.backpressure.is_writer_waiting()
    });
    let most = held(&engine, space);
    assert!(over.try_recv().is_err(), "nothing held the writer up");
    drop(lock);

    over.recv_timeout(DEADLINE).expect("the writer is stuck");
    writer.join().unwrap();
    until("the worker has read everything", || {
        engine.database.outstanding_flushes() == 0 && engine.keyspaces.sealed_memtables(space) == 0
    });
    // Check that the worker is still alive, and that no write was lost.
    engine.compact(space, u64::MAX).unwrap();
    for n in 0..batches {
        assert_eq!(
            engine.get(&key(space, n)).unwrap().map(|value| value.len()),
            Some(octets)
        );
    }
    most
}

#[test]
fn many_small_batches_do_not_deadlock_a_busy_worker() {
    // The first batches fill the memtables of the keyspace, and each later batch requests a rotation.
    let most = with_blocked_worker(Keyspace::Meta, 3_000, 5_000);
    assert!(most > 2 << 20, "{most}: memtables were not sealed in its place");
}

#[test]
fn large_batches_wait_so_that_memory_stays_bounded() {
    let most = with_blocked_worker(Keyspace::Blob, 1 << 20, 70);
    let one = memtable_octets(Keyspace::Blob) * MAX_MEMTABLE_GROWTH_FACTOR + (2 << 20);
    let bound = one * (MAX_SEALED_MEMTABLES as u64 + 1);
    assert!(most < bound, "{most} octets, at most {bound}");
}
