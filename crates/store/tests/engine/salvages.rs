//! Salvage of stores whose files are damaged, cut short or missing.
#![expect(clippy::indexing_slicing, reason = "a helper of a test fails the test")]

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
};

use message::id::CommandId;
use store::{
    command::{ChangeFlags, Command, FlagChange, Proposal},
    key::blob::BLOBS,
    read::{self, mailbox::ALL_UIDS},
    record::mailbox::{Flags, MailboxMessage, SystemFlags, Uid},
    salvage::{SalvageEvent, salvage},
    store::Store,
    verify::{verify_blob, verify_messages},
};
use tempfile::TempDir;

use crate::fixture::{
    NOW, TENANT, account, append, filled, findings, id, inbox, large, noise, open, propose, rows, small,
    spooled, wait,
};

/// Messages in the INBOX, in the spool, and large ones in the spool.
const KEPT: u64 = 400;
const QUEUED: u64 = 200;
const LARGE: u64 = 4;
const ALL: u64 = KEPT + QUEUED + LARGE;

/// Octets of a large message.
const LARGE_OCTETS: usize = 90_000;

/// Moves everything from the journal to tables.
fn flush(dir: &Path) {
    let store = open(dir);
    store.flush().unwrap();
    drop(store);
    fs::write(dir.join("store/0.jnl"), "").unwrap();
}

/// A store with tables, value files and a journal.
fn damageable(dir: &Path) {
    let store = filled(dir, KEPT);
    propose(&store, (0..KEPT).map(append));
    propose(&store, (ALL - LARGE..ALL).map(|n| large(&store, n, LARGE_OCTETS)));
    let seen = Command::ChangeFlags(ChangeFlags {
        mailbox: inbox(),
        uids: vec![Uid::new(7)],
        change: FlagChange::Add(Flags::new(SystemFlags::SEEN, [])),
        unchanged_since: None,
    });
    propose(
        &store,
        [Proposal::new(CommandId::new(id(8, 0)), NOW, seen)].into_iter(),
    );
    assert!(
        store
            .reclaim(|_| ControlFlow::Continue(()))
            .unwrap()
            .is_continue()
    );
    drop(store);
    flush(dir);
    let store = open(dir);
    // One after the other, so that the journal has the same batches in every run.
    for n in KEPT..KEPT + QUEUED {
        wait(store.propose(small(&store, n))).unwrap();
    }
}

/// All files of a directory with their contents.
pub(crate) fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        match path.is_dir() {
            true => found.extend(files(&path)),
            false => drop(found.insert(path.clone(), fs::read(path).unwrap())),
        }
    }
    found
}

pub(crate) fn copy(from: &Path, to: &Path) {
    for (path, octets) in files(from) {
        let target = to.join(path.strip_prefix(from).unwrap());
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        fs::write(target, octets).unwrap();
    }
}

/// A salvaged store, which must be consistent, and what was lost. The damaged one must not change.
pub(crate) fn salvaged(data: &Path, new: &Path) -> (Store, Vec<String>) {
    let before = files(data);
    let lost = RefCell::new(Vec::new());
    let summary = salvage(data, new, &|event| {
        if let SalvageEvent::Lost(what) = event {
            lost.borrow_mut().push(what);
        }
    });
    let lost = lost.into_inner();
    assert_eq!(summary.unwrap().findings, 0, "{lost:#?}");
    assert!(files(data) == before, "the damaged store was changed");
    let store = open(new);
    assert_eq!(findings(&store), Vec::<String>::new());
    (store, lost)
}

fn in_inbox(store: &Store) -> BTreeMap<Uid, MailboxMessage> {
    let page = read::mailbox::messages(&store.snapshot(), inbox(), ALL_UIDS, 1000).unwrap();
    page.rows.into_iter().collect()
}

/// The largest file with this in its path.
fn largest(data: &Path, part: &str) -> PathBuf {
    let files = files(data)
        .into_iter()
        .filter(|(path, _)| path.to_str().unwrap().contains(part));
    files.max_by_key(|(_, octets)| octets.len()).unwrap().0
}

/// Changes a bit at this part of a file.
fn flip(path: &Path, percent: usize) {
    let mut octets = fs::read(path).unwrap();
    let end = octets.iter().rposition(|&octet| octet != 0).unwrap();
    octets[end - end * percent / 100] ^= 1;
    fs::write(path, octets).unwrap();
}

fn cut(path: &Path) {
    let octets = fs::read(path).unwrap();
    fs::write(path, &octets[..octets.len() / 2]).unwrap();
}

fn remove(data: &Path, ending: &str) {
    let files = files(data)
        .into_keys()
        .filter(|path| path.to_str().unwrap().ends_with(ending));
    files.for_each(|path| fs::remove_file(path).unwrap());
}

const MAILBOX_TABLES: &str = "keyspaces/4/tables/";
const SUMMARY_TABLES: &str = "keyspaces/8/tables/";
const BLOB_TABLES: &str = "keyspaces/5/tables/";
const BLOB_VALUES: &str = "keyspaces/5/blobs/";

/// A kind of damage, how many messages must be left after it, and how many of them in the INBOX.
type Damage = (&'static str, fn(&Path), u64, u64);

const DAMAGES: [Damage; 13] = [
    ("none", |_| {}, ALL, KEPT),
    (
        "a block of mailboxes",
        |data| flip(&largest(data, MAILBOX_TABLES), 50),
        ALL,
        KEPT - 80,
    ),
    (
        "two blocks of mailboxes",
        |data| {
            [30, 70]
                .iter()
                .for_each(|&percent| flip(&largest(data, MAILBOX_TABLES), percent))
        },
        ALL,
        KEPT - 160,
    ),
    (
        "a block of summaries",
        |data| flip(&largest(data, SUMMARY_TABLES), 50),
        ALL,
        KEPT,
    ),
    (
        "half a table",
        |data| cut(&largest(data, MAILBOX_TABLES)),
        ALL,
        KEPT / 3,
    ),
    (
        "a table",
        |data| fs::remove_file(largest(data, MAILBOX_TABLES)).unwrap(),
        ALL,
        0,
    ),
    (
        "a block of chunks",
        |data| flip(&largest(data, BLOB_TABLES), 50),
        ALL - 80,
        KEPT - 80,
    ),
    (
        "a value file",
        |data| fs::remove_file(largest(data, BLOB_VALUES)).unwrap(),
        ALL - LARGE,
        KEPT,
    ),
    (
        "all tables of accounts",
        |data| fs::remove_dir_all(data.join("store/keyspaces/2/tables")).unwrap(),
        ALL,
        KEPT,
    ),
    (
        "a batch in a journal",
        |data| flip(&largest(data, ".jnl"), 50),
        ALL - 1,
        KEPT,
    ),
    ("all journals", |data| remove(data, ".jnl"), KEPT + LARGE, KEPT),
    ("the lists of tables", |data| remove(data, "/current"), ALL, KEPT),
    (
        "the list of keyspaces",
        |data| {
            fs::remove_dir_all(data.join("store/keyspaces/0")).unwrap();
            fs::remove_file(data.join("store/version")).unwrap();
            fs::remove_file(data.join("format")).unwrap();
        },
        ALL,
        KEPT,
    ),
];

#[test]
fn readable_data_is_salvaged() {
    let dir = TempDir::new().unwrap();
    let [whole, data, new] = ["whole", "data", "new"].map(|name| dir.path().join(name));
    damageable(&whole);
    let messages = in_inbox(&open(&whole));
    for (what, damage, all, kept) in DAMAGES {
        copy(&whole, &data);
        damage(&data);
        let (store, lost) = salvaged(&data, &new);
        let found = in_inbox(&store);
        let count = rows(&store)
            .keys()
            .filter(|(_, key)| BLOBS.parse(key).is_some())
            .count() as u64;
        println!(
            "{what}: {count} messages, {} of them in the INBOX; lost: {lost:#?}",
            found.len()
        );
        assert!(count >= all && found.len() as u64 >= kept, "{what}");
        assert_eq!(
            lost.is_empty(),
            ["none", "the list of keyspaces"].contains(&what),
            "{what}"
        );
        assert!(
            found.iter().all(|(uid, message)| messages
                .get(uid)
                .is_some_and(|known| known.blob() == message.blob())),
            "{what}"
        );
        let mailboxes = read::mailbox::mailboxes(&store.snapshot(), TENANT, account()).unwrap();
        assert!(
            mailboxes.iter().any(|entry| entry.mailbox.name.is_inbox()),
            "{what}"
        );
        wait(store.propose(small(&store, ALL))).unwrap();
        drop(store);
        fs::remove_dir_all(&data).unwrap();
        fs::remove_dir_all(&new).unwrap();
    }
}

#[test]
fn a_changed_octet_of_a_message_is_found_and_costs_only_this_message() {
    let dir = TempDir::new().unwrap();
    let [data, backup, new] = ["data", "backup", "new"].map(|name| dir.path().join(name));
    let store = filled(&data, 3);
    propose(&store, (3..6).map(|n| large(&store, n, LARGE_OCTETS)));
    drop(store);
    flush(&data);
    let part = &noise(4, LARGE_OCTETS)[40_000..40_100];
    let mut places = files(&data).into_iter().filter_map(|(path, octets)| {
        let place = octets.windows(part.len()).position(|octets| octets == part)?;
        Some((path, octets, place))
    });
    let (path, mut octets, place) = places.next().unwrap();
    octets[place] ^= 1;
    fs::write(path, octets).unwrap();

    let store = open(&data);
    let (mut found, mut after, mut messages) = (Vec::new(), None, 0);
    // In parts of one message, as after restarts.
    loop {
        let step = verify_messages(&store.snapshot(), after.as_deref(), 1, |finding| {
            found.push(finding)
        })
        .unwrap();
        messages += step.messages;
        after = step.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!((messages, found.len()), (6, 1), "{found:?}");
    let error = store
        .backup(&backup, NOW, |_| ControlFlow::Continue(()))
        .unwrap_err();
    assert!(error.to_string().contains("cannot read"), "{error}");
    drop(store);

    let (store, _) = salvaged(&data, &new);
    assert!(spooled(&store, 4).is_none());
    for n in [0, 1, 2, 3, 5] {
        assert!(spooled(&store, n).is_some());
        verify_blob(&store.snapshot(), TENANT, &crate::fixture::stored_blob(&store, n)).unwrap();
    }
}
