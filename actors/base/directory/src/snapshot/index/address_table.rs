//! All addresses of the server with their owners, for lookup by normalised address.

use std::{cmp::Ordering, sync::Arc};

use message::AccountId;
use store::record::directory::AddressOwner;

use super::{IndexEdit, SortedSet, VisitCounter};

/// An address and its owner. The table of addresses, the search index and the account share one entry.
pub(crate) struct AddressEntry {
    /// The normalised address.
    pub(crate) key: Box<str>,
    pub(crate) owner: AddressOwner,
}

impl AddressEntry {
    pub(crate) fn new(key: String, owner: AddressOwner) -> Arc<Self> {
        Arc::new(Self {
            key: key.into(),
            owner,
        })
    }

    /// The account that has the address. `None` for an alias or a mailing list.
    pub(crate) const fn account(&self) -> Option<AccountId> {
        match &self.owner {
            AddressOwner::Account(account) => Some(*account),
            AddressOwner::Alias(_) | AddressOwner::List(_) => None,
        }
    }
}

/// Entries sort by address, and then by account. The targets of an alias and the settings of a mailing list are ignored.
impl Ord for AddressEntry {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_address = self.key.cmp(&other.key);
        by_address.then_with(|| self.account().cmp(&other.account()))
    }
}

impl PartialOrd for AddressEntry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for AddressEntry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for AddressEntry {}

#[derive(Clone, Default)]
pub(crate) struct AddressTable {
    /// Each entry with the checksum of its address. A lookup compares checksums first, so it reads only the text of the address that
    /// it finds. Addresses with equal checksums sort by their text, so a lookup stays logarithmic whatever addresses a tenant chooses.
    entries: SortedSet<(u32, Arc<AddressEntry>)>,
    pub(super) visits: VisitCounter,
}

impl AddressTable {
    pub(crate) fn entry(&self, key: &str) -> Option<&Arc<AddressEntry>> {
        let wanted = checksum(key);
        let (_, entry) = self.entries.find(|(other, entry)| match other.cmp(&wanted) {
            Ordering::Equal => (*entry.key).cmp(key),
            unequal => unequal,
        })?;
        Some(entry)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&AddressOwner> {
        self.entry(key).map(|entry| &entry.owner)
    }

    pub(crate) fn contains_key(&self, key: &str) -> bool {
        self.entry(key).is_some()
    }

    pub(crate) const fn len(&self) -> usize {
        self.entries.len()
    }

    /// The normalised addresses, in no particular order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        let entries = self.visits.count(self.entries.iter_from(0));
        entries.map(|(_, entry)| &*entry.key)
    }

    /// Adds an address, or replaces its owner.
    pub(crate) fn insert(&mut self, key: String, owner: AddressOwner) {
        self.remove(&key);
        let item = (checksum(&key), AddressEntry::new(key, owner));
        self.entries.edit(IndexEdit::Add, item);
    }

    pub(crate) fn remove(&mut self, key: &str) {
        if let Some(entry) = self.entry(key).cloned() {
            self.entries.edit(IndexEdit::Remove, (checksum(key), entry));
        }
    }
}

fn checksum(key: &str) -> u32 {
    crc32fast::hash(key.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(number: u8) -> AddressOwner {
        AddressOwner::Account(AccountId::from_bytes([number; 16]))
    }

    #[test]
    fn addresses_with_the_same_checksum_keep_their_own_owners() {
        let [one, other] = ["plumless@example.org", "buckeroo@example.org"];
        assert_eq!(checksum(one), checksum(other));

        let mut table = AddressTable::default();
        table.insert(one.to_owned(), account(1));
        assert_eq!(table.get(other), None);

        table.insert(other.to_owned(), account(2));
        table.insert(one.to_owned(), account(3));
        assert_eq!(table.get(one), Some(&account(3)));
        assert_eq!(table.get(other), Some(&account(2)));

        table.remove(one);
        assert_eq!(Vec::from_iter(table.keys()), [other]);
    }
}
