//! The interface that the store needs from an engine whose data is on a database server. Each read is a round trip, and the
//! server may be unavailable for a while.

use std::{any::Any, sync::Arc};

use bytes::Bytes;
use message::id::TenantId;
use tokio::sync::{broadcast, watch};

use super::{Engine, StoreError};
// Re-exported only to keep the released path. Engines do not depend on the reads whose errors this function inspects.
pub use crate::outage::is_outage;
use crate::{
    feed::Committed,
    format::{FORMAT, FORMAT_4},
    key::Key,
    propose::ProposeError,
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
    /// Gives the engine the handle through which it reports outages and failures to the store. Called once, before the committer
    /// thread starts.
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

    /// The names of the shards whose database was restored to a state from before a tenant moved between shards, while other
    /// shards still record that move.
    fn outdated_shards(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The operations with which a remote engine pauses, resumes or closes the committer's queue, through its [`StoreLink`]. This is
/// a trait so that engines do not depend on the types of commands.
pub(crate) trait QueueControl: Send + Sync {
    /// Refuses waiting and new requests to the store until [`Self::resume`]. Requests to delete the chunks of abandoned uploads
    /// stay queued, because nobody would retry them.
    fn pause(&self);

    /// Accepts tasks again after [`Self::pause`].
    fn resume(&self);

    /// Closes the queue, and answers both waiting and new tasks with `error`.
    fn refuse(&self, error: &ProposeError);

    /// Whether the store is being closed, or has failed.
    fn is_ending(&self) -> bool;
}

/// The link through which a remote engine reports outages to its store. It works even while the committer waits in
/// [`Engine::write`].
pub struct StoreLink {
    pub(crate) queue: Arc<dyn QueueControl>,
    pub(crate) feed: broadcast::Sender<Arc<Vec<Committed>>>,
    pub(crate) failure: watch::Sender<Option<String>>,
}

impl StoreLink {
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
