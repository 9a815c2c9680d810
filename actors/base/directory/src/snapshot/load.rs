//! Fills a snapshot from the store, and updates it after changes.

use std::{
    sync::{Arc, LazyLock},
    thread,
};

use auth::{PasswordHash, ScramVerifier};
use config::{Config, RouteKind};
use message::{AccountId, DomainName, EmailAddress, MailboxId, TenantId};
use store::{
    apply::Change,
    key::{Key, SYSTEM_TENANT},
    read::{
        ReadError,
        access::validity_keys,
        directory::{self, DirectoryRecord},
        people,
        script::has_scripts,
        tenant::plan,
    },
    record::{
        credential::Fingerprint,
        directory::{Account, AddressOwner, Identity},
        people::Profile,
        state::Limits,
        tenant::{Status, TenantPlan},
    },
    view::View,
};

use super::{
    AccessIndex, Credentials, DirectoryAccount, DirectoryDomain, DirectorySnapshot, DirectoryTenant,
    DkimKeyCache, Identities,
    account_reader::AccountReader,
    index::{AddressEntry, IndexEdit},
};

/// How many changes have their records preloaded from the store in one batch.
const CHANGES_PER_BATCH: usize = 2048;

/// The profile of all accounts that have no name, no group and no origin. An empty profile is larger than the rest of an account.
static DEFAULT_PROFILE: LazyLock<Arc<Profile>> = LazyLock::new(Arc::default);

impl DirectorySnapshot {
    /// Reads the whole directory from the store. Unreadable records are logged, counted and skipped. Does blocking I/O.
    pub fn read(view: &View, config: &Config) -> Self {
        let mut snapshot = Self::default();
        snapshot.configure(config);

        thread::scope(|scope| {
            let mut reader = AccountReader::new(scope, view, None);
            snapshot.unreadable = directory::everything(view, |record| match record {
                DirectoryRecord::Account(tenant, id, account) => {
                    snapshot.insert_accounts(reader.add(tenant, id, account));
                }
                other => snapshot.insert(view, other),
            });
            snapshot.insert_accounts(reader.finish());
        });

        snapshot.access = AccessIndex::read(view);
        snapshot.index_all_access();
        if let Err(error) = snapshot.read_policies(view) {
            tracing::error!(target: "angarium::directory", why = %error, "cannot read alias domains, sender rules or global scripts");
            snapshot.unreadable += 1;
        }
        snapshot.read_decoy_key(view);
        snapshot
    }

    pub(super) fn insert_accounts(
        &mut self,
        accounts: impl IntoIterator<Item = (AccountId, DirectoryAccount)>,
    ) {
        for (id, account) in accounts {
            // The address record of the account may be unreadable. Add the address anyway, so that the account can be found.
            if !self.addresses.contains_key(&account.entry.key) {
                self.put_address(account.tenant, &account.address, AddressOwner::Account(id));
            }
            self.insert_account(id, account);
        }
    }

    fn read_policies(&mut self, view: &View) -> Result<(), ReadError> {
        let tenants = Arc::clone(&self.tenants);
        let mut result = Ok(());
        for tenant in tenants.keys().copied().chain([SYSTEM_TENANT]) {
            // Go on after an error, so that one damaged record does not hide the others.
            for key in people::policy_keys(view, tenant)? {
                result = result.and(self.policy.update(view, &key));
            }
            for key in validity_keys(view, tenant)? {
                self.update_login_record(view, &key);
            }
        }
        result
    }

    /// Re-reads a record on which logins depend. Ignores a key of any table that [`validity_keys`] does not list. Does
    /// blocking I/O.
    fn update_login_record(&mut self, view: &View, key: &Key) {
        self.validity.update(view, key);
        self.login_names.update(view, key);
        self.restrictions.update(view, key);
        self.restricted.update(view, key);
    }

    /// Copies the settings that affect routing, senders and logins from the configuration into the snapshot.
    pub fn configure(&mut self, config: &Config) {
        self.postmasters = Arc::default();

        let routed = config.routes.iter().filter_map(|(name, route)| {
            let is_discarded = route.kind == RouteKind::Discard;
            let domain = name.domain().filter(|_| route.relay || is_discarded)?;
            Some((domain, is_discarded))
        });
        self.routed = Arc::new(routed.collect());

        let onward = config
            .routes
            .iter()
            .filter(|(_, route)| !matches!(route.kind, RouteKind::Discard | RouteKind::Reject));
        self.split_domains = Arc::new(onward.filter_map(|(name, _)| name.domain()).collect());

        self.other_separators = config.smtp.tag_separators.replace('+', "");
        self.naming = Arc::new(config.imap.naming());
        self.allows_any_sender = !config.smtp.check_senders;
        self.allows_any_local_sender = !config.smtp.check_local_senders;
        let unchecked = config.relays.values().filter(|relay| relay.any_sender);
        self.unchecked_senders = unchecked
            .filter_map(|relay| Some(relay.account.as_ref()?.lookup_key()))
            .collect();

        self.hostname = Some(config.server.hostname.clone());
        self.default_domain.clone_from(&config.auth.default_domain);
        self.root_mail = config.server.root_mail.as_slice().into();
        self.new_verifier_iterations = config.auth.scram_iterations;
        self.ldap_sources = Arc::new(config.directory.keys().cloned().collect());
        self.configure_self_service(config);
    }

    /// Re-reads the changed records. If a record cannot be read, the snapshot keeps its old version. Does blocking I/O.
    pub fn update(&mut self, view: &View, changes: &[Change]) {
        self.postmasters = Arc::default();
        for changes in changes.chunks(CHANGES_PER_BATCH) {
            directory::preload_changed(view, changes);
            for change in changes {
                if let Err(error) = self.reread_change(view, change) {
                    tracing::error!(target: "angarium::directory", ?change, why = %error, "cannot read a change of the directory");
                    self.unreadable += 1;
                }
            }
        }
    }

    /// Re-reads the record of one change. A domain or address may have moved to another tenant since the change, so its current
    /// tenant is looked up, too.
    fn reread_change(&mut self, view: &View, change: &Change) -> Result<(), ReadError> {
        let found = match change {
            Change::Tenant(id) => {
                let tenant = directory::tenant(view, *id)?;
                if tenant.is_none() {
                    Arc::make_mut(&mut self.tenants).remove(id);
                    self.remove_credentials(*id);
                }
                tenant.map(|tenant| DirectoryRecord::Tenant(*id, tenant))
            }
            Change::Access(key) => {
                self.update_access(view, key);
                self.update_login_record(view, key);
                self.policy.update(view, key)?;
                None
            }
            Change::Domain(_, name) => {
                let domain = directory::find_domain(view, name)?;
                if domain.is_none() {
                    self.index_catch_all(IndexEdit::Remove, name);
                    self.domains.remove_mut(name);
                }
                domain.map(|(tenant, domain)| DirectoryRecord::Domain(tenant, domain))
            }
            Change::Address(tenant, address) => {
                // Look in the tenant's own records first. The server-wide lookup depends on the record that maps the domain to its
                // tenant, and with several databases, the main one may have lost that record.
                let found = match directory::address(view, *tenant, &address.lookup_key())? {
                    Some(record) => Some((*tenant, record)),
                    None => directory::find_address(view, address)?,
                };
                if found.as_ref().is_none_or(|(owner, _)| owner != tenant) {
                    self.remove_address(*tenant, address);
                    self.index_pattern(address, false);
                }
                found.map(|(tenant, address)| DirectoryRecord::Address(tenant, address))
            }
            Change::Account(tenant, id) => {
                let account = directory::account(view, *tenant, *id)?;
                if account.is_none() {
                    self.remove_account(*id);
                }
                account.map(|account| DirectoryRecord::Account(*tenant, *id, account))
            }
            _ => None,
        };
        if let Some(record) = found {
            self.insert(view, record);
        }
        Ok(())
    }

    pub(super) fn insert(&mut self, view: &View, record: DirectoryRecord) {
        match record {
            DirectoryRecord::Tenant(id, tenant) => {
                let state = directory::tenant_state(view, id);
                let plan = plan(view, id).unwrap_or_else(|error| {
                    tracing::error!(target: "angarium::directory", tenant = tenant.name, why = %error, "cannot read the plan of the tenant, so it is restricted");
                    TenantPlan { standing: Status::Restricted, ..TenantPlan::default() }
                });
                let tenant = DirectoryTenant {
                    plan: Arc::new(plan),
                    name: tenant.name,
                    is_limited: has_quota(state.map(|state| state.map(|state| state.limits))),
                };
                Arc::make_mut(&mut self.tenants).insert(id, tenant);
            }
            // A record with only the name of a domain. It is read before the domain's full record, and keeps the domain known if
            // the full record is unreadable.
            DirectoryRecord::DomainName(tenant, name) => {
                self.insert_domain(tenant, name, None);
            }
            DirectoryRecord::Domain(tenant, domain) => {
                self.insert_domain(tenant, domain.name, domain.catch_all);
            }
            DirectoryRecord::Address(tenant, address) => {
                self.index_pattern(&address.address, matches!(address.owner, AddressOwner::Alias(_)));
                self.put_address(tenant, &address.address, address.owner);
            }
            DirectoryRecord::Account(tenant, id, account) => {
                self.insert_accounts([(id, DirectoryAccount::read(view, tenant, id, account))]);
            }
        }
    }

    pub(crate) fn insert_domain(
        &mut self,
        tenant: TenantId,
        name: DomainName,
        catch_all: Option<EmailAddress>,
    ) {
        let domain = DirectoryDomain {
            tenant,
            catch_all,
            keys: DkimKeyCache::default(),
        };
        self.index_catch_all(IndexEdit::Remove, &name);
        self.domains.insert_mut(name.clone(), domain);
        self.index_catch_all(IndexEdit::Add, &name);
    }

    pub(super) fn insert_account(&mut self, id: AccountId, mut account: DirectoryAccount) {
        self.remove_account(id);
        if let Some(entry) = self.addresses.entry(&account.entry.key)
            && entry.account() == Some(id)
        {
            account.entry = Arc::clone(entry);
        }

        if let Some(verifier) = &account.credentials.scram {
            *self
                .accounts_by_iterations
                .entry(verifier.iterations())
                .or_default() += 1;
        }
        self.imported_hashes += usize::from(account.has_imported_hash());
        self.ldap_passwords += usize::from(account.has_ldap_password());
        self.index_profile(account.tenant, id, &account.profile);
        self.accounts.insert(id, account);
        self.index_account(IndexEdit::Add, id);
    }

    fn remove_account(&mut self, id: AccountId) {
        let Some(account) = self.accounts.get(&id).cloned() else {
            return;
        };
        if let Some(verifier) = &account.credentials.scram
            && let Some(count) = self.accounts_by_iterations.get_mut(&verifier.iterations())
        {
            *count -= 1;
        }
        self.imported_hashes -= usize::from(account.has_imported_hash());
        self.ldap_passwords -= usize::from(account.has_ldap_password());
        self.unindex_profile(account.tenant, id, &account.profile);
        self.index_account(IndexEdit::Remove, id);
        self.accounts.remove(id);
    }
}

/// Whether any quota is set. The usage is not cached, because it changes with every message. An unreadable record counts as no
/// quota here; the delivery will meet the same error.
fn has_quota(limits: Result<Option<Limits>, ReadError>) -> bool {
    matches!(limits, Ok(Some(limits)) if limits != Limits::default())
}

impl DirectoryAccount {
    fn has_imported_hash(&self) -> bool {
        let is_imported = self
            .credentials
            .password
            .as_ref()
            .is_some_and(PasswordHash::is_imported);
        is_imported && self.suspended.is_none() && !self.has_ldap_password()
    }

    fn has_ldap_password(&self) -> bool {
        let origin = self.profile.origin.as_ref();
        self.suspended.is_none() && origin.is_some_and(|origin| origin.distinguished_name.is_some())
    }

    pub(super) fn read(view: &View, tenant: TenantId, id: AccountId, account: Account) -> Self {
        let inbox = match directory::inbox(view, tenant, id) {
            Ok(Some(inbox)) => Some(inbox),
            Ok(None) => {
                tracing::error!(target: "angarium::directory", account = %id, "the account has no INBOX");
                None
            }
            Err(error) => {
                tracing::error!(target: "angarium::directory", account = %id, why = %error, "cannot read the INBOX of the account");
                None
            }
        };
        let state = directory::account_state(view, tenant, id);
        let is_limited = has_quota(state.map(|state| state.map(|state| state.limits)));
        let profile = people::profile(view, tenant, id).unwrap_or_else(|error| {
            tracing::error!(target: "angarium::directory", account = %id, why = %error, "cannot read the name and the groups of the account");
            Profile::default()
        });
        let profile = if profile == **DEFAULT_PROFILE {
            Arc::clone(&DEFAULT_PROFILE)
        } else {
            Arc::new(profile)
        };

        Self {
            profile,
            // If the scripts cannot be read, assume that there are some, so that the delivery reads them and reports the error.
            has_scripts: has_scripts(view, tenant, id).unwrap_or(true),
            ..Self::new(tenant, id, account, inbox, is_limited)
        }
    }

    pub(super) fn new(
        tenant: TenantId,
        id: AccountId,
        account: Account,
        inbox: Option<MailboxId>,
        is_limited: bool,
    ) -> Self {
        let (password, scram) = account
            .password
            .map_or((None, None), |password| (Some(password.hash), password.scram));
        let credentials = Credentials {
            password: password.and_then(|text| PasswordHash::from_stored(&text).ok()),
            scram: scram.and_then(|text| ScramVerifier::from_text(&text).ok()),
            app_passwords: account.app_passwords,
        };
        let password_hash = credentials.password.as_ref();
        let password_fingerprint = password_hash.map(|hash| Fingerprint::of(hash.to_phc().as_bytes()));

        let mut identities: Option<Box<Identities>> = None;
        for identity in account.identities {
            let granted = identities.get_or_insert_default();
            match identity {
                Identity::Address(address) => granted.addresses.push(address.lookup_key()),
                Identity::Domain(domain) => granted.domains.push(domain),
            }
        }

        Self {
            tenant,
            entry: AddressEntry::new(account.address.lookup_key(), AddressOwner::Account(id)),
            address: account.address,
            credentials: Arc::new(credentials),
            password_fingerprint,
            identities,
            inbox,
            suspended: account.suspended,
            has_scripts: false,
            is_limited,
            profile: Arc::clone(&DEFAULT_PROFILE),
            revision: rand::random(),
        }
    }
}
