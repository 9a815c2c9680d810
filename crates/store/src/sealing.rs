//! Sealing: the encryption of records. Chunks have their own, in [`blob`](crate::blob).
//!
//! A value is sealed when it leaves a batch of commands, and opened when a command or a [`View`] reads it. So commands and queries
//! see only clear records, while the engine, the replicated log, backups and copies for other nodes have only sealed ones.
//!
//! Each value says whether it is sealed, so a store can have both kinds while [`OldData`] is encrypted. A sealed record is
//! `0x81 · id of the key (4) · output of the [Sealer] · CRC-32 (4)`. Its checksum is that of any record, so damage is found without a
//! key. A record whose key is missing is [unreadable](StoreError::Unreadable), never damaged or absent.

pub mod key_file;
mod old_data;
mod password;
mod sealer;

use std::ops::ControlFlow;

use bytes::Bytes;

pub use self::{
    old_data::{OldData, OldDataError},
    sealer::Sealer,
};
use crate::{
    blob::{EncryptionError, Keyring, chunk, keyring::KeyRecords},
    disk,
    engine::{Group, StoreError, Write},
    key::{
        Key, Keyspace, TableId,
        blob::{BLOBS, CHUNKS},
        collection::COLLECTION_STATES,
        encryption::{ENCRYPTION_MARKS, WRAPPED_KEYS, complete_mark, sealed_mark},
        mailbox::{ACCOUNT_STATES, CHANGED, MESSAGES, STATES, TENANT_STATES},
        spool::DUE,
        threads::{KNOWN_THREADS, THREAD_MERGES},
    },
    open::{Layout, OpenError, format::SEALED_FORMAT},
    record,
    shared::Core,
    space::Space,
    store::Store,
    view::View,
};

/// In place of the version of a record.
const SEALED_RECORD: u8 = 0x81;

/// The free space for [`Store::scrub`], which fills a journal.
const SCRUB_BYTES: u64 = 192 << 20;

/// In the folder of the engine, so that it vanishes when a node replaces its store.
const SCRUBBED: &str = "store/scrubbed";

/// Whether the records of a key's table are sealed. Those of a new table are.
fn is_secret(key: &Key) -> bool {
    let clear = [
        // They open the others.
        *ENCRYPTION_MARKS,
        *WRAPPED_KEYS,
        // A restore advances them without a key.
        *ACCOUNT_STATES,
        *STATES,
        *COLLECTION_STATES,
        // Only numbers, and read or written in large amounts.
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
        _ => TableId::of(key).is_some_and(|table| !clear.contains(&table)),
    }
}

/// Whether a stored value is an intact sealed record.
pub(crate) fn is_sealed_record(stored: &[u8]) -> bool {
    stored.first() == Some(&SEALED_RECORD) && record::has_checksum(stored)
}

/// Whether a stored value has yet to be encrypted. A damaged one is left alone, or it would replace the intact ones of other nodes.
pub(crate) fn is_exposed(key: &Key, stored: &[u8]) -> bool {
    if CHUNKS.has(key) {
        return chunk::is_clear(stored);
    }
    is_secret(key) && stored.first() != Some(&SEALED_RECORD) && record::has_checksum(stored)
}

pub(crate) fn unreadable(why: EncryptionError) -> StoreError {
    match why {
        EncryptionError::Store(error) => error,
        why => StoreError::Unreadable(why.to_string()),
    }
}

/// A record cannot be moved to another key.
fn context(space: Keyspace, key: &[u8]) -> Vec<u8> {
    [space.name().as_bytes(), b":", key].concat()
}

/// Seals the records among these writes.
pub(crate) fn seal_records(sealer: &Sealer, writes: &mut [Write]) {
    for (key, value) in writes {
        let Some(value) = value.as_mut().filter(|_| is_secret(key)) else {
            continue;
        };

        // No spare capacity: the memtable keeps this allocation, and counts only its length.
        let mut stored = Vec::with_capacity(1 + sealer.id.len() + value.len() + Sealer::ADDED_BYTES + 4);
        stored.push(SEALED_RECORD);
        stored.extend_from_slice(&sealer.id);
        sealer.seal(&context(key.space, &key.bytes), value, &mut stored);

        let checksum = crc32fast::hash(&stored);
        stored.extend_from_slice(&checksum.to_be_bytes());
        *value = stored.into();
    }
}

impl Keyring {
    /// The clear form of a stored value. A damaged one is returned as it is, and reported when it is decoded.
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

        // The key is right, so a failure means that the record was changed or moved.
        let clear = sealer.open(&context(space, key), sealed);
        Ok(clear.map_or(stored, Bytes::from))
    }
}

impl Core {
    /// A store whose mark cannot be read must stay as usable as its damage allows, so its format decides then.
    fn is_sealed(&self) -> bool {
        match self.key_record(&sealed_mark()) {
            Ok(mark) => mark.is_some(),
            Err(_) => self
                .keyring
                .dir
                .as_ref()
                .is_some_and(|dir| Layout::of(dir).may_be_sealed()),
        }
    }

    /// `None` unless the store seals its records.
    pub(crate) fn sealer(&self) -> Result<Option<&Sealer>, EncryptionError> {
        if !self.is_sealed() {
            return Ok(None);
        }
        self.keyring.sealer(&|key| self.key_record(key)).map(Some)
    }

    /// The newest value of a key, in clear.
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

    /// Writes a group, and the files that depend on the keys in it.
    pub(crate) fn write_with_keys(&self, mut group: Group) -> Result<(), StoreError> {
        let is_of_keys = |(key, _): &Write| ENCRYPTION_MARKS.has(key) || WRAPPED_KEYS.has(key);
        if !group.writes.iter().any(is_of_keys) {
            return self.keyring.write(&*self.engine, group);
        }

        let mark = sealed_mark();
        if group.writes.iter().any(|(key, _)| *key == mark) {
            self.raise_format()?;
            // Otherwise a power cut could leave a replica with sealed records, but without the keys for them.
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
            .map_err(|why| match why {
                OpenError::Io { source, .. } if disk::is_full(&source) => StoreError::Full,
                why => StoreError::Poisoned(why.to_string()),
            })
    }

    /// A full disk must not stop the store, which has the keys itself.
    pub(crate) fn update_key_file(&self) {
        if let Err(why) = key_file::update(self) {
            tracing::error!(%why, "cannot update the file root-key; the next start tries again");
        }
    }
}

impl View {
    /// Whether new records are sealed.
    pub fn is_sealed(&self) -> Result<bool, StoreError> {
        self.has(&sealed_mark())
    }

    /// Whether records are sealed, and all data from before has been encrypted.
    pub fn is_all_encrypted(&self) -> Result<bool, StoreError> {
        self.has(&complete_mark())
    }
}

impl Store {
    /// What seals the records of this store, and files beside it; `None` unless it seals them.
    ///
    /// # Errors
    /// If the store is locked. It must not be served then. After one success this never fails for lack of the master key.
    pub fn sealer(&self) -> Result<Option<&Sealer>, EncryptionError> {
        self.core().sealer()
    }

    /// Makes sure that the [`key_file`] is up to date. Blocks.
    pub fn save_key_file(&self) -> std::io::Result<()> {
        key_file::update(self.core())
    }

    /// Whether [`Self::scrub`] has finished on this node.
    #[must_use]
    pub fn is_scrubbed(&self) -> bool {
        self.core()
            .keyring
            .dir
            .as_ref()
            .is_none_or(|dir| dir.join(SCRUBBED).exists())
    }

    /// Removes the clear copies of [`OldData`] from the engine's files. Blocks for long; `watch` may stop the work.
    ///
    /// # Errors
    /// For example for lack of free space. Nothing is lost, and it can be repeated.
    pub fn scrub(&self, watch: &dyn Fn() -> ControlFlow<()>) -> Result<(), StoreError> {
        let core = self.core();
        let (Some(dir), Some(gauge)) = (&core.keyring.dir, &core.gauge) else {
            return Ok(());
        };
        if self.space(SCRUB_BYTES) == Space::Low {
            return Err(StoreError::Full);
        }

        let _compacting = core.compacting.lock();
        core.engine.scrub(&|| gauge.for_reclaiming(), watch)?;
        disk::write_file(&dir.join(SCRUBBED), 0o600, &[])
            .map_err(|why| StoreError::Uncompacted(why.to_string()))
    }
}
