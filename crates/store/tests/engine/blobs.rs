//! Data of messages.

use message::time::Timestamp;
use store::{
    blob::{BlobError, BlobRef},
    command::{Command, ImportMessages, NewMessage, Proposal},
    engine::{Engine as _, Group, fjall::FjallEngine},
    key,
    options::{Compression, Options},
    record::mailbox::{Flags, Parsed, Uid},
    store::Store,
};

use crate::{
    fixture::{
        TENANT, accept, accept_command, add_account, blob, inbox, large, message, noise, octets, open, small,
        stored_blob, wait, write_blob,
    },
    gate::GatedEngine,
};

/// How many chunks of a blob are stored before a command refers to it.
fn uploaded(store: &Store, n: u64) -> usize {
    let view = store.snapshot();
    let chunks = (0..10).filter(|&chunk| view.has(&key::blob::chunk(TENANT, blob(n), chunk)).unwrap());
    let chunks = chunks.count();
    let is_upload = view.has(&key::blob::upload(TENANT, blob(n))).unwrap();
    assert_eq!(is_upload, chunks > 0);
    chunks
}

fn memory() -> Store {
    let store = Store::memory().unwrap();
    add_account(&store);
    store
}

#[test]
fn a_blob_is_read_as_it_was_written() {
    let store = memory();
    let chunk = Options::default().chunk_octets;
    for (n, octets, chunks) in [
        (1, Vec::new(), 1),
        (2, octets(2, 1), 1),
        (3, octets(3, chunk), 1),
        (4, octets(4, chunk + 1), 2),
        (5, noise(5, 3 * chunk), 3),
        (6, noise(6, 3 * chunk + 17), 4),
    ] {
        let sealed = wait(write_blob(&store, n, &octets));
        let blob = sealed.blob.clone();
        assert_eq!((blob.octets, blob.chunks), (octets.len() as u64, chunks));
        assert_eq!(blob.checksum, *blake3::hash(&octets).as_bytes());
        // The last chunk is written by the command.
        assert_eq!(uploaded(&store, n), chunks as usize - 1);
        wait(store.propose(accept(n, sealed))).unwrap();
        assert!(!store.snapshot().has(&key::blob::upload(TENANT, blob.id)).unwrap());
        let reader = store.blob_reader(TENANT, &blob);
        assert_eq!(reader.whole(octets.len() as u64).unwrap(), octets);
        let parts: Vec<u8> = (0..chunks)
            .flat_map(|chunk| reader.chunk(chunk).unwrap())
            .collect();
        assert_eq!(parts, octets);
        assert!(matches!(reader.chunk(chunks), Err(BlobError::Missing { .. })));
        if !octets.is_empty() {
            let too_large = reader.whole(octets.len() as u64 - 1);
            assert!(matches!(too_large, Err(BlobError::TooLarge { .. })));
        }
    }
}

#[test]
fn another_chunk_size_and_compression_can_be_chosen() {
    let options = Options {
        chunk_octets: 1,
        compression: Compression::None,
        ..Options::default()
    };
    let store = memory();
    store.configure(&options);
    let octets = octets(1, 200 << 10);
    let sealed = wait(write_blob(&store, 1, &octets));
    // The smallest chunk has 64 KiB.
    assert_eq!(sealed.blob.chunks, 4);
    let blob = sealed.blob.clone();
    wait(store.propose(accept(1, sealed))).unwrap();
    store.configure(&Options::default());
    assert_eq!(store.blob_reader(TENANT, &blob).whole(1 << 20).unwrap(), octets);
}

#[test]
fn unused_data_is_deleted() {
    let store = memory();
    let octets = noise(1, 300 << 10);
    let mut writer = store.blob_writer(TENANT, blob(1));
    wait(writer.push(&octets)).unwrap();
    let discarded = wait(write_blob(&store, 2, &octets));
    assert_eq!((uploaded(&store, 1), uploaded(&store, 2)), (2, 2));
    drop(writer);
    store.discard_blob(TENANT, &discarded.blob);
    let accepted = wait(write_blob(&store, 3, &octets));
    let blob = accepted.blob.clone();
    wait(store.propose(accept(3, accepted))).unwrap();
    // A command refers to this one.
    store.discard_blob(TENANT, &blob);
    wait(store.propose(small(&store, 9))).unwrap();
    assert_eq!((uploaded(&store, 1), uploaded(&store, 2)), (0, 0));
    assert_eq!(store.blob_reader(TENANT, &blob).whole(1 << 20).unwrap(), octets);
}

#[test]
fn pending_data_is_deleted_unless_it_is_imported() {
    let store = memory();
    let octets = noise(1, 300 << 10);
    let import = |n, replace| {
        let mut writer = store.blob_writer(TENANT, blob(n));
        wait(writer.push(&octets)).unwrap();
        let at = Timestamp::EPOCH;
        let messages = vec![NewMessage {
            blob: writer.seal_pending().into(),
            flags: Flags::default(),
            internal_date: at,
            thread: None,
            parsed: Parsed::Not,
            summary: None,
        }];
        let import = ImportMessages {
            mailbox: inbox(),
            messages,
            replace,
        };
        Proposal::new(accept_command(n), at, Command::ImportMessages(import))
    };
    drop(import(1, None));
    wait(store.propose(import(2, Some((inbox(), Uid::new(7)))))).unwrap_err();
    let outcome = wait(store.propose(import(3, None))).unwrap();
    assert_eq!(wait(store.outcome(accept_command(3))), Ok(Some(outcome)));
    assert_eq!((uploaded(&store, 1), uploaded(&store, 2)), (0, 0));
    let reader = store.blob_reader(TENANT, &stored_blob(&store, 3));
    assert_eq!(reader.whole(1 << 20).unwrap(), octets);
}

#[test]
fn unused_data_is_deleted_even_if_the_queue_is_full() {
    let engine = GatedEngine::default();
    let options = Options {
        max_queue: 1,
        ..Options::default()
    };
    let store = Store::over(engine.clone(), options).unwrap();
    add_account(&store);
    let mut writer = store.blob_writer(TENANT, blob(1));
    wait(writer.push(&noise(1, 300 << 10))).unwrap();
    engine.shut();
    let written = store.propose(small(&store, 2));
    engine.wait_for_writer();
    let queued = store.propose(small(&store, 3));
    drop(writer);
    engine.open();
    wait(written).unwrap();
    wait(queued).unwrap();
    wait(store.propose(small(&store, 4))).unwrap();
    assert_eq!(uploaded(&store, 1), 0);
}

#[test]
fn damaged_and_missing_chunks_are_errors() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    add_account(&store);
    wait(store.propose(large(&store, 1, 300 << 10))).unwrap();
    let stored = crate::fixture::stored_blob(&store, 1);
    drop(store);
    let engine = FjallEngine::open(&dir.path().join("store"), 1 << 20).unwrap();
    let [damaged, missing] = [1, 2].map(|chunk| key::blob::chunk(TENANT, blob(1), chunk));
    let mut octets = engine.get(&damaged).unwrap().unwrap().to_vec();
    octets[5000] ^= 1;
    let writes = vec![(damaged, Some(octets.into())), (missing, None)];
    engine.write(Group::new(writes, true)).unwrap();
    drop(engine);

    let store = open(dir.path());
    let reader = store.blob_reader(TENANT, &stored);
    assert_eq!(reader.chunk(0).unwrap(), noise(1, 300 << 10)[..128 << 10]);
    assert!(matches!(
        reader.chunk(1),
        Err(BlobError::Damaged { chunk: 1, .. })
    ));
    assert!(matches!(
        reader.chunk(2),
        Err(BlobError::Missing { chunk: 2, .. })
    ));
    reader.whole(1 << 20).unwrap_err();
    let other = BlobRef {
        checksum: [7; 32],
        chunks: 1,
        octets: 128 << 10,
        ..stored
    };
    let read = store.blob_reader(TENANT, &other).whole(1 << 20);
    assert!(matches!(read, Err(BlobError::Damaged { .. })));
}

#[test]
fn a_writer_holds_only_one_chunk_in_memory() {
    let store = memory();
    let chunk_octets = Options::default().chunk_octets;
    let piece = noise(1, 64 << 10);
    let mut writer = store.blob_writer(TENANT, blob(1));
    for _ in 0..100 {
        wait(writer.push(&piece)).unwrap();
        let queued = store.statistics().queued_octets;
        assert!(queued <= 2 * chunk_octets, "{queued} octets are queued");
    }
    assert_eq!(writer.seal().blob.octets, 6_553_600);
}

#[test]
fn uploads_that_no_command_accepted_are_deleted_at_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    add_account(&store);
    let octets = noise(1, 300 << 10);
    drop(wait(write_blob(&store, 1, &octets)));
    wait(store.propose(large(&store, 2, 300 << 10))).unwrap();
    drop(wait(write_blob(&store, 3, &octets)));
    assert_eq!(uploaded(&store, 1), 2);
    drop(store);
    let (store, report) = Store::open(dir.path(), Options::default()).unwrap();
    assert_eq!(report.swept_uploads, 2);
    // The committer deletes them before it answers this.
    wait(store.recall(TENANT, message(2))).unwrap();
    assert_eq!((uploaded(&store, 1), uploaded(&store, 3)), (0, 0));
    let stored = crate::fixture::stored_blob(&store, 2);
    store.blob_reader(TENANT, &stored).whole(1 << 20).unwrap();
}

#[test]
fn a_message_whose_chunks_were_discarded_is_not_accepted() {
    let store = Store::memory().unwrap();
    let sealed = wait(write_blob(&store, 1, &noise(1, 400_000)));
    store.discard_blob(TENANT, &sealed.blob);
    let refusal = wait(store.propose(accept(1, sealed))).unwrap_err();
    assert!(refusal.to_string().contains("was discarded"), "{refusal}");
}
