//! The secondary indexes of a snapshot, with which no usual request walks all accounts, aliases or sessions.
//!
//! A change removes the entries of the old record and adds those of the new one. Records may arrive in any order, and nothing is
//! built on first use.

mod accounts;
mod address_list;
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

pub use self::accounts::{AccountSet, FactorCounts};
use self::{address_list::AddressList, credentials::CredentialSet, references::References, visits::Visits};
pub(crate) use self::{addresses::AddressKind, sorted_set::SortedSet, visits::CountedMap};
use super::DirectorySnapshot;

/// One function both adds and removes the entries of a record, so that the two cannot disagree.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Edit {
    Add,
    Remove,
}

#[derive(Clone, Default)]
pub(super) struct Indexes {
    tenants: HashTrieMapSync<TenantId, TenantIndex>,
    references: References,
    /// The ids of tokens and sessions.
    credentials: SortedSet<(CredentialSet, String)>,
    pub(super) visits: Visits,
}

#[derive(Clone, Default)]
struct TenantIndex {
    /// Includes the groups.
    accounts: AddressList,
    groups: AddressList,
    aliases: AddressList,
    lists: AddressList,
    sets: SortedSet<(AccountSet, AccountId)>,
    /// By the hash of each name by which a SCIM client may ask for the account.
    scim_names: SortedSet<(u64, AccountId)>,
    /// The XOR of a hash for each account.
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
    /// How many entries loops have visited in this snapshot and in those from which it was made.
    pub(crate) fn visited(&self) -> usize {
        self.index.visits.total() + self.accounts.visits.total() + self.addresses.visits.total()
    }
}

/// Stands for a text in an index. Whoever finds a record by a hash must compare the text itself.
fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}
