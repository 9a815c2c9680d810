//! Finds and counts the accounts of a tenant.

use message::{AccountId, TenantId, Timestamp};
use store::record::people::Origin;

use super::{AddressEntry, IndexEdit, TenantIndex, hash};
use crate::snapshot::{DirectoryAccount, DirectorySnapshot};

/// The `Origin::source` of accounts that SCIM has added. The source of accounts that SCIM has deleted has this text as a prefix.
const SCIM_SOURCE: &str = "scim";

/// An indexed subset of a tenant's accounts, which can be listed and counted without scanning the other accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AccountSet {
    /// The accounts that can receive mail themselves: those that are not groups and do not refuse mail.
    Receivers,
    /// People who [lack a second factor](DirectorySnapshot::lacks_second_factor) and are not suspended themselves.
    WithoutSecondFactor,
    /// The users that a SCIM client sees.
    ScimUsers,
    /// The groups that a SCIM client sees.
    ScimGroups,
}

/// How many active accounts of a tenant still lack a second factor, and how many are exempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FactorCounts {
    /// Accounts that lack a second factor and are not exempt.
    pub lacking: usize,
    /// Accounts among `lacking` whose grace period has ended.
    pub overdue: usize,
    /// Exempt accounts, with or without a second factor.
    pub exempt: usize,
}

impl TenantIndex {
    fn edit_account(&mut self, edit: IndexEdit, id: AccountId, account: &DirectoryAccount) {
        let name = &account.profile.name;
        let is_group = account.profile.group.is_some();

        self.accounts.edit(edit, &account.entry, &account.address, name);
        if is_group {
            self.groups.edit(edit, &account.entry, &account.address, name);
        } else if !account
            .suspended
            .is_some_and(|suspension| suspension.refuses_mail)
        {
            self.sets.edit(edit, (AccountSet::Receivers, id));
        }
        if let Some(origin) = &account.profile.origin
            && origin.source.starts_with(SCIM_SOURCE)
        {
            self.edit_scim_resource(edit, id, account, origin);
        }

        let shown = blake3::hash(format!("{id} {is_group} {} {name}", account.address).as_bytes());
        for (sum, byte) in self.digest.iter_mut().zip(shown.as_bytes()) {
            *sum ^= byte;
        }
    }

    fn edit_scim_resource(
        &mut self,
        edit: IndexEdit,
        id: AccountId,
        account: &DirectoryAccount,
        origin: &Origin,
    ) {
        if origin.source == SCIM_SOURCE {
            let set = if account.profile.group.is_some() {
                AccountSet::ScimGroups
            } else {
                AccountSet::ScimUsers
            };
            self.sets.edit(edit, (set, id));
        }

        let mut names = vec![
            origin.key.clone(),
            account.profile.name.clone(),
            account.address.to_string(),
        ];
        names.extend(origin.user_name.clone());
        names.extend(origin.aliases.iter().map(ToString::to_string));
        for name in names {
            self.scim_names.edit(edit, (hash(&name.to_lowercase()), id));
        }
    }
}

impl DirectorySnapshot {
    /// Adds or removes the index entries of an account. The account must be in the snapshot: call this after inserting the account,
    /// and before removing it.
    pub(in crate::snapshot) fn index_account(&mut self, edit: IndexEdit, id: AccountId) {
        let Some(account) = self.accounts.get(&id) else {
            return;
        };
        self.index
            .change_tenant(account.tenant, |index| index.edit_account(edit, id, account));
        self.index
            .references
            .edit_account(edit, id, account, &self.addresses);
        self.index_second_factor(edit, id);
    }

    pub(super) fn index_second_factor(&mut self, edit: IndexEdit, id: AccountId) {
        let Some(account) = self.accounts.get(&id) else {
            return;
        };
        if edit == IndexEdit::Remove || (account.suspended.is_none() && self.lacks_second_factor(id)) {
            self.index.change_tenant(account.tenant, |index| {
                index.sets.edit(edit, (AccountSet::WithoutSecondFactor, id));
            });
        }
    }

    /// The number of accounts and groups of a tenant.
    pub fn account_count(&self, tenant: TenantId) -> usize {
        self.index.tenant(tenant).accounts.entries.len()
    }

    /// The accounts and groups of a tenant, sorted by address, skipping the first `position` entries.
    pub fn accounts_from(&self, tenant: TenantId, position: usize) -> impl Iterator<Item = AccountId> {
        let entries = self.index.tenant(tenant).accounts.entries.iter_from(position);
        self.index
            .visits
            .count(entries)
            .filter_map(|(entry, _)| entry.account())
    }

    /// The position of an account in [`Self::accounts_from`], if the tenant has that account.
    pub fn position(&self, tenant: TenantId, id: AccountId) -> Option<usize> {
        let account = self
            .accounts
            .get(&id)
            .filter(|account| account.tenant == tenant)?;
        let entries = &self.index.tenant(tenant).accounts.entries;
        Some(entries.partition_point(|(entry, _)| entry.key < account.entry.key))
    }

    /// Candidates for a search: the accounts and groups of a tenant that *may* have all `texts` in their name or address. They are
    /// sorted by address, and begin after the normalised address `after`. The caller tests each candidate by the rules of its
    /// protocol, and stops when it has enough.
    pub fn search_accounts<'a>(
        &'a self,
        tenant: TenantId,
        texts: &[String],
        after: &str,
    ) -> impl Iterator<Item = AccountId> + use<'a> {
        let accounts = &self.index.tenant(tenant).accounts;
        accounts
            .search(texts, after, &self.index.visits)
            .filter_map(AddressEntry::account)
    }

    /// The groups of a tenant, sorted by address.
    pub fn groups(&self, tenant: TenantId) -> impl Iterator<Item = AccountId> {
        let entries = self.index.tenant(tenant).groups.entries.iter_from(0);
        self.index
            .visits
            .count(entries)
            .filter_map(|(entry, _)| entry.account())
    }

    /// A digest of the ids, addresses and names of a tenant's accounts and groups, which is the same on all nodes.
    pub fn accounts_digest(&self, tenant: TenantId) -> [u8; 16] {
        self.index.tenant(tenant).digest
    }

    /// The accounts of a tenant that are in a set, the oldest first, skipping the first `position` entries.
    pub fn accounts_in(
        &self,
        tenant: TenantId,
        set: AccountSet,
        position: usize,
    ) -> impl Iterator<Item = AccountId> {
        let sets = &self.index.tenant(tenant).sets;
        let first = sets.partition_point(|(other, _)| *other < set);
        let entries = sets
            .iter_from(first.saturating_add(position))
            .take_while(move |(other, _)| *other == set);
        self.index.visits.count(entries).map(|(_, id)| *id)
    }

    /// The number of a tenant's accounts that are in a set.
    pub fn count_in(&self, tenant: TenantId, set: AccountSet) -> usize {
        self.count_oldest(tenant, set, |_| true)
    }

    fn count_oldest(&self, tenant: TenantId, set: AccountSet, is_old: impl Fn(AccountId) -> bool) -> usize {
        let sets = &self.index.tenant(tenant).sets;
        let end = sets.partition_point(|(other, id)| *other < set || (*other == set && is_old(*id)));
        end - sets.partition_point(|(other, _)| *other < set)
    }

    /// Candidates for a SCIM filter: the accounts that SCIM has added or deleted, and whose external id, user name, full name or
    /// one of whose addresses *may* equal `text`, ignoring case. The oldest come first.
    pub fn scim_accounts_named(&self, tenant: TenantId, text: &str) -> Vec<AccountId> {
        let found = self
            .index
            .tenant(tenant)
            .scim_names
            .values_of(hash(&text.to_lowercase()));
        self.index.visits.count(found).copied().collect()
    }

    /// Counts the accounts of a tenant that lack a second factor, are overdue, or are exempt.
    pub fn factor_counts(&self, tenant: TenantId, now: Timestamp) -> FactorCounts {
        let mut counts = FactorCounts::default();
        if !self.status(tenant).allows_login() {
            return counts;
        }
        counts.lacking = self.count_in(tenant, AccountSet::WithoutSecondFactor);
        let Some(rule) = self.factor_rule(tenant) else {
            return counts;
        };

        // First count the accounts that are overdue to set up a second factor as if nobody were exempt. Deadlines then have the same
        // order as account ids, which begin with the creation time, so a binary search is enough.
        let mut strict = rule.clone();
        strict.exemptions.clear();
        counts.overdue = self.count_oldest(tenant, AccountSet::WithoutSecondFactor, |id| {
            strict.deadline(id).is_some_and(|deadline| deadline <= now)
        });

        // Correct the counts for the accounts that are currently exempt from having a second factor.
        for &id in rule.exemptions.keys() {
            if !rule.exempts(id, now) || self.tenant(id) != Some(tenant) || self.is_suspended(id) {
                continue;
            }
            counts.exempt += 1;
            if self.lacks_second_factor(id) {
                counts.lacking -= 1;
                counts.overdue -= usize::from(strict.deadline(id).is_some_and(|deadline| deadline <= now));
            }
        }
        counts
    }
}
