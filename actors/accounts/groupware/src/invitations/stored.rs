//! Finds a user's copy of an event, and prepares the command that replaces it.

use bytes::Bytes;
use calendar::{Component, itip::Method};
use message::AccountId;
use store::command::Command;

use crate::{Collection, CollectionKind, Item, Properties, Reader, Result, User};

/// An event or a task in a collection.
pub(super) struct StoredEvent {
    pub(super) collection: Collection,
    pub(super) item: Item,
    pub(super) calendar: Component,
}

impl StoredEvent {
    pub(super) fn read(reader: &Reader<'_>, (collection, item): (Collection, Item)) -> Result<Self> {
        Ok(Self {
            calendar: Component::parse(&reader.data(&collection, &item)?)?,
            collection,
            item,
        })
    }

    /// The copy that an account holds, read with the rights of that account.
    pub(super) fn held_by(
        reader: &Reader<'_>,
        account: AccountId,
        event: &Component,
    ) -> Result<Option<Self>> {
        let reader = reader.as_owner(account);
        let mut copies = reader.copies(&event.uid().unwrap_or_default())?.into_iter();
        let held = copies
            .find(|(collection, item)| item.schedule_tag.is_some() && collection.holder_of(item) == account);
        held.map(|copy| Self::read(&reader, copy)).transpose()
    }

    pub(super) fn property(&self, name: &str) -> Option<&str> {
        self.item.properties.get(name).map(String::as_str)
    }
}

impl User {
    /// The user's copy of the event that a message is about, if the calendar has one.
    pub fn copy_of(&self, reader: &Reader<'_>, message: &Component) -> Result<Option<Component>> {
        Ok(self.stored_event(reader, message)?.map(|stored| stored.calendar))
    }

    /// The user's copy of the event that a message is about. Of several, one with an organizer.
    /// A reply may be for a meeting that the user has organized in a shared calendar.
    pub(super) fn stored_event(
        &self,
        reader: &Reader<'_>,
        message: &Component,
    ) -> Result<Option<StoredEvent>> {
        let Some(uid) = message.uid() else {
            return Ok(None);
        };
        let is_reply = Method::of(message) == Method::Reply;
        let mut copies = reader.copies(&uid)?;
        copies.retain(|(collection, item)| {
            collection.owner() == self.account
                || (is_reply && collection.is_writable() && collection.holder_of(item) == self.account)
        });

        let best = copies.into_iter().min_by_key(|(collection, item)| {
            (
                collection.holder_of(item) != self.account,
                item.schedule_tag.is_none(),
            )
        });
        best.map(|copy| StoredEvent::read(reader, copy)).transpose()
    }

    /// The command that stores a new version, or a new event in the default collection. Also returns where it will be.
    pub(super) async fn store_event(
        &self,
        stored: Option<StoredEvent>,
        calendar: &Component,
        properties: Properties,
        keeps_tag: bool,
    ) -> Result<(Command, Collection, String)> {
        let (collection, name, old) = match stored {
            Some(StoredEvent { collection, item, .. }) => (collection, item.name.clone(), Some(item)),
            None => {
                let kind = match calendar.children("VTODO").next() {
                    Some(_) => CollectionKind::Tasks,
                    None => CollectionKind::Calendar,
                };
                // The sender does not choose the name.
                let name = format!("{}.ics", self.groupware.node.ids.id::<message::MessageId>());
                (self.default_collection(kind).await?, name, None)
            }
        };
        let data = Bytes::from(calendar.to_bytes());
        let mut put = self
            .prepare(&collection, &name, data, old.as_ref(), keeps_tag)
            .await?;
        put.item.properties.extend(properties);
        Ok((Command::PutItem(Box::new(put)), collection, name))
    }
}
