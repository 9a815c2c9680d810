//! The keyring: the encryption keys of a store.
//!
//! Each tenant has a key, which is stored wrapped (encrypted) by the root key. The root key is stored wrapped twice: by the
//! master key, and by the recovery key. So either of those two is replaced by writing one record. Only the root key stays
//! unwrapped in memory, so no node goes on using the key of an erased tenant.
//!
//! This module and `sealing` import each other, because the keyring falls back on the released `sealing::key_file`, whose
//! functions unwrap keys with the code here.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use message::{id::TenantId, time::Timestamp};
use parking_lot::RwLock;

use crate::{
    cipher::{AesKey, EncryptionError, random},
    engine::{Engine, Group, StoreError, Write},
    key::{
        Key, SYSTEM_TENANT,
        encryption::{ENCRYPTION_MARKS, MASTER, RECOVERY, WRAPPED_KEYS, mark, sealed_marker_key},
        tenant::ONLY,
    },
    record::{self, encryption::WrappedKey},
    sealing::{Sealer, key_file},
    view::View,
};

/// A function that returns the currently configured master key, or the reason why there is none. It must not wait for the
/// network.
pub type MasterKeySource = Arc<dyn Fn() -> Result<String, String> + Send + Sync>;

/// A function that reads a key record: from the engine, from a snapshot, or from the keys that a backup has saved.
pub(crate) type KeyRecords<'r> = &'r dyn Fn(&Key) -> Result<Option<Bytes>, StoreError>;

/// Holds the source of the master key, the root key once it has been unwrapped, and a cache of the key records.
#[derive(Default)]
pub(crate) struct Keyring {
    pub(crate) master: OnceLock<MasterKeySource>,
    root: OnceLock<AesKey>,
    sealer: OnceLock<Sealer>,
    /// The data directory, which contains the [`key_file`] with an encrypted copy of the root key.
    pub(crate) dir: Option<PathBuf>,
    /// A cache of the [`key_records`], because writers of blobs must not wait for the disk. `None` if the records could not be
    /// read.
    copy: Option<RwLock<BTreeMap<Key, Bytes>>>,
}

/// Reads the key records of a store: the markers that say how it is encrypted, and all wrapped keys.
pub(crate) fn key_records(view: &View) -> Result<BTreeMap<Key, Bytes>, StoreError> {
    let rows = WRAPPED_KEYS
        .rows(view)?
        .chain(view.rows(ENCRYPTION_MARKS.tenant_range(SYSTEM_TENANT)));
    let rows = rows.map(|row| row.map(|(key, value)| (Key::new(WRAPPED_KEYS.space, &*key), value)));
    rows.collect()
}

pub(crate) fn is_key_record(key: &Key) -> bool {
    WRAPPED_KEYS.has(key) || ENCRYPTION_MARKS.has(key)
}

/// Whether new chunks of messages must be encrypted. Any one of three encryption records is enough to answer yes, so that the
/// loss of one record does not turn encryption off.
pub(crate) fn is_encrypted(records: KeyRecords<'_>) -> Result<bool, StoreError> {
    Ok(records(&mark())?.is_some()
        || records(&sealed_marker_key())?.is_some()
        || records(&WRAPPED_KEYS.named(SYSTEM_TENANT, MASTER))?.is_some())
}

impl Keyring {
    /// Loads the encryption keys from a storage engine into a new keyring. All further writes to the engine must go through
    /// [`Self::write`], to keep the keyring's cache of keys current.
    pub(crate) fn load_from_engine(engine: &dyn Engine, dir: Option<PathBuf>) -> Result<Self, StoreError> {
        // Skip the database shards that are down. The encryption keys of their tenants are loaded later, before such a shard is
        // used.
        let view = View::from(engine.snapshot()).skip_unavailable();
        let copy = key_records(&view).ok().map(RwLock::new);
        view.check_available()?;
        Ok(Self {
            dir,
            copy,
            ..Self::default()
        })
    }

    /// Writes a group of records to the storage engine. If the group changes encryption keys, also updates the keyring's cache of
    /// those keys.
    pub(crate) fn write(&self, engine: &dyn Engine, group: Group) -> Result<(), StoreError> {
        let keys = group.writes.iter().filter(|(key, _)| is_key_record(key));
        let keys = Vec::from_iter(keys.cloned());
        engine.write(group)?;
        self.update(keys);
        Ok(())
    }

    /// Returns a copy of the cached records of encryption keys and markers.
    pub(crate) fn copy_of_cached_records(&self) -> BTreeMap<Key, Bytes> {
        self.copy
            .as_ref()
            .map(|copy| copy.read().clone())
            .unwrap_or_default()
    }

    /// Reloads the cache of encryption keys from `view`, after this node has missed some writes. `before` is a copy of the cache
    /// that was made before the view was taken.
    pub(crate) fn reload(&self, view: &View, before: &BTreeMap<Key, Bytes>) -> Result<(), StoreError> {
        let records = key_records(view)?;
        let Some(copy) = &self.copy else {
            return Ok(());
        };

        // Other shards may have committed since the view was taken. So a cached record that differs from the earlier copy
        // `before` may be newer than the view, and is kept.
        let mut copy = copy.write();
        if !view.is_partial() {
            copy.retain(|key, value| records.contains_key(key) || before.get(key) != Some(&*value));
        }
        for (key, value) in records {
            if copy.get(&key) == before.get(&key) {
                copy.insert(key, value);
            }
        }
        Ok(())
    }

    /// Updates the cache with committed writes to [`key_records`].
    pub(crate) fn update(&self, keys: Vec<Write>) {
        if let Some(copy) = self.copy.as_ref().filter(|_| !keys.is_empty()) {
            let mut copy = copy.write();
            for (key, value) in keys {
                match value {
                    Some(value) => copy.insert(key, value),
                    None => copy.remove(&key),
                };
            }
        }
    }

    /// The current value of one of the [`key_records`]: from the cache, or from `stored` if there is no cache.
    pub(crate) fn read_key_record(
        &self,
        key: &Key,
        stored: KeyRecords<'_>,
    ) -> Result<Option<Bytes>, StoreError> {
        match &self.copy {
            Some(copy) => Ok(copy.read().get(key).cloned()),
            None => stored(key),
        }
    }

    /// Makes a keyring with the same source of the master key but no cached state, so that it must unwrap the root key again.
    pub(crate) fn with_empty_cache(&self) -> Self {
        Self {
            master: self.master.clone(),
            ..Self::default()
        }
    }

    pub(crate) fn is_unlocked(&self) -> bool {
        self.root.get().is_some()
    }

    pub(crate) fn master(&self) -> Result<AesKey, EncryptionError> {
        master_key(self.master.get())
    }

    /// Checks that the current master key unwraps the root key, as it would have to in a new process.
    pub(crate) fn check_master_key(&self, records: KeyRecords<'_>) -> Result<(), EncryptionError> {
        let root = unwrap(records, SYSTEM_TENANT, MASTER, self.master()?)?;
        // The root key never changes, so it does not matter if it has been set already.
        let _ = self.root.set(root.ok_or(EncryptionError::WrongMasterKey)?);
        Ok(())
    }

    /// Returns the root key. The first call unwraps it with the master key, from the store's record or else from the key file.
    pub(crate) fn root(&self, records: KeyRecords<'_>) -> Result<AesKey, EncryptionError> {
        if !self.is_unlocked()
            && let Err(error) = self.check_master_key(records)
        {
            let root = self.root_in_file(records).ok_or(error)?;
            let _ = self.root.set(root);
        }
        self.root.get().copied().ok_or(EncryptionError::WrongMasterKey)
    }

    fn root_in_file(&self, records: KeyRecords<'_>) -> Option<AesKey> {
        let file = key_file::read(self.dir.as_deref()?).ok()?;
        // Ignore the key file only if it is known to belong to another store. If the store's own key records are unreadable, the
        // key file is used in their place.
        if matches!(file.belongs_to_store(records), Ok(false)) {
            return None;
        }
        file.root(self.master().ok()?).ok()
    }

    pub(crate) fn sealer(&self, records: KeyRecords<'_>) -> Result<&Sealer, EncryptionError> {
        if let Some(sealer) = self.sealer.get() {
            return Ok(sealer);
        }
        let root = self.root(records)?;
        Ok(self.sealer.get_or_init(|| Sealer::new(root)))
    }

    pub(crate) fn tenant_key(
        &self,
        records: KeyRecords<'_>,
        tenant: TenantId,
    ) -> Result<AesKey, EncryptionError> {
        unwrap(records, tenant, ONLY, self.root(records)?)?.ok_or(EncryptionError::NoTenantKey(tenant))
    }
}

pub(crate) fn master_key(source: Option<&MasterKeySource>) -> Result<AesKey, EncryptionError> {
    let read = source.map(|read| read());
    let secret = read.unwrap_or_else(|| Err("encryption.master_key is not set".to_owned()));
    Ok(AesKey::of_secret(&secret.map_err(EncryptionError::NoMasterKey)?))
}

/// Unwraps the root key with `secret`, which may be the recovery key or the master key that wrapped the root key.
pub(crate) fn recover(records: KeyRecords<'_>, secret: &str) -> Result<AesKey, EncryptionError> {
    let with = |name| unwrap(records, SYSTEM_TENANT, name, AesKey::of_secret(secret));
    with(RECOVERY)?
        .or(with(MASTER)?)
        .ok_or(EncryptionError::WrongRecoveryKey)
}

/// Wraps (encrypts) `key` with the key `with`. The resulting record can be unwrapped only under this tenant and name.
pub(crate) fn wrap(
    key: AesKey,
    tenant: TenantId,
    name: &str,
    with: AesKey,
    at: Timestamp,
) -> Result<WrappedKey, EncryptionError> {
    let mut octets = Vec::new();
    with.encrypt(
        random()?,
        &WRAPPED_KEYS.named(tenant, name).bytes,
        &key.0,
        &mut octets,
    );
    Ok(WrappedKey { at, octets })
}

/// Reads and decrypts a wrapped key. Returns `None` if its record is missing, damaged, or wrapped by another key than `with`.
pub(crate) fn unwrap(
    records: KeyRecords<'_>,
    tenant: TenantId,
    name: &str,
    with: AesKey,
) -> Result<Option<AesKey>, StoreError> {
    let place = WRAPPED_KEYS.named(tenant, name);
    let wrapped = records(&place)?.and_then(|octets| record::decode::<WrappedKey>(&octets).ok());
    let key = wrapped.and_then(|wrapped| with.decrypt(&place.bytes, &wrapped.octets));
    Ok(key.and_then(|key| key.try_into().ok()).map(AesKey))
}
