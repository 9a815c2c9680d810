//! The command that moves message data to object storage (a bucket).
//!
//! An object is pending, then in use, then unused. It may skip the second state, but never goes back. Only unused objects are
//! deleted. Therefore each step can be repeated or interrupted, and two nodes can work at the same time.

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Outcome, Rejected, Transaction},
    key::{
        Key, blob, bucket,
        encryption::{all_encrypted_marker_key, sealed_marker_key},
    },
    record::{
        bucket::{BucketUsage, ObjectName, StoredObject},
        encryption::EncryptionMark,
    },
};

/// Changes the state of an object in the bucket: pending, in use, or unused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Offload {
    /// Records an object as pending, before it is uploaded.
    Begin(ObjectName),
    /// Completes an upload to the S3 bucket: deletes the local chunks, and records the uploaded object in their place. The object
    /// is marked as unused instead if its upload was abandoned, if the message data was deleted, or if another object has already
    /// replaced the chunks.
    Finish(StoredObject),
    /// Marks an object as unused, if its upload is still pending.
    Abandon(ObjectName),
    /// Removes the record of an unused S3 object, after the object was deleted from the bucket. The timestamp says when the
    /// object became unused, and is part of the record's key.
    Forget(Timestamp, ObjectName),
    /// Completes an upload to the S3 bucket like `Finish`, but the new object may also replace an object that is in use. Rejected
    /// if the upload was abandoned. Used for encrypted copies of objects, and for messages that are uploaded straight to the
    /// bucket.
    Replace(StoredObject),
}

impl Offload {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        match self {
            Self::Begin(name) => tx.put(bucket::pending_object_key(name), name)?,
            Self::Finish(object) if may_be_unencrypted(object, tx)? => abandon_upload(&object.name, tx)?,
            Self::Finish(object) => finish_upload(object, tx)?,
            Self::Replace(object) => replace_object(object, tx)?,
            Self::Abandon(name) if tx.exists(&bucket::pending_object_key(name))? => abandon_upload(name, tx)?,
            Self::Abandon(_) => {}
            Self::Forget(since, name) => tx.delete(bucket::unused_object_key(*since, name)),
        }
        Ok(Outcome::Done)
    }
}

/// Whether an S3 object may contain unencrypted chunks although the store encrypts all new data. That is the case if the object's
/// upload began before the encryption of existing data was complete.
fn may_be_unencrypted(object: &StoredObject, tx: &Transaction<'_>) -> Result<bool, Rejected> {
    Ok(match tx.find::<EncryptionMark>(&all_encrypted_marker_key())? {
        Some(complete) => object.name.upload.timestamp() < complete.since,
        None => tx.exists(&sealed_marker_key())?,
    })
}

fn replace_object(object: &StoredObject, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    if !tx.exists(&bucket::pending_object_key(&object.name))? {
        return Err(Rejected::Stale("the upload was abandoned"));
    }
    // Release the old S3 object only if the blob still exists. The object of a deleted blob is left to garbage collection, which
    // removes it together with the blob's chunks.
    if tx.exists(&blob::blob(object.name.tenant, object.name.blob))? {
        release_object(bucket::used_object_key(&object.name), tx)?;
    }
    finish_upload(object, tx)
}

fn finish_upload(object: &StoredObject, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    let name = &object.name;
    let is_needed =
        tx.exists(&blob::blob(name.tenant, name.blob))? && !tx.exists(&bucket::used_object_key(name))?;
    if !is_needed || !tx.exists(&bucket::pending_object_key(name))? {
        return abandon_upload(name, tx);
    }

    tx.delete(bucket::pending_object_key(name));
    for chunk in object.chunks() {
        tx.delete(blob::chunk(name.tenant, name.blob, chunk));
    }
    tx.put(bucket::used_object_key(name), object)?;
    tx.put(bucket::usage_key(), &read_usage(tx)?.plus(object))
}

/// Gives up a pending upload to the S3 bucket, and marks its object for deletion, unless the store already uses that object.
fn abandon_upload(name: &ObjectName, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    tx.delete(bucket::pending_object_key(name));
    match tx.find::<StoredObject>(&bucket::used_object_key(name))? {
        Some(used) if used.name == *name => Ok(()),
        _ => tx.put(bucket::unused_object_key(tx.at, name), name),
    }
}

/// Marks the object whose record is at `key` as unused, so that it is deleted from the bucket. Does nothing if there is no
/// record.
pub(super) fn release_object(key: Key, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    if !tx.exists(&key)? {
        return Ok(());
    }
    if let Some(object) = tx.find_undamaged::<StoredObject>(&key)? {
        tx.put(bucket::unused_object_key(tx.at, &object.name), &object.name)?;
        tx.put(bucket::usage_key(), &read_usage(tx)?.minus(&object))?;
    }
    tx.delete(key);
    Ok(())
}

fn read_usage(tx: &Transaction<'_>) -> Result<BucketUsage, Rejected> {
    Ok(tx.find_undamaged(&bucket::usage_key())?.unwrap_or_default())
}
