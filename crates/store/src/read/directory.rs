//! Reads of tenants, domains, accounts, addresses and bans.

pub mod pages;

use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, MailboxId, NodeId, TenantId},
    time::Timestamp,
};

use super::{Page, ReadError, record, undamaged};
use crate::{
    apply::Change,
    engine::StoreError,
    key::{
        Damaged, Key, KeyRange, Keyspace, SYSTEM_TENANT,
        directory::{self as keys, ACCOUNTS, ADDRESSES, BANS, DOMAIN_NAMES, DOMAINS, TENANTS},
        first_key_after_prefix, mailbox, people, script,
    },
    record::{
        ban::{Ban, Network},
        directory::{Account, Address, Claim, DecoyKey, Domain, Tenant},
        mailbox::{MailboxName, Named},
        maintenance::MaintenanceJob,
        state::{AccountState, TenantState},
    },
    view::View,
};

/// An entry in a list of accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountEntry {
    /// The account's id, which is stored only in the record's key.
    pub id: AccountId,
    /// The account's directory record.
    pub account: Account,
    /// The id of the account's INBOX; `None` only if the entry for INBOX in the index of mailbox names is damaged.
    pub inbox: Option<MailboxId>,
}

/// A stored tenant, domain, address or account, with the id of its tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirectoryRecord {
    /// The record of a tenant.
    Tenant(TenantId, Tenant),
    /// The reservation of a domain's name for a tenant.
    DomainName(TenantId, DomainName),
    /// The record of a domain.
    Domain(TenantId, Domain),
    /// The record of an address of an account, alias or mailing list.
    Address(TenantId, Address),
    /// The record of an account.
    Account(TenantId, AccountId, Account),
}

impl DirectoryRecord {
    /// Decodes a stored tenant, reserved domain name, domain, address or account. Returns `None` for a row of any other table.
    fn decode(key: &Key, octets: &[u8]) -> Result<Option<Self>, Damaged> {
        let record = if TENANTS.has(key) {
            let (tenant, (), record) = TENANTS.decode(&key.bytes, octets)?;
            Self::Tenant(tenant, record)
        } else if DOMAIN_NAMES.has(key) {
            let (_, name, claim) = DOMAIN_NAMES.decode(&key.bytes, octets)?;
            Self::DomainName(claim.tenant, name)
        } else if DOMAINS.has(key) {
            let (tenant, _, record) = DOMAINS.decode(&key.bytes, octets)?;
            Self::Domain(tenant, record)
        } else if ADDRESSES.has(key) {
            let (tenant, _, record) = ADDRESSES.decode(&key.bytes, octets)?;
            Self::Address(tenant, record)
        } else if ACCOUNTS.has(key) {
            let (tenant, id, record) = ACCOUNTS.decode(&key.bytes, octets)?;
            Self::Account(tenant, id, record)
        } else {
            return Ok(None);
        };
        Ok(Some(record))
    }
}

/// Calls `each` for every readable tenant, domain, address and account of all tenants; the names of domains come first. Returns
/// the number of key ranges that could not be read, and so may hide further records. A damaged address record counts as such a
/// range.
pub fn everything(view: &View, mut each: impl FnMut(DirectoryRecord)) -> usize {
    let space = Keyspace::Directory;
    let mut after = Vec::new();
    let mut lost = 0;
    let mut rows = view.rows(KeyRange::all(space));
    while let Some(row) = rows.next() {
        match row {
            Ok((key, value)) => {
                let key = Key::new(space, &*key);
                match DirectoryRecord::decode(&key, &value) {
                    Ok(Some(record)) => each(record),
                    Ok(None) => {}
                    Err(damaged) => {
                        view.report(&damaged);
                        lost += usize::from(ADDRESSES.has(&key));
                    }
                }
                after = key.bytes;
            }
            Err(StoreError::Unavailable(_)) => return lost + 1,
            Err(error) => {
                tracing::error!(why = %error, "a part of the directory cannot be read: run `check store`");
                lost += 1;
                after = find_end_of_unreadable(view, space, &after);
                rows = view.rows(KeyRange::all(space).after(Some(&after)));
            }
        }
    }
    lost
}

/// If the store is in a remote database, prefetches in one round trip the records that the in-memory cache of accounts will read
/// for these accounts.
pub fn preload_accounts(view: &View, accounts: impl Iterator<Item = (TenantId, AccountId)>) {
    view.preload(accounts.flat_map(|(tenant, id)| related_account_keys(tenant, id)));
}

/// If the store is in a remote database, prefetches in one round trip the records that the in-memory cache of accounts will read
/// to catch up with these changes. Only the kinds of changes that can come in large numbers are covered.
pub fn preload_changed(view: &View, changes: &[Change]) {
    view.preload(changes.iter().flat_map(|change| match change {
        Change::Account(tenant, id) => {
            let beside = related_account_keys(*tenant, *id).into_iter();
            beside.chain([keys::account(*tenant, *id)]).collect()
        }
        Change::Address(tenant, address) => {
            let name = address.domain().name().map(keys::domain_name).into_iter();
            name.chain([keys::address(*tenant, &address.lookup_key())])
                .collect()
        }
        Change::Access(key) => vec![key.clone()],
        _ => Vec::new(),
    }));
}

fn related_account_keys(tenant: TenantId, id: AccountId) -> [Key; 5] {
    [
        mailbox::name(tenant, id, &MailboxName::inbox()),
        mailbox::account_state(tenant, id),
        people::profile(tenant, id),
        script::mail_rules_key(tenant, id),
        script::script_list_key(tenant, id),
    ]
}

/// When a range of keys is unreadable, a binary search finds where the range ends. This is how many leading bytes of a key that
/// search considers.
const BINARY_SEARCH_KEY_BYTES: usize = 40;

/// Skips a damaged range of keys: when reading fails after the key `after`, finds by binary search the key after which records
/// can be read again.
fn find_end_of_unreadable(view: &View, space: Keyspace, after: &[u8]) -> Vec<u8> {
    let is_unreadable = |place: &[u8]| view.first_key(KeyRange::all(space).after(Some(place))).is_err();
    let set_bit = |place: &mut [u8; BINARY_SEARCH_KEY_BYTES], bit: usize| {
        if let Some(octet) = place.get_mut(bit / 8) {
            *octet |= 0x80 >> (bit % 8);
        }
    };

    // First, jump ever further from `after` until a read succeeds. `common` is the number of leading bits that this readable
    // position shares with `after`. This step bounds the binary search, which over the whole keyspace could skip good records and
    // end behind a second damaged range.
    let mut common = BINARY_SEARCH_KEY_BYTES * 8;
    let mut readable = [0; BINARY_SEARCH_KEY_BYTES];
    for (to, from) in readable.iter_mut().zip(after) {
        *to = *from;
    }
    while common > 0 && is_unreadable(&readable) {
        common -= 1;
        set_bit(&mut readable, common);
    }

    // Then find the end of the unreadable range by binary search: build, bit by bit, the highest key before the readable position
    // at which reading still fails.
    let mut last = [0; BINARY_SEARCH_KEY_BYTES];
    for bit in 0..BINARY_SEARCH_KEY_BYTES * 8 {
        let mut further = last;
        set_bit(&mut further, bit);
        if further.as_slice() <= after || (bit >= common && is_unreadable(&further)) {
            last = further;
        }
    }

    let end = first_key_after_prefix(&last).unwrap_or_else(|| last.to_vec());
    // The result always lies behind `after`, so that the caller makes progress even if the record has become readable meanwhile.
    end.max([after, &[u8::MAX]].concat())
}

/// Reads the record of a tenant.
pub fn tenant(view: &View, tenant: TenantId) -> Result<Option<Tenant>, ReadError> {
    record(view, &keys::tenant(tenant))
}

/// Looks up a tenant by its name.
pub fn find_tenant(view: &View, name: &str) -> Result<Option<(TenantId, Tenant)>, ReadError> {
    let claim: Option<Claim> = record(view, &keys::tenant_name(name))?;
    match claim {
        Some(claim) => Ok(tenant(view, claim.tenant)?.map(|tenant| (claim.tenant, tenant))),
        None => Ok(None),
    }
}

/// Lists all tenants, or only one if the snapshot `view` is restricted to that tenant.
pub fn tenants(view: &View) -> Result<Vec<(TenantId, Tenant)>, StoreError> {
    TENANTS
        .records_of_all_tenants(view)?
        .map(|row| row.map(|(id, (), tenant)| (id, tenant)))
        .collect()
}

/// Usage, limits and counters of a tenant.
pub fn tenant_state(view: &View, tenant: TenantId) -> Result<Option<TenantState>, ReadError> {
    record(view, &mailbox::tenant_state(tenant))
}

/// Calls `each` for every domain of a tenant, sorted by name.
pub fn domains(view: &View, tenant: TenantId, mut each: impl FnMut(Domain)) -> Result<(), StoreError> {
    let mut records = DOMAINS.records(view, DOMAINS.tenant_range(tenant));
    records.try_for_each(|row| row.map(|(_, domain)| each(domain)))
}

/// Iterates over the domains of a tenant whose names sort after `after`.
pub fn domains_after<'v>(
    view: &'v View,
    tenant: TenantId,
    after: Option<&DomainName>,
) -> impl Iterator<Item = Result<Domain, StoreError>> + use<'v> {
    let after = after.map(|name| keys::domain(tenant, name).bytes);
    let range = DOMAINS.tenant_range(tenant).after(after.as_deref());
    DOMAINS
        .records(view, range)
        .map(|row| row.map(|(_, domain)| domain))
}

/// Reads the record of one of a tenant's domains.
pub fn domain(view: &View, tenant: TenantId, name: &DomainName) -> Result<Option<Domain>, ReadError> {
    record(view, &keys::domain(tenant, name))
}

/// Looks up the tenant that owns a domain. A snapshot that is restricted to one tenant does not find the domains of others.
pub fn tenant_of_domain(view: &View, name: &DomainName) -> Result<Option<TenantId>, ReadError> {
    let claim: Option<Claim> = record(view, &keys::domain_name(name))?;
    let tenant = claim.map(|claim| claim.tenant);
    Ok(tenant.filter(|tenant| view.tenant().is_none_or(|own| own == *tenant)))
}

/// Looks up a domain without knowing its tenant.
pub fn find_domain(view: &View, name: &DomainName) -> Result<Option<(TenantId, Domain)>, ReadError> {
    let Some(tenant) = tenant_of_domain(view, name)? else {
        return Ok(None);
    };
    Ok(domain(view, tenant, name)?.map(|domain| (tenant, domain)))
}

/// Looks up an address without knowing its tenant.
pub fn find_address(view: &View, wanted: &EmailAddress) -> Result<Option<(TenantId, Address)>, ReadError> {
    let tenant = match wanted.domain().name() {
        Some(name) => tenant_of_domain(view, name)?,
        None => None,
    };
    let Some(tenant) = tenant else {
        return Ok(None);
    };
    Ok(address(view, tenant, &wanted.lookup_key())?.map(|address| (tenant, address)))
}

/// Calls `each` for every address of a tenant.
pub fn addresses(view: &View, tenant: TenantId, mut each: impl FnMut(Address)) -> Result<(), StoreError> {
    let mut records = ADDRESSES.records(view, ADDRESSES.tenant_range(tenant));
    records.try_for_each(|row| row.map(|(_, address)| each(address)))
}

/// Reads the record of an address, by its [`lookup_key`](message::address::EmailAddress::lookup_key).
pub fn address(view: &View, tenant: TenantId, lookup_key: &str) -> Result<Option<Address>, ReadError> {
    record(view, &keys::address(tenant, lookup_key))
}

/// Reads the addresses with these lookup keys, and leaves out missing and damaged ones. If the store is in a remote database, all
/// addresses are fetched in one batch.
pub fn addresses_by_key(
    view: &View,
    tenant: TenantId,
    lookup_keys: &[&str],
) -> Result<Vec<Address>, StoreError> {
    view.preload(lookup_keys.iter().map(|key| keys::address(tenant, key)));

    let mut found = Vec::new();
    for key in lookup_keys {
        if let Some(address) = undamaged(view, &keys::address(tenant, key))? {
            found.push(address);
        }
    }
    Ok(found)
}

/// Calls `each` for every account of a tenant, the oldest first.
pub fn accounts(view: &View, tenant: TenantId, mut each: impl FnMut(AccountEntry)) -> Result<(), StoreError> {
    for row in ACCOUNTS.records(view, ACCOUNTS.tenant_range(tenant)) {
        let (id, account) = row?;
        let inbox: Option<Named> = undamaged(view, &mailbox::name(tenant, id, &MailboxName::inbox()))?;
        let inbox = inbox.map(|named| named.mailbox);
        each(AccountEntry { id, account, inbox });
    }
    Ok(())
}

/// At most `limit` accounts of a tenant, the oldest first.
pub fn accounts_page(
    view: &View,
    tenant: TenantId,
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Page<(AccountId, Account)>, StoreError> {
    ACCOUNTS.page(view, ACCOUNTS.tenant_range(tenant).after(after), limit)
}

/// Reads the directory record of an account.
pub fn account(view: &View, tenant: TenantId, account: AccountId) -> Result<Option<Account>, ReadError> {
    record(view, &keys::account(tenant, account))
}

/// The INBOX of an account.
pub fn inbox(view: &View, tenant: TenantId, account: AccountId) -> Result<Option<MailboxId>, ReadError> {
    let named: Option<Named> = record(view, &mailbox::name(tenant, account, &MailboxName::inbox()))?;
    Ok(named.map(|named| named.mailbox))
}

/// Usage, limits and counters of an account.
pub fn account_state(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Option<AccountState>, ReadError> {
    record(view, &mailbox::account_state(tenant, account))
}

/// Reads the secret from which fake SCRAM salts are derived for login names that do not exist.
pub fn decoy_key(view: &View) -> Result<Option<DecoyKey>, ReadError> {
    record(view, &keys::decoy_key())
}

/// Calls `each` for every ban, including bans that have ended.
pub fn bans(view: &View, mut each: impl FnMut(Network, Ban)) -> Result<(), StoreError> {
    let mut records = BANS.records(view, BANS.tenant_range(SYSTEM_TENANT));
    records.try_for_each(|row| row.map(|(network, ban)| each(network, ban)))
}

/// Lists at most `limit` bans of IP networks that ended before `time`.
pub fn lapsed_before(view: &View, time: Timestamp, limit: usize) -> Result<Vec<Network>, StoreError> {
    let mut lapsed = Vec::new();
    bans(view, |network, ban| {
        if lapsed.len() < limit && ban.until.is_some_and(|until| until < time) {
            lapsed.push(network);
        }
    })?;
    Ok(lapsed)
}

/// Reads the unfinished maintenance job of a node, if there is one.
pub fn maintenance_job(view: &View, node: NodeId) -> Result<Option<MaintenanceJob>, ReadError> {
    record(view, &keys::maintenance_job(node))
}
