//! Keys of collections (calendars, address books and file folders) and their items. A collection has the same type of id as a
//! mailbox, but has tables of its own, so that no code that reads mail can find a collection.

use message::{
    EmailAddress,
    id::{AccountId, MailboxId, TenantId},
};

use super::{Key, Partition, Table, TableId, mailbox::MailboxKey, tables};
use crate::record::{
    collection::{
        Bookable, CollectionList, CollectionRow, CollectionState, CollectionTombstone, Correspondents,
        Device, FileLocks, IndexedItem, Item, PushKey, PushSubscriptions, RemovedItem,
    },
    mailbox::{ModSeq, Uid},
};

tables! {
    /// The collections (calendars, address books and file folders) that each account owns or has access to.
    COLLECTION_LISTS: Table<AccountId, CollectionList> = (Mailbox, b'H');
    /// The name, properties and sharing of each collection (calendar, address book or file folder).
    COLLECTIONS: Table<MailboxId, CollectionRow> = (Mailbox, b'C');
    /// The counters of each collection (calendar, address book or file folder), such as its MODSEQ and its number of items.
    COLLECTION_STATES: Table<MailboxId, CollectionState> = (Mailbox, b'K');
    /// Tombstones of deleted collections (calendars, address books and file folders) whose items are not removed yet.
    COLLECTION_TOMBSTONES: Table<MailboxId, CollectionTombstone> = (Mailbox, b'Z');
    /// The items (events, tasks, contacts, notes and files) of all collections, by collection and item id.
    ITEMS: Table<(MailboxId, Uid), Item> = (Summary, b'i');
    /// The index of a collection's items (such as events, contacts or files) by parent folder and name.
    ITEM_NAMES: Table<(MailboxId, Uid, String), IndexedItem> = (Summary, b'n');
    /// The index of items by their iCalendar or vCard UID.
    ITEM_UIDS: Table<(MailboxId, String), IndexedItem> = (Summary, b'u');
    /// The index of a collection's items (such as events, contacts or files) by the MODSEQ of their last change.
    ITEM_CHANGES: Table<(MailboxId, ModSeq), IndexedItem> = (Summary, b'c');
    /// Records of removed items (such as events, contacts or files), by collection and the MODSEQ of the removal.
    REMOVED_ITEMS: Table<(MailboxId, ModSeq), RemovedItem> = (Summary, b'r');
    /// WebDAV locks, by the id of their collection.
    LOCKS: Table<String, FileLocks> = (Mailbox, b'L');
    /// ActiveSync devices, by the id of their account, `/` and a keyed hash of the device id. Older records have the device id
    /// itself.
    DEVICES: Table<String, Device> = (Mailbox, b'V');
    /// The rooms and other resources that can be booked for meetings, by the id of their account.
    RESOURCES: Table<String, Bookable> = (Mailbox, b'B');
    /// WebDAV Push subscriptions, by the id of their collection.
    PUSH_SUBSCRIPTIONS: Table<String, PushSubscriptions> = (Mailbox, b'P');
    /// The VAPID key with which a tenant's Web Push messages are signed, under the name `vapid`.
    PUSH_KEYS: Table<String, PushKey> = (Mailbox, b'Q');
    /// Hashes of the addresses that each account has written to. A record is named by the id of the account, `/`, and the two
    /// hexadecimal digits that select which of the account's hashes it holds.
    CORRESPONDENTS: Table<String, Correspondents> = (Mailbox, b'W');
}

/// The tables that hold the items of collections (events, contacts, files), their indexes, and the records of removed items.
pub(crate) fn item_tables() -> [TableId; 5] {
    [*ITEMS, *ITEM_NAMES, *ITEM_UIDS, *ITEM_CHANGES, *REMOVED_ITEMS]
}

pub(crate) fn collection_list_key(tenant: TenantId, account: AccountId) -> Key {
    COLLECTION_LISTS.key(tenant, Partition::of_account(account), &[account.as_bytes()])
}

/// Returns the key of a deleted collection's tombstone. The tombstones of a tenant share a prefix, so that one scan finds them.
pub(crate) fn tombstone(tenant: TenantId, collection: MailboxId) -> Key {
    COLLECTION_TOMBSTONES.key(tenant, Partition::OF_TENANT, &[collection.as_bytes()])
}

/// Returns the key of one of the 256 records that hold the hashes of the addresses that an account has written to.
pub(crate) fn correspondents_key(tenant: TenantId, account: AccountId, number: u8) -> Key {
    CORRESPONDENTS.named(tenant, &format!("{account}/{number:02x}"))
}

/// Returns the key of the record in which a correspondent's address belongs, and the digest of the address.
pub(crate) fn correspondent_key_and_digest(
    tenant: TenantId,
    account: AccountId,
    address: &EmailAddress,
) -> (Key, [u8; 8]) {
    let [number, a, b, c, d, e, f, g, h, ..] = *blake3::hash(address.lookup_key().as_bytes()).as_bytes();
    (
        correspondents_key(tenant, account, number),
        [a, b, c, d, e, f, g, h],
    )
}

impl MailboxKey {
    pub(crate) fn collection_key(&self) -> Key {
        self.build_key_in(&COLLECTIONS, [&[], &[]])
    }

    pub(crate) fn collection_state_key(&self) -> Key {
        self.build_key_in(&COLLECTION_STATES, [&[], &[]])
    }

    pub(crate) fn item_key(&self, id: Uid) -> Key {
        self.build_key_in(&ITEMS, [&id.get().to_be_bytes(), &[]])
    }

    pub(crate) fn item_name_key(&self, parent: Uid, name: &str) -> Key {
        self.build_key_in(&ITEM_NAMES, [&parent.get().to_be_bytes(), name.as_bytes()])
    }

    pub(crate) fn item_uid_key(&self, uid: &str) -> Key {
        self.build_key_in(&ITEM_UIDS, [uid.as_bytes(), &[]])
    }

    pub(crate) fn item_change_key(&self, modseq: ModSeq) -> Key {
        self.build_key_in(&ITEM_CHANGES, [&modseq.get().to_be_bytes(), &[]])
    }

    pub(crate) fn removed_item_key(&self, modseq: ModSeq) -> Key {
        self.build_key_in(&REMOVED_ITEMS, [&modseq.get().to_be_bytes(), &[]])
    }

    /// Returns the keys of the index entries that point to an item: by name, by MODSEQ, and by UID if the item has one.
    pub(crate) fn item_index_keys(&self, item: &Item) -> impl Iterator<Item = Key> + use<> {
        let always = [
            self.item_name_key(item.parent, &item.name),
            self.item_change_key(item.modseq),
        ];
        always
            .into_iter()
            .chain(item.uid.as_ref().map(|uid| self.item_uid_key(uid)))
    }
}
