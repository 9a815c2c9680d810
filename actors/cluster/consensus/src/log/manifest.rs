//! The sparse index of the log: which records exist, and where they are.
//!
//! The manifest is saved at a truncation, at a purge and when a new file begins. Records that were appended later are found by
//! reading on from its tail. The tail only moves forward, so a truncated record is never read again.

use std::{io, ops::Range};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    files::LogFiles,
    format::{self, LogPosition, LogRecord, Salt},
};

/// Size limits of the log, in bytes. Tests use small limits.
#[derive(Clone, Copy)]
pub(super) struct Sizes {
    /// The bytes of records in one file.
    pub file: u64,
    /// An extent ends with the record that reaches this size. 4 GiB of records need 0.5 MiB of memory.
    pub extent: u64,
    /// How many bytes of a new log file are filled with zeros at a time, ahead of the records.
    pub fill: u64,
    /// The bytes of the newest records that are kept in memory.
    pub cache: u64,
}

impl Sizes {
    pub(super) const DEFAULT: Self = Self {
        file: 64 << 20,
        extent: 512 << 10,
        fill: 1 << 20,
        cache: 16 << 20,
    };
}

/// An offset in a file, and the salt of the records there.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Location {
    pub file: u64,
    pub offset: u64,
    pub salt: Salt,
}

/// Adjacent records with the same term and salt, which are read together.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Extent {
    start: Location,
    /// The extent's length in bytes, including records that were truncated or purged.
    octets: u64,
    first_index: u64,
    last: LogPosition,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct LogManifest {
    pub purged: Option<LogPosition>,
    /// The extents, in the order of their indexes. Each has at least one record that is not purged.
    extents: Vec<Extent>,
    /// Where the next record goes.
    pub tail: Location,
}

impl LogManifest {
    pub(super) fn last(&self) -> Option<LogPosition> {
        self.extents.last().map(|extent| extent.last).or(self.purged)
    }

    /// The indexes of the records that exist.
    pub(super) fn indexes(&self) -> Range<u64> {
        let after =
            |position: Option<LogPosition>| position.map_or(0, |position| position.index.saturating_add(1));
        let first = self.extents.first().map_or(0, |extent| extent.first_index);
        first.max(after(self.purged))..after(self.last())
    }

    /// The number of the oldest file that is still needed. Files with lower numbers can be reused.
    pub(super) fn first_file(&self) -> u64 {
        self.extents
            .first()
            .map_or(self.tail.file, |extent| extent.start.file)
    }

    pub(super) fn extents_of(&self, indexes: &Range<u64>) -> Vec<Extent> {
        let before = self
            .extents
            .partition_point(|extent| extent.last.index < indexes.start);
        let overlaps = |extent: &&Extent| extent.first_index.max(indexes.start) < indexes.end;
        self.extents
            .iter()
            .skip(before)
            .take_while(overlaps)
            .copied()
            .collect()
    }

    pub(super) fn beyond(&self, retention: u64) -> Option<u64> {
        let mut octets = 0;
        self.extents.iter().rev().find_map(|extent| {
            octets += extent.octets;
            (octets > retention).then_some(extent.last.index)
        })
    }

    /// Adds a record at the tail.
    pub(super) fn push(&mut self, record: &LogRecord, sizes: Sizes) {
        let (start, octets, last) = (self.tail, format::stored_octets(record), record.position);
        match self
            .extents
            .last_mut()
            .filter(|extent| extent.octets < sizes.extent)
        {
            Some(extent) if extent.start.salt == start.salt && extent.last.term == last.term => {
                extent.octets += octets;
                extent.last = last;
            }
            _ => self.extents.push(Extent {
                start,
                octets,
                first_index: last.index,
                last,
            }),
        }
        self.tail.offset += octets;
    }

    /// Ends the last extent, and invalidates whatever the file contains after the tail.
    pub(super) fn change_salt(&mut self) {
        self.tail.salt = rand::random();
    }

    pub(super) fn begin_file(&mut self) {
        self.tail.file += 1;
        self.tail.offset = 0;
        self.change_salt();
    }

    pub(super) fn truncate(&mut self, from: u64) {
        let first = self.indexes().start;
        self.extents.retain(|extent| extent.first_index.max(first) < from);
        if let Some(extent) = self.extents.last_mut() {
            extent.last.index = extent.last.index.min(from - 1);
        }
        self.change_salt();
    }

    pub(super) fn purge(&mut self, up_to: LogPosition) {
        self.extents.retain(|extent| extent.last.index > up_to.index);
        self.purged = Some(up_to);
    }
}

impl Extent {
    /// Reads and verifies those records of the extent that are `wanted`.
    pub(super) fn read(&self, files: &dyn LogFiles, wanted: &Range<u64>) -> io::Result<Vec<LogRecord>> {
        let name = format::file_name(self.start.file);
        let mut octets = match files.read(&name, self.start.offset, self.octets) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(format::damaged(&name, "is missing"));
            }
            octets => Bytes::from(octets?),
        };
        let indexes = self.first_index.max(wanted.start)..wanted.end.min(self.last.index + 1);
        let damaged = |index| format::damaged(&name, &format!("is damaged at entry {index}"));
        let first = format::find_record(&octets, self.start.salt, indexes.start);
        octets = octets.slice(first.ok_or_else(|| damaged(indexes.start))?.0..);
        let mut records = Vec::new();
        for index in indexes {
            let record = format::take_record(&mut octets, self.start.salt);
            records.push(
                record
                    .filter(|record| record.position.index == index)
                    .ok_or_else(|| damaged(index))?,
            );
        }
        Ok(records)
    }
}
