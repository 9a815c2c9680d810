//! Rebuilds tenants, domains, aliases, and accounts with their properties and scripts.

use message::{
    address::EmailAddress,
    id::{AccountId, TenantId},
    time::Timestamp,
};

use super::{Rebuild, advance_uid_validity, unexpected_error};
use crate::{
    command::{DEFAULT_TENANT, DEFAULT_TENANT_NAME},
    engine::StoreError,
    key::{
        collection::COLLECTIONS,
        directory::{self, ACCOUNTS, ADDRESSES, DOMAINS, TENANTS},
        mailbox::{
            self, ACCOUNT_METADATA, ACCOUNT_STATES, MAILBOXES, MailboxKey, SUBSCRIPTIONS, TENANT_STATES,
        },
        people::{DELETED_ACCOUNTS, PROFILES, deleted_account},
        script::{self, MAIL_RULES, SCRIPT_LISTS, SCRIPTS},
    },
    read::mailbox::acl,
    record::{
        directory::{Account, Address, AddressOwner, Claim, Domain, Tenant},
        mailbox::UidValidity,
        properties::SharedMailboxes,
        script::ScriptList,
        state::{AccountState, TenantState, Usage},
    },
};

impl Rebuild<'_> {
    /// Recreates each account of which only the address, mailboxes or collections are left.
    pub(super) fn recover_accounts(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in ADDRESSES.records_of_all_tenants(&view)? {
            let (tenant, lookup_key, row) = row?;
            if let AddressOwner::Account(id) = row.owner {
                self.delete(directory::address(tenant, &lookup_key))?;
                self.ensure_account(tenant, id, Some(row.address))?;
            }
        }
        for row in DELETED_ACCOUNTS.records_of_all_tenants(&view)? {
            let (tenant, id, _) = row?;
            // The account exists both as live and as deleted, because its deletion or its restoration is partly lost. The live
            // record wins.
            if self.has(&directory::account(tenant, id))? {
                self.delete(deleted_account(tenant, id))?;
            }
        }
        for row in MAILBOXES.records_of_all_tenants(&view)? {
            let (tenant, _, row) = row?;
            self.ensure_account(tenant, row.owner, None)?;
        }
        for row in COLLECTIONS.records_of_all_tenants(&view)? {
            let (tenant, _, row) = row?;
            self.ensure_account(tenant, row.owner, None)?;
        }
        for row in ACCOUNT_STATES.records_of_all_tenants(&view)? {
            let (tenant, id, _) = row?;
            if !self.has_account(tenant, id)? {
                self.delete(mailbox::account_state(tenant, id))?;
            }
        }
        Ok(())
    }

    /// Whether an account exists, either live or deleted but still restorable.
    fn has_account(&self, tenant: TenantId, id: AccountId) -> Result<bool, StoreError> {
        Ok(self.has(&directory::account(tenant, id))? || self.has(&deleted_account(tenant, id))?)
    }

    fn ensure_account(
        &self,
        tenant: TenantId,
        id: AccountId,
        address: Option<EmailAddress>,
    ) -> Result<(), StoreError> {
        // Do nothing if the account exists. A soft-deleted account counts as existing only if no address record points to it; if
        // one does, the account was not really deleted, and is recreated.
        if self.has(&directory::account(tenant, id))?
            || (address.is_none() && self.has_account(tenant, id)?)
        {
            return Ok(());
        }
        let address = self.new_account(tenant, id, address)?.address;
        (self.lost)(format!("the record of account {address}: set a new password"));
        Ok(())
    }

    pub(super) fn new_account(
        &self,
        tenant: TenantId,
        id: AccountId,
        address: Option<EmailAddress>,
    ) -> Result<Account, StoreError> {
        let account = Account {
            address: address.map_or_else(|| self.recovered_address(tenant, id), Ok)?,
            password: None,
            app_passwords: Vec::new(),
            identities: Vec::new(),
            created: id.id().timestamp(),
            suspended: None,
        };
        let state = mailbox::account_state(tenant, id);
        if !self.has(&state)? {
            self.put(&state, &AccountState::default())?;
        }
        self.put(&directory::account(tenant, id), &account)?;
        Ok(account)
    }

    /// Makes up an address for a recovered account, in the first domain of its tenant.
    fn recovered_address(&self, tenant: TenantId, id: AccountId) -> Result<EmailAddress, StoreError> {
        let domains = DOMAINS.tenant_range(tenant);
        let domains = DOMAINS.page(&self.view(), domains, 1)?.rows;
        // A tenant without domains gets a name under `.invalid` (RFC 2606 §2). The name has the tenant's id, because a domain
        // belongs to one tenant.
        let invalid = format!("recovered-{}.invalid", tenant.get());
        let domain = domains.first().map_or(&*invalid, |(name, _)| name.as_str());
        EmailAddress::parse(format!("recovered-{id}@{domain}").as_bytes()).map_err(unexpected_error)
    }

    pub(super) fn rebuild_directory(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in TENANTS.records_of_all_tenants(&view)? {
            let (id, (), row) = row?;
            self.rebuild_tenant(id, &row)?;
        }
        for row in TENANT_STATES.records_of_all_tenants(&view)? {
            let (id, (), _) = row?;
            self.update_tenant_counters(id, |_| {})?;
        }
        for row in DOMAINS.records_of_all_tenants(&view)? {
            let (tenant, _, row) = row?;
            self.rebuild_domain(tenant, row)?;
        }
        for row in ACCOUNTS.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            self.rebuild_account(tenant, id, row)?;
        }
        for row in DELETED_ACCOUNTS.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            self.reset_account_state(tenant, id, &row.account)?;
            self.update_tenant_counters(tenant, |_| {})?;
        }
        for row in ADDRESSES.records_of_all_tenants(&view)? {
            let (tenant, _, row) = row?;
            if !matches!(row.owner, AddressOwner::Account(_)) {
                self.rebuild_address(tenant, &row)?;
            }
        }
        Ok(())
    }

    fn rebuild_tenant(&self, id: TenantId, row: &Tenant) -> Result<(), StoreError> {
        let key = mailbox::tenant_state(id);
        let state: Option<TenantState> = self.get(&key)?;
        if state.is_none() {
            (self.lost)(format!("the limits of tenant {}", row.name));
        }
        let state = TenantState {
            usage: Usage::default(),
            accounts: 0,
            domains: 0,
            ..state.unwrap_or_default()
        };
        self.put(&key, &state)?;
        self.put(&directory::tenant(id), row)?;
        self.put(&directory::tenant_name(&row.name), &Claim { tenant: id })
    }

    /// Changes the counters of a tenant with `count`. If the tenant's record is lost, it is recreated first.
    pub(super) fn update_tenant_counters(
        &self,
        id: TenantId,
        count: impl FnOnce(&mut TenantState),
    ) -> Result<(), StoreError> {
        if !self.has(&directory::tenant(id))? {
            let name = match id {
                DEFAULT_TENANT => DEFAULT_TENANT_NAME.to_owned(),
                _ => format!("recovered-{}", id.get()),
            };
            (self.lost)(format!("the record of tenant {name}"));
            let created = Timestamp::default();
            self.rebuild_tenant(id, &Tenant { name, created })?;
        }
        self.update(&mailbox::tenant_state(id), count)
    }

    fn rebuild_domain(&self, tenant: TenantId, row: Domain) -> Result<(), StoreError> {
        self.update_tenant_counters(tenant, |state| state.domains += 1)?;
        self.put(&directory::domain_name(&row.name), &Claim { tenant })?;
        self.put(
            &directory::domain(tenant, &row.name),
            &Domain { addresses: 0, ..row },
        )
    }

    fn rebuild_address(&self, tenant: TenantId, row: &Address) -> Result<(), StoreError> {
        if let Some(name) = row.address.domain().name() {
            let key = directory::domain(tenant, name);
            if !self.has(&key)? {
                (self.lost)(format!(
                    "the record of domain {name}, with its catch-all address and its DKIM keys"
                ));
                let domain = Domain {
                    name: name.clone(),
                    catch_all: None,
                    created: Timestamp::default(),
                    addresses: 0,
                    dkim_keys: Vec::new(),
                };
                self.rebuild_domain(tenant, domain)?;
            }
            self.update(&key, |domain: &mut Domain| domain.addresses += 1)?;
        }
        self.put(&directory::address(tenant, &row.address.lookup_key()), row)
    }

    pub(super) fn rebuild_account(
        &self,
        tenant: TenantId,
        id: AccountId,
        mut row: Account,
    ) -> Result<(), StoreError> {
        let other: Option<Address> = self.get(&directory::address(tenant, &row.address.lookup_key()))?;
        if other.is_some_and(|other| matches!(other.owner, AddressOwner::Account(_))) {
            // Another account already has this address, because the deletion or rename of one of the two accounts was lost. Give
            // this account a made-up address.
            let address = self.recovered_address(tenant, id)?;
            (self.lost)(format!(
                "which of two accounts has the address {}: the other one has {address} now",
                row.address
            ));
            row.address = address;
            self.put(&directory::account(tenant, id), &row)?;
        }
        self.reset_account_state(tenant, id, &row)?;
        self.update_tenant_counters(tenant, |state| state.accounts += 1)?;
        let address = Address {
            address: row.address,
            owner: AddressOwner::Account(id),
        };
        self.rebuild_address(tenant, &address)
    }

    /// Resets the counters of an account, before its mailboxes are counted.
    fn reset_account_state(&self, tenant: TenantId, id: AccountId, row: &Account) -> Result<(), StoreError> {
        let key = mailbox::account_state(tenant, id);
        let state: Option<AccountState> = self.get(&key)?;
        if state.is_none() {
            (self.lost)(format!("the limits of account {}", row.address));
        }
        let state = state.unwrap_or_default();
        // As in a new account, UIDVALIDITY is at least the time of the account's creation, in seconds.
        let created = UidValidity::new(u32::try_from(row.created.as_secs()).unwrap_or(u32::MAX));
        let state = AccountState {
            usage: Usage::default(),
            mailboxes: 0,
            next_uid_validity: advance_uid_validity(state.next_uid_validity.max(created)),
            ..state
        };
        self.put(&key, &state)
    }

    /// The address of an account, or its id if its record is lost, for use in reports.
    pub(super) fn account_label(&self, tenant: TenantId, id: AccountId) -> Result<String, StoreError> {
        let row: Option<Account> = self.get(&directory::account(tenant, id))?;
        Ok(row.map_or_else(|| id.id().to_string(), |row| row.address.to_string()))
    }

    /// Removes the properties of lost accounts, and rebuilds the index of shared mailboxes.
    pub(super) fn rebuild_properties(&self) -> Result<(), StoreError> {
        self.remove_records_without_owner(&SUBSCRIPTIONS, &ACCOUNT_STATES)?;
        self.remove_records_without_owner(&ACCOUNT_METADATA, &ACCOUNT_STATES)?;
        self.remove_records_without_owner(&PROFILES, &ACCOUNT_STATES)?;
        for row in MAILBOXES.records_of_all_tenants(&self.view())? {
            let (tenant, id, row) = row?;
            for (grantee, _) in
                acl(&self.view(), MailboxKey::new(tenant, row.owner, id)).map_err(unexpected_error)?
            {
                let key = mailbox::shared_mailboxes_key(tenant, grantee);
                let mut shared: SharedMailboxes = self.get(&key)?.unwrap_or_default();
                shared.0.insert((row.owner, id));
                self.put(&key, &shared)?;
            }
        }
        Ok(())
    }

    /// Rebuilds each account's list of Sieve scripts from the scripts that are left.
    pub(super) fn rebuild_scripts(&self) -> Result<(), StoreError> {
        self.remove_records_without_owner(&MAIL_RULES, &ACCOUNT_STATES)?;
        self.remove_records_without_owner(&SCRIPTS, &ACCOUNT_STATES)?;
        let before = self.view();
        for key in SCRIPT_LISTS.keys(&before)? {
            self.delete(key?)?;
        }
        for row in SCRIPTS.records_of_all_tenants(&before)? {
            let (tenant, (account, name), _) = row?;
            let key = script::script_list_key(tenant, account);
            let old = crate::read::script::script_list(&before, tenant, account).map_err(unexpected_error)?;
            let mut list: ScriptList = self.get(&key)?.unwrap_or_default();
            list.names.insert(name);
            list.active = old.active.filter(|active| list.names.contains(active));
            self.put(&key, &list)?;
        }
        Ok(())
    }
}
