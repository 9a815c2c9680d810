//! Directories with backups of format 1.
//!
//! These backups are never converted: each is read when it is restored. Before the first new backup goes into their directory,
//! they move to its folder `format-1`, where the current version neither reads nor deletes them.

use std::{
    fs,
    path::{Path, PathBuf},
};

use message::time::Timestamp;
use store::{
    backup::{BackupError, BackupOrder, BackupProgress, Manifest, Verified},
    options::Options,
    store::Store,
    verify::verify,
};

use crate::{
    files::{Lock, Scratch, create_dir, entries, format_of, io_error, rename, unusable, write_format},
    manifest,
    new_store::NewStore,
};

const TITLE: &str = "angarium backup format ";
const OLD_FORMAT: u32 = 1;
const NEW_FORMAT: u32 = 2;
/// The folder for the old backups in a directory that has new ones.
const MOVED: &str = "format-1";
/// The most findings that a verification returns.
const MAX_FINDINGS: usize = 1000;

/// A directory that has backups of format 1, and perhaps newer ones.
#[derive(Debug)]
pub struct OldBackups {
    dir: PathBuf,
}

impl OldBackups {
    /// Looks for old backups in `dir`. `None` if the directory has no backups of format 1, or cannot be read.
    #[must_use]
    pub fn find(dir: &Path) -> Option<Self> {
        let has_old = |dir: &Path| format_of(dir, TITLE) == Some(OLD_FORMAT);
        (has_old(dir) || has_old(&dir.join(MOVED))).then(|| Self { dir: dir.to_owned() })
    }

    /// Like [`store::backup::list`], with the backups of both formats.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn list(&self) -> Result<(Vec<Manifest>, Vec<PathBuf>), BackupError> {
        self.list_at(Timestamp::from_millis(u64::MAX))
    }

    /// Like [`store::backup::list_at`], with the backups of both formats.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn list_at(&self, now: Timestamp) -> Result<(Vec<Manifest>, Vec<PathBuf>), BackupError> {
        let mut intact = Vec::new();
        let mut damaged = Vec::new();
        for path in entries(&self.folder("manifests"))? {
            if path.extension().is_none_or(|extension| extension != "manifest") {
                continue;
            }
            match manifest::parse(&fs::read(&path).map_err(io_error(&path))?) {
                Some(manifest) => intact.push(manifest),
                None => damaged.push(path),
            }
        }
        BackupOrder::unrecorded(&self.dir, now).sort(&mut intact);

        if self.has_room() {
            let (newer, newer_damaged) = store::backup::list_at(&self.dir, now)?;
            intact.extend(newer);
            damaged.extend(newer_damaged);
        }
        Ok((intact, damaged))
    }

    /// The backup with this name, or the newest one. `None` if it has the current format.
    ///
    /// # Errors
    /// Fails if there is no such backup.
    pub fn choose(&self, name: Option<&str>) -> Result<Option<Manifest>, BackupError> {
        let mut newest_first = self.list()?.0.into_iter().rev();
        let Some(found) = newest_first.find(|backup| name.is_none_or(|name| backup.name() == name)) else {
            let why = format!("there is no intact backup {}", name.unwrap_or_default());
            return Err(unusable(&self.dir, why));
        };
        // `format` is the format of the store that was backed up, not of the backup.
        Ok(matches!(found.format, 1 | 2).then_some(found))
    }

    /// Restores a backup into a new data directory, whose store is converted further when it is opened. Blocks the thread.
    ///
    /// # Errors
    /// Fails if the backup is damaged or the store cannot be written; then there is no data directory.
    pub fn restore(
        &self,
        backup: &Manifest,
        data: &Path,
        watch: &mut dyn FnMut(&BackupProgress),
    ) -> Result<(), BackupError> {
        let scratch = Scratch::beside(data)?;
        let new = scratch.dir.join("new");
        self.write_store(backup, &new, watch)?;
        rename(&new, data)
    }

    /// Restores a backup into the directory `aside`, checks all records and messages, and deletes the copy. Blocks the thread.
    ///
    /// # Errors
    /// Fails if the backup cannot be restored.
    pub fn verify(&self, backup: Manifest, aside: &Path) -> Result<Verified, BackupError> {
        let was_there = aside.exists();
        let verified =
            Scratch::beside(&aside.join("backup")).and_then(|scratch| self.check(backup, &scratch.dir));
        if !was_there {
            // Removing the directory fails if another verification is using it, which is harmless.
            drop(fs::remove_dir(aside));
        }
        verified
    }

    /// Moves the old backups aside, so that the directory can take backups of the current format. After an interruption, the old
    /// backups can be read and this can be repeated.
    ///
    /// # Errors
    /// Fails if the directory is in use or cannot be written.
    pub fn make_room(&self) -> Result<(), BackupError> {
        if self.has_room() {
            return Ok(());
        }
        let _lock = Lock::take(&self.dir)?;
        let moved = self.dir.join(MOVED);
        create_dir(&moved)?;
        write_format(&moved, TITLE, OLD_FORMAT)?;

        for name in ["segments", "manifests"] {
            let folder = self.dir.join(name);
            if folder.exists() && !moved.join(name).exists() {
                rename(&folder, &moved.join(name))?;
            }
            create_dir(&folder)?;
        }
        write_format(&self.dir, TITLE, NEW_FORMAT)
    }

    fn has_room(&self) -> bool {
        format_of(&self.dir, TITLE) != Some(OLD_FORMAT)
    }

    /// Where the old segments or manifests are.
    fn folder(&self, name: &str) -> PathBuf {
        let moved = self.dir.join(MOVED).join(name);
        if moved.exists() {
            moved
        } else {
            self.dir.join(name)
        }
    }

    fn write_store(
        &self,
        backup: &Manifest,
        data: &Path,
        watch: &mut dyn FnMut(&BackupProgress),
    ) -> Result<(), BackupError> {
        let _lock = Lock::take(&self.dir)?;
        let segments = self.folder("segments");
        let mut new = NewStore::open(data)?;
        let mut progress = BackupProgress {
            total: Some(backup.parts.len() as u64),
            ..BackupProgress::default()
        };

        for part in &backup.parts {
            for (key, value) in manifest::read_segment(&segments, part)? {
                new.add(key, value)?;
                progress.records += 1;
            }
            progress.segments += 1;
            progress.octets += part.octets;
            watch(&progress);
        }

        if progress.records != backup.records {
            let why = format!(
                "it has {} records instead of {}",
                progress.records, backup.records
            );
            return Err(unusable(&self.dir, why));
        }
        new.finish(backup.sequence)
    }

    fn check(&self, backup: Manifest, scratch: &Path) -> Result<Verified, BackupError> {
        let data = scratch.join("new");
        self.write_store(&backup, &data, &mut |_| {})?;
        let options = Options {
            reserve_file_octets: 0,
            ..Options::default()
        };
        let (store, report) = Store::open(&data, options)?;

        let mut findings = Vec::new();
        let summary = verify(&store.snapshot(), |finding| {
            if findings.len() < MAX_FINDINGS {
                findings.push(finding);
            }
        });
        store.close()?;
        Ok(Verified {
            manifest: backup,
            summary: summary?,
            uploads: report.swept_uploads,
            findings,
        })
    }
}
