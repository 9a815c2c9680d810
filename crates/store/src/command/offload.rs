//! Moves message data to a bucket.
//!
//! An object is pending, then in use, then unused; it may skip the second state, but never goes back. Only unused objects
//! are deleted. Therefore each step can be repeated or interrupted, and two nodes can work at the same time.

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Outcome, Rejected, Transaction},
    key::{
        Key, blob, bucket,
        encryption::{complete_mark, sealed_mark},
    },
    record::{
        bucket::{BucketUsage, ObjectName, StoredObject},
        encryption::EncryptionMark,
    },
};

/// Changes the state of an object.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Offload {
    /// Records an object before it is uploaded.
    Begin(ObjectName),
    /// Replaces chunks by an object that was uploaded. The object is unused instead if its upload was abandoned, if the blob
    /// was deleted, or if another object has replaced the chunks.
    Finish(StoredObject),
    /// Makes an object unused, if it is still pending.
    Abandon(ObjectName),
    /// Removes the record of an object that was unused since this time, and has been deleted.
    Forget(Timestamp, ObjectName),
    /// Like `Finish`, but also replaces another object, and is rejected if the upload was abandoned. It is for encrypted copies
    /// and for direct uploads.
    Replace(StoredObject),
}

impl Offload {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        match self {
            Self::Begin(name) => tx.put(bucket::pending(name), name)?,
            Self::Finish(object) if may_be_clear(object, tx)? => abandon(&object.name, tx)?,
            Self::Finish(object) => finish(object, tx)?,
            Self::Replace(object) => replace(object, tx)?,
            Self::Abandon(name) if tx.exists(&bucket::pending(name))? => abandon(name, tx)?,
            Self::Abandon(_) => {}
            Self::Forget(since, name) => tx.delete(bucket::unused(*since, name)),
        }
        Ok(Outcome::Done)
    }
}

/// Whether an object of a sealed store was packed while some chunks were not encrypted yet.
fn may_be_clear(object: &StoredObject, tx: &Transaction<'_>) -> Result<bool, Rejected> {
    Ok(match tx.find::<EncryptionMark>(&complete_mark())? {
        Some(complete) => object.name.upload.timestamp() < complete.since,
        None => tx.exists(&sealed_mark())?,
    })
}

fn replace(object: &StoredObject, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    if !tx.exists(&bucket::pending(&object.name))? {
        return Err(Rejected::Stale("the upload was abandoned"));
    }
    // The object of a deleted blob stands for its chunks until they are reaped.
    if tx.exists(&blob::blob(object.name.tenant, object.name.blob))? {
        release_object(bucket::used(&object.name), tx)?;
    }
    finish(object, tx)
}

fn finish(object: &StoredObject, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    let name = &object.name;
    let is_needed = tx.exists(&blob::blob(name.tenant, name.blob))? && !tx.exists(&bucket::used(name))?;
    if !is_needed || !tx.exists(&bucket::pending(name))? {
        return abandon(name, tx);
    }
    tx.delete(bucket::pending(name));
    for chunk in object.chunks() {
        tx.delete(blob::chunk(name.tenant, name.blob, chunk));
    }
    tx.put(bucket::used(name), object)?;
    tx.put(bucket::usage(), &usage(tx)?.plus(object))
}

fn abandon(name: &ObjectName, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    tx.delete(bucket::pending(name));
    match tx.find::<StoredObject>(&bucket::used(name))? {
        Some(used) if used.name == *name => Ok(()),
        _ => tx.put(bucket::unused(tx.at, name), name),
    }
}

/// Makes the object at a key unused, if there is one.
pub(super) fn release_object(key: Key, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    if !tx.exists(&key)? {
        return Ok(());
    }
    if let Some(object) = tx.find_undamaged::<StoredObject>(&key)? {
        tx.put(bucket::unused(tx.at, &object.name), &object.name)?;
        tx.put(bucket::usage(), &usage(tx)?.minus(&object))?;
    }
    tx.delete(key);
    Ok(())
}

fn usage(tx: &Transaction<'_>) -> Result<BucketUsage, Rejected> {
    Ok(tx.find_undamaged(&bucket::usage())?.unwrap_or_default())
}
