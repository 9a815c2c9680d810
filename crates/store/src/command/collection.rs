//! Commands that create, change, share and delete collections: calendars, task lists, address books, notes and file folders.

use message::{
    id::{AccountId, MailboxId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{
    items::{OpenCollection, check_properties},
    references::release_blob,
    require_account,
};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        Key,
        collection::{self as keys, ITEMS, item_tables},
        mailbox::{MailboxKey, account_state},
    },
    record::{
        collection::{
            AccessLevel, CollectionKind, CollectionList, CollectionRow, CollectionState, CollectionTombstone,
            Item, MAX_COLLECTIONS, MAX_NAME_OCTETS, Properties, RemovedItem, Share,
        },
        mailbox::ModSeq,
        properties::{MAX_GRANTEES, MAX_SHARED},
    },
};

/// Maximum size in bytes of the properties of a collection.
const MAX_PROPERTY_OCTETS: usize = 64 << 10;
/// Maximum size in bytes of the properties that an account sets for itself on a collection that is shared with it.
const MAX_SHARE_PROPERTY_OCTETS: usize = 2 << 10;
/// How many kinds of components a collection may accept.
const MAX_COMPONENTS: usize = 8;

/// Creates a collection: a calendar, task list, address book, set of notes or file folder.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateCollection {
    /// The tenant and account that will own the new collection, and an unused id for the collection.
    pub collection: MailboxKey,
    /// The kind of items that the collection holds.
    pub kind: CollectionKind,
    /// The collection's name in URLs, which must be unused; see [`CollectionKind::shares_names_with`].
    pub name: String,
    /// The iCalendar components that the collection accepts, such as `VEVENT`.
    pub components: Vec<String>,
    /// The collection's initial properties, such as display name and colour.
    pub properties: Properties,
}

impl CreateCollection {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = &self.collection;
        let tenant = key.tenant;
        let owner = key.account;

        require_account(tenant, owner, tx)?;
        check_limit("name", self.name.len(), MAX_NAME_OCTETS)?;
        check_limit("components", self.components.len(), MAX_COMPONENTS)?;
        check_properties(&self.properties, MAX_PROPERTY_OCTETS)?;

        let mut list: CollectionList = tx
            .find(&keys::collection_list_key(tenant, owner))?
            .unwrap_or_default();
        for &id in &list.own {
            let other = tx.find_undamaged(&MailboxKey::new(tenant, owner, id).collection_key())?;
            let has_name =
                |row: CollectionRow| row.name == self.name && row.kind.shares_names_with(self.kind);
            if id == key.mailbox || other.is_some_and(has_name) {
                return Err(Rejected::Exists(Noun::Collection));
            }
        }

        list.own.insert(key.mailbox);
        check_limit("collections", list.own.len(), MAX_COLLECTIONS)?;

        let row = CollectionRow {
            owner,
            kind: self.kind,
            name: self.name.clone(),
            components: self.components.clone(),
            properties: self.properties.clone(),
            shares: Default::default(),
            link: None,
        };
        tx.put(keys::collection_list_key(tenant, owner), &list)?;
        tx.put(key.collection_key(), &row)?;
        tx.put(key.collection_state_key(), &CollectionState::new(owner))?;

        notify_list_change(key, &row, tx);
        Ok(Outcome::Done)
    }
}

/// Changes or deletes a collection, such as a calendar. A change raises the collection's modification sequence number (MODSEQ).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeCollection {
    /// The collection to change.
    pub collection: MailboxKey,
    /// The change to make, which may also be the deletion.
    pub change: CollectionChange,
}

/// A change of a collection, such as a calendar or an address book.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CollectionChange {
    /// Sets and removes WebDAV properties, such as the colour. If the given account owns the collection, the collection's
    /// properties change; otherwise that account's personal properties for the shared collection change.
    Properties(AccountId, Vec<(String, Option<String>)>),
    /// Gives another account of the tenant access to the collection. `None` revokes the access.
    Share(AccountId, Option<AccessLevel>),
    /// Sets or removes the secret token in the public link through which a collection, such as a calendar, is shared.
    Link(Option<[u8; 16]>),
    /// Deletes the collection. Its items are removed later, by [`Reap`](super::Reap).
    Delete,
}

impl ChangeCollection {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = &self.collection;
        let mut open = OpenCollection::new(key, tx)?;
        let mut row: CollectionRow = tx.get(&key.collection_key(), Rejected::NoSuchCollection)?;
        notify_list_change(key, &row, tx);

        match &self.change {
            CollectionChange::Properties(user, changes) => {
                let (properties, limit) = match row.shares.get_mut(user) {
                    Some(share) => (&mut share.properties, MAX_SHARE_PROPERTY_OCTETS),
                    None if *user == row.owner => (&mut row.properties, MAX_PROPERTY_OCTETS),
                    None => return Err(Rejected::NoSuchCollection),
                };
                change_properties(properties, changes);
                check_properties(properties, limit)?;
            }
            CollectionChange::Share(grantee, access) => set_share(key, &mut row, *grantee, *access, tx)?,
            CollectionChange::Link(secret) => row.link = *secret,
            CollectionChange::Delete => {
                let list_key = keys::collection_list_key(key.tenant, key.account);
                let mut list: CollectionList = tx.find(&list_key)?.unwrap_or_default();
                list.own.remove(&key.mailbox);
                tx.put(list_key, &list)?;
                // Set the collection's size to 0, so that saving its counters subtracts all its items from the quota usage of
                // account and tenant.
                open.state.octets = 0;
                open.save(tx)?;
                delete_collection(key, tx)?;
                return Ok(Outcome::Done);
            }
        }

        tx.put(key.collection_key(), &row)?;
        open.next_modseq()?;
        open.save(tx)?;
        Ok(Outcome::Done)
    }
}

/// Applies changes to a map of properties. A value of `None` removes the property.
pub fn change_properties(properties: &mut Properties, changes: &[(String, Option<String>)]) {
    for (name, value) in changes {
        match value {
            Some(value) => properties.insert(name.clone(), value.clone()),
            None => properties.remove(name),
        };
    }
}

fn set_share(
    key: &MailboxKey,
    row: &mut CollectionRow,
    grantee: AccountId,
    access: Option<AccessLevel>,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let tenant = key.tenant;
    require_account(tenant, grantee, tx)?;
    if grantee == row.owner || access == Some(AccessLevel::Owner) {
        return Err(Rejected::NotPermitted("a collection has one owner"));
    }

    // Use this change of a share to drop stale entries: deleted collections from the list of the account that gets access (the
    // grantee), and deleted accounts from those that the collection is shared with.
    let mut list: CollectionList = tx
        .find(&keys::collection_list_key(tenant, grantee))?
        .unwrap_or_default();
    for (owner, id) in std::mem::take(&mut list.shared) {
        if id != key.mailbox && tx.exists(&MailboxKey::new(tenant, owner, id).collection_state_key())? {
            list.shared.insert((owner, id));
        }
    }
    for (account, share) in std::mem::take(&mut row.shares) {
        if tx.exists(&account_state(tenant, account))? {
            row.shares.insert(account, share);
        }
    }

    let properties = row.shares.remove(&grantee).map(|old| old.properties);
    if let Some(access) = access {
        let properties = properties.unwrap_or_default();
        row.shares.insert(grantee, Share { access, properties });
        list.shared.insert((row.owner, key.mailbox));
    }

    check_limit("accounts with access", row.shares.len(), MAX_GRANTEES)?;
    check_limit(
        "collections shared with one account",
        list.shared.len(),
        MAX_SHARED,
    )?;

    let account = grantee;
    tx.notify(Change::CollectionList { tenant, account });
    tx.put(keys::collection_list_key(tenant, grantee), &list)
}

/// Tells the owner of a collection, and the accounts that it is shared with, that their lists of collections (such as calendars)
/// have changed.
fn notify_list_change(key: &MailboxKey, row: &CollectionRow, tx: &mut Transaction<'_>) {
    let tenant = key.tenant;
    for &account in row.shares.keys().chain([&row.owner]) {
        tx.notify(Change::CollectionList { tenant, account });
    }
}

/// Deletes the records that describe a collection, such as a calendar. Leaves a deletion marker (tombstone), so that garbage
/// collection removes the collection's items later.
fn delete_collection(key: &MailboxKey, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    tx.delete(key.collection_key());
    tx.delete(key.collection_state_key());
    tx.notify(Change::Collection(*key));
    tx.notify(Change::Tombstone(key.tenant));
    let owner = key.account;
    tx.put(
        keys::tombstone(key.tenant, key.mailbox),
        &CollectionTombstone { owner },
    )
}

/// Deletes all collections of an account: its calendars, address books, notes and file folders. The caller must update the
/// tenant's storage usage.
pub(super) fn delete_collections_of_account(
    tenant: TenantId,
    account: AccountId,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let Some(list) = tx.find::<CollectionList>(&keys::collection_list_key(tenant, account))? else {
        return Ok(());
    };

    for id in list.own {
        let key = MailboxKey::new(tenant, account, id);
        if let Some(row) = tx.find_undamaged(&key.collection_key())? {
            notify_list_change(&key, &row, tx);
        }
        delete_collection(&key, tx)?;

        let name = id.to_string();
        for key in [
            keys::LOCKS.named(tenant, &name),
            keys::PUSH_SUBSCRIPTIONS.named(tenant, &name),
        ] {
            if tx.exists(&key)? {
                tx.delete(key);
            }
        }
    }

    tx.delete(keys::collection_list_key(tenant, account));
    tx.notify(Change::CollectionList { tenant, account });
    Ok(())
}

/// Garbage collection for a deleted collection, such as a calendar: deletes the given `records` or, if that list is empty, the
/// collection's deletion marker (tombstone). Returns whether the collection is completely gone.
pub(super) fn remove_records_of_deleted_collection(
    tenant: TenantId,
    id: MailboxId,
    records: &[Key],
    tx: &mut Transaction<'_>,
) -> Result<bool, Rejected> {
    let Some(CollectionTombstone { owner }) = tx.find(&keys::tombstone(tenant, id))? else {
        return Ok(true);
    };

    let key = MailboxKey::new(tenant, owner, id);
    let prefixes = item_tables().map(|table| key.build_key_in(&table, [&[], &[]]));
    for record in records {
        let is_within =
            |prefix: &Key| prefix.space == record.space && record.bytes.starts_with(&prefix.bytes);
        if !prefixes.iter().any(is_within) {
            return Err(Rejected::NotPermitted("the record belongs to something else"));
        }

        if ITEMS.has(record)
            && let Some(item) = tx.find_undamaged::<Item>(record)?
            && let Some(blob) = item.content.blob()
        {
            release_blob(tenant, blob.id, tx)?;
        }
        tx.delete(record.clone());
    }

    if records.is_empty() {
        tx.delete(keys::tombstone(tenant, id));
    }
    Ok(records.is_empty())
}

/// Deletes those of the listed records of removed items that are older than `before`. Such records tell synchronising clients
/// which items have left a collection, such as a calendar. Also raises the collection's `floor`: the MODSEQ up to which clients
/// can no longer be told about removals.
pub(super) fn delete_old_removal_records(
    key: &MailboxKey,
    modseqs: &[ModSeq],
    before: Timestamp,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let mut state = OpenCollection::new(key, tx)?.state;
    for &modseq in modseqs {
        let removed: Option<RemovedItem> = tx.find(&key.removed_item_key(modseq))?;
        if removed.is_some_and(|removed| removed.at < before) {
            tx.delete(key.removed_item_key(modseq));
            state.floor = state.floor.max(modseq);
        }
    }
    tx.put(key.collection_state_key(), &state)
}

/// Tells the sessions of an account, on all nodes, to reload the account's collections (such as calendars) and ActiveSync
/// devices.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WakeAccount {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account whose sessions are notified.
    pub account: AccountId,
}

impl WakeAccount {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        tx.notify(Change::CollectionList {
            tenant: self.tenant,
            account: self.account,
        });
        Ok(Outcome::Done)
    }
}
