//! The secondary indexes of a snapshot. With them, no common request has to scan all accounts, aliases or sessions.
//!
//! A change removes the index entries of the old record and adds those of the new record. Records may arrive in any order, and no
//! index is built lazily.

mod account_table;
mod accounts;
mod address_list;
mod address_table;
mod addresses;
mod credentials;
mod references;
mod sorted_set;
mod visits;

use std::{
    hash::{DefaultHasher, Hasher},
    sync::LazyLock,
};

use message::{AccountId, TenantId};
use rpds::HashTrieMapSync;

pub(super) use self::account_table::AccountTable;
pub use self::accounts::{AccountSet, FactorCounts};
use self::{
    address_list::AddressList, credentials::CredentialSet, references::ReverseIndex, visits::VisitCounter,
};
pub(crate) use self::{
    address_table::{AddressEntry, AddressTable},
    addresses::AddressKind,
    sorted_set::SortedSet,
};
use super::DirectorySnapshot;

/// Whether index entries are added or removed. One function does both for each kind of record, so that the two cannot disagree.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IndexEdit {
    Add,
    Remove,
}

#[derive(Clone, Default)]
pub(super) struct Indexes {
    tenants: HashTrieMapSync<TenantId, TenantIndex>,
    references: ReverseIndex,
    /// The index of tokens and sessions: pairs of a category, such as "created by this account", and the id of a credential in that
    /// category.
    credentials: SortedSet<(CredentialSet, String)>,
    pub(super) visits: VisitCounter,
}

#[derive(Clone, Default)]
struct TenantIndex {
    /// The accounts of the tenant, including its groups.
    accounts: AddressList,
    groups: AddressList,
    aliases: AddressList,
    lists: AddressList,
    sets: SortedSet<(AccountSet, AccountId)>,
    /// The accounts from SCIM, by the hash of each name by which a SCIM client may ask for them.
    scim_names: SortedSet<(u64, AccountId)>,
    /// A digest of the tenant's accounts. It is the XOR of one hash per account, so that it does not depend on the order of
    /// changes.
    digest: [u8; 16],
}

impl Indexes {
    fn tenant(&self, tenant: TenantId) -> &TenantIndex {
        static EMPTY: LazyLock<TenantIndex> = LazyLock::new(TenantIndex::default);
        self.tenants.get(&tenant).unwrap_or(&EMPTY)
    }

    fn change_tenant(&mut self, tenant: TenantId, change: impl FnOnce(&mut TenantIndex)) {
        if let Some(index) = self.tenants.get_mut(&tenant) {
            change(index);
        } else {
            let mut index = self.tenant(tenant).clone();
            change(&mut index);
            self.tenants.insert_mut(tenant, index);
        }
    }
}

impl DirectorySnapshot {
    /// How many entries of the directory's indexes have been iterated over so far, counted across this snapshot and its predecessors. A
    /// jump reveals a request that scans the whole directory.
    pub(crate) fn visited_index_entries(&self) -> usize {
        self.index.visits.total() + self.accounts.visits.total() + self.addresses.visits.total()
    }
}

/// The hash that replaces a text as an index key. Hashes can collide, so a caller that finds a record by hash must compare the text
/// itself.
fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}
