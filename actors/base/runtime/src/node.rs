//! What every part of a running server needs: the store, the clock, ids, and threads for work that blocks.

mod cluster_state;
mod leader;
mod locks;
mod mail_scanner;
mod proposal;
mod services;

use std::{collections::HashSet, sync::Arc, time::Duration};

use arc_swap::{ArcSwap, ArcSwapOption};
use config::{Config, Explained};
use futures_util::future::BoxFuture;
use message::id::{AccountId, CommandId, TenantId};
use operation_schema::Problem;
use parking_lot::Mutex;
use store::{
    command::{Command, Save, Sweep, SweepRows},
    key::{SYSTEM_TENANT, Table},
    propose::{Answer, ProposeError},
    read::outbound::saved,
    record::Record,
    store::Store,
    view::View,
};
use supervision::ActorError;
use tokio::sync::watch;

pub use self::{
    leader::SendPermit,
    locks::NamedLock,
    mail_scanner::{MailScan, MailScanner},
};
use crate::{
    blocking_pool::{AnyResult, AnyValue, BlockingPool, typed},
    clock::Clock,
    cluster::Cluster,
    id_generator::IdGenerator,
    keyed_semaphore::KeyedSemaphore,
};

/// The most threads of the pool that work for one account at the same time. The others stay free, however many connections the
/// account has.
const THREADS_PER_ACCOUNT: usize = 2;

/// The pause before retrying a command that an overloaded store has refused.
pub const OVERLOAD_PAUSE: Duration = Duration::from_millis(250);

/// Finds the tenant of an account without reading the store.
type FindTenant = Box<dyn Fn(AccountId) -> Option<TenantId> + Send + Sync>;

/// The services that the whole process shares: the store, the clock, ids and threads. Copies share everything.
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
    /// Limits how many threads of `reads` each account may use.
    pub account_threads: Arc<KeyedSemaphore<AccountId, THREADS_PER_ACCOUNT>>,
    /// Finds the tenant of an account. Set by [`Self::find_tenants_with`].
    find_tenant: Arc<ArcSwapOption<FindTenant>>,
    /// The cluster, unless this node is alone.
    pub cluster: Option<Arc<dyn Cluster>>,
    /// Tracks deliveries in their final step: the channel has a receiver for each confirmed [`SendPermit`].
    pub(crate) sending: watch::Sender<()>,
    /// The names of the locks that this node holds.
    pub(crate) locks: Arc<Mutex<HashSet<String>>>,
    /// The virus and spam scanners. Set only in copies from [`Self::with_mail_scanner`].
    pub(crate) mail_scanner: Option<Arc<dyn MailScanner>>,
    /// Where each value of the configuration comes from.
    pub(crate) explained: Arc<ArcSwap<Vec<Explained>>>,
}

impl Node {
    /// Makes the shared services of a process from its store and clock.
    pub fn new(store: Store, clock: Clock, config: &Config) -> Self {
        Self {
            store,
            clock,
            ids: IdGenerator::new(clock, config.server.node),
            reads: BlockingPool::new(config.store.readers as usize),
            account_threads: Arc::default(),
            find_tenant: Arc::default(),
            cluster: None,
            sending: watch::Sender::default(),
            locks: Arc::default(),
            mail_scanner: None,
            explained: Arc::default(),
        }
    }

    /// Each setting in force, with the place that its value comes from. Empty if the server was not configured from text.
    pub fn settings_in_force(&self) -> Vec<Explained> {
        self.explained.load().to_vec()
    }

    /// A copy with its own thread pool, so that its reads and those of other copies do not wait for each other.
    #[must_use]
    pub fn with_own_pool(&self, config: &Config) -> Self {
        Self {
            reads: BlockingPool::new(config.store.readers as usize).sharing_cpu_with(&self.reads),
            account_threads: Arc::default(),
            ..self.clone()
        }
    }

    /// Lets all copies count the work of an account for its tenant's share of the thread pool.
    pub fn find_tenants_with(&self, find: impl Fn(AccountId) -> Option<TenantId> + Send + Sync + 'static) {
        self.find_tenant.store(Some(Arc::new(Box::new(find))));
    }

    /// Reads from the store on a thread that may block.
    ///
    /// # Errors
    /// When `read` panicked.
    pub fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ActorError>> + Send {
        let store = self.store.clone();
        self.reads.run(move || read(&store))
    }

    /// Retries a read while the database is unavailable: for state in memory, which must miss no change.
    ///
    /// # Errors
    /// When `read` panicked.
    pub async fn read_until_available<T: Send + 'static>(
        &self,
        read: impl Fn(&View) -> T + Send + Sync + 'static,
    ) -> Result<T, ActorError> {
        let read = Arc::new(read);
        loop {
            let read = Arc::clone(&read);
            let attempt = self.read(move |store| {
                if let Some(why) = store.outage() {
                    return Err(why);
                }
                let view = store.snapshot();
                let result = read(&view);
                view.check_available().map(|()| result)
            });

            if let Ok(result) = attempt.await? {
                return Ok(result);
            }
            tokio::time::sleep(OVERLOAD_PAUSE).await;
        }
    }

    /// As [`Self::read`], for work that the owner of an account can make expensive, such as a Sieve script.
    ///
    /// # Errors
    /// When `read` panicked.
    pub fn read_for<T: Send + 'static>(
        &self,
        account: AccountId,
        read: impl FnOnce(&Store) -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ActorError>> + Send {
        typed(self.read_boxed_for(account, Box::new(|store| Box::new(read(store)))))
    }

    fn read_boxed_for(
        &self,
        account: AccountId,
        read: Box<dyn FnOnce(&Store) -> AnyValue + Send>,
    ) -> AnyResult<'_> {
        let store = self.store.clone();
        self.drive_boxed_for(account, Box::pin(async move { read(&store) }))
    }

    /// Runs a future that may block, on the account's share of the thread pool.
    ///
    /// # Errors
    /// Fails if the future panics.
    pub fn drive_for<T: Send + 'static>(
        &self,
        account: AccountId,
        work: impl Future<Output = T> + Send + 'static,
    ) -> impl Future<Output = Result<T, ActorError>> {
        typed(self.drive_boxed_for(account, Box::pin(async { Box::new(work.await) as AnyValue })))
    }

    fn drive_boxed_for(&self, account: AccountId, work: BoxFuture<'static, AnyValue>) -> AnyResult<'static> {
        let tenant = self.find_tenant.load().as_ref().and_then(|find| find(account));
        let share = self.account_threads.of(account);
        self.reads.of_tenant(tenant).drive_boxed(share, work)
    }

    /// Like [`Self::read`], for a caller that treats a panic like any other failed read.
    ///
    /// # Errors
    /// When `read` failed or panicked.
    pub async fn try_read<T: Send + 'static, E: Into<Problem> + Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, E> + Send + 'static,
    ) -> Result<T, Problem> {
        self.read(read).await?.map_err(Into::into)
    }

    /// Reads a record of a table by its name.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn read_saved<R: Record + Send + Sync + 'static>(
        &self,
        table: Table<String, R>,
        tenant: TenantId,
        name: &str,
    ) -> Result<Option<R>, Problem> {
        let name = name.to_owned();
        self.try_read(move |store| saved(&store.snapshot(), &table, tenant, &name))
            .await
    }

    /// Writes a record of a table, or deletes it with `None`. Returns when the change is durable.
    ///
    /// # Errors
    /// When the record is too large, or the store refuses it.
    pub async fn save<R: Record>(
        &self,
        table: Table<String, R>,
        tenant: TenantId,
        name: &str,
        record: Option<&R>,
    ) -> Result<(), Problem> {
        let save = match record {
            Some(record) => Save::new(&table, tenant, name, record)?,
            None => Save::delete(&table, tenant, name),
        };
        self.propose(Command::Save(save)).await?;
        Ok(())
    }

    /// Changes the store. Returns when the change is durable.
    ///
    /// # Errors
    /// Fails if the store rejects the command.
    pub async fn propose(&self, command: Command) -> Answer {
        self.store.propose(self.proposal(self.ids.id(), command)).await
    }

    /// Tests whether the store commits, with the smallest command that is written and synced: the removal of a command's result
    /// that does not exist. A read would prove nothing, because a store whose disk hangs still answers reads from memory.
    ///
    /// # Errors
    /// Fails if the store refuses the command, or does not commit within `limit`.
    pub async fn test_commit(&self, limit: Duration) -> Result<(), String> {
        let unused: CommandId = self.ids.id();
        let command = Command::Sweep(Sweep {
            tenant: SYSTEM_TENANT,
            before: unused.id().timestamp() + Duration::from_secs(1),
            rows: SweepRows::Results(vec![unused]),
        });

        match tokio::time::timeout(limit, self.propose(command)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(format!("the store does not commit: {error}")),
            Err(_) => Err("the store does not commit in time".to_owned()),
        }
    }

    /// Like [`Self::propose`], but waits while the store is overloaded: for work that no client would repeat.
    ///
    /// # Errors
    /// Fails if the store rejects the command for another reason than overload.
    pub async fn propose_until_taken(&self, command: Command) -> Result<(), ProposeError> {
        loop {
            match self.propose(command.clone()).await {
                Err(ProposeError::Overloaded) => tokio::time::sleep(OVERLOAD_PAUSE).await,
                answer => return answer.map(drop),
            }
        }
    }
}

#[cfg(test)]
mod tests {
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
