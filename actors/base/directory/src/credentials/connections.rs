//! Watches the credentials of open connections, so that a connection ends with its credential.
//!
//! A connection checks its credential each time it handles input, so a busy connection needs nothing more. For idle connections,
//! the directory actor checks all credentials, and wakes each connection whose credential has ended.
//!
//! A node that is cut off from its cluster or its database cannot learn that a credential has ended. After [`CUT_OFF_LIMIT`], such
//! a node closes the connections whose credentials it cannot verify.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};

use message::{TenantId, Timestamp};
use runtime::node::Node;
use store::{key::SYSTEM_TENANT, record::directory::Protocol};
use tokio::{
    sync::Notify,
    task::yield_now,
    time::{Instant, sleep, timeout},
};

use super::{CredentialRef, Ended, Purpose, access::Access};
pub use crate::connection_registry::Holder;
use crate::{
    Directory, DirectorySnapshot,
    connection_registry::{ConnectionCredential, ConnectionCredentialRegistry},
};

/// How long a node that is cut off from its cluster or database keeps logged-in connections open.
pub const CUT_OFF_LIMIT: Duration = Duration::from_secs(30);

/// How often all credentials are checked even if the directory does not change, because credentials also expire.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// After all connections' credentials have been checked, the task pauses this many times as long as the checks took. That bounds their
/// share of the CPU time.
const PAUSE_TO_WORK_RATIO: u32 = 20;
const MAX_PAUSE_BETWEEN_CHECKS: Duration = Duration::from_secs(1);

/// How many credentials are checked before the task yields to other tasks.
const CHECKS_BETWEEN_YIELDS: usize = 1024;

/// The credential of one connection. The credential is watched until this value is dropped.
pub struct HeldCredential {
    entry: Arc<ConnectionCredential>,
    access: Access,
    number: u64,
    all: Arc<ConnectionCredentialRegistry>,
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

    /// Checks that the connection's credential is still valid. Reads only memory.
    ///
    /// # Errors
    /// Fails with the reason why the credential has ended.
    pub fn check(&self, directory: &Directory, now: Timestamp) -> Result<(), Ended> {
        self.entry.check(&directory.snapshot.load(), now)
    }
}

impl Drop for HeldCredential {
    fn drop(&mut self) {
        self.all.entries.lock().remove(&self.number);
    }
}

impl ConnectionCredential {
    fn check(&self, snapshot: &DirectorySnapshot, now: Timestamp) -> Result<(), Ended> {
        if let Some(ended) = self.ended.get() {
            return Err(*ended);
        }
        let checked = snapshot.check_credential(&self.credential, Purpose::Live(self.protocol), now);
        checked.map_err(|ended| *self.ended.get_or_init(|| ended))
    }
}

/// A watched credential for a stream or a long poll, which only needs to wait until the credential ends.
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
    /// Waits until the credential has ended, or the node has been cut off for too long. Cancel safe.
    pub async fn wait(&self) {
        self.signal.0.notified().await;
    }
}

impl Directory {
    /// Begins to watch a credential for revocation or expiry, like [`Self::hold`]. A stream or long poll can await the returned
    /// value, which signals that the credential is no longer valid.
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
        let all = Arc::clone(&self.connection_credentials);
        let number = all.next_number.fetch_add(1, Relaxed);
        let entry = Arc::new(ConnectionCredential {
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
pub(crate) async fn watch_credentials(node: Node, directory: Directory) {
    let mut cut_off_since = HashMap::new();
    loop {
        let began = Instant::now();
        cut_off_since = check_all_connections(&node, &directory, &cut_off_since).await;

        sleep((began.elapsed() * PAUSE_TO_WORK_RATIO).min(MAX_PAUSE_BETWEEN_CHECKS)).await;
        let _elapsed = timeout(
            CHECK_INTERVAL,
            directory.connection_credentials.changed.notified(),
        )
        .await;
    }
}

/// Checks the credentials of all open connections once. Returns, for each tenant with connections whose data this node cannot
/// reach, the time at which the outage was first seen. `cut_off_before` is the result of the previous call.
async fn check_all_connections(
    node: &Node,
    directory: &Directory,
    cut_off_before: &HashMap<TenantId, Instant>,
) -> HashMap<TenantId, Instant> {
    let entries = Vec::from_iter(directory.connection_credentials.entries.lock().values().cloned());
    // Take the directory snapshot after listing the connections. An earlier snapshot might lack the password of a connection that has
    // just logged in.
    let snapshot = directory.snapshot();
    let now = node.clock.timestamp();
    let is_node_cut_off = node.unready().is_some();

    let mut cut_off_since = HashMap::new();
    for chunk in entries.chunks(CHECKS_BETWEEN_YIELDS) {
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
                // A node that has lost contact with its cluster or database must close its connections within `CUT_OFF_LIMIT`, so start
                // two check intervals early. The outage may have begun one interval before it was noticed, and a connection may need a
                // second `close` call, one interval later.
                if since.elapsed() + 2 * CHECK_INTERVAL >= CUT_OFF_LIMIT {
                    holder.close();
                }
            }
        }
        yield_now().await;
    }
    cut_off_since
}
