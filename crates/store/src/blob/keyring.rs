//! The keys for chunks.
//!
//! Each tenant has a key, which the root key wraps. The root key is wrapped twice: by the master key, and by the recovery key.
//! So either is replaced by writing one record. Only the root key stays unwrapped, so no node uses the key of an erased tenant.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use message::{id::TenantId, time::Timestamp};
use parking_lot::RwLock;

use super::cipher::{AesKey, EncryptionError, random};
use crate::{
    engine::{Engine, Group, StoreError, Write},
    key::{
        Key, SYSTEM_TENANT,
        encryption::{ENCRYPTION_MARKS, MASTER, RECOVERY, WRAPPED_KEYS, mark, sealed_mark},
        tenant::ONLY,
    },
    record::{self, encryption::WrappedKey},
    sealing::{Sealer, key_file},
    view::View,
};

/// Returns the master key of the moment, or why there is none. It must not wait for the network.
pub type MasterKeySource = Arc<dyn Fn() -> Result<String, String> + Send + Sync>;

/// Reads a record of the engine, of a snapshot, or of the keys that a backup has saved.
pub(crate) type KeyRecords<'r> = &'r dyn Fn(&Key) -> Result<Option<Bytes>, StoreError>;

/// The master key, and the root key once it was unwrapped.
#[derive(Default)]
pub(crate) struct Keyring {
    pub(crate) master: OnceLock<MasterKeySource>,
    root: OnceLock<AesKey>,
    sealer: OnceLock<Sealer>,
    /// The data directory, which has the [`key_file`].
    pub(crate) dir: Option<PathBuf>,
    /// A copy of the [`key_records`], because writers of blobs must not wait for the disk. Absent if they could not be read.
    copy: Option<RwLock<BTreeMap<Key, Bytes>>>,
}

/// The marks and all wrapped keys.
pub(crate) fn key_records(view: &View) -> Result<BTreeMap<Key, Bytes>, StoreError> {
    let rows = WRAPPED_KEYS
        .rows(view)?
        .chain(view.rows(ENCRYPTION_MARKS.of_tenant(SYSTEM_TENANT)));
    let rows = rows.map(|row| row.map(|(key, value)| (Key::new(WRAPPED_KEYS.space, &*key), value)));
    rows.collect()
}

pub(crate) fn is_key_record(key: &Key) -> bool {
    WRAPPED_KEYS.has(key) || ENCRYPTION_MARKS.has(key)
}

/// Whether new chunks must be encrypted. One record is enough, so that the loss of one does not turn encryption off.
pub(crate) fn is_encrypted(records: KeyRecords<'_>) -> Result<bool, StoreError> {
    Ok(records(&mark())?.is_some()
        || records(&sealed_mark())?.is_some()
        || records(&WRAPPED_KEYS.named(SYSTEM_TENANT, MASTER))?.is_some())
}

impl Keyring {
    /// The keyring of an engine, whose further writes must go through [`Self::write`].
    pub(crate) fn of(engine: &dyn Engine, dir: Option<PathBuf>) -> Result<Self, StoreError> {
        // The keys in a shard that is down are loaded before that shard is used.
        let view = View::from(engine.snapshot()).skip_unavailable();
        let copy = key_records(&view).ok().map(RwLock::new);
        view.check_available()?;
        Ok(Self {
            dir,
            copy,
            ..Self::default()
        })
    }

    /// Writes a group to the engine, and its keys to the copy.
    pub(crate) fn write(&self, engine: &dyn Engine, group: Group) -> Result<(), StoreError> {
        let keys = group.writes.iter().filter(|(key, _)| is_key_record(key));
        let keys = Vec::from_iter(keys.cloned());
        engine.write(group)?;
        self.update(keys);
        Ok(())
    }

    /// The records that are in the copy now.
    pub(crate) fn copied(&self) -> BTreeMap<Key, Bytes> {
        self.copy
            .as_ref()
            .map(|copy| copy.read().clone())
            .unwrap_or_default()
    }

    /// Brings the copy up to date after missed writes. `before` is the copy from before the view was taken.
    pub(crate) fn reload(&self, view: &View, before: &BTreeMap<Key, Bytes>) -> Result<(), StoreError> {
        let records = key_records(view)?;
        let Some(copy) = &self.copy else {
            return Ok(());
        };

        // Other shards go on committing. A key that has changed in the copy meanwhile may be newer than the view.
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

    /// Puts committed [`key_records`] into the copy.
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

    /// One of the [`key_records`] as it is now.
    pub(crate) fn current(&self, key: &Key, stored: KeyRecords<'_>) -> Result<Option<Bytes>, StoreError> {
        match &self.copy {
            Some(copy) => Ok(copy.read().get(key).cloned()),
            None => stored(key),
        }
    }

    /// One with the same master key, which has to unwrap the root key again.
    pub(crate) fn fresh(&self) -> Self {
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

    /// Unwraps the root key with the master key of the moment, as a new process would.
    pub(crate) fn check(&self, records: KeyRecords<'_>) -> Result<(), EncryptionError> {
        let root = unwrap(records, SYSTEM_TENANT, MASTER, self.master()?)?;
        // It never changes, so it does not matter if it is set already.
        let _ = self.root.set(root.ok_or(EncryptionError::WrongMasterKey)?);
        Ok(())
    }

    pub(crate) fn root(&self, records: KeyRecords<'_>) -> Result<AesKey, EncryptionError> {
        if !self.is_unlocked()
            && let Err(why) = self.check(records)
        {
            let root = self.root_in_file(records).ok_or(why)?;
            let _ = self.root.set(root);
        }
        self.root.get().copied().ok_or(EncryptionError::WrongMasterKey)
    }

    fn root_in_file(&self, records: KeyRecords<'_>) -> Option<AesKey> {
        let file = key_file::read(self.dir.as_deref()?).ok()?;
        // It also stands in for keys that the store cannot read.
        if matches!(file.is_of(records), Ok(false)) {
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

/// The root key, for the recovery key or the master key that has wrapped it.
pub(crate) fn recover(records: KeyRecords<'_>, secret: &str) -> Result<AesKey, EncryptionError> {
    let with = |name| unwrap(records, SYSTEM_TENANT, name, AesKey::of_secret(secret));
    with(RECOVERY)?
        .or(with(MASTER)?)
        .ok_or(EncryptionError::WrongRecoveryKey)
}

/// The record for a key, which is valid only for this tenant and name.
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

/// `None` if the record is missing, damaged, or wrapped by another key.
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
