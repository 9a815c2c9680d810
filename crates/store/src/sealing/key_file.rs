//! The key file `root-key` in the data directory of a store with encrypted records. The file has a wrapped (encrypted) copy of
//! the root key, which protects all other encryption keys.
//!
//! A member of a cluster needs the root key before it can reach the other members, even when its store is damaged. A member
//! also cannot change its store alone, so a [recovery](recover) wraps the key in this file, for this node only. All functions
//! block.

use std::{collections::BTreeMap, fs, io, path::Path};

use bytes::Bytes;
use message::time::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Sealer;
use crate::{
    blob::{
        EncryptionError, MasterKeySource,
        key_changes::unexpected_encoding_error,
        keyring::{self, KeyRecords},
    },
    cipher::AesKey,
    disk,
    engine::StoreError,
    key::{
        Key, SYSTEM_TENANT,
        encryption::{MASTER, RECOVERY, WRAPPED_KEYS, mark, sealed_marker_key},
    },
    record::{self, Record},
    shared::Core,
};

/// The name of the key file in the data directory.
pub const NAME: &str = "root-key";

/// The name under which the key file stores the root key after `encryption recover` has encrypted that key with a new master key.
const RECOVERED_ENTRY_NAME: &str = "recovered";

/// Serialises updates of the key file, because two writers would use the same temporary file.
static UPDATING: Mutex<()> = Mutex::new(());

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyFile(BTreeMap<Key, Bytes>);

impl Record for KeyFile {
    const NAME: &'static str = "copy of the root key";
}

impl KeyFile {
    /// Whether the key file belongs to this store. It does not if it is left from a store whose encryption was turned on at
    /// another time.
    pub(crate) fn belongs_to_store(&self, store: KeyRecords<'_>) -> Result<bool, StoreError> {
        Ok(match read_intact(store, &mark())? {
            Some(stored) => self.0.get(&mark()) == Some(&stored),
            None => store(&sealed_marker_key())?.is_some(),
        })
    }

    pub(crate) fn root(&self, master: AesKey) -> Result<AesKey, EncryptionError> {
        let root = self
            .unwrap(MASTER, master)
            .or_else(|| self.unwrap(RECOVERED_ENTRY_NAME, master));
        root.ok_or(EncryptionError::WrongMasterKey)
    }

    fn unwrap(&self, name: &str, with: AesKey) -> Option<AesKey> {
        keyring::unwrap(&|key| Ok(self.0.get(key).cloned()), SYSTEM_TENANT, name, with).ok()?
    }

    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        disk::write_file(
            &dir.join(NAME),
            0o600,
            &record::encode(self).map_err(io::Error::other)?,
        )
    }
}

pub(crate) fn read(dir: &Path) -> Result<KeyFile, StoreError> {
    let path = dir.join(NAME);
    let file = fs::read(&path).and_then(|bytes| record::decode(&bytes).map_err(io::Error::other));
    file.map_err(|error| StoreError::Unreadable(format!("{}: {error}", path.display())))
}

/// Copies the wrapped root key from an encrypted store into the key file. Entries that the store has lost stay in the file.
pub(crate) fn update(core: &Core) -> io::Result<()> {
    let store = |key: &Key| core.key_record(key);
    let Some(dir) = core.keyring.dir.as_ref().filter(|_| core.is_sealed()) else {
        return Ok(());
    };

    let _updating = UPDATING.lock();
    let old = read(dir).unwrap_or_default();
    let new = build_updated_key_file(&old, &store).map_err(io::Error::other)?;
    if new == old {
        return Ok(());
    }
    new.write(dir)
}

fn build_updated_key_file(old: &KeyFile, store: KeyRecords<'_>) -> Result<KeyFile, StoreError> {
    let mut new = if old.belongs_to_store(store)? {
        old.clone()
    } else {
        KeyFile::default()
    };
    for key in [mark(), entry_key(MASTER), entry_key(RECOVERY)] {
        if let Some(value) = read_intact(store, &key)? {
            new.0.insert(key, value);
        }
    }

    // If the master key has been rotated, no earlier master key may open the key file any more. So drop the copy of the root key
    // that `encryption recover` once encrypted with an earlier master key.
    if new.0.get(&entry_key(MASTER)) != old.0.get(&entry_key(MASTER)) {
        new.0.remove(&entry_key(RECOVERED_ENTRY_NAME));
    }
    Ok(new)
}

/// Makes the cipher (`Sealer`) for the records of a data directory from its key file alone, without opening the store.
pub fn sealer(dir: &Path, master: Option<&MasterKeySource>) -> Result<Sealer, EncryptionError> {
    read(dir)?.root(keyring::master_key(master)?).map(Sealer::new)
}

/// Regains access to an encrypted data directory: decrypts the root key in the key file with `known`, which is the recovery key
/// or the previous master key, and encrypts it with the new master key `master`.
pub fn recover(dir: &Path, master: Option<&MasterKeySource>, known: &str, now: Timestamp) -> io::Result<()> {
    build_recovered_key_file(dir, master, known, now)
        .map_err(io::Error::other)?
        .write(dir)
}

fn build_recovered_key_file(
    dir: &Path,
    master: Option<&MasterKeySource>,
    known: &str,
    now: Timestamp,
) -> Result<KeyFile, EncryptionError> {
    let mut file = read(dir)?;
    let known = AesKey::of_secret(known);
    let root = file.unwrap(RECOVERY, known).or_else(|| file.root(known).ok());
    let root = root.ok_or(EncryptionError::WrongRecoveryKey)?;

    let wrapped = keyring::wrap(
        root,
        SYSTEM_TENANT,
        RECOVERED_ENTRY_NAME,
        keyring::master_key(master)?,
        now,
    )?;
    file.0.insert(
        entry_key(RECOVERED_ENTRY_NAME),
        record::encode(&wrapped).map_err(unexpected_encoding_error)?,
    );
    Ok(file)
}

fn entry_key(name: &str) -> Key {
    WRAPPED_KEYS.named(SYSTEM_TENANT, name)
}

fn read_intact(store: KeyRecords<'_>, key: &Key) -> Result<Option<Bytes>, StoreError> {
    Ok(store(key)?.filter(|value| record::has_checksum(value)))
}
