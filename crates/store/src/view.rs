//! Reads from a snapshot of the store, and the count of damaged records that such reads find.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use message::id::{BlobId, TenantId};
use parking_lot::Mutex;

use crate::{
    blob::{BlobError, Bucket, EncryptionError, Keyring, is_encrypted},
    engine::{Row, Scan, Snapshot, StoreError},
    key::{Damaged, Key, KeyRange, Keyspace, Partition, SYSTEM_TENANT, tenant_of},
    prefetch::{FileRange, PrefetchMethod},
};

/// A snapshot of everything that was committed at one moment. Drop a view soon, because the engine keeps deleted data while it
/// exists.
///
/// A view that is limited to a tenant hides the keys of other tenants. Server-wide records, which belong to the system tenant,
/// are visible only to reads whose whole range lies within that tenant.
pub struct View {
    snapshot: Box<dyn Snapshot>,
    damaged: Arc<DamagedRecords>,
    pub(crate) keyring: Arc<Keyring>,
    tenant: Option<TenantId>,
    pub(crate) prefetch_method: PrefetchMethod,
    /// The S3 bucket, for prefetching messages that were moved there.
    pub(crate) bucket: Option<Arc<dyn Bucket>>,
    /// A cache for reading the mail queue, whose index by due time is split into partitions. For each tenant whose queue was read
    /// in this snapshot, it lists the partitions that have recipients scheduled for delivery.
    pub(crate) due_partitions: Mutex<BTreeMap<TenantId, Vec<Partition>>>,
}

impl View {
    pub(crate) fn new(
        snapshot: Box<dyn Snapshot>,
        damaged: Arc<DamagedRecords>,
        keyring: Arc<Keyring>,
        tenant: Option<TenantId>,
    ) -> Self {
        Self {
            snapshot,
            damaged,
            keyring,
            tenant,
            prefetch_method: PrefetchMethod::default(),
            bucket: None,
            due_partitions: Mutex::default(),
        }
    }

    /// The value of a key, decrypted if necessary; `None` if the key does not exist or belongs to a hidden tenant.
    pub fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.stored(key)?
            .map(|stored| self.unseal(key.space, &key.bytes, stored))
            .transpose()
    }

    pub(crate) fn unseal(&self, space: Keyspace, key: &[u8], stored: Bytes) -> Result<Bytes, StoreError> {
        self.keyring.unseal(&|key| self.stored(key), space, key, stored)
    }

    /// The value of a key as the engine stores it, which may be encrypted.
    pub(crate) fn stored(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        if !self.is_visible(key) {
            return Ok(None);
        }
        self.snapshot.get(key)
    }

    /// Whether a key exists. This does not read a large value.
    pub fn has(&self, key: &Key) -> Result<bool, StoreError> {
        Ok(self.is_visible(key) && self.snapshot.has(key)?)
    }

    /// Iterates over the keys in a range with their values, which are decrypted if necessary.
    pub fn rows(&self, range: KeyRange) -> Scan<'_, Row> {
        let space = range.space;
        Box::new(self.stored_rows(range).map(move |row| {
            let (key, stored) = row?;
            let value = self.unseal(space, &key, stored)?;
            Ok((key, value))
        }))
    }

    /// Iterates over the keys in a range with their values as the engine stores them, which may be encrypted.
    pub fn stored_rows(&self, range: KeyRange) -> Scan<'_, Row> {
        match self.visible_part(range) {
            Some(range) => self.snapshot.rows(&range),
            None => Box::new(iter::empty()),
        }
    }

    /// Iterates over the keys in a range, without reading large values.
    pub fn keys(&self, range: KeyRange) -> Scan<'_, Key> {
        let Some(range) = self.visible_part(range) else {
            return Box::new(iter::empty());
        };
        let keys = self.snapshot.keys(&range);
        Box::new(keys.map(move |bytes| Ok(Key::new(range.space, &*bytes?))))
    }

    /// Announces that `keys` will be read. A remote engine fetches them all in one round trip; other engines ignore the call.
    pub(crate) fn preload(&self, keys: impl IntoIterator<Item = Key>) {
        self.snapshot.preload(&mut keys.into_iter());
    }

    /// Makes reads over all tenants leave out the shards that are down, instead of failing. The change feed reports a gap when
    /// such a shard returns. Never use this view to conclude that a record does not exist.
    #[must_use]
    pub fn skip_unavailable(mut self) -> Self {
        self.snapshot.skip_unavailable();
        self
    }

    /// Whether a shard that is down is left out of this view, because of [`Self::skip_unavailable`].
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.snapshot.is_partial()
    }

    /// Fails if any read of this view has found the database unavailable. Code that skips damaged records must call this before
    /// it keeps a result, or it would mistake an outage for missing records.
    pub fn check_available(&self) -> Result<(), StoreError> {
        self.snapshot.check_available()
    }

    /// [Prefetches](crate::prefetch) the values of these keys.
    pub(crate) fn prefetch(&self, keys: impl Iterator<Item = Key>) {
        self.prefetch_method.prefetch(keys.map(|key| self.locate(&key)));
    }

    pub(crate) fn locate(&self, key: &Key) -> Option<FileRange> {
        self.snapshot.locate(key).filter(|_| self.is_visible(key))
    }

    pub(crate) fn first_key(&self, range: KeyRange) -> Result<Option<Key>, StoreError> {
        self.keys(range).next().transpose()
    }

    fn is_visible(&self, key: &Key) -> bool {
        self.tenant.is_none() || [self.tenant, Some(SYSTEM_TENANT)].contains(&tenant_of(&key.bytes))
    }

    /// The part of a range that this view's tenant may read; `None` if that part is empty.
    fn visible_part(&self, mut range: KeyRange) -> Option<KeyRange> {
        // Server-wide records belong to the system tenant, whose keys sort before all others. So a range that ends among those
        // keys contains no other tenant's keys.
        let is_of_system = range.end().and_then(tenant_of) == Some(SYSTEM_TENANT);
        if let Some(tenant) = self.tenant.filter(|_| !is_of_system) {
            range = range.within(&tenant.get().to_be_bytes());
        }
        if range.is_empty() {
            return None;
        }
        Some(range)
    }

    /// The tenant to which this view is limited; `None` if it shows all tenants.
    #[must_use]
    pub const fn tenant(&self) -> Option<TenantId> {
        self.tenant
    }

    /// Whether the store encrypts the chunks of new messages.
    pub fn is_encrypted(&self) -> Result<bool, StoreError> {
        is_encrypted(&|key| self.get(key))
    }

    /// Checks that the encryption key for reading and writing message data is available. Once this check has passed, it keeps
    /// passing even if the master key is gone.
    pub fn check_unlocked(&self) -> Result<(), EncryptionError> {
        let records = |key: &Key| self.keyring.read_key_record(key, &|key| self.get(key));
        if self.keyring.is_unlocked() || !is_encrypted(&records)? {
            return Ok(());
        }
        self.keyring.root(&records).map(drop)
    }

    /// Decrypts and decompresses a chunk from its stored form.
    pub fn open_chunk(
        &self,
        tenant: TenantId,
        id: BlobId,
        number: u32,
        stored: &Bytes,
    ) -> Result<Bytes, BlobError> {
        self.keyring
            .open(&|key| self.get(key), (tenant, id, number), stored)
    }

    /// Counts and logs a damaged record that a query has skipped.
    pub(crate) fn report(&self, damaged: &Damaged) {
        self.damaged.report(damaged);
    }
}

impl From<Box<dyn Snapshot>> for View {
    fn from(snapshot: Box<dyn Snapshot>) -> Self {
        Self::new(snapshot, Arc::default(), Arc::default(), None)
    }
}

/// The most damaged records that are logged, once each. Further damaged records are only counted.
const MAX_LOGGED_RECORDS: usize = 256;

/// Counts how often a damaged record was found.
#[derive(Debug, Default)]
pub(crate) struct DamagedRecords {
    found: AtomicU64,
    logged: Mutex<BTreeSet<Key>>,
}

impl DamagedRecords {
    fn report(&self, damaged: &Damaged) {
        self.found.fetch_add(1, Relaxed);
        let mut logged = self.logged.lock();
        if logged.len() < MAX_LOGGED_RECORDS && logged.insert(damaged.key.clone()) {
            tracing::error!(record = %damaged.key, why = %damaged.why, "a record is damaged: run `check store`");
        }
    }

    pub(crate) fn total_found(&self) -> u64 {
        self.found.load(Relaxed)
    }
}
