//! Commands on a few collections and their items.

use std::sync::Arc;

use message::{
    id::MailboxId,
    mailbox::{ModSeq, Uid},
    time::Timestamp,
};
use store::{
    command::*,
    key::{PREFIX_OCTETS, collection::ITEMS, mailbox::MailboxKey},
    record::collection::{AccessLevel, CollectionKind, Etag, Item, ItemContent, ItemOutline, TOP},
};

use super::{
    Generator, Seed,
    imap::data,
    pick::{nth, pick_account, text, tight_quota},
};
use crate::model::{Collection, Model};

impl Generator {
    pub(super) fn collection(&mut self, seed: Seed, model: &Model) -> Command {
        let [kind, a, b, c, d, e] = seed;
        let collections = model.collections();
        let Some((&key, known)) = nth(collections.iter(), a) else {
            return self.create_collection(seed, model);
        };
        // The collection under the name of any account, which need not own it.
        let ((tenant, account), _) = pick_account(seed, model);
        let key = if a > 230 {
            MailboxKey::new(tenant, account, key.mailbox)
        } else {
            key
        };

        match kind % 32 {
            0..=2 if collections.len() < 4 => self.create_collection(seed, model),
            3..=8 => Command::ChangeCollection(ChangeCollection {
                collection: key,
                change: change(seed, model),
            }),
            9..=11 => Command::RemoveItem(RemoveItem {
                collection: key,
                item: (&pick_item(c, known)).into(),
            }),
            12..=16 => {
                let (&to, target) = nth(collections.iter(), if b < 128 { a } else { b }).unwrap();
                Command::MoveItem(MoveItem {
                    from: key,
                    item: (&pick_item(c, known)).into(),
                    to,
                    parent: pick_parent(d, target),
                    name: text(e, 1024),
                })
            }
            17 => Command::WakeAccount(WakeAccount { tenant, account }),
            18 => Command::Sweep(Sweep {
                tenant: key.tenant,
                before: Timestamp::from_millis(self.now().as_millis() - u64::from(d) * 100),
                rows: SweepRows::RemovedItems {
                    collection: key,
                    modseqs: known.removed.keys().copied().take(2).collect(),
                },
            }),
            19 => reap(key, seed, model),
            20 => tight_quota(seed, model),
            _ => self.put_item(key, known, seed, model),
        }
    }

    fn create_collection(&mut self, seed: Seed, model: &Model) -> Command {
        let [_, _, _, c, d, e] = seed;
        let ((tenant, account), _) = pick_account(seed, model);
        Command::CreateCollection(CreateCollection {
            collection: MailboxKey::new(tenant, account, MailboxId::from(self.new_id())),
            kind: CollectionKind::ALL[usize::from(c % 5)],
            name: if d < 150 { "home".to_owned() } else { text(d, 1024) },
            components: vec!["VEVENT".to_owned(); usize::from(e % 10)],
            properties: [("color".to_owned(), e.to_string())].into(),
        })
    }

    fn put_item(&mut self, key: MailboxKey, known: &Collection, seed: Seed, model: &Model) -> Command {
        let [kind, _, b, c, d, e] = seed;
        let sealed = data(self.new_id().into());
        let mut upload = None;
        let content = match b % 6 {
            0 => {
                upload = Some(Arc::new(sealed.clone().into()));
                ItemContent::Blob(sealed.blob)
            }
            1 => {
                let stored = nth(model.blobs.values(), e).filter(|_| b < 220);
                ItemContent::Blob(stored.map_or(sealed.blob, |(_, blob)| blob.clone()))
            }
            _ => ItemContent::Inline(text(b, 8 << 10).into()),
        };

        let mut item = Item::new(pick_parent(d, known), &text(e, 1024), content);
        item.is_folder = c % 2 == 0;
        item.uid = (d % 3 == 0).then(|| format!("uid {}", e % 3));
        item.schedule_tag = (d % 5 == 0).then_some(Etag([d; 16]));
        item.properties = [(String::new(), text(c, 16 << 10))].into();
        item.outline = (e % 3 > 0).then(|| ItemOutline {
            component: "VEVENT".to_owned(),
            start: 0,
            end: d.into(),
            recurring: false,
            exact: true,
            busy: 1,
            private: false,
        });

        let old = pick_item(c, known);
        let replaced = (kind < 96).then(|| (&old).into());
        if replaced.is_some() && d < 220 {
            item.parent = old.parent;
            item.name = old.name;
            item.is_folder = old.is_folder;
        }
        Command::PutItem(Box::new(PutItem {
            collection: key,
            replaced,
            item,
            upload,
        }))
    }
}

fn change(seed: Seed, model: &Model) -> CollectionChange {
    let [_, _, _, c, d, e] = seed;
    let ((_, user), _) = pick_account(seed, model);
    let levels = [
        AccessLevel::FreeBusy,
        AccessLevel::Read,
        AccessLevel::Write,
        AccessLevel::Owner,
    ];
    match c % 12 {
        0 => CollectionChange::Delete,
        1 => CollectionChange::Link((d > 80).then_some([d; 16])),
        2..=7 => CollectionChange::Share(user, levels.get(usize::from(d % 5)).copied()),
        _ => {
            let value = (e > 60).then(|| "x".repeat(usize::from(e) * 10));
            CollectionChange::Properties(user, vec![(format!("property {}", d % 2), value)])
        }
    }
}

/// Removes an item of a deleted collection, or tries that with one of a living collection.
fn reap(living: MailboxKey, [_, _, b, c, d, _]: Seed, model: &Model) -> Command {
    let key = nth(model.deleted_collections.keys().copied(), b).unwrap_or(living);
    let owner = if d < 80 { living } else { key };

    // The key of an item differs from that of a summary only by its table.
    let mut record = owner.summary(Uid::new(u32::from(1 + c % 3)));
    record.bytes[PREFIX_OCTETS - 1] = ITEMS.kind;
    Command::Reap(Reap {
        tenant: key.tenant,
        step: ReapStep::Collection(key.mailbox, vec![record]),
    })
}

/// Mostly an item as it is now.
fn pick_item(number: u8, collection: &Collection) -> Item {
    let mut item = nth(collection.items.values(), number)
        .cloned()
        .unwrap_or_default();
    if number < 25 {
        item.modseq = ModSeq::new(1);
    }
    item
}

/// Mostly a folder, or the top.
fn pick_parent(number: u8, collection: &Collection) -> Uid {
    let folders = collection.items.values().filter(|item| item.is_folder);
    let folders: Vec<_> = folders.map(|item| item.id).chain([TOP]).collect();
    if number < 25 {
        return Uid::new(u32::from(number % 4));
    }
    nth(folders.into_iter(), number).unwrap()
}
