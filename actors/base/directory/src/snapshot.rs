//! A snapshot of the directory: finds out where mail for an address goes, and who may log in and send.

mod account_reader;
mod answers;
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

use self::index::{CountedMap, Indexes};
use self::policy::PolicyIndex;
pub use self::{
    index::{AccountSet, FactorCounts},
    local_users::{LocalUsers, SenderRight},
    policy::{SenderScope, sender_patterns},
    resolve::{Resolution, Routes},
};
use super::{access::AccessIndex, dkim_keys::KeyCell};

/// A snapshot of the directory, over all tenants: the names of domains and addresses are unique on a server. Copies share what
/// is the same in both.
#[derive(Clone, Default)]
pub struct DirectorySnapshot {
    /// Roles, tokens, sessions and second factors.
    pub access: AccessIndex,
    tenants: Arc<Tenants>,
    domains: HashTrieMapSync<DomainName, DirectoryDomain>,
    /// Accounts and aliases by the lookup key of their address.
    addresses: CountedMap<String, AddressOwner>,
    accounts: CountedMap<AccountId, DirectoryAccount>,
    /// The direct members of each group.
    members: HashTrieMapSync<AccountId, HashTrieSetSync<AccountId>>,
    /// The group that has the public folders of a tenant.
    public_owners: HashTrieMapSync<TenantId, AccountId>,
    /// How many people of a tenant have a full name with this hash of its shape.
    names: HashTrieMapSync<(TenantId, names::Shape), u32>,
    /// The local parts of the aliases with `*` in each domain, the longest first.
    patterns: HashTrieMapSync<DomainName, Vec<String>>,
    policy: PolicyIndex,
    validity: validity::ValidityIndex,
    login_names: login_names::LoginNameIndex,
    restrictions: restrictions::RestrictionIndex,
    restricted: restricted_credentials::RestrictedIndex,
    /// The names of the LDAP directories in the configuration.
    ldap_sources: Arc<HashSet<String>>,
    /// What each tier of the configuration turns off, by the name of the tier.
    turned_off_by_tier: Arc<HashMap<String, Vec<SelfService>>>,
    /// The tenants that are still to be read, with the lookups that were made in each.
    incomplete: HashTrieMapSync<TenantId, HashTrieSetSync<incomplete::Lookup>>,
    /// Those of them that were loaded before, and lack only some changes.
    refreshing: HashTrieSetSync<TenantId>,
    /// Records and parts of the directory that could not be read. An address that is not found may be in one of them.
    unreadable: usize,
    /// Domains whose mail is accepted because of a route of the configuration. `true`: it is discarded.
    routed: Arc<HashMap<DomainName, bool>>,
    /// Domains whose route leads to another server, which has the addresses that are not here.
    split: Arc<HashSet<DomainName>>,
    /// `smtp.tag_separators` without `+`.
    other_separators: String,
    naming: Arc<Naming>,
    /// `smtp.check_senders` is off.
    allows_any_sender: bool,
    /// `smtp.check_local_senders` is off.
    allows_any_local_sender: bool,
    /// The lookup keys of the accounts of relays with `any_sender`.
    unchecked_senders: Arc<[String]>,
    /// The name of this server, which has a postmaster, too.
    hostname: Option<DomainName>,
    /// `auth.default_domain`.
    default_domain: Option<DomainName>,
    /// `server.root_mail`.
    root_mail: Arc<[EmailAddress]>,
    /// Results of [`postmaster`](Self::postmaster), which looks at all domains. Every change starts a new cache.
    postmasters: Arc<Mutex<HashMap<TenantId, Resolution>>>,
    index: Indexes,
    /// The key for SCRAM verifiers of unknown accounts and for return paths; none before the first start has created it.
    decoy_key: Option<DecoyKey>,
    /// How many accounts have a SCRAM verifier with so many iterations.
    iterations: BTreeMap<u32, u64>,
    /// The iterations of new verifiers.
    usual_iterations: u32,
    /// How many accounts that are not suspended have an imported hash.
    imported_hashes: usize,
    /// How many have their password in an LDAP directory.
    outside_passwords: usize,
}

/// All tenants of the server.
pub type Tenants = BTreeMap<TenantId, DirectoryTenant>;

/// A tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryTenant {
    /// Its name.
    pub name: String,
    /// Its tier, limits and status.
    pub plan: Arc<TenantPlan>,
    /// Whether it has a quota.
    is_limited: bool,
}

pub(crate) struct DirectoryDomain {
    tenant: TenantId,
    catch_all: Option<EmailAddress>,
    keys: KeyCell,
}

#[derive(Clone)]
struct DirectoryAccount {
    tenant: TenantId,
    address: EmailAddress,
    credentials: Arc<Credentials>,
    /// Of the hash in `credentials`. It is kept, because each command of a connection compares it.
    password_fingerprint: Option<Fingerprint>,
    /// The lookup keys of the addresses that it may send as, beginning with its own.
    addresses: Vec<String>,
    /// The domains in which it may send as any address.
    domains: Vec<DomainName>,
    /// None if its record cannot be read.
    inbox: Option<MailboxId>,
    suspended: Option<Suspension>,
    /// Whether it has rules or an active script.
    has_scripts: bool,
    /// Whether it has a quota.
    is_limited: bool,
    profile: Arc<Profile>,
    /// Random, and new whenever its records are read again.
    revision: u64,
}

/// The passwords of an account.
#[derive(Debug, Default)]
pub struct Credentials {
    /// The hash of its password.
    pub password: Option<PasswordHash>,
    /// The SCRAM verifier of its password.
    pub scram: Option<ScramVerifier>,
    /// The passwords of mail programs.
    pub app_passwords: Vec<AppPassword>,
}

/// A mailing list with its address and tenant.
#[derive(Clone)]
pub struct KnownList {
    /// Its tenant.
    pub tenant: TenantId,
    /// Its address.
    pub address: EmailAddress,
    /// Its settings.
    pub settings: MailingList,
}

impl DirectorySnapshot {
    /// Where the DKIM keys of a local domain are kept.
    pub(super) fn key_cell(&self, domain: &DomainName) -> Option<KeyCell> {
        self.domains.get(domain).map(|domain| Arc::clone(&domain.keys))
    }

    /// The tenant of a local domain.
    pub fn tenant_of_domain(&self, domain: &DomainName) -> Option<TenantId> {
        self.domains.get(domain).map(|domain| domain.tenant)
    }

    /// The domain of an address, if it belongs to this tenant.
    pub(crate) fn own_domain(&self, tenant: TenantId, address: &EmailAddress) -> Option<&DirectoryDomain> {
        let domain = self.domains.get(address.domain().name()?)?;
        (domain.tenant == tenant).then_some(domain)
    }

    /// The account of a user of this machine: that of its address, or the only one to which an alias of this name leads. Catch-alls
    /// do not count.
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

    /// Whether an address is one of [`Self::own_addresses`].
    pub fn is_own_address(&self, account: AccountId, address: &EmailAddress) -> bool {
        self.address(account)
            .is_some_and(|own| own.lookup_key() == address.lookup_key())
            || self.local_user(address) == Some(account)
    }

    /// The address of an account, then the aliases that lead to it alone.
    pub fn own_addresses(&self, account: AccountId) -> Vec<EmailAddress> {
        let mut addresses = Vec::from_iter(self.address(account).cloned());
        addresses.extend(self.own_aliases(account));
        addresses
    }

    /// The account of a normalised login name, with its passwords; none if it is suspended, or a group.
    pub fn login(&self, name: &str) -> Option<(AccountId, Arc<Credentials>)> {
        let (id, account) = self.named(name)?;
        let is_active = !self.is_locked(account) && account.profile.group.is_none();
        is_active.then(|| (id, Arc::clone(&account.credentials)))
    }

    /// The account of a normalised login name, even if it is suspended.
    pub fn account(&self, name: &str) -> Option<AccountId> {
        self.named(name).map(|(id, _)| id)
    }

    /// The passwords of a suspended account.
    pub fn suspended_login(&self, name: &str) -> Option<Arc<Credentials>> {
        let (_, account) = self.named(name)?;
        self.is_locked(account).then(|| Arc::clone(&account.credentials))
    }

    /// Whether an account is suspended, or its tenant is suspended or deleted.
    pub fn is_suspended(&self, account: AccountId) -> bool {
        let account = self.accounts.get(&account);
        account.is_some_and(|account| self.is_locked(account))
    }

    fn is_locked(&self, account: &DirectoryAccount) -> bool {
        let plan = self.plan(account.tenant);
        account.suspended.is_some() || plan.is_some_and(|plan| !plan.status().allows_login())
    }

    /// Tier, limits and status of a tenant.
    pub fn plan(&self, tenant: TenantId) -> Option<&TenantPlan> {
        self.tenants.get(&tenant).map(|tenant| &*tenant.plan)
    }

    /// The status of a tenant. An unknown one counts as deleted.
    pub fn status(&self, tenant: TenantId) -> Status {
        self.plan(tenant).map_or(Status::Deleted, TenantPlan::status)
    }

    /// Whether a tenant has a feature.
    pub fn has(&self, tenant: TenantId, feature: Feature) -> bool {
        self.plan(tenant).is_some_and(|plan| plan.has(feature.word()))
    }

    /// A limit of a tenant, if it has one.
    pub fn limit(&self, tenant: TenantId, resource: Resource) -> Option<u64> {
        self.plan(tenant)?.limit(resource)
    }

    fn named(&self, name: &str) -> Option<(AccountId, &DirectoryAccount)> {
        match self.addresses.get(name)? {
            AddressOwner::Account(id) => Some((*id, self.accounts.get(id)?)),
            AddressOwner::Alias(targets) => self.renamed_from(name, targets),
            AddressOwner::List(_) => None,
        }
    }

    /// The account that had this address, if the alias still leads to it alone.
    fn renamed_from(&self, name: &str, targets: &[EmailAddress]) -> Option<(AccountId, &DirectoryAccount)> {
        let [target] = targets else { return None };
        let AddressOwner::Account(id) = self.addresses.get(&target.lookup_key())? else {
            return None;
        };

        let account = self.accounts.get(id)?;
        let mut former = account.profile.former_logins.iter();
        former.any(|it| it.lookup_key() == name).then_some((*id, account))
    }

    /// How many accounts that are not suspended still have a hash that other software has made.
    pub const fn imported_hashes(&self) -> usize {
        self.imported_hashes
    }

    /// Whether SCRAM may be offered. Clients choose it before they name the user, and it fails for imported hashes and for
    /// passwords in an LDAP directory.
    pub const fn allows_scram(&self) -> bool {
        self.imported_hashes == 0 && self.outside_passwords == 0
    }

    /// The passwords of an account, even if it is suspended.
    pub fn credentials(&self, account: AccountId) -> Option<&Arc<Credentials>> {
        self.accounts.get(&account).map(|account| &account.credentials)
    }

    /// Changes with every change of an account, such as a suspension that has ended meanwhile.
    pub(crate) fn revision(&self, account: AccountId) -> Option<u64> {
        self.accounts.get(&account).map(|account| account.revision)
    }

    /// The lookup key of each single address that an account may send as besides its own.
    pub(crate) fn identities(&self) -> impl Iterator<Item = (AccountId, &str)> {
        self.accounts
            .iter()
            .flat_map(|(id, account)| account.addresses.iter().skip(1).map(|key| (*id, key.as_str())))
    }

    /// The profile of an account.
    pub fn profile(&self, account: AccountId) -> Option<&Profile> {
        self.accounts.get(&account).map(|account| &*account.profile)
    }

    /// The full name of an account, if it has one.
    pub fn name(&self, account: AccountId) -> Option<&str> {
        Some(self.profile(account)?.name.as_str()).filter(|name| !name.is_empty())
    }

    /// The accounts and groups of all tenants, in no order.
    pub fn account_ids(&self) -> impl Iterator<Item = AccountId> {
        self.accounts.keys().copied()
    }

    /// The accounts and groups of a tenant, by address.
    pub fn accounts_of(&self, tenant: TenantId) -> impl Iterator<Item = AccountId> {
        self.accounts_from(tenant, 0)
    }

    /// SCRAM verifiers for unknown accounts, if there is a key for them.
    pub fn decoys(&self) -> Option<Decoys> {
        let key = self.decoy_key.as_ref()?.key;
        let counts = self.iterations.iter();
        let counts = counts.map(|(iterations, accounts)| (*iterations, *accounts));
        Some(Decoys::new(key, counts, self.usual_iterations))
    }

    /// A secret key for one purpose, which is the same on all nodes and after a restart.
    pub fn derived_key(&self, purpose: &str) -> Option<[u8; 32]> {
        Some(blake3::derive_key(purpose, &self.decoy_key.as_ref()?.key))
    }

    /// The mailing list of an address, which may have a tag.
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

    /// Signs the tokens of a list, with the same key as decoys and return paths: their texts begin differently.
    pub fn list_signer(&self, list: &KnownList) -> Result<ListSigner, Problem> {
        let key = self.decoy_key.as_ref();
        let key = key.ok_or_else(|| Problem::unavailable("the key for tokens of lists cannot be read"))?;
        Ok(ListSigner::new(&key.key, list.settings.id))
    }

    /// Whether an account may send as an address, with any tag: its own, one of its identities in a local domain, an alias that
    /// leads to it alone, that of a group which allows it, or one of these in an alias domain.
    pub fn may_send_as(&self, id: AccountId, address: &EmailAddress) -> bool {
        let (Some(account), Domain::Name(domain)) = (self.accounts.get(&id), address.domain()) else {
            return false;
        };
        if self.own_domain(account.tenant, address).is_none() || self.tenant_of_mask(address).is_some() {
            return false;
        }

        // An identity also covers the addresses that only a tag or an alias domain sets apart.
        let found = self.owner(address);
        let meant = found
            .as_ref()
            .map_or_else(|| address.base(), |(owned, _)| owned.clone());
        let in_main_domain = self.in_main_domain(&meant).filter(|_| found.is_none());
        for it in [address, &meant].into_iter().chain(&in_main_domain) {
            let has_domain = account.domains.contains(it.domain().name().unwrap_or(domain));
            if has_domain || account.addresses.contains(&it.lookup_key()) {
                return true;
            }
        }

        match found {
            Some((_, AddressOwner::Account(other))) => self.may_send_as_group(id, *other),
            Some((alias, AddressOwner::Alias(_))) => self.local_user(&alias) == Some(id),
            Some((_, AddressOwner::List(_))) | None => false,
        }
    }

    /// Whether the configuration lets an account send from an address that is not [its own](Self::may_send_as). That of another
    /// tenant would get that tenant's signature.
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

    /// Whether a quota applies to an account, its own or that of the tenant.
    pub fn is_limited(&self, account: AccountId) -> bool {
        self.accounts.get(&account).is_some_and(|account| {
            let tenant = self.tenants.get(&account.tenant);
            account.is_limited || tenant.is_some_and(|tenant| tenant.is_limited)
        })
    }

    /// The tenant of an account.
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

    /// The INBOX of an account.
    pub fn inbox(&self, account: AccountId) -> Option<MailboxId> {
        self.accounts.get(&account)?.inbox
    }

    /// All tenants.
    pub const fn tenants(&self) -> &Arc<Tenants> {
        &self.tenants
    }

    /// How many parts of the directory could not be read.
    pub const fn unreadable(&self) -> usize {
        self.unreadable
    }

    /// The names of all domains, in no order.
    pub fn domain_names(&self) -> impl Iterator<Item = &DomainName> {
        self.domains.keys()
    }

    /// The number of domains.
    pub fn domains(&self) -> usize {
        self.domains.size()
    }

    /// The number of accounts.
    pub fn accounts(&self) -> usize {
        self.accounts.size()
    }
}

#[cfg(test)]
mod tests;
