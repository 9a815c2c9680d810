//! The items of a mailbox or a collection, as [`activesync::delta`] reads them, and the sync keys of a folder.

use std::{ops::Range, sync::Arc};

use activesync::{
    SyncState,
    delta::{FolderContent, SyncedItem, day_of},
};
use groupware::{Collection, GroupwareError, Item, Reader, SyncPoint};
use imap::view::{MailboxView, MessageRow};
use message::mailbox::{ModSeq, Uid};
use operation_schema::Problem;
use store::{read::mailbox::vanished_after, view::View};

use crate::{
    client::Client,
    folders::{Class, Folder},
};

/// The approximate number of changes that are read at once.
const CHANGES: usize = 1000;

/// A folder at one moment. Reading it blocks.
pub(crate) enum OpenFolder<'a> {
    /// A mailbox with its cached view, and a store snapshot that is not older than that view.
    Mailbox(&'a Folder, Arc<MailboxView>, View),
    Collection(&'a Collection, &'a Reader<'a>),
}

impl Folder {
    /// Opens the folder for reading. If it is a collection, it must have been read with the same `reader`.
    pub(crate) fn open<'a>(
        &'a self,
        client: &Client,
        reader: &'a Reader<'a>,
    ) -> Result<OpenFolder<'a>, Problem> {
        if let Some(collection) = &self.collection {
            return Ok(OpenFolder::Collection(collection, reader));
        }
        let view = client.mail(self.key.account).view(self.id())?;
        let view = view.ok_or_else(|| Problem::unavailable("the mailbox is being deleted"))?;
        Ok(OpenFolder::Mailbox(self, view, client.node.store.snapshot()))
    }

    /// The sync state of a client that has no item of this folder yet.
    pub(crate) fn first_state(&self) -> SyncState {
        let of_mailbox = self.mailbox.as_ref().map(|entry| entry.state.uid_next.get());
        let uid_next = of_mailbox.or(self.collection.as_ref().map(uid_next));
        SyncState::first(self.modseq(), uid_next.unwrap_or(1))
    }

    pub(crate) fn seal(&self, client: &Client, state: &SyncState) -> String {
        state.seal(&client.hash("sync key", &[self.id().as_bytes()]))
    }

    /// Decodes a sync key of this device. `None` if the key is invalid, older than the oldest record of a removal, or newer than
    /// the folder, which happens when a backup is restored.
    pub(crate) fn state(&self, client: &Client, key: &str) -> Option<SyncState> {
        let state = SyncState::open(key, &client.hash("sync key", &[self.id().as_bytes()]))?;
        self.can_continue(&state).then_some(state)
    }

    pub(crate) fn can_continue(&self, state: &SyncState) -> bool {
        let of_mailbox = self.mailbox.as_ref().map(|entry| entry.state.vanished_floor);
        let floor = of_mailbox
            .or(self.collection.as_ref().map(|it| it.floor))
            .unwrap_or_default();
        (floor.get()..=self.modseq()).contains(&state.complete_to()) && state.modseq <= self.modseq()
    }

    /// The first day that the date filter of a sync state includes, as of today. Contacts, tasks and notes have no dates to filter by.
    pub(crate) fn filter_start(&self, client: &Client, state: &SyncState) -> u16 {
        let days = state
            .options
            .days()
            .filter(|_| matches!(self.class, Class::Mail | Class::Calendar));
        days.map_or(0, |days| {
            day_of(client.node.clock.timestamp().as_secs() as i64).saturating_sub(days)
        })
    }
}

fn uid_next(collection: &Collection) -> u32 {
    collection.last_id.get().saturating_add(1)
}

fn of_message(row: &MessageRow) -> SyncedItem {
    let day = Some(day_of(row.internal_date.as_secs() as i64));
    SyncedItem {
        uid: row.uid,
        modseq: row.modseq,
        day,
        lowest_day: None,
    }
}

fn of_item(item: &Item) -> SyncedItem {
    SyncedItem {
        uid: item.id.get(),
        modseq: item.modseq.get(),
        day: Some(day_of(
            item.outline.as_ref().map_or(i64::MAX, |outline| outline.end),
        )),
        lowest_day: Some(day_of(item.lowest_end)),
    }
}

fn removed(uid: u32, modseq: ModSeq) -> SyncedItem {
    SyncedItem {
        uid,
        modseq: modseq.get(),
        ..SyncedItem::default()
    }
}

impl FolderContent for OpenFolder<'_> {
    type Error = Problem;

    fn counters(&self) -> (u64, u32) {
        match self {
            Self::Mailbox(_, view, _) => (view.counters.modseq, view.counters.uid_next),
            Self::Collection(collection, _) => (collection.modseq.get(), uid_next(collection)),
        }
    }

    fn changes(&self, after: u64) -> Result<Vec<SyncedItem>, Problem> {
        let mut changes = Vec::new();
        match self {
            Self::Mailbox(folder, view, snapshot) => {
                let mut last = view.counters.modseq;
                for record in vanished_after(snapshot, folder.key, ModSeq::new(after)) {
                    let (modseq, vanished) = record?;
                    if modseq.get() > last {
                        break;
                    }
                    let uids = vanished
                        .runs
                        .iter()
                        .flat_map(|(first, last)| first.get()..=last.get());
                    changes.extend(uids.map(|uid| removed(uid, modseq)));
                    if changes.len() >= CHANGES {
                        last = modseq.get();
                    }
                }
                changes.extend(
                    view.changed_since(after)
                        .filter(|row| row.modseq <= last)
                        .map(of_message),
                );
            }
            Self::Collection(collection, reader) => {
                let since = Some(SyncPoint::at(ModSeq::new(after)));
                let found = reader
                    .changes(collection, since, CHANGES)
                    .map_err(GroupwareError::problem)?;
                changes.extend(found.changed.iter().map(of_item));
                for gone in found.removed {
                    // An item that was renamed is still there. Its change may come with the next read.
                    let item = reader
                        .item_by_id(collection, gone.id)
                        .map_err(GroupwareError::problem)?;
                    let renamed = item.map(|item| SyncedItem {
                        modseq: gone.modseq.get(),
                        ..of_item(&item)
                    });
                    changes.push(renamed.unwrap_or(removed(gone.id.get(), gone.modseq)));
                }
            }
        }
        Ok(changes)
    }

    fn items(&self, uids: Range<u32>) -> Result<Vec<SyncedItem>, Problem> {
        match self {
            Self::Mailbox(_, view, _) => Ok(view.range(uids.start..=uids.end - 1).map(of_message).collect()),
            Self::Collection(collection, reader) => {
                let items = reader.items(collection, Uid::new(uids.start.saturating_sub(1)));
                let items = items
                    .map_err(GroupwareError::problem)?
                    .map(|item| item.map(|item| of_item(&item)));
                let wanted = items.take_while(|item| !item.as_ref().is_ok_and(|item| item.uid >= uids.end));
                wanted.collect::<Result<_, _>>().map_err(GroupwareError::problem)
            }
        }
    }
}
