//! The salvage of a store with encrypted records. The records are copied without a key, and repaired when the new store is
//! first opened with its key.

use std::path::Path;

use bytes::Bytes;
use message::time::Timestamp;

use super::{is_derived, repair};
use crate::{
    backup::{BackupError, NewStore},
    engine::{Engine, Group, Row, Scan, Snapshot, StoreError, sequence},
    key::{
        Key, KeyRange, Keyspace,
        encryption::{all_encrypted_marker_key, sealed_marker_key},
    },
    record::{self, encryption::EncryptionMark},
    sealing::{key_file, seal_records, unreadable},
    store::Store,
    verify::CheckSummary,
    view::View,
};

/// The key of a marker record that exists until the salvaged records are repaired.
fn unrepaired_key() -> Key {
    Key::new(Keyspace::Meta, b"unrepaired".to_vec())
}

/// The key of a marker record that says that legal holds may be lost. It is deleted when the salvaged records are repaired.
fn lost_legal_holds_marker_key() -> Key {
    Key::new(Keyspace::Meta, b"may lack holds".to_vec())
}

/// Postpones the repair of salvaged records that are encrypted: writes marker records into the new store that tell
/// [`Store::finish_salvage`] what to do once the encryption key is available.
pub(super) fn postpone_repair(
    from: &Path,
    store: &mut NewStore,
    may_lack_holds: bool,
) -> Result<(), BackupError> {
    let mark = record::encode(&EncryptionMark {
        since: Timestamp::default(),
    });
    let mark = mark.map_err(|error| StoreError::Unreadable(error.to_string()))?;
    if store
        .engine()?
        .get(&sealed_marker_key())?
        .is_none_or(|found| !record::has_checksum(&found))
    {
        store.write((sealed_marker_key(), Some(mark.clone())))?;
    }

    // Delete the marker record which says that all data is encrypted. That may no longer be true: where the newest value of a key
    // is lost, salvage may have recovered an older version in plain text.
    store.write((all_encrypted_marker_key(), None))?;
    store.write((unrepaired_key(), Some(mark.clone())))?;
    if may_lack_holds {
        store.write((lost_legal_holds_marker_key(), Some(mark)))?;
    }

    // Also copy the file `root-key`, because it may hold the last copy of the root key, which protects all other encryption keys.
    if let Ok(file) = key_file::read(from) {
        let path = store.dir().to_owned();
        file.write(&path).map_err(|why| BackupError::Io { path, why })?;
    }
    Ok(())
}

impl Store {
    /// Repairs a store with encrypted records that [`salvage`](super::salvage) has written. Returns `None` for any other store.
    /// This must run before any command, and can be repeated after a crash. Blocks.
    ///
    /// # Errors
    /// Fails, without changing anything, if the store is locked because its master key is missing.
    pub fn finish_salvage(&self, lost: &dyn Fn(String)) -> Result<Option<CheckSummary>, StoreError> {
        let engine = PlainTextAdapter(self.clone());
        if self.sealer().map_err(unreadable)?.is_none() || engine.get(&unrepaired_key())?.is_none() {
            return Ok(None);
        }

        // Delete the indexes and counters that an interrupted earlier repair may have left, because the repair computes them
        // again.
        let view = self.snapshot();
        for key in Keyspace::with_tables().flat_map(|space| view.keys(KeyRange::all(space))) {
            let key = key?;
            if is_derived(&key) {
                engine.write(Group::new(vec![(key, None)], false))?;
            }
        }
        drop(view);

        let summary = repair(
            &engine,
            engine.get(&lost_legal_holds_marker_key())?.is_some(),
            lost,
        )?;
        let sequence = sequence::build_write(self.statistics().sequence);
        engine.write(Group::new(
            vec![
                (unrepaired_key(), None),
                (lost_legal_holds_marker_key(), None),
                sequence,
            ],
            true,
        ))?;
        Ok(Some(summary))
    }
}

/// Presents a store or a view as an engine with plain-text records: it decrypts on reading, and encrypts on writing.
struct PlainTextAdapter<T>(T);

impl Engine for PlainTextAdapter<Store> {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.0.core().get(key)
    }

    fn write(&self, mut group: Group) -> Result<(), StoreError> {
        if let Some(sealer) = self.0.sealer().map_err(unreadable)? {
            seal_records(sealer, &mut group.writes);
        }
        self.0.core().write(group)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        Box::new(PlainTextAdapter(self.0.snapshot()))
    }
}

impl Snapshot for PlainTextAdapter<View> {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.0.get(key)
    }

    fn has(&self, key: &Key) -> Result<bool, StoreError> {
        self.0.has(key)
    }

    fn rows(&self, range: &KeyRange) -> Scan<'_, Row> {
        self.0.rows(range.clone())
    }

    fn keys(&self, range: &KeyRange) -> Scan<'_, Bytes> {
        Box::new(self.0.keys(range.clone()).map(|key| Ok(key?.bytes.into())))
    }
}
