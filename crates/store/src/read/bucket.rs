//! Reads about object storage: which objects are in the bucket, which data has to move there, and which objects have to be
//! deleted.

use std::collections::{BTreeSet, HashSet};

use message::{
    id::{BlobId, Id, TenantId},
    time::Timestamp,
};

use super::{ReadError, directory::decoy_key, undamaged};
use crate::{
    engine::StoreError,
    key::{
        KeyRange, Keyspace, PREFIX_OCTETS, SYSTEM_TENANT,
        blob::{self, CHUNKS},
        bucket::{self, PENDING_OBJECTS, UNUSED_OBJECTS},
        first_key_after_prefix, next_possible_key, spool,
    },
    record::bucket::{BucketUsage, CHUNKS_PER_OBJECT, ObjectName, StoredObject},
    view::View,
};

/// The most keys that one call examines in the search for message data that can move to the S3 bucket.
const MAX_EXAMINED_KEYS: usize = 1024;

/// How often one preload of records may jump past keys that are of no interest, in the search for message data to move to the S3
/// bucket. Each jump costs a round trip to the database.
const MAX_SKIPS_PER_PRELOAD: usize = 32;

/// Reads the number and total size of the bucket objects that are in use.
pub fn usage(view: &View) -> Result<BucketUsage, StoreError> {
    Ok(undamaged(view, &bucket::usage_key())?.unwrap_or_default())
}

/// Reads the record of the bucket object that holds a chunk; `None` if the chunk was not moved to the bucket.
pub fn object(
    view: &View,
    tenant: TenantId,
    blob: BlobId,
    chunk: u32,
) -> Result<Option<StoredObject>, StoreError> {
    undamaged(view, &bucket::object(tenant, blob, chunk))
}

/// Lists at most `limit` S3 objects whose upload is not finished, the oldest first.
pub fn pending(view: &View, limit: usize) -> Result<Vec<ObjectName>, StoreError> {
    let rows = PENDING_OBJECTS.records(view, PENDING_OBJECTS.tenant_range(SYSTEM_TENANT));
    rows.take(limit).map(|row| Ok(row?.1)).collect()
}

/// Lists at most `limit` S3 objects that are no longer needed, each with the time since which it is unused, the longest unused
/// first.
pub fn unused(view: &View, limit: usize) -> Result<Vec<(Timestamp, ObjectName)>, StoreError> {
    let rows = UNUSED_OBJECTS.records(view, UNUSED_OBJECTS.tenant_range(SYSTEM_TENANT));
    rows.take(limit)
        .map(|row| row.map(|((since, _), name)| (since, name)))
        .collect()
}

/// Returns the upload ids of all S3 objects that are still being uploaded or are no longer needed. Only keys are read, so an
/// object with a damaged record counts too.
pub fn pending_or_unused(view: &View) -> Result<HashSet<Id>, StoreError> {
    let mut uploads = HashSet::new();
    for key in view.keys(PENDING_OBJECTS.tenant_range(SYSTEM_TENANT)) {
        if let Some((_, upload)) = PENDING_OBJECTS.parse(&key?.bytes) {
            uploads.insert(upload);
        }
    }
    for key in view.keys(UNUSED_OBJECTS.tenant_range(SYSTEM_TENANT)) {
        if let Some((_, (_, upload))) = UNUSED_OBJECTS.parse(&key?.bytes) {
            uploads.insert(upload);
        }
    }
    Ok(uploads)
}

/// Returns the upload ids of those objects in `names` that are in use, or may be in use because their record is damaged.
pub fn in_use(view: &View, names: &[ObjectName]) -> Result<HashSet<Id>, StoreError> {
    view.preload(names.iter().map(bucket::used_object_key));

    let mut uploads = HashSet::new();
    for name in names {
        let Some(value) = view.get(&bucket::used_object_key(name))? else {
            continue;
        };
        let record = crate::record::decode::<StoredObject>(&value).ok();
        if record.is_none_or(|object| object.name == *name) {
            uploads.insert(name.upload);
        }
    }
    Ok(uploads)
}

/// Returns a public id for this store and its copies, derived from the random key that a store gets when it is first used.
pub fn fingerprint(view: &View) -> Result<Option<Id>, ReadError> {
    let Some(secret) = decoy_key(view)? else {
        return Ok(None);
    };
    let hash = blake3::derive_key("angarium fingerprint of a store", &secret.key);
    Ok(hash.first_chunk().copied().map(Id::from_bytes))
}

/// A search for message data to move to the bucket: local chunks that were stored before a time, and whose message has left the
/// mail queue. The search reads only the keys of local chunks, so its cost does not depend on how much was already moved.
#[derive(Debug)]
pub struct MovableSearch {
    before: Timestamp,
    /// The old blobs that must not move to the bucket because a message in the spool still needs them. Only blobs whose id
    /// differs from their message's id are listed.
    spooled: BTreeSet<BlobId>,
    position: Option<Vec<u8>>,
}

impl MovableSearch {
    /// Begins a search for message data that can move to the S3 bucket because it was stored before the time `before`.
    pub fn begin(view: &View, before: Timestamp) -> Result<Self, StoreError> {
        let mut spooled = BTreeSet::new();
        for row in spool::MESSAGES.records_of_all_tenants(view)? {
            let (_, _, message) = row?;
            if let Some(blob) = message.other_blob
                && blob.id().timestamp() < before
            {
                spooled.insert(blob);
            }
        }

        // No data moves to the bucket while the store is still encrypting its existing data, because chunks must not reach the
        // bucket unencrypted.
        let may_move = !view.is_sealed()? || view.is_all_encrypted()?;
        Ok(Self {
            before,
            spooled,
            position: may_move.then(Vec::new),
        })
    }

    /// Whether the search has examined all keys.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.position.is_none()
    }

    /// If the store is in a remote database, prefetches in one batch the records that the search needs for its next `limit` keys.
    pub fn preload(&self, view: &View, limit: usize) {
        self.preload_among(view, limit, &|_| true);
    }

    /// If the store is in a remote database, prefetches in one batch the records that [`Self::next_among`] needs for its next
    /// `limit` keys, but only for the blobs that `is_wanted` selects.
    pub fn preload_among(&self, view: &View, limit: usize, is_wanted: &dyn Fn(BlobId) -> bool) {
        // The upcoming blobs are listed lazily, because `preload` consumes the iterator only if the store is in a remote
        // database.
        let blobs = std::iter::once_with(|| self.find_upcoming_blobs(view, limit, is_wanted)).flatten();
        view.preload(
            blobs.flat_map(|(tenant, id)| [blob::blob(tenant, id), spool::message(tenant, id.id().into())]),
        );
    }

    /// Lists the blobs of the next `limit` chunks that the search for data to move to the S3 bucket will examine.
    fn find_upcoming_blobs(
        &self,
        view: &View,
        limit: usize,
        is_wanted: &dyn Fn(BlobId) -> bool,
    ) -> Vec<(TenantId, BlobId)> {
        let mut blobs = Vec::new();
        let mut position = self.position.clone();
        for _ in 0..MAX_SKIPS_PER_PRELOAD {
            let Some(start) = position.take() else { break };
            let keys = view.keys(KeyRange::all(Keyspace::Blob).starting(start));
            for key in keys.map_while(Result::ok).take(limit - blobs.len()) {
                let Some((tenant, (blob, _))) = self.parse_old_chunk(&key.bytes, is_wanted) else {
                    position = first_key_after_partition(&key.bytes);
                    break;
                };
                blobs.push((tenant, blob));
            }
        }
        blobs
    }

    /// Parses the key of a chunk into its ids; `None` unless the chunk is old enough to move to the bucket and `is_wanted`
    /// accepts its blob. After `None`, the caller can skip all further keys with the same tenant, partition and table, because
    /// blob ids sort by time.
    fn parse_old_chunk(
        &self,
        key: &[u8],
        is_wanted: &dyn Fn(BlobId) -> bool,
    ) -> Option<(TenantId, (BlobId, u32))> {
        let chunk = CHUNKS.parse(key);
        chunk.filter(|(_, (blob, _))| blob.id().timestamp() < self.before && is_wanted(*blob))
    }

    /// Finds the next chunks of message data to move to the S3 bucket, and returns the name for the object that will hold them.
    /// Returns `None` at the end of the search, or after many keys without a result; [`Self::is_done`] tells which.
    pub fn next(&mut self, view: &View, upload: Id) -> Result<Option<ObjectName>, StoreError> {
        self.next_among(view, upload, &|_| true)
    }

    /// Finds the next chunks to move to the bucket, like [`Self::next`], but only among the blobs for which `is_wanted` is true.
    /// `is_wanted` must give the same answer for all blobs of a partition.
    pub fn next_among(
        &mut self,
        view: &View,
        upload: Id,
        is_wanted: &dyn Fn(BlobId) -> bool,
    ) -> Result<Option<ObjectName>, StoreError> {
        for _ in 0..MAX_EXAMINED_KEYS {
            let Some(start) = self.position.take() else { break };
            let Some(key) = view.first_key(KeyRange::all(Keyspace::Blob).starting(start))? else {
                break;
            };
            let Some((tenant, (blob, first))) = self.parse_old_chunk(&key.bytes, is_wanted) else {
                self.position = first_key_after_partition(&key.bytes);
                continue;
            };

            self.position = Some(next_possible_key(&key.bytes));
            if first.is_multiple_of(CHUNKS_PER_OBJECT)
                && view.has(&blob::blob(tenant, blob))?
                && !view.has(&spool::message(tenant, blob.id().into()))?
                && !self.spooled.contains(&blob)
            {
                return Ok(Some(ObjectName {
                    tenant,
                    blob,
                    first,
                    upload,
                }));
            }
        }
        Ok(None)
    }
}

/// Returns the first key after all keys with the same tenant, partition and table as `key`.
fn first_key_after_partition(key: &[u8]) -> Option<Vec<u8>> {
    first_key_after_prefix(key.get(..PREFIX_OCTETS).unwrap_or(key))
}
