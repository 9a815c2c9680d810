//! The directory: an in-memory index of domains, accounts and aliases, which sessions read without a lock. An account takes about
//! 1.3 KiB of memory (`examples/reading.rs`).
//!
//! Start with [`DirectorySnapshot`]: a snapshot says where mail for an address goes, and who may log in and send. [`Directory`]
//! holds the current snapshot, which the actor [`DirectoryKeeper`] replaces after each change in the store. The [`authenticator`]
//! verifies passwords, and [`credentials`] decides whether a login is still valid. Most other modules are administration
//! operations. They write with [`commit`], which returns when sessions see the change.
//!
//! A large directory loads while the node already serves clients. **A record that is missing from the snapshot may still exist,
//! unless its tenant [is loaded](DirectorySnapshot::is_loaded).** Until then callers [look up](Directory::look_up_address) the
//! records that they need, or [wait](Directory::wait_for).

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod access;
pub mod accounts;
pub mod aliases;
pub mod authenticator;
pub mod credentials;
pub mod deleted;
pub mod discovery;
pub mod dkim_keys;
pub mod dns;
pub mod domains;
pub mod history;
pub mod host_names;
mod keeper;
pub mod ldap;
mod listing;
pub mod lists;
mod loader;
pub mod login_names;
pub mod login_observer;
mod login_state;
pub mod masks;
pub mod new_password;
pub mod passwords;
pub mod profiles;
pub mod provider_senders;
pub mod rename;
pub mod restrictions;
pub mod script_failures;
pub mod snapshot;
pub mod succession;
pub mod suppressions;
pub mod suspects;
pub mod suspended;
pub mod tenants;
mod threads;
mod while_loading;

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use arc_swap::ArcSwap;
use message::{AccountId, DomainName, EmailAddress, TenantId};
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use runtime::{
    admin::{self, AdminContext, Changed, Notes},
    node::Node,
};
use store::{
    command::Command,
    propose::{Answer, ProposeError},
    read, record,
    store::Store,
};
use supervision::Address;
use tokio::sync::watch;

pub use self::keeper::{Args, DirectoryKeeper, Msg, publish, publish_if};
pub use self::snapshot::{
    Credentials, DirectorySnapshot, DirectoryTenant, LocalUsers, Resolution, Routes, SenderRight,
    SenderScope, Tenants,
    incomplete::still_loading,
    vouching::{WOULD_VOUCH, has_unproven_author},
};

/// Timeout of a request that waits for the directory to load. It is below one minute, after which most proxies give up.
pub const LOADING_LIMIT: Duration = Duration::from_secs(50);

/// The local node, and the address of its directory actor.
type Keeper = (Node, Address<Msg>);

/// A handle to the current snapshot of the directory. Clones share the snapshot.
#[derive(Clone, Default)]
pub struct Directory {
    snapshot: Arc<ArcSwap<DirectorySnapshot>>,
    tenants: watch::Sender<Arc<Tenants>>,
    api_calls: Arc<Mutex<BTreeMap<TenantId, u64>>>,
    /// The accounts whose Sieve scripts have failed within the last 24 hours.
    pub script_failures: script_failures::ScriptFailures,
    /// The observer that is told of each failed or successful login with a password.
    pub login_observer: login_observer::ObserverSlot,
    /// This node and its directory actor. Set only if the node is a member of a cluster.
    member: Arc<OnceLock<Keeper>>,
    /// This node and its directory actor, also without a cluster, while the actor runs. The reference is weak so that the directory
    /// does not keep the store open.
    writer: Arc<Mutex<Weak<Keeper>>>,
    loader: Arc<loader::Loader>,
    open_credentials: Arc<credentials::connections::OpenCredentials>,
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
            Some((node, keeper)) => Box::pin(keeper::catch_up(node, keeper)).await,
            None => Ok(()),
        }
    }

    /// Returns the current snapshot. In a cluster, first [catches up](Self::catch_up) if `has_record` finds a record missing,
    /// because another node may have created that record a moment ago.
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

    /// Proposes a command and waits until sessions see its changes, like [`crate::commit`], for actors that have no `Node`.
    async fn commit(&self, command: Command) -> Answer {
        let writer = self.writer.lock().upgrade().ok_or(ProposeError::Overloaded)?;
        let (node, keeper) = &*writer;
        let answer = publish(node, Some(keeper), command).await;

        // After a rejection, catch up, so that the caller sees the conflicting change. If catching up fails, the caller sees the
        // earlier state.
        if matches!(answer, Err(ProposeError::Rejected(_))) {
            drop(keeper::catch_up(node, keeper).await);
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

    /// Publishes a new snapshot, and notifies the tasks that watch credentials and tenants.
    fn replace(&self, snapshot: DirectorySnapshot) {
        let tenants = Arc::clone(snapshot.tenants());
        self.snapshot.store(Arc::new(snapshot));

        self.open_credentials.changed.notify_one();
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

/// Returns the snapshot of a running server, or reads a snapshot from the store if no server runs. Waits until the tenant of the
/// context is loaded. If the context has no tenant, waits for every tenant whose shard is up.
///
/// # Errors
/// Fails if the read panics, the database is unavailable, or the directory is still loading after [`LOADING_LIMIT`].
pub async fn current_snapshot(context: &AdminContext) -> Result<Arc<DirectorySnapshot>, Problem> {
    if let Ok(directory) = context.service::<Directory>() {
        directory.wait_for(context.store.tenant(), LOADING_LIMIT).await?;
    }
    snapshot_so_far(context).await
}

/// Like [`current_snapshot`], but does not wait for the directory to load, so any tenant may be incomplete.
///
/// # Errors
/// Fails if the read panics, or the database is unavailable.
pub async fn snapshot_so_far(context: &AdminContext) -> Result<Arc<DirectorySnapshot>, Problem> {
    if let Ok(directory) = context.service::<Directory>() {
        return Ok(directory.snapshot());
    }

    let config = context.config();
    let read = move |store: &Store| {
        let view = store.snapshot();
        let snapshot = DirectorySnapshot::read(&view, &config);
        view.check_available().map(|()| Arc::new(snapshot))
    };
    context.node.try_read(read).await
}

/// The [format level](Node::has_format_level) that all nodes need for profiles, imported password hashes, edited aliases, rules for
/// many accounts, and deletions that can be undone.
pub const FORMAT_LEVEL: u32 = 5;

/// Whether all nodes of the cluster support [`FORMAT_LEVEL`].
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn has_format_level(context: &AdminContext) -> Result<bool, Problem> {
    let node = context.of_tenant(None).node;
    context.read(move |_| node.has_format_level(FORMAT_LEVEL)).await
}

/// Checks that all nodes support [`FORMAT_LEVEL`]. Call this before writing a record that older nodes would not understand.
///
/// # Errors
/// Fails if a node of the cluster runs a version that is too old.
pub async fn require_format_level(context: &AdminContext) -> Result<(), Problem> {
    if !has_format_level(context).await? {
        return Err(Problem::failed(NOT_UPGRADED));
    }
    Ok(())
}

/// The [format level](Node::has_format_level) that all nodes need for mirrors and imported DKIM keys.
pub const ADOPTION_FORMAT_LEVEL: u32 = 6;

/// Checks that all nodes of the cluster support [`ADOPTION_FORMAT_LEVEL`].
///
/// # Errors
/// Fails if a node of the cluster runs a version that is too old.
pub async fn require_adoption_level(context: &AdminContext) -> Result<(), Problem> {
    require_level(context, ADOPTION_FORMAT_LEVEL).await
}

/// The [format level](Node::has_format_level) that all nodes need for preferences, search rules and passkeys.
pub const APP_FORMAT_LEVEL: u32 = 7;

/// The format level that all nodes need for connected accounts, masked addresses, recovery addresses and the rules of a tenant.
pub const SELF_SERVICE_FORMAT_LEVEL: u32 = 8;

/// The format level that all nodes need for access epochs of accounts, remembered devices, and records of who created a link.
pub const CREDENTIAL_FORMAT_LEVEL: u32 = 10;

/// The format level that all nodes need before a tenant can turn off masked addresses or connected accounts.
pub const SELF_SERVICE_RULE_FORMAT_LEVEL: u32 = 10;

/// Checks that all nodes of the cluster support the given [format level](Node::has_format_level).
///
/// # Errors
/// Fails if a node of the cluster runs a version that is too old.
pub async fn require_level(context: &AdminContext, level: u32) -> Result<(), Problem> {
    let node = context.of_tenant(None).node;
    if !context.read(move |_| node.has_format_level(level)).await? {
        return Err(Problem::failed(NOT_UPGRADED));
    }
    Ok(())
}

const NOT_UPGRADED: &str = "this works when all nodes of the cluster are upgraded";

/// Reads the record of a local domain from the store, together with the id of its tenant.
pub async fn find_domain(
    context: &AdminContext,
    name: &DomainName,
) -> Result<(TenantId, record::directory::Domain), Problem> {
    let wanted = name.clone();
    let found = context
        .read(move |store| read::directory::find_domain(&store.snapshot(), &wanted))
        .await?;
    found.ok_or_else(|| Problem::not_found(format!("{name} is not a local domain")))
}

/// Proposes a command, and waits until sessions see its changes.
///
/// # Errors
/// Fails if the store rejects the command or cannot be written.
pub async fn commit(context: &AdminContext, command: Command) -> Answer {
    // If the server is not running, there is no directory actor, and no session to wait for.
    publish(&context.node, context.service::<Address<Msg>>().ok(), command).await
}

/// Carries out an audited administrative change that consists of one store command.
pub async fn make(
    change: admin::Change<'_>,
    context: &AdminContext,
    command: Command,
) -> Result<Changed, Problem> {
    let work_context = context.clone();
    let work = async move {
        commit(&work_context, command).await?;
        Ok(Notes::default())
    };
    change.make(context, work).await
}

/// Quotes a value for use as an argument in a command line, such as the command that undoes a change. Addresses can contain quotes
/// and spaces.
pub fn argument(value: &impl ToString) -> String {
    operation_schema::words::quoted(&value.to_string())
}

#[cfg(test)]
mod tests;
