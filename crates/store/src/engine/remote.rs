//! The interface that the store needs from an engine whose data is on a database server. Each read is a round trip, and the
//! server may be unavailable for a while.

use std::{any::Any, error::Error, sync::Arc};

use bytes::Bytes;
use message::id::TenantId;
use tokio::sync::{broadcast, watch};

use super::{Engine, StoreError};
use crate::{
    blob::BlobError,
    feed::Committed,
    key::Key,
    open::format::{FORMAT, FORMAT_4},
    propose::ProposeError,
    queue::Queue,
    read::ReadError,
    shared::Core,
};

/// The version of the record format. A remote engine stores this number, and refuses a database in a format that it cannot
/// read.
pub const RECORD_FORMAT: u32 = FORMAT;

/// The oldest record format that this version reads without a conversion.
pub const OLDEST_RECORD_FORMAT: u32 = FORMAT_4;

/// Commands that write longer keys are rejected, because an index entry of PostgreSQL holds only about 2,700 bytes.
pub const MAX_KEY_BYTES: usize = 2600;

/// An engine whose data is on a database server. Only this process writes to the database, unless the engine has
/// [shards](crate::shard).
pub trait RemoteEngine: Engine + Any {
    /// Gives the engine its link to the store. Called once, before the committer starts.
    fn attach(&self, store: StoreLink);

    /// The cached result of [`Engine::get`]: `None` if the key is not in the cache, and `Some(None)` if it is known not to
    /// exist.
    fn cached(&self, key: &Key) -> Option<Option<Bytes>>;

    /// Fetches the values of `keys` in one round trip, and caches them. Only the committer may call this, so that the fetch
    /// cannot race with a write.
    fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError>;

    /// Deletes all records of the store from the database.
    fn clear(&self) -> Result<(), StoreError>;

    /// The reason why the database server cannot be used at the moment; `None` if it is available.
    fn outage(&self) -> Option<String>;

    /// The reason why the database server refused the last write, if it did.
    fn refusal(&self) -> Option<String>;

    /// Whether the shard of `tenant` is up, as last known. Does not contact the server.
    fn is_available(&self, _tenant: TenantId) -> bool {
        true
    }

    /// The name of each shard that has answered, with the sequence number of its newest command. Empty if there is only one
    /// database.
    fn shard_sequences(&self) -> Vec<(String, u64)> {
        Vec::new()
    }

    /// The shards whose database was restored to a state from before a tenant was moved, while other shards still record the
    /// move.
    fn outdated_shards(&self) -> Vec<String> {
        Vec::new()
    }
}

/// Whether an error of a read means that the database is unavailable.
#[must_use]
pub fn is_outage(error: &(dyn Error + 'static)) -> bool {
    let cause = match (error.downcast_ref(), error.downcast_ref()) {
        (Some(ReadError::Store(cause)), _) | (_, Some(BlobError::Store(cause))) => Some(cause),
        _ => error.downcast_ref(),
    };
    matches!(cause, Some(StoreError::Unavailable(_)))
}

/// The link through which a remote engine reports outages to its store. It works even while the committer waits in
/// [`Engine::write`].
pub struct StoreLink {
    queue: Arc<Queue>,
    feed: broadcast::Sender<Arc<Vec<Committed>>>,
    failure: watch::Sender<Option<String>>,
}

impl StoreLink {
    pub(crate) fn to(core: &Core) -> Self {
        Self {
            queue: Arc::clone(&core.queue),
            feed: core.feed.clone(),
            failure: core.failure.clone(),
        }
    }

    /// Fails all waiting and new commands with a temporary error, until [`Self::resume`].
    pub fn pause(&self) {
        self.queue.pause();
    }

    /// Accepts commands again. Subscribers of the change feed are told to reload their state, because their reads may have
    /// failed.
    pub fn resume(&self) {
        self.queue.resume();
        drop(self.feed.send(Arc::default()));
    }

    /// Marks the store as failed, so that it refuses all further work. The process must end.
    pub fn poison(&self, why: String) {
        tracing::error!(%why, "the store has failed");
        self.failure.send_modify(|first| _ = first.get_or_insert(why));
        self.queue.refuse(&ProposeError::Poisoned);
    }

    /// Whether the store is being closed, so that the engine must stop waiting for its server.
    #[must_use]
    pub fn is_closing(&self) -> bool {
        self.queue.is_ending()
    }
}
