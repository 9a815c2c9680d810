//! What the handles of a store share with its committer.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use message::id::{BlobId, TenantId};
use tokio::sync::{broadcast, watch};

use crate::{
    disk::Lock,
    engine::Engine,
    feed::Committed,
    key::blob,
    queue::{Queue, Task},
    space::SpaceGauge,
    statistics::Statistics,
};

pub(crate) struct Core {
    pub(crate) engine: Box<dyn Engine>,
    pub(crate) queue: Queue,
    pub(crate) feed: broadcast::Sender<Arc<Vec<Committed>>>,
    pub(crate) statistics: Mutex<Statistics>,
    /// Absent for a store in memory.
    pub(crate) gauge: Option<Arc<SpaceGauge>>,
    /// Why the store has failed, if it has.
    pub(crate) failure: watch::Sender<Option<String>>,
    /// Last, because the directory stays locked until the engine has closed its files.
    pub(crate) _lock: Option<Lock>,
}

impl Core {
    pub(crate) fn statistics(&self) -> MutexGuard<'_, Statistics> {
        self.statistics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Refuses all further work after a write has failed.
    pub(crate) fn poison(&self, why: String) {
        tracing::error!(%why, "the store has failed");
        self.failure.send_modify(|first| _ = first.get_or_insert(why));
        self.queue.poison();
    }

    /// Deletes the first chunks of a blob, unless a command refers to it.
    pub(crate) fn discard(&self, tenant: TenantId, id: BlobId, chunks: u32) {
        if chunks > 0 {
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
