//! The work of the offloader, in bounded steps. The store decides what becomes of each object (see [`Offload`]), so a step may
//! be cancelled at any `.await`, and may run on two nodes at once.

use std::time::Duration;

use config::Config;
use futures_util::future::{join_all, try_join_all};
use message::time::Timestamp;
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    blob::LoadedObject,
    command::{Command, Offload},
    engine::StoreError,
    read::bucket::{MovableSearch, pending, unused, usage},
    space::Space,
    store::Store,
};

use crate::objects::{self, S3Bucket};

/// After this time an upload cannot arrive any more: its signature has been invalid for long.
pub(crate) const ABANDON_AFTER: Duration = Duration::from_hours(1);
/// Objects that one step moves side by side. A step takes three round trips to the bucket, however many they are.
const STEP_OBJECTS: usize = 192;
/// Objects that one step deletes. This is more than it uploads, so that failed uploads do not accumulate.
const MAX_DELETED: usize = 256;
/// A step takes no further object when it has this many octets.
const STEP_OCTETS: u64 = 16 << 20;

/// Takes a step, which continues the search if there is one. Returns the octets that it has moved if there is more to do.
pub(crate) async fn step(
    node: &Node,
    config: &Config,
    search: &mut Option<MovableSearch>,
) -> Result<Option<u64>, Problem> {
    let bucket = S3Bucket::of(&node.store)?;
    let is_new = node.try_read(measure).await?;
    match is_new {
        true => bucket.run(objects::check_writable).await?,
        false => bucket.run(|client| objects::check_marker(client, false)).await?,
    }
    if !node.is_leading() {
        *search = None;
        return Ok(None);
    }
    let now = node.clock.timestamp();
    // A full bucket must not stop deletions, nor the reverse.
    let deleted = delete_unused(node, now, config.bucket.delete_after).await;
    let moved = move_old(node, now, config.store.tier_after, is_new, search).await?;
    let is_searching = search.as_ref().is_some_and(|search| !search.is_done());
    Ok((is_searching || deleted? > 0).then_some(moved))
}

/// Trims the cache and sets the gauges; says whether the store knows of no object in the bucket. Blocks.
fn measure(store: &Store) -> Result<bool, Problem> {
    let (cache, view) = (&S3Bucket::of(store)?.cache, store.snapshot());
    cache.trim(store.space(0) == Space::Enough);
    let usage = usage(&view)?;
    telemetry::BUCKET_CACHE_SIZE.set(cache.octets());
    telemetry::BUCKET_OBJECTS_STORED.set(usage.objects);
    telemetry::BUCKET_OBJECTS_SIZE.set(usage.octets);
    Ok(usage.objects == 0 && unused(&view, 1)?.is_empty())
}

/// Abandons old uploads, and deletes objects that have been unused for long enough. Returns the number of both.
pub(crate) async fn delete_unused(node: &Node, now: Timestamp, delay: Duration) -> Result<usize, Problem> {
    let bucket = S3Bucket::of(&node.store)?;
    let mut pending = node
        .try_read(|store| pending(&store.snapshot(), MAX_DELETED))
        .await?;
    pending.retain(|name| now.since(name.upload.timestamp()) >= ABANDON_AFTER);
    try_join_all(pending.iter().map(|name| propose(node, Offload::Abandon(*name)))).await?;

    let mut unused = node
        .try_read(|store| unused(&store.snapshot(), MAX_DELETED))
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

/// Moves the next data that has reached an age; returns its octets.
async fn move_old(
    node: &Node,
    now: Timestamp,
    age: Duration,
    is_new: bool,
    search: &mut Option<MovableSearch>,
) -> Result<u64, Problem> {
    let (bucket, copy, begun) = (S3Bucket::of(&node.store)?, node.clone(), search.take());
    let read = node.try_read(move |store| {
        let mut search = begun.map_or_else(|| MovableSearch::begin(&store.snapshot(), now - age), Ok)?;
        pack(&copy, &mut search).map(|objects| (objects, Some(search)))
    });
    let objects;
    (objects, *search) = read.await?;
    // Not earlier, or each node that leads until then would mark its own URL, even a mistyped one.
    if is_new && !objects.is_empty() {
        bucket.run(|client| objects::check_marker(client, true)).await?;
    }
    let moves = objects.into_iter().map(|object| async move {
        let record = *object.record();
        propose(node, Offload::Begin(record.name)).await?;
        bucket.run(|client| objects::upload(client, object)).await?;
        propose(node, Offload::Finish(record)).await?;
        Ok(record.octets)
    });
    join_all(moves).await.into_iter().sum()
}

/// The objects for one step. Blocks.
fn pack(node: &Node, search: &mut MovableSearch) -> Result<Vec<LoadedObject>, StoreError> {
    let view = node.store.snapshot();
    search.preload(&view, 2 * STEP_OBJECTS);

    let mut names = Vec::new();
    let mut octets = 0;
    while names.len() < STEP_OBJECTS
        && octets < STEP_OCTETS
        && let Some(name) = search.next(&view, node.ids.id())?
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
