//! Chunks in a bucket of object storage (S3). The store has the records of objects and defines their format, while an
//! implementation of [`Bucket`] makes the requests.

use std::{any::Any, pin::Pin};

use bytes::Bytes;
use message::id::CommandId;

use super::BlobError;
use crate::{
    chunk,
    key::blob,
    read::undamaged,
    record::{
        self,
        blob::BlobRow,
        bucket::{ObjectContent, ObjectName, StoredObject, chunk_numbers_of_object},
    },
    store::Store,
    view::View,
};

/// How many objects background work transfers at the same time, and therefore holds in memory.
pub const OBJECTS_AT_ONCE: usize = 16;

/// Why an object cannot be read or written. None of these errors means that the store is damaged: a retry may succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// The store has records of objects in a bucket, but no bucket is configured.
    #[error("mail was moved to a bucket, but bucket.url is not set")]
    NotConfigured,
    /// The bucket does not answer, or refuses the request.
    #[error("the bucket is unavailable: {0}")]
    Unavailable(String),
    /// The bucket says that it has no such object.
    #[error("the bucket has no object {0}")]
    Missing(ObjectName),
    /// The content that the bucket returned does not match the object's record.
    #[error("the bucket has returned wrong data for object {0}")]
    Wrong(ObjectName),
}

impl BucketError {
    /// Whether the error concerns the whole bucket, so that other objects cannot be read either.
    #[must_use]
    pub const fn is_outage(&self) -> bool {
        matches!(self, Self::NotConfigured | Self::Unavailable(_))
    }
}

/// The future that [`Bucket::upload_directly`] returns.
pub type DirectUpload<'b> = Pin<Box<dyn Future<Output = Result<(), BucketError>> + Send + 'b>>;

/// A bucket of object storage (S3). `prefetch` and the methods that return a `Result` block, for a limited time.
pub trait Bucket: Any + Send + Sync {
    /// Returns the stored form of one chunk of an object, from a cache if possible. The cache may grow only if `has_space` is
    /// true.
    fn chunk(&self, object: &StoredObject, number: u32, has_space: bool) -> Result<Bytes, BucketError>;

    /// Downloads objects into the cache, in parallel. If a download fails, the later read of that object reports the failure.
    fn prefetch(&self, _objects: &mut dyn Iterator<Item = StoredObject>) {}

    /// Downloads objects, bypassing any cache. Returns one result for each object, in the same order.
    fn download_all(&self, objects: &[StoredObject]) -> Vec<Result<LoadedObject, BucketError>>;

    /// Uploads objects, and checks that they can be downloaded.
    fn upload_all(&self, objects: &[LoadedObject]) -> Result<(), BucketError>;

    /// Called before the restore of a backup uploads its first object to the bucket. At that moment, any objects in the bucket
    /// belong to other stores.
    fn begin_restore(&self) -> Result<(), BucketError> {
        Ok(())
    }

    /// Whether the data of large messages should go straight to the bucket. If so, the data is held in memory for
    /// [`Self::upload_directly`], instead of being written to the store.
    fn takes_direct_uploads(&self) -> bool {
        false
    }

    /// Uploads the objects of a new blob straight to the bucket, while the client that sent the message waits. The objects are
    /// first recorded as pending uploads, by a command with the given id.
    fn upload_directly(
        &self,
        _store: &Store,
        _id: CommandId,
        _objects: Vec<LoadedObject>,
    ) -> DirectUpload<'_> {
        Box::pin(async { Err(BucketError::NotConfigured) })
    }

    /// Reports that a blob which was meant to be uploaded straight to the bucket is written to the store instead, and why.
    fn note_fallback(&self, _reason: &str) {}
}

/// An object of the bucket, loaded into memory. Its content matches the checksum in its record.
#[derive(Clone, Debug)]
pub struct LoadedObject {
    record: StoredObject,
    content: Bytes,
}

impl LoadedObject {
    /// Estimates the uncompressed size of an object in bytes. Returns 0 if the record of its blob cannot be read.
    #[must_use]
    pub fn estimate(view: &View, name: ObjectName) -> u64 {
        blob_row(view, name).map_or(0, |row| {
            let chunks = chunk_numbers_of_object(name.first, &row).len() as u64;
            row.octets * chunks / u64::from(row.chunks.max(1))
        })
    }

    /// Announces the reads that [`Self::pack`] will make for these objects, so that a remote engine can fetch them together.
    pub fn preload(view: &View, names: &[ObjectName]) {
        view.preload(names.iter().flat_map(|&name| {
            let numbers = blob_row(view, name).map_or(0..0, |row| chunk_numbers_of_object(name.first, &row));
            let chunks = numbers.map(move |number| blob::chunk(name.tenant, name.blob, number));
            chunks.chain([blob::blob(name.tenant, name.blob)])
        }));
    }

    /// Builds an object from chunks in the store. Fails if a chunk is missing or damaged. Blocks.
    pub fn pack(view: &View, name: ObjectName) -> Result<Self, BlobError> {
        let tenant = name.tenant;
        let id = name.blob;
        let chunk = name.first;
        let row = undamaged(view, &blob::blob(tenant, id))?.ok_or(BlobError::Missing { id, chunk })?;
        let blob = BlobRow { refs: 0, ..row };

        let mut chunks = Vec::new();
        for chunk in chunk_numbers_of_object(name.first, &blob) {
            let stored = view.get(&blob::chunk(tenant, id, chunk))?;
            let stored = stored.ok_or(BlobError::Missing { id, chunk })?;
            chunk::verify_and_read_header(&stored).map_err(|why| BlobError::Damaged { id, chunk, why })?;
            chunks.push(stored);
        }
        Self::of_chunks(name, blob, chunks)
    }

    pub(super) fn of_chunks(name: ObjectName, blob: BlobRow, chunks: Vec<Bytes>) -> Result<Self, BlobError> {
        let content = record::encode(&ObjectContent { blob, chunks });
        let content = content.map_err(|error| BlobError::Damaged {
            id: name.blob,
            chunk: name.first,
            why: error.1,
        })?;
        Ok(Self::new(name, blob, content))
    }

    pub(crate) fn new(name: ObjectName, blob: BlobRow, content: Bytes) -> Self {
        let record = StoredObject {
            name,
            octets: content.len() as u64,
            checksum: *blake3::hash(&content).as_bytes(),
            blob,
        };
        Self { record, content }
    }

    /// Checks the content that a bucket has returned against the object's record, by size and checksum.
    pub fn verify(record: &StoredObject, content: Bytes) -> Result<Self, BucketError> {
        let found = Self::new(record.name, record.blob, content);
        if found.record != *record {
            return Err(BucketError::Wrong(record.name));
        }
        Ok(found)
    }

    /// The record that the store keeps about this object: its name, size and checksum.
    #[must_use]
    pub const fn record(&self) -> &StoredObject {
        &self.record
    }

    /// The bytes of the object, as they are stored in the bucket.
    #[must_use]
    pub fn content(&self) -> Bytes {
        self.content.clone()
    }

    /// The object's chunks in their stored form, each with its number within the blob.
    pub fn chunks(&self) -> Result<Vec<(u32, Bytes)>, BucketError> {
        let content = record::decode::<ObjectContent>(&self.content);
        let content = content.map_err(|_| BucketError::Wrong(self.record.name))?;
        Ok(self.record.chunks().zip(content.chunks).collect())
    }
}

fn blob_row(view: &View, name: ObjectName) -> Option<BlobRow> {
    undamaged(view, &blob::blob(name.tenant, name.blob)).ok()?
}
