//! Copies the store of one member of a cluster to another, one segment at a time.
//!
//! Segments have the encoding of a backup's, but exist only in memory, and their names cover the data of messages too. So
//! the receiver can take a segment from its old store even if that is damaged: if the name is right, the records are.
//!
//! The new store is written to `cluster/snapshot.unfinished`, and renamed to `cluster/snapshot` when it is durable. Only
//! then is the old one deleted. While that folder exists, the data directory cannot be opened, and
//! [`StoreReplacement::install`] can be repeated.

use std::{
    fs,
    io::{self, ErrorKind},
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
};

use serde::{Deserialize, Serialize};

use super::{
    BackupError, LEAVE_FREE, NewStore,
    restore::{CACHE_OCTETS, unfinished},
    segment::{read_record, write_record},
};
use crate::{
    blob::chunk,
    disk::{self, Lock},
    engine::{Engine as _, StoreError, Write, fjall::FjallEngine},
    key::{
        Key, KeyRange, Keyspace,
        blob::{CHUNKS, UPLOADS},
        successor,
    },
    open::{
        Layout, OpenError,
        format::{FORMAT, FORMAT_4},
    },
    record, sequence,
    view::View,
};

/// A segment ends with the record that reaches this size.
const SEGMENT_OCTETS: usize = 1 << 20;
/// The limit for a segment that is received, before and after compression.
pub const MAX_SEGMENT_OCTETS: usize = 20 << 20;

/// What a new store needs besides the segments.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotHeader {
    format: u32,
    sequence: u64,
    meta: Vec<Write>,
}

impl SnapshotHeader {
    /// The header for a view. `meta` are the rows with its position in the replicated log.
    pub fn new(view: &View, meta: Vec<Write>) -> Result<Self, StoreError> {
        let sequence = sequence::decode(view.get(&sequence::key())?)?;
        Ok(Self {
            // Members that are not upgraded yet must accept it. The format level keeps newer chunks from them.
            format: FORMAT_4,
            sequence,
            meta,
        })
    }
}

/// Identifies a segment by its content, and says where a store would have it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SegmentName {
    /// Its first key. All others are in the same keyspace.
    pub first: Key,
    last: Vec<u8>,
    hash: [u8; 32],
}

/// Consecutive records, whose checksums are right.
#[derive(Debug)]
pub struct SnapshotSegment {
    /// Its name.
    pub name: SegmentName,
    /// How many records it has.
    pub records: u64,
    /// The encoded records.
    pub octets: Vec<u8>,
}

impl SnapshotSegment {
    /// The first segment of a range, unless that is empty.
    fn read(view: &View, range: KeyRange) -> Result<Option<Self>, StoreError> {
        let space = range.space;
        let (mut first, mut last, mut records, mut octets) = (None, Vec::new(), 0, Vec::new());
        let read = || {
            for row in view.stored_rows(range) {
                let (key, value) = row?;
                let key = Key::new(space, &*key);
                if !is_intact(&key, &value) {
                    return Err(StoreError::Unreadable(format!("{key} has a wrong checksum")));
                }
                write_record(&mut octets, &key, &value)
                    .map_err(|why| StoreError::Unreadable(why.to_string()))?;
                first.get_or_insert_with(|| key.clone());
                last = key.bytes;
                records += 1;
                if octets.len() >= SEGMENT_OCTETS {
                    break;
                }
            }
            Ok(())
        };
        // fjall panics on some damaged files.
        let damaged =
            |_| StoreError::Unreadable(format!("a file of the keyspace {} is damaged", space.name()));
        catch_unwind(AssertUnwindSafe(read)).map_err(damaged)??;
        let hash = blake3::hash(&octets).into();
        Ok(first.map(|first| Self {
            name: SegmentName { first, last, hash },
            records,
            octets,
        }))
    }

    /// The form that [`SnapshotBuilder::add`] takes.
    pub fn compress(&self) -> io::Result<Vec<u8>> {
        zstd::bulk::compress(&self.octets, 1)
    }
}

/// Only checksums are compared, because a node also stores the records of a newer version, which it cannot decode.
fn is_intact(key: &Key, value: &[u8]) -> bool {
    match CHUNKS.has(key) {
        true => chunk::has_checksum(value),
        false => UPLOADS.has(key) || record::has_checksum(value),
    }
}

/// The segments of a view, without the keyspace `Meta`. Each step blocks. After an error the next keyspace follows.
pub struct SnapshotSegments {
    view: View,
    /// What is not read yet, in reverse order.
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
            if let Some(read) = SnapshotSegment::read(&self.view, range.clone()).transpose() {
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
    /// Locks the directory of a member, which need not have a store.
    pub fn lock(data: &Path) -> Result<Self, BackupError> {
        let layout = Layout::of(data);
        Ok(Self {
            _lock: layout.lock()?,
            layout,
        })
    }

    /// Whether a new store is complete and waits for [`install`](Self::install).
    #[must_use]
    pub fn is_built(&self) -> bool {
        self.layout.snapshot.exists()
    }

    /// Deletes a new store that is not complete. Its builder must have been dropped.
    pub fn discard_unfinished(&self) -> Result<(), BackupError> {
        let dir = unfinished(&self.layout.snapshot).dir;
        disk::remove_dir_all(&dir).map_err(BackupError::io(&dir))
    }

    /// Begins the new store.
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
            old: open_old(&layout.store),
            new,
            header,
            layout,
        })
    }

    /// Replaces the old store by the one that was built. `discard_dependent` must durably delete the files that are valid
    /// only with the old store.
    pub fn install(&self, discard_dependent: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let (old, new) = (&self.layout, Layout::of(&self.layout.snapshot));
        // The process that built it may have been killed before it synced the name.
        disk::sync_dir(&new.dir.join(".."))?;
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

fn open_old(dir: &Path) -> Option<FjallEngine> {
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

/// Writes a new store from segments. All its methods block.
pub struct SnapshotBuilder {
    old: Option<FjallEngine>,
    new: NewStore,
    header: SnapshotHeader,
    layout: Layout,
}

impl SnapshotBuilder {
    /// Copies a segment from the old store. Returns `false` if that does not have it intact.
    pub fn reuse(&mut self, name: &SegmentName) -> Result<bool, BackupError> {
        let Some(old) = &self.old else { return Ok(false) };
        let range = KeyRange::all(name.first.space).starting(name.first.bytes.clone());
        match SnapshotSegment::read(&old.snapshot().into(), range.before(successor(&name.last))) {
            Ok(Some(own)) if own.name.hash == name.hash => self.write(&own.octets).map(|()| true),
            Ok(_) | Err(_) => Ok(false),
        }
    }

    /// Verifies and adds a compressed segment.
    pub fn add(&mut self, name: &SegmentName, compressed: &[u8]) -> Result<(), BackupError> {
        match zstd::bulk::decompress(compressed, MAX_SEGMENT_OCTETS) {
            Ok(octets) if blake3::hash(&octets) == name.hash => self.write(&octets),
            Ok(_) | Err(_) => {
                let why = format!("the segment at {} arrived damaged", name.first);
                Err(BackupError::unusable(&self.layout.snapshot, why))
            }
        }
    }

    fn write(&mut self, mut octets: &[u8]) -> Result<(), BackupError> {
        let failed = |error| BackupError::io(&self.layout.dir)(error);
        let stat = rustix::fs::statvfs(&self.layout.dir).map_err(|error| failed(error.into()))?;
        if stat.f_bavail.saturating_mul(stat.f_frsize) < LEAVE_FREE {
            let why = "no space for a new store beside the old one; free some, or delete the folder `store`";
            return Err(failed(io::Error::new(ErrorKind::StorageFull, why)));
        }
        while let Some(record) = read_record(&mut octets).map_err(failed)? {
            self.new.write(record)?;
        }
        Ok(())
    }

    /// Makes the new store durable, after its last segment.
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
