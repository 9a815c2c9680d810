//! The directory: an in-memory index of domains, accounts and aliases, which sessions read without a lock. An account takes
//! about 1.3 KiB of memory (`examples/reading.rs`).
//!
//! Start with [`DirectorySnapshot`]: it says where mail for an address goes, and who may log in and send. [`Directory`] holds
//! the current snapshot, which the actor [`DirectoryKeeper`] replaces after each change in the store. The [`authenticator`]
//! verifies passwords, and [`credentials`] decides whether a login still holds. Most other modules are administration operations; they write with [`commit`], which returns when
//! sessions see the change.
//!
//! A large directory loads while the node serves. **A record that the snapshot lacks does not exist only if its tenant
//! [is loaded](DirectorySnapshot::is_loaded).** Until then callers [look up](Directory::look_up_address) what they need, or
//! [wait](Directory::wait_for).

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

/// How long a request waits for a directory that is loading. Most proxies give up after a minute.
pub const LOADING_LIMIT: Duration = Duration::from_secs(50);

/// The keeper with its node.
type Keeper = (Node, Address<Msg>);

/// The current snapshot of the directory. Copies share it.
#[derive(Clone, Default)]
pub struct Directory {
    snapshot: Arc<ArcSwap<DirectorySnapshot>>,
    tenants: watch::Sender<Arc<Tenants>>,
    api_calls: Arc<Mutex<BTreeMap<TenantId, u64>>>,
    /// The accounts whose Sieve scripts have failed lately.
    pub script_failures: script_failures::ScriptFailures,
    /// Who hears of logins with a password.
    pub login_observer: login_observer::ObserverSlot,
    /// Set in a cluster: this node, and the keeper.
    member: Arc<OnceLock<Keeper>>,
    /// The same on any node, while the keeper runs. It must not keep the store open.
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
    /// The current snapshot.
    pub fn snapshot(&self) -> Arc<DirectorySnapshot> {
        self.snapshot.load_full()
    }

    /// Waits until the store and the snapshot have all changes that any node has acknowledged so far.
    ///
    /// # Errors
    /// When this node has no contact with a leader, or is far behind.
    pub async fn catch_up(&self) -> Result<(), Problem> {
        match self.member.get() {
            Some((node, keeper)) => Box::pin(keeper::catch_up(node, keeper)).await,
            None => Ok(()),
        }
    }

    /// The current snapshot, after [`Self::catch_up`] if it lacks something that may just have been created on another node.
    ///
    /// # Errors
    /// As [`Self::catch_up`].
    pub async fn snapshot_with(
        &self,
        has_it: impl FnOnce(&DirectorySnapshot) -> bool,
    ) -> Result<Arc<DirectorySnapshot>, Problem> {
        if self.member.get().is_some() && !has_it(&self.snapshot()) {
            self.catch_up().await?;
        }
        Ok(self.snapshot())
    }

    /// Like [`commit`], for actors that have no node.
    async fn commit(&self, command: Command) -> Answer {
        let writer = self.writer.lock().upgrade().ok_or(ProposeError::Overloaded)?;
        let (node, keeper) = &*writer;
        let answer = publish(node, Some(keeper), command).await;

        // The caller is to see the change that has got in the way. If this fails, it sees the earlier state.
        if matches!(answer, Err(ProposeError::Rejected(_))) {
            drop(keeper::catch_up(node, keeper).await);
        }
        answer
    }

    /// The tenants, now and after each change of one.
    pub fn tenants(&self) -> watch::Receiver<Arc<Tenants>> {
        self.tenants.subscribe()
    }

    /// Counts a request with a token of a tenant.
    pub fn count_api_call(&self, tenant: TenantId) {
        *self.api_calls().entry(tenant).or_default() += 1;
    }

    /// The API calls that are not in the store yet.
    pub fn api_calls(&self) -> MutexGuard<'_, BTreeMap<TenantId, u64>> {
        self.api_calls.lock()
    }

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

    /// Where mail for an address goes.
    pub fn resolve(&self, address: &EmailAddress) -> Resolution {
        self.snapshot.load().resolve(address)
    }

    /// Whether an account is suspended, so that its sessions must end.
    pub fn is_suspended(&self, account: AccountId) -> bool {
        self.snapshot.load().is_suspended(account)
    }
}

/// The directory of a running server, or else what is in the store. The tenant of the context is loaded in it or, without one, each
/// tenant whose shard is up.
///
/// # Errors
/// When reading panicked, the database is unavailable, or the directory is still loading.
pub async fn current_snapshot(context: &AdminContext) -> Result<Arc<DirectorySnapshot>, Problem> {
    if let Ok(directory) = context.service::<Directory>() {
        directory.wait_for(context.store.tenant(), LOADING_LIMIT).await?;
    }
    snapshot_so_far(context).await
}

/// Like [`current_snapshot`], but any tenant may be incomplete.
///
/// # Errors
/// When reading panicked, or the database is unavailable.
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

/// The [format level](Node::has_format_level) of profiles, imported hashes, edited aliases, rules for many accounts, and deletions
/// that can be undone.
pub const FORMAT_LEVEL: u32 = 5;

/// Whether all nodes have [`FORMAT_LEVEL`].
///
/// # Errors
/// When the store cannot be read.
pub async fn has_format_level(context: &AdminContext) -> Result<bool, Problem> {
    let node = context.of_tenant(None).node;
    context.read(move |_| node.has_format_level(FORMAT_LEVEL)).await
}

/// Refuses what older nodes of a cluster would not understand.
///
/// # Errors
/// When there is such a node.
pub async fn require_format_level(context: &AdminContext) -> Result<(), Problem> {
    if !has_format_level(context).await? {
        return Err(Problem::failed(NOT_UPGRADED));
    }
    Ok(())
}

/// The [format level](Node::has_format_level) of mirrors and of imported DKIM keys.
pub const ADOPTION_FORMAT_LEVEL: u32 = 6;

/// Like [`require_format_level`], for [`ADOPTION_FORMAT_LEVEL`].
///
/// # Errors
/// When a node of the cluster is older.
pub async fn require_adoption_level(context: &AdminContext) -> Result<(), Problem> {
    require_level(context, ADOPTION_FORMAT_LEVEL).await
}

/// The [format level](Node::has_format_level) of preferences, search rules and passkeys.
pub const APP_FORMAT_LEVEL: u32 = 7;

/// The format level of a cluster whose nodes all know connected accounts, masks, recovery addresses and the rules of a tenant.
pub const SELF_SERVICE_FORMAT_LEVEL: u32 = 8;

/// The format level of a cluster whose nodes all know the epochs of accounts, remembered devices, and who has made a link.
pub const CREDENTIAL_FORMAT_LEVEL: u32 = 10;

/// The format level of a cluster whose nodes all obey a tenant that turns off masks or connected accounts.
pub const SELF_SERVICE_RULE_FORMAT_LEVEL: u32 = 10;

/// Like [`require_format_level`], for any level.
///
/// # Errors
/// When a node of the cluster is older.
pub async fn require_level(context: &AdminContext, level: u32) -> Result<(), Problem> {
    let node = context.of_tenant(None).node;
    if !context.read(move |_| node.has_format_level(level)).await? {
        return Err(Problem::failed(NOT_UPGRADED));
    }
    Ok(())
}

const NOT_UPGRADED: &str = "this works when all nodes of the cluster are upgraded";

/// A local domain and its tenant.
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
/// Why the store rejected it.
pub async fn commit(context: &AdminContext, command: Command) -> Answer {
    // A stopped server has no sessions.
    publish(&context.node, context.service::<Address<Msg>>().ok(), command).await
}

/// Makes a change that is one command.
pub async fn make(
    change: admin::Change<'_>,
    context: &AdminContext,
    command: Command,
) -> Result<Changed, Problem> {
    let at = context.clone();
    let work = async move {
        commit(&at, command).await?;
        Ok(Notes::default())
    };
    change.make(context, work).await
}

/// A value as an argument of the command that undoes a change. Addresses can contain quotes and spaces.
pub fn argument(value: &impl ToString) -> String {
    operation_schema::words::quoted(&value.to_string())
}

#[cfg(test)]
mod tests;
