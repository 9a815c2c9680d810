//! The file with the counters, which is written every minute, so that a restart does not reset the limits.
//!
//! The file may be lost: with a missing or damaged file, or one of another version, counting starts again.

use std::{
    fs::{self, File},
    io::{self, Read as _, Write as _},
    path::Path,
    time::Duration,
};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::counters::{CounterTable, Counters, Key, Times};

/// The beginning of the file, with the version of its format.
const MAGIC: &[u8; 16] = b"angarium limits2";

/// The length of the BLAKE3 checksum at the end.
const CHECKSUM: usize = 32;

/// The largest file that is read. [`MAX_ROWS`] in each table need less.
const MAX_SIZE: u64 = 32 << 20;

/// The most entries of a table that are saved. The most important entries are chosen.
const MAX_ROWS: usize = 65_536;

/// The content of the file.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedCounters {
    pub(super) at: Timestamp,
    /// Addresses, networks, accounts, sender domains.
    pub(super) tables: [Vec<SavedRow>; 4],
}

/// The counts of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedRow {
    key: Key,
    counts: [u32; 6],
}

impl SavedCounters {
    /// Writes the file. It replaces the old one when it is complete, and is not synced. Blocks.
    pub(super) fn write(&self, path: &Path) -> io::Result<()> {
        let mut content = MAGIC.to_vec();
        postcard::to_extend(self, &mut content).map_err(io::Error::other)?;
        let checksum = blake3::hash(&content);
        content.extend_from_slice(checksum.as_bytes());
        let temporary = path.with_extension("new");
        File::create(&temporary)?.write_all(&content)?;
        fs::rename(temporary, path)
    }

    /// Reads the file; `None` if there is none. Blocks.
    pub(super) fn read(path: &Path) -> io::Result<Option<Self>> {
        let file = match File::open(path) {
            Ok(file) => file,
            Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(why) => return Err(why),
        };
        let mut content = Vec::new();
        file.take(MAX_SIZE).read_to_end(&mut content)?;
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "damaged, or of another version");
        Self::parse(&content).map(Some).ok_or_else(damaged)
    }

    fn parse(content: &[u8]) -> Option<Self> {
        let (content, checksum) = content.split_last_chunk::<CHECKSUM>()?;
        let fields = content.strip_prefix(MAGIC)?;
        if blake3::hash(content) != *checksum {
            return None;
        }
        postcard::from_bytes(fields).ok()
    }
}

/// The counts of a table.
pub(super) fn rows(table: &CounterTable, now: Times) -> Vec<SavedRow> {
    let mut entries = Vec::new();
    table.for_each(now, |key, counters| {
        entries.push((counters.importance(now), *key, *counters));
    });
    if entries.len() > MAX_ROWS {
        entries.select_nth_unstable_by_key(MAX_ROWS, |(importance, ..)| std::cmp::Reverse(*importance));
        entries.truncate(MAX_ROWS);
    }
    let row = |(_, key, counters): (_, Key, Counters)| SavedRow {
        key,
        counts: counters.counts(now),
    };
    entries.into_iter().map(row).collect()
}

/// The counts that this node has added to a table since the last call, to be sent to the other nodes.
pub(super) fn take_new_rows(table: &CounterTable) -> Vec<SavedRow> {
    table
        .take_new()
        .into_iter()
        .map(|(key, counts)| SavedRow { key, counts })
        .collect()
}

/// Adds saved counts that are `age` old, as far as they are still within their sliding windows.
pub(super) fn restore(table: &CounterTable, rows: &[SavedRow], now: Times, age: Duration) {
    for row in rows {
        table.change_unshared(&row.key, now, |counters| {
            for ((window, now), count) in counters.windows(now).into_iter().zip(row.counts) {
                window.add(now, now.decay(count, age));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_any_damage() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("limits");
        assert!(matches!(SavedCounters::read(&path), Ok(None)));
        let row = SavedRow {
            key: [7; 16],
            counts: [1, 2, 3, 4, 5, 6],
        };
        let saved = SavedCounters {
            at: Timestamp::from_secs(1_700_000_000),
            tables: [vec![row; 3], Vec::new(), vec![row], Vec::new()],
        };
        saved.write(&path).unwrap();
        assert_eq!(SavedCounters::read(&path).unwrap(), Some(saved));
        let content = fs::read(&path).unwrap();
        for position in 0..content.len() {
            let mut damaged = content.clone();
            damaged[position] ^= 1;
            assert_eq!(SavedCounters::parse(&damaged), None, "changed at {position}");
            assert_eq!(
                SavedCounters::parse(&content[..position]),
                None,
                "cut at {position}"
            );
        }
    }
}
