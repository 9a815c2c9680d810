//! Sends a snapshot of the store to a node that is new, too far behind or damaged, and rebuilds such a node.
//!
//! The receiver says what it requires of the source. The source sends a header and then the name of each segment, and the
//! receiver answers each name with whether it needs the segment. Neither side holds more than one segment in memory, and
//! the source writes nothing to its disk. Meanwhile `log_holds` keeps the entries that follow the snapshot.

use std::{collections::BTreeMap, io, path::Path, pin::pin, sync::Arc, time::Duration};

use consensus::log::{Log, LogPosition};
use message::id::NodeId;
use peers::{PeerNetwork, PeerStream};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use store::{
    backup::snapshot::{
        MAX_SEGMENT_OCTETS, SegmentName, SnapshotBuilder, SnapshotHeader, SnapshotSegments, StoreReplacement,
    },
    disk,
    options::Options,
    store::Store,
};
use supervision::{blocking, catching, report_panic};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout},
};

use crate::{LOG, files::ClusterDir, member::ClusterNode};

/// The wait before all nodes are asked again.
const RETRY: Duration = Duration::from_secs(2);
/// How long the source may take to answer and to commit its barrier.
const START_LIMIT: Duration = Duration::from_secs(15);
/// How long the other side may take for one segment. The receiver may have to wait for a compaction.
const STEP_LIMIT: Duration = Duration::from_secs(120);
/// The most snapshots that a node sends at the same time.
const MAX_TRANSFERS: usize = 2;
/// The largest frame in bytes, except for the frames of segments.
const MAX_FRAME_OCTETS: usize = 1 << 20;
/// Progress is logged after this many segments, about 1 GiB.
const LOG_EVERY: u64 = 1024;

/// What the receiver requires of a source, in the order in which it asks.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum SourceRequirement {
    /// The source can commit, and is not the leader, which has the most work.
    Follower,
    /// The source can commit, because it is in contact with a majority.
    Quorum,
    /// The source has this entry, after which the receiver's log begins. The cluster may need the receiver to have a quorum.
    Entry(u64),
}

/// What the source sends. A segment that is needed follows its name in a frame of its own.
#[derive(Serialize, Deserialize)]
enum Frame {
    Header(SnapshotHeader),
    Segment(SegmentName),
    End,
    Failed(String),
    TooOld(TooOld),
}

/// The source does not have the entry after which the receiver's log begins.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[error("it is at entry {index}, before {needed}")]
struct TooOld {
    index: u64,
    needed: u64,
}

/// Lets other members fetch snapshots of the store.
pub(crate) fn serve(cluster: &ClusterNode) {
    let this = cluster.clone();
    let transfers = Arc::new(Semaphore::new(MAX_TRANSFERS));
    cluster.peers.on_snapshot(move |node, mut stream| {
        let cluster = this.clone();
        let transfers = Arc::clone(&transfers);
        let is_leading = cluster.consensus.status().is_leading;
        Box::pin(async move {
            let required = receive(&mut stream).await?;
            if is_leading && required == SourceRequirement::Follower {
                return send(&mut stream, &Frame::Failed("it is the leader".to_owned())).await;
            }
            let sent = match transfers.try_acquire() {
                Ok(_permit) => send_snapshot(&mut stream, &cluster, node, required).await,
                Err(_) => Err(io::Error::other("it is busy sending other snapshots")),
            };
            let Err(error) = sent else { return Ok(()) };
            tracing::warn!(target: LOG, node = node.get(), %error, "cannot send a snapshot");
            let frame = match error.downcast() {
                Ok(too_old) => Frame::TooOld(too_old),
                Err(error) => Frame::Failed(error.to_string()),
            };
            send(&mut stream, &frame).await
        })
    });
}

async fn send_snapshot(
    stream: &mut PeerStream,
    cluster: &ClusterNode,
    receiver: NodeId,
    required: SourceRequirement,
) -> io::Result<()> {
    let store = &cluster.node.store;
    if !matches!(required, SourceRequirement::Entry(_)) {
        // Commit a barrier entry before the snapshot, because the receiver may have lost its log. Any entry that the receiver has
        // acknowledged is committed before the barrier, or never.
        let committed = timeout(START_LIMIT, store.barrier()).await?;
        committed.map_err(|_| io::Error::other("it has no quorum"))?;
    }

    let view = store.snapshot();
    let (index, header, mut segments) = blocking(move || {
        let (index, meta) = match required {
            SourceRequirement::Entry(needed) => match consensus::checkpoint_position(&view)? {
                (position, meta) if position.index >= needed => (position.index, meta),
                (LogPosition { index, .. }, _) => return Err(io::Error::other(TooOld { index, needed })),
            },
            _ => consensus::snapshot_position(&view)?,
        };
        let header = SnapshotHeader::new(&view, meta).map_err(io::Error::other)?;
        Ok((index, header, SnapshotSegments::from(view)))
    })
    .await?;

    let holds = &cluster.changing.log_holds;
    let transfer = Arc::new(());
    holds
        .lock()
        .begin_copy(receiver, index, Arc::downgrade(&transfer), Instant::now());

    send(stream, &Frame::Header(header)).await?;
    loop {
        let next;
        (next, segments) = blocking(move || (segments.next(), segments)).await;
        let Some(segment) = next.transpose().map_err(io::Error::other)? else {
            holds.lock().end_copy(receiver, Instant::now());
            return send(stream, &Frame::End).await;
        };
        send(stream, &Frame::Segment(segment.name.clone())).await?;
        let is_needed: bool = receive(stream).await?;
        if is_needed {
            let compressed = blocking(move || segment.compress()).await?;
            timeout(STEP_LIMIT, stream.send(&compressed)).await??;
        }
    }
}

/// Replaces the store in `data` by a snapshot, however long it has to wait for one. Store and log must be closed. The
/// search index and a damaged log are deleted; the vote is kept. After an interruption it must be called again.
///
/// Gives up and keeps the old store if no node sends a snapshot, one of them is too far behind to send one, and the log
/// can be replayed from `checkpoint`.
pub(crate) async fn rebuild(data: &Path, peers: &PeerNetwork, checkpoint: Option<u64>) -> io::Result<()> {
    let replacement = Arc::new(StoreReplacement::lock(data).map_err(io::Error::other)?);
    let install = || {
        let (replacement, search_index) = (Arc::clone(&replacement), data.join("search"));
        blocking(move || replacement.install(|| disk::remove_dir_all(&search_index)))
    };
    if replacement.is_built() {
        // A snapshot from an interrupted rebuild only serves as the old store, because the log may have been damaged since that
        // snapshot was requested.
        install().await?;
    }
    let log = ClusterDir::of(data).log();
    let (start, log) = blocking(move || (start_of_log(&log), log)).await;
    let start = match start {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => None,
        start => start?,
    };
    let may_keep = checkpoint
        .zip(start)
        .is_some_and(|(checkpoint, start)| checkpoint >= start);
    while let Err(why) = fetch_from_any(&replacement, peers, start, may_keep).await {
        tracing::warn!(target: LOG, %why, "cannot copy the store; trying again");
        sleep(RETRY).await;
    }
    if !replacement.is_built() {
        return Ok(());
    }
    install().await?;
    if start.is_none() {
        blocking(move || Log::discard(&log)).await?;
    }
    Ok(())
}

/// What a node has before a rebuild.
pub(crate) struct OldReplica {
    /// The last entry that is durable in the store.
    pub(crate) checkpoint: u64,
    /// Only the log was damaged, and a rebuild is unnecessary.
    pub(crate) is_repaired: bool,
}

/// Tries to repair the log. Returns `None` if the store cannot be read, or has no position in the log. Blocks.
pub(crate) fn examine(data: &Path, options: Options) -> Option<OldReplica> {
    // The store also locks the directory.
    let (store, _) = Store::open(data, options).ok()?;
    let (checkpoint, _) = consensus::checkpoint_position(&store.snapshot()).ok()?;
    Some(OldReplica {
        checkpoint: checkpoint.index,
        is_repaired: repair_log(data, checkpoint),
    })
}

/// If the log is damaged only in entries that the store has, purges those. Returns whether it did.
fn repair_log(data: &Path, checkpoint: LogPosition) -> bool {
    let log = ClusterDir::of(data).log();
    let damage = start_of_log(&log)
        .err()
        .filter(|error| error.kind() == io::ErrorKind::InvalidData);
    let Some(damage) = damage else { return false };
    let repaired = Log::purge_damaged(&log, checkpoint).and_then(|()| start_of_log(&log));
    match &repaired {
        Ok(_) => {
            tracing::warn!(target: LOG, %damage, "purged the damaged part of the log; the store is kept")
        }
        Err(why) => tracing::warn!(target: LOG, %damage, %why, "cannot repair the log"),
    }
    repaired.is_ok()
}

fn start_of_log(directory: &Path) -> io::Result<Option<u64>> {
    Log::open(directory)?.verify()
}

/// Fetches a snapshot of the store from any node that can send one. With `may_keep`, it also succeeds without a new store if a source is
/// too far behind to send one.
async fn fetch_from_any(
    replacement: &Arc<StoreReplacement>,
    peers: &PeerNetwork,
    log_start: Option<u64>,
    may_keep: bool,
) -> io::Result<()> {
    let with_quorum = [SourceRequirement::Follower, SourceRequirement::Quorum];
    let without_quorum = log_start.map(SourceRequirement::Entry);
    let (mut failures, mut is_any_too_old) = (BTreeMap::new(), false);
    for required in with_quorum.into_iter().chain(without_quorum) {
        for source in peers.addresses().into_keys() {
            let Err(error) = fetch_or_fail(replacement, peers, source, required).await else {
                return Ok(());
            };
            failures.insert(source, format!("; node {}: {error}", source.get()));
            is_any_too_old |= error.get_ref().is_some_and(|it| it.is::<TooOld>());
            let replacement = Arc::clone(replacement);
            blocking(move || replacement.discard_unfinished())
                .await
                .map_err(io::Error::other)?;
        }
    }
    let failures: String = failures.into_values().collect();
    let why = format!("no snapshot was received{failures}");
    if may_keep && is_any_too_old {
        // Waiting could deadlock: that node may need this one's vote to catch up.
        tracing::warn!(target: LOG, why, "cannot copy the store; starting with the old one");
        return Ok(());
    }
    Err(io::Error::other(why))
}

/// Fetches a snapshot, and turns a panic into an error, because the snapshot of the next source may not cause it.
async fn fetch_or_fail(
    replacement: &Arc<StoreReplacement>,
    peers: &PeerNetwork,
    source: NodeId,
    required: SourceRequirement,
) -> io::Result<()> {
    match catching(pin!(fetch(replacement, peers, source, required))).await {
        Ok(fetched) => fetched,
        Err(panic) => {
            report_panic("copy of the store", panic.clone());
            Err(io::Error::other(format!("the copy has panicked: {panic}")))
        }
    }
}

/// Builds the new store beside the old one.
async fn fetch(
    replacement: &Arc<StoreReplacement>,
    peers: &PeerNetwork,
    source: NodeId,
    required: SourceRequirement,
) -> io::Result<()> {
    let mut stream = timeout(START_LIMIT, peers.open_snapshot(source)).await??;
    send(&mut stream, &required).await?;
    let header = match timeout(START_LIMIT, receive(&mut stream)).await?? {
        Frame::Header(header) => header,
        other => return Err(unexpected(other)),
    };
    let replacement = Arc::clone(replacement);
    let mut builder = blocking(move || replacement.begin(header))
        .await
        .map_err(io::Error::other)?;
    let (source, mut segments, mut fetched_octets) = (source.get(), 0_u64, 0);
    loop {
        if segments.is_multiple_of(LOG_EVERY) {
            tracing::info!(target: LOG, source, segments, fetched_octets, "receiving a snapshot");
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
    blocking(move || builder.finish())
        .await
        .map_err(io::Error::other)?;
    tracing::info!(target: LOG, source, segments, fetched_octets, "received a snapshot");
    Ok(())
}

/// Takes a segment from the old store, or else from the source. Also returns the bytes that were fetched.
async fn add_segment(
    stream: &mut PeerStream,
    mut builder: SnapshotBuilder,
    name: SegmentName,
) -> io::Result<(SnapshotBuilder, usize)> {
    let (reused, mut builder, name) = blocking(move || (builder.reuse(&name), builder, name)).await;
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
    blocking(add).await.map_err(io::Error::other)
}

fn unexpected(frame: Frame) -> io::Error {
    match frame {
        Frame::Failed(why) => io::Error::other(why),
        Frame::TooOld(why) => io::Error::other(why),
        Frame::Header(_) | Frame::Segment(_) | Frame::End => io::Error::other("it sent an unexpected frame"),
    }
}

async fn send(stream: &mut PeerStream, value: &impl Serialize) -> io::Result<()> {
    let frame = postcard::to_vec(value).map_err(io::Error::other)?;
    timeout(STEP_LIMIT, stream.send(&frame)).await?
}

async fn receive<T: DeserializeOwned>(stream: &mut PeerStream) -> io::Result<T> {
    let frame = timeout(STEP_LIMIT, stream.receive(MAX_FRAME_OCTETS)).await??;
    postcard::from_bytes(&frame).map_err(io::Error::other)
}
