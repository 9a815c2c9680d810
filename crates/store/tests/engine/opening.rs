//! Opening stores that are new, damaged, in use, or of another format.

use std::{
    fs::{self, File},
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use store::{
    open::{OpenError, OpenReport},
    options::Options,
    read::mailbox::mailboxes,
    store::Store,
};
use tempfile::TempDir;

use crate::{
    fixture::{
        TENANT, account, append, filled, findings, inbox, large, open, options, propose, small, spooled, wait,
    },
    salvages::{files, salvaged},
};

fn try_open(dir: &Path) -> Result<(Store, OpenReport), OpenError> {
    Store::open(dir, options())
}

fn accepting_loss(dir: &Path) -> (Store, OpenReport) {
    let accept_truncation = true;
    Store::open(
        dir,
        Options {
            accept_truncation,
            ..options()
        },
    )
    .unwrap()
}

/// A data directory with 13 commands: an account and ten messages, all in the journal.
fn ten_messages() -> TempDir {
    let dir = TempDir::new().unwrap();
    drop(filled(dir.path(), 10));
    dir
}

fn all_there(store: &Store) -> bool {
    (0..10).all(|n| spooled(store, n).is_some())
}

fn journal(dir: &Path) -> PathBuf {
    dir.join("store/0.jnl")
}

/// Where the zeros at the end of the journal begin.
fn end(dir: &Path) -> u64 {
    let mut octets = fs::read(journal(dir)).unwrap();
    while octets.ends_with(&[0; 4096]) {
        octets.truncate(octets.len() - 4096);
    }
    octets.iter().rposition(|&octet| octet != 0).unwrap() as u64 + 1
}

fn write_at(dir: &Path, octets: &[u8], offset: u64) {
    let file = File::options().write(true).open(journal(dir)).unwrap();
    file.write_all_at(octets, offset).unwrap();
}

#[test]
fn an_intact_store_opens_again_and_again() {
    let dir = ten_messages();
    for _ in 0..3 {
        let (store, report) = try_open(dir.path()).unwrap();
        let expected = OpenReport {
            sequence: 13,
            took: report.took,
            ..OpenReport::default()
        };
        assert_eq!(report, expected);
        assert!(all_there(&store));
    }
}

#[test]
fn changed_octets_in_a_journal_are_noticed() {
    let dir = TempDir::new().unwrap();
    let store = filled(dir.path(), 0);
    let mut last = 0;
    // One after the other, so that each message has its own batch in every run.
    for n in 0..10 {
        last = end(dir.path());
        wait(store.propose(small(&store, n))).unwrap();
    }
    drop(store);
    let (end, mut intact) = (end(dir.path()), files(dir.path()));
    for octets in intact.values_mut() {
        octets.truncate(end as usize + 4096);
    }
    // The steps reach all parts of batches. The head of a batch has no checksum, and no batch after the last
    // one shows that its number is wrong.
    for offset in (0..end - 4).step_by(631).chain(last..last + 13) {
        let copy = TempDir::new().unwrap();
        for (name, octets) in &intact {
            let target = copy.path().join(name.strip_prefix(dir.path()).unwrap());
            fs::create_dir_all(target.parent().unwrap()).unwrap();
            fs::write(target, octets).unwrap();
        }
        let changed = &intact[&journal(dir.path())][offset as usize..offset as usize + 4];
        write_at(
            copy.path(),
            &changed.iter().map(|octet| !octet).collect::<Vec<_>>(),
            offset,
        );
        for _ in 0..2 {
            match try_open(copy.path()) {
                Err(OpenError::Damaged { .. }) => {}
                Err(OpenError::Truncated { why, .. }) => {
                    assert!(why.contains("command 13 was durable"), "{why}")
                }
                Err(error) => panic!("changed at {offset}: {error}"),
                Ok(_) => panic!("changed at {offset}: not noticed"),
            }
        }
    }
}

/// Such a journal looks like a new one whose first write was torn, until the engine tells its newest command.
#[test]
fn a_journal_with_a_damaged_beginning_can_be_salvaged_after_it_was_refused() {
    let (dir, new) = (ten_messages(), TempDir::new().unwrap());
    write_at(dir.path(), &[0xff], 0);
    for _ in 0..2 {
        let error = try_open(dir.path()).unwrap_err();
        assert!(matches!(error, OpenError::Truncated { .. }), "{error}");
    }
    let (store, _) = salvaged(dir.path(), &new.path().join("first"));
    assert!(all_there(&store));

    // What was given up must not replace newer records in a later salvage.
    drop(accepting_loss(dir.path()));
    let (store, _) = salvaged(dir.path(), &new.path().join("second"));
    assert!(spooled(&store, 0).is_none());
}

#[test]
fn a_journal_with_a_damaged_beginning_is_not_cut_before_it_is_copied() {
    let (dir, new) = (ten_messages(), TempDir::new().unwrap());
    write_at(dir.path(), &[0xff], 0);
    let (damaged, copy) = (end(dir.path()), dir.path().join("store/torn-journal"));
    // The copy fails, as on a full disk.
    fs::create_dir(&copy).unwrap();
    let error = try_open(dir.path()).unwrap_err();
    assert!(matches!(error, OpenError::Io { .. }), "{error}");
    assert_eq!(end(dir.path()), damaged);

    // What a power cut between copying and cutting leaves.
    fs::remove_dir(&copy).unwrap();
    fs::copy(journal(dir.path()), &copy).unwrap();
    let error = try_open(dir.path()).unwrap_err();
    assert!(matches!(error, OpenError::Truncated { .. }), "{error}");
    assert!(all_there(&salvaged(dir.path(), &new.path().join("salvaged")).0));
}

#[test]
fn a_truncated_journal_is_refused_until_the_loss_is_accepted() {
    let dir = ten_messages();
    let file = File::options().write(true).open(journal(dir.path())).unwrap();
    file.set_len(end(dir.path()) * 2 / 3).unwrap();
    for _ in 0..2 {
        let error = try_open(dir.path()).unwrap_err().to_string();
        for part in ["command 13", "`angarium check store --accept-truncation`"] {
            assert!(error.contains(part), "{error}");
        }
    }
    let (store, report) = accepting_loss(dir.path());
    assert!(report.accepted_loss.unwrap().contains("command 13"));
    let kept = (0..10).filter(|&n| spooled(&store, n).is_some()).count() as u64;
    assert!(kept < 10);
    assert_eq!(report.sequence, kept + 3);
    wait(store.propose(small(&store, 20))).unwrap();
    drop(store);
    let (_, report) = try_open(dir.path()).unwrap();
    assert_eq!((report.sequence, report.accepted_loss), (kept + 4, None));
}

/// Clients have seen the lost UIDs.
#[test]
fn uids_are_not_used_again_after_an_accepted_loss() {
    let dir = ten_messages();
    let counters = |store: &Store| {
        let listed = mailboxes(&store.snapshot(), TENANT, account()).unwrap();
        let inbox = listed
            .iter()
            .find(|entry| entry.id == inbox().mailbox)
            .unwrap()
            .state;
        (inbox.uid_next, inbox.highest_modseq)
    };
    let before = end(dir.path());
    let store = open(dir.path());
    propose(&store, (0..10).map(append));
    let (uid_next, modseq) = counters(&store);
    drop(store);
    File::options()
        .write(true)
        .open(journal(dir.path()))
        .unwrap()
        .set_len(before)
        .unwrap();
    let (store, _) = accepting_loss(dir.path());
    let after = counters(&store);
    assert!(after.0 > uid_next && after.1 > modseq, "{after:?}");
    assert_eq!(findings(&store), Vec::<String>::new());
    propose(&store, (0..10).map(append));
}

#[test]
fn missing_journals_are_refused() {
    let dir = ten_messages();
    fs::remove_file(journal(dir.path())).unwrap();
    for _ in 0..2 {
        let error = try_open(dir.path()).unwrap_err();
        assert!(matches!(error, OpenError::Truncated { .. }), "{error}");
    }
    let (store, report) = accepting_loss(dir.path());
    assert!(report.accepted_loss.is_some());
    assert!(spooled(&store, 0).is_none());
}

#[test]
fn an_unfinished_write_at_the_end_is_removed() {
    let dir = ten_messages();
    // A batch of five items at sequence number 99, with a part of the first.
    let head = [
        1, 5, 0, 0, 0, 99, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 8, 0, 200, 0, 0, 0, b's',
        b'e',
    ];
    write_at(dir.path(), &head, end(dir.path()));
    let (store, report) = try_open(dir.path()).unwrap();
    assert_eq!((report.sequence, report.torn_octets), (13, head.len() as u64));
    assert!(all_there(&store));
}

/// Adds a message of many pages. After a power cut the mark may be older, as here. Returns where its batch
/// is.
fn add_large_message(dir: &Path) -> Range<u64> {
    let mark = fs::read(dir.join("mark")).unwrap();
    let begin = end(dir);
    let store = open(dir);
    wait(store.propose(large(&store, 10, 50_000))).unwrap();
    drop(store);
    fs::write(dir.join("mark"), mark).unwrap();
    begin..end(dir)
}

/// Clears a page that the disk did not get.
fn lose_page(dir: &Path, Range { start, end }: &Range<u64>) {
    write_at(dir, &[0; 4096], start.midpoint(*end) / 4096 * 4096);
}

#[test]
fn any_page_of_a_write_that_was_not_synced_may_be_missing() {
    let dir = ten_messages();
    let last = add_large_message(dir.path());
    lose_page(dir.path(), &last);
    let (store, report) = try_open(dir.path()).unwrap();
    assert_eq!((report.sequence, report.torn_octets), (13, last.end - last.start));
    assert!(all_there(&store));
    assert!(spooled(&store, 10).is_none());
}

#[test]
fn a_missing_page_before_a_later_write_is_refused() {
    let dir = ten_messages();
    let large = add_large_message(dir.path());
    let mark = fs::read(dir.path().join("mark")).unwrap();
    let store = open(dir.path());
    wait(store.propose(small(&store, 11))).unwrap();
    drop(store);
    fs::write(dir.path().join("mark"), mark).unwrap();
    lose_page(dir.path(), &large);
    for _ in 0..2 {
        let error = try_open(dir.path()).unwrap_err();
        assert!(
            matches!(&error, OpenError::Truncated { why, .. } if why.contains("0.jnl")),
            "{error}"
        );
    }
    let (store, report) = accepting_loss(dir.path());
    assert_eq!(report.sequence, 13);
    assert!(report.accepted_loss.is_some());
    drop(store);
    open(dir.path());
}

#[test]
fn other_formats_are_refused() {
    let dir = ten_messages();
    let format = dir.path().join("format");
    for (text, found) in [
        ("angarium store format 99\n", Some(99)),
        ("angarium store format two\n", None),
        ("", None),
    ] {
        fs::write(&format, text).unwrap();
        match (try_open(dir.path()), found) {
            (Err(OpenError::Format { found, .. }), Some(expected)) => assert_eq!(found, expected),
            (Err(OpenError::Damaged { .. }), None) => {}
            (opened, _) => panic!("{text:?}: {opened:?}"),
        }
    }
    fs::remove_file(&format).unwrap();
    assert!(matches!(try_open(dir.path()), Err(OpenError::Damaged { .. })));
}

#[test]
fn a_store_is_opened_by_one_process() {
    let dir = TempDir::new().unwrap();
    let store = open(dir.path());
    let pid = std::process::id();
    let error = try_open(dir.path()).unwrap_err();
    assert!(matches!(error, OpenError::InUse { pid: Some(found), .. } if found == pid));
    assert!(error.to_string().contains(&format!("(pid {pid}) has it open")));
    drop(store);
    open(dir.path());
}

#[test]
fn damage_of_the_engines_files_is_an_error() {
    let dir = ten_messages();
    fs::write(dir.path().join("store/version"), b"not a version").unwrap();
    let error = try_open(dir.path()).unwrap_err();
    assert!(matches!(&error, OpenError::Damaged { path, .. } if *path == dir.path().join("store")));
    assert!(error.to_string().contains("restore a backup"));
}

#[test]
fn an_interrupted_creation_is_repeated() {
    for version in [None, Some(""), Some("FJL"), Some("\0\0\0\0")] {
        let dir = TempDir::new().unwrap();
        fs::create_dir_all(dir.path().join("store/keyspaces")).unwrap();
        fs::write(journal(dir.path()), [0; 1000]).unwrap();
        fs::write(dir.path().join("mark"), []).unwrap();
        if let Some(version) = version {
            fs::write(dir.path().join("store/version"), version).unwrap();
        }
        assert!(try_open(dir.path()).unwrap().1.created, "{version:?}");
        fs::remove_file(dir.path().join("format")).unwrap();
        assert!(try_open(dir.path()).unwrap().1.created, "{version:?}");
    }
}

#[test]
fn a_store_with_mail_is_not_taken_for_an_interrupted_creation() {
    let dir = ten_messages();
    for file in ["format", "mark", "store/version"] {
        fs::remove_file(dir.path().join(file)).unwrap();
    }
    assert!(try_open(dir.path()).is_err());
    assert!(dir.path().join("store/keyspaces/1").exists());
}
