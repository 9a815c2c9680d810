//! Calendars, address books and other collections in the model. It has no indexes or counts: it searches the items.

use std::collections::BTreeMap;

use message::{
    id::{AccountId, MailboxId},
    mailbox::{ModSeq, Uid},
    time::Timestamp,
};
use store::{
    apply::Outcome,
    command::{ChangeCollection, CollectionChange, CreateCollection},
    key::{
        Key, PREFIX_OCTETS,
        collection::{ITEMS, REMOVED_ITEMS},
        mailbox::MailboxKey,
    },
    record::collection::{AccessLevel, CollectionKind, CollectionRow, Item, Properties, RemovedItem, Share},
};

use super::{Model, Refusal, at_most};

#[derive(Clone)]
pub(crate) struct Collection {
    pub(crate) row: CollectionRow,
    pub(crate) modseq: u64,
    /// The MODSEQ of the newest removal that is forgotten.
    pub(crate) floor: u64,
    pub(crate) last_id: u32,
    pub(crate) items: BTreeMap<Uid, Item>,
    pub(crate) removed: BTreeMap<ModSeq, RemovedItem>,
}

impl Collection {
    /// What its items count for quotas.
    pub(crate) fn bytes(&self) -> u64 {
        let sizes = self
            .items
            .values()
            .map(|item| item.size + property_bytes(&item.properties) as u64);
        sizes.map(|size| size.max(128)).sum()
    }
}

pub(super) fn property_bytes(properties: &Properties) -> usize {
    properties
        .keys()
        .chain(properties.values())
        .map(String::len)
        .sum()
}

/// Where the name of a collection must be unique.
fn namespace(kind: CollectionKind) -> CollectionKind {
    match kind {
        CollectionKind::Tasks | CollectionKind::Notes => CollectionKind::Calendar,
        other => other,
    }
}

impl Model {
    pub(super) fn create_collection(&mut self, command: &CreateCollection) -> Result<Outcome, Refusal> {
        let key = command.collection;
        let collections = &mut self.account(key.tenant, key.account)?.collections;
        at_most(command.name.len(), 1024)?;
        at_most(command.components.len(), 8)?;
        for (id, Collection { row, .. }) in collections.iter() {
            let has_name = row.name == command.name && namespace(row.kind) == namespace(command.kind);
            if has_name || *id == key.mailbox {
                return Err("Exists");
            }
        }

        let row = CollectionRow {
            owner: key.account,
            kind: command.kind,
            name: command.name.clone(),
            components: command.components.clone(),
            properties: command.properties.clone(),
            shares: BTreeMap::new(),
            link: None,
        };
        let collection = Collection {
            row,
            modseq: 1,
            floor: 0,
            last_id: 0,
            items: BTreeMap::new(),
            removed: BTreeMap::new(),
        };
        collections.insert(key.mailbox, collection);
        Ok(Outcome::Done)
    }

    pub(super) fn change_collection(&mut self, command: &ChangeCollection) -> Result<Outcome, Refusal> {
        let key = &command.collection;
        let collection = self.collection(key)?;
        collection.modseq += 1;

        let row = &mut collection.row;
        match &command.change {
            CollectionChange::Properties(user, changes) if *user == key.account => {
                set_properties(&mut row.properties, changes, 64 << 10)?;
            }
            CollectionChange::Properties(user, changes) => {
                let share = row.shares.get_mut(user).ok_or("NoSuchCollection")?;
                set_properties(&mut share.properties, changes, 2 << 10)?;
            }
            CollectionChange::Share(grantee, access) => self.share(key, *grantee, *access)?,
            CollectionChange::Link(secret) => row.link = *secret,
            CollectionChange::Delete => {
                let deleted = self
                    .account(key.tenant, key.account)?
                    .collections
                    .remove(&key.mailbox);
                self.deleted_collections.insert(*key, deleted.unwrap());
            }
        }
        Ok(Outcome::Done)
    }

    fn share(
        &mut self,
        key: &MailboxKey,
        grantee: AccountId,
        access: Option<AccessLevel>,
    ) -> Result<(), Refusal> {
        self.account(key.tenant, grantee)?;
        if grantee == key.account || access == Some(AccessLevel::Owner) {
            return Err("NotPermitted");
        }

        let accounts: Vec<_> = self.accounts.keys().map(|(_, id)| *id).collect();
        let shares = &mut self.collection(key)?.row.shares;
        shares.retain(|id, _| accounts.contains(id));
        if let Some(access) = access {
            let properties = Properties::new();
            shares
                .entry(grantee)
                .or_insert(Share { access, properties })
                .access = access;
        } else {
            shares.remove(&grantee);
        }
        Ok(())
    }

    /// Says whether the collection is gone.
    pub(super) fn reap_collection(&mut self, id: MailboxId, records: &[Key]) -> Result<bool, Refusal> {
        if records.is_empty() {
            self.deleted_collections.retain(|key, _| key.mailbox != id);
        }
        let Some((_, deleted)) = self
            .deleted_collections
            .iter_mut()
            .find(|(key, _)| key.mailbox == id)
        else {
            return Ok(true);
        };

        for record in records {
            if !record.bytes[PREFIX_OCTETS..].starts_with(id.as_bytes()) {
                return Err("NotPermitted");
            }
            if let Some((_, (_, item))) = ITEMS.parse(&record.bytes) {
                deleted.items.remove(&item);
            }
            if let Some((_, (_, modseq))) = REMOVED_ITEMS.parse(&record.bytes) {
                deleted.removed.remove(&modseq);
            }
        }
        Ok(false)
    }

    pub(super) fn sweep_removed_items(
        &mut self,
        key: &MailboxKey,
        modseqs: &[ModSeq],
        before: Timestamp,
    ) -> Result<(), Refusal> {
        let collection = self.collection(key)?;
        for modseq in modseqs {
            if collection
                .removed
                .get(modseq)
                .is_some_and(|item| item.at < before)
            {
                collection.removed.remove(modseq);
                collection.floor = collection.floor.max(modseq.get());
            }
        }
        Ok(())
    }

    pub(super) fn collection(&mut self, key: &MailboxKey) -> Result<&mut Collection, Refusal> {
        let account = self
            .account(key.tenant, key.account)
            .or(Err("NoSuchCollection"))?;
        account
            .collections
            .get_mut(&key.mailbox)
            .ok_or("NoSuchCollection")
    }

    /// The collections of all accounts, without deleted ones.
    pub(crate) fn collections(&self) -> BTreeMap<MailboxKey, &Collection> {
        let mut all = BTreeMap::new();
        for (&(tenant, owner), account) in &self.accounts {
            for (id, collection) in &account.collections {
                all.insert(MailboxKey::new(tenant, owner, *id), collection);
            }
        }
        all
    }
}

fn set_properties(
    properties: &mut Properties,
    changes: &[(String, Option<String>)],
    limit: usize,
) -> Result<(), Refusal> {
    for (name, value) in changes {
        properties.remove(name);
        if let Some(value) = value {
            properties.insert(name.clone(), value.clone());
        }
    }
    at_most(property_bytes(properties), limit)
}
