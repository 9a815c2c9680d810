//! Large mail that goes straight to the bucket.

use std::sync::atomic::Ordering::Relaxed;

use store::{apply::Rejected, key, propose::ProposeError};

use super::*;

/// A message of this size has three chunks.
const MEDIUM: usize = 300_000;

impl Test {
    async fn hold(&self, bytes: usize) -> Arc<PendingBlob> {
        S3Bucket::of(self.store())
            .unwrap()
            .direct
            .is_enabled
            .store(true, Relaxed);
        let mut writer = self
            .store()
            .direct_blob_writer(DEFAULT_TENANT, self.fixture.ids.id());
        writer.push(&b"123456789\r\n".repeat(bytes / 11)).await.unwrap();
        Arc::new(writer.seal_pending())
    }

    /// Stores the data of a blob, and returns the command that adds it.
    async fn prepare(&self, blob: &Arc<PendingBlob>) -> Command {
        let mut command = self.import(Arc::clone(blob));
        let ids = &self.fixture.ids;
        self.store()
            .store_direct_blob(blob, &mut command, &|| ids.id())
            .await
            .unwrap();
        command
    }

    fn has_chunks(&self, blob: &PendingBlob) -> bool {
        let first = key::blob::chunk(DEFAULT_TENANT, blob.sealed.blob.id, 0);
        self.store().snapshot().has(&first).unwrap()
    }
}

#[tokio::test]
async fn a_direct_upload_writes_no_chunk_and_is_read_without_the_bucket() {
    let test = Test::new().await;
    let blob = test.hold(MEDIUM).await;
    let for_scanners = test.store().blob_chunk(DEFAULT_TENANT, blob.sealed.blob.id, 0);
    assert!(for_scanners.unwrap().starts_with(b"123"));

    let command = test.prepare(&blob).await;
    assert!(!test.has_chunks(&blob));
    test.fixture.propose(command).await.unwrap();
    assert_eq!(test.counts(), (1, [0, 1, 0]));
    test.assert_consistent();

    test.s3.set_fault(Some(S3Fault::Away));
    text(test.store(), &blob.sealed.blob).unwrap();
}

#[tokio::test]
async fn data_that_was_not_uploaded_or_was_abandoned_is_not_accepted() {
    let test = Test::new().await;
    let blob = test.hold(MEDIUM).await;
    let late = test.prepare(&blob).await;
    test.work(1).await.unwrap();

    for command in [test.import(Arc::clone(&blob)), late] {
        let answer = test.fixture.propose(command).await;
        assert!(
            matches!(answer, Err(ProposeError::Rejected(Rejected::Stale(_)))),
            "{answer:?}"
        );
    }
    test.work(3).await.unwrap();
    assert_eq!(test.counts(), (0, [0, 0, 0]));
}

#[tokio::test]
async fn the_store_takes_the_mail_until_the_bucket_works_again() {
    use S3Fault::{Away, Corrupt, Forgetful, Full, Other};
    let test = Test::new().await;
    for fault in [
        Some(Away),
        None,
        Some(Corrupt),
        Some(Forgetful),
        Some(Full),
        Some(Other),
        None,
    ] {
        test.s3.set_fault(fault);
        let blob = test.hold(MEDIUM).await;
        test.fixture.propose(test.prepare(&blob).await).await.unwrap();
        assert_eq!(test.has_chunks(&blob), fault.is_some(), "{fault:?}");
        text(test.store(), &blob.sealed.blob).unwrap();

        test.s3.set_fault(None);
        test.work(0).await.unwrap();
    }
}

#[tokio::test]
async fn the_store_takes_the_mail_if_the_bucket_is_frozen() {
    let test = Test::over(Store::memory().unwrap(), |config| {
        config.bucket.timeout = Duration::from_secs(2)
    })
    .await;
    test.s3.set_fault(Some(S3Fault::Slow));
    let blob = test.hold(MEDIUM).await;
    test.fixture.propose(test.prepare(&blob).await).await.unwrap();
    text(test.store(), &blob.sealed.blob).unwrap();
}

#[tokio::test]
async fn held_chunks_are_bounded_and_freed() {
    let test = Test::new().await;
    test.store().configure(&Options {
        compression: store::options::Compression::None,
        ..Options::default()
    });
    let held = test.hold(60 << 20).await;
    let spilled = test.hold(LARGE).await;
    assert!(!test.has_chunks(&held) && test.has_chunks(&spilled));
    test.fixture.propose(test.prepare(&spilled).await).await.unwrap();
    text(test.store(), &spilled.sealed.blob).unwrap();

    drop(held);
    let next = test.hold(LARGE).await;
    assert!(!test.has_chunks(&next));
}
