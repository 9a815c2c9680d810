//! Chunks in a bucket of object storage. The store has the records and the format of objects; requests are made by a [`Bucket`].

use std::{any::Any, pin::Pin};

use bytes::Bytes;
use message::id::CommandId;

use super::{BlobError, chunk};
use crate::{
    key::blob,
    read::undamaged,
    record::{
        self,
        blob::BlobRow,
        bucket::{ObjectContent, ObjectName, StoredObject, chunks_from},
    },
    store::Store,
    view::View,
};

/// Objects that background work transfers at the same time, and so has in memory.
pub const OBJECTS_AT_ONCE: usize = 16;

/// Why an object cannot be read or written. None of these is damage to the store: the next attempt may succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// The store has objects, but no bucket.
    #[error("mail was moved to a bucket, but bucket.url is not set")]
    NotConfigured,
    /// The bucket does not answer, or refuses.
    #[error("the bucket is unavailable: {0}")]
    Unavailable(String),
    /// The bucket says that it has no such object.
    #[error("the bucket has no object {0}")]
    Missing(ObjectName),
    /// The bucket has sent something else than was stored.
    #[error("the bucket has returned wrong data for object {0}")]
    Wrong(ObjectName),
}

impl BucketError {
    /// Whether other objects cannot be read either.
    #[must_use]
    pub const fn is_outage(&self) -> bool {
        matches!(self, Self::NotConfigured | Self::Unavailable(_))
    }
}

/// A running [`Bucket::upload_directly`].
pub type DirectUpload<'b> = Pin<Box<dyn Future<Output = Result<(), BucketError>> + Send + 'b>>;

/// Object storage. The methods that return a `Result` block, for a limited time, and so does `prefetch`.
pub trait Bucket: Any + Send + Sync {
    /// The stored form of a chunk, from a cache if possible. The cache grows only if the disk `has_space`.
    fn chunk(&self, object: &StoredObject, number: u32, has_space: bool) -> Result<Bytes, BucketError>;

    /// Downloads objects into the cache side by side. The reads that follow report a failure.
    fn prefetch(&self, _objects: &mut dyn Iterator<Item = StoredObject>) {}

    /// Downloads objects, never from a cache. There is a result for each, in their order.
    fn download_all(&self, objects: &[StoredObject]) -> Vec<Result<LoadedObject, BucketError>>;

    /// Uploads objects, and checks that they can be downloaded.
    fn upload_all(&self, objects: &[LoadedObject]) -> Result<(), BucketError>;

    /// Is called before the first upload of a restore, while all objects in the bucket still belong to other stores.
    fn begin_restore(&self) -> Result<(), BucketError> {
        Ok(())
    }

    /// Whether large blobs should be held for [`Self::upload_directly`].
    fn takes_direct_uploads(&self) -> bool {
        false
    }

    /// Records the objects of a new blob as pending, with a command of this id, and uploads them. A client waits for that.
    fn upload_directly(
        &self,
        _store: &Store,
        _id: CommandId,
        _objects: Vec<LoadedObject>,
    ) -> DirectUpload<'_> {
        Box::pin(async { Err(BucketError::NotConfigured) })
    }

    /// Reports a blob that was held for a direct upload, but is written to the store.
    fn note_fallback(&self, _reason: &str) {}
}

/// An object with content that matches its checksum.
#[derive(Clone, Debug)]
pub struct LoadedObject {
    record: StoredObject,
    content: Bytes,
}

impl LoadedObject {
    /// About the size that an object would have without compression; 0 if its blob cannot be read.
    #[must_use]
    pub fn estimate(view: &View, name: ObjectName) -> u64 {
        blob_row(view, name).map_or(0, |row| {
            let chunks = chunks_from(name.first, &row).len() as u64;
            row.octets * chunks / u64::from(row.chunks.max(1))
        })
    }

    /// Announces the reads that [`Self::pack`] makes for these objects.
    pub fn preload(view: &View, names: &[ObjectName]) {
        view.preload(names.iter().flat_map(|&name| {
            let numbers = blob_row(view, name).map_or(0..0, |row| chunks_from(name.first, &row));
            let chunks = numbers.map(move |number| blob::chunk(name.tenant, name.blob, number));
            chunks.chain([blob::blob(name.tenant, name.blob)])
        }));
    }

    /// Makes an object of local chunks, unless they are damaged. Blocks.
    pub fn pack(view: &View, name: ObjectName) -> Result<Self, BlobError> {
        let (tenant, id, chunk) = (name.tenant, name.blob, name.first);
        let row = undamaged(view, &blob::blob(tenant, id))?.ok_or(BlobError::Missing { id, chunk })?;
        let blob = BlobRow { refs: 0, ..row };
        let mut chunks = Vec::new();
        for chunk in chunks_from(name.first, &blob) {
            let stored = view.get(&blob::chunk(tenant, id, chunk))?;
            let stored = stored.ok_or(BlobError::Missing { id, chunk })?;
            chunk::head(&stored).map_err(|why| BlobError::Damaged { id, chunk, why })?;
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

    /// Compares what a bucket has sent with the record of the object.
    pub fn verify(record: &StoredObject, content: Bytes) -> Result<Self, BucketError> {
        let found = Self::new(record.name, record.blob, content);
        (found.record == *record)
            .then_some(found)
            .ok_or(BucketError::Wrong(record.name))
    }

    /// Its record.
    #[must_use]
    pub const fn record(&self) -> &StoredObject {
        &self.record
    }

    /// What the bucket stores.
    #[must_use]
    pub fn content(&self) -> Bytes {
        self.content.clone()
    }

    /// Its chunks with their numbers, in their stored form.
    pub fn chunks(&self) -> Result<Vec<(u32, Bytes)>, BucketError> {
        let content = record::decode::<ObjectContent>(&self.content);
        let content = content.map_err(|_| BucketError::Wrong(self.record.name))?;
        Ok(self.record.chunks().zip(content.chunks).collect())
    }
}

fn blob_row(view: &View, name: ObjectName) -> Option<BlobRow> {
    undamaged(view, &blob::blob(name.tenant, name.blob)).ok()?
}
