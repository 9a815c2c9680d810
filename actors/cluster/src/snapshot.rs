//! Sends a snapshot of the store to a node that is new, too far behind or damaged, and rebuilds such a node.
//!
//! The source sends a header and then the name of each segment. The receiver answers each name with whether it needs
//! the segment. Neither side holds more than one segment in memory, and the source writes nothing to its disk.

use std::{io, path::Path, sync::Arc, time::Duration};

use consensus::log::Log;
use message::id::NodeId;
use peers::{PeerNetwork, PeerStream};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use store::{
    backup::snapshot::{
        MAX_SEGMENT_OCTETS, SegmentName, SnapshotBuilder, SnapshotHeader, SnapshotSegments, StoreReplacement,
    },
    disk,
    store::Store,
};
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};

/// How long the source may take to answer and to commit its barrier.
const START_LIMIT: Duration = Duration::from_secs(15);
/// How long the other side may take for one segment. The receiver may have to wait for a compaction.
const STEP_LIMIT: Duration = Duration::from_secs(120);
/// Snapshots that a node sends at the same time.
const MAX_TRANSFERS: usize = 2;
/// The limit for everything but segments.
const MAX_FRAME_OCTETS: usize = 1 << 20;
/// Progress is logged after so many segments, about 1 GiB.
const LOG_EVERY: u64 = 1024;

/// What the source sends. A segment that is needed follows its name in a frame of its own.
#[derive(Serialize, Deserialize)]
enum Frame {
    Header(SnapshotHeader),
    Segment(SegmentName),
    End,
    Failed(String),
}

/// Lets other members fetch snapshots of `store`.
pub(crate) fn serve(peers: &PeerNetwork, store: &Store) {
    let (store, transfers) = (store.clone(), Arc::new(Semaphore::new(MAX_TRANSFERS)));
    peers.on_snapshot(move |node, mut stream| {
        let (store, transfers) = (store.clone(), Arc::clone(&transfers));
        Box::pin(async move {
            let sent = match transfers.try_acquire() {
                Ok(_permit) => send_snapshot(&mut stream, &store).await,
                Err(_) => Err(io::Error::other("it is busy sending other snapshots")),
            };
            let Err(error) = sent else { return Ok(()) };
            tracing::warn!(target: "angarium::cluster", node = node.get(), %error, "cannot send a snapshot");
            send(&mut stream, &Frame::Failed(error.to_string())).await
        })
    });
}

async fn send_snapshot(stream: &mut PeerStream, store: &Store) -> io::Result<()> {
    // The receiver deletes its log. Whatever it has acknowledged is either committed before this entry, or never.
    timeout(START_LIMIT, store.barrier())
        .await?
        .map_err(|why| io::Error::other(format!("it has no quorum ({why})")))?;
    let view = store.snapshot();
    let (header, mut segments) = spawn_blocking(move || {
        let (_, meta) = consensus::snapshot_position(&view)?;
        let header = SnapshotHeader::new(&view, meta).map_err(io::Error::other)?;
        io::Result::Ok((header, SnapshotSegments::from(view)))
    })
    .await??;
    send(stream, &Frame::Header(header)).await?;
    loop {
        let next;
        (next, segments) = spawn_blocking(move || (segments.next(), segments)).await?;
        let Some(segment) = next.transpose().map_err(io::Error::other)? else {
            return send(stream, &Frame::End).await;
        };
        send(stream, &Frame::Segment(segment.name.clone())).await?;
        let is_needed: bool = receive(stream).await?;
        if is_needed {
            let compressed = spawn_blocking(move || segment.compress()).await??;
            timeout(STEP_LIMIT, stream.send(&compressed)).await??;
        }
    }
}

/// Replaces the store in `data` by a snapshot from the first of `sources` that provides one. Store and log must be closed.
/// The log and the search index are deleted; the vote is kept. After an interruption it must be called again.
pub(crate) async fn rebuild(data: &Path, peers: &PeerNetwork, sources: &[NodeId]) -> io::Result<()> {
    let replacement = Arc::new(StoreReplacement::lock(data).map_err(io::Error::other)?);
    let mut failures = String::new();
    let mut sources = sources.iter();
    while !replacement.is_built() {
        let Some(&source) = sources.next() else {
            return Err(io::Error::other(format!(
                "no other node provides a snapshot{failures}"
            )));
        };
        if let Err(error) = fetch(&replacement, peers, source).await {
            failures += &format!("; node {}: {error}", source.get());
            let replacement = Arc::clone(&replacement);
            spawn_blocking(move || replacement.discard_unfinished())
                .await?
                .map_err(io::Error::other)?;
        }
    }
    let (log, search_index) = (data.join("cluster/log"), data.join("search"));
    let discard = move || Log::discard(&log).and_then(|()| disk::remove_dir_all(&search_index));
    spawn_blocking(move || replacement.install(discard)).await?
}

/// Builds the new store beside the old one.
async fn fetch(replacement: &Arc<StoreReplacement>, peers: &PeerNetwork, source: NodeId) -> io::Result<()> {
    let mut stream = timeout(START_LIMIT, peers.open_snapshot(source)).await??;
    let header = match timeout(START_LIMIT, receive(&mut stream)).await?? {
        Frame::Header(header) => header,
        other => return Err(unexpected(other)),
    };
    let replacement = Arc::clone(replacement);
    let mut builder = spawn_blocking(move || replacement.begin(header))
        .await?
        .map_err(io::Error::other)?;
    let (source, mut segments, mut fetched_octets) = (source.get(), 0_u64, 0);
    loop {
        if segments.is_multiple_of(LOG_EVERY) {
            tracing::info!(target: "angarium::cluster", source, segments, fetched_octets, "receiving a snapshot");
        }
        let octets;
        (builder, octets) = match receive(&mut stream).await? {
            Frame::Segment(name) => add_segment(&mut stream, builder, name).await?,
            Frame::End => break,
            other => return Err(unexpected(other)),
        };
        segments += 1;
        fetched_octets += octets;
    }
    spawn_blocking(move || builder.finish())
        .await?
        .map_err(io::Error::other)?;
    tracing::info!(target: "angarium::cluster", source, segments, fetched_octets, "received a snapshot");
    Ok(())
}

/// Takes a segment from the old store, or else from the source. Also returns the octets that were fetched.
async fn add_segment(
    stream: &mut PeerStream,
    mut builder: SnapshotBuilder,
    name: SegmentName,
) -> io::Result<(SnapshotBuilder, usize)> {
    let (reused, mut builder, name) = spawn_blocking(move || (builder.reuse(&name), builder, name)).await?;
    let is_needed = !reused.map_err(io::Error::other)?;
    send(stream, &is_needed).await?;
    if !is_needed {
        return Ok((builder, 0));
    }
    let compressed = timeout(STEP_LIMIT, stream.receive(MAX_SEGMENT_OCTETS)).await??;
    let add = move || {
        builder
            .add(&name, &compressed)
            .map(|()| (builder, compressed.len()))
    };
    spawn_blocking(add).await?.map_err(io::Error::other)
}

fn unexpected(frame: Frame) -> io::Error {
    match frame {
        Frame::Failed(why) => io::Error::other(why),
        Frame::Header(_) | Frame::Segment(_) | Frame::End => io::Error::other("it sent an unexpected frame"),
    }
}

async fn send(stream: &mut PeerStream, value: &impl Serialize) -> io::Result<()> {
    let frame = postcard::to_stdvec(value).map_err(io::Error::other)?;
    timeout(STEP_LIMIT, stream.send(&frame)).await?
}

async fn receive<T: DeserializeOwned>(stream: &mut PeerStream) -> io::Result<T> {
    let frame = timeout(STEP_LIMIT, stream.receive(MAX_FRAME_OCTETS)).await??;
    postcard::from_bytes(&frame).map_err(io::Error::other)
}
