//! Tells the backups of this store from backups that another server has written into the same directory.
//!
//! Each store gets a random record when it is first used, and never changes that record: the secret from which fake SCRAM salts
//! for unknown accounts are derived ("decoy key"). This record serves as the store's identity. Backups of every version contain
//! it, near their beginning, and a restored store has the same identity as its original.

use std::{fs, path::Path};

use bytes::Bytes;

use super::{
    BackupDir, BackupError, BackupName, Manifest, delete_backups, list_undamaged, segment, segment_path,
};
use crate::{key::directory::decoy_key, record, store::Store, view::View};

/// The result of [`Store::prune_backups`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pruned {
    /// The number of deleted backups.
    pub deleted: usize,
    /// The total size in bytes of the backup files (segments) that were deleted.
    pub freed: u64,
    /// The number of backups that were not deleted because they come from another store, or are so damaged that their store
    /// cannot be identified.
    pub foreign: usize,
}

impl Store {
    /// Keeps the newest `keep` backups of this store, counted back from the backup `taken`, and deletes the older ones. Backups
    /// that another node has made since `taken` are kept in addition. Backups of other stores are neither counted nor deleted.
    /// Blocks.
    ///
    /// # Errors
    /// After any error, the backups that were to be kept are still intact.
    pub fn prune_backups(&self, dir: &Path, keep: usize, taken: &Manifest) -> Result<Pruned, BackupError> {
        let target = BackupDir::open(dir)?;
        let view = self.snapshot();
        let identity = view.get(&decoy_key())?;

        let mut own = Vec::new();
        let mut kept = Vec::new();
        let mut foreign = 0;
        let mut is_after_taken = false;
        for backup in list_undamaged(dir)? {
            let is_taken = backup == *taken;
            if !read_identity(dir, &backup, &view).is_ok_and(|found| found == identity) {
                foreign += 1;
                kept.push(backup);
            } else if is_after_taken {
                kept.push(backup);
            } else {
                own.push(backup);
            }
            is_after_taken |= is_taken;
        }
        drop(view);

        let deleted = own.len().saturating_sub(keep.max(1));
        kept.extend(own.split_off(deleted));
        Ok(Pruned {
            deleted,
            freed: delete_backups(&target, &own, &kept)?,
            foreign,
        })
    }
}

/// Whether the backup `name` is known to come from a different store than the backups in `others`. Of `others`, only the last
/// backup whose store can be identified is compared.
pub(super) fn is_of_other_store(dir: &Path, name: BackupName, others: &[BackupName]) -> bool {
    let identity_of = |name: &BackupName| {
        let manifest = fs::read(dir.join("manifests").join(name.to_string())).ok()?;
        read_stored_identity(dir, &record::decode(&manifest).ok()?).ok()?
    };

    let Some(identity) = identity_of(&name) else {
        return false;
    };
    let other = others.iter().rev().find_map(identity_of);
    other.is_some_and(|other| other != identity)
}

/// Reads and decrypts the record that identifies the store of a backup. Fails if it is encrypted with a key that `view` does
/// not have.
fn read_identity(dir: &Path, backup: &Manifest, view: &View) -> Result<Option<Bytes>, BackupError> {
    let key = decoy_key();
    let clear = read_stored_identity(dir, backup)?.map(|stored| view.unseal(key.space, &key.bytes, stored));
    Ok(clear.transpose()?)
}

/// Reads the record that identifies the store of a backup, in its stored form, which may be encrypted.
fn read_stored_identity(dir: &Path, backup: &Manifest) -> Result<Option<Bytes>, BackupError> {
    let wanted = decoy_key();
    let mut found = None;
    let mut is_passed = false;
    for part in &backup.parts {
        segment::read(&segment_path(dir, &part.name), part, |(key, value)| {
            is_passed |= key >= wanted;
            if key == wanted {
                found = value;
            }
            Ok(())
        })?;
        if is_passed {
            break;
        }
    }
    Ok(found)
}
