//! The order in which the backups of a directory were made.
//!
//! Neither the date nor the sequence number of a backup tells that order: a clock can be wrong, and the sequence number of a
//! store goes back when the store is restored. So each backup adds its name to the file `order`, before it writes any other
//! file with that name.
//!
//! Earlier versions ignore the file `order`. Their backups are sorted by date and sequence number, and the next backup records
//! the result.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{BackupError, Manifest, series, traces};
use crate::{
    disk,
    record::{self, Record},
};

const ORDER_FILE: &str = "order";

/// How many of the latest backup names the file `order` keeps even after those backups are deleted, because a copy of the backup
/// directory may still have them.
const MAX_REMEMBERED_BACKUP_NAMES: usize = 1000;

/// The latest possible timestamp. It is used as the current time where no clock is available, so that no backup counts as dated
/// in the future.
pub(super) const END_OF_TIME: Timestamp = Timestamp::from_millis(u64::MAX);

/// The name of a backup: its date and its sequence number. Names compare by date first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct BackupName {
    pub(super) at: Timestamp,
    pub(super) sequence: u64,
}

impl BackupName {
    pub(super) const fn of(backup: &Manifest) -> Self {
        Self {
            at: backup.at,
            sequence: backup.sequence,
        }
    }

    /// Parses the name of a backup from a file name. Also accepts the names of unfinished files: `NAME.new`, or rsync's
    /// `.NAME.XXXXXX`.
    pub(super) fn parse_from_file_name(file: &str) -> Option<Self> {
        let name = file.trim_start_matches('.').split('.').next()?;
        let (millis, sequence) = name.split_once('-')?;
        Some(Self {
            at: Timestamp::from_millis(millis.parse().ok()?),
            sequence: sequence.parse().ok()?,
        })
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016}-{}", self.at.as_millis(), self.sequence)
    }
}

/// The content of the file `order`: names of backups, the oldest first.
#[derive(Serialize, Deserialize)]
struct RecordedOrder(Vec<BackupName>);

impl Record for RecordedOrder {
    const NAME: &'static str = "order of backups";
}

/// Says which backups of a directory were made before which others.
#[derive(Clone, Debug)]
pub struct BackupOrder {
    dir: PathBuf,
    /// The names in the file `order`, the oldest first. Empty if the file is missing or damaged.
    recorded: Vec<BackupName>,
    is_damaged: bool,
    /// The current time. It is used to recognise backups that are dated in the future, among those that the file `order` does not
    /// list.
    now: Timestamp,
}

impl BackupOrder {
    /// Reads the order of the backups in a directory. Blocks.
    ///
    /// # Errors
    /// Fails if the file `order` cannot be read. A damaged file is no error, because it must not prevent a restore: see
    /// [`Self::damaged_file`].
    pub fn read(dir: &Path, now: Timestamp) -> Result<Self, BackupError> {
        let mut order = Self::unrecorded(dir, now);
        let path = dir.join(ORDER_FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(order),
            bytes => bytes.map_err(BackupError::io(&path))?,
        };

        match record::decode(&bytes) {
            Ok(RecordedOrder(names)) => order.recorded = names,
            Err(_) => order.is_damaged = true,
        }
        Ok(order)
    }

    /// The order that follows from dates and sequence numbers alone, without the file `order`.
    #[must_use]
    pub fn unrecorded(dir: &Path, now: Timestamp) -> Self {
        Self {
            dir: dir.to_owned(),
            recorded: Vec::new(),
            is_damaged: false,
            now,
        }
    }

    /// The path of the file `order`, if that file is damaged. All backups are then sorted by date and sequence number alone.
    #[must_use]
    pub fn damaged_file(&self) -> Option<PathBuf> {
        self.is_damaged.then(|| self.dir.join(ORDER_FILE))
    }

    /// Whether this backup is listed in the file `order`.
    #[must_use]
    pub fn is_recorded(&self, backup: &Manifest) -> bool {
        self.recorded.contains(&BackupName::of(backup))
    }

    /// Sorts backups, the oldest first. Blocks.
    pub fn sort(&self, backups: &mut [Manifest]) {
        let places = self.creation_positions(backups.iter().map(BackupName::of).collect());
        backups.sort_by_key(|backup| places.get(&BackupName::of(backup)).copied());
    }

    /// Maps each of these backup names to its position in the order of creation. A later backup has a higher position.
    pub(super) fn creation_positions(&self, names: BTreeSet<BackupName>) -> BTreeMap<BackupName, usize> {
        self.order_oldest_first(names).into_iter().zip(0..).collect()
    }

    /// Durably adds `backup` to the file `order` as the newest backup. The caller must hold the lock of the backup directory.
    pub(super) fn record_newest(&self, backup: &Manifest) -> Result<(), BackupError> {
        let newest = BackupName::of(backup);
        let present = traces::names_with_files(&self.dir)?;
        let mut names = self.order_oldest_first(present.clone());
        names.retain(|name| *name != newest);
        names.push(newest);

        let remembered = names.split_off(names.len().saturating_sub(MAX_REMEMBERED_BACKUP_NAMES));
        names.retain(|name| present.contains(name));
        names.extend(remembered);

        let path = self.dir.join(ORDER_FILE);
        let bytes = record::encode(&RecordedOrder(names))
            .map_err(|error| BackupError::unusable(&path, error.to_string()))?;
        disk::write_file(&path, 0o600, &bytes).map_err(BackupError::io(&path))
    }

    /// Merges the backup names in `names` with those in the file `order` into one list, the oldest backup first.
    fn order_oldest_first(&self, mut names: BTreeSet<BackupName>) -> Vec<BackupName> {
        for name in &self.recorded {
            names.remove(name);
        }

        let mut arranged = self.recorded.clone();
        for name in arrange_by_date(names, self.now) {
            let successor = self.recorded_successor(name);
            let place = arranged.iter().position(|other| Some(*other) == successor);
            arranged.insert(place.unwrap_or(arranged.len()), name);
        }
        arranged
    }

    /// Finds the place of a backup `name` that is missing from the file `order`: returns the first backup in that file that was
    /// made after `name`.
    ///
    /// Such an unlisted backup was not in the directory when the file was written. Either an older version of the server has made
    /// the backup since, or it is an old backup that has survived in a copy. It counts as older than a listed backup if the
    /// listed backup has a later date, and either has at least the same sequence number or comes from a different store.
    fn recorded_successor(&self, name: BackupName) -> Option<BackupName> {
        let last = self.recorded.last()?;
        if name.at >= last.at && name.sequence >= last.sequence {
            return None;
        }

        let mut dated_later = self.recorded.iter().filter(|other| other.at > name.at);
        let first = *dated_later.clone().next()?;

        let is_old = dated_later.any(|other| other.sequence >= name.sequence)
            || series::is_of_other_store(&self.dir, name, &self.recorded);
        is_old.then_some(first)
    }
}

/// Sorts backup names by date. A date in the future proves a wrong clock, so such a backup is placed before the latest backups
/// that have a higher sequence number and a date in the past.
fn arrange_by_date(names: BTreeSet<BackupName>, now: Timestamp) -> Vec<BackupName> {
    let (mut arranged, future): (Vec<_>, Vec<_>) = names.into_iter().partition(|name| name.at <= now);

    let mut newest = Vec::new();
    for name in future {
        if arranged.last().is_some_and(|last| last.sequence > name.sequence) {
            let predecessor = arranged.iter().rposition(|other| other.sequence <= name.sequence);
            arranged.insert(predecessor.map_or(0, |place| place + 1), name);
        } else {
            newest.push(name);
        }
    }

    arranged.extend(newest);
    arranged
}

#[cfg(test)]
mod tests {
    use super::*;

    type SecondAndSequence = (u64, u64);

    /// Orders these backups with the clock at second 100, and returns their sequence numbers, the oldest first.
    fn arrange(recorded: &[SecondAndSequence], unrecorded: &[SecondAndSequence]) -> Vec<u64> {
        let name = |&(second, sequence): &SecondAndSequence| BackupName {
            at: Timestamp::from_secs(second),
            sequence,
        };
        let dir = tempfile::tempdir().unwrap();
        let mut order = BackupOrder::unrecorded(dir.path(), Timestamp::from_secs(100));
        order.recorded = recorded.iter().map(name).collect();

        let arranged = order.order_oldest_first(unrecorded.iter().map(name).collect());
        arranged.iter().map(|name| name.sequence).collect()
    }

    #[test]
    fn without_a_record_the_sequence_decides_only_against_a_date_in_the_future() {
        assert_eq!(arrange(&[], &[(10, 5), (20, 7)]), [5, 7]);
        // The clock was ahead: first for an earlier backup, then for the last backup.
        assert_eq!(arrange(&[], &[(5, 3), (10, 7), (900, 5)]), [3, 5, 7]);
        assert_eq!(arrange(&[], &[(10, 5), (900, 7)]), [5, 7]);
        // The store was restored to sequence number 5 before the third backup.
        assert_eq!(arrange(&[], &[(10, 5), (20, 9), (30, 6)]), [5, 9, 6]);
        // The clock of this machine is behind, so a date in the future proves nothing.
        assert_eq!(arrange(&[], &[(200, 7), (900, 5)]), [7, 5]);
    }

    #[test]
    fn an_unrecorded_backup_is_the_newest_unless_date_and_sequence_are_both_older() {
        let recorded = [(50, 5), (900, 9), (20, 6)];
        assert_eq!(arrange(&recorded, &[]), [5, 9, 6]);
        assert_eq!(arrange(&recorded, &[(1, 10)]), [5, 9, 6, 10]);
        assert_eq!(arrange(&recorded, &[(30, 7)]), [5, 9, 6, 7]);
        assert_eq!(arrange(&recorded, &[(30, 2), (40, 3)]), [2, 3, 5, 9, 6]);
        assert_eq!(arrange(&[(50, 9)], &[(60, 4)]), [9, 4]);
    }

    #[test]
    fn the_first_layout_is_read_and_damage_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let backup = Manifest {
            at: Timestamp::from_millis(7),
            sequence: 9,
            ..Manifest::default()
        };
        // The version, the number of names, and the date and sequence of the only name.
        let mut bytes = vec![1, 1, 7, 9];
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        let read = |bytes: &[u8]| {
            fs::write(dir.path().join("order"), bytes).unwrap();
            let order = BackupOrder::read(dir.path(), END_OF_TIME).unwrap();
            (order.is_recorded(&backup), order.damaged_file().is_some())
        };

        assert_eq!(read(&bytes), (true, false));
        assert_eq!(read(&bytes[..7]), (false, true));
    }
}
