//! Restores backups into a data directory, and verifies backups.

use std::{
    fs,
    io::ErrorKind,
    ops::ControlFlow,
    path::{Path, PathBuf},
};

use super::{
    BackupConfiguration, BackupContent, BackupDir, BackupError, BackupProgress, Manifest, content_of,
    find_intact_backup, keys,
    objects::{ObjectRestorer, RestoreBucket},
    require_intact_order, segment,
};
use crate::{
    apply::{MAX_WRITE_OCTETS, write_size_bytes},
    blob::MasterKeySource,
    disk::{self, Lock},
    engine::{Engine, Group, StoreError, Write, fjall::FjallEngine, sequence},
    format::{ENCRYPTED_FORMAT, FORMAT, FORMAT_3, SEALED_FORMAT, current_equivalent_format},
    key::{
        Key,
        encryption::{mark, sealed_marker_key},
    },
    layout::{Layout, OpenError},
    mark::Mark,
    options::Options,
    store::Store,
    verify::{CheckSummary, Finding, verify},
};

/// The result of restoring a backup.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The manifest of the backup that was restored.
    pub manifest: Manifest,
    /// How many records, segments and bytes were read.
    pub progress: BackupProgress,
}

/// The result of verifying a backup.
#[derive(Clone, Debug)]
pub struct Verified {
    /// The manifest of the backup that was verified.
    pub manifest: Manifest,
    /// How many records and messages were checked, and how many problems were found.
    pub summary: CheckSummary,
    /// The number of messages that were still being received when the backup was taken, and are therefore not in the backup.
    pub uploads: u64,
    /// The problems that the consistency check has found in the backup, at most `MAX_FINDINGS`. The store already had these
    /// problems when the backup was taken.
    pub findings: Vec<Finding>,
}

/// The most problems that the verification of a backup lists in its result.
pub(super) const MAX_FINDINGS: usize = 1000;

pub(super) const CACHE_OCTETS: u64 = 32 << 20;

pub(super) const NOT_EMPTY: &str = "not empty: a store is only written into a new directory";

/// Restores the named backup, or else the newest backup, into a new data directory. For a store that will serve mail clients,
/// call this function through [`install`](super::install). Blocks.
///
/// # Errors
/// After any error there is no data directory, and the restore can be started again.
pub fn restore(
    dir: &Path,
    name: Option<&str>,
    data: &Path,
    watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Restored, BackupError> {
    restore_with_bucket(dir, name, data, None, watch)
}

/// Restores like [`restore`], but uploads message data that was in an S3 bucket to `bucket`, instead of writing it to the disk.
pub fn restore_with_bucket(
    dir: &Path,
    name: Option<&str>,
    data: &Path,
    bucket: Option<RestoreBucket<'_>>,
    mut watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Restored, BackupError> {
    restore_wanted(dir, name, data, bucket, &|_| true, &mut watch)
}

/// Restores only the records for which `is_wanted` is true, so that one account can be read without space for the whole store.
/// The resulting store is not consistent.
pub fn restore_part(
    dir: &Path,
    name: Option<&str>,
    data: &Path,
    is_wanted: &dyn Fn(&Key) -> bool,
    watch: &mut dyn FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Restored, BackupError> {
    if content_of(dir)? == BackupContent::RecordsOnly {
        let reason = "these backups have only records, and can only be restored as a whole";
        return Err(BackupError::unusable(dir, reason));
    }
    restore_wanted(dir, name, data, None, is_wanted, watch).inspect_err(|_| drop(remove_unfinished(data)))
}

fn restore_wanted(
    dir: &Path,
    name: Option<&str>,
    data: &Path,
    bucket: Option<RestoreBucket<'_>>,
    is_wanted: &dyn Fn(&Key) -> bool,
    watch: &mut dyn FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Restored, BackupError> {
    let backups = BackupDir::open_to_read(dir)?;
    let manifest = find_intact_backup(dir, name)?;
    if manifest.format != FORMAT_3 && current_equivalent_format(manifest.format).is_none() {
        return Err(BackupError::Open(OpenError::Format {
            path: dir.to_owned(),
            found: manifest.format,
            known: FORMAT,
        }));
    }

    let mut store = NewStore::begin(data)?;
    let progress = read_records(
        (dir, &backups),
        &manifest,
        bucket,
        is_wanted,
        &mut |write| store.write(write),
        watch,
    )?;
    // Keep the backup's format number: a store of an old format is converted when it is opened.
    store.finish(manifest.sequence, manifest.format)?;
    Ok(Restored { manifest, progress })
}

/// Reads a backup, and passes each record for the new store to `write`. The caller must write the sequence number itself.
pub(super) fn read_records(
    (dir, backups): (&Path, &BackupDir),
    manifest: &Manifest,
    bucket: Option<RestoreBucket<'_>>,
    is_wanted: &dyn Fn(&Key) -> bool,
    write: &mut dyn FnMut(Write) -> Result<(), StoreError>,
    watch: &mut dyn FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<BackupProgress, BackupError> {
    let mut objects = ObjectRestorer::new(bucket);
    let mark_key = mark();
    let mut found_mark = None;
    let mut progress = BackupProgress {
        total: Some(manifest.parts.len() as u64),
        ..BackupProgress::default()
    };

    for part in &manifest.parts {
        segment::read(&backups.segment_path(&part.name), part, |record| {
            progress.records += 1;
            if record.0 == mark_key {
                found_mark.clone_from(&record.1);
            }
            if !is_wanted(&record.0) {
                return Ok(());
            }
            if backups.content == BackupContent::RecordsOnly {
                return Ok(write(record)?);
            }
            Ok(objects.convert(record)?.into_iter().try_for_each(&mut *write)?)
        })?;
        objects.upload()?;
        progress.segments += 1;
        progress.octets += part.octets;
        if watch(&progress).is_break() {
            return Err(BackupError::Stopped);
        }
    }

    if progress.records != manifest.records {
        let reason = format!(
            "it has {} records instead of {}",
            progress.records, manifest.records
        );
        return Err(BackupError::unusable(dir, reason));
    }

    // The backup's segment files contain no encryption keys, so add the keys that were saved in a separate file beside the
    // backup.
    if matches!(
        current_equivalent_format(manifest.format),
        Some(ENCRYPTED_FORMAT | SEALED_FORMAT)
    ) {
        for (key, value) in keys::read_keys_for_restore(dir, manifest, found_mark.as_ref())? {
            write((key, Some(value)))?;
        }
    }
    if let Some(usage) = objects.bucket_usage_write()? {
        write(usage)?;
    }
    Ok(progress)
}

/// Restores a backup into a temporary directory, checks all records and messages, and deletes the directory.
/// Encrypted messages are decrypted with `master_key` and the saved keys. Blocks.
///
/// # Errors
/// Fails if the backup cannot be restored or decrypted, or its saved configuration or the file `order` is damaged.
pub fn verify_backup(
    dir: &Path,
    name: Option<&str>,
    aside: &Path,
    master_key: Option<MasterKeySource>,
    watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Verified, BackupError> {
    let restored = restore(dir, name, aside, watch).inspect_err(|_| drop(remove_unfinished(aside)))?;
    // Delete the temporary directory only after a successful restore. A restore needs an empty directory, so its success proves
    // that no files of the user are deleted.
    let verified = check_restored(aside, restored.manifest, master_key);
    fs::remove_dir_all(aside).map_err(BackupError::io(aside))?;

    let verified = verified?;
    BackupConfiguration::read(dir, &verified.manifest)?;
    require_intact_order(dir)?;
    Ok(verified)
}

fn check_restored(
    data: &Path,
    manifest: Manifest,
    master_key: Option<MasterKeySource>,
) -> Result<Verified, BackupError> {
    let options = Options {
        cache_octets: CACHE_OCTETS,
        reserve_file_octets: 0,
        ..Options::default()
    };
    let (store, report) = Store::open(data, options)?;
    if let Some(source) = master_key {
        store.set_master_key(source);
    }
    store
        .check_master_key()
        .map_err(|error| BackupError::Unproven(error.into()))?;

    let mut findings = Vec::new();
    let summary = verify(&store.snapshot(), |finding| {
        if findings.len() < MAX_FINDINGS {
            findings.push(finding);
        }
    })?;
    store.close()?;
    Ok(Verified {
        manifest,
        summary,
        uploads: report.swept_uploads,
        findings,
    })
}

/// A store that is written beside its data directory, and renamed when it is complete and durable.
pub(crate) struct NewStore {
    data: PathBuf,
    layout: Layout,
    lock: Lock,
    engine: FjallEngine,
    writes: Vec<Write>,
    octets: usize,
}

/// The temporary directory, beside the data directory `data`, in which a new store is written.
pub(super) fn temporary_directory_beside(data: &Path) -> Layout {
    // Drop a trailing slash, or the temporary directory would be inside the data directory.
    let mut name = data.components().as_path().as_os_str().to_owned();
    name.push(".unfinished");
    Layout::of(Path::new(&name))
}

/// Creates and locks the temporary directory for a new store. Fails unless the data directory is empty or missing.
pub(super) fn create_unfinished(data: &Path) -> Result<(Layout, Lock), BackupError> {
    require_empty(data)?;
    remove_unfinished(data)?;

    let layout = temporary_directory_beside(data);
    require_empty(&layout.dir)?;
    disk::create_dir_all(&layout.dir, 0o700).map_err(BackupError::io(&layout.dir))?;
    let lock = layout.lock()?;
    Ok((layout, lock))
}

/// Deletes the temporary directory that an interrupted run has left. Fails if another process is still writing to it.
pub(super) fn remove_unfinished(data: &Path) -> Result<(), BackupError> {
    let layout = temporary_directory_beside(data);
    if layout.lock.is_file() {
        drop(layout.lock()?);
        fs::remove_dir_all(&layout.dir).map_err(BackupError::io(&layout.dir))?;
    }
    Ok(())
}

impl NewStore {
    /// Begins a store for a data directory that does not exist or is empty. The leftovers of an interrupted run are deleted.
    pub(crate) fn begin(data: &Path) -> Result<Self, BackupError> {
        let (layout, lock) = create_unfinished(data)?;
        let engine = FjallEngine::open(&layout.store, CACHE_OCTETS);
        let engine = engine.map_err(|error| BackupError::unusable(&layout.store, error.to_string()))?;
        Ok(Self {
            data: data.to_owned(),
            layout,
            lock,
            engine,
            writes: Vec::new(),
            octets: 0,
        })
    }

    pub(crate) fn write(&mut self, write: Write) -> Result<(), StoreError> {
        self.octets += write_size_bytes((&write.0, &write.1));
        self.writes.push(write);
        if self.octets >= MAX_WRITE_OCTETS / 2 {
            self.engine()?;
        }
        Ok(())
    }

    /// The temporary directory that holds the store until it is finished.
    pub(crate) fn dir(&self) -> &Path {
        &self.layout.dir
    }

    /// Writes all buffered records, and returns the engine.
    pub(crate) fn engine(&mut self) -> Result<&FjallEngine, StoreError> {
        self.octets = 0;
        let writes = std::mem::take(&mut self.writes);
        self.engine.write(Group::new(writes, false))?;
        Ok(&self.engine)
    }

    /// Makes the store durable, and renames its temporary directory to the data directory.
    pub(crate) fn finish(mut self, sequence: u64, format: u32) -> Result<(), BackupError> {
        self.writes.push(sequence::build_write(sequence));
        // One sync at the end makes all writes durable, because the engine syncs each journal file before it begins the next one.
        self.engine.write(Group::new(self.writes, true))?;
        let is_sealed = self.engine.get(&sealed_marker_key())?.is_some();
        drop(self.engine);

        let Layout { dir, mark, .. } = &self.layout;
        let marked = Mark::open(mark).and_then(|(mut mark, _)| mark.reset(sequence));
        marked.map_err(BackupError::io(mark))?;
        self.layout
            .write_format(if is_sealed { SEALED_FORMAT } else { format })?;
        drop(self.lock);

        let renamed = fs::rename(dir, &self.data);
        let renamed = renamed.and_then(|()| self.data.parent().map_or(Ok(()), disk::sync_dir));
        renamed.map_err(BackupError::io(&self.data))
    }
}

pub(super) fn require_empty(dir: &Path) -> Result<(), BackupError> {
    let is_empty = match fs::read_dir(dir) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == ErrorKind::NotFound,
    };
    if !is_empty {
        return Err(BackupError::unusable(dir, NOT_EMPTY));
    }
    Ok(())
}
