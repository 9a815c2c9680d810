//! Sealing: the encryption of records. Chunks of messages are encrypted separately, in [`blob`](crate::blob).
//!
//! A value is sealed (encrypted) when it leaves a batch of commands, and opened (decrypted) when a command or a [`View`] reads
//! it. So commands and queries see only plain-text records, while the engine, the replicated log, backups and copies for other
//! nodes have only sealed records.
//!
//! Each value says whether it is sealed, so a store can have both kinds while [`OldData`] is being encrypted. A sealed record
//! is `0x81 · id of the key (4) · output of the [Sealer] · CRC-32 (4)`. Its checksum is computed like that of any record, so
//! damage is found without a key. A record whose key is missing is [unreadable](StoreError::Unreadable), never damaged or
//! absent.

pub mod key_file;
mod password;
mod sealer;

use bytes::Bytes;

pub use self::sealer::Sealer;
pub use crate::encryption_pass::{OldData, OldDataError};
use crate::{
    blob::{EncryptionError, Keyring, keyring::KeyRecords},
    chunk, disk,
    engine::{Group, StoreError, Write},
    format::SEALED_FORMAT,
    key::{
        Key, Keyspace, TableId,
        blob::{BLOBS, CHUNKS},
        collection::COLLECTION_STATES,
        encryption::{ENCRYPTION_MARKS, WRAPPED_KEYS, all_encrypted_marker_key, sealed_marker_key},
        mailbox::{ACCOUNT_STATES, CHANGED, MESSAGES, STATES, TENANT_STATES},
        spool::DUE,
        threads::{KNOWN_THREADS, THREAD_MERGES},
    },
    layout::{Layout, OpenError},
    record,
    shared::Core,
    view::View,
};

/// The first byte of an encrypted record. A plain-text record has its version number there.
const ENCRYPTED_RECORD_TAG: u8 = 0x81;

/// Whether a key belongs to a table whose records an encrypted store encrypts. Only the tables listed here stay in plain text, so
/// a new table is encrypted by default.
fn is_in_encrypted_table(key: &Key) -> bool {
    let clear = [
        // These tables stay unencrypted, because their records are needed to decrypt all other records.
        *ENCRYPTION_MARKS,
        *WRAPPED_KEYS,
        // These tables stay unencrypted, because a restore must advance their UID and MODSEQ counters without having the
        // encryption key.
        *ACCOUNT_STATES,
        *STATES,
        *COLLECTION_STATES,
        // These tables stay unencrypted, because their records contain only numbers, and are read or written in large amounts.
        *TENANT_STATES,
        *MESSAGES,
        *CHANGED,
        *DUE,
        *KNOWN_THREADS,
        *THREAD_MERGES,
    ];
    match key.space {
        Keyspace::Meta => false,
        Keyspace::Blob => BLOBS.has(key),
        _ => TableId::of_key(key).is_some_and(|table| !clear.contains(&table)),
    }
}

/// Whether a stored value is an encrypted record with a correct checksum.
pub(crate) fn is_sealed_record(stored: &[u8]) -> bool {
    stored.first() == Some(&ENCRYPTED_RECORD_TAG) && record::has_checksum(stored)
}

/// Whether a stored value is in plain text but should be encrypted. A damaged value is left alone, because rewriting it would
/// replace the intact copies on other nodes.
pub(crate) fn needs_encryption(key: &Key, stored: &[u8]) -> bool {
    if CHUNKS.has(key) {
        return chunk::is_unencrypted(stored);
    }
    is_in_encrypted_table(key)
        && stored.first() != Some(&ENCRYPTED_RECORD_TAG)
        && record::has_checksum(stored)
}

pub(crate) fn unreadable(error: EncryptionError) -> StoreError {
    match error {
        EncryptionError::Store(error) => error,
        other => StoreError::Unreadable(other.to_string()),
    }
}

/// The additional authenticated data for a record's encryption. It keeps the record from being moved to another key.
fn authenticated_data(space: Keyspace, key: &[u8]) -> Vec<u8> {
    [space.name().as_bytes(), b":", key].concat()
}

/// Encrypts the values of those writes that belong to encrypted tables.
pub(crate) fn seal_records(sealer: &Sealer, writes: &mut [Write]) {
    for (key, value) in writes {
        let Some(value) = value.as_mut().filter(|_| is_in_encrypted_table(key)) else {
            continue;
        };

        // Allocate exactly the needed size. The storage engine keeps this buffer in its memtable but counts only the used length,
        // so spare capacity would be memory that no limit covers.
        let mut stored = Vec::with_capacity(1 + sealer.id.len() + value.len() + Sealer::ADDED_BYTES + 4);
        stored.push(ENCRYPTED_RECORD_TAG);
        stored.extend_from_slice(&sealer.id);
        sealer.seal(&authenticated_data(key.space, &key.bytes), value, &mut stored);

        let checksum = crc32fast::hash(&stored);
        stored.extend_from_slice(&checksum.to_be_bytes());
        *value = stored.into();
    }
}

impl Keyring {
    /// Decrypts a stored value if it is encrypted. A damaged value is returned unchanged, and is reported when it is decoded.
    pub(crate) fn unseal(
        &self,
        records: KeyRecords<'_>,
        space: Keyspace,
        key: &[u8],
        stored: Bytes,
    ) -> Result<Bytes, StoreError> {
        if !is_sealed_record(&stored) {
            return Ok(stored);
        }

        let sealer = self.sealer(records).map_err(unreadable)?;
        let after_id = stored.get(1..).and_then(|rest| rest.strip_prefix(&sealer.id));
        let Some((sealed, _checksum)) = after_id.and_then(<[u8]>::split_last_chunk::<4>) else {
            return Err(StoreError::Unreadable(
                "a record is sealed with the key of another store".to_owned(),
            ));
        };

        // The encryption key is right, so a failure means that the record was altered or moved.
        let clear = sealer.open(&authenticated_data(space, key), sealed);
        Ok(clear.map_or(stored, Bytes::from))
    }
}

impl Core {
    /// Whether the store encrypts its records. If the marker record is unreadable, the format number decides, so that a damaged
    /// store stays as usable as possible.
    fn is_sealed(&self) -> bool {
        match self.key_record(&sealed_marker_key()) {
            Ok(mark) => mark.is_some(),
            Err(_) => self
                .keyring
                .dir
                .as_ref()
                .is_some_and(|dir| Layout::of(dir).may_be_sealed()),
        }
    }

    /// Returns the cipher that encrypts and decrypts records; `None` if the store does not encrypt its records.
    pub(crate) fn sealer(&self) -> Result<Option<&Sealer>, EncryptionError> {
        if !self.is_sealed() {
            return Ok(None);
        }
        self.keyring.sealer(&|key| self.key_record(key)).map(Some)
    }

    /// Reads the newest value of a key, decrypted if necessary.
    pub(crate) fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.unseal(key, self.engine.get(key)?)
    }

    pub(crate) fn unseal(&self, key: &Key, stored: Option<Bytes>) -> Result<Option<Bytes>, StoreError> {
        let unseal = |stored| {
            self.keyring
                .unseal(&|key| self.key_record(key), key.space, &key.bytes, stored)
        };
        stored.map(unseal).transpose()
    }

    /// Writes a group. If the group changes encryption keys or markers, also updates the files `format` and `root-key`.
    pub(crate) fn write_with_keys(&self, mut group: Group) -> Result<(), StoreError> {
        let is_of_keys = |(key, _): &Write| ENCRYPTION_MARKS.has(key) || WRAPPED_KEYS.has(key);
        if !group.writes.iter().any(is_of_keys) {
            return self.keyring.write(&*self.engine, group);
        }

        let mark = sealed_marker_key();
        if group.writes.iter().any(|(key, _)| *key == mark) {
            self.raise_format()?;
            // Force a sync. Otherwise a power cut could leave a replica with encrypted records, but without the keys for them.
            group.sync = true;
        }
        self.keyring.write(&*self.engine, group)?;
        self.update_key_file();
        Ok(())
    }

    fn raise_format(&self) -> Result<(), StoreError> {
        let (Some(dir), None) = (&self.keyring.dir, self.engine.remote()) else {
            return Ok(());
        };
        Layout::of(dir)
            .write_format(SEALED_FORMAT)
            .map_err(|error| match error {
                OpenError::Io { source, .. } if disk::is_full(&source) => StoreError::Full,
                other => StoreError::Poisoned(other.to_string()),
            })
    }

    /// Updates the file `root-key`, and only logs a failure. A full disk must not stop the store, whose own records have the
    /// keys too.
    pub(crate) fn update_key_file(&self) {
        if let Err(why) = key_file::update(self) {
            tracing::error!(%why, "cannot update the file root-key; the next start tries again");
        }
    }
}

impl View {
    /// Whether the store encrypts new records.
    pub fn is_sealed(&self) -> Result<bool, StoreError> {
        self.has(&sealed_marker_key())
    }

    /// Whether the store encrypts its records, and has finished encrypting all data from before encryption was turned on.
    pub fn is_all_encrypted(&self) -> Result<bool, StoreError> {
        self.has(&all_encrypted_marker_key())
    }
}
