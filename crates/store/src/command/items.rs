//! Commands on the items of a collection: the events, tasks, contacts, notes and files in calendars, address books and folders.
//!
//! Each command names the version of the item that the caller has read, and is rejected as [`Stale`](Rejected::Stale) if the
//! item has changed since. So every precondition that the caller has checked still holds when the command is applied.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::references::{add_blob, add_reference, release_blob};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        blob::blob as blob_key,
        mailbox::{MailboxKey, account_state, tenant_state},
    },
    pending_blob::PendingBlob,
    record::{
        collection::{
            CollectionState, IndexedItem, Item, ItemContent, MAX_DEPTH, MAX_INLINE_OCTETS, MAX_ITEMS,
            MAX_NAME_OCTETS, Properties, RemovedItem, TOP, octets_of_properties,
        },
        mailbox::{ModSeq, Uid},
        outcome::WrittenItem,
        state::{AccountState, TenantState},
    },
};

/// Maximum size in bytes of the properties of an item.
const MAX_PROPERTY_OCTETS: usize = 16 << 10;

const CHANGED_CONCURRENTLY: Rejected = Rejected::Stale("the item was changed at the same time");

/// The id and MODSEQ of an item when the caller read it, to detect concurrent changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemVersion {
    id: Uid,
    modseq: ModSeq,
}

impl From<&Item> for ItemVersion {
    fn from(item: &Item) -> Self {
        Self {
            id: item.id,
            modseq: item.modseq,
        }
    }
}

/// Adds or replaces an item (an event, task, contact, note or file) in a collection. The outcome is [`Outcome::ItemWritten`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PutItem {
    /// The collection that gets the item.
    pub collection: MailboxKey,
    /// The version of the existing item (such as an event) that is replaced, as the caller has read it; `None` to add a new item.
    pub replaced: Option<ItemVersion>,
    /// The item to store. The command sets its `id`, `children`, `created`, `modified`, `lowest_end` and `modseq`.
    pub item: Item,
    /// The newly uploaded data of the item, such as a file; `None` if the content is stored inside the item's record, or shares
    /// the data of another item.
    pub upload: Option<Arc<PendingBlob>>,
}

impl PutItem {
    pub(super) fn octets(&self) -> usize {
        let content = match (&self.item.content, &self.upload) {
            (ItemContent::Inline(octets), _) => octets.len(),
            (ItemContent::Blob(_), upload) => upload.as_ref().map_or(0, |blob| blob.sealed.last_chunk.len()),
        };
        content + octets_of_properties(&self.item.properties)
    }

    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let mut open = OpenCollection::new(&self.collection, tx)?;
        let mut item = self.item.clone();
        item.lowest_end = item.outline.as_ref().map_or(i64::MAX, |outline| outline.end);
        self.add_blob_reference(tx)?;

        match self.replaced {
            Some(version) => {
                let old = open.take_out_item(version, tx)?;
                if (old.parent, &old.name, old.is_folder) != (item.parent, &item.name, item.is_folder) {
                    return Err(Rejected::NotPermitted("only content and properties can change"));
                }

                item.id = old.id;
                item.children = old.children;
                item.created = old.created;
                item.modified = if old.etag == item.etag {
                    old.modified
                } else {
                    tx.at
                };
                item.lowest_end = item.lowest_end.min(old.lowest_end);
                open.release_content(&old, tx)?;
            }
            None => {
                item.id = open.next_id()?;
                item.children = 0;
                item.created = tx.at;
                item.modified = tx.at;
            }
        }

        let written = open.insert(item, self.replaced.is_none(), tx)?;
        open.save(tx)?;
        Ok(written)
    }

    /// Adds the item's reference to the blob that holds its content. If the content is stored inside the item's record instead,
    /// only checks its size.
    fn add_blob_reference(&self, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        let tenant = self.collection.tenant;
        match (&self.item.content, &self.upload) {
            (ItemContent::Inline(octets), _) => check_limit("content", octets.len(), MAX_INLINE_OCTETS),
            (ItemContent::Blob(blob), Some(upload)) => {
                add_blob(tenant, blob, upload.sealed.last_chunk.clone(), tx)
            }
            (ItemContent::Blob(blob), None) if tx.exists(&blob_key(tenant, blob.id))? => {
                add_reference(tenant, blob.id, tx)
            }
            (ItemContent::Blob(_), None) => Err(CHANGED_CONCURRENTLY),
        }
    }
}

/// Removes an item, such as an event, a contact or a file, from its collection. If the item is a folder, it must be empty.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoveItem {
    /// The collection that has the item.
    pub collection: MailboxKey,
    /// The item to remove, in the version that the caller has read.
    pub item: ItemVersion,
}

impl RemoveItem {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let mut open = OpenCollection::new(&self.collection, tx)?;
        let item = open.take_out_item(self.item, tx)?;
        if item.children > 0 {
            return Err(CHANGED_CONCURRENTLY);
        }

        open.record_item_removal(&item, tx)?;
        open.release_content(&item, tx)?;
        open.save(tx)?;
        Ok(Outcome::Done)
    }
}

/// Renames an item, such as a file or an event, or moves it to another folder or collection. The new name must be unused. In
/// another collection the item gets a new id, and a folder can move there only if it is empty. The outcome is
/// [`Outcome::ItemWritten`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MoveItem {
    /// The collection that has the item now.
    pub from: MailboxKey,
    /// The item to move, in the version that the caller has read.
    pub item: ItemVersion,
    /// The destination collection, in the same tenant. It may be the same as `from`.
    pub to: MailboxKey,
    /// The id of the destination folder, or [`TOP`] for the top level of the collection.
    pub parent: Uid,
    /// The item's name in the destination folder.
    pub name: String,
}

impl MoveItem {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if self.from.tenant != self.to.tenant {
            return Err(Rejected::NoSuchCollection);
        }

        let mut open = OpenCollection::new(&self.from, tx)?;
        let mut item = open.take_out_item(self.item, tx)?;
        open.record_item_removal(&item, tx)?;

        if self.to != self.from {
            if item.children > 0 {
                return Err(CHANGED_CONCURRENTLY);
            }
            open.save(tx)?;
            open = OpenCollection::new(&self.to, tx)?;
            item.id = open.next_id()?;
        }

        // Walk up from the destination folder. The item's record is deleted at this point, so moving a folder into its own
        // subtree fails with a missing ancestor.
        let mut ancestor = self.parent;
        for depth in 1.. {
            if ancestor == TOP {
                break;
            }
            check_limit("depth of folders", depth, MAX_DEPTH)?;
            ancestor = tx
                .get::<Item>(&self.to.item_key(ancestor), CHANGED_CONCURRENTLY)?
                .parent;
        }

        item.parent = self.parent;
        item.name = self.name.clone();
        let written = open.insert(item, true, tx)?;
        // An account that is over its quota can still move items between its own collections.
        open.checks_quota = self.from.account != self.to.account;
        open.save(tx)?;
        Ok(written)
    }
}

/// The counters of a collection (such as a calendar), loaded into memory while a command changes the collection's items.
pub(super) struct OpenCollection {
    key: MailboxKey,
    pub(super) state: CollectionState,
    octets_before: u64,
    /// Whether growth of the collection is checked against the quotas of account and tenant.
    checks_quota: bool,
}

impl OpenCollection {
    pub(super) fn new(key: &MailboxKey, tx: &Transaction<'_>) -> Result<Self, Rejected> {
        let state: Option<CollectionState> = tx.find(&key.collection_state_key())?;
        let state = state.filter(|state| state.owner == key.account);
        let state = state.ok_or(Rejected::NoSuchCollection)?;
        Ok(Self {
            key: *key,
            state,
            octets_before: state.octets,
            checks_quota: true,
        })
    }

    pub(super) fn next_modseq(&mut self) -> Result<ModSeq, Rejected> {
        let next = self.state.modseq.next();
        self.state.modseq = next.ok_or_else(|| Rejected::broken("no MODSEQ is left"))?;
        Ok(self.state.modseq)
    }

    fn next_id(&mut self) -> Result<Uid, Rejected> {
        let next = self.state.last_id.next();
        self.state.last_id = next.ok_or(Rejected::NotPermitted("no id is left in the collection"))?;
        Ok(self.state.last_id)
    }

    /// Stores an item in the collection, and gives the item the collection's next modification sequence number (MODSEQ).
    fn insert(
        &mut self,
        mut item: Item,
        is_new: bool,
        tx: &mut Transaction<'_>,
    ) -> Result<Outcome, Rejected> {
        for text in [&item.name, &item.media_type].into_iter().chain(&item.uid) {
            check_limit("name, UID or media type", text.len(), MAX_NAME_OCTETS)?;
        }
        check_properties(&item.properties, MAX_PROPERTY_OCTETS)?;

        self.state.items = self.state.items.saturating_add(1);
        self.state.octets = self.state.octets.saturating_add(item.octets());
        check_limit("items", self.state.items as usize, MAX_ITEMS)?;
        item.modseq = self.next_modseq()?;

        for entry in self.key.item_index_keys(&item) {
            if tx.exists(&entry)? {
                return Err(Rejected::Stale("another item has the name or the UID"));
            }
            tx.put(entry, &IndexedItem(item.id))?;
        }
        self.adjust_child_count(item.parent, 1, tx)?;
        tx.put(self.key.item_key(item.id), &item)?;

        Ok(Outcome::ItemWritten(WrittenItem {
            id: item.id,
            etag: item.etag,
            schedule_tag: item.schedule_tag,
            modseq: item.modseq,
            is_new,
        }))
    }

    /// Deletes the record and the index entries of an item, and returns the item. The reference to the item's blob is not
    /// released.
    fn take_out_item(&mut self, version: ItemVersion, tx: &mut Transaction<'_>) -> Result<Item, Rejected> {
        let item: Item = tx.get(&self.key.item_key(version.id), CHANGED_CONCURRENTLY)?;
        if item.modseq != version.modseq {
            return Err(CHANGED_CONCURRENTLY);
        }

        for entry in self.key.item_index_keys(&item) {
            tx.delete(entry);
        }
        tx.delete(self.key.item_key(item.id));
        self.adjust_child_count(item.parent, -1, tx)?;
        self.state.items = self.state.items.saturating_sub(1);
        self.state.octets = self.state.octets.saturating_sub(item.octets());
        Ok(item)
    }

    fn adjust_child_count(&self, parent: Uid, more: i32, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        if parent == TOP {
            return Ok(());
        }
        let folder: Option<Item> = tx.find(&self.key.item_key(parent))?;
        let mut folder = folder.filter(|item| item.is_folder).ok_or(CHANGED_CONCURRENTLY)?;
        folder.children = folder.children.saturating_add_signed(more);
        tx.put(self.key.item_key(parent), &folder)
    }

    fn record_item_removal(&mut self, item: &Item, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        let removed = RemovedItem {
            id: item.id,
            parent: item.parent,
            name: item.name.clone(),
            modseq: self.next_modseq()?,
            at: tx.at,
            uid: item.uid.clone(),
        };
        tx.put(self.key.removed_item_key(removed.modseq), &removed)
    }

    fn release_content(&self, item: &Item, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        match item.content.blob() {
            Some(blob) => release_blob(self.key.tenant, blob.id, tx),
            None => Ok(()),
        }
    }

    /// Writes the collection's counters, and adds the change of its size to the usage of account and tenant.
    pub(super) fn save(&self, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
        let key = &self.key;
        let before = self.octets_before;
        let after = self.state.octets;

        tx.put(key.collection_state_key(), &self.state)?;
        tx.notify(Change::Collection(*key));
        if before == after {
            return Ok(());
        }

        let account_key = account_state(key.tenant, key.account);
        let tenant_key = tenant_state(key.tenant);
        let mut account: AccountState = tx.get(&account_key, Rejected::NoSuchAccount)?;
        let mut tenant: TenantState = tx.get(&tenant_key, Rejected::NoSuchTenant)?;

        for (usage, limits, whose) in [
            (&mut account.usage, account.limits, Noun::Account),
            (&mut tenant.usage, tenant.limits, Noun::Tenant),
        ] {
            usage.octets = usage.octets.saturating_add(after).saturating_sub(before);
            if self.checks_quota && after > before && limits.octets.is_some_and(|most| usage.octets > most) {
                return Err(Rejected::OverQuota { whose });
            }
        }

        tx.put(account_key, &account)?;
        tx.put(tenant_key, &tenant)
    }
}

pub(super) fn check_properties(properties: &Properties, limit: usize) -> Result<(), Rejected> {
    check_limit("octets of properties", octets_of_properties(properties), limit)
}
