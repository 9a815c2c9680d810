//! Adds addresses to the snapshot and removes them, and searches among accounts, aliases or mailing lists.

use message::{AccountId, EmailAddress, TenantId};
use store::record::directory::AddressOwner;

use super::IndexEdit;
use crate::snapshot::DirectorySnapshot;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressKind {
    /// The address of an account or of a group.
    Account,
    Alias,
    List,
}

impl DirectorySnapshot {
    pub(in crate::snapshot) fn put_address(
        &mut self,
        tenant: TenantId,
        address: &EmailAddress,
        owner: AddressOwner,
    ) {
        let key = address.lookup_key();
        match self.addresses.get(&key) {
            // Keep the present entry, which the account may share.
            Some(known @ AddressOwner::Account(_)) if *known == owner => return,
            Some(AddressOwner::Account(_)) | None => {}
            Some(_) => self.index_address(IndexEdit::Remove, tenant, address),
        }

        // Only aliases and mailing lists are added to the search index here. An account is indexed when its account record is
        // inserted, because the index also needs the account's full name.
        let is_account = matches!(owner, AddressOwner::Account(_));
        self.index.references.update_unowned_targets(&key, true);
        self.addresses.insert(key, owner);
        if !is_account {
            self.index_address(IndexEdit::Add, tenant, address);
        }
    }

    pub(in crate::snapshot) fn remove_address(&mut self, tenant: TenantId, address: &EmailAddress) {
        let key = address.lookup_key();
        self.index_address(IndexEdit::Remove, tenant, address);
        self.index.references.update_unowned_targets(&key, false);
        self.addresses.remove(&key);
    }

    fn index_address(&mut self, edit: IndexEdit, tenant: TenantId, address: &EmailAddress) {
        let key = address.lookup_key();
        let Some(entry) = self.addresses.entry(&key) else {
            return;
        };

        match &entry.owner {
            AddressOwner::Alias(targets) => {
                self.index
                    .references
                    .edit_alias(edit, &key, targets, &self.addresses);
                self.index
                    .change_tenant(tenant, |index| index.aliases.edit(edit, entry, address, ""));
            }
            AddressOwner::List(_) => {
                self.index
                    .change_tenant(tenant, |index| index.lists.edit(edit, entry, address, ""));
            }
            AddressOwner::Account(_) => {}
        }
    }

    /// The number of accounts, aliases and lists of all tenants.
    pub(crate) fn address_count(&self) -> usize {
        self.addresses.len()
    }

    /// Like [`Self::search_accounts`], but searches accounts, aliases or mailing lists, and yields normalised addresses.
    pub(crate) fn search_addresses<'a>(
        &'a self,
        tenant: TenantId,
        kind: AddressKind,
        texts: &[String],
        after: &str,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let index = self.index.tenant(tenant);
        let list = match kind {
            AddressKind::Account => &index.accounts,
            AddressKind::Alias => &index.aliases,
            AddressKind::List => &index.lists,
        };
        list.search(texts, after, &self.index.visits)
            .map(|entry| &*entry.key)
    }

    /// Searches a tenant's aliases for a lower-case text. For each matching alias that leads to exactly one account, yields that
    /// account.
    pub fn search_alias_owners<'a>(
        &'a self,
        tenant: TenantId,
        text: &'a str,
    ) -> impl Iterator<Item = AccountId> {
        self.search_addresses(tenant, AddressKind::Alias, &[text.to_owned()], "")
            .filter(move |key| key.contains(text) && !self.sample_has_several_recipients(key))
            .filter_map(move |key| self.local_user(&EmailAddress::parse_utf8(key).ok()?))
            .filter(move |account| self.tenant(*account) == Some(tenant))
    }
}
