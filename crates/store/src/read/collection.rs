//! Reads of collections (calendars, address books and file folders) and their items. These functions check no access rights.

use message::{
    id::{AccountId, TenantId},
    time::Timestamp,
};

use super::{ReadError, record, undamaged};
use crate::{
    command::{MAX_SWEEP, SweepRows},
    engine::StoreError,
    key::{
        Key,
        collection::{self as keys, ITEM_CHANGES, ITEM_NAMES, ITEMS, REMOVED_ITEMS},
        mailbox::MailboxKey,
    },
    record::{
        collection::{CollectionList, CollectionRow, CollectionState, IndexedItem, Item, RemovedItem},
        mailbox::{ModSeq, Uid},
    },
    view::View,
};

/// Reads the ids of the collections (calendars, address books and file folders) that an account owns or has access to.
pub fn list(view: &View, tenant: TenantId, account: AccountId) -> Result<CollectionList, ReadError> {
    Ok(record(view, &keys::collection_list_key(tenant, account))?.unwrap_or_default())
}

/// Reads a collection (such as a calendar) with its counters; `None` unless the collection belongs to the account that `key`
/// names.
pub fn collection(
    view: &View,
    key: MailboxKey,
) -> Result<Option<(CollectionRow, CollectionState)>, ReadError> {
    let row: Option<CollectionRow> = record(view, &key.collection_key())?;
    let row = row.filter(|row| row.owner == key.account);
    Ok(row.zip(record(view, &key.collection_state_key())?))
}

/// Reads the item (such as an event, contact or file) with this id in a collection.
pub fn item(view: &View, key: MailboxKey, id: Uid) -> Result<Option<Item>, ReadError> {
    record(view, &key.item_key(id))
}

/// Looks up an item (such as an event, contact or file) by its parent folder and name.
pub fn by_name(view: &View, key: MailboxKey, parent: Uid, name: &str) -> Result<Option<Item>, ReadError> {
    read_indexed_item(view, key, &key.item_name_key(parent, name))
}

/// Looks up an item by its iCalendar or vCard UID.
pub fn by_uid(view: &View, key: MailboxKey, uid: &str) -> Result<Option<Item>, ReadError> {
    read_indexed_item(view, key, &key.item_uid_key(uid))
}

fn read_indexed_item(view: &View, key: MailboxKey, entry: &Key) -> Result<Option<Item>, ReadError> {
    match record(view, entry)? {
        Some(IndexedItem(id)) => item(view, key, id),
        None => Ok(None),
    }
}

/// Iterates over a collection's items whose ids are above `after`, in the order of their ids.
pub fn items(view: &View, key: MailboxKey, after: Uid) -> impl Iterator<Item = Result<Item, StoreError>> {
    let range = key.range_in(&ITEMS).after(Some(&key.item_key(after).bytes));
    ITEMS.records(view, range).map(|row| Ok(row?.1))
}

/// Iterates over the items in a folder whose names sort after `after`, in the order of their names.
pub fn children<'v>(
    view: &'v View,
    key: MailboxKey,
    parent: Uid,
    after: Option<&str>,
) -> impl Iterator<Item = Result<Item, StoreError>> + use<'v> {
    let after = after.map(|name| key.item_name_key(parent, name).bytes);
    let range = key.item_name_key(parent, "").into_range().after(after.as_deref());
    let entries = ITEM_NAMES.records(view, range);
    entries.filter_map(move |row| follow_index_entry(view, key, row.map(|(_, entry)| entry)))
}

/// Iterates over a collection's items (such as events or contacts) that were added or changed after a MODSEQ, in the order of
/// their MODSEQs.
pub fn changed(
    view: &View,
    key: MailboxKey,
    after: ModSeq,
) -> impl Iterator<Item = Result<Item, StoreError>> {
    let range = key
        .range_in(&ITEM_CHANGES)
        .after(Some(&key.item_change_key(after).bytes));
    let entries = ITEM_CHANGES.records(view, range);
    entries.filter_map(move |row| follow_index_entry(view, key, row.map(|(_, entry)| entry)))
}

fn follow_index_entry(
    view: &View,
    key: MailboxKey,
    entry: Result<IndexedItem, StoreError>,
) -> Option<Result<Item, StoreError>> {
    let item = entry.and_then(|IndexedItem(id)| undamaged(view, &key.item_key(id)));
    item.transpose()
}

/// Iterates over the records of a collection's items (such as events or contacts) that were removed after a MODSEQ, in order. Old
/// records expire, so removals up to the MODSEQ `CollectionState::floor` are missing.
pub fn removed(
    view: &View,
    key: MailboxKey,
    after: ModSeq,
) -> impl Iterator<Item = Result<RemovedItem, StoreError>> {
    let range = key
        .range_in(&REMOVED_ITEMS)
        .after(Some(&key.removed_item_key(after).bytes));
    REMOVED_ITEMS.records(view, range).map(|row| Ok(row?.1))
}

/// Finds the expired records of removed items, so that the caller can delete them. Returns those from before `time` for one of
/// the account's collections (such as a calendar) that has any.
pub fn removed_before(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    time: Timestamp,
) -> Result<Option<SweepRows>, StoreError> {
    let list: CollectionList =
        undamaged(view, &keys::collection_list_key(tenant, account))?.unwrap_or_default();
    for id in list.own {
        let collection = MailboxKey::new(tenant, account, id);
        let old = removed(view, collection, ModSeq::default()).take(MAX_SWEEP);
        let old = old.take_while(|row| row.as_ref().map_or(true, |row| row.at < time));
        let modseqs: Vec<_> = old
            .map(|row| row.map(|item| item.modseq))
            .collect::<Result<_, _>>()?;
        if !modseqs.is_empty() {
            return Ok(Some(SweepRows::RemovedItems { collection, modseqs }));
        }
    }
    Ok(None)
}
