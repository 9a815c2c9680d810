//! Chooses the backup for `restore` and `setup --restore`.
//!
//! A backup directory records the order of its backups, except for backups that earlier versions have made. The dates and the sequence
//! numbers of such backups can disagree for two reasons. If a clock was wrong, the sequence is right. If the store was restored from
//! an older backup, the date is right. Only a date in the future proves a wrong clock, so any other disagreement is reported.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::anyhow;
use legacy::OldBackups;
use message::time::Timestamp;
use operation_schema::{Time, text};
use runtime::clock::Clock;
use serde_json::json;
use store::backup::{self, BackupOrder, Manifest, MissingBackup};

/// The newest backup of a directory.
pub(super) struct NewestBackup<'a> {
    pub(super) backup: &'a Manifest,
    /// A backup that was made before the chosen backup, but has a later date.
    misdated: Option<&'a Manifest>,
    /// A backup with a higher sequence number than the chosen backup. It is the real newest backup if a clock was wrong. `None` if the
    /// order is recorded.
    pub(super) rival: Option<&'a Manifest>,
    /// The path of the file that records the order of the backups, if that file is damaged.
    damaged_order: Option<PathBuf>,
}

impl<'a> NewestBackup<'a> {
    /// Chooses among `backups`, which [`list`] has found in `directory`. `None` if there are no backups.
    pub(super) fn find(directory: &Path, backups: &'a [Manifest]) -> anyhow::Result<Option<Self>> {
        let order = BackupOrder::read(directory, Clock::system().timestamp())?;
        let last_recorded = backups.iter().rposition(|backup| order.is_recorded(backup));
        Ok(Self::among(backups, last_recorded, order.damaged_file()))
    }

    /// Chooses the last of `backups`, and notes the backups that contradict this choice. `last_recorded` is the index of the last
    /// backup whose order is recorded; no backup before that index can be the newest.
    fn among(
        backups: &'a [Manifest],
        last_recorded: Option<usize>,
        damaged_order: Option<PathBuf>,
    ) -> Option<Self> {
        let backup = backups.last()?;
        let latest = backups.iter().max_by_key(|other| other.at);
        let candidates = backups.iter().skip(last_recorded.unwrap_or(0));
        let highest = candidates.max_by_key(|other| other.sequence);

        Some(Self {
            backup,
            misdated: latest.filter(|latest| latest.at > backup.at),
            rival: highest.filter(|highest| highest.sequence > backup.sequence),
            damaged_order,
        })
    }

    /// Explains why a backup other than the chosen backup may seem to be the newest. `None` if the order is clear.
    pub(super) fn describe_order(&self) -> Option<String> {
        let mut remarks = Vec::new();
        if let Some(file) = &self.damaged_order {
            remarks.push(format!(
                "{} is damaged, so the backups were ordered by their dates and sequences",
                file.display()
            ));
        }
        if let Some(misdated) = self.misdated {
            remarks.push(format!(
                "backup {} was passed over: it has a later date ({}), but was made earlier",
                misdated.name(),
                misdated.at
            ));
        }
        if let Some(rival) = self.rival {
            remarks.push(format!(
                "backup {} has the highest sequence, and is the newest if a clock was wrong; {} is the newest if the store \
                 was restored from an older backup in between",
                rival.name(),
                self.backup.name()
            ));
        }
        (!remarks.is_empty()).then(|| remarks.join("; "))
    }
}

/// The intact backups of all formats, the oldest first, and the files of damaged backups. If the directory has no backups, the
/// error names the subdirectories that have some.
pub(super) fn list(directory: &Path) -> anyhow::Result<(Vec<Manifest>, Vec<PathBuf>)> {
    let now = Clock::system().timestamp();
    if let Some(old) = OldBackups::find(directory) {
        return Ok(old.list_at(now)?);
    }

    backup::list_at(directory, now).map_err(|error| {
        let below = subdirectories_with_backups(directory);
        if below.is_empty() {
            return error.into();
        }
        anyhow!(
            "{error}. Name the directory that has them: {}",
            below.join(" or ")
        )
    })
}

/// Looks for signs that a backup newer than `newest` once existed, but is now missing or damaged.
pub(super) fn find_missing(directory: &Path, newest: &Manifest) -> anyhow::Result<Option<MissingBackup>> {
    let Some(old) = OldBackups::find(directory).filter(|_| backup::content_of(directory).is_err()) else {
        return Ok(MissingBackup::find_at(
            directory,
            newest,
            Clock::system().timestamp(),
        )?);
    };

    // Among backups of format 1, only damaged manifests are looked for. The name of a manifest begins with its time.
    let (_, damaged) = old.list()?;
    let names = damaged.iter().filter_map(|file| file.file_stem()?.to_str());
    let newer = names
        .map(str::to_owned)
        .max()
        .filter(|name| *name > newest.name());
    Ok(newer.map(MissingBackup::Newer))
}

/// Says when a backup was taken, and how old it is.
pub(super) fn describe_age(backup: &Manifest, now: Timestamp) -> String {
    let time = text::cell(&json!(Time::from(backup.at)), &json!({"format": "date-time"}));
    if backup.at > now {
        return format!("dated {time}, which is in the future for this machine");
    }
    format!("taken {} ago, at {time}", text::duration(now.since(backup.at)))
}

fn subdirectories_with_backups(directory: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if backup::content_of(&path).is_ok() || OldBackups::find(&path).is_some() {
            found.push(path.display().to_string());
        }
    }

    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sequence numbers of three backups: the chosen one, one with a later date, and one with a higher sequence.
    fn choose(
        seconds_and_sequences: &[(u64, u64)],
        last_recorded: Option<usize>,
    ) -> (u64, Option<u64>, Option<u64>) {
        let mut backups = Vec::new();
        for &(second, sequence) in seconds_and_sequences {
            backups.push(Manifest {
                at: Timestamp::EPOCH + std::time::Duration::from_secs(second),
                sequence,
                ..Manifest::default()
            });
        }

        let newest = NewestBackup::among(&backups, last_recorded, None).unwrap();
        let sequence = |backup: &Manifest| backup.sequence;
        (
            newest.backup.sequence,
            newest.misdated.map(sequence),
            newest.rival.map(sequence),
        )
    }

    #[test]
    fn the_age_is_told_unless_the_date_is_in_the_future() {
        let backup = Manifest {
            at: Timestamp::from_secs(3600),
            ..Manifest::default()
        };

        let later = describe_age(&backup, Timestamp::from_secs(77 * 3600));
        assert_eq!(later, "taken 3d04h ago, at 1970-01-01 01:00:00Z");
        assert!(describe_age(&backup, Timestamp::EPOCH).contains("in the future"));
    }

    #[test]
    fn only_an_unrecorded_backup_can_have_a_rival() {
        assert_eq!(choose(&[(10, 5), (20, 7)], None), (7, None, None));
        assert_eq!(choose(&[(10, 7), (20, 7)], None), (7, None, None));
        // The clock was ahead for the earlier backup.
        assert_eq!(choose(&[(900, 5), (10, 7)], None), (7, Some(5), None));

        // The store was restored from the backup with sequence 5 before the last backup was taken.
        let restored = [(10, 5), (20, 9), (30, 6)];
        assert_eq!(choose(&restored, None), (6, None, Some(9)));
        assert_eq!(choose(&restored, Some(1)), (6, None, Some(9)));
        assert_eq!(choose(&restored, Some(2)), (6, None, None));
    }
}
