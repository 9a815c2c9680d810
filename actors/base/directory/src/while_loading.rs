//! Lets callers work while the directory loads: they look up the few records that they need, or wait. Once the directory is
//! complete, each of these functions returns at once.

use std::time::Duration;

use auth::LoginName;
use message::{AccountId, EmailAddress, TenantId};
use operation_schema::Problem;
use runtime::status::DirectoryProgress;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Directory, DirectorySnapshot, Resolution, snapshot::incomplete::RecordAvailability, still_loading,
};

/// Timeout of a request that waits for the directory to load. It is below one minute, after which most proxies give up.
pub const LOADING_LIMIT: Duration = Duration::from_secs(50);

/// Timeout for reading a few records on demand while the directory loads. After the timeout, the client gets a temporary error.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a waiting caller checks the progress of loading. It must poll, because nothing announces that a tenant's database has gone
/// down.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Directory {
    /// Loads into the snapshot the records that decide where mail for an address goes.
    ///
    /// # Errors
    /// Fails with a temporary error if the answer needs the whole tenant, or the store cannot be read.
    pub async fn look_up_address(&self, address: &EmailAddress) -> Result<(), Problem> {
        if self.snapshot.load().is_complete() {
            return Ok(());
        }
        let address = address.clone();
        Box::pin(
            self.load_missing_records(move |snapshot| snapshot.record_availability_for_address(&address)),
        )
        .await
    }

    /// Loads the records that an address needs, and then finds where its mail goes. A failed lookup gives
    /// [`Resolution::Unreadable`].
    pub async fn look_up_and_resolve(&self, address: &EmailAddress) -> Resolution {
        match self.look_up_address(address).await {
            Ok(()) => self.resolve(address),
            Err(_) => Resolution::Unreadable,
        }
    }

    /// Loads into the snapshot the [records for a login](DirectorySnapshot::knows_login) with a normalised name.
    ///
    /// # Errors
    /// Fails with a temporary error if the store cannot be read.
    pub async fn look_up_login(&self, name: &str) -> Result<(), Problem> {
        if self.is_cut_off_from(name) {
            return Err(still_loading());
        }
        if self.snapshot.load().is_complete() {
            return Ok(());
        }
        let name = name.to_owned();
        Box::pin(self.load_missing_records(move |snapshot| snapshot.record_availability_for_login(&name)))
            .await
    }

    /// Replaces an additional login name by the address of its account, and returns any other name unchanged. Each login does this
    /// first, so that all names of an account share one count of failed attempts and the same limits.
    ///
    /// # Errors
    /// Fails with a temporary error if the store cannot be read.
    pub async fn resolve_login_name(&self, name: LoginName) -> Result<LoginName, Problem> {
        let Some(owner) = self.snapshot().login_name_owner(name.given()) else {
            return Ok(name);
        };

        // An account that has this name as its address takes precedence, and may not be loaded yet.
        self.look_up_login(name.key()).await?;
        self.look_up_account(owner.tenant, owner.account).await?;
        Ok(self.snapshot().with_address_of_owner(name))
    }

    /// Loads an account into the snapshot, if the tenant has that account.
    ///
    /// # Errors
    /// Fails with a temporary error if the store cannot be read.
    pub async fn look_up_account(&self, tenant: TenantId, account: AccountId) -> Result<(), Problem> {
        if self.snapshot.load().is_complete() {
            return Ok(());
        }
        Box::pin(
            self.load_missing_records(move |snapshot| {
                snapshot.record_availability_for_account(tenant, account)
            }),
        )
        .await
    }

    /// Re-reads a token or web session, if the snapshot may lack changes of its tenant.
    ///
    /// # Errors
    /// Fails with a temporary error if the store cannot be read.
    pub async fn look_up_credential(&self, id: String) -> Result<(), Problem> {
        Box::pin(self.load_missing_records(move |snapshot| snapshot.record_availability_for_credential(&id)))
            .await
    }

    /// Reads missing records into the snapshot until `question` reports that the snapshot has all records that it needs. Every
    /// failure, including the timeout, becomes [`still_loading`].
    async fn load_missing_records(
        &self,
        question: impl Fn(&DirectorySnapshot) -> RecordAvailability + Send + 'static,
    ) -> Result<(), Problem> {
        let tenant = match question(&self.snapshot()) {
            RecordAvailability::Loaded => return Ok(()),
            RecordAvailability::NeedsWholeTenant => return Err(still_loading()),
            RecordAvailability::Needs(tenant, _) => tenant,
        };
        let keeper = self.writer.lock().upgrade().ok_or_else(still_loading)?;
        let (node, _) = &*keeper;
        if !node.store.is_available(tenant) {
            return Err(still_loading());
        }

        let lookups = async move {
            let _permit = self.loader.lookups.acquire().await;
            let edited = self.edit(node, move |_, store, snapshot| {
                let view = store.snapshot();
                while let RecordAvailability::Needs(tenant, lookup) = question(snapshot) {
                    snapshot.load_on_demand(&view, tenant, lookup)?;
                }
                Ok::<_, Problem>(question(snapshot))
            });
            edited.await
        };
        match timeout(LOOKUP_TIMEOUT, lookups).await {
            Ok(Ok(Ok(RecordAvailability::Loaded))) => Ok(()),
            _ => Err(still_loading()),
        }
    }

    /// Whether this cluster node has lost its connection to the database (shard) that holds a tenant. Other nodes may still reach
    /// that database and change the tenant, so the snapshot may be stale. Always false outside a cluster.
    pub fn is_cut_off(&self, tenant: TenantId) -> bool {
        self.member
            .get()
            .is_some_and(|(node, _)| !node.store.is_available(tenant))
    }

    /// Whether this cluster node has lost its connection to the database (shard) that holds the tenant of `name`, a normalised
    /// address or login name. Always false outside a cluster.
    pub fn is_cut_off_from(&self, name: &str) -> bool {
        self.member.get().is_some()
            && self
                .snapshot()
                .tenant_of_name(name)
                .is_some_and(|tenant| self.is_cut_off(tenant))
    }

    /// Whether the directory is still loading the records of any tenant. Work that covers all tenants waits while this is true. A
    /// tenant does not count if its database is down, because it can then be neither read nor changed, or if its reads keep failing.
    pub fn is_loading(&self) -> bool {
        let snapshot = self.snapshot();
        if snapshot.is_complete() {
            return false;
        }
        let Some(keeper) = self.writer.lock().upgrade() else {
            return true;
        };

        let (node, _) = &*keeper;
        let is_main_down = node.store.outage().is_some();
        let mut missing = snapshot
            .incomplete_tenants()
            .filter(|tenant| !snapshot.is_loaded(*tenant));
        let failing_tenants = self.loader.failing_tenants.lock();
        missing.any(|tenant| {
            is_main_down || (node.store.is_available(tenant) && !failing_tenants.contains(&tenant))
        })
    }

    /// Like [`Self::is_loading`], but also true while the directory actor has not started. For actors that start before it.
    #[doc(hidden)]
    pub fn is_starting_or_loading(&self) -> bool {
        let has_started = self.writer.lock().strong_count() > 0;
        !has_started || self.is_loading()
    }

    /// Waits until `tenant` is loaded. If `tenant` is `None`, waits until the directory is no longer [loading](Self::is_loading).
    ///
    /// # Errors
    /// Fails with a temporary error after the timeout `limit`, or if the tenant's shard is down.
    pub async fn wait_for(&self, tenant: Option<TenantId>, limit: Duration) -> Result<(), Problem> {
        self.wait_until(limit, move |snapshot| {
            tenant.is_some_and(|tenant| snapshot.is_loaded(tenant))
        })
        .await?;

        match tenant {
            Some(tenant) => self.snapshot().require_loaded(tenant),
            None => Ok(()),
        }
    }

    /// Waits until `has_enough` accepts the snapshot, or the directory is no longer [loading](Self::is_loading).
    ///
    /// # Errors
    /// Fails with a temporary error after the timeout `limit`.
    pub async fn wait_until(
        &self,
        limit: Duration,
        has_enough: impl Fn(&DirectorySnapshot) -> bool + Send,
    ) -> Result<(), Problem> {
        let started = Instant::now();
        while self.is_loading() && !has_enough(&self.snapshot()) {
            if started.elapsed() >= limit {
                return Err(still_loading());
            }
            Box::pin(sleep(POLL_INTERVAL)).await;
        }
        Ok(())
    }

    /// Waits until the tenant of a normalised login name is loaded, and then looks the name up.
    ///
    /// # Errors
    /// Fails with a temporary error after [`LOADING_LIMIT`], or if the tenant's shard is down.
    pub async fn wait_for_login(&self, name: &str) -> Result<(), Problem> {
        let Some(tenant) = self.snapshot().incomplete_tenant_of(name) else {
            return Ok(());
        };
        self.wait_for(Some(tenant), LOADING_LIMIT).await?;
        self.look_up_login(name).await
    }

    /// The callback through which the command `status` shows how much of the directory is loaded.
    pub fn progress_service(&self) -> DirectoryProgress {
        let directory = self.clone();
        DirectoryProgress(Box::new(move || directory.describe_loading_progress()))
    }

    fn describe_loading_progress(&self) -> Option<String> {
        let is_loading = self.is_loading();
        let snapshot = self.snapshot();
        if snapshot.is_complete() {
            return None;
        }

        let state = if is_loading {
            "loading"
        } else if snapshot
            .incomplete_tenants()
            .all(|tenant| snapshot.is_loaded(tenant))
        {
            "reading again"
        } else {
            "waiting for a shard"
        };
        Some(format!(
            "{state}: {} of {} tenants incomplete, {} accounts known",
            snapshot.incomplete_tenants().count(),
            snapshot.tenants().len(),
            snapshot.accounts(),
        ))
    }
}
