//! Checks collections (calendars, address books and file trees) and their items.

use message::id::{MailboxId, TenantId};

use super::{StopReason, StoreCheck};
use crate::{
    key::{
        Key, KeyPart, Table,
        collection::{
            self as keys, COLLECTION_LISTS, COLLECTION_STATES, COLLECTIONS, ITEM_CHANGES, ITEM_NAMES,
            ITEM_UIDS, ITEMS, REMOVED_ITEMS,
        },
        mailbox::{ACCOUNT_STATES, MailboxKey, account_state},
    },
    read::undamaged,
    record::{
        collection::{CollectionState, IndexedItem, Item, TOP},
        mailbox::Uid,
        state::Usage,
    },
};

const LISTS_LABEL: &str = "lists of collections";
const STATES_LABEL: &str = "counters of collections";
const INDEXES_LABEL: &str = "indexes of items";
const CHILDREN_LABEL: &str = "numbers of items in folders";
const USAGES_LABEL: &str = "usages of collections";

impl StoreCheck<'_> {
    pub(super) fn check_collections(&mut self) -> Result<(), StopReason> {
        self.check_table(&COLLECTION_LISTS, |check, key, tenant, account, row| {
            let own = row.own.into_iter().map(|id| (account, id));
            for (owner, id) in own.chain(row.shared) {
                // Two inconsistencies are normal and are not reported: a deleted collection may still be listed by an account
                // that it was shared with, and a deleted account may still be listed among a collection's shares.
                let collection = MailboxKey::new(tenant, owner, id).collection_key();
                if owner == account || check.view.has(&collection)? {
                    check.add_to_checksum(LISTS_LABEL, &collection, &account, -1);
                }
            }
            check.require_owner(key, &ACCOUNT_STATES)
        })?;
        self.check_table(&COLLECTIONS, |check, key, tenant, id, row| {
            check.add_to_checksum(LISTS_LABEL, key, &row.owner, 1);
            for grantee in row.shares.into_keys() {
                if check.view.has(&account_state(tenant, grantee))? {
                    check.add_to_checksum(LISTS_LABEL, key, &grantee, 1);
                }
            }
            let state = MailboxKey::new(tenant, row.owner, id).collection_state_key();
            check.add_to_checksum(STATES_LABEL, &state, &row.owner, 1);
            Ok(())
        })?;
        self.check_table(&COLLECTION_STATES, |check, key, tenant, _, row| {
            check.add_to_checksum(STATES_LABEL, key, &row.owner, -1);
            let octets = row.octets;
            let messages = row.items.into();
            check.add_usage(USAGES_LABEL, key, Usage { octets, messages }, -1);
            let account = account_state(tenant, row.owner);
            let usage = Usage { octets, messages: 0 };
            check.add_usage("usages of accounts", &account, usage, 1);
            Ok(())
        })?;
        self.check_table(&ITEMS, Self::check_item)?;
        self.check_item_index(&ITEM_NAMES)?;
        self.check_item_index(&ITEM_UIDS)?;
        self.check_item_index(&ITEM_CHANGES)?;
        self.check_table(&REMOVED_ITEMS, |check, key, _, (_, modseq), row| {
            if let Some(state) = check.collection_of(key)? {
                let is_behind = row.modseq == modseq && modseq <= state.modseq;
                check.report_unless(key, is_behind, "MODSEQ is ahead of the collection's");
            }
            Ok(())
        })
    }

    fn check_item(
        &mut self,
        key: &Key,
        tenant: TenantId,
        (collection, id): (MailboxId, Uid),
        item: Item,
    ) -> Result<(), StopReason> {
        if let Some(blob) = item.content.blob() {
            self.count_reference(tenant, blob.id);
        }
        let Some(state) = self.collection_of(key)? else {
            return Ok(());
        };
        let keys = MailboxKey::new(tenant, state.owner, collection);
        let is_behind = item.id == id && id <= state.last_id && item.modseq <= state.modseq;
        self.report_unless(key, is_behind, "id or MODSEQ is ahead of the collection's");
        let is_same = item.content.size_and_etag() == (item.size, item.etag);
        self.report_unless(key, is_same, "the content has another size or ETag");
        for entry in keys.item_index_keys(&item) {
            self.add_to_checksum(INDEXES_LABEL, &entry, &id, 1);
        }
        self.subtract_stored(CHILDREN_LABEL, key, item.children);
        self.count_in_checksum(
            CHILDREN_LABEL,
            &keys.item_key(item.parent),
            (item.parent != TOP).into(),
        );
        let usage = Usage::of_message(item.octets());
        self.add_usage(USAGES_LABEL, &keys.collection_state_key(), usage, 1);
        Ok(())
    }

    fn check_item_index<I: KeyPart>(&mut self, table: &Table<I, IndexedItem>) -> Result<(), StopReason> {
        self.check_table(table, |check, key, _, _, IndexedItem(id)| {
            if check.collection_of(key)?.is_some() {
                check.add_to_checksum(INDEXES_LABEL, key, &id, -1);
            }
            Ok(())
        })
    }

    /// Reads the counters of the collection that a record belongs to. Returns `None` if the collection was deleted, in which
    /// case any of its records may be gone.
    fn collection_of(&mut self, key: &Key) -> Result<Option<CollectionState>, StopReason> {
        let state_key = COLLECTION_STATES.related_key(key);
        let state = undamaged(self.view, &state_key)?;
        if let (None, Some((tenant, id))) = (state, COLLECTION_STATES.parse(&state_key.bytes)) {
            let is_deleted = self.view.has(&keys::tombstone(tenant, id))?;
            self.report_unless(key, is_deleted, "the collection does not exist");
        }
        Ok(state)
    }
}
