//! Compares collections with the model, through each of their indexes.

use std::collections::BTreeSet;

use message::mailbox::{ModSeq, Uid};
use store::{
    key::{
        collection::{COLLECTION_TOMBSTONES, COLLECTIONS, ITEMS, REMOVED_ITEMS},
        mailbox::MailboxKey,
    },
    read::collection as read,
    record::collection::{CollectionState, CollectionTombstone, Item, TOP},
    view::View,
};

use super::tables::{compare_table, records};
use crate::{
    model::{Collection, Model},
    run::Row,
};

pub(super) fn compare_collections(view: &View, rows: &[Row], model: &Model) {
    let mut collections = model.collections();
    assert_eq!(records(rows, &COLLECTIONS).len(), collections.len());
    for (key, collection) in &collections {
        compare_collection(view, *key, collection);
    }

    for (&(tenant, user), account) in &model.accounts {
        let list = read::list(view, tenant, user).unwrap();
        assert_eq!(list.own, account.collections.keys().copied().collect());
        for (key, collection) in &collections {
            let is_listed = list.shared.contains(&(key.account, key.mailbox));
            assert_eq!(is_listed, collection.row.shares.contains_key(&user));
        }
    }

    let mut tombstones = Vec::new();
    for (key, deleted) in &model.deleted_collections {
        tombstones.push((
            (key.tenant, key.mailbox),
            CollectionTombstone { owner: key.account },
        ));
        collections.insert(*key, deleted);
    }
    compare_table(rows, &COLLECTION_TOMBSTONES, tombstones);

    let mut items = BTreeSet::new();
    let mut removed = Vec::new();
    for (key, collection) in collections {
        items.extend(collection.items.keys().map(|id| (key.tenant, (key.mailbox, *id))));
        for (modseq, item) in collection.removed.clone() {
            removed.push(((key.tenant, (key.mailbox, modseq)), item));
        }
    }
    assert_eq!(BTreeSet::from_iter(records(rows, &ITEMS).into_keys()), items);
    compare_table(rows, &REMOVED_ITEMS, removed);
}

fn compare_collection(view: &View, key: MailboxKey, collection: &Collection) {
    let state = CollectionState {
        owner: key.account,
        last_id: Uid::new(collection.last_id),
        modseq: ModSeq::new(collection.modseq),
        floor: ModSeq::new(collection.floor),
        items: collection.items.len() as u32,
        octets: collection.bytes(),
    };
    assert_eq!(
        read::collection(view, key).unwrap(),
        Some((collection.row.clone(), state))
    );

    let mut items: Vec<Item> = collection.items.values().cloned().collect();
    for item in &mut items {
        item.children = collection.children(item.id);
        assert_eq!(
            read::by_name(view, key, item.parent, &item.name)
                .unwrap()
                .unwrap(),
            *item
        );
        if let Some(uid) = &item.uid {
            assert_eq!(read::by_uid(view, key, uid).unwrap().unwrap(), *item);
        }
    }
    assert_eq!(
        Vec::from_iter(read::items(view, key, TOP).map(Result::unwrap)),
        items
    );

    items.sort_by_key(|item| item.modseq);
    for since in [0, collection.modseq / 2].map(ModSeq::new) {
        items.retain(|item| item.modseq > since);
        assert_eq!(
            Vec::from_iter(read::changed(view, key, since).map(Result::unwrap)),
            items
        );
    }
}
