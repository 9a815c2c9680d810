//! What is in the bucket, and what has to be moved there or deleted.

use std::collections::BTreeSet;

use message::{
    id::{BlobId, Id, TenantId},
    time::Timestamp,
};

use super::undamaged;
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
        let rest = self
            .position
            .iter()
            .flat_map(|start| view.keys(KeyRange::all(Keyspace::Blob).starting(start.clone())));
        let chunks = rest
            .map_while(Result::ok)
            .take(limit)
            .filter_map(|key| CHUNKS.parse(&key.bytes));
        view.preload(
            chunks.flat_map(|(tenant, (id, _))| {
                [blob::blob(tenant, id), spool::message(tenant, id.id().into())]
            }),
        );
    }

    /// The name for the next object. `None` at the end, or after many keys without a result.
    pub fn next(&mut self, view: &View, upload: Id) -> Result<Option<ObjectName>, StoreError> {
        for _ in 0..MAX_EXAMINED {
            let Some(start) = self.position.take() else { break };
            let Some(key) = view.first_key(KeyRange::all(Keyspace::Blob).starting(start))? else {
                break;
            };
            let old = CHUNKS
                .parse(&key.bytes)
                .filter(|(_, (blob, _))| blob.id().timestamp() < self.before);
            let Some((tenant, (blob, first))) = old else {
                // Another table, or the newer chunks of a partition: ids sort by time.
                self.position = after_prefix(key.bytes.get(..PREFIX_OCTETS).unwrap_or(&key.bytes));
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
