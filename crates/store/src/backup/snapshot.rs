//! Copies the store of one member of a cluster to another, one segment at a time.
//!
//! Segments are encoded like those of a backup, but exist only in memory, and the hash in their names covers message data too.
//! So the receiver can take a segment from its old store even if that store is damaged: if the hash matches, the records are
//! right.
//!
//! The new store is written to `cluster/snapshot.unfinished`, and renamed to `cluster/snapshot` when it is durable. Only then
//! is the old store deleted. While `cluster/snapshot` exists, the data directory cannot be opened, and
//! [`StoreReplacement::install`] can be repeated.

use std::{
    fs,
    io::{self, ErrorKind},
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
};

use serde::{Deserialize, Serialize};

use super::{
    BackupError, MIN_FREE_DISK_BYTES, NewStore,
    restore::{CACHE_OCTETS, temporary_directory_beside},
    segment::{read_record, write_record},
};
use crate::{
    chunk,
    disk::{self, Lock},
    engine::{Engine as _, StoreError, Write, fjall::FjallEngine, sequence},
    format::{FORMAT, FORMAT_4},
    key::{
        Key, KeyRange, Keyspace,
        blob::{CHUNKS, UPLOADS},
        next_possible_key,
    },
    layout::{Layout, OpenError},
    record,
    view::View,
};

/// The target size in bytes of a segment, the unit in which a store is copied to another cluster member. A segment ends with the
/// record that makes it reach this size.
const SEGMENT_OCTETS: usize = 1 << 20;
/// The size limit in bytes for one part (segment) of a store's copy that is received from another cluster member. It applies both
/// before and after decompression.
pub const MAX_SEGMENT_OCTETS: usize = 20 << 20;

/// The data that a cluster member needs, besides the records, to build a copy of another member's store: the store's format, its
/// sequence number and its position in the replicated log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotHeader {
    format: u32,
    sequence: u64,
    meta: Vec<Write>,
}

impl SnapshotHeader {
    /// Makes the header that describes the snapshot `view` to the cluster member that receives a copy. `meta` has the records
    /// with the snapshot's position in the replicated log.
    pub fn new(view: &View, meta: Vec<Write>) -> Result<Self, StoreError> {
        let sequence = sequence::decode(view.get(&sequence::key())?)?;
        Ok(Self {
            // The header always says store format 4, so that cluster members that are not upgraded yet accept the snapshot. This
            // is safe: while such members exist, no node writes message chunks in a newer format.
            format: FORMAT_4,
            sequence,
            meta,
        })
    }
}

/// Identifies a segment (a run of records that is copied between cluster members) by the hash of its content, and gives the range
/// of keys that the segment covers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SegmentName {
    /// The first key of the segment. All its other keys are in the same keyspace.
    pub first: Key,
    last: Vec<u8>,
    hash: [u8; 32],
}

/// A run of consecutive records from a store, whose checksums have been verified.
#[derive(Debug)]
pub struct SnapshotSegment {
    /// The segment's range of keys and the hash of its content.
    pub name: SegmentName,
    /// The number of records in the segment.
    pub records: u64,
    /// The segment's records, encoded but not compressed.
    pub octets: Vec<u8>,
}

impl SnapshotSegment {
    /// Reads the first records in a range of keys, until they fill one segment of the store's copy; `None` if the range is empty.
    fn read_first_in_range(view: &View, range: KeyRange) -> Result<Option<Self>, StoreError> {
        let space = range.space;

        // fjall panics on some damaged files, so the panic is caught and reported as damage.
        match catch_unwind(AssertUnwindSafe(|| Self::read_records(view, range))) {
            Ok(result) => result,
            Err(_) => Err(StoreError::Unreadable(format!(
                "a file of the keyspace {} is damaged",
                space.name()
            ))),
        }
    }

    fn read_records(view: &View, range: KeyRange) -> Result<Option<Self>, StoreError> {
        let space = range.space;
        let mut first = None;
        let mut last = Vec::new();
        let mut records = 0;
        let mut octets = Vec::new();

        for row in view.stored_rows(range) {
            let (key, value) = row?;
            let key = Key::new(space, &*key);
            if !is_intact(&key, &value) {
                return Err(StoreError::Unreadable(format!("{key} has a wrong checksum")));
            }

            write_record(&mut octets, &key, &value)
                .map_err(|error| StoreError::Unreadable(error.to_string()))?;
            first.get_or_insert_with(|| key.clone());
            last = key.bytes;
            records += 1;
            if octets.len() >= SEGMENT_OCTETS {
                break;
            }
        }

        let hash = blake3::hash(&octets).into();
        Ok(first.map(|first| Self {
            name: SegmentName { first, last, hash },
            records,
            octets,
        }))
    }

    /// Compresses the segment's records, into the form that [`SnapshotBuilder::add`] takes.
    pub fn compress(&self) -> io::Result<Vec<u8>> {
        zstd::bulk::compress(&self.octets, 1)
    }
}

/// Whether a stored value has the right checksum. The value is not decoded, because a node may hold records from a newer version,
/// which it cannot decode.
fn is_intact(key: &Key, value: &[u8]) -> bool {
    if CHUNKS.has(key) {
        return chunk::has_checksum(value);
    }
    UPLOADS.has(key) || record::has_checksum(value)
}

/// An iterator that splits a snapshot of the store into segments (runs of records) for copying to another cluster member. The
/// keyspace `Meta` is left out. Each step blocks the thread. After an error, the iterator goes on with the next keyspace.
pub struct SnapshotSegments {
    view: View,
    /// The ranges of keys that are not read yet, the next range last.
    ranges: Vec<KeyRange>,
}

impl From<View> for SnapshotSegments {
    fn from(view: View) -> Self {
        let mut ranges: Vec<_> = Keyspace::with_tables().map(KeyRange::all).collect();
        ranges.reverse();
        Self { view, ranges }
    }
}

impl Iterator for SnapshotSegments {
    type Item = Result<SnapshotSegment, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let range = self.ranges.pop()?;
            if let Some(read) = SnapshotSegment::read_first_in_range(&self.view, range.clone()).transpose() {
                return Some(read.inspect(|segment| self.ranges.push(range.after(Some(&segment.name.last)))));
            }
        }
    }
}

/// A locked data directory whose store is to be replaced. All its methods block.
pub struct StoreReplacement {
    layout: Layout,
    _lock: Lock,
}

impl StoreReplacement {
    /// Locks the data directory of a cluster member. The directory need not contain a store.
    pub fn lock(data: &Path) -> Result<Self, BackupError> {
        let layout = Layout::of(data);
        Ok(Self {
            _lock: layout.lock()?,
            layout,
        })
    }

    /// Whether the replacement store has been written completely, and waits for [`install`](Self::install) to put it in place of
    /// the old store.
    #[must_use]
    pub fn is_built(&self) -> bool {
        self.layout.snapshot.exists()
    }

    /// Deletes a new store that is not complete. Its [`SnapshotBuilder`] must have been dropped.
    pub fn discard_unfinished(&self) -> Result<(), BackupError> {
        let dir = temporary_directory_beside(&self.layout.snapshot).dir;
        disk::remove_dir_all(&dir).map_err(BackupError::io(&dir))
    }

    /// Begins to build the new store. Fails if the header has a format that this version does not accept.
    pub fn begin(&self, header: SnapshotHeader) -> Result<SnapshotBuilder, BackupError> {
        let layout = self.layout.clone();
        if header.format != FORMAT_4 {
            return Err(OpenError::Format {
                path: layout.snapshot,
                found: header.format,
                known: FORMAT_4,
            }
            .into());
        }

        self.discard_unfinished()?;
        let new = NewStore::begin(&layout.snapshot)?;
        Ok(SnapshotBuilder {
            old: open_old_store(&layout.store),
            new,
            header,
            layout,
        })
    }

    /// Replaces the old store by the newly built store. `discard_dependent` must durably delete the files that are valid only
    /// with the old store.
    pub fn install(&self, discard_dependent: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let old = &self.layout;
        let new = Layout::of(&self.layout.snapshot);
        // The process that built the new store may have been killed before it synced the rename of its folder.
        disk::sync_dir(&new.dir.join(".."))?;

        // Each step first checks whether it is still needed, because an earlier attempt may have been interrupted anywhere.
        if new.store.try_exists()? {
            disk::remove_dir_all(&old.store)?;
        }
        for (from, to) in [
            (&new.store, &old.store),
            (&new.mark, &old.mark),
            (&new.format, &old.format),
        ] {
            if from.try_exists()? {
                fs::rename(from, to)?;
            }
        }

        disk::sync_dir(&old.dir)?;
        discard_dependent()?;
        disk::remove_dir_all(&new.dir)
    }
}

fn open_old_store(dir: &Path) -> Option<FjallEngine> {
    if !dir.exists() {
        return None;
    }
    let engine = catch_unwind(|| FjallEngine::open(dir, CACHE_OCTETS).ok())
        .ok()
        .flatten();
    if engine.is_none() {
        tracing::warn!("the old store cannot be opened; fetching all segments");
    }
    engine
}

/// Builds a new store from the segments (runs of records) that another cluster member sends. All its methods block the thread.
pub struct SnapshotBuilder {
    old: Option<FjallEngine>,
    new: NewStore,
    header: SnapshotHeader,
    layout: Layout,
}

impl SnapshotBuilder {
    /// Copies the segment `name` from this node's old store into the new store, so that the segment need not be transferred.
    /// Returns `false` if the old store does not have the same records intact.
    pub fn reuse(&mut self, name: &SegmentName) -> Result<bool, BackupError> {
        let Some(old) = &self.old else { return Ok(false) };
        let range = KeyRange::all(name.first.space).starting(name.first.bytes.clone());
        match SnapshotSegment::read_first_in_range(
            &old.snapshot().into(),
            range.before(next_possible_key(&name.last)),
        ) {
            Ok(Some(own)) if own.name.hash == name.hash => {
                self.write_encoded_records(&own.octets).map(|()| true)
            }
            Ok(_) | Err(_) => Ok(false),
        }
    }

    /// Decompresses a segment of records that was received from another cluster member, checks it against the hash in `name`, and
    /// writes its records to the new store.
    pub fn add(&mut self, name: &SegmentName, compressed: &[u8]) -> Result<(), BackupError> {
        match zstd::bulk::decompress(compressed, MAX_SEGMENT_OCTETS) {
            Ok(octets) if blake3::hash(&octets) == name.hash => self.write_encoded_records(&octets),
            Ok(_) | Err(_) => {
                let reason = format!("the segment at {} arrived damaged", name.first);
                Err(BackupError::unusable(&self.layout.snapshot, reason))
            }
        }
    }

    fn write_encoded_records(&mut self, mut octets: &[u8]) -> Result<(), BackupError> {
        let failed = |error| BackupError::io(&self.layout.dir)(error);
        let stat = rustix::fs::statvfs(&self.layout.dir).map_err(|error| failed(error.into()))?;
        if stat.f_bavail.saturating_mul(stat.f_frsize) < MIN_FREE_DISK_BYTES {
            let reason =
                "no space for a new store beside the old one; free some, or delete the folder `store`";
            return Err(failed(io::Error::new(ErrorKind::StorageFull, reason)));
        }
        while let Some(record) = read_record(&mut octets).map_err(failed)? {
            self.new.write(record)?;
        }
        Ok(())
    }

    /// Makes the new store durable. Call this after the last segment has been added.
    pub fn finish(mut self) -> Result<(), BackupError> {
        for row in self
            .header
            .meta
            .into_iter()
            .filter(|(key, _)| *key != sequence::key())
        {
            self.new.write(row)?;
        }
        self.new.finish(self.header.sequence, FORMAT)
    }
}
