//! Replacing a store by a snapshot of another: what is fetched, damage on either side, interruptions.

use std::{fs, io, path::Path};

use store::{
    backup::snapshot::{SnapshotHeader, SnapshotSegments, StoreReplacement},
    engine::{Engine, Group, memory::MemoryEngine},
    key::Key,
    replica::applied_key,
    store::Store,
    view::View,
};
use tempfile::TempDir;

use crate::{
    fixture::{add_account, filled, large, noise, open, options, propose, rows, small, wait, write_blob},
    salvages::files,
};

/// A store with this many messages of 100 kB, and an unfinished upload.
fn source(messages: u64) -> Store {
    let store = Store::memory().unwrap();
    add_account(&store);
    wait(write_blob(&store, 5000, &noise(0, 300_000)));
    propose(&store, (0..messages).map(|n| large(&store, n, 100_000)));
    store
}

fn header(source: &Store) -> SnapshotHeader {
    SnapshotHeader::new(&source.snapshot(), vec![(applied_key(), Some("position".into()))]).unwrap()
}

/// Builds the new store without installing it. Returns the octets that were fetched.
fn build(source: &Store, data: &Path) -> usize {
    fs::create_dir_all(data.join("cluster")).unwrap();
    let replacement = StoreReplacement::lock(data).unwrap();
    let mut builder = replacement.begin(header(source)).unwrap();
    let mut fetched = 0;
    for segment in SnapshotSegments::from(source.snapshot()).map(Result::unwrap) {
        if !builder.reuse(&segment.name).unwrap() {
            builder.add(&segment.name, &segment.compress().unwrap()).unwrap();
            fetched += segment.octets.len();
        }
    }
    builder.finish().unwrap();
    fetched
}

fn install_and_compare(source: &Store, data: &Path) -> Store {
    StoreReplacement::lock(data).unwrap().install(|| Ok(())).unwrap();
    let copy = open(data);
    assert!(rows(&copy) == rows(source));
    assert_eq!(copy.statistics().sequence, source.statistics().sequence);
    assert_eq!(copy.snapshot().get(&applied_key()).unwrap().unwrap(), "position");
    copy
}

#[test]
fn only_segments_that_are_new_or_damaged_are_fetched() {
    let (source, dir) = (source(60), TempDir::new().unwrap());
    let data = dir.path();
    assert!(build(&source, data) > 6_000_000);
    install_and_compare(&source, data);

    wait(source.propose(small(&source, 1000))).unwrap();
    // Two large segments change: one has the record of the new blob, the other its chunk.
    assert!((1..2_500_000).contains(&build(&source, data)));
    install_and_compare(&source, data).flush().unwrap();

    let (path, mut octets) = files(data)
        .into_iter()
        .find(|(path, _)| path.parent().unwrap().ends_with("blobs"))
        .unwrap();
    octets[2_500_000] ^= 1;
    fs::write(path, octets).unwrap();
    assert!((1_000_000..1_500_000).contains(&build(&source, data)));
    install_and_compare(&source, data);

    fs::write(data.join("store/version"), "damaged").unwrap();
    assert!(build(&source, data) > 6_000_000);
    install_and_compare(&source, data);
}

#[test]
fn a_source_does_not_send_a_damaged_record_or_chunk() {
    for ((space, key), value) in rows(&source(1)) {
        let (key, mut value, engine) = (Key::new(space, key), value.to_vec(), MemoryEngine::default());
        if !value.is_empty() {
            value[0] ^= 1;
            engine
                .write(Group::new(vec![(key, Some(value.into()))], false))
                .unwrap();
            assert!(
                SnapshotSegments::from(View::from(engine.snapshot()))
                    .next()
                    .unwrap()
                    .is_err()
            );
        }
    }
}

#[test]
fn a_failed_transfer_leaves_the_old_store_and_nothing_for_the_next_one() {
    let (first, second, dir) = (source(3), source(1), TempDir::new().unwrap());
    let before = rows(&filled(dir.path(), 20));
    fs::create_dir(dir.path().join("cluster")).unwrap();
    let replacement = StoreReplacement::lock(dir.path()).unwrap();
    let mut builder = replacement.begin(header(&first)).unwrap();
    for mut segment in SnapshotSegments::from(first.snapshot()).map(Result::unwrap) {
        builder.add(&segment.name, &segment.compress().unwrap()).unwrap();
        *segment.octets.last_mut().unwrap() ^= 1;
        builder
            .add(&segment.name, &segment.compress().unwrap())
            .unwrap_err();
    }
    drop(builder);
    replacement.install(|| panic!("nothing was built")).unwrap_err();
    drop(replacement);
    assert_eq!(rows(&open(dir.path())), before);
    build(&second, dir.path());
    install_and_compare(&second, dir.path());
}

#[test]
fn an_interrupted_installation_cannot_be_opened_and_can_be_repeated() {
    let source = source(1);
    // A power cut may keep any of the renames.
    for moved in [&[][..], &["store"], &["mark"], &["store", "mark", "format"]] {
        let dir = TempDir::new().unwrap();
        let data = dir.path();
        filled(data, 20);
        build(&source, data);
        fs::remove_dir_all(data.join(if moved.is_empty() {
            "store/keyspaces"
        } else {
            "store"
        }))
        .unwrap();
        for name in moved {
            fs::rename(data.join("cluster/snapshot").join(name), data.join(name)).unwrap();
        }
        let interrupted = || Err(io::Error::other("interrupted"));
        StoreReplacement::lock(data)
            .unwrap()
            .install(interrupted)
            .unwrap_err();
        Store::open(data, options()).unwrap_err();
        install_and_compare(&source, data);
    }
}
