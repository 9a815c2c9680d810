//! Loads the directory in batches of records ("pages") into a snapshot that may already have records. A record that is no longer in the
//! store is removed from the snapshot.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    thread,
};

use invariant::Invariant;
use message::{EmailAddress, TenantId};
use store::{
    apply::Change,
    engine::StoreError,
    key::{
        Key, KeyRange, Keyspace, SYSTEM_TENANT,
        access::{CREDENTIALS, ROLES, SECOND_FACTORS},
        directory::{self as keys, ACCOUNTS, ADDRESSES, DOMAINS, TENANTS},
        tenant_of,
    },
    read::directory::{self, DirectoryRecord, pages::DirectoryPage},
    record::tenant::{Status, TenantPlan},
    store::Store,
    view::View,
};

use super::{DirectorySnapshot, DirectoryTenant, account_reader::AccountReader};

/// The progress of loading one tenant.
#[derive(Clone)]
pub(crate) struct TenantCursor {
    pub(crate) tenant: TenantId,
    /// The store key after which the next batch of records (page) begins. `None` when all records are read.
    after: Option<Vec<u8>>,
    /// The sorted keys of the tenant's records that the snapshot already had when loading began. They reveal which records were
    /// deleted.
    earlier: Arc<[Key]>,
    /// Changes of records that could not be read when the store announced them. They are read with the tenant's next batch of records.
    pub(crate) postponed: Vec<Change>,
}

impl TenantCursor {
    fn at_start(tenant: TenantId, mut earlier: Vec<Key>) -> Self {
        earlier.sort_unstable();
        Self {
            tenant,
            after: Some(Vec::new()),
            earlier: earlier.into(),
            postponed: Vec::new(),
        }
    }

    pub(crate) fn at_end(tenant: TenantId) -> Self {
        Self {
            after: None,
            ..Self::at_start(tenant, Vec::new())
        }
    }

    /// Finds the records that were deleted from the store: those that the snapshot had before loading began, and that are missing from
    /// the batch just read (`page`) although they lie in its key range. Returns the changes that remove them from the snapshot.
    fn find_deleted_records(&self, page: &DirectoryPage, after: &[u8]) -> Vec<Change> {
        let first = self.earlier.partition_point(|key| key.bytes.as_slice() <= after);
        let mut missing = Vec::new();
        for key in self.earlier.iter().skip(first) {
            if page.next.as_ref().is_some_and(|last| key.bytes > *last) {
                break;
            }
            if page.keys.binary_search(key).is_err() {
                missing.extend(change_for_key(key));
            }
        }
        missing
    }
}

impl DirectorySnapshot {
    /// Reads the server-wide records, which name all tenants and domains, and marks each tenant as not loaded yet. Returns a cursor for
    /// loading each tenant. Needs only the main database. Does blocking I/O.
    pub(crate) fn begin_loading(&mut self, store: &Store, view: &View) -> Vec<TenantCursor> {
        self.unreadable = 0;
        self.forget_roles_and_factors_without_account();
        let mut earlier = self.keys_by_tenant();

        let of_server = earlier.remove(&SYSTEM_TENANT).unwrap_or_default();
        self.load_page(
            store,
            view,
            &mut TenantCursor::at_start(SYSTEM_TENANT, of_server),
            usize::MAX,
        );
        self.read_decoy_key(view);

        self.find_unnamed_tenants(store);

        // The record of a tenant's name may be damaged, so also collect the tenants that own a domain or were known before.
        let mut tenants = BTreeSet::from_iter(self.tenants.keys().copied());
        tenants.extend(self.domains.values().map(|domain| domain.tenant));
        tenants.extend(self.incomplete_tenants());
        tenants.extend(earlier.keys());

        let mut cursors = Vec::new();
        for tenant in tenants {
            let mut known = earlier.remove(&tenant).unwrap_or_default();
            known.push(keys::tenant(tenant));
            cursors.push(TenantCursor::at_start(tenant, known));
            self.mark_incomplete(tenant);
        }
        cursors
    }

    /// With several databases (shards), finds the tenants whose name record the main database has lost, but whose data another database
    /// still has. Only the gaps between known tenant ids are searched: that takes one query per tenant, whereas listing all tenants
    /// would take several.
    fn find_unnamed_tenants(&mut self, store: &Store) {
        let view = store.snapshot().skip_unavailable();
        let known = Vec::from_iter(self.tenants.keys().map(|tenant| tenant.get()));
        let mut first = SYSTEM_TENANT.get() + 1;
        for end in known.into_iter().chain([u32::MAX]) {
            if let Err(error) = self.find_tenants_between(&view, first, end) {
                tracing::warn!(target: "angarium::directory", %error, "cannot look for tenants whose names are lost");
                if view.check_available().is_err() {
                    return;
                }
            }
            first = end.saturating_add(1);
        }
    }

    fn find_tenants_between(&mut self, view: &View, mut first: u32, end: u32) -> Result<(), StoreError> {
        while first < end {
            let range = KeyRange::all(Keyspace::Directory)
                .starting(first.to_be_bytes().into())
                .before(end.to_be_bytes().into());
            let key = view.keys(range).next().transpose()?;
            let Some(tenant) = key.and_then(|key| tenant_of(&key.bytes)) else {
                break;
            };

            self.mark_incomplete(tenant);
            directory::domains(view, tenant, |domain| {
                self.insert_domain(tenant, domain.name, domain.catch_all)
            })?;
            first = tenant.get() + 1;
        }
        Ok(())
    }

    /// Reads the next batch (page) of a tenant's records, and returns how many were read. After the last batch the tenant counts as
    /// loaded. Does blocking I/O.
    pub(crate) fn load_page(
        &mut self,
        store: &Store,
        view: &View,
        cursor: &mut TenantCursor,
        limit: usize,
    ) -> usize {
        let mut changes = std::mem::take(&mut cursor.postponed);
        let mut count = 0;

        if let Some(after) = cursor.after.take() {
            let page = DirectoryPage::read(view, cursor.tenant, &after, limit);
            if view.check_available().is_err() {
                return 0;
            }
            changes.extend(cursor.find_deleted_records(&page, &after));
            changes.extend(page.access_keys.into_iter().map(Change::Access));
            count = page.keys.len();
            cursor.after = page.next;

            self.unreadable += page.unreadable;
            for (tenant, name) in page.tenant_names {
                self.insert_tenant_name(tenant, name);
            }
            self.insert_records(store, view, page.records);
        }

        self.update(view, &changes);
        if cursor.after.is_none() {
            self.incomplete.remove_mut(&cursor.tenant);
            self.refreshing.remove_mut(&cursor.tenant);
        }
        count
    }

    /// Inserts a placeholder for a tenant, because mail routes and the tenant's actors need its name before the rest is loaded. The
    /// tenant may not send until its limits and status have been read.
    fn insert_tenant_name(&mut self, id: TenantId, name: String) {
        self.mark_incomplete(id);

        let plan = TenantPlan {
            standing: Status::Restricted,
            ..TenantPlan::default()
        };
        let tenant = DirectoryTenant {
            name,
            plan: Arc::new(plan),
            is_limited: true,
        };
        Arc::make_mut(&mut self.tenants).entry(id).or_insert(tenant);
    }

    fn insert_records(&mut self, store: &Store, view: &View, records: Vec<DirectoryRecord>) {
        thread::scope(|scope| {
            let mut reader = AccountReader::new(scope, view, Some(store));
            for record in records {
                match record {
                    DirectoryRecord::Account(tenant, id, account) => {
                        self.insert_accounts(reader.add(tenant, id, account));
                    }
                    // Skip the name of a domain that is already known: inserting the name alone would erase the domain's catch-all
                    // address.
                    DirectoryRecord::DomainName(tenant, name)
                        if self.tenant_of_domain(&name) == Some(tenant) => {}
                    other => self.insert(view, other),
                }
            }
            self.insert_accounts(reader.finish());
        });
    }

    /// Removes the roles and second factors whose account is not in the snapshot. An interrupted load leaves such entries behind.
    /// Loading a tenant again would not remove them, because their tenant is unknown.
    fn forget_roles_and_factors_without_account(&mut self) {
        let before = self.access.clone();
        for account in before.roles.keys().chain(before.second_factors.iter()) {
            if !self.accounts.contains_key(account) {
                self.access.roles.remove_mut(account);
                self.access.second_factors.remove_mut(account);
            }
        }
    }

    /// The store keys of all records in this snapshot, grouped by tenant. The tenant records themselves are left out.
    fn keys_by_tenant(&self) -> BTreeMap<TenantId, Vec<Key>> {
        let mut all = self.policy_keys();
        all.extend(self.validity.keys());
        all.extend(self.login_names.keys());
        all.extend(self.restrictions.keys());
        all.extend(self.restricted.keys());
        for (name, domain) in &self.domains {
            all.push(keys::domain(domain.tenant, name));
        }
        for address in self.addresses.keys() {
            if let Some(tenant) = self.tenant_of_name(address) {
                all.push(keys::address(tenant, address));
            }
        }
        for (id, account) in self.accounts.iter() {
            all.push(keys::account(account.tenant, *id));
            if self.access.roles.contains_key(id) {
                all.push(ROLES.named(account.tenant, &id.to_string()));
            }
            if self.access.second_factors.contains(id) {
                all.push(SECOND_FACTORS.named(account.tenant, &id.to_string()));
            }
        }
        for credential in self.access.credentials.values() {
            all.push(CREDENTIALS.named(credential.tenant, &credential.id));
        }

        let mut by_tenant = BTreeMap::<TenantId, Vec<Key>>::new();
        for key in all {
            let tenant =
                tenant_of(&key.bytes).expect_or(SYSTEM_TENANT, "the key of a table begins with a tenant");
            by_tenant.entry(tenant).or_default().push(key);
        }
        by_tenant
    }

    pub(super) fn read_decoy_key(&mut self, view: &View) {
        match directory::decoy_key(view) {
            Ok(key) => self.decoy_key = key,
            Err(error) => {
                tracing::error!(target: "angarium::directory", %error, "cannot read the key for decoys, so SCRAM does not work");
            }
        }
    }
}

/// The change that makes a snapshot re-read the record with this key.
fn change_for_key(key: &Key) -> Option<Change> {
    if let Some((tenant, ())) = TENANTS.parse(&key.bytes) {
        Some(Change::Tenant(tenant))
    } else if let Some((tenant, name)) = DOMAINS.parse(&key.bytes) {
        Some(Change::Domain(tenant, name))
    } else if let Some((tenant, id)) = ACCOUNTS.parse(&key.bytes) {
        Some(Change::Account(tenant, id))
    } else if let Some((tenant, address)) = ADDRESSES.parse(&key.bytes) {
        Some(Change::Address(tenant, EmailAddress::parse_utf8(&address).ok()?))
    } else {
        Some(Change::Access(key.clone()))
    }
}
