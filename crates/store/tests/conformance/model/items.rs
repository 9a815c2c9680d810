//! The items of collections in the model.

use message::{
    mailbox::{ModSeq, Uid},
    time::Timestamp,
};
use store::{
    apply::Outcome,
    command::{ItemVersion, MoveItem, PutItem, RemoveItem},
    key::mailbox::MailboxKey,
    record::{
        collection::{Item, ItemContent, RemovedItem, TOP},
        outcome::WrittenItem,
    },
};

use super::{Collection, Model, Refusal, at_most, collection::property_bytes, private_fields};

impl Model {
    pub(super) fn put_item(&mut self, command: &PutItem, at: Timestamp) -> Result<Outcome, Refusal> {
        let key = &command.collection;
        let bytes_before = self.collection(key)?.bytes();
        match &command.item.content {
            ItemContent::Inline(bytes) => at_most(bytes.len(), 8 << 10)?,
            ItemContent::Blob(blob) if command.upload.is_some() => self.add_blob(key.tenant, blob)?,
            ItemContent::Blob(blob) if self.has_blob(key.tenant, blob.id) => {}
            ItemContent::Blob(_) => return Err("Stale"),
        }

        let collection = self.collection(key)?;
        let mut item = Item {
            created: at,
            modified: at,
            lowest_end: command
                .item
                .outline
                .as_ref()
                .map_or(i64::MAX, |outline| outline.end),
            ..command.item.clone()
        };
        if let Some(version) = command.replaced {
            let old = collection.take(version)?;
            if old.parent != item.parent || old.name != item.name || old.is_folder != item.is_folder {
                return Err("NotPermitted");
            }
            item.id = old.id;
            item.created = old.created;
            item.lowest_end = item.lowest_end.min(old.lowest_end);
            if old.etag == item.etag {
                item.modified = old.modified;
            }
        } else {
            item.id = collection.new_id();
        }

        let outcome = collection.insert(item, command.replaced.is_none())?;
        if collection.bytes() > bytes_before {
            self.check_size_quotas(key)?;
        }
        Ok(outcome)
    }

    pub(super) fn remove_item(&mut self, command: &RemoveItem, at: Timestamp) -> Result<Outcome, Refusal> {
        let collection = self.collection(&command.collection)?;
        let item = collection.remove(command.item, at)?;
        collection.check_childless(&item)?;
        Ok(Outcome::Done)
    }

    pub(super) fn move_item(&mut self, command: &MoveItem, at: Timestamp) -> Result<Outcome, Refusal> {
        if command.from.tenant != command.to.tenant {
            return Err("NoSuchCollection");
        }
        let source = self.collection(&command.from)?;
        let mut item = source.remove(command.item, at)?;
        if command.from != command.to {
            source.check_childless(&item)?;
            item.id = self.collection(&command.to)?.new_id();
        }

        // A folder cannot move into itself: while it is taken out, nothing in it leads to the top.
        let target = self.collection(&command.to)?;
        if !target.leads_to_top(command.parent) {
            return Err("Stale");
        }
        item.parent = command.parent;
        item.name.clone_from(&command.name);
        let outcome = target.insert(item, true)?;

        if command.from.account != command.to.account {
            self.check_size_quotas(&command.to)?;
        }
        Ok(outcome)
    }

    /// Limits on the number of messages do not apply to items.
    fn check_size_quotas(&self, key: &MailboxKey) -> Result<(), Refusal> {
        let account = &self.accounts[&(key.tenant, key.account)];
        let tenant = &self.tenants[&key.tenant];
        for (limits, usage) in [
            (account.limits, account.usage()),
            (tenant.limits, self.usage(key.tenant)),
        ] {
            if usage.octets > limits.octets.unwrap_or(u64::MAX) {
                return Err("OverQuota");
            }
        }
        Ok(())
    }
}

impl Collection {
    pub(crate) fn children(&self, folder: Uid) -> u32 {
        self.items.values().filter(|item| item.parent == folder).count() as u32
    }

    fn check_childless(&self, item: &Item) -> Result<(), Refusal> {
        if self.children(item.id) > 0 {
            return Err("Stale");
        }
        Ok(())
    }

    fn leads_to_top(&self, id: Uid) -> bool {
        id == TOP
            || self
                .items
                .get(&id)
                .is_some_and(|item| self.leads_to_top(item.parent))
    }

    fn new_id(&mut self) -> Uid {
        self.last_id += 1;
        Uid::new(self.last_id)
    }

    fn take(&mut self, version: ItemVersion) -> Result<Item, Refusal> {
        let (id, modseq): (Uid, ModSeq) = private_fields(&version);
        self.items
            .remove(&id)
            .filter(|item| item.modseq == modseq)
            .ok_or("Stale")
    }

    /// Takes an item out, and leaves a note for clients that synchronise.
    fn remove(&mut self, version: ItemVersion, at: Timestamp) -> Result<Item, Refusal> {
        let item = self.take(version)?;
        self.modseq += 1;
        let note = RemovedItem {
            id: item.id,
            parent: item.parent,
            name: item.name.clone(),
            modseq: ModSeq::new(self.modseq),
            at,
            uid: item.uid.clone(),
        };
        self.removed.insert(note.modseq, note);
        Ok(item)
    }

    fn insert(&mut self, mut item: Item, is_new: bool) -> Result<Outcome, Refusal> {
        at_most(item.name.len(), 1024)?;
        at_most(property_bytes(&item.properties), 16 << 10)?;
        for other in self.items.values() {
            let has_name = other.parent == item.parent && other.name == item.name;
            let has_uid = item.uid.is_some() && other.uid == item.uid;
            if has_name || has_uid {
                return Err("Stale");
            }
        }
        if item.parent != TOP
            && !self
                .items
                .get(&item.parent)
                .is_some_and(|parent| parent.is_folder)
        {
            return Err("Stale");
        }

        self.modseq += 1;
        item.modseq = ModSeq::new(self.modseq);
        let written = WrittenItem {
            id: item.id,
            etag: item.etag,
            schedule_tag: item.schedule_tag,
            modseq: item.modseq,
            is_new,
        };
        self.items.insert(item.id, item);
        Ok(Outcome::ItemWritten(written))
    }
}
