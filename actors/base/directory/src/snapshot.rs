//! A snapshot of the directory: finds out where mail for an address goes, and who may log in and send.

pub(crate) mod access_index;
mod account_reader;
mod groups;
pub(crate) mod incomplete;
pub(crate) mod index;
mod junk;
mod load;
mod local_users;
pub(crate) mod login_names;
mod lookup;
mod masks;
mod names;
mod ownership;
pub(crate) mod pages;
mod parts;
mod policy;
mod resolve;
mod restricted_credentials;
mod restrictions;
mod return_path;
mod root_mail;
mod validity;
pub(crate) mod vouching;

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
};

use auth::{Decoys, PasswordHash, ScramVerifier};
use config::Feature;
use message::mailbox::Naming;
use message::{AccountId, Domain, DomainName, EmailAddress, MailboxId, TenantId, list::ListSigner};
use operation_schema::Problem;
use parking_lot::Mutex;
use rpds::{HashTrieMapSync, HashTrieSetSync};
use store::record::{
    credential::Fingerprint,
    directory::{AddressOwner, AppPassword, DecoyKey, Suspension},
    list::MailingList,
    organisation::SelfService,
    people::Profile,
    spool::Route,
    tenant::{Resource, Status, TenantPlan},
};

use self::{
    access_index::AccessIndex,
    index::{AccountTable, AddressEntry, AddressTable, Indexes},
    policy::PolicyIndex,
};
pub use self::{
    index::{AccountSet, FactorCounts},
    local_users::{LocalUsers, SenderRight},
    policy::{SenderScope, sender_patterns},
    resolve::{Resolution, Routes},
};
use crate::domain_keys::DkimKeyCache;

/// An immutable view of the directory. One snapshot covers all tenants, because domains and addresses are unique on a server.
/// Clones are cheap: they share all unchanged data.
#[derive(Clone, Default)]
pub struct DirectorySnapshot {
    /// The roles, tokens, web sessions and second factors of all tenants.
    pub access: AccessIndex,
    tenants: Arc<Tenants>,
    domains: HashTrieMapSync<DomainName, DirectoryDomain>,
    /// The account, alias or mailing list that owns each address, keyed by normalised address.
    addresses: AddressTable,
    accounts: AccountTable,
    /// The direct members of each group.
    members: HashTrieMapSync<AccountId, HashTrieSetSync<AccountId>>,
    /// For each tenant, the group that owns its public folders.
    public_owners: HashTrieMapSync<TenantId, AccountId>,
    /// How many people of a tenant have each full name. The key is a hash of the normalised name.
    names: HashTrieMapSync<(TenantId, names::NameHash), u32>,
    /// For each domain, the local parts of its wildcard aliases (those with `*`), the longest first.
    patterns: HashTrieMapSync<DomainName, Vec<String>>,
    policy: PolicyIndex,
    validity: validity::CredentialValidityIndex,
    login_names: login_names::LoginNameIndex,
    restrictions: restrictions::RestrictionIndex,
    restricted: restricted_credentials::RestrictedCredentialIndex,
    /// The names of the LDAP directories in the configuration.
    ldap_sources: Arc<HashSet<String>>,
    /// The user features, such as masked addresses, that each tier (a tenant plan in the configuration) turns off, by the tier's
    /// name.
    turned_off_by_tier: Arc<HashMap<String, Vec<SelfService>>>,
    /// The tenants that are not completely loaded yet, each with the records that were already read on demand.
    incomplete: HashTrieMapSync<TenantId, HashTrieSetSync<incomplete::Lookup>>,
    /// The tenants that were fully loaded once, but have missed recent changes and are being read again.
    refreshing: HashTrieSetSync<TenantId>,
    /// How many records, or groups of records, could not be read. While this is not zero, an address that is not found may still exist.
    unreadable: usize,
    /// Domains whose mail is accepted because of a route in the configuration. The value is `true` if the mail is discarded, and
    /// `false` if it is relayed.
    routed: Arc<HashMap<DomainName, bool>>,
    /// Split domains: their route leads to another server, which has the addresses that do not exist on this one.
    split_domains: Arc<HashSet<DomainName>>,
    /// The characters besides `+` that separate a tag from the local part (`smtp.tag_separators`).
    other_separators: String,
    naming: Arc<Naming>,
    /// Whether `smtp.check_senders` is off, so that accounts may send from addresses that are not their own.
    allows_any_sender: bool,
    /// Whether `smtp.check_local_senders` is off, so that Unix users may send from any address of their tenant.
    allows_any_local_sender: bool,
    /// The normalised addresses of the accounts that may send from any address, because a trusted network (a relay) with the setting
    /// `any_sender` submits its mail as one of these accounts.
    unchecked_senders: Arc<[String]>,
    /// The host name of this server. Mail for the postmaster at this name is accepted, too.
    hostname: Option<DomainName>,
    /// The domain that is added to a login name without one (`auth.default_domain`).
    default_domain: Option<DomainName>,
    /// The addresses that the configuration names as receivers of mail for root (`server.root_mail`).
    root_mail: Arc<[EmailAddress]>,
    /// Cache of the results of [`postmaster`](Self::postmaster), which scans all domains. Every change of the directory starts a
    /// new cache.
    postmasters: Arc<Mutex<HashMap<TenantId, Resolution>>>,
    index: Indexes,
    /// The secret key from which fake SCRAM verifiers for unknown accounts are derived, and with which rewritten return paths are
    /// signed. `None` until the first start of the server has created the key.
    decoy_key: Option<DecoyKey>,
    /// For each SCRAM iteration count, the number of accounts whose verifier uses that count.
    accounts_by_iterations: BTreeMap<u32, u64>,
    /// The iteration count of new SCRAM verifiers (`auth.scram_iterations`).
    new_verifier_iterations: u32,
    /// How many active accounts have a password hash that was imported from other software.
    imported_hashes: usize,
    /// How many active accounts have their password in an LDAP directory.
    ldap_passwords: usize,
}

/// All tenants of the server, by id.
pub type Tenants = BTreeMap<TenantId, DirectoryTenant>;

/// The data of one tenant that the snapshot keeps in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryTenant {
    /// The name by which commands and routes refer to the tenant.
    pub name: String,
    /// The tier, limits and status of the tenant.
    pub plan: Arc<TenantPlan>,
    /// Whether the tenant has a storage quota.
    is_limited: bool,
}

pub(crate) struct DirectoryDomain {
    tenant: TenantId,
    catch_all: Option<EmailAddress>,
    keys: DkimKeyCache,
}

/// What the snapshot keeps of an account. Every node has one for each account, so a field that few accounts need belongs in a box.
#[derive(Clone)]
struct DirectoryAccount {
    tenant: TenantId,
    address: EmailAddress,
    /// The normalised form of `address`, with the account's id.
    entry: Arc<AddressEntry>,
    credentials: Arc<Credentials>,
    /// The fingerprint of the password hash in `credentials`. It is cached, because a connection compares it before each command.
    password_fingerprint: Option<Fingerprint>,
    /// `None` if the account was not granted any right to send as another address.
    identities: Option<Box<Identities>>,
    /// `None` if the record of the account's INBOX is missing or cannot be read.
    inbox: Option<MailboxId>,
    suspended: Option<Suspension>,
    /// Whether the account has mail rules or an active Sieve script.
    has_scripts: bool,
    /// Whether the account has a storage quota of its own.
    is_limited: bool,
    /// All accounts that have the default profile share one copy of it.
    profile: Arc<Profile>,
    /// A random number that changes whenever the account's records are read again from the store.
    revision: u64,
}

/// The addresses that an account may send as, besides its own.
#[derive(Clone, Default)]
struct Identities {
    /// Single addresses, normalised.
    addresses: Vec<String>,
    /// The domains in which the account may send as any address.
    domains: Vec<DomainName>,
}

impl DirectoryAccount {
    fn identity_addresses(&self) -> &[String] {
        self.identities
            .as_ref()
            .map_or(&[], |identities| &identities.addresses)
    }

    fn identity_domains(&self) -> &[DomainName] {
        self.identities
            .as_ref()
            .map_or(&[], |identities| &identities.domains)
    }

    /// Whether a normalised address is the account's own, or one of the single addresses that the account may send as.
    fn has_sender_address(&self, key: &str) -> bool {
        *self.entry.key == *key || self.identity_addresses().iter().any(|identity| identity == key)
    }
}

/// The passwords of an account.
#[derive(Debug, Default)]
pub struct Credentials {
    /// The hash of the account's main password, if it has one.
    pub password: Option<PasswordHash>,
    /// The SCRAM verifier of the account's main password.
    pub scram: Option<ScramVerifier>,
    /// The app passwords, each made for one mail client.
    pub app_passwords: Vec<AppPassword>,
}

/// A mailing list with its address and tenant.
#[derive(Clone)]
pub struct KnownList {
    /// The tenant that owns the domain of the list.
    pub tenant: TenantId,
    /// The address to which posts are sent, without a tag.
    pub address: EmailAddress,
    /// The posting policy, name and moderators of the list.
    pub settings: MailingList,
}

impl DirectorySnapshot {
    /// The cache of a local domain's DKIM keys, which is filled at their first use. `None` if the domain is not local.
    pub(super) fn dkim_key_cache(&self, domain: &DomainName) -> Option<DkimKeyCache> {
        self.domains.get(domain).map(|domain| Arc::clone(&domain.keys))
    }

    /// The tenant that owns a domain. `None` if the domain is not local.
    pub fn tenant_of_domain(&self, domain: &DomainName) -> Option<TenantId> {
        self.domains.get(domain).map(|domain| domain.tenant)
    }

    /// The domain of an address, if that domain belongs to the given tenant.
    pub(crate) fn domain_in_tenant(
        &self,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> Option<&DirectoryDomain> {
        let domain = self.domains.get(address.domain().name()?)?;
        (domain.tenant == tenant).then_some(domain)
    }

    /// The one account that receives mail for an address, such as a Unix user's address. That is the account with this address, or
    /// the only account that an alias with this address points to. Groups and catch-alls do not count.
    pub fn local_user(&self, address: &EmailAddress) -> Option<AccountId> {
        if let AddressOwner::Account(account) = self.addresses.get(&address.lookup_key())?
            && self.group(*account).is_some()
        {
            return None;
        }

        match self.resolve(address) {
            Resolution::Local(_, routes) => match routes.as_slice() {
                [(_, Route::Local(account))] => Some(*account),
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether an address is the account's own, or an alias that leads only to that account (see [`Self::own_addresses`]).
    pub fn is_own_address(&self, account: AccountId, address: &EmailAddress) -> bool {
        self.address(account)
            .is_some_and(|own| own.lookup_key() == address.lookup_key())
            || self.local_user(address) == Some(account)
    }

    /// The address of an account, followed by the aliases that lead only to that account.
    pub fn own_addresses(&self, account: AccountId) -> Vec<EmailAddress> {
        let mut addresses = Vec::from_iter(self.address(account).cloned());
        addresses.extend(self.own_aliases(account));
        addresses
    }

    /// The account of a normalised login name, with its passwords. `None` if the account is unknown, suspended, or a group.
    pub fn login(&self, name: &str) -> Option<(AccountId, Arc<Credentials>)> {
        let (id, account) = self.find_by_login_name(name)?;
        let is_active = !self.is_account_or_tenant_suspended(account) && account.profile.group.is_none();
        is_active.then(|| (id, Arc::clone(&account.credentials)))
    }

    /// The account of a normalised login name, even if the account is suspended.
    pub fn account(&self, name: &str) -> Option<AccountId> {
        self.find_by_login_name(name).map(|(id, _)| id)
    }

    /// The passwords of the account with this login name, only if the account or its tenant is suspended.
    pub fn suspended_login(&self, name: &str) -> Option<Arc<Credentials>> {
        let (_, account) = self.find_by_login_name(name)?;
        self.is_account_or_tenant_suspended(account)
            .then(|| Arc::clone(&account.credentials))
    }

    /// Whether an account is suspended, or its tenant is suspended or deleted.
    pub fn is_suspended(&self, account: AccountId) -> bool {
        let account = self.accounts.get(&account);
        account.is_some_and(|account| self.is_account_or_tenant_suspended(account))
    }

    fn is_account_or_tenant_suspended(&self, account: &DirectoryAccount) -> bool {
        let plan = self.plan(account.tenant);
        account.suspended.is_some() || plan.is_some_and(|plan| !plan.status().allows_login())
    }

    /// Tier, limits and status of a tenant.
    pub fn plan(&self, tenant: TenantId) -> Option<&TenantPlan> {
        self.tenants.get(&tenant).map(|tenant| &*tenant.plan)
    }

    /// The status of a tenant. An unknown tenant counts as deleted.
    pub fn status(&self, tenant: TenantId) -> Status {
        self.plan(tenant).map_or(Status::Deleted, TenantPlan::status)
    }

    /// Whether the plan of a tenant includes a feature.
    pub fn has(&self, tenant: TenantId, feature: Feature) -> bool {
        self.plan(tenant).is_some_and(|plan| plan.has(feature.word()))
    }

    /// The limit that the plan of a tenant sets for a resource. `None` if the resource is unlimited.
    pub fn limit(&self, tenant: TenantId, resource: Resource) -> Option<u64> {
        self.plan(tenant)?.limit(resource)
    }

    fn find_by_login_name(&self, name: &str) -> Option<(AccountId, &DirectoryAccount)> {
        match self.addresses.get(name)? {
            AddressOwner::Account(id) => Some((*id, self.accounts.get(id)?)),
            AddressOwner::Alias(targets) => self.find_renamed_account(name, targets),
            AddressOwner::List(_) => None,
        }
    }

    /// Finds the account that had the address `name` before it was renamed. `targets` are the targets of the alias that now has
    /// that address, and must consist of only that account.
    fn find_renamed_account(
        &self,
        name: &str,
        targets: &[EmailAddress],
    ) -> Option<(AccountId, &DirectoryAccount)> {
        let [target] = targets else { return None };
        let AddressOwner::Account(id) = self.addresses.get(&target.lookup_key())? else {
            return None;
        };

        let account = self.accounts.get(id)?;
        let mut former = account.profile.former_logins.iter();
        former
            .any(|former_address| former_address.lookup_key() == name)
            .then_some((*id, account))
    }

    /// How many active accounts still have a password hash that was imported from other software.
    pub const fn imported_hashes(&self) -> usize {
        self.imported_hashes
    }

    /// Whether SCRAM may be offered to clients. A client chooses the mechanism before it names the user, and SCRAM fails for
    /// imported hashes and for passwords in an LDAP directory. So one such account rules SCRAM out for all.
    pub const fn allows_scram(&self) -> bool {
        self.imported_hashes == 0 && self.ldap_passwords == 0
    }

    /// The passwords of an account, even if the account is suspended.
    pub fn credentials(&self, account: AccountId) -> Option<&Arc<Credentials>> {
        self.accounts.get(&account).map(|account| &account.credentials)
    }

    /// A number that changes with every change of the account, even if the change was undone since, like a suspension that was lifted.
    pub(crate) fn revision(&self, account: AccountId) -> Option<u64> {
        self.accounts.get(&account).map(|account| account.revision)
    }

    /// All pairs of an account and another (normalised) address that the account may send as. Rights to send as a whole domain are
    /// left out.
    pub(crate) fn identities(&self) -> impl Iterator<Item = (AccountId, &str)> {
        self.accounts
            .iter()
            .flat_map(|(id, account)| account.identity_addresses().iter().map(|key| (*id, key.as_str())))
    }

    /// The profile of an account: its full name, its groups, and the LDAP or SCIM source that it comes from.
    pub fn profile(&self, account: AccountId) -> Option<&Profile> {
        self.accounts.get(&account).map(|account| &*account.profile)
    }

    /// The full name of an account, if it has one.
    pub fn name(&self, account: AccountId) -> Option<&str> {
        Some(self.profile(account)?.name.as_str()).filter(|name| !name.is_empty())
    }

    /// The ids of the accounts and groups of all tenants, in no particular order.
    pub fn account_ids(&self) -> impl Iterator<Item = AccountId> {
        self.accounts.iter().map(|(id, _)| *id)
    }

    /// The ids of the accounts and groups of a tenant, sorted by address.
    pub fn accounts_of(&self, tenant: TenantId) -> impl Iterator<Item = AccountId> {
        self.accounts_from(tenant, 0)
    }

    /// The generator of fake SCRAM verifiers, which hide that an account does not exist. `None` if the store has no key for them.
    pub fn decoys(&self) -> Option<Decoys> {
        let key = self.decoy_key.as_ref()?.key;
        let counts = self.accounts_by_iterations.iter();
        let counts = counts.map(|(iterations, accounts)| (*iterations, *accounts));
        Some(Decoys::new(key, counts, self.new_verifier_iterations))
    }

    /// Derives a secret key for one purpose. The key is the same on all nodes and after a restart.
    pub fn derived_key(&self, purpose: &str) -> Option<[u8; 32]> {
        Some(blake3::derive_key(purpose, &self.decoy_key.as_ref()?.key))
    }

    /// The mailing list that has this address. The address may have a `+tag`.
    pub fn list(&self, address: &EmailAddress) -> Option<KnownList> {
        let key = address.base().lookup_key();
        let exact = self.addresses.get(&address.lookup_key());
        let AddressOwner::List(settings) = exact.or_else(|| self.addresses.get(&key))? else {
            return None;
        };
        Some(KnownList {
            tenant: self.domains.get(address.domain().name()?)?.tenant,
            address: EmailAddress::parse(key.as_bytes()).ok()?,
            settings: MailingList::clone(settings),
        })
    }

    /// The signer of a mailing list's tokens, such as those in unsubscribe links. Its secret key is also used for fake SCRAM verifiers
    /// and rewritten return paths, which is safe because the three kinds of signed text begin differently.
    pub fn list_signer(&self, list: &KnownList) -> Result<ListSigner, Problem> {
        let key = self.decoy_key.as_ref();
        let key = key.ok_or_else(|| Problem::unavailable("the key for tokens of lists cannot be read"))?;
        Ok(ListSigner::new(&key.key, list.settings.id))
    }

    /// Whether an account may send as an address, with any `+tag`. Allowed are the account's own address, the local addresses that
    /// it was granted with `identity add`, aliases that lead only to the account, the address of a group that lets its members
    /// send, and each of these in an alias domain.
    pub fn may_send_as(&self, id: AccountId, address: &EmailAddress) -> bool {
        let (Some(account), Domain::Name(domain)) = (self.accounts.get(&id), address.domain()) else {
            return false;
        };
        if self.domain_in_tenant(account.tenant, address).is_none() || self.tenant_of_mask(address).is_some()
        {
            return false;
        }

        // The right to send as an address also covers that address with a `+tag`, and the same address in an alias domain.
        let found = self.owner(address);
        let meant = found
            .as_ref()
            .map_or_else(|| address.base(), |(owned, _)| owned.clone());
        let in_main_domain = self.in_main_domain(&meant).filter(|_| found.is_none());
        for spelling in [address, &meant].into_iter().chain(&in_main_domain) {
            let has_domain = account
                .identity_domains()
                .contains(spelling.domain().name().unwrap_or(domain));
            if has_domain || account.has_sender_address(&spelling.lookup_key()) {
                return true;
            }
        }

        match found {
            Some((_, AddressOwner::Account(other))) => self.may_send_as_group(id, *other),
            Some((alias, AddressOwner::Alias(_))) => self.local_user(&alias) == Some(id),
            Some((_, AddressOwner::List(_))) | None => false,
        }
    }

    /// Whether the configuration lets an account send from an address that is not [its own](Self::may_send_as). An address of
    /// another tenant is never tolerated, because the mail would get that tenant's DKIM signature.
    pub fn tolerates_sender(&self, id: AccountId, address: &EmailAddress) -> bool {
        let Some(account) = self.accounts.get(&id) else {
            return false;
        };
        let owner = address
            .domain()
            .name()
            .and_then(|name| self.tenant_of_domain(name));
        let is_unchecked =
            self.allows_any_sender || self.unchecked_senders.contains(&account.address.lookup_key());

        is_unchecked && self.unreadable == 0 && owner.is_none_or(|owner| owner == account.tenant)
    }

    /// How IMAP clients and Sieve scripts write the names of mailboxes.
    pub fn naming(&self) -> Arc<Naming> {
        Arc::clone(&self.naming)
    }

    /// Whether a storage quota applies to an account: either the account's own quota or its tenant's.
    pub fn is_limited(&self, account: AccountId) -> bool {
        self.accounts.get(&account).is_some_and(|account| {
            let tenant = self.tenants.get(&account.tenant);
            account.is_limited || tenant.is_some_and(|tenant| tenant.is_limited)
        })
    }

    /// The tenant of an account. `None` if the account is not in the snapshot.
    pub fn tenant(&self, account: AccountId) -> Option<TenantId> {
        self.accounts.get(&account).map(|account| account.tenant)
    }

    /// The current address of an account.
    pub fn address(&self, account: AccountId) -> Option<&EmailAddress> {
        self.accounts.get(&account).map(|account| &account.address)
    }

    /// Whether an account has rules or an active Sieve script.
    pub fn has_scripts(&self, account: AccountId) -> bool {
        self.accounts
            .get(&account)
            .is_some_and(|account| account.has_scripts)
    }

    /// The id of an account's INBOX. `None` if the account is unknown, or its INBOX could not be read.
    pub fn inbox(&self, account: AccountId) -> Option<MailboxId> {
        self.accounts.get(&account)?.inbox
    }

    /// All tenants of the server, by id.
    pub const fn tenants(&self) -> &Arc<Tenants> {
        &self.tenants
    }

    /// How many records or parts of the directory could not be read from the store.
    pub const fn unreadable(&self) -> usize {
        self.unreadable
    }

    /// The names of the local domains of all tenants, in no particular order.
    pub fn domain_names(&self) -> impl Iterator<Item = &DomainName> {
        self.domains.keys()
    }

    /// The number of local domains of all tenants.
    pub fn domains(&self) -> usize {
        self.domains.size()
    }

    /// The number of accounts and groups of all tenants.
    pub fn accounts(&self) -> usize {
        self.accounts.len()
    }
}

#[cfg(test)]
mod tests;
