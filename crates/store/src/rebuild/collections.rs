//! Rebuilds collections (calendars, address books and file trees) from their items.

use std::collections::{BTreeMap, BTreeSet};

use message::id::{AccountId, MailboxId, TenantId};

use super::Rebuild;
use crate::{
    engine::StoreError,
    key::{
        Key,
        blob::blob as blob_key,
        collection::{self as keys, COLLECTION_STATES, COLLECTION_TOMBSTONES, COLLECTIONS, ITEMS},
        mailbox::{MailboxKey, account_state},
    },
    read::collection::items,
    record::{
        blob::BlobRow,
        collection::{
            CollectionKind, CollectionList, CollectionRow, CollectionState, IndexedItem, Item, TOP,
        },
        mailbox::{ModSeq, Uid},
        state::AccountState,
    },
};

impl Rebuild<'_> {
    /// Removes deleted collections, and recreates each collection of which only items are left.
    pub(super) fn recover_collections(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in COLLECTION_TOMBSTONES.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            self.delete(MailboxKey::new(tenant, row.owner, id).collection_key())?;
        }

        for row in ITEMS.rows(&view)? {
            let (key, value) = row?;
            let Ok((tenant, (id, _), item)) = ITEMS.decode(&key, &value) else {
                continue;
            };
            let key = Key::new(ITEMS.space, &*key);
            if self.has(&COLLECTIONS.related_key(&key))? || self.has(&keys::tombstone(tenant, id))? {
                continue;
            }
            let state: Option<CollectionState> = self.get(&COLLECTION_STATES.related_key(&key))?;
            match state
                .map(|state| state.owner)
                .or(self.find_only_account_in_partition(&key)?)
            {
                Some(owner) => {
                    let shown = self.account_label(tenant, owner)?;
                    (self.lost)(format!(
                        "the record of collection {} of {shown}",
                        recovered_name(id)
                    ));
                    self.put(
                        &COLLECTIONS.related_key(&key),
                        &build_recovered_collection(owner, id, &item),
                    )?;
                }
                None => {
                    (self.lost)(format!("the owner of item {}", item.name));
                    self.delete(key)?;
                }
            }
        }
        self.remove_records_without_owner(&COLLECTION_STATES, &COLLECTIONS)
    }

    /// Computes the counters, lists and indexes of all collections. The references from mail to blobs must have been counted
    /// before.
    pub(super) fn rebuild_collections(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in COLLECTIONS.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            self.rebuild_collection(MailboxKey::new(tenant, row.owner, id), row)?;
        }
        for row in COLLECTION_TOMBSTONES.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            let key = MailboxKey::new(tenant, row.owner, id);
            for item in items(&view, key, TOP) {
                let item = item?;
                if let Some(blob) = item.content.blob().map(|blob| blob_key(tenant, blob.id))
                    && self.get(&blob)?.is_some_and(|row: BlobRow| row.refs == 0)
                {
                    self.delete(blob)?;
                }
                self.delete(key.item_key(item.id))?;
            }
            self.delete(keys::tombstone(tenant, id))?;
        }
        Ok(())
    }

    fn rebuild_collection(&self, key: MailboxKey, mut row: CollectionRow) -> Result<(), StoreError> {
        let tenant = key.tenant;
        let owner = key.account;
        let id = key.mailbox;
        let shown = format!(
            "collection {} of {}",
            row.name,
            self.account_label(tenant, owner)?
        );

        let list: CollectionList = self
            .get(&keys::collection_list_key(tenant, owner))?
            .unwrap_or_default();
        for other in list.own {
            let other: Option<CollectionRow> =
                self.get(&MailboxKey::new(tenant, owner, other).collection_key())?;
            if other.is_some_and(|other| other.name == row.name && other.kind.shares_names_with(row.kind)) {
                row.name = recovered_name(id);
                (self.lost)(format!("which of two is {shown}: the other one is {}", row.name));
                self.put(&key.collection_key(), &row)?;
            }
        }

        self.change_collection_list(tenant, owner, |list| list.own.insert(id))?;
        for &grantee in row.shares.keys() {
            self.change_collection_list(tenant, grantee, |list| list.shared.insert((owner, id)))?;
        }

        let state = self.rebuild_items(key, &shown)?;
        self.update(&account_state(tenant, owner), |account: &mut AccountState| {
            account.usage.octets += state.octets;
        })?;
        self.update_tenant_counters(tenant, |tenant| tenant.usage.octets += state.octets)?;
        self.put(&key.collection_state_key(), &state)
    }

    fn change_collection_list(
        &self,
        tenant: TenantId,
        account: AccountId,
        change: impl FnOnce(&mut CollectionList) -> bool,
    ) -> Result<(), StoreError> {
        let mut list = self
            .get(&keys::collection_list_key(tenant, account))?
            .unwrap_or_default();
        if self.has(&account_state(tenant, account))? && change(&mut list) {
            self.put(&keys::collection_list_key(tenant, account), &list)?;
        }
        Ok(())
    }

    /// Repairs, indexes and counts the items of a collection. Items without data are deleted. `shown` names the collection in
    /// reports.
    fn rebuild_items(&self, key: MailboxKey, shown: &str) -> Result<CollectionState, StoreError> {
        let view = self.view();
        let old = self.get(&key.collection_state_key())?;
        let mut state = CollectionState {
            items: 0,
            octets: 0,
            ..old.unwrap_or(CollectionState::new(key.account))
        };
        let folders = self.find_valid_folders(key)?;

        for item in items(&view, key, TOP) {
            let item = item?;
            state.last_id = state.last_id.max(item.id);
            state.modseq = state.modseq.max(item.modseq);
        }

        let mut children: BTreeMap<Uid, u32> = BTreeMap::new();
        for item in items(&view, key, TOP) {
            let mut item = item?;
            if let Some(blob) = item.content.blob()
                && self
                    .add_blob_reference(key.tenant, blob.id, Some(blob.octets))?
                    .is_none()
            {
                (self.lost)(format!("item {} in {shown}", item.name));
                self.delete(key.item_key(item.id))?;
                continue;
            }
            if !folders.contains(&item.parent) {
                (self.lost)(format!("the folder of item {} in {shown}", item.name));
                item.parent = TOP;
            }
            while self.has(&key.item_name_key(item.parent, &item.name))? {
                item.name = format!("{}-{}", recovered_name(item.id), item.name);
            }
            if let Some(uid) = &item.uid
                && self.has(&key.item_uid_key(uid))?
            {
                item.uid = None;
            }

            state.modseq = ModSeq::new(state.modseq.get().saturating_add(1));
            item.modseq = state.modseq;
            item.children = 0;
            for entry in key.item_index_keys(&item) {
                self.put(&entry, &IndexedItem(item.id))?;
            }
            self.put(&key.item_key(item.id), &item)?;
            *children.entry(item.parent).or_default() += 1;
            state.items += 1;
            state.octets += item.octets();
        }

        for (folder, children) in children {
            self.update(&key.item_key(folder), |item: &mut Item| item.children = children)?;
        }
        Ok(state)
    }

    /// The ids of the folders that items may stay in: the top folder, and all folders that are left. Folders in a cycle are
    /// excluded; a cycle can arise when salvage finds older versions of records.
    fn find_valid_folders(&self, key: MailboxKey) -> Result<BTreeSet<Uid>, StoreError> {
        let mut parents = BTreeMap::new();
        for item in items(&self.view(), key, TOP) {
            let item = item?;
            if item.is_folder {
                parents.insert(item.id, item.parent);
            }
        }
        let is_free_of_cycles = |&id: &Uid| {
            let mut ancestors = std::iter::successors(Some(id), |id| parents.get(id).copied());
            ancestors.nth(parents.len() + 1).is_none()
        };
        Ok(parents
            .keys()
            .copied()
            .filter(is_free_of_cycles)
            .chain([TOP])
            .collect())
    }
}

fn recovered_name(id: impl std::fmt::Display) -> String {
    format!("recovered-{id}")
}

/// Makes the record of a collection of which only one item is known. The item decides the kind of the collection.
fn build_recovered_collection(owner: AccountId, id: MailboxId, item: &Item) -> CollectionRow {
    let (kind, components): (_, &[&str]) = match item.outline {
        Some(_) => (CollectionKind::Calendar, &["VEVENT", "VTODO", "VJOURNAL"]),
        None if item.uid.is_some() => (CollectionKind::Contacts, &[]),
        None => (CollectionKind::Files, &[]),
    };
    CollectionRow {
        owner,
        kind,
        name: recovered_name(id),
        components: components.iter().map(ToString::to_string).collect(),
        properties: BTreeMap::new(),
        shares: BTreeMap::new(),
        link: None,
    }
}
