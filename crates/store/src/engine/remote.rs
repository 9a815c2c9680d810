//! What the store needs of an engine on another server. Each read is a round trip, and the server may be unavailable for a while.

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

/// The format of the records. The engine stores this number, and refuses another one.
pub const RECORD_FORMAT: u32 = FORMAT;

/// The oldest format that is read without a conversion.
pub const OLDEST_RECORD_FORMAT: u32 = FORMAT_4;

/// Commands with longer keys are rejected. An index of PostgreSQL takes about 2,700 bytes.
pub const MAX_KEY_BYTES: usize = 2600;

/// An engine on another server. Only this process writes to it, unless it has [shards](crate::shard).
pub trait RemoteEngine: Engine + Any {
    /// Called once, before the committer starts.
    fn attach(&self, store: StoreLink);

    /// What [`Engine::get`] would return, if that is known without a round trip.
    fn cached(&self, key: &Key) -> Option<Option<Bytes>>;

    /// The values of these keys, in one round trip. They are cached. Only the committer may call this, so that it races no write.
    fn load(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, StoreError>;

    /// Deletes all records.
    fn clear(&self) -> Result<(), StoreError>;

    /// Why the server cannot be used now.
    fn outage(&self) -> Option<String>;

    /// Why the server has refused the last write.
    fn refusal(&self) -> Option<String>;

    /// False while the shard of this tenant is down. Does not ask the server.
    fn is_available(&self, _tenant: TenantId) -> bool {
        true
    }

    /// The name and the newest command of each shard that has answered. Empty if there is only one database.
    fn shard_sequences(&self) -> Vec<(String, u64)> {
        Vec::new()
    }

    /// The shards that were taken back to before a move of a tenant, which other shards still record.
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

/// How an engine reports to its store, also while the committer waits in [`Engine::write`].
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

    /// Gives waiting and new commands a temporary error.
    pub fn pause(&self) {
        self.queue.pause();
    }

    /// Takes commands again. Subscribers are told to read again, because their reads may have failed.
    pub fn resume(&self) {
        self.queue.resume();
        drop(self.feed.send(Arc::default()));
    }

    /// Refuses all further work. The process must end.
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
