//! What every part of a running server needs: the store, the clock, ids, and threads for work that blocks.

use std::sync::Arc;

use config::Config;
use message::id::{AccountId, CommandId};
use store::{
    command::{Command, Proposal},
    propose::Answer,
    store::Store,
};
use supervision::ActorError;

use crate::{
    blocking_pool::BlockingPool, clock::Clock, id_generator::IdGenerator, keyed_semaphore::KeyedSemaphore,
};

/// Threads of the pool that work for one account at the same time. The others stay free, however many connections it has.
const THREADS_PER_ACCOUNT: usize = 2;

/// The shared parts of this process. Copies share everything.
#[derive(Clone)]
pub struct Node {
    /// The store.
    pub store: Store,
    /// The clock.
    pub clock: Clock,
    /// Makes ids.
    pub ids: IdGenerator,
    /// The thread pool for reads that may wait for the disk.
    pub reads: BlockingPool,
    /// The share that each account has of this pool.
    pub account_threads: Arc<KeyedSemaphore<AccountId, THREADS_PER_ACCOUNT>>,
}

impl Node {
    /// The parts of a process with this store and clock.
    #[must_use]
    pub fn new(store: Store, clock: Clock, config: &Config) -> Self {
        Self {
            store,
            clock,
            ids: IdGenerator::new(clock, config.server.node),
            reads: BlockingPool::new(config.store.readers as usize),
            account_threads: Arc::default(),
        }
    }

    /// A copy with a thread pool of its own, whose work does not wait for that of others, nor they for it.
    #[must_use]
    pub fn with_own_pool(&self, config: &Config) -> Self {
        Self {
            reads: BlockingPool::new(config.store.readers as usize),
            account_threads: Arc::default(),
            ..self.clone()
        }
    }

    /// Reads from the store on a thread that may block.
    ///
    /// # Errors
    /// When `read` panicked.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> T + Send + 'static,
    ) -> Result<T, ActorError> {
        let store = self.store.clone();
        self.reads.run(move || read(&store)).await
    }

    /// As [`Self::read`], for work that the owner of an account can make expensive, such as a Sieve script.
    ///
    /// # Errors
    /// When `read` panicked.
    pub async fn read_for<T: Send + 'static>(
        &self,
        account: AccountId,
        read: impl FnOnce(&Store) -> T + Send + 'static,
    ) -> Result<T, ActorError> {
        let store = self.store.clone();
        self.drive_for(account, async move { read(&store) }).await
    }

    /// Runs a future that may block, on the account's share of the thread pool.
    ///
    /// # Errors
    /// When it panicked.
    pub fn drive_for<T: Send + 'static>(
        &self,
        account: AccountId,
        work: impl Future<Output = T> + Send + 'static,
    ) -> impl Future<Output = Result<T, ActorError>> {
        self.reads.drive(self.account_threads.of(account), work)
    }

    /// Changes the store. Returns when the change is durable.
    ///
    /// # Errors
    /// Why the store rejected it.
    pub async fn propose(&self, command: Command) -> Answer {
        let id: CommandId = self.ids.id();
        let proposal = Proposal::new(id, self.clock.timestamp(), command);
        self.store.propose(proposal).await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{sync::RwLock, time::timeout};

    use super::*;

    #[tokio::test]
    async fn one_account_cannot_occupy_all_threads() {
        let config = Config::of(config::Profile::Development);
        let node = Node::new(Store::memory().unwrap(), Clock::system(), &config);
        let (busy, gate) = (node.ids.id(), Arc::new(RwLock::new(())));
        let _closed = gate.write().await;
        for _ in 0..config.store.readers {
            let (node, gate) = (node.clone(), Arc::clone(&gate));
            tokio::spawn(async move { node.read_for(busy, move |_| drop(gate.blocking_read())).await });
            tokio::task::yield_now().await;
        }
        let other = node.read_for(node.ids.id(), |_| ());
        timeout(Duration::from_secs(60), other).await.unwrap().unwrap();
    }
}
