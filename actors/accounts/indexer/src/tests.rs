use std::fs;

use fixture::Fixture;
use message::mailbox::Uid;
use search::{Document, Scope};
use store::{
    command::{Append, Command, Expunge, ImportMessages, NewMessage},
    feed::Feed,
    options::Options,
    read::mailbox,
    record::{mailbox::Parsed, spool::RecipientNumber},
};
use tempfile::TempDir;

use super::*;

struct Bench {
    fixture: Fixture,
    files: IndexFiles,
    owner: Owner,
    work: Work,
    documents: Vec<Document>,
    data: TempDir,
}

impl Bench {
    async fn new(bodies: &[&str]) -> Self {
        let data = tempfile::tempdir().unwrap();
        let options = Options {
            reserve_octets: 0,
            reserve_file_octets: 0,
            ..Options::default()
        };
        let fixture = Fixture::over(Store::open(data.path(), options).unwrap().0).await;
        let mut bench = Self {
            files: IndexFiles::new(&fixture.node.store, data.path()),
            owner: (fixture.inbox.tenant, fixture.account),
            fixture,
            work: Work::default(),
            documents: Vec::new(),
            data,
        };
        for body in bodies {
            bench.deliver(body).await;
        }
        bench
    }

    async fn deliver(&mut self, body: &str) {
        let fixture = &self.fixture;
        let append = Append {
            tenant: self.owner.0,
            message: fixture
                .accept_text(format!("\r\n{body}").as_bytes(), |_| {})
                .await
                .message,
            recipient: RecipientNumber::new(0),
            attempt: 1,
            account: fixture.account,
            mailbox: fixture.inbox.mailbox,
            prefix: "Return-Path: <>\r\n".into(),
            flags: Default::default(),
            internal_date: fixture.clock.timestamp(),
            thread: Default::default(),
            parsed: Parsed::Not,
            summary: None,
            accept: None,
        };
        fixture.propose(Command::Append(append)).await.unwrap();
        let uid = Uid::new(self.documents.len() as u32 + 1);
        let row = mailbox::message(&fixture.node.store.snapshot(), fixture.inbox, uid)
            .unwrap()
            .unwrap();
        self.documents.push(update::document(&row));
    }

    /// Stores messages with the word "imported", as an import does.
    async fn import(&mut self, count: usize) {
        let fixture = &self.fixture;
        let mut messages = Vec::new();
        for _ in 0..count {
            let mut writer = fixture.store.blob_writer(self.owner.0, fixture.ids.id());
            writer.push(b"\r\nimported\r\n").await.unwrap();
            messages.push(NewMessage {
                blob: Arc::new(writer.seal_pending()),
                flags: Default::default(),
                internal_date: fixture.clock.timestamp(),
                thread: None,
                parsed: Parsed::Not,
                summary: None,
            });
        }
        for batch in messages.chunks(100) {
            let import = ImportMessages {
                mailbox: fixture.inbox,
                messages: batch.to_vec(),
                replace: None,
            };
            fixture.propose(Command::ImportMessages(import)).await.unwrap();
        }

        self.documents.clear();
        let view = fixture.store.snapshot();
        let listed = mailbox::each_message(&view, fixture.inbox, mailbox::ALL_UIDS, |_, row| {
            self.documents.push(update::document(&row));
        });
        listed.unwrap();
    }

    fn expect_search(&mut self, occasion: Occasion) {
        let store = &self.fixture.store;
        self.work
            .expect_search(store, &self.files, self.owner, occasion)
            .unwrap();
    }

    /// Takes this many steps of the work for idle time.
    fn idle(&mut self, steps: usize) {
        for _ in 0..steps {
            self.work.idle_step(&self.fixture.store, &self.files).unwrap();
        }
    }

    fn finish_idle_work(&mut self) {
        while self.work.has_idle_work() {
            self.idle(1);
        }
    }

    /// How many messages the index finds for the word "imported".
    fn indexed(&self) -> usize {
        let keys = [TextKey::new(Scope::Body, "imported")];
        let mut found = 0;
        for documents in self.documents.chunk_by(|one, other| one.block() == other.block()) {
            let matches = self
                .files
                .search(self.owner, documents[0].block(), &keys)
                .unwrap_or_default();
            found += documents
                .iter()
                .filter(|document| matches.get(**document, 0) == Some(true))
                .count();
        }
        found
    }

    fn set_reserve(&self, reserve_octets: u64) {
        let store = &self.fixture.store;
        store.configure(&Options {
            reserve_octets,
            ..store.options()
        });
    }

    async fn expunge(&self, uid: u32) {
        let expunge = Expunge {
            mailbox: self.fixture.inbox,
            uids: vec![Uid::new(uid)],
            only_deleted: false,
        };
        self.fixture.propose(Command::Expunge(expunge)).await.unwrap();
    }

    fn update(&mut self) {
        self.work.request(self.owner);
        self.round();
    }

    fn round(&mut self) {
        self.work.begin_round(&self.files).unwrap();
        while self.work.has_urgent_work() {
            self.work.step(&self.fixture.store, &self.files).unwrap();
        }
    }

    /// For each message `y` or `n`, or `?` if the index does not know.
    fn search(&self, key: &str) -> String {
        let keys = [TextKey::new(Scope::Everywhere, key)];
        let matches = self
            .files
            .read(self.owner, 0, |block| block.search(&keys))
            .unwrap_or_default();
        let answers = self.documents.iter().map(|document| matches.get(*document, 0));
        answers
            .map(|answer| answer.map_or('?', |is_in| if is_in { 'y' } else { 'n' }))
            .collect()
    }

    fn file(&self) -> std::path::PathBuf {
        self.files.directory(self.owner).join("0")
    }

    fn has_on_disk(&self, word: &str) -> bool {
        fs::read(self.file()).is_ok_and(|octets| String::from_utf8_lossy(&octets).contains(word))
    }
}

#[tokio::test]
async fn follows_an_account_once_it_has_searched() {
    let mut bench = Bench::new(&["apple", "pear"]).await;
    bench.round();
    assert_eq!(bench.search("ppl"), "??");
    bench.update();
    bench.deliver("pineapple").await;
    assert_eq!([bench.search("ppl"), bench.search("return")], ["yn?", "yy?"]);
    assert!(bench.has_on_disk("PEAR"));

    bench.expunge(2).await;
    bench.round();
    assert_eq!(bench.search("ppl"), "y?y");
    assert!(!bench.has_on_disk("PEAR"));

    bench.expunge(1).await;
    bench.expunge(3).await;
    bench.round();
    assert!(!bench.file().exists());
}

#[tokio::test]
async fn replaces_damaged_blocks_and_those_of_another_store() {
    let mut other = Bench::new(&["pear", "apple"]).await;
    other.update();
    let mut bench = Bench::new(&["apple", "pear"]).await;
    bench.update();
    let mut damaged = fs::read(bench.file()).unwrap();
    let word = damaged.windows(5).position(|word| word == b"APPLE").unwrap();
    damaged[word] = b'X';
    for octets in [
        fs::read(other.file()).unwrap(),
        damaged,
        vec![],
        vec![0; 9000],
        vec![255; 9000],
    ] {
        fs::write(bench.file(), octets).unwrap();
        assert_eq!(bench.search("apple"), "??");
        bench.update();
        assert_eq!(bench.search("apple"), "yn");
    }

    // An account that this store does not have.
    fs::rename(
        other.files.directory(other.owner),
        bench.files.directory(other.owner),
    )
    .unwrap();
    bench.round();
    assert_eq!(bench.files.owners().unwrap(), [bench.owner].into());
}

#[tokio::test]
async fn only_deletes_on_a_nearly_full_disk() {
    let mut bench = Bench::new(&["apple"]).await;
    bench.update();
    bench.deliver("pear").await;
    bench.set_reserve(1 << 60);
    bench.update();
    assert_eq!(bench.search("apple"), "y?");
    bench.expunge(1).await;
    bench.round();
    assert!(!bench.file().exists());
}

#[tokio::test]
async fn only_a_large_account_is_indexed_unasked_and_only_in_idle_time() {
    let mut bench = Bench::new(&[]).await;
    bench.import(999).await;
    bench.expect_search(Occasion::Import);
    bench.expect_search(Occasion::Use);
    assert!(!bench.work.has_idle_work());
    assert!(bench.files.owners().unwrap().is_empty());

    bench.import(1).await;
    bench.expect_search(Occasion::Use);
    assert!(!bench.work.has_urgent_work());
    bench.finish_idle_work();
    assert_eq!(bench.indexed(), 1000);

    // After a restart, the use of an account with an index causes no work. A further import does.
    bench.work = Work::default();
    bench.expect_search(Occasion::Use);
    assert!(!bench.work.has_idle_work());
    bench.import(10).await;
    bench.expect_search(Occasion::Import);
    bench.finish_idle_work();
    assert_eq!(bench.indexed(), 1010);
}

#[tokio::test]
async fn a_round_resumes_a_build_and_leaves_most_of_it_to_idle_time() {
    let mut bench = Bench::new(&[]).await;
    bench.import(3 * 512 + 1).await;
    note_import(
        &bench.fixture.store,
        bench.data.path(),
        bench.owner.0,
        bench.owner.1,
    );

    bench.round();
    assert_eq!(Vec::from_iter(bench.files.blocks(bench.owner).unwrap()), [2, 3]);
    assert!(bench.work.has_idle_work());

    // After a restart, the use of the account resumes the build, too.
    bench.work = Work::default();
    bench.expect_search(Occasion::Use);
    bench.finish_idle_work();
    assert_eq!(bench.indexed(), 3 * 512 + 1);
}

#[tokio::test]
async fn a_paused_build_does_not_undo_a_later_update() {
    let mut bench = Bench::new(&[]).await;
    bench.import(1000).await;
    bench.expect_search(Occasion::Import);
    bench.idle(1);

    bench.import(1).await;
    bench.update();
    bench.finish_idle_work();
    assert_eq!(bench.indexed(), 1001);
}

#[tokio::test]
async fn an_unasked_index_waits_for_room_on_the_disk() {
    let mut bench = Bench::new(&[]).await;
    bench.import(3 * 512).await;

    // This leaves room for an index that a search asks for, but not for an unasked one.
    let free = bench.fixture.store.statistics().free_octets.unwrap();
    bench.set_reserve(free.saturating_sub(400 << 20));
    bench.expect_search(Occasion::Import);
    bench.finish_idle_work();
    bench.round();
    bench.finish_idle_work();
    assert_eq!(bench.indexed(), 0);

    bench.set_reserve(0);
    bench.round();
    bench.finish_idle_work();
    assert_eq!(bench.indexed(), 3 * 512);
}

#[tokio::test]
async fn an_import_is_noticed_when_it_ends_and_deliveries_are_not() {
    let mut bench = Bench::new(&[]).await;
    let mut changes = bench.fixture.store.changes();
    let mut imports = imports::Imports::default();
    let mut ended_at = |now| {
        while let Some(Feed::Committed(group)) = changes.ready() {
            for committed in group.iter() {
                imports.count(&committed.changes);
            }
        }
        imports.take_ended(now)
    };
    let start = tokio::time::Instant::now();
    let later = start + Duration::from_secs(3600);

    bench.import(imports::MIN_MESSAGES as usize - 1).await;
    bench.deliver("delivered").await;
    assert_eq!(ended_at(later), []);

    bench.import(1).await;
    assert_eq!(ended_at(start), []);
    assert_eq!(ended_at(later), [bench.owner]);

    bench.import(1).await;
    assert_eq!(ended_at(later), []);
}
