//! Which questions a snapshot can answer about a tenant that is not loaded yet.
//!
//! In such a tenant, a record that is missing from the snapshot may exist, and an account may lack its second factor or be out of date.
//! Only the records that a [`Lookup`] has read are certain. Groups, mailing lists, masked addresses, wildcard aliases, alias domains
//! and catch-all addresses need the whole tenant.
//!
//! A tenant that is read again after missed changes still counts as loaded, and is served from the records in the snapshot. But
//! logins, sessions and recipients are looked up first, and an unknown address gets a temporary error, not a permanent one.

use std::collections::BTreeSet;

use message::{AccountId, DomainName, EmailAddress, TenantId};
use operation_schema::Problem;
use rpds::HashTrieSetSync;
use store::{
    apply::Change,
    key::{
        access::{CREDENTIALS, PASSKEYS, ROLES, SECOND_FACTORS},
        credential::{ACCESS_EPOCHS, SESSION_DETAILS, SESSION_POLICIES},
        logins::ACCOUNT_RESTRICTIONS,
        organisation::{FACTOR_RULES, SELF_SERVICE_RULES},
        people::SENDER_RULES,
        restriction::RESTRICTED_CREDENTIALS,
        tenant::ONLY,
    },
    read::{directory, mailbox::shared_with, people::groups_of},
    record::{access::Maker, directory::AddressOwner},
    view::View,
};

use super::DirectorySnapshot;

/// How many addresses are followed through aliases while a tenant's records are still loading. Mail for a larger alias, or for an alias
/// loop, waits until the whole tenant is loaded.
const MAX_FOLLOWED_ADDRESSES: usize = 64;

/// While a tenant is loading, the snapshot remembers which records it has already read on demand. This limits the size of that set,
/// because remote senders can name any number of addresses. A full set is cleared.
const MAX_REMEMBERED_LOOKUPS: usize = 100_000;

/// A request to read a few records now, ahead of the background task that loads the whole directory.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Lookup {
    /// The tenant's plan, and its rules about senders, second factors and sessions.
    Tenant,
    /// The record of the account, alias or list that has this normalised address.
    Address(String),
    /// An account with its role, second factor, passkeys, restrictions, sender rules, and the epoch number that `account secure`
    /// changes.
    Account(AccountId),
    /// The groups of an account, and the owners of the mailboxes that are shared with the account.
    Sharers(AccountId),
    /// A token or web session, by its id.
    Credential(String),
}

/// Whether the snapshot has all records that are needed to answer a question, such as where mail for an address goes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RecordAvailability {
    Loaded,
    /// The answer needs records of this tenant that are not loaded yet. Read them with this [`Lookup`], and then ask again.
    Needs(TenantId, Lookup),
    NeedsWholeTenant,
}

/// The temporary error of a request that needs more of the directory than is loaded.
#[must_use]
pub fn still_loading() -> Problem {
    Problem::unavailable("the accounts are still being loaded; try again later")
}

impl DirectorySnapshot {
    /// Whether all tenants are loaded and up to date.
    pub fn is_complete(&self) -> bool {
        self.incomplete.is_empty()
    }

    /// Whether the snapshot has read all records of a tenant. Only then does a missing record mean that the record does not exist.
    pub fn is_loaded(&self, tenant: TenantId) -> bool {
        self.is_current(tenant) || self.refreshing.contains(&tenant)
    }

    /// Whether a tenant is loaded, and has missed no change since.
    pub fn is_current(&self, tenant: TenantId) -> bool {
        self.is_complete() || !self.incomplete.contains_key(&tenant)
    }

    /// The tenants that are still loading or have missed changes, in no particular order.
    pub fn incomplete_tenants(&self) -> impl Iterator<Item = TenantId> {
        self.incomplete.keys().copied()
    }

    /// Checks that a tenant is loaded. Call this before work that needs all records of the tenant.
    ///
    /// # Errors
    /// Fails with the temporary error [`still_loading`] if the tenant is not loaded.
    pub fn require_loaded(&self, tenant: TenantId) -> Result<(), Problem> {
        if !self.is_loaded(tenant) {
            return Err(still_loading());
        }
        Ok(())
    }

    /// Checks that the tenant of a normalised address or login name is loaded. A name outside the local domains passes.
    ///
    /// # Errors
    /// Fails with the temporary error [`still_loading`] if the tenant is not loaded.
    pub fn require_tenant_of(&self, name: &str) -> Result<(), Problem> {
        match self.incomplete_tenant_of(name) {
            Some(tenant) => self.require_loaded(tenant),
            None => Ok(()),
        }
    }

    pub(crate) fn tenant_of_name(&self, name: &str) -> Option<TenantId> {
        let (_, domain) = name.rsplit_once('@')?;
        self.tenant_of_domain(&DomainName::parse_utf8(domain).ok()?)
    }

    pub(crate) fn incomplete_tenant_of(&self, name: &str) -> Option<TenantId> {
        if self.is_complete() {
            return None;
        }
        self.tenant_of_name(name)
            .filter(|tenant| !self.is_current(*tenant))
    }

    /// Marks a tenant as needing to be loaded again, and forgets which of its records were read on demand. Its records stay in the
    /// snapshot, so that open sessions go on.
    pub(crate) fn mark_incomplete(&mut self, tenant: TenantId) {
        if self.is_current(tenant) && self.tenants.contains_key(&tenant) {
            self.refreshing.insert_mut(tenant);
        }
        self.incomplete.insert_mut(tenant, HashTrieSetSync::default());
    }

    /// Which records must be read next, in a tenant that is still loading, to serve `lookup`: the tenant's own plan and rules come
    /// first, and then the records of `lookup` itself. `None` if both have been read, or the tenant is loaded and up to date.
    fn next_needed_lookup(&self, tenant: TenantId, lookup: Lookup) -> Option<RecordAvailability> {
        let made = self.incomplete.get(&tenant)?;
        let lacking = [Lookup::Tenant, lookup]
            .into_iter()
            .find(|needed| !made.contains(needed))?;
        Some(RecordAvailability::Needs(tenant, lacking))
    }

    pub(crate) fn record_availability_for_account(
        &self,
        tenant: TenantId,
        account: AccountId,
    ) -> RecordAvailability {
        self.next_needed_lookup(tenant, Lookup::Account(account))
            .unwrap_or(RecordAvailability::Loaded)
    }

    /// Whether the snapshot can decide if a token or session is valid. A credential is valid only while everybody in its chain of
    /// creators keeps their rights, and those creators may belong to other tenants.
    pub(crate) fn record_availability_for_credential(&self, id: &str) -> RecordAvailability {
        let mut needed = Vec::new();
        let mut next = self.access.credentials.get(id);
        while let Some(credential) = next.take() {
            needed.push((credential.tenant, Lookup::Credential(credential.id.clone())));
            if let Some(account) = credential.record.grant.account() {
                needed.push((credential.tenant, Lookup::Account(account)));
            }
            match &credential.record.maker {
                Maker::Account(tenant, account) => needed.push((*tenant, Lookup::Account(*account))),
                Maker::Credential(parent) => next = self.access.credentials.get(parent),
                Maker::Local => {}
            }
        }

        let lacking = needed
            .into_iter()
            .find_map(|(tenant, lookup)| self.next_needed_lookup(tenant, lookup));
        lacking.unwrap_or(RecordAvailability::Loaded)
    }

    /// Whether the snapshot has all records for a login with this name: [`Self::login`] gives the right answer, and a mail client
    /// would see all mailboxes that are shared with the account.
    pub fn knows_login(&self, name: &str) -> bool {
        self.record_availability_for_login(name) == RecordAvailability::Loaded
    }

    pub(crate) fn record_availability_for_login(&self, name: &str) -> RecordAvailability {
        let Some(tenant) = self.incomplete_tenant_of(name) else {
            return RecordAvailability::Loaded;
        };

        let mut needed = vec![Lookup::Address(name.to_owned())];
        let mut owner = self.addresses.get(name);
        // A renamed account can log in with its former address.
        if let Some(AddressOwner::Alias(targets)) = owner
            && let [target] = targets.as_slice()
            && self.domain_in_tenant(tenant, target).is_some()
        {
            needed.push(Lookup::Address(target.lookup_key()));
            owner = self.addresses.get(&target.lookup_key());
        }
        if let Some(AddressOwner::Account(account)) = owner {
            needed.extend([Lookup::Account(*account), Lookup::Sharers(*account)]);
        }

        let lacking = needed
            .into_iter()
            .find_map(|lookup| self.next_needed_lookup(tenant, lookup));
        lacking.unwrap_or(RecordAvailability::Loaded)
    }

    /// Whether the snapshot has every alias and account that mail for an address passes through.
    pub(crate) fn record_availability_for_address(&self, address: &EmailAddress) -> RecordAvailability {
        if self.is_complete() {
            return RecordAvailability::Loaded;
        }
        let Some(tenant) = self.incomplete_tenant_of(&address.lookup_key()) else {
            return RecordAvailability::Loaded;
        };

        match self.record_availability_for_targets(tenant, address) {
            RecordAvailability::NeedsWholeTenant if self.is_loaded(tenant) => RecordAvailability::Loaded,
            certainty => certainty,
        }
    }

    fn record_availability_for_targets(
        &self,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> RecordAvailability {
        let mut waiting = vec![address];
        for _ in 0..MAX_FOLLOWED_ADDRESSES {
            let Some(address) = waiting.pop() else {
                return RecordAvailability::Loaded;
            };
            if self.domain_in_tenant(tenant, address).is_none() {
                continue;
            }

            match self.find_owner_if_loaded(tenant, address) {
                Ok(AddressOwner::Alias(targets)) => waiting.extend(targets),
                Ok(AddressOwner::Account(account)) => {
                    if let Some(lacking) = self.next_needed_lookup(tenant, Lookup::Account(*account)) {
                        return lacking;
                    }
                    if self.group(*account).is_some() {
                        return RecordAvailability::NeedsWholeTenant;
                    }
                }
                Ok(AddressOwner::List(_)) => return RecordAvailability::NeedsWholeTenant,
                Err(lacking) => return lacking,
            }
        }
        RecordAvailability::NeedsWholeTenant
    }

    /// Finds the account, alias or list that has an address while its tenant may still be loading. The error says which records must be
    /// read first. `a+b@` may exist separately from `a@`, so the untagged address counts only after the tagged one has been looked up.
    fn find_owner_if_loaded(
        &self,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> Result<&AddressOwner, RecordAvailability> {
        for form in [address.clone()].into_iter().chain(self.without_tags(address)) {
            let key = form.lookup_key();
            let owner = self.addresses.get(&key);
            if let Some(lacking) = self.next_needed_lookup(tenant, Lookup::Address(key)) {
                return Err(lacking);
            }
            if let Some(owner) = owner {
                return Ok(owner);
            }
        }
        Err(RecordAvailability::NeedsWholeTenant)
    }

    /// Reads the records of a lookup into the snapshot. Later changes keep these records up to date. After an error the snapshot
    /// must be discarded. Does blocking I/O.
    pub(crate) fn load_on_demand(
        &mut self,
        view: &View,
        tenant: TenantId,
        lookup: Lookup,
    ) -> Result<(), Problem> {
        let changes = match &lookup {
            Lookup::Tenant => vec![
                Change::Tenant(tenant),
                Change::Access(SENDER_RULES.named(tenant, ONLY)),
                Change::Access(FACTOR_RULES.named(tenant, ONLY)),
                Change::Access(SELF_SERVICE_RULES.named(tenant, ONLY)),
                Change::Access(SESSION_POLICIES.named(tenant, ONLY)),
            ],
            Lookup::Address(key) => vec![Change::Address(tenant, EmailAddress::parse_utf8(key)?)],
            Lookup::Account(account) => self.records_of_account(view, tenant, *account)?,
            Lookup::Credential(id) => vec![
                Change::Access(CREDENTIALS.named(tenant, id)),
                Change::Access(SESSION_DETAILS.named(tenant, id)),
            ],
            Lookup::Sharers(account) => {
                let mut sharers = BTreeSet::from_iter(groups_of(view, tenant, *account)?.into_keys());
                for (entry, _) in shared_with(view, tenant, *account)? {
                    sharers.insert(entry.mailbox.owner);
                }
                sharers
                    .into_iter()
                    .map(|id| Change::Account(tenant, id))
                    .collect()
            }
        };

        let unreadable = self.unreadable;
        self.update(view, &changes);
        view.check_available()?;
        if self.unreadable > unreadable {
            return Err(still_loading());
        }

        if let Some(made) = self.incomplete.get_mut(&tenant) {
            if made.size() >= MAX_REMEMBERED_LOOKUPS {
                *made = HashTrieSetSync::default();
            }
            made.insert_mut(lookup);
        }
        Ok(())
    }

    fn records_of_account(
        &self,
        view: &View,
        tenant: TenantId,
        id: AccountId,
    ) -> Result<Vec<Change>, Problem> {
        // Do nothing for an account that this tenant does not have: it may belong to another tenant, as the sender of a message can.
        // Re-reading it here would find no record, and remove the account from the snapshot.
        if self.tenant(id) != Some(tenant) && directory::account(view, tenant, id)?.is_none() {
            return Ok(Vec::new());
        }

        let name = id.to_string();
        Ok(vec![
            Change::Account(tenant, id),
            Change::Access(ROLES.named(tenant, &name)),
            Change::Access(SECOND_FACTORS.named(tenant, &name)),
            Change::Access(SENDER_RULES.named(tenant, &name)),
            Change::Access(ACCESS_EPOCHS.named(tenant, &name)),
            Change::Access(PASSKEYS.named(tenant, &name)),
            Change::Access(ACCOUNT_RESTRICTIONS.named(tenant, &name)),
            Change::Access(RESTRICTED_CREDENTIALS.named(tenant, &name)),
        ])
    }
}
