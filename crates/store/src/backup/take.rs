//! Takes a backup: splits the records of a snapshot into segments, writes the new segments, and then the manifest.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use message::{
    id::{BlobId, TenantId},
    time::Timestamp,
};

use super::{
    BackupConfiguration, BackupContent, BackupDir, BackupError, BackupOrder, BackupProgress, Manifest, Part,
    keys, objects,
    segment::{self, SegmentWriter},
};
use crate::{
    blob::{Bucket, OBJECTS_AT_ONCE},
    disk,
    engine::{StoreError, sequence},
    format::{ENCRYPTED_FORMAT, FORMAT, SEALED_FORMAT},
    key::{
        Key, KeyRange, Keyspace,
        blob::{BLOBS, CHUNKS},
        bucket::OBJECTS,
        directory::MAINTENANCE_JOBS,
        encryption::{WRAPPED_KEYS, all_encrypted_marker_key},
        tenant::ONLY,
        tenant_of,
    },
    record::{self, blob::BlobRow},
    store::Store,
    view::View,
};

/// The result of taking a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Taken {
    /// The manifest of the new backup.
    pub manifest: Manifest,
    /// How many records were saved, and how many segments were written or reused.
    pub progress: BackupProgress,
    /// For an encrypted store, the path of the file in which the encryption keys were saved. A test has shown that these keys
    /// decrypt the backup.
    pub keys: Option<PathBuf>,
}

/// The time at which a backup begins, with bounds for the case that the system clock may be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupTime {
    /// The time that the system clock shows. It becomes the date of the backup.
    pub shown: Timestamp,
    /// The earliest possible true time, if the system clock is wrong. Saved encryption keys are deleted only if they have expired
    /// even at this time.
    pub earliest: Timestamp,
    /// The latest possible true time, if the system clock is wrong. The age of the encryption keys that the backup saves is
    /// counted from this time.
    pub latest: Timestamp,
}

impl From<Timestamp> for BackupTime {
    /// Makes a `BackupTime` from a clock that is trusted: the earliest and the latest possible time both equal `at`.
    fn from(at: Timestamp) -> Self {
        Self {
            shown: at,
            earliest: at,
            latest: at,
        }
    }
}

/// The average number of records in one segment file of a backup, for records other than message data.
const AVERAGE_RECORDS_PER_SEGMENT: u32 = 4096;
/// The average number of chunks in a backup's segment file that holds message data.
const AVERAGE_CHUNKS_PER_SEGMENT: u32 = 256;
/// The average number of S3 objects in one segment file of a backup. The number is small because, when one object is deleted, the
/// next backup downloads all other objects of that segment again.
const AVERAGE_OBJECTS_PER_SEGMENT: u32 = 32;
/// The maximum number of records in one segment of a backup.
const MAX_SEGMENT_RECORDS: usize = 8192;
/// The most bytes of values that are held in memory for one segment.
const MAX_BUFFERED_VALUE_BYTES: usize = 4 << 20;

/// How many records are fetched from a remote engine in one round trip.
const KEYS_PER_ROUND_TRIP: usize = 256;

impl Store {
    /// Takes a backup of everything that is committed at this moment; see [`take`].
    pub fn backup(
        &self,
        dir: &Path,
        at: Timestamp,
        watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
    ) -> Result<Taken, BackupError> {
        take(&self.snapshot(), self.bucket(), dir, at, watch)
    }

    /// Takes a backup as [`Self::backup`] does, and saves the configuration of the server with the backup.
    pub fn backup_with(
        &self,
        configuration: Option<&BackupConfiguration>,
        dir: &Path,
        at: Timestamp,
        watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
    ) -> Result<Taken, BackupError> {
        self.backup_at(configuration, dir, at.into(), watch)
    }

    /// Takes a backup as [`Self::backup_with`] does, at a time that comes from a clock which may be wrong.
    pub fn backup_at(
        &self,
        configuration: Option<&BackupConfiguration>,
        dir: &Path,
        time: BackupTime,
        watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
    ) -> Result<Taken, BackupError> {
        take_with_configuration(configuration, &self.snapshot(), self.bucket(), dir, time, watch)
    }
}

/// Takes a backup of a view into a directory, which is created if it is missing. Blocks; `watch` is called
/// often and may stop the backup.
///
/// # Errors
/// After any error, earlier backups are still intact.
pub fn take(
    view: &View,
    bucket: Option<&dyn Bucket>,
    dir: &Path,
    at: Timestamp,
    watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Taken, BackupError> {
    take_with_configuration(None, view, bucket, dir, at.into(), watch)
}

fn take_with_configuration(
    configuration: Option<&BackupConfiguration>,
    view: &View,
    bucket: Option<&dyn Bucket>,
    dir: &Path,
    time: BackupTime,
    watch: impl FnMut(&BackupProgress) -> ControlFlow<()>,
) -> Result<Taken, BackupError> {
    let is_encrypted = view.is_encrypted()?;
    let format = if view.is_sealed()? {
        SEALED_FORMAT
    } else if is_encrypted {
        ENCRYPTED_FORMAT
    } else {
        FORMAT
    };
    let manifest = Manifest {
        format,
        sequence: sequence::decode(view.get(&sequence::key())?)?,
        at: time.shown,
        ..Manifest::default()
    };
    let mut backup = BackupInProgress {
        target: BackupDir::create(dir, BackupContent::Everything)?,
        view,
        bucket,
        watch,
        manifest,
        progress: BackupProgress::default(),
        segment: Vec::new(),
        octets: 0,
        newest_blobs: is_encrypted.then(BTreeMap::new),
    };

    // Write the records of each keyspace into segment files. The keyspace `Meta` is left out: its sequence number is saved in the
    // backup's manifest instead.
    for space in Keyspace::with_tables() {
        backup.add_keyspace(space)?;
    }
    backup.end_segment()?;

    backup.manifest.records = backup.progress.records;
    let octets =
        record::encode(&backup.manifest).map_err(|error| BackupError::unusable(dir, error.to_string()))?;
    backup.target.require_space(octets.len() as u64)?;

    // A backup counts as existing once its manifest is written, so all other files of the backup are written before the manifest.
    BackupOrder::read(dir, time.latest)?.record_newest(&backup.manifest)?;
    if let Some(configuration) = configuration {
        configuration.save(dir, &backup.manifest)?;
    }

    let saved = is_encrypted.then(|| keys::save_key_file(view, dir, &backup.manifest, time.latest));
    let saved = saved.transpose()?;
    let path = backup.target.manifest_path(&backup.manifest.name());
    disk::write_file(&path, 0o600, &octets).map_err(BackupError::io(&path))?;

    // Delete the expired encryption keys of older backups only after a test has shown that the newly saved keys work.
    if let Some((path, samples)) = saved.as_ref().zip(backup.newest_blobs) {
        let proven = keys::test_saved_keys(view, bucket, path, &samples)?;
        keys::delete_expired_keys(dir, &proven, time)?;
    }
    Ok(Taken {
        keys: saved,
        manifest: backup.manifest,
        progress: backup.progress,
    })
}

struct BackupInProgress<'b, W> {
    target: BackupDir,
    view: &'b View,
    bucket: Option<&'b dyn Bucket>,
    watch: W,
    manifest: Manifest,
    progress: BackupProgress,
    /// The records collected for the next segment file. Message chunks and S3 objects have no value here: their data is read only
    /// if no earlier backup has written the same segment.
    segment: Vec<(Key, Option<Bytes>)>,
    /// The total size in bytes of the values that were collected for the next segment file.
    octets: usize,
    /// For an encrypted store, the newest non-empty blob (message data) of each tenant. These blobs are decrypted to test the
    /// encryption keys that are saved with the backup.
    newest_blobs: Option<BTreeMap<TenantId, BlobId>>,
}

impl<W: FnMut(&BackupProgress) -> ControlFlow<()>> BackupInProgress<'_, W> {
    fn add_keyspace(&mut self, space: Keyspace) -> Result<(), BackupError> {
        let mut rest = self.view.keys(KeyRange::all(space));
        loop {
            let keys: Vec<_> = rest
                .by_ref()
                .take(KEYS_PER_ROUND_TRIP)
                .collect::<Result<_, _>>()?;
            if keys.is_empty() {
                return Ok(());
            }

            self.view
                .preload(keys.iter().filter(|key| !CHUNKS.has(key)).cloned());
            keys.into_iter().try_for_each(|key| self.add_record(key))?;
        }
    }

    /// Adds a record to the current segment. Ends the segment if the hash of the record's key marks a segment border, or if the
    /// segment is full.
    fn add_record(&mut self, key: Key) -> Result<(), BackupError> {
        let has_objects = self.target.content == BackupContent::Everything;

        // Three kinds of records are left out of the backup: maintenance jobs, because a restored store must not continue the job
        // that takes this backup; the bookkeeping for the S3 bucket, which a restored store builds anew; and encryption keys,
        // which are saved in a separate file.
        if MAINTENANCE_JOBS.has(&key)
            || (has_objects && objects::is_bucket_state_record(&key))
            || WRAPPED_KEYS.has(&key)
        {
            return Ok(());
        }
        self.progress.records += 1;
        // Never mix S3 objects and other records in one segment file. Otherwise a change of another record would make the next
        // backup download the objects again.
        if self
            .segment
            .last()
            .is_some_and(|(last, _)| OBJECTS.has(last) != OBJECTS.has(&key))
        {
            self.end_segment()?;
        }

        let (average_length, value) = match &key {
            key if CHUNKS.has(key) => (AVERAGE_CHUNKS_PER_SEGMENT, None),
            key if has_objects && OBJECTS.has(key) => (AVERAGE_OBJECTS_PER_SEGMENT, None),
            key => (AVERAGE_RECORDS_PER_SEGMENT, Some(self.read_stored_value(key)?)),
        };

        if let Some(newest) = self.newest_blobs.as_mut().filter(|_| BLOBS.has(&key))
            && let Some(Ok((tenant, id, BlobRow { octets: 1.., .. }))) =
                self.view.get(&key)?.map(|value| BLOBS.decode(&key.bytes, &value))
        {
            newest.insert(tenant, id);
        }

        // A hash of the record's key decides whether the segment file ends here. So the borders between segments stay the same
        // from one backup to the next, and unchanged segments can be reused.
        let is_border = crc32fast::hash(&key.bytes).is_multiple_of(average_length);
        self.octets += value.as_ref().map_or(0, Bytes::len);
        self.segment.push((key, value));
        if is_border || self.octets >= MAX_BUFFERED_VALUE_BYTES || self.segment.len() == MAX_SEGMENT_RECORDS {
            return self.end_segment();
        }
        Ok(())
    }

    fn end_segment(&mut self) -> Result<(), BackupError> {
        self.octets = 0;
        let records = std::mem::take(&mut self.segment);
        if records.is_empty() {
            return Ok(());
        }

        // The segment's name is a hash of its keys and values. Chunks and objects are hashed by key only, without reading them:
        // their data changes only when it is encrypted, which `hash_encryption` covers.
        let mut hasher = blake3::Hasher::new();
        if self.manifest.format == SEALED_FORMAT {
            self.hash_encryption(&records, &mut hasher)?;
        }
        for (key, value) in &records {
            for octets in [key.bytes.as_slice(), value.as_deref().unwrap_or_default()] {
                hasher.update(&(octets.len() as u64).to_be_bytes()).update(octets);
            }
        }

        let name = hasher.finalize().to_hex().to_string();
        let path = self.target.segment_path(&name);
        let part = match segment::read_size_and_checksum(&path, &name).map_err(BackupError::io(&path))? {
            Some(part) => {
                self.progress.known += 1;
                part
            }
            None => self.write_segment(&path, name, records)?,
        };
        self.manifest.parts.push(part);
        self.report_progress()
    }

    /// Adds the tenant's encryption key, and the marker that all data is encrypted, to the hash that names a segment file. So a
    /// backup reuses no old segment whose chunks were encrypted with another key, or were still in plain text.
    fn hash_encryption(
        &self,
        records: &[(Key, Option<Bytes>)],
        hasher: &mut blake3::Hasher,
    ) -> Result<(), BackupError> {
        let unread = records.iter().filter(|(_, value)| value.is_none());
        let mut tenants: Vec<_> = unread.filter_map(|(key, _)| tenant_of(&key.bytes)).collect();
        tenants.dedup();

        for tenant in tenants {
            hasher.update(&self.read_stored_value(&WRAPPED_KEYS.named(tenant, ONLY))?);
            hasher.update(&self.read_stored_value(&all_encrypted_marker_key())?);
        }
        Ok(())
    }

    fn write_segment(
        &mut self,
        path: &Path,
        name: String,
        mut records: Vec<(Key, Option<Bytes>)>,
    ) -> Result<Part, BackupError> {
        let mut writer = SegmentWriter::create(path).map_err(BackupError::io(path))?;
        for records in records.chunks_mut(OBJECTS_AT_ONCE) {
            objects::download(self.view, self.bucket, records)?;
            let unread = records.iter().filter(|(_, value)| value.is_none());
            let unread = unread.map(|(key, _)| key.clone());
            self.view.preload(unread.clone());
            self.view.prefetch(unread);

            let values = records
                .iter_mut()
                .map(|(key, value)| value.take().map_or_else(|| self.read_stored_value(key), Ok));
            let values: Vec<_> = values.collect::<Result<_, _>>()?;
            self.target
                .require_space(values.iter().map(|value| value.len() as u64).sum())?;
            self.report_progress()?;
            for ((key, _), value) in records.iter().zip(values) {
                writer.push(key, &value).map_err(BackupError::io(path))?;
            }
        }
        let part = writer.finish(name).map_err(BackupError::io(path))?;
        self.progress.segments += 1;
        self.progress.octets += part.octets;
        Ok(part)
    }

    /// Reads the value of a key in its stored form. The error for a damaged value tells the administrator what to do.
    fn read_stored_value(&self, key: &Key) -> Result<Bytes, BackupError> {
        let value = self.view.stored(key).map_err(|error| match error {
            StoreError::Unreadable(why) => StoreError::Unreadable(format!(
                "{key} ({why}); earlier backups are intact. `check store` shows what is damaged, `salvage` copies the rest \
                 into a new store"
            )),
            other => other,
        });
        Ok(value?.unwrap_or_default())
    }

    fn report_progress(&mut self) -> Result<(), BackupError> {
        match (self.watch)(&self.progress) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(BackupError::Stopped),
        }
    }
}
