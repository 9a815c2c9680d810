//! A store with a bucket that has faults. The tests take the steps of the offloader themselves.

mod direct;
mod maintenance;
mod orphans;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use config::{Config, Profile, Source};
use fixture::{
    Fixture,
    s3::{FaultyS3, S3Fault},
};
use operation_schema::Problem;
use runtime::{clock::Clock, node::Node};
use store::{
    blob::{BlobError, BlobRef, BucketError, LoadedObject, PendingBlob},
    command::{Command, DEFAULT_TENANT, Expunge, ImportMessages, NewMessage, Offload},
    options::Options,
    read::{
        self,
        bucket::{pending, unused, usage},
        job::next_reap,
    },
    record::{
        bucket::ObjectName,
        mailbox::{Parsed, Uid},
    },
    store::Store,
    verify::verify,
};
use tempfile::TempDir;

use crate::{
    S3Bucket,
    objects::{check_marker, upload},
    steps::{propose, step},
};

/// A message of this size has two objects.
const LARGE: usize = 5 << 20;

struct Test {
    fixture: Fixture,
    s3: FaultyS3,
    config: Config,
    dir: TempDir,
}

impl Test {
    async fn new() -> Self {
        Self::over(Store::memory().unwrap(), |_| {}).await
    }

    async fn over(store: Store, edit: impl FnOnce(&mut Config)) -> Self {
        let (s3, dir) = (FaultyS3::start(), tempfile::tempdir().unwrap());
        let source = Source::file("test.toml", s3.settings(dir.path()).join("\n"));
        let mut config = config::parse(&[source], Profile::Development).unwrap();
        config.server.data = dir.path().to_owned();
        edit(&mut config);
        store.set_bucket(Arc::new(S3Bucket::open(&config).unwrap().unwrap()));
        Self {
            fixture: Fixture::over(store).await,
            s3,
            config,
            dir,
        }
    }

    fn store(&self) -> &Store {
        &self.fixture.store
    }

    async fn add(&self, octets: usize) -> BlobRef {
        let id = self.fixture.ids.id();
        let mut writer = self.store().blob_writer(DEFAULT_TENANT, id);
        let text = format!("{id}\r\n").repeat(octets / 28);
        writer.push(text.as_bytes()).await.unwrap();
        let import = self.import(Arc::new(writer.seal_pending()));
        self.fixture.propose(import).await.unwrap();
        read::blob(&self.store().snapshot(), DEFAULT_TENANT, id).unwrap()
    }

    fn import(&self, blob: Arc<PendingBlob>) -> Command {
        let messages = vec![NewMessage {
            blob,
            flags: Default::default(),
            internal_date: self.fixture.clock.timestamp(),
            thread: None,
            parsed: Parsed::Whole,
            summary: None,
        }];
        Command::ImportMessages(ImportMessages {
            mailbox: self.fixture.inbox,
            messages,
            replace: None,
        })
    }

    async fn expunge(&self, uid: u32) {
        let expunge = Expunge {
            mailbox: self.fixture.inbox,
            uids: vec![Uid::new(uid)],
            only_deleted: false,
        };
        self.fixture.propose(Command::Expunge(expunge)).await.unwrap();
        self.assert_consistent();
        while let Some(reap) = next_reap(&self.store().snapshot(), DEFAULT_TENANT).unwrap() {
            self.fixture.propose(Command::Reap(reap)).await.unwrap();
        }
    }

    /// Does all that the offloader would do so many days from now.
    async fn work(&self, days: u64) -> Result<(), Problem> {
        let clock = Clock::starting(self.fixture.clock.timestamp() + Duration::from_hours(24 * days));
        let (node, mut search) = (Node::new(self.store().clone(), clock, &self.config), None);
        while step(&node, &self.config, &mut search).await?.is_some() {}
        self.assert_consistent();
        Ok(())
    }

    /// The objects in the bucket, and those that the store has as pending, in use and unused.
    fn counts(&self) -> (usize, [usize; 3]) {
        let view = self.store().snapshot();
        let used = usage(&view).unwrap().objects as usize;
        (
            self.s3.paths().len(),
            [
                pending(&view, 99).unwrap().len(),
                used,
                unused(&view, 99).unwrap().len(),
            ],
        )
    }

    fn assert_consistent(&self) {
        verify(&self.store().snapshot(), |finding| panic!("{finding}")).unwrap();
    }

    /// Begins to move a message, as an offloader does that is then interrupted.
    async fn begin(&self, blob: &BlobRef) -> LoadedObject {
        let name = ObjectName {
            tenant: DEFAULT_TENANT,
            blob: blob.id,
            first: 0,
            upload: self.fixture.ids.id(),
        };
        propose(&self.fixture, Offload::Begin(name)).await.unwrap();
        LoadedObject::pack(&self.store().snapshot(), name).unwrap()
    }

    async fn upload(&self, object: &LoadedObject) {
        let bucket = S3Bucket::of(self.store()).unwrap();
        bucket.run(|client| check_marker(client, true)).await.unwrap();
        bucket.run(|client| upload(client, object.clone())).await.unwrap();
    }

    async fn finish(&self, object: &LoadedObject) {
        self.upload(object).await;
        propose(&self.fixture, Offload::Finish(*object.record()))
            .await
            .unwrap();
    }
}

/// Reads a message, and compares it with its checksum.
fn text(store: &Store, blob: &BlobRef) -> Result<Bytes, BlobError> {
    store.blob_reader(DEFAULT_TENANT, blob).whole(u64::MAX)
}

#[tokio::test]
async fn old_mail_is_moved_cached_and_deleted() {
    let test = Test::new().await;
    let blobs = [test.add(100).await, test.add(LARGE).await];
    test.fixture.accept_text(b"queued", |_| {}).await;
    let other = test.fixture.ids.id();
    test.fixture
        .accept_text(b"queued under another id", |spooled| spooled.message = other)
        .await;
    test.work(29).await.unwrap();
    assert_eq!(test.counts(), (0, [0, 0, 0]));
    test.work(31).await.unwrap();
    assert_eq!(test.counts(), (3, [0, 3, 0]));

    test.s3.contents().requests = 0;
    for blob in blobs.iter().chain(&blobs) {
        text(test.store(), blob).unwrap();
    }
    assert_eq!(test.s3.contents().requests, 3);

    test.expunge(1).await;
    test.expunge(2).await;
    test.work(0).await.unwrap();
    assert_eq!(test.counts(), (3, [0, 0, 3]));
    for fault in [S3Fault::Away, S3Fault::Other] {
        test.s3.set_fault(Some(fault));
        test.work(2).await.unwrap_err();
    }
    test.add(100).await;
    test.s3.set_fault(Some(S3Fault::Full));
    assert!(test.work(31).await.unwrap_err().message.contains("QuotaExceeded"));
    assert_eq!(test.counts(), (0, [1, 0, 0]));
}

#[tokio::test]
async fn mail_stays_local_unless_the_bucket_returns_it() {
    use S3Fault::{Away, Corrupt, Endless, Forgetful, Full, Other};
    let test = Test::new().await;
    let blob = test.add(100).await;
    test.work(0).await.unwrap();
    for fault in [Away, Corrupt, Endless, Forgetful, Full, Other] {
        test.s3.set_fault(Some(fault));
        assert!(test.work(31).await.is_err(), "{fault:?}");
        text(test.store(), &blob).unwrap();
    }
    test.s3.set_fault(Some(S3Fault::BusyOnce));
    test.work(32).await.unwrap();
    test.work(34).await.unwrap();
    assert_eq!(test.counts(), (1, [0, 1, 0]));

    for (fault, is_outage) in [(Away, true), (Other, true), (Corrupt, false), (Endless, false)] {
        test.s3.set_fault(Some(fault));
        let read = text(test.store(), &blob);
        assert!(
            matches!(&read, Err(BlobError::Bucket(why)) if why.is_outage() == is_outage),
            "{fault:?}: {read:?}"
        );
        test.assert_consistent();
        test.s3.set_fault(None);
        let mut outage = S3Bucket::of(test.store()).unwrap().outage.subscribe();
        outage.wait_for(Option::is_none).await.unwrap();
    }
    text(test.store(), &blob).unwrap();
    assert_eq!(test.store().statistics().damaged_records, 0);
}

#[tokio::test]
async fn a_bucket_is_tested_at_once_but_marked_only_for_its_first_upload() {
    let test = Test::new().await;
    test.add(100).await;
    test.s3.set_fault(Some(S3Fault::Full));
    assert!(test.work(0).await.is_err());
    test.s3.set_fault(None);
    test.work(0).await.unwrap();
    assert!(test.s3.contents().objects.is_empty());
    test.work(31).await.unwrap();
    assert!(test.s3.contents().objects.contains_key("/mail/angarium"));
}

#[tokio::test]
async fn fewer_objects_are_uploaded_at_once_after_each_failure() {
    let test = Test::new().await;
    test.add(100).await;
    test.work(31).await.unwrap();
    for _ in 0..8 {
        test.add(100).await;
    }

    test.s3.set_fault(Some(S3Fault::Full));
    for attempted in [8, 8 + 4, 8 + 4 + 2, 8 + 4 + 2 + 1, 8 + 4 + 2 + 1 + 1] {
        test.work(31).await.unwrap_err();
        assert_eq!(test.counts(), (1, [attempted, 1, 0]));
    }

    test.s3.set_fault(None);
    test.work(31).await.unwrap();
    assert_eq!(test.counts().0, 9);
}

#[tokio::test]
async fn a_request_without_an_answer_ends() {
    let test = Test::over(Store::memory().unwrap(), |config| {
        config.bucket.timeout = Duration::from_millis(50)
    })
    .await;
    test.s3.set_fault(Some(S3Fault::Slow));
    assert!(test.work(0).await.unwrap_err().message.contains("bucket.timeout"));
}

#[tokio::test]
async fn interrupted_and_overlapping_moves_lose_nothing_and_leave_nothing() {
    let test = Test::new().await;
    let (blob, deleted) = (test.add(100).await, test.add(100).await);
    test.upload(&test.begin(&blob).await).await;
    let late = test.begin(&blob).await;
    test.work(1).await.unwrap();
    assert_eq!(test.counts(), (1, [0, 0, 2]));
    test.work(3).await.unwrap();
    // An old leader continues after its upload was abandoned.
    test.finish(&late).await;
    assert_eq!(test.counts(), (1, [0, 0, 1]));

    let (first, second) = (test.begin(&blob).await, test.begin(&blob).await);
    let needless = test.begin(&deleted).await;
    test.expunge(2).await;
    for object in [&first, &second, &first, &needless] {
        test.finish(object).await;
    }
    for repeated in [Offload::Abandon, Offload::Begin, Offload::Abandon] {
        propose(&test.fixture, repeated(first.record().name))
            .await
            .unwrap();
    }
    test.work(5).await.unwrap();
    assert_eq!(test.counts(), (1, [0, 1, 0]));
    text(test.store(), &blob).unwrap();
}

#[tokio::test]
async fn the_next_messages_are_downloaded_before_they_are_read() {
    let test = Test::new().await;
    let blobs = [test.add(100).await, test.add(200).await, test.add(300).await];
    test.work(31).await.unwrap();

    let before = test.s3.contents().requests;
    for _ in 0..2 {
        let messages = (1..=3).map(|uid| (test.fixture.inbox, Uid::new(uid)));
        read::mailbox::prefetch(&test.store().snapshot(), messages);
        assert_eq!(test.s3.contents().requests, before + 3);
    }

    test.s3.set_fault(Some(S3Fault::Away));
    assert!(blobs.iter().all(|blob| text(test.store(), blob).is_ok()));
}

#[tokio::test]
async fn reads_wait_for_a_throttling_bucket_and_jobs_also_for_a_failing_one() {
    let test = Test::new().await;
    let blob = test.add(100).await;
    let object = test.begin(&blob).await;
    test.finish(&object).await;

    test.s3.contents().refusals = vec![503, 429, 503, 429, 503];
    text(test.store(), &blob).unwrap();

    test.s3.contents().refusals = vec![500, 502, 504, 500, 500];
    assert!(test.store().bucket().unwrap().download_all(&[*object.record()])[0].is_ok());
    assert!(test.s3.contents().refusals.is_empty());
}
