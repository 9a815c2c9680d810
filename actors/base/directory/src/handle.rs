//! [`Directory`], the shared handle through which sessions read the current snapshot, and through which the directory actor
//! replaces it.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
};

use arc_swap::ArcSwap;
use message::{AccountId, EmailAddress, TenantId};
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use runtime::node::Node;
use store::{
    command::Command,
    engine::StoreError,
    propose::{Answer, ProposeError},
    store::Store,
};
use supervision::{ActorError, Address};
use tokio::sync::watch;

use crate::{
    DirectorySnapshot, Resolution, Tenants,
    connection_registry::ConnectionCredentialRegistry,
    loader::{Loader, LoadingBacklog},
    login_observer::ObserverSlot,
    publishing::{self, Msg, publish},
    script_failures::ScriptFailures,
};

/// The local node, and the address of its directory actor.
type NodeAndActor = (Node, Address<Msg>);

/// A handle to the current snapshot of the directory. Clones share the snapshot.
#[derive(Clone, Default)]
pub struct Directory {
    pub(crate) snapshot: Arc<ArcSwap<DirectorySnapshot>>,
    tenants: watch::Sender<Arc<Tenants>>,
    api_calls: Arc<Mutex<BTreeMap<TenantId, u64>>>,
    /// The accounts whose Sieve scripts have failed within the last 24 hours.
    pub script_failures: ScriptFailures,
    /// The observer that is told of each failed or successful login with a password.
    pub login_observer: ObserverSlot,
    /// This node and its directory actor. Set only if the node is a member of a cluster.
    pub(crate) member: Arc<OnceLock<NodeAndActor>>,
    /// This node and the address of its directory actor. Set while the actor runs, whether or not the node is in a cluster. The
    /// reference is weak so that the directory does not keep the store open.
    pub(crate) writer: Arc<Mutex<Weak<NodeAndActor>>>,
    pub(crate) loader: Arc<Loader>,
    pub(crate) connection_credentials: Arc<ConnectionCredentialRegistry>,
}

impl From<DirectorySnapshot> for Directory {
    fn from(snapshot: DirectorySnapshot) -> Self {
        let directory = Self::default();
        directory.replace(snapshot);
        directory
    }
}

impl Directory {
    /// Returns the current snapshot, without taking a lock. Later changes do not affect the returned snapshot.
    pub fn snapshot(&self) -> Arc<DirectorySnapshot> {
        self.snapshot.load_full()
    }

    /// Waits until the local store and the snapshot have all changes that any node has acknowledged so far.
    ///
    /// # Errors
    /// Fails if this node has no contact with a leader, or is far behind.
    pub async fn catch_up(&self) -> Result<(), Problem> {
        match self.member.get() {
            Some((node, keeper)) => Box::pin(publishing::catch_up(node, keeper)).await,
            None => Ok(()),
        }
    }

    /// Returns the current snapshot. In a cluster, first [catches up](Self::catch_up) with the leader if `has_record` returns false
    /// for the snapshot, because another node may have created that record a moment ago.
    ///
    /// # Errors
    /// Fails if the node must catch up, but has no contact with a leader or is far behind.
    pub async fn snapshot_with(
        &self,
        has_record: impl FnOnce(&DirectorySnapshot) -> bool,
    ) -> Result<Arc<DirectorySnapshot>, Problem> {
        if self.member.get().is_some() && !has_record(&self.snapshot()) {
            self.catch_up().await?;
        }
        Ok(self.snapshot())
    }

    /// Commits a store command, and waits until the directory's snapshot includes its changes. This is [`crate::commit`] for actors
    /// that have no `Node`.
    pub(crate) async fn commit(&self, command: Command) -> Answer {
        let writer = self.writer.lock().upgrade().ok_or(ProposeError::Overloaded)?;
        let (node, keeper) = &*writer;
        let answer = publish(node, Some(keeper), command).await;

        // After the store has rejected the command, wait until the directory's snapshot is up to date, so that the caller sees the
        // change that caused the rejection. If the wait fails, the caller sees the earlier state.
        if matches!(answer, Err(ProposeError::Rejected(_))) {
            drop(publishing::catch_up(node, keeper).await);
        }
        answer
    }

    /// Subscribes to the map of all tenants. The receiver is notified whenever a tenant changes.
    pub fn tenants(&self) -> watch::Receiver<Arc<Tenants>> {
        self.tenants.subscribe()
    }

    /// Counts one API request that was made with a token of the tenant.
    pub fn count_api_call(&self, tenant: TenantId) {
        *self.api_calls().entry(tenant).or_default() += 1;
    }

    /// Locks the counts of API calls, by tenant, that have not been written to the store yet.
    pub fn api_calls(&self) -> MutexGuard<'_, BTreeMap<TenantId, u64>> {
        self.api_calls.lock()
    }

    /// Lets `edit` change a copy of the directory's snapshot on the thread pool, under the lock that serialises all such changes. The
    /// copy replaces the current snapshot if `edit` succeeds.
    pub(crate) async fn edit<T: Send + 'static, E: From<StoreError> + Send + 'static>(
        &self,
        node: &Node,
        edit: impl FnOnce(&mut LoadingBacklog, &Store, &mut DirectorySnapshot) -> Result<T, E> + Send + 'static,
    ) -> Result<Result<T, E>, ActorError> {
        // The lock guard moves into the closure, so that the lock is held until the pool thread has finished, even if the caller
        // stops waiting.
        let mut backlog = self.loader.lock().await;
        let directory = self.clone();
        let edited = node.read(move |store| {
            if let Some(error) = store.outage() {
                return Err(E::from(error));
            }
            let mut snapshot = DirectorySnapshot::clone(&directory.snapshot());
            let result = edit(&mut backlog, store, &mut snapshot)?;

            *directory.loader.failing_tenants.lock() = backlog.failing_tenants();
            let is_complete = snapshot.is_complete();
            directory.replace(snapshot);
            if !is_complete {
                directory.loader.has_work.notify_one();
            }
            Ok(result)
        });
        edited.await
    }

    /// Publishes a new snapshot, and notifies the tasks that watch credentials and tenants.
    pub(crate) fn replace(&self, snapshot: DirectorySnapshot) {
        let tenants = Arc::clone(snapshot.tenants());
        self.snapshot.store(Arc::new(snapshot));

        self.connection_credentials.changed.notify_one();
        self.tenants.send_if_modified(|known| {
            let is_changed = *known != tenants;
            *known = tenants;
            is_changed
        });
    }

    /// Finds where mail for an address goes, according to the current snapshot.
    pub fn resolve(&self, address: &EmailAddress) -> Resolution {
        self.snapshot.load().resolve(address)
    }

    /// Whether an account is suspended, so that its sessions must end.
    pub fn is_suspended(&self, account: AccountId) -> bool {
        self.snapshot.load().is_suspended(account)
    }
}
