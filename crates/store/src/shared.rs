//! The state that the handles of a store share with its committer.

use std::{
    io,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Instant,
};

use bytes::Bytes;
use message::id::{BlobId, TenantId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{broadcast, watch};

use crate::{
    blob::{Bucket, HeldChunks, Keyring},
    disk::Lock,
    engine::{Engine, Group, StoreError, remote::StoreLink},
    feed::Committed,
    key::{Key, blob},
    mark::Mark,
    queue::{Queue, Task},
    space::SpaceGauge,
    statistics::Statistics,
};

pub(crate) struct Core {
    pub(crate) engine: Box<dyn Engine>,
    pub(crate) queue: Arc<Queue>,
    pub(crate) feed: broadcast::Sender<Arc<Vec<Committed>>>,
    pub(crate) statistics: Mutex<Statistics>,
    pub(crate) bucket: OnceLock<Arc<dyn Bucket>>,
    pub(crate) held: HeldChunks,
    pub(crate) keyring: Arc<Keyring>,
    /// Measures the free disk space. `None` for a store without a data directory.
    pub(crate) gauge: Option<Arc<SpaceGauge>>,
    /// The file with the sequence number of the newest durable command. `None` for a store without a data directory.
    pub(crate) mark: Option<Mutex<Mark>>,
    /// Whether all nodes that read the store know the newest format, so that chunks may be written in that format.
    pub(crate) has_newest_format: AtomicBool,
    /// Whether any webhook has existed since the process started.
    pub(crate) has_webhooks: AtomicBool,
    /// Counts the subscribers of events: each further clone of this `Arc` is one subscriber.
    pub(crate) event_subscribers: Arc<()>,
    /// Whether other nodes of a cluster have subscribers of events.
    pub(crate) has_remote_subscribers: AtomicBool,
    /// Whether the last write was refused for lack of space.
    pub(crate) is_full: AtomicBool,
    /// A lock that lets only one of the large rewrites that the server requests run at a time: a compaction, or an erasure of old
    /// plain-text data (scrub).
    pub(crate) compacting: Mutex<()>,
    /// Why the store has failed, if it has.
    pub(crate) failure: watch::Sender<Option<String>>,
    /// The lock of the data directory. This field is dropped last, so that the directory stays locked until the engine has
    /// closed its files.
    pub(crate) _lock: Option<Lock>,
}

impl Core {
    pub(crate) fn statistics(&self) -> MutexGuard<'_, Statistics> {
        self.statistics.lock()
    }

    pub(crate) fn write(&self, group: Group) -> Result<(), StoreError> {
        let written = self.write_with_keys(group);

        let is_full = matches!(written, Err(StoreError::Full));
        let was_full = self.is_full.swap(is_full, SeqCst);
        if is_full && !was_full {
            tracing::error!("the disk is full: the store takes no changes until there is room");
        } else if was_full && written.is_ok() {
            tracing::warn!("the store takes changes again");
        }
        written
    }

    /// Reads an encryption record, such as the marker that encryption is on or a wrapped key, from the keyring's cache.
    pub(crate) fn key_record(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.keyring.read_key_record(key, &|key| self.engine.get(key))
    }

    pub(crate) fn has_subscribers(&self) -> bool {
        Arc::strong_count(&self.event_subscribers) > 1
    }

    pub(crate) fn has_events(&self) -> bool {
        self.has_webhooks.load(SeqCst) || self.has_subscribers() || self.has_remote_subscribers.load(SeqCst)
    }

    pub(crate) fn count_write(&self, commands: u64, octets: usize, start: Instant, sequence: u64) {
        self.statistics()
            .count_write(commands, octets, start.elapsed(), sequence);
        if let Some(gauge) = &self.gauge {
            gauge.after_write(octets as u64);
        }
    }

    /// Calls `change` to write or sync the file with the newest durable sequence number. Does nothing for a store without a data
    /// directory.
    pub(crate) fn update_sequence_mark(&self, change: impl FnOnce(&mut Mark) -> io::Result<()>) {
        if let Some(mark) = &self.mark {
            mark.lock().update(change);
        }
    }

    /// Makes the link through which a remote engine reports outages and failures to this store.
    pub(crate) fn link(&self) -> StoreLink {
        StoreLink {
            queue: Arc::<Queue>::clone(&self.queue),
            feed: self.feed.clone(),
            failure: self.failure.clone(),
        }
    }

    /// Refuses all further work after a write has failed.
    pub(crate) fn poison(&self, reason: String) {
        self.link().poison(reason);
    }

    /// Queues the deletion of the first `chunks` chunks of a blob. The chunks stay if an applied command refers to the blob.
    pub(crate) fn discard_upload_chunks(&self, tenant: TenantId, id: BlobId, chunks: u32) {
        if chunks > 0 && !self.held.release(tenant, id) {
            let upload = blob::upload(tenant, id);
            let chunks = (0..chunks)
                .map(|number| blob::chunk(tenant, id, number))
                .collect();
            drop(self.queue.push(Task::Discard { upload, chunks }, 0));
        }
    }
}

impl std::fmt::Debug for Core {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Core").finish_non_exhaustive()
    }
}
