//! Rebuilds the records of S3 objects, without asking the bucket. In a salvaged store, records that were deleted may have come
//! back.

use super::Rebuild;
use crate::{
    engine::StoreError,
    key::{
        blob,
        bucket::{self, OBJECTS, UNUSED_OBJECTS},
    },
    record::bucket::{BucketUsage, StoredObject},
};

impl Rebuild<'_> {
    pub(super) fn rebuild_objects(&self) -> Result<(), StoreError> {
        let view = self.view();
        let mut usage = BucketUsage::default();
        for row in OBJECTS.records_of_all_tenants(&view)? {
            let (tenant, (id, _), object) = row?;
            let name = &object.name;
            if !self.has(&blob::blob(tenant, id))? {
                self.put(&bucket::unused_object_key(name.upload.timestamp(), name), name)?;
                self.delete(bucket::used_object_key(name))?;
                continue;
            }
            usage = usage.plus(&object);
            for key in object.chunks().map(|chunk| blob::chunk(tenant, id, chunk)) {
                if view.has(&key)? {
                    self.delete(key)?;
                }
            }
        }

        // Salvage may have brought back an old entry that lists an S3 object for deletion. Drop such entries for objects that are
        // in use.
        for row in UNUSED_OBJECTS.records_of_all_tenants(&view)? {
            let (_, (since, _), name) = row?;
            if self
                .get(&bucket::used_object_key(&name))?
                .is_some_and(|used: StoredObject| used.name == name)
            {
                self.delete(bucket::unused_object_key(since, &name))?;
            }
        }

        if usage.objects == 0 {
            return Ok(());
        }
        self.put(&bucket::usage_key(), &usage)
    }
}
