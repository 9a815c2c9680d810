//! Finds the traces of a backup whose manifest is missing or damaged, as in a copy that was interrupted.

use std::{collections::BTreeSet, fmt, path::Path};

use message::time::Timestamp;

use super::{BackupError, BackupName, BackupOrder, END_OF_TIME, Manifest, list, list_directory};

/// The folders in which each backup may have a file or folder with its name.
const PER_BACKUP_FOLDERS: [&str; 3] = ["manifests", "configuration", "keys"];

/// A sign that a backup is missing from a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MissingBackup {
    /// A newer backup with this name has files, but no intact manifest.
    Newer(String),
    /// The number of segment files that belong to no backup. This is only a hint that a backup is missing: a backup that was
    /// stopped, however long ago, leaves such files too.
    Segments(usize),
}

impl MissingBackup {
    /// Looks for traces of a backup that is newer than `newest`. Blocks.
    ///
    /// # Errors
    /// Fails if a folder of the backups cannot be read.
    pub fn find(dir: &Path, newest: &Manifest) -> Result<Option<Self>, BackupError> {
        Self::find_at(dir, newest, END_OF_TIME)
    }

    /// Looks in `dir` for traces of a later backup than `newest` whose manifest is missing or damaged. The backups are ordered as
    /// [`list_at`](super::list_at) orders them at the time `now`.
    ///
    /// # Errors
    /// Fails if a folder of the backups cannot be read.
    pub fn find_at(dir: &Path, newest: &Manifest, now: Timestamp) -> Result<Option<Self>, BackupError> {
        let (intact, damaged) = list(dir)?;

        let mut names = names_with_files(dir)?;
        names.insert(BackupName::of(newest));
        let places = BackupOrder::read(dir, now)?.creation_positions(names.clone());
        for backup in &intact {
            names.remove(&BackupName::of(backup));
        }
        if let Some(name) = names.iter().max_by_key(|name| places.get(name))
            && places.get(name) > places.get(&BackupName::of(newest))
        {
            return Ok(Some(Self::Newer(name.to_string())));
        }

        // If an older backup's manifest is damaged, segment files that no intact manifest lists are no sign of a missing backup:
        // they may belong to the damaged backup.
        if !damaged.is_empty() {
            return Ok(None);
        }

        let mut unused = BTreeSet::new();
        for folder in file_names(&dir.join("segments"))? {
            unused.extend(file_names(&dir.join("segments").join(folder))?);
        }
        for part in intact.iter().flat_map(|backup| &backup.parts) {
            unused.remove(&part.name);
        }
        if unused.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self::Segments(unused.len())))
    }
}

impl fmt::Display for MissingBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Newer(name) => write!(
                f,
                "the newer backup {name} is damaged, or was not copied completely"
            ),
            Self::Segments(count) => write!(
                f,
                "a newer backup may be missing, because a backup or its copy was interrupted (segments of no backup: {count})"
            ),
        }
    }
}

/// The names of all backups for which the directory has a manifest, a configuration or keys, whether intact or not.
pub(super) fn names_with_files(dir: &Path) -> Result<BTreeSet<BackupName>, BackupError> {
    let mut names = BTreeSet::new();
    for folder in PER_BACKUP_FOLDERS {
        let files = file_names(&dir.join(folder))?;
        names.extend(
            files
                .iter()
                .filter_map(|file| BackupName::parse_from_file_name(file)),
        );
    }
    Ok(names)
}

/// The file names in a folder; an empty list if there is no such folder.
fn file_names(folder: &Path) -> Result<Vec<String>, BackupError> {
    if !folder.is_dir() {
        return Ok(Vec::new());
    }

    let paths = list_directory(folder)?;
    let names = paths.iter().filter_map(|path| path.file_name()?.to_str());
    Ok(names.map(str::to_owned).collect())
}
