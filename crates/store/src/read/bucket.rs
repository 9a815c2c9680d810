//! What is in the bucket, and what has to be moved there or deleted.

use std::collections::{BTreeSet, HashSet};

use message::{
    id::{BlobId, Id, TenantId},
    time::Timestamp,
};

use super::{ReadError, directory::decoy_key, undamaged};
use crate::{
    engine::StoreError,
    key::{
        KeyRange, Keyspace, PREFIX_OCTETS, SYSTEM_TENANT, after_prefix,
        blob::{self, CHUNKS},
        bucket::{self, PENDING_OBJECTS, UNUSED_OBJECTS},
        spool, successor,
    },
    record::bucket::{BucketUsage, CHUNKS_PER_OBJECT, ObjectName, StoredObject},
    view::View,
};

/// Keys that one search for old chunks examines at once.
const MAX_EXAMINED: usize = 1024;

/// Other tables and partitions that one preload skips. Each of them costs a round trip.
const MAX_SKIPPED: usize = 32;

/// The objects that are in use.
pub fn usage(view: &View) -> Result<BucketUsage, StoreError> {
    Ok(undamaged(view, &bucket::usage())?.unwrap_or_default())
}

/// The object that has a chunk, if the chunk was moved.
pub fn object(
    view: &View,
    tenant: TenantId,
    blob: BlobId,
    chunk: u32,
) -> Result<Option<StoredObject>, StoreError> {
    undamaged(view, &bucket::object(tenant, blob, chunk))
}

/// The oldest objects whose upload is not finished.
pub fn pending(view: &View, limit: usize) -> Result<Vec<ObjectName>, StoreError> {
    let rows = PENDING_OBJECTS.records(view, PENDING_OBJECTS.of_tenant(SYSTEM_TENANT));
    rows.take(limit).map(|row| Ok(row?.1)).collect()
}

/// The objects that have been unused for the longest time, and since when.
pub fn unused(view: &View, limit: usize) -> Result<Vec<(Timestamp, ObjectName)>, StoreError> {
    let rows = UNUSED_OBJECTS.records(view, UNUSED_OBJECTS.of_tenant(SYSTEM_TENANT));
    rows.take(limit)
        .map(|row| row.map(|((since, _), name)| (since, name)))
        .collect()
}

/// The uploads of all pending and unused objects. Only keys are read, so a damaged record counts too.
pub fn pending_or_unused(view: &View) -> Result<HashSet<Id>, StoreError> {
    let mut uploads = HashSet::new();
    for key in view.keys(PENDING_OBJECTS.of_tenant(SYSTEM_TENANT)) {
        if let Some((_, upload)) = PENDING_OBJECTS.parse(&key?.bytes) {
            uploads.insert(upload);
        }
    }
    for key in view.keys(UNUSED_OBJECTS.of_tenant(SYSTEM_TENANT)) {
        if let Some((_, (_, upload))) = UNUSED_OBJECTS.parse(&key?.bytes) {
            uploads.insert(upload);
        }
    }
    Ok(uploads)
}

/// The uploads of those among these objects that are in use, or may be because their record is damaged.
pub fn in_use(view: &View, names: &[ObjectName]) -> Result<HashSet<Id>, StoreError> {
    view.preload(names.iter().map(bucket::used));

    let mut uploads = HashSet::new();
    for name in names {
        let Some(value) = view.get(&bucket::used(name))? else {
            continue;
        };
        let record = crate::record::decode::<StoredObject>(&value).ok();
        if record.is_none_or(|object| object.name == *name) {
            uploads.insert(name.upload);
        }
    }
    Ok(uploads)
}

/// A public name for this store and its copies, derived from the random key that a store gets when it is first used.
pub fn fingerprint(view: &View) -> Result<Option<Id>, ReadError> {
    let Some(secret) = decoy_key(view)? else {
        return Ok(None);
    };
    let hash = blake3::derive_key("angarium fingerprint of a store", &secret.key);
    Ok(hash.first_chunk().copied().map(Id::from_bytes))
}

/// A search for local data that was stored before a time and has left the spool. It reads only the keys of local chunks, so
/// its cost does not depend on what has been moved already.
#[derive(Debug)]
pub struct MovableSearch {
    before: Timestamp,
    /// Old blobs in the spool that have another id than their message.
    spooled: BTreeSet<BlobId>,
    position: Option<Vec<u8>>,
}

impl MovableSearch {
    /// Begins a search.
    pub fn begin(view: &View, before: Timestamp) -> Result<Self, StoreError> {
        let mut spooled = BTreeSet::new();
        for row in spool::MESSAGES.all(view)? {
            spooled.extend(row?.2.other_blob.filter(|blob| blob.id().timestamp() < before));
        }

        // Chunks that are about to be encrypted must not reach the bucket in clear.
        let may_move = !view.is_sealed()? || view.is_all_encrypted()?;
        Ok(Self {
            before,
            spooled,
            position: may_move.then(Vec::new),
        })
    }

    /// Whether everything has been examined.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.position.is_none()
    }

    /// Announces the reads that decide about the next so many keys.
    pub fn preload(&self, view: &View, limit: usize) {
        self.preload_among(view, limit, &|_| true);
    }

    /// The same for [`Self::next_among`].
    pub fn preload_among(&self, view: &View, limit: usize, is_wanted: &dyn Fn(BlobId) -> bool) {
        // The keys are read lazily, because only a remote engine asks for them.
        let blobs = std::iter::once_with(|| self.upcoming(view, limit, is_wanted)).flatten();
        view.preload(
            blobs.flat_map(|(tenant, id)| [blob::blob(tenant, id), spool::message(tenant, id.id().into())]),
        );
    }

    /// The blobs of the next chunks that the search will examine.
    fn upcoming(
        &self,
        view: &View,
        limit: usize,
        is_wanted: &dyn Fn(BlobId) -> bool,
    ) -> Vec<(TenantId, BlobId)> {
        let mut blobs = Vec::new();
        let mut position = self.position.clone();
        for _ in 0..MAX_SKIPPED {
            let Some(start) = position.take() else { break };
            let keys = view.keys(KeyRange::all(Keyspace::Blob).starting(start));
            for key in keys.map_while(Result::ok).take(limit - blobs.len()) {
                let Some((tenant, (blob, _))) = self.old_chunk(&key.bytes, is_wanted) else {
                    position = after_partition(&key.bytes);
                    break;
                };
                blobs.push((tenant, blob));
            }
        }
        blobs
    }

    /// `None` also holds for the rest of the key's table in its partition, because ids sort by time.
    fn old_chunk(&self, key: &[u8], is_wanted: &dyn Fn(BlobId) -> bool) -> Option<(TenantId, (BlobId, u32))> {
        let chunk = CHUNKS.parse(key);
        chunk.filter(|(_, (blob, _))| blob.id().timestamp() < self.before && is_wanted(*blob))
    }

    /// The name for the next object. `None` at the end, or after many keys without a result.
    pub fn next(&mut self, view: &View, upload: Id) -> Result<Option<ObjectName>, StoreError> {
        self.next_among(view, upload, &|_| true)
    }

    /// The same for some partitions. `is_wanted` must give one answer for all blobs of a partition.
    pub fn next_among(
        &mut self,
        view: &View,
        upload: Id,
        is_wanted: &dyn Fn(BlobId) -> bool,
    ) -> Result<Option<ObjectName>, StoreError> {
        for _ in 0..MAX_EXAMINED {
            let Some(start) = self.position.take() else { break };
            let Some(key) = view.first_key(KeyRange::all(Keyspace::Blob).starting(start))? else {
                break;
            };
            let Some((tenant, (blob, first))) = self.old_chunk(&key.bytes, is_wanted) else {
                self.position = after_partition(&key.bytes);
                continue;
            };
            self.position = Some(successor(&key.bytes));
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

/// The first key after those with the same tenant, partition and table.
fn after_partition(key: &[u8]) -> Option<Vec<u8>> {
    after_prefix(key.get(..PREFIX_OCTETS).unwrap_or(key))
}
