//! The credentials of open connections.
//!
//! A connection checks its credential in each turn, so a busy one needs nothing more. An idle one has no turns: the directory's
//! actor watches all credentials, and wakes the connections of those that have ended.
//!
//! A node that is cut off from its cluster or its database cannot learn that a credential has ended. After [`CUT_OFF_LIMIT`] it
//! closes the connections that it can no longer vouch for.

use std::{
    collections::HashMap,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use message::{AccountId, TenantId, Timestamp};
use parking_lot::Mutex;
use runtime::node::Node;
use store::{key::SYSTEM_TENANT, record::directory::Protocol};
use tokio::{
    sync::Notify,
    task::yield_now,
    time::{Instant, sleep, timeout},
};

use super::{CredentialRef, Ended, Purpose, access::Access};
use crate::{Args, Directory, DirectorySnapshot};

/// How long a node that is cut off keeps its logged-in connections.
pub const CUT_OFF_LIMIT: Duration = Duration::from_secs(30);

/// How often credentials are checked while the directory does not change: they also end by time.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The pause after a round of checks is so many times as long as the round, which bounds its share of a core.
const PAUSE_FACTOR: u32 = 20;
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Credentials that are checked before other tasks get their turn.
const CHECKED_AT_ONCE: usize = 1024;

/// A connection that has logged in.
pub trait Holder: Send + Sync {
    /// Its credential has ended. The connection must check it now, instead of waiting for the client.
    fn recheck(&self);

    /// The node is cut off. The connection must close, and tell the client to try again. This is repeated every few seconds.
    fn close(&self);
}

/// The credentials of all connections of this process.
#[derive(Default)]
pub(crate) struct OpenCredentials {
    entries: Mutex<HashMap<u64, Arc<Entry>>>,
    next_number: AtomicU64,
    /// Notified after each new snapshot.
    pub(crate) changed: Notify,
}

impl OpenCredentials {
    /// Counts the connections of some accounts whose credentials have not ended.
    pub(crate) fn count(&self, is_meant: impl Fn(AccountId) -> bool) -> usize {
        let entries = self.entries.lock();
        let valid = entries.values().filter(|entry| entry.ended.get().is_none());
        valid
            .filter(|entry| entry.credential.account.is_some_and(&is_meant))
            .count()
    }
}

struct Entry {
    credential: CredentialRef,
    protocol: Protocol,
    holder: Weak<dyn Holder>,
    /// An end is final, even if a suspension is lifted before the connection has its next turn.
    ended: OnceLock<Ended>,
}

impl Entry {
    fn check(&self, snapshot: &DirectorySnapshot, now: Timestamp) -> Result<(), Ended> {
        if let Some(ended) = self.ended.get() {
            return Err(*ended);
        }
        let checked = snapshot.check_credential(&self.credential, Purpose::Live(self.protocol), now);
        checked.map_err(|ended| *self.ended.get_or_init(|| ended))
    }
}

/// The credential of one connection. It is watched until this is dropped.
pub struct HeldCredential {
    entry: Arc<Entry>,
    access: Access,
    number: u64,
    all: Arc<OpenCredentials>,
}

impl HeldCredential {
    /// The credential with which the connection has logged in.
    #[must_use]
    pub fn credential(&self) -> &CredentialRef {
        &self.entry.credential
    }

    /// What the credential may do within its account.
    #[must_use]
    pub const fn access(&self) -> &Access {
        &self.access
    }

    /// Decides whether the connection may go on. This reads only memory.
    ///
    /// # Errors
    /// Why the credential has ended.
    pub fn check(&self, directory: &Directory, now: Timestamp) -> Result<(), Ended> {
        self.entry.check(&directory.snapshot.load(), now)
    }
}

impl Drop for HeldCredential {
    fn drop(&mut self) {
        self.all.entries.lock().remove(&self.number);
    }
}

/// The credential of a stream or a long poll, which has nothing to do but wait for its end.
pub struct CredentialEnd {
    signal: Arc<EndSignal>,
    _held: HeldCredential,
}

#[derive(Default)]
struct EndSignal(Notify);

impl Holder for EndSignal {
    fn recheck(&self) {
        self.0.notify_one();
    }

    fn close(&self) {
        self.0.notify_one();
    }
}

impl CredentialEnd {
    /// Returns when the credential has ended, or the node has been cut off for too long. Cancel safe.
    pub async fn wait(&self) {
        self.signal.0.notified().await;
    }
}

impl Directory {
    /// Like [`Self::hold`], for a holder that only waits.
    #[must_use]
    pub fn end_of(&self, credential: CredentialRef, protocol: Protocol) -> CredentialEnd {
        let signal = Arc::<EndSignal>::default();
        let held = self.hold(credential, protocol, Arc::<EndSignal>::downgrade(&signal));
        CredentialEnd { signal, _held: held }
    }

    /// Begins to watch the credential with which a connection has logged in.
    #[must_use]
    pub fn hold(
        &self,
        credential: CredentialRef,
        protocol: Protocol,
        holder: Weak<dyn Holder>,
    ) -> HeldCredential {
        let access = self.snapshot.load().access_of(&credential);
        let all = Arc::clone(&self.open_credentials);
        let number = all.next_number.fetch_add(1, Relaxed);
        let entry = Arc::new(Entry {
            credential,
            protocol,
            holder,
            ended: OnceLock::new(),
        });

        all.entries.lock().insert(number, Arc::clone(&entry));
        HeldCredential {
            entry,
            access,
            number,
            all,
        }
    }
}

/// Checks all credentials after each change of the directory, and every few seconds. Runs until it is aborted.
pub(crate) async fn watch(Args { node, directory }: Args) {
    let mut cut_off_since = HashMap::new();
    loop {
        let began = Instant::now();
        cut_off_since = check_all(&node, &directory, &cut_off_since).await;

        sleep((began.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE)).await;
        let _elapsed = timeout(CHECK_INTERVAL, directory.open_credentials.changed.notified()).await;
    }
}

/// One round of checks. Takes and returns since when the tenants that have connections are cut off.
async fn check_all(
    node: &Node,
    directory: &Directory,
    cut_off_before: &HashMap<TenantId, Instant>,
) -> HashMap<TenantId, Instant> {
    let entries = Vec::from_iter(directory.open_credentials.entries.lock().values().cloned());
    // After the list: an earlier snapshot might not know the password of a connection that has just logged in.
    let snapshot = directory.snapshot();
    let now = node.clock.timestamp();
    let is_node_cut_off = node.unready().is_some();

    let mut cut_off_since = HashMap::new();
    for chunk in entries.chunks(CHECKED_AT_ONCE) {
        for entry in chunk {
            let Some(holder) = entry.holder.upgrade() else {
                continue;
            };
            if entry.check(&snapshot, now).is_err() {
                holder.recheck();
                continue;
            }

            let tenant = entry
                .credential
                .account
                .and_then(|account| snapshot.tenant(account));
            let tenant = tenant.unwrap_or(SYSTEM_TENANT);
            if is_node_cut_off || directory.is_cut_off(tenant) {
                let since = cut_off_before.get(&tenant).copied().unwrap_or_else(Instant::now);
                cut_off_since.insert(tenant, since);
                // Two intervals early: the cut may have come just after a round, and a connection may need a second call.
                if since.elapsed() + 2 * CHECK_INTERVAL >= CUT_OFF_LIMIT {
                    holder.close();
                }
            }
        }
        yield_now().await;
    }
    cut_off_since
}
