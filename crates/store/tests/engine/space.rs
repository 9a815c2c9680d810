//! Deleted mail leaves the disk.

use std::{
    fs,
    ops::{ControlFlow, Range},
    os::unix::fs::MetadataExt as _,
    path::Path,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::{Duration, Instant},
};

use message::id::CommandId;
use store::{
    command::{Command, Expunge, Proposal},
    engine::{Engine as _, Group, fjall::FjallEngine},
    key::{Key, KeyRange, Keyspace},
    record::mailbox::Uid,
    store::Store,
};

use crate::fixture::{NOW, append, filled, findings, id, inbox, large, propose, small, wait};

/// Octets of all messages; the full size is 1 GB.
const OCTETS: &str = "ANGARIUM_TEST_SPACE_OCTETS";
const MESSAGE_OCTETS: usize = 100_000;

fn octets() -> u64 {
    std::env::var(OCTETS).map_or(60_000_000, |octets| octets.parse().unwrap())
}

#[test]
fn deleted_mail_leaves_the_disk_while_commits_go_on() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path(), 0);
    let messages = octets() / MESSAGE_OCTETS as u64;
    deliver(&store, messages, MESSAGE_OCTETS);
    let before = on_disk(dir.path());
    expunge(&store, (0..messages).filter(|n| n % 10 != 0));
    let deleted = on_disk(dir.path());
    let began = Instant::now();
    let latencies = latencies(&store, || {
        assert!(
            store
                .reclaim(|_| ControlFlow::Continue(()))
                .unwrap()
                .is_continue()
        );
    });
    let took = began.elapsed();
    let after = on_disk(dir.path());
    println!(
        "{before} octets with all mail, {deleted} after nine tenths were deleted, {after} after {took:?}; \
         commits in that time: {latencies}"
    );
    assert!(
        after < before / 4 + JOURNALS,
        "{after} octets of {before}, {:?}",
        store.disk_use()
    );
    let spaces = store.disk_use().spaces;
    let blobs = spaces.iter().find(|space| space.space == Keyspace::Blob).unwrap();
    assert!(blobs.octets < before / 5, "{blobs:?} of {before}");
    assert_eq!(findings(&store), Vec::<String>::new());
}

/// A journal is deleted when the next one has begun.
const JOURNALS: u64 = 80 << 20;

/// How long commits take, one after the other, while something else is done.
fn latencies(store: &Store, work: impl FnOnce()) -> Latencies {
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut took = Vec::new();
            for n in 1 << 40.. {
                let proposal = small(store, n);
                let began = Instant::now();
                wait(store.propose(proposal)).unwrap();
                took.push(began.elapsed());
                if done.load(SeqCst) {
                    break;
                }
            }
            took
        });
        work();
        done.store(true, SeqCst);
        let mut took = writer.join().unwrap();
        took.sort_unstable();
        Latencies(took)
    })
}

struct Latencies(Vec<Duration>);

impl std::fmt::Display for Latencies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let at = |part: usize| {
            self.0
                .get(self.0.len() * part / 1000)
                .copied()
                .unwrap_or_default()
        };
        let most = self.0.last().copied().unwrap_or_default();
        write!(
            f,
            "p50 {:?} p99 {:?} max {most:?} ({} commits)",
            at(500),
            at(990),
            self.0.len()
        )
    }
}

/// Puts messages that do not compress into the INBOX.
pub(crate) fn deliver(store: &Store, messages: u64, octets: usize) {
    for first in (0..messages).step_by(32) {
        let group = first..messages.min(first + 32);
        propose(store, group.clone().map(|n| large(store, n, octets)));
        propose(store, group.map(append));
    }
}

/// Deletes messages from the INBOX that [`deliver`] put there.
pub(crate) fn expunge(store: &Store, messages: impl Iterator<Item = u64>) {
    let messages: Vec<u64> = messages.collect();
    let commands = messages.chunks(200).zip(0..).map(|(group, n)| {
        let uids = group.iter().map(|&n| Uid::new(n as u32 + 1)).collect();
        let mailbox = inbox();
        let expunge = Command::Expunge(Expunge {
            mailbox,
            uids,
            only_deleted: false,
        });
        Proposal::new(CommandId::new(id(9, n)), NOW, expunge)
    });
    propose(store, commands);
}

/// Octets that the files of a directory take on the disk: journals are preallocated, and holes take nothing.
fn on_disk(dir: &Path) -> u64 {
    let mut octets = 0;
    for entry in fs::read_dir(dir).unwrap() {
        let entry = entry.unwrap();
        // A file may be deleted at this moment.
        let Ok(known) = entry.metadata() else { continue };
        octets += if known.is_dir() {
            on_disk(&entry.path())
        } else {
            known.blocks() * 512
        };
    }
    octets
}

#[test]
fn the_tombstones_of_the_spool_are_removed_and_its_records_stay() {
    let dir = tempfile::tempdir().unwrap();
    let engine = FjallEngine::open(dir.path(), 1 << 20).unwrap();
    let key = |number: u32| Key::new(Keyspace::Spool, number.to_be_bytes().to_vec());
    let write = |numbers: Range<u32>, value: Option<&'static str>| {
        let writes = numbers.map(|number| (key(number), value.map(Into::into)));
        engine.write(Group::new(writes.collect(), false)).unwrap();
        engine.flush().unwrap();
    };

    write(0..12_000, Some("queued"));
    assert!(!engine.has_many_tombstones(Keyspace::Spool));
    write(3..12_000, None);
    assert!(engine.has_many_tombstones(Keyspace::Spool));

    let store = Store::over(engine, crate::fixture::options()).unwrap();
    store.compact_spool().unwrap();
    assert!(!store.should_compact_spool());
    assert_eq!(store.snapshot().keys(KeyRange::all(Keyspace::Spool)).count(), 3);
}
