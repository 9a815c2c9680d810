//! Loads the directory in steps, at startup and after changes were missed.
//!
//! Loading steps, on-demand lookups and changes run one at a time under one lock, and each reads a fresh view of the store. So none
//! of them overwrites a record with an older version, and a new password waits for one step at most. If the database fails during a
//! read, the records of that read are discarded.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use config::Config;
use message::TenantId;
use store::{
    apply::Change,
    engine::StoreError,
    key::{SYSTEM_TENANT, tenant_of},
    store::Store,
};
use tokio::sync::{Mutex, Notify, OwnedMutexGuard, Semaphore};

use crate::{DirectorySnapshot, snapshot::pages::TenantCursor};

const RECORDS_PER_LOADING_STEP: usize = if cfg!(test) { 3 } else { 4096 };

/// The directory is loaded in steps, each with a budget of records. Each tenant that a step reads is charged this many records on top
/// of its own, for the fixed cost of a query.
const TENANT_COST_IN_RECORDS: usize = 64;

/// At least this many batches of records are loaded before sessions get the first snapshot of the directory, so that a small directory
/// is never seen incomplete. At startup, loading also goes on for at least [`STARTUP_LOADING_TIME`]. Both minimums end early if the
/// directory is complete.
const MIN_STEPS_BEFORE_PUBLISHING: usize = 2;
const STARTUP_LOADING_TIME: Duration = Duration::from_secs(3);

/// While nobody waits for the lock, the loader goes on for this long before sessions get the records that it has read.
const MAX_TIME_WITHOUT_PUBLISHING: Duration = Duration::from_secs(1);

/// The delay before loading a tenant is retried after its database has failed.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// After this many consecutive failures to load a tenant, operations that need all tenants no longer wait for that tenant. The
/// loader keeps retrying.
const MAX_CONSECUTIVE_FAILURES: u32 = 15;

/// While the directory loads in batches, at most this many requests for single records may wait to be served between two batches.
/// Without a limit, lookups of a flood of addresses would keep the directory from loading.
const MAX_WAITING_LOOKUPS: usize = 128;

/// The lock and the signals that are shared by all tasks that replace the snapshot.
pub(crate) struct Loader {
    backlog: Arc<Mutex<LoadingBacklog>>,
    /// How many tasks wait for the lock of `backlog`.
    waiting_tasks: AtomicUsize,
    pub(crate) lookups: Semaphore,
    pub(crate) has_work: Notify,
    /// The tenants whose records keep failing to load. This is a copy of [`LoadingBacklog::failing_tenants`] that can be read without
    /// waiting for a loading step to release its lock.
    pub(crate) failing_tenants: parking_lot::Mutex<HashSet<TenantId>>,
}

impl Default for Loader {
    fn default() -> Self {
        Self {
            backlog: Arc::default(),
            waiting_tasks: AtomicUsize::new(0),
            lookups: Semaphore::new(MAX_WAITING_LOOKUPS),
            has_work: Notify::new(),
            failing_tenants: parking_lot::Mutex::default(),
        }
    }
}

impl Loader {
    /// Waits for the right to replace the snapshot. A running load ends after its current step.
    pub(crate) async fn lock(&self) -> OwnedMutexGuard<LoadingBacklog> {
        self.waiting_tasks.fetch_add(1, Relaxed);
        let _waiting = Waiting(&self.waiting_tasks);
        Arc::clone(&self.backlog).lock_owned().await
    }

    /// Whether a load that took the lock at `started` may keep the lock for another step.
    pub(crate) fn may_continue(&self, started: Instant) -> bool {
        self.waiting_tasks.load(Relaxed) == 0 && started.elapsed() < MAX_TIME_WITHOUT_PUBLISHING
    }
}

/// Lowers the count of waiting tasks when a task gets the lock or gives up.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// The loading work that remains, and the failures of the tenants that could not be read.
#[derive(Default)]
pub(crate) struct LoadingBacklog {
    /// One cursor for each incomplete tenant. Tenants are read round-robin, so that a large tenant does not hold up the small ones.
    cursors: VecDeque<TenantCursor>,
    failed_at: HashMap<TenantId, Instant>,
    /// The number of consecutive failures to read each tenant.
    failures: HashMap<TenantId, u32>,
    started: Option<Instant>,
}

impl LoadingBacklog {
    /// Begins to load all tenants from the start. After an error the snapshot must be discarded. Does blocking I/O.
    pub(crate) fn new(store: &Store, snapshot: &mut DirectorySnapshot) -> Result<Self, StoreError> {
        let started = Instant::now();
        let view = store.snapshot();
        let cursors = snapshot.begin_loading(store, &view);
        view.check_available()?;

        Ok(Self {
            cursors: cursors.into(),
            failed_at: HashMap::new(),
            failures: HashMap::new(),
            started: Some(started),
        })
    }

    /// Begins to load all tenants from the start, and loads the first batches of records. Does blocking I/O.
    pub(crate) fn restart(
        &mut self,
        store: &Store,
        snapshot: &mut DirectorySnapshot,
        config: &Config,
    ) -> Result<(), StoreError> {
        let started = Instant::now();
        // Only at startup is it worth loading for a while before sessions get the new snapshot of the directory. A running node already
        // has records to serve from, and a long load would hold up the changes that wait to be applied.
        let time = if snapshot.tenants().is_empty() {
            STARTUP_LOADING_TIME
        } else {
            Duration::ZERO
        };
        snapshot.configure(config);
        *self = Self::new(store, snapshot)?;

        let mut steps = 0;
        while (steps < MIN_STEPS_BEFORE_PUBLISHING || started.elapsed() < time)
            && self.load_next_batch(store, snapshot)
        {
            steps += 1;
        }
        if !snapshot.is_complete() {
            tracing::info!(target: "angarium::directory", tenants = self.cursors.len(), "serving while the directory loads");
        }
        Ok(())
    }

    /// Makes one loading step: reads up to [`RECORDS_PER_LOADING_STEP`] records from the next tenants. Returns whether any tenant could
    /// be tried. Does blocking I/O.
    pub(crate) fn load_next_batch(&mut self, store: &Store, snapshot: &mut DirectorySnapshot) -> bool {
        self.load_batches(store, snapshot, || false)
    }

    /// Makes one loading step, and further steps for as long as `may_continue` says so. Returns whether any tenant could be tried. Does
    /// blocking I/O.
    ///
    /// Consecutive steps are cheaper than single ones. The first change of a node of the snapshot's trees copies that node, and the
    /// records of one step are spread over thousands of nodes.
    pub(crate) fn load_batches(
        &mut self,
        store: &Store,
        snapshot: &mut DirectorySnapshot,
        may_continue: impl Fn() -> bool,
    ) -> bool {
        self.failed_at.retain(|_, at| at.elapsed() < RETRY_PAUSE);

        // Work on copies of the loading positions and of the directory's snapshot, so that the originals stay unchanged if the database
        // fails during these steps.
        let mut cursors = self.cursors.clone();
        let mut next = snapshot.clone();
        let mut has_tried = false;

        loop {
            let spent = match self.read_batch(store, &mut next, &mut cursors) {
                Ok(spent) => spent,
                Err((tenant, error)) => {
                    self.count_failure(snapshot, tenant, &error);
                    return true;
                }
            };
            has_tried |= spent > 0;

            // Sessions should see a complete tenant at once. And while some tenant fails, take single steps, because its next failure
            // would discard the work for all others.
            let has_completed_tenant = cursors.len() < self.cursors.len();
            if spent == 0 || has_completed_tenant || !self.failures.is_empty() || !may_continue() {
                break;
            }
        }

        self.cursors = cursors;
        *snapshot = next;
        if let Some(started) = self.started.take_if(|_| snapshot.is_complete()) {
            log_completion(snapshot, started);
        }
        has_tried
    }

    /// Reads the records of one step, and returns how much of the step's budget was spent. After an error, which names the tenant that
    /// could not be read, the snapshot and the cursors must be discarded.
    fn read_batch(
        &mut self,
        store: &Store,
        snapshot: &mut DirectorySnapshot,
        cursors: &mut VecDeque<TenantCursor>,
    ) -> Result<usize, (TenantId, StoreError)> {
        let view = store.snapshot();
        let mut room = RECORDS_PER_LOADING_STEP;

        for _ in 0..cursors.len() {
            let Some(mut cursor) = cursors.pop_front() else {
                break;
            };
            let tenant = cursor.tenant;
            if store.is_available(tenant) && !self.failed_at.contains_key(&tenant) {
                let count = snapshot.load_page(store, &view, &mut cursor, room);
                room = room.saturating_sub(count + TENANT_COST_IN_RECORDS);
                view.check_available().map_err(|error| (tenant, error))?;
                self.failures.remove(&tenant);
            }

            if !snapshot.is_current(tenant) {
                cursors.push_back(cursor);
            }
            if room == 0 {
                break;
            }
        }
        Ok(RECORDS_PER_LOADING_STEP - room)
    }

    fn count_failure(&mut self, snapshot: &DirectorySnapshot, tenant: TenantId, error: &StoreError) {
        self.failed_at.insert(tenant, Instant::now());
        let failures = self.failures.entry(tenant).or_default();
        *failures += 1;

        if *failures == MAX_CONSECUTIVE_FAILURES {
            let name = snapshot.tenants().get(&tenant).map(|known| known.name.as_str());
            tracing::error!(target: "angarium::directory", %tenant, name, %error, "cannot load the tenant, so its users get temporary errors");
        }
    }

    /// The tenants that keep failing to load although their databases (shards) are up. This happens, for example, when a tenant was
    /// moved between shards and a database has lost the commits of that move.
    pub(crate) fn failing_tenants(&self) -> HashSet<TenantId> {
        let failing_tenants = self
            .failures
            .iter()
            .filter(|(_, failures)| **failures >= MAX_CONSECUTIVE_FAILURES);
        failing_tenants.map(|(tenant, _)| *tenant).collect()
    }

    /// Re-reads changed records. If a tenant's database (shard) is down, its changes are postponed and the tenant is marked as not
    /// fully loaded, so that the changes of other tenants are not held up. After an error the snapshot must be discarded. Does blocking
    /// I/O.
    pub(crate) fn apply_changes(
        &mut self,
        store: &Store,
        snapshot: &mut DirectorySnapshot,
        changes: &[Change],
    ) -> Result<(), StoreError> {
        let failing_tenants = self.failing_tenants();
        let mut readable = Vec::new();
        let mut postponed = Vec::new();
        for change in changes {
            let tenant = tenant_of_change(change);
            if tenant == SYSTEM_TENANT || (store.is_available(tenant) && !failing_tenants.contains(&tenant)) {
                readable.push(change.clone());
            } else {
                postponed.push(change.clone());
            }
        }

        let view = store.snapshot();
        snapshot.update(&view, &readable);
        view.check_available()?;

        for change in postponed {
            self.postpone(snapshot, change);
        }
        Ok(())
    }

    fn postpone(&mut self, snapshot: &mut DirectorySnapshot, change: Change) {
        let tenant = tenant_of_change(&change);
        if snapshot.is_current(tenant) {
            self.cursors.push_back(TenantCursor::at_end(tenant));
        }
        snapshot.mark_incomplete(tenant);
        // Add a new domain to the directory at once, even if the rest of the change has to wait. Otherwise mail for the domain would be
        // refused as a relay attempt in the meantime.
        if let Change::Domain(_, name) = &change
            && snapshot.tenant_of_domain(name).is_none()
        {
            snapshot.insert_domain(tenant, name.clone(), None);
        }

        if let Some(cursor) = self.cursors.iter_mut().find(|cursor| cursor.tenant == tenant) {
            cursor.postponed.push(change);
        }
    }
}

fn tenant_of_change(change: &Change) -> TenantId {
    match change {
        Change::Tenant(tenant)
        | Change::Domain(tenant, _)
        | Change::Account(tenant, _)
        | Change::Address(tenant, _) => *tenant,
        Change::Access(key) => tenant_of(&key.bytes).unwrap_or(SYSTEM_TENANT),
        _ => SYSTEM_TENANT,
    }
}

fn log_completion(snapshot: &DirectorySnapshot, started: Instant) {
    tracing::info!(
        target: "angarium::directory", domains = snapshot.domains(), accounts = snapshot.accounts(), took = ?started.elapsed(),
        "read the directory",
    );
    if !snapshot.has_postmaster() {
        tracing::warn!(target: "angarium::directory", "mail for postmaster is refused until there is an account");
    }
}

#[cfg(test)]
mod tests;
