//! Loads the directory in steps, at the start and after changes were missed.
//!
//! Steps, lookups and changes take turns under one lock, and each reads a fresh view. So none of them overwrites a record with an
//! older one, and a new password waits for one step at most. What was read from a view that has failed is discarded.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use config::Config;
use message::TenantId;
use runtime::node::Node;
use store::{
    apply::Change,
    engine::StoreError,
    key::{SYSTEM_TENANT, tenant_of},
    store::Store,
};
use supervision::ActorError;
use tokio::{
    sync::{Mutex, Notify, Semaphore},
    time::sleep,
};

use crate::{Args, Directory, DirectorySnapshot, snapshot::pages::TenantCursor};

const RECORDS_PER_STEP: usize = if cfg!(test) { 3 } else { 4096 };

/// Beginning with a tenant takes as long as reading about so many records.
const TENANT_WEIGHT: usize = 64;

/// The first steps are published together, so that a small directory is never seen incomplete. They end when both limits are reached.
const FIRST_STEPS: usize = 2;
const FIRST_STEPS_TIME: Duration = Duration::from_secs(3);

/// When a tenant is tried again after its database has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// After so many failures in a row, nobody waits for a tenant any more. The loader still tries it.
const MAX_FAILURES: u32 = 15;

/// The lookups between two steps. Without a limit, a flood of addresses would keep the directory from loading.
const MAX_LOOKUPS: usize = 128;

/// Shared by all who replace the snapshot.
pub(crate) struct Loader {
    pub(crate) backlog: Arc<Mutex<Backlog>>,
    pub(crate) lookups: Semaphore,
    pub(crate) has_work: Notify,
    /// A copy of [`Backlog::stuck`], for those who must not wait for the lock.
    pub(crate) stuck: parking_lot::Mutex<HashSet<TenantId>>,
}

impl Default for Loader {
    fn default() -> Self {
        Self {
            backlog: Arc::default(),
            lookups: Semaphore::new(MAX_LOOKUPS),
            has_work: Notify::new(),
            stuck: parking_lot::Mutex::default(),
        }
    }
}

/// What remains to be read.
#[derive(Default)]
pub(crate) struct Backlog {
    /// One for each incomplete tenant. They take turns, so that a large tenant does not hold up the small ones.
    cursors: VecDeque<TenantCursor>,
    failed_at: HashMap<TenantId, Instant>,
    /// Failures in a row.
    failures: HashMap<TenantId, u32>,
    started: Option<Instant>,
}

impl Backlog {
    /// Starts over with all tenants. After an error the snapshot must be discarded. Blocks.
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

    /// Starts over, and makes the first steps. Blocks.
    pub(crate) fn restart(
        &mut self,
        store: &Store,
        snapshot: &mut DirectorySnapshot,
        config: &Config,
    ) -> Result<(), StoreError> {
        let started = Instant::now();
        // A running node has records to serve from, and changes are waiting.
        let time = if snapshot.tenants().is_empty() {
            FIRST_STEPS_TIME
        } else {
            Duration::ZERO
        };
        snapshot.configure(config);
        *self = Self::new(store, snapshot)?;

        let mut steps = 0;
        while (steps < FIRST_STEPS || started.elapsed() < time) && self.step(store, snapshot) {
            steps += 1;
        }
        if !snapshot.is_complete() {
            tracing::info!(target: "angarium::directory", tenants = self.cursors.len(), "serving while the directory loads");
        }
        Ok(())
    }

    /// Reads pages of the next tenants. Returns whether any tenant could be tried. Blocks.
    pub(crate) fn step(&mut self, store: &Store, snapshot: &mut DirectorySnapshot) -> bool {
        self.failed_at.retain(|_, at| at.elapsed() < RETRY_PAUSE);
        let view = store.snapshot();
        let mut cursors = self.cursors.clone();
        let mut next = snapshot.clone();
        let mut room = RECORDS_PER_STEP;

        for _ in 0..cursors.len() {
            let Some(mut cursor) = cursors.pop_front() else {
                break;
            };
            let tenant = cursor.tenant;
            if store.is_available(tenant) && !self.failed_at.contains_key(&tenant) {
                let count = next.load_page(store, &view, &mut cursor, room);
                room = room.saturating_sub(count + TENANT_WEIGHT);
                if let Err(error) = view.check_available() {
                    self.count_failure(snapshot, tenant, &error);
                    return true;
                }
                self.failures.remove(&tenant);
            }

            if !next.is_current(tenant) {
                cursors.push_back(cursor);
            }
            if room == 0 {
                break;
            }
        }

        self.cursors = cursors;
        *snapshot = next;
        if let Some(started) = self.started.take_if(|_| snapshot.is_complete()) {
            log_completion(snapshot, started);
        }
        room < RECORDS_PER_STEP
    }

    fn count_failure(&mut self, snapshot: &DirectorySnapshot, tenant: TenantId, error: &StoreError) {
        self.failed_at.insert(tenant, Instant::now());
        let failures = self.failures.entry(tenant).or_default();
        *failures += 1;

        if *failures == MAX_FAILURES {
            let name = snapshot.tenants().get(&tenant).map(|known| known.name.as_str());
            tracing::error!(target: "angarium::directory", %tenant, name, %error, "cannot load the tenant, so its users get temporary errors");
        }
    }

    /// The tenants that cannot be read although their shards are up, as when a database has lost the commits of a move.
    fn stuck(&self) -> HashSet<TenantId> {
        let stuck = self
            .failures
            .iter()
            .filter(|(_, failures)| **failures >= MAX_FAILURES);
        stuck.map(|(tenant, _)| *tenant).collect()
    }

    /// Reads changed records. A tenant whose shard is down becomes incomplete instead, so that it does not hold up the changes of
    /// the others. After an error the snapshot must be discarded. Blocks.
    pub(crate) fn apply(
        &mut self,
        store: &Store,
        snapshot: &mut DirectorySnapshot,
        changes: &[Change],
    ) -> Result<(), StoreError> {
        let stuck = self.stuck();
        let mut readable = Vec::new();
        let mut postponed = Vec::new();
        for change in changes {
            let tenant = tenant_of_change(change);
            if tenant == SYSTEM_TENANT || (store.is_available(tenant) && !stuck.contains(&tenant)) {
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
        // Mail for a new domain must not be refused as that of another server meanwhile.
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

impl Directory {
    /// Waits for the lock, and lets `edit` change a copy of the snapshot on the thread pool. The copy is published if `edit` succeeds.
    pub(crate) async fn edit<T: Send + 'static, E: From<StoreError> + Send + 'static>(
        &self,
        node: &Node,
        edit: impl FnOnce(&mut Backlog, &Store, &mut DirectorySnapshot) -> Result<T, E> + Send + 'static,
    ) -> Result<Result<T, E>, ActorError> {
        // The thread holds the lock, because it goes on when the caller stops waiting.
        let mut backlog = Arc::clone(&self.loader.backlog).lock_owned().await;
        let directory = self.clone();
        let edited = node.read(move |store| {
            if let Some(error) = store.outage() {
                return Err(E::from(error));
            }
            let mut snapshot = DirectorySnapshot::clone(&directory.snapshot());
            let result = edit(&mut backlog, store, &mut snapshot)?;

            *directory.loader.stuck.lock() = backlog.stuck();
            let is_complete = snapshot.is_complete();
            directory.replace(snapshot);
            if !is_complete {
                directory.loader.has_work.notify_one();
            }
            Ok(result)
        });
        edited.await
    }
}

/// Makes steps whenever the directory is incomplete. Runs until it is aborted.
pub(crate) async fn run(Args { node, directory }: Args) {
    loop {
        while directory.snapshot().is_complete() {
            directory.loader.has_work.notified().await;
        }

        let step = directory.edit(&node, |backlog, store, snapshot| {
            Ok::<_, StoreError>(backlog.step(store, snapshot))
        });
        match step.await {
            Ok(Ok(true)) => continue,
            // The store reports its own outages.
            Ok(_) => {}
            Err(error) => tracing::error!(target: "angarium::directory", %error, "cannot load the directory"),
        }
        sleep(RETRY_PAUSE).await;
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
