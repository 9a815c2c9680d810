//! The accounts and groups of all tenants, for lookup by id.
//!
//! The table is sorted by id. The store returns accounts in that order too, so a step of loading copies only the last nodes of the
//! tree. In a hash table, each step would copy a large part of all nodes.

use std::{cmp::Ordering, sync::Arc};

use message::AccountId;

use super::{IndexEdit, SortedSet, VisitCounter};
use crate::snapshot::DirectoryAccount;

#[derive(Clone, Default)]
pub(in crate::snapshot) struct AccountTable {
    rows: SortedSet<Row>,
    pub(super) visits: VisitCounter,
}

/// An account with its id. Rows are compared by id alone.
#[derive(Clone)]
struct Row {
    id: AccountId,
    account: Arc<DirectoryAccount>,
}

impl Row {
    /// Compares ids as numbers, which gives the order of their bytes without a call of `memcmp`.
    fn compare_id(&self, id: AccountId) -> Ordering {
        u128::from_be_bytes(self.id.to_bytes()).cmp(&u128::from_be_bytes(id.to_bytes()))
    }
}

impl Ord for Row {
    fn cmp(&self, other: &Self) -> Ordering {
        self.compare_id(other.id)
    }
}

impl PartialOrd for Row {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for Row {}

impl AccountTable {
    fn row(&self, id: AccountId) -> Option<&Row> {
        self.rows.find(|row| row.compare_id(id))
    }

    pub(in crate::snapshot) fn get(&self, id: &AccountId) -> Option<&DirectoryAccount> {
        self.row(*id).map(|row| &*row.account)
    }

    pub(in crate::snapshot) fn contains_key(&self, id: &AccountId) -> bool {
        self.row(*id).is_some()
    }

    pub(in crate::snapshot) const fn len(&self) -> usize {
        self.rows.len()
    }

    pub(in crate::snapshot) fn iter(&self) -> impl Iterator<Item = (&AccountId, &DirectoryAccount)> {
        let rows = self.visits.count(self.rows.iter_from(0));
        rows.map(|row| (&row.id, &*row.account))
    }

    /// Adds an account, or replaces the one that has this id.
    pub(in crate::snapshot) fn insert(&mut self, id: AccountId, account: DirectoryAccount) {
        self.remove(id);
        let account = Arc::new(account);
        self.rows.edit(IndexEdit::Add, Row { id, account });
    }

    pub(in crate::snapshot) fn remove(&mut self, id: AccountId) {
        if let Some(row) = self.row(id).cloned() {
            self.rows.edit(IndexEdit::Remove, row);
        }
    }
}
