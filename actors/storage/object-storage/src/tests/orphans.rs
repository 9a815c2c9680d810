//! Objects that no record names, and records whose object is lost.

use std::ops::ControlFlow::Continue;

use message::id::Id;

use super::*;
use crate::{Orphans, lost::LostObjects};

fn find(test: &Test) -> Orphans {
    Orphans::find(test.store(), &mut || Continue(())).unwrap()
}

#[tokio::test]
async fn only_orphans_are_deleted_and_only_after_the_delay() {
    let test = Test::new().await;
    assert!(find(&test).is_empty());
    let kept = test.add(100).await;
    test.add(100).await;
    test.work(31).await.unwrap();
    test.expunge(2).await;
    let in_progress = test.begin(&test.add(100).await).await;
    test.upload(&in_progress).await;

    // The last three are not the names of this store's objects.
    for directory in ["1", "77", "2026/1", "01", "notes"] {
        let path = format!("/mail/{directory}/{}-0-{}", kept.id, test.fixture.ids.id::<Id>());
        test.s3.contents().objects.insert(path, vec![0; 10]);
    }
    let mut orphans = find(&test);
    assert_eq!((orphans.objects.len(), orphans.is_shared), (2, false));

    // Even a wrong result, as from a node that is behind, cannot delete an object in use.
    test.finish(&in_progress).await;
    orphans.objects.push((in_progress.record().name, 0));
    orphans.give_up(&test.fixture).await.unwrap();
    assert!(find(&test).is_empty());

    test.work(0).await.unwrap();
    assert_eq!(test.counts(), (8, [0, 2, 3]));
    test.work(2).await.unwrap();
    assert_eq!(test.counts(), (5, [0, 2, 0]));
    text(test.store(), &kept).unwrap();
}

#[tokio::test]
async fn an_empty_store_and_a_restored_one_notice_the_earlier_user_of_their_prefix() {
    let test = Test::new().await;
    test.add(100).await;
    test.work(31).await.unwrap();

    let empty = Store::memory().unwrap();
    empty.set_bucket(Arc::new(S3Bucket::open(&test.config).unwrap().unwrap()));
    let orphans = Orphans::find(&empty, &mut || Continue(())).unwrap();
    assert_eq!((orphans.objects.len(), orphans.is_shared), (1, true));

    assert!(!find(&test).is_shared);
    empty.bucket().unwrap().begin_restore().unwrap();
    assert!(find(&test).is_shared);
}

#[tokio::test]
async fn a_lost_object_is_a_problem_until_it_is_back_or_its_message_is_deleted() {
    let test = Test::new().await;
    let blob = test.add(100).await;
    test.work(31).await.unwrap();
    let lost = &S3Bucket::of(test.store()).unwrap().client.lost;
    assert_eq!(lost.problem(&test.store().snapshot()).unwrap(), None);

    let id = blob.id.to_string();
    let all = test.s3.contents().objects.clone();
    test.s3.contents().objects.retain(|path, _| !path.contains(&id));
    text(test.store(), &blob).unwrap_err();
    test.s3.contents().objects = all;
    test.work(31).await.unwrap();
    assert_eq!(lost.problem(&test.store().snapshot()).unwrap(), None);

    test.s3.contents().objects.retain(|path, _| !path.contains(&id));
    text(test.store(), &blob).unwrap_err();
    let problem = lost.problem(&test.store().snapshot()).unwrap();
    assert!(problem.as_ref().unwrap().contains(&id));
    let after_restart = || LostObjects::open(&test.config.server.data).problem(&test.store().snapshot());
    assert_eq!(after_restart().unwrap(), problem);

    test.expunge(1).await;
    assert_eq!(lost.problem(&test.store().snapshot()).unwrap(), None);
}
