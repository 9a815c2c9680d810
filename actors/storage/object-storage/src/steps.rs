//! The work of the offloader, in bounded steps. The store decides what becomes of each object (see [`Offload`]), so a step may
//! be cancelled at any `.await`, and may run on two nodes at once.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use config::Config;
use futures_util::future::{join_all, try_join_all};
use message::{id::BlobId, time::Timestamp};
use operation_schema::Problem;
use runtime::{node::Node, share::WorkShare};
use store::{
    blob::{BucketError, LoadedObject, OBJECTS_AT_ONCE},
    command::{Command, Offload},
    engine::StoreError,
    read::bucket::{MovableSearch, pending, unused, usage},
    space::Space,
    store::Store,
};

use crate::{
    claims::Claim,
    objects::{self, S3Bucket},
};

/// After this time an upload cannot arrive any more: its signature has long expired.
pub(crate) const ABANDON_AFTER: Duration = Duration::from_hours(1);
/// The most objects that one step moves in parallel. A step takes three round trips to the bucket, however many objects it has.
const STEP_OBJECTS: usize = 192;
/// The most objects that one step deletes. This is more than it uploads, so that failed uploads do not accumulate.
const MAX_DELETED: usize = 256;
/// A step takes no further object when it has this many bytes.
const STEP_OCTETS: u64 = 16 << 20;

/// Takes a step, which continues the search if there is one. Returns the bytes that it has moved if there is more to do.
pub(crate) async fn step(
    node: &Node,
    config: &Config,
    search: &mut Option<MovableSearch>,
) -> Result<Option<u64>, Problem> {
    let bucket = S3Bucket::of(&node.store)?;
    let claim = node.try_read(measure).await?;
    if let Err(error) = check_bucket(bucket, &claim).await {
        bucket.direct.is_suspended.store(true, Relaxed);
        return Err(error.into());
    }
    let resumed = resume_direct_uploads(bucket).await;
    if search.as_ref().is_none_or(MovableSearch::is_done) {
        retry_lost_object(node, bucket).await;
    }

    let share = node.share();
    if share.is_empty() && !node.is_leading() {
        *search = None;
        resumed?;
        return Ok(None);
    }

    // A full bucket must not stop deletions, nor the reverse.
    let deleted = if node.is_leading() {
        delete_unused(node, node.clock.earliest(), config.bucket.delete_after).await
    } else {
        Ok(0)
    };
    let stored_before = node.clock.timestamp() - config.store.tier_after;
    let moved = move_old(node, stored_before, share, claim, search).await?;
    let is_searching = search.as_ref().is_some_and(|search| !search.is_done());
    if is_searching || deleted? > 0 {
        return Ok(Some(moved));
    }
    resumed?;
    Ok(None)
}

/// Asks again for an object that was lost, which ends the alert if an operator has put it back.
async fn retry_lost_object(node: &Node, bucket: &S3Bucket) {
    let lost = Arc::clone(&bucket.client.lost);

    // Any failure is ignored: the object is then still lost, and the alert rightly stays.
    if let Ok(Some(object)) = node
        .try_read(move |store| lost.first_needed(&store.snapshot()))
        .await
    {
        drop(bucket.run(|client| objects::download(client, object)).await);
    }
}

/// A bucket that can be read may still refuse uploads, so only a test upload ends their suspension.
async fn resume_direct_uploads(bucket: &S3Bucket) -> Result<(), BucketError> {
    if bucket.direct.is_suspended.load(Relaxed) {
        bucket.run(objects::check_writable).await?;
        bucket.direct.is_suspended.store(false, Relaxed);
    }
    Ok(())
}

/// Trims the cache, sets the gauges, and reads the store's claim (the name of the object that identifies it in the bucket). Blocks.
fn measure(store: &Store) -> Result<Claim, Problem> {
    let cache = &S3Bucket::of(store)?.cache;
    cache.trim(store.space(0) == Space::Enough);
    telemetry::BUCKET_CACHE_SIZE.set(cache.octets());

    let claim = Claim::of(store)?;
    let view = store.snapshot().skip_unavailable();
    if !view.is_partial() {
        let usage = usage(&view)?;
        telemetry::BUCKET_OBJECTS_STORED.set(usage.objects);
        telemetry::BUCKET_OBJECTS_SIZE.set(usage.octets);
    }
    Ok(claim)
}

async fn check_bucket(bucket: &S3Bucket, claim: &Claim) -> Result<(), BucketError> {
    if claim.is_new {
        bucket.is_claimed.store(false, Relaxed);
        return bucket.run(objects::check_writable).await;
    }
    bucket.run(|client| objects::check_marker(client, false)).await?;

    // A full bucket refuses the upload of the store's claim object, but still takes deletions. The next upload tries again, and reports
    // the failure.
    if !bucket.is_claimed.load(Relaxed) {
        let written = bucket.run(|client| claim.clone().write(client)).await;
        bucket.is_claimed.store(written.is_ok(), Relaxed);
    }
    Ok(())
}

/// How many objects a step takes. A throttling bucket gets fewer, so that reads do not wait behind them.
fn step_size(bucket: &S3Bucket, max: usize) -> usize {
    bucket.client.throttle.limit().clamp(OBJECTS_AT_ONCE, max)
}

/// Abandons old uploads, and deletes objects that have been unused for long enough. Returns the number of both.
pub(crate) async fn delete_unused(node: &Node, now: Timestamp, delay: Duration) -> Result<usize, Problem> {
    let bucket = S3Bucket::of(&node.store)?;
    let mut pending = node
        .try_read(|store| pending(&store.snapshot().skip_unavailable(), MAX_DELETED))
        .await?;
    pending.retain(|name| now.since(name.upload.timestamp()) >= ABANDON_AFTER);
    try_join_all(pending.iter().map(|name| propose(node, Offload::Abandon(*name)))).await?;

    let limit = step_size(bucket, MAX_DELETED);
    let mut unused = node
        .try_read(move |store| unused(&store.snapshot().skip_unavailable(), limit))
        .await?;
    unused.retain(|(since, _)| now.since(*since) >= delay);
    let count = pending.len() + unused.len();
    let deletions = unused.into_iter().map(|(since, name)| async move {
        bucket.run(|client| objects::delete(client, name)).await?;
        propose(node, Offload::Forget(since, name)).await
    });
    join_all(deletions).await.into_iter().collect::<Result<(), _>>()?;
    Ok(count)
}

/// Moves the next data in this node's partitions that was stored before a time; returns its bytes.
async fn move_old(
    node: &Node,
    before: Timestamp,
    share: WorkShare,
    claim: Claim,
    search: &mut Option<MovableSearch>,
) -> Result<u64, Problem> {
    let (bucket, copy, begun) = (S3Bucket::of(&node.store)?, node.clone(), search.take());
    let limit = step_size(bucket, STEP_OBJECTS).min(bucket.upload_window.load(Relaxed));
    let read = node.try_read(move |store| {
        let mut search = match begun {
            Some(search) => search,
            None => MovableSearch::begin(&store.snapshot().skip_unavailable(), before)?,
        };
        pack(&copy, &mut search, limit, &|blob| share.has_id(blob.id()))
            .map(|objects| (objects, Some(search)))
    });
    let objects;
    (objects, *search) = read.await?;

    // The empty marker and claim objects, which identify the bucket and the store, are written only with the first upload. Otherwise each
    // node would mark its own URL, even a mistyped one.
    if !objects.is_empty() && !bucket.is_claimed.load(Relaxed) {
        bucket.run(|client| claim.write(client)).await?;
        bucket.is_claimed.store(true, Relaxed);
    }

    let count = objects.len();
    let begun = Instant::now();
    let moves = objects.into_iter().map(|object| async move {
        let record = *object.record();
        propose(node, Offload::Begin(record.name)).await?;
        bucket.run(|client| objects::upload(client, object)).await?;
        propose(node, Offload::Finish(record)).await?;
        Ok(record.octets)
    });
    let moved: Result<u64, Problem> = join_all(moves).await.into_iter().sum();

    // Halve the number of parallel uploads after a failure. They share one network link, and on a slow link a full step would run
    // into `bucket.timeout` every time.
    if moved.is_err() {
        bucket.upload_window.store(count.div_ceil(2), Relaxed);
    } else if count > 0 && begun.elapsed() < bucket.client.timeout / 4 {
        bucket.upload_window.fetch_max(2 * count, Relaxed);
    }
    moved
}

/// The objects for one step. Blocks.
fn pack(
    node: &Node,
    search: &mut MovableSearch,
    limit: usize,
    is_own: &dyn Fn(BlobId) -> bool,
) -> Result<Vec<LoadedObject>, StoreError> {
    let view = node.store.snapshot().skip_unavailable();
    search.preload_among(&view, 2 * limit, is_own);

    let mut names = Vec::new();
    let mut octets = 0;
    while names.len() < limit
        && octets < STEP_OCTETS
        && let Some(name) = search.next_among(&view, node.ids.id(), is_own)?
    {
        octets += LoadedObject::estimate(&view, name);
        names.push(name);
    }

    LoadedObject::preload(&view, &names);
    let mut objects = Vec::new();
    for name in names {
        let packed = LoadedObject::pack(&view, name);
        view.check_available()?;
        match packed {
            Ok(object) => objects.push(object),
            Err(why) => {
                tracing::error!(target: "angarium::store", %why, "cannot move a message to the bucket: run `check store`")
            }
        }
    }
    Ok(objects)
}

pub(crate) async fn propose(node: &Node, change: Offload) -> Result<(), Problem> {
    node.propose(Command::Offload(change)).await?;
    Ok(())
}
