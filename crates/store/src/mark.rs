//! The sequence mark: the file `mark`, which holds the sequence number of the newest durable command. The engine has the same
//! number in a [record](crate::engine::sequence), which is written with every group.
//!
//! The engine mistakes damage at the end of its journal for an unfinished write, and drops the damaged part. If the recovered
//! record is lower than the number in the file, durable commands were lost. The file is written after each synced group, but is
//! itself synced only now and then: after a power cut it may be behind the record, but never ahead.
//!
//! The file holds no mail. So a failure to write it stops nothing, and a file that cannot be read is replaced.

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::Path,
    time::{Duration, Instant},
};

use crate::disk;

/// The target of this module's log lines, which administrators may have in their log filters.
const LOG_TARGET: &str = "store::sequence";

/// The size in bytes of each of the two copies ("slots") of the sequence number in the file `mark`: magic (8), sequence number
/// (8) and checksum (4).
const SLOT_OCTETS: usize = 20;
/// The offsets of the two copies of the sequence number in the file, which are overwritten alternately. They lie in different
/// disk blocks, so that an interrupted write leaves one copy intact.
const SLOT_OFFSETS: [u64; 2] = [0, 4096];
const MAGIC: [u8; 8] = *b"angmark1";
/// A write of the sequence number also syncs the file to disk if the last sync is longer ago than this.
const SYNC_INTERVAL: Duration = Duration::from_secs(5);

/// The open file `mark`, which holds the sequence number of the newest durable command.
#[derive(Debug)]
pub(crate) struct Mark {
    file: File,
    second_slot_is_next: bool,
    synced: Instant,
    is_failing: bool,
}

impl Mark {
    /// Opens or creates the file, and reads the sequence number in it, which is 0 in a new file. A damaged file is replaced.
    pub(crate) fn open(path: &Path) -> io::Result<(Self, u64)> {
        match Self::open_intact(path) {
            Err(error) if error.kind() != io::ErrorKind::PermissionDenied => {
                // The file has two copies of the sequence number, so read them separately. On ext4, a block cannot be read after
                // its write has failed, but the copy in the other block may be intact.
                let file = File::open(path).ok();
                let readable = SLOT_OFFSETS.map(|offset| read_slot(file.as_ref()?, offset).ok()?);
                let promised = readable.into_iter().flatten().max().unwrap_or(0);
                tracing::warn!(target: LOG_TARGET, path = %path.display(), %error, promised, "the sequence mark is damaged; replacing it");

                if fs::remove_file(path).is_err() {
                    return Err(error);
                }
                let (mut mark, _) = Self::open_intact(path)?;
                mark.update(|mark| mark.reset(promised));
                Ok((mark, promised))
            }
            opened => opened,
        }
    }

    fn open_intact(path: &Path) -> io::Result<(Self, u64)> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = options.open(path)?;
        disk::check_durable(path)?;
        let [first, second] = SLOT_OFFSETS.map(|offset| read_slot(&file, offset));
        let first = first?;
        let second = second?;
        let mark = Self {
            file,
            second_slot_is_next: first >= second,
            synced: Instant::now(),
            is_failing: false,
        };
        Ok((mark, first.max(second).unwrap_or(0)))
    }

    /// Reads the sequence number from the file at `path`, without changing the file.
    pub(crate) fn read(path: &Path) -> io::Result<u64> {
        let file = File::open(path)?;
        let [first, second] = SLOT_OFFSETS.map(|offset| read_slot(&file, offset));
        Ok(first?.max(second?).unwrap_or(0))
    }

    /// Runs `change`, which writes or syncs the file with the sequence number. A failure is only logged, and only if it is the
    /// first of consecutive failures.
    pub(crate) fn update(&mut self, change: impl FnOnce(&mut Self) -> io::Result<()>) {
        let changed = change(self);
        if let Err(error) = &changed
            && !self.is_failing
        {
            tracing::error!(target: LOG_TARGET, %error, "cannot write the sequence mark; damage to the newest changes could go unnoticed");
        }
        self.is_failing = changed.is_err();
    }

    /// Records that the command numbered `sequence`, and all commands before it, are durable.
    pub(crate) fn write(&mut self, sequence: u64) -> io::Result<()> {
        let [first, second] = SLOT_OFFSETS;
        let offset = if self.second_slot_is_next { second } else { first };
        self.file.write_all_at(&encode_slot(sequence), offset)?;
        self.second_slot_is_next = !self.second_slot_is_next;
        if self.synced.elapsed() < SYNC_INTERVAL {
            return Ok(());
        }
        self.sync()
    }

    pub(crate) fn sync(&mut self) -> io::Result<()> {
        self.synced = Instant::now();
        self.file.sync_data()
    }

    /// Overwrites both copies of the sequence number in the file, even with a lower number. Used after the administrator has
    /// accepted a loss of data.
    pub(crate) fn reset(&mut self, sequence: u64) -> io::Result<()> {
        for offset in SLOT_OFFSETS {
            self.file.write_all_at(&encode_slot(sequence), offset)?;
        }
        self.sync()
    }
}

fn encode_slot(sequence: u64) -> [u8; SLOT_OCTETS] {
    let mut slot = [0; SLOT_OCTETS];
    let (body, checksum) = slot.split_at_mut(16);
    let (magic, number) = body.split_at_mut(8);
    magic.copy_from_slice(&MAGIC);
    number.copy_from_slice(&sequence.to_be_bytes());
    checksum.copy_from_slice(&crc32fast::hash(body).to_be_bytes());
    slot
}

/// Reads the copy of the sequence number at `offset` in the file; `None` if that copy is empty or only partly written.
fn read_slot(file: &File, offset: u64) -> io::Result<Option<u64>> {
    let mut slot = [0; SLOT_OCTETS];
    match file.read_exact_at(&mut slot, offset) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        other => other?,
    }
    let Some(number) = slot.get(8..16).and_then(|number| number.try_into().ok()) else {
        return Ok(None);
    };
    let sequence = u64::from_be_bytes(number);
    Ok((encode_slot(sequence) == slot).then_some(sequence))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_intact_slot_counts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mark");
        let (mut mark, promised) = Mark::open(&path).unwrap();
        assert_eq!(promised, 0);
        for sequence in [1, 2, 7, 9] {
            mark.write(sequence).unwrap();
            assert_eq!(Mark::open(&path).unwrap().1, sequence);
        }
        // The write of 9 was torn: 7 is in the other slot.
        let (_, promised) = Mark::open(&path).unwrap();
        assert_eq!(promised, 9);
        let slot_of_nine = SLOT_OFFSETS
            .into_iter()
            .find(|&offset| read_slot(&mark.file, offset).unwrap() == Some(9))
            .unwrap();
        mark.file.write_all_at(&[0xff; 2], slot_of_nine + 12).unwrap();
        let (mut mark, promised) = Mark::open(&path).unwrap();
        assert_eq!(promised, 7);
        // The torn slot is written next, so that 7 stays until 10 is complete.
        mark.write(10).unwrap();
        assert_eq!(read_slot(&mark.file, slot_of_nine).unwrap(), Some(10));
        mark.reset(3).unwrap();
        assert_eq!(Mark::open(&path).unwrap().1, 3);
    }
}
