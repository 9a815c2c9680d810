//! Backups, checks and salvage of a store with objects.

use std::ops::ControlFlow::Continue;

use store::{
    backup::{self, BackupError, RestoreBucket},
    engine::{Engine as _, Group, memory::MemoryEngine},
    key::{self, KeyRange, Keyspace},
    salvage::{is_derived, rebuild},
    verify::verify_objects,
};

use super::*;

#[tokio::test]
async fn a_backup_and_its_restored_copies_share_no_object_with_the_original() {
    let test = Test::new().await;
    let blobs = [test.add(100).await, test.add(LARGE).await];
    test.add(100).await;
    test.begin(&blobs[0]).await;
    test.work(31).await.unwrap();
    test.begin(&test.add(100).await).await;
    let (dir, now) = (test.dir.path().join("backups"), test.fixture.clock.timestamp());
    let take = || test.store().backup(&dir, now, |_| Continue(()));
    test.s3.set_fault(Some(S3Fault::Corrupt));
    assert!(matches!(take(), Err(BackupError::Bucket(BucketError::Wrong(_)))));
    test.s3.set_fault(None);
    take().unwrap();
    test.s3.contents().requests = 0;
    test.fixture.accept_text(b"new", |_| {}).await;
    take().unwrap();
    assert_eq!(test.s3.contents().requests, 0);

    let original = test.s3.paths();
    test.s3.contents().objects.clear();
    let (bucket, new_id) = (test.store().bucket().unwrap(), &|| test.fixture.ids.id());
    for (target, objects) in [(None, 0), (Some(RestoreBucket { bucket, new_id }), 4)] {
        let data = test.dir.path().join(objects.to_string());
        backup::restore_with_bucket(&dir, None, &data, target, |_| Continue(())).unwrap();
        let (copy, _) = Store::open(
            &data,
            Options {
                reserve_file_octets: 0,
                ..Options::default()
            },
        )
        .unwrap();
        copy.set_bucket(Arc::new(S3Bucket::open(&test.config).unwrap().unwrap()));
        let view = copy.snapshot();
        verify(&view, |finding| panic!("{finding}")).unwrap();
        assert_eq!(usage(&view).unwrap().objects, objects);
        assert!(pending(&view, 1).unwrap().is_empty() && unused(&view, 1).unwrap().is_empty());
        assert!(blobs.iter().all(|blob| text(&copy, blob).is_ok()));
    }
    assert!(test.s3.paths().iter().all(|path| !original.contains(path)));
}

#[tokio::test]
async fn a_check_tells_lost_objects_from_an_outage() {
    let test = Test::new().await;
    for _ in 0..40 {
        test.add(100).await;
    }
    test.work(31).await.unwrap();
    let check = || {
        let (view, mut findings, mut position) = (test.store().snapshot(), Vec::new(), Some(Vec::new()));
        while let Some(after) = position {
            position = verify_objects(&view, test.store().bucket(), Some(&after), |found| {
                findings.push(found.problem)
            })?
            .next;
        }
        Ok::<_, BlobError>(findings)
    };
    assert!(check().unwrap().is_empty());
    let paths = test.s3.paths();
    let moved = test.s3.contents().objects.remove(&paths[0]).unwrap();
    test.s3.contents().objects.insert(paths[39].clone(), moved);
    let found = check().unwrap();
    assert!(
        matches!(&found[..], [first, last] if first.contains("no object") && last.contains("wrong data")),
        "{found:?}"
    );
    test.s3.set_fault(Some(S3Fault::Other));
    check().unwrap_err();
}

#[tokio::test]
async fn salvage_keeps_objects_without_asking_the_bucket() {
    let test = Test::new().await;
    let blobs = [test.add(100).await, test.add(LARGE).await];
    let before = test.store().snapshot();
    for blob in &blobs {
        test.finish(&test.begin(blob).await).await;
    }
    let after = test.store().snapshot();
    // With the earlier view, the deletions of the chunks are lost.
    for views in [vec![&after], vec![&before, &after]] {
        let engine = MemoryEngine::default();
        for space in Keyspace::with_tables() {
            for row in views.iter().flat_map(|view| view.rows(KeyRange::all(space))) {
                let (key, value) = row.unwrap();
                let key = key::Key::new(space, &*key);
                if !is_derived(&key) && key != key::blob::blob(DEFAULT_TENANT, blobs[1].id) {
                    engine.write(Group::new(vec![(key, Some(value))], false)).unwrap();
                }
            }
        }
        rebuild(&engine, &|lost| panic!("{lost}")).unwrap();
        let store = Store::over(engine, Options::default()).unwrap();
        assert_eq!(
            verify(&store.snapshot(), |finding| panic!("{finding}"))
                .unwrap()
                .messages,
            2
        );
        assert!(matches!(
            text(&store, &blobs[0]),
            Err(BlobError::Bucket(BucketError::NotConfigured))
        ));
        store.set_bucket(Arc::new(S3Bucket::open(&test.config).unwrap().unwrap()));
        assert!(blobs.iter().all(|blob| text(&store, blob).is_ok()));
    }
}
