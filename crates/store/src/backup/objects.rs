//! How backups handle message data that is in an S3 bucket. A backup stores the content of each S3 object instead of the record
//! that refers to the object, and stores no object names. So the backup needs no bucket, and a store that is restored from the
//! backup cannot delete the objects of the original store.

use bytes::Bytes;
use message::id::Id;

use super::BackupError;
use crate::{
    blob::{Bucket, BucketError, LoadedObject, OBJECTS_AT_ONCE},
    engine::{StoreError, Write},
    key::{
        Damaged, Key, blob,
        bucket::{self, BUCKET_USAGE, OBJECTS, PENDING_OBJECTS, UNUSED_OBJECTS},
    },
    record::{
        self, Record,
        bucket::{BucketUsage, ObjectContent, ObjectName},
    },
    view::View,
};

/// Whether a record only tracks the state of the S3 bucket. Backups that contain the objects leave such records out.
pub(super) fn is_bucket_state_record(key: &Key) -> bool {
    PENDING_OBJECTS.has(key) || UNUSED_OBJECTS.has(key) || BUCKET_USAGE.has(key)
}

/// Downloads message data from the S3 bucket for a backup. Each entry of `records` that refers to an S3 object and has no value
/// yet gets the object's content as its value.
pub(super) fn download(
    view: &View,
    source: Option<&dyn Bucket>,
    records: &mut [(Key, Option<Bytes>)],
) -> Result<(), BackupError> {
    let mut objects = Vec::new();
    let mut values = Vec::new();
    let is_unread = |(key, value): &&mut (Key, Option<Bytes>)| OBJECTS.has(key) && value.is_none();
    for (key, value) in records.iter_mut().filter(is_unread) {
        objects.push(Damaged::check(key, &view.get(key)?.unwrap_or_default()).map_err(unreadable_error)?);
        values.push(value);
    }

    if !objects.is_empty() {
        let results = source.ok_or(BucketError::NotConfigured)?.download_all(&objects);
        for (value, result) in values.into_iter().zip(results) {
            *value = Some(result?.content());
        }
    }
    Ok(())
}

/// The S3 bucket into which a restore uploads message data.
#[derive(Clone, Copy)]
pub struct RestoreBucket<'b> {
    /// The bucket that the restored store will use.
    pub bucket: &'b dyn Bucket,
    /// Generates the ids of uploads, which become part of the objects' names.
    pub new_id: &'b dyn Fn() -> Id,
}

/// During a restore, uploads the backup's S3 objects to the bucket under new names. If the restored store has no bucket, the
/// message data in the objects is written to the store itself.
pub(super) struct ObjectRestorer<'b> {
    target: Option<RestoreBucket<'b>>,
    waiting: Vec<LoadedObject>,
    usage: BucketUsage,
}

impl<'b> ObjectRestorer<'b> {
    pub(super) fn new(target: Option<RestoreBucket<'b>>) -> Self {
        Self {
            target,
            waiting: Vec::new(),
            usage: BucketUsage::default(),
        }
    }

    /// Converts a record of the backup into the writes for the restored store. Only the records of S3 objects are changed; all
    /// other records are written as they are.
    pub(super) fn convert(&mut self, (key, value): Write) -> Result<Vec<Write>, BackupError> {
        let Some((tenant, (id, first))) = OBJECTS.parse(&key.bytes).filter(|_| OBJECTS.has(&key)) else {
            return Ok(vec![(key, value)]);
        };

        let value = value.unwrap_or_default();
        let content: ObjectContent = Damaged::check(&key, &value).map_err(unreadable_error)?;
        let Some(target) = self.target else {
            let keys = (first..content.blob.chunks).map(|number| blob::chunk(tenant, id, number));
            return Ok(keys.zip(content.chunks.into_iter().map(Some)).collect());
        };
        if self.usage.objects == 0 {
            target.bucket.begin_restore()?;
        }

        let name = ObjectName {
            tenant,
            blob: id,
            first,
            upload: (target.new_id)(),
        };
        let object = LoadedObject::new(name, content.blob, value);
        let written = encode_as_write(key, object.record())?;
        self.usage = self.usage.plus(object.record());
        self.waiting.push(object);
        if self.waiting.len() == OBJECTS_AT_ONCE {
            self.upload()?;
        }
        Ok(vec![written])
    }

    /// Uploads the S3 objects that `convert` has collected from the backup to the restored store's bucket.
    pub(super) fn upload(&mut self) -> Result<(), BucketError> {
        match self.target.filter(|_| !self.waiting.is_empty()) {
            Some(target) => target.bucket.upload_all(&std::mem::take(&mut self.waiting)),
            None => Ok(()),
        }
    }

    /// Returns the write that stores the number and total size of the restored S3 objects; `None` if there are no objects.
    pub(super) fn bucket_usage_write(&self) -> Result<Option<Write>, StoreError> {
        if self.usage.objects == 0 {
            return Ok(None);
        }
        encode_as_write(bucket::usage_key(), &self.usage).map(Some)
    }
}

fn encode_as_write(key: Key, row: &impl Record) -> Result<Write, StoreError> {
    Ok((key, Some(record::encode(row).map_err(unreadable_error)?)))
}

fn unreadable_error(error: impl std::error::Error) -> StoreError {
    StoreError::Unreadable(error.to_string())
}
