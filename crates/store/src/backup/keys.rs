//! The encryption keys of a store, saved beside its backups.
//!
//! Segments contain no keys. Each backup saves all keys, still wrapped, in `keys/<name of the backup>`, and deletes the key
//! files that are older than [`KEY_FILE_RETENTION`]. So the key of an erased tenant is gone after that time, even for older backups.
//!
//! The key files are in the directory of the backups, so that a plain copy of that directory can be restored.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use message::{
    id::{BlobId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{BackupError, BackupName, BackupOrder, BackupTime, END_OF_TIME, Manifest, list_directory};
use crate::{
    blob::{BlobError, Bucket, Keyring, key_records, keyring::KeyRecords, locate},
    disk,
    engine::StoreError,
    key::{
        Key, SYSTEM_TENANT,
        encryption::{MASTER, RECOVERY, WRAPPED_KEYS, mark},
    },
    record::{self, Record},
    view::View,
};

/// How long a backup directory keeps the files with the encryption keys that each backup saves.
const KEY_FILE_RETENTION: Duration = Duration::from_hours(7 * 24);

#[derive(Serialize, Deserialize)]
pub(super) struct SavedKeys {
    /// The time from which the age of this file of saved encryption keys is counted, to decide when the file expires.
    at: Timestamp,
    /// The encoded record that says when the store's encryption was turned on. This record tells which store the saved keys
    /// belong to: a store whose encryption was turned on at another time has other keys.
    mark: Option<Bytes>,
    records: BTreeMap<Key, Bytes>,
}

impl Record for SavedKeys {
    const NAME: &'static str = "saved keys";
}

/// An undamaged file of saved encryption keys, in the folder `keys` of a backup directory.
struct KeyFile {
    path: PathBuf,
    /// The name of the backup that saved the file.
    backup: BackupName,
    keys: SavedKeys,
}

/// Saves the store's encryption keys, still wrapped (encrypted), in a file beside a backup, and returns the path of that file.
pub(super) fn save_key_file(
    view: &View,
    dir: &Path,
    backup: &Manifest,
    at: Timestamp,
) -> Result<PathBuf, BackupError> {
    let mut records = key_records(view)?;
    let mark = records.remove(&mark());
    records.retain(|key, _| WRAPPED_KEYS.has(key));
    let saved = SavedKeys { at, mark, records };
    let folder = dir.join("keys");
    let path = folder.join(backup.name());
    disk::create_dir_all(&folder, 0o700).map_err(BackupError::io(&folder))?;
    write_key_file(&path, &saved).map(|()| path)
}

/// Tests the encryption keys that a backup has saved: reads them back, decrypts them with the master key, and uses them to
/// decrypt one message of each tenant. The keys of older backups may be deleted only after this test.
pub(super) fn test_saved_keys(
    view: &View,
    bucket: Option<&dyn Bucket>,
    path: &Path,
    samples: &BTreeMap<TenantId, BlobId>,
) -> Result<SavedKeys, BackupError> {
    let saved =
        read_key_file(path)?.ok_or_else(|| BackupError::unusable(path, "the saved keys are damaged"))?;
    let keyring = view.keyring.with_empty_cache();
    let records = |key: &Key| Ok::<_, StoreError>(saved.records.get(key).cloned());
    decrypt_samples(view, bucket, &keyring, &records, samples).map_err(BackupError::Unproven)?;
    Ok(saved)
}

/// Decrypts the first chunk of one sample message of each tenant, using only the master key and the saved encryption keys in
/// `records`.
fn decrypt_samples(
    view: &View,
    bucket: Option<&dyn Bucket>,
    keyring: &Keyring,
    records: KeyRecords<'_>,
    samples: &BTreeMap<TenantId, BlobId>,
) -> Result<(), BlobError> {
    keyring.check_master_key(records)?;

    for (&tenant, &id) in samples {
        let stored = locate(view, (tenant, id, 0)).and_then(|found| found.read(bucket, 0, |_| true));
        let opened = stored.and_then(|stored| keyring.open(records, (tenant, id, 0), &stored));
        // Only an error of decryption or of the S3 bucket fails the test of the saved encryption keys. A damaged or missing chunk
        // says nothing about the keys, and is left for `angarium check store` to report.
        if let Err(error @ (BlobError::Encryption(_) | BlobError::Bucket(_))) = opened {
            return Err(error);
        }
    }
    Ok(())
}

/// Deletes the encryption keys that backups saved more than [`KEY_FILE_RETENTION`] ago. `saved` has the keys of the newest
/// backup.
pub(super) fn delete_expired_keys(
    dir: &Path,
    saved: &SavedKeys,
    time: BackupTime,
) -> Result<(), BackupError> {
    let mut files = read_key_files_of_store(dir, saved.mark.as_ref())?;
    let order = BackupOrder::read(dir, time.latest)?;
    let places = order.creation_positions(files.iter().map(|file| file.backup).collect());
    files.sort_by_key(|file| places.get(&file.backup).copied());

    let dates: Vec<_> = files.iter().map(|file| file.keys.at).collect();
    files.truncate(count_expired_key_files(&dates, time));
    for file in files {
        let KeyFile {
            path: old, mut keys, ..
        } = file;

        // An expired file of encryption keys keeps a tenant's old key if the tenant has a different key now. That tenant was not
        // erased: its old key was lost or damaged in the store, and this file may have the last copy.
        let is_replaced = |key: &Key, old: &Bytes| saved.records.get(key).is_some_and(|new| new != old);
        let before = keys.records.len();
        keys.records
            .retain(|key, value| !is_root_key_record(key) && is_replaced(key, value));
        match keys.records.len() {
            0 => fs::remove_file(&old).map_err(BackupError::io(&old))?,
            left if left < before => write_key_file(&old, &keys)?,
            _ => {}
        }
    }
    Ok(())
}

/// Returns how many of the oldest files of saved encryption keys have expired. `dates` has the files' dates, in the order in
/// which the files were saved.
///
/// The dates may come from a wrong clock, but the order is reliable. So counting stops at the first recent file, even if later
/// files have old dates. A file that is dated in the future expires as soon as a later file does.
fn count_expired_key_files(dates: &[Timestamp], time: BackupTime) -> usize {
    let mut count = 0;
    for (index, &date) in dates.iter().enumerate() {
        if time.earliest.since(date) > KEY_FILE_RETENTION {
            count = index + 1;
        } else if date <= time.latest {
            break;
        }
    }
    count
}

/// Reads the saved encryption keys that a restored store needs. The tenants' keys come from the file saved with the backup, or
/// else from the next later file. The root key, which encrypts the tenants' keys, comes from the newest file, so that the newest
/// master key and recovery key can decrypt it.
pub(super) fn read_keys_for_restore(
    dir: &Path,
    backup: &Manifest,
    mark: Option<&Bytes>,
) -> Result<BTreeMap<Key, Bytes>, BackupError> {
    let mut files = read_key_files_of_store(dir, mark)?;
    let mut names: BTreeSet<_> = files.iter().map(|file| file.backup).collect();
    names.insert(BackupName::of(backup));
    let places = BackupOrder::read(dir, END_OF_TIME)?.creation_positions(names);
    files.retain(|file| places.get(&file.backup) >= places.get(&BackupName::of(backup)));
    files.sort_by_key(|file| places.get(&file.backup).copied());

    let mut records = BTreeMap::new();
    let mut is_complete = false;
    for KeyFile { keys, .. } in files {
        // Skip expired files of encryption keys, which have no root key any more. Such a file keeps only the old keys of tenants
        // whose key was replaced.
        let has_root = keys.records.keys().any(is_root_key_record);
        for (key, value) in keys.records {
            if is_root_key_record(&key) || !(is_complete || records.contains_key(&key)) {
                records.insert(key, value);
            }
        }
        is_complete |= has_root;
    }

    if !is_complete {
        let reason =
            "the backup is encrypted, and this folder has no intact keys that were saved with it or later";
        return Err(BackupError::unusable(&dir.join("keys"), reason));
    }
    Ok(records)
}

fn is_root_key_record(key: &Key) -> bool {
    [MASTER, RECOVERY]
        .iter()
        .any(|name| *key == WRAPPED_KEYS.named(SYSTEM_TENANT, name))
}

/// Reads all intact files of saved encryption keys that belong to one store. The store is identified by `mark`, its record of
/// when encryption was turned on.
fn read_key_files_of_store(dir: &Path, mark: Option<&Bytes>) -> Result<Vec<KeyFile>, BackupError> {
    let folder = dir.join("keys");
    if !folder.exists() {
        return Ok(Vec::new());
    }

    let mut files = Vec::new();
    for path in list_directory(&folder)? {
        let Some(keys) = read_key_file(&path)?.filter(|keys| keys.mark.as_ref() == mark) else {
            continue;
        };
        // A file of saved encryption keys is named after its backup. If somebody has renamed the file, the date inside the file
        // decides where the file belongs in the order of backups.
        let named = path
            .file_name()
            .and_then(|name| BackupName::parse_from_file_name(name.to_str()?));
        let backup = named.unwrap_or(BackupName {
            at: keys.at,
            sequence: 0,
        });
        files.push(KeyFile { path, backup, keys });
    }
    Ok(files)
}

fn write_key_file(path: &Path, keys: &SavedKeys) -> Result<(), BackupError> {
    let octets = record::encode(keys).map_err(|error| BackupError::unusable(path, error.to_string()))?;
    disk::write_file(path, 0o600, &octets).map_err(BackupError::io(path))
}

fn read_key_file(path: &Path) -> Result<Option<SavedKeys>, BackupError> {
    Ok(record::decode(&fs::read(path).map_err(BackupError::io(path))?).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u64) -> Timestamp {
        Timestamp::EPOCH + Duration::from_hours(24 * number)
    }

    #[test]
    fn a_wrong_date_neither_hastens_nor_blocks_the_deletion_of_keys() {
        let on_day_100 = |days: &[u64]| {
            let dates: Vec<_> = days.iter().copied().map(day).collect();
            count_expired_key_files(&dates, day(100).into())
        };
        assert_eq!(on_day_100(&[90, 92, 93, 100]), 2);
        assert_eq!(on_day_100(&[90, 95, 1, 100]), 1);
        assert_eq!(on_day_100(&[900, 92, 901, 95, 100]), 2);

        let ahead = BackupTime {
            shown: day(900),
            earliest: day(100),
            latest: day(900),
        };
        assert_eq!(count_expired_key_files(&[day(90), day(99), day(900)], ahead), 1);
    }
}
