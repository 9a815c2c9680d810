//! Finds a user's copy of an event, and prepares the command that replaces it.

use bytes::Bytes;
use calendar::{Component, itip::Method};
use message::{AccountId, EmailAddress};
use store::command::Command;

use super::CalendarPart;
use crate::{Collection, CollectionKind, Item, Properties, Reader, Result, User, scheduling::Meeting};

/// An event or a task in a collection.
#[derive(Clone)]
pub(super) struct StoredEvent {
    pub(super) collection: Collection,
    pub(super) item: Item,
    /// The parsed iCalendar data, with the current addresses of renamed accounts.
    pub(super) calendar: Component,
    pub(super) meeting: Meeting,
}

/// What a new version of an event adds to the meeting's record, in which the account remembers received revisions and proven organizers.
#[derive(Default)]
pub(super) struct MeetingNews {
    /// The message that the version comes from. A message that has changed nothing is ignored.
    pub(super) message: Option<Component>,
    /// A sender whom the user has confirmed, and who becomes a proven organizer.
    pub(super) organizer: Option<EmailAddress>,
}

impl StoredEvent {
    pub(super) fn read(
        user: &User,
        reader: &Reader<'_>,
        (collection, item): (Collection, Item),
    ) -> Result<Self> {
        let mut calendar = Component::parse(&reader.data(&collection, &item)?)?;
        // Earlier releases stored instances with midnight as their RECURRENCE-ID, and messages now name them by their start.
        calendar::mend_instance_ids(&mut calendar, None);
        let meeting = Meeting::of_copy(user, reader, collection.holder_of(&item), &item, &mut calendar)?;
        Ok(Self {
            calendar,
            meeting,
            collection,
            item,
        })
    }

    /// The copy that an account holds, read with the rights of that account.
    pub(super) fn held_by(
        user: &User,
        reader: &Reader<'_>,
        account: AccountId,
        event: &Component,
    ) -> Result<Option<Self>> {
        let reader = reader.as_owner(account);
        let mut copies = reader.copies(&event.uid().unwrap_or_default())?.into_iter();
        let held = copies
            .find(|(collection, item)| item.schedule_tag.is_some() && collection.holder_of(item) == account);
        held.map(|copy| Self::read(user, &reader, copy)).transpose()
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

    /// Returns the calendar part with each RECURRENCE-ID set to the instance's start in the user's copy, if the sender has used
    /// midnight instead.
    pub fn with_regular_instance_ids(
        &self,
        reader: &Reader<'_>,
        part: &CalendarPart,
    ) -> Result<CalendarPart> {
        let mut part = part.clone();
        // A message that contains the master event had its RECURRENCE-IDs corrected when it was parsed.
        if part.calendar.master().is_none() {
            let stored = self.copy_of(reader, &part.calendar)?;
            calendar::mend_instance_ids(&mut part.calendar, stored.as_ref());
        }
        Ok(part)
    }

    /// The user's copy of the event that a message is about. If there are several copies, one with an organizer is preferred. A reply
    /// may be for a meeting that the user has organized in a shared calendar.
    pub(super) fn stored_event(
        &self,
        reader: &Reader<'_>,
        message: &Component,
    ) -> Result<Option<StoredEvent>> {
        let Some(uid) = message.uid() else {
            return Ok(None);
        };
        let is_reply = Method::of(message).is_answer();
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
        best.map(|copy| StoredEvent::read(self, reader, copy)).transpose()
    }

    /// The commands that store a new version, or a new event in the default collection, with the record of the meeting. Also returns
    /// where the event will be.
    pub(super) async fn store_event(
        &self,
        stored: Option<StoredEvent>,
        calendar: &Component,
        properties: Properties,
        keeps_tag: bool,
        news: MeetingNews,
    ) -> Result<(Vec<Command>, Collection, String)> {
        let meeting = stored.as_ref().map(|stored| stored.meeting.clone());
        let record = self.record_news(meeting, calendar.clone(), news).await?;

        let (collection, name, old) = match stored {
            Some(StoredEvent { collection, item, .. }) => (collection, item.name.clone(), Some(item)),
            None => {
                let kind = match calendar.children("VTODO").next() {
                    Some(_) => CollectionKind::Tasks,
                    None => CollectionKind::Calendar,
                };
                // The server generates the item's name, so that the sender of the invitation cannot choose it.
                let name = format!("{}.ics", self.groupware.node.ids.id::<message::MessageId>());
                (self.default_collection(kind).await?, name, None)
            }
        };
        let data = Bytes::from(calendar.to_bytes());
        let mut put = self
            .prepare(&collection, &name, data, old.as_ref(), keeps_tag)
            .await?;
        put.item.properties.extend(properties);

        let mut commands = vec![Command::PutItem(Box::new(put))];
        commands.extend(record);
        Ok((commands, collection, name))
    }

    /// The command that saves the record of a meeting with a new version, if the record changes. `meeting` is `None` for a new copy.
    async fn record_news(
        &self,
        meeting: Option<Meeting>,
        copy: Component,
        news: MeetingNews,
    ) -> Result<Option<Command>> {
        let user = self.clone();
        self.read(move |reader| {
            let mut meeting = if let Some(meeting) = meeting {
                meeting
            } else {
                let mut meeting = user.meeting_without_copy(reader, &copy)?;
                meeting.begin(&copy);
                meeting
            };

            if let Some(message) = &news.message {
                meeting.history.note_received(message, &copy);
            }
            if let Some(organizer) = news.organizer {
                meeting.prove(organizer.to_string().to_lowercase());
            }
            meeting.save_with(reader, &copy)
        })
        .await
    }
}
