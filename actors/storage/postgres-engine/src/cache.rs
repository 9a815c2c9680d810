//! The write-through cache of the committer. It also caches that keys are absent, and is valid because no other process writes.

use bytes::Bytes;
use parking_lot::Mutex;
use quick_cache::{OptionsBuilder, Weighter, unsync::Cache};
use store::{engine::Write, key::Key};

use crate::DatabaseError;

/// The memory in bytes that a cache entry takes besides its key and value.
const ENTRY_BYTES: u64 = 160;

/// The share of the cache for records that are used repeatedly. The rest keeps new mail until it is delivered.
const HOT_SHARE: f64 = 0.5;

pub(crate) struct RecordCache(Mutex<Cache<Key, Option<Bytes>, Size>>);

#[derive(Clone)]
struct Size;

impl Weighter<Key, Option<Bytes>> for Size {
    fn weight(&self, key: &Key, value: &Option<Bytes>) -> u64 {
        ENTRY_BYTES + (key.bytes.len() + value.as_ref().map_or(0, Bytes::len)) as u64
    }
}

impl RecordCache {
    pub(crate) fn new(bytes: u64) -> Result<Self, DatabaseError> {
        let options = OptionsBuilder::new()
            .weight_capacity(bytes)
            .estimated_items_capacity((bytes / (4 * ENTRY_BYTES)) as usize)
            .hot_allocation(HOT_SHARE)
            .build()
            .map_err(DatabaseError::unusable)?;
        let cache = Cache::with_options(options, Size, Default::default(), Default::default());
        Ok(Self(Mutex::new(cache)))
    }

    pub(crate) fn get(&self, key: &Key) -> Option<Option<Bytes>> {
        self.0.lock().get(key).cloned()
    }

    pub(crate) fn extend(&self, values: impl IntoIterator<Item = Write>) {
        let mut cache = self.0.lock();
        for (key, value) in values {
            cache.insert(key, value);
        }
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use store::key::Keyspace;

    use super::*;

    #[test]
    fn a_value_that_does_not_fit_removes_the_old_one() {
        let cache = RecordCache::new(4096).unwrap();
        let key = Key::new(Keyspace::Meta, b"key");
        cache.extend([(key.clone(), None)]);
        assert_eq!(cache.get(&key), Some(None));

        cache.extend([(key.clone(), Some(vec![0; 8192].into()))]);
        assert_eq!(cache.get(&key), None);
    }
}
