//! A user answers an invitation, in the calendar or in its mail.

use calendar::{
    Component,
    itip::{self, Participation, ProposedTime},
};

use super::{
    CalendarPart, Consent,
    receiving::organizer_of,
    stored::{MeetingNews, StoredEvent},
};
use crate::{
    Collection, GroupwareError, Item, Properties, Reader, Result, Sending, User,
    scheduling::{MailDraft, Mailing, Scheduling, attendees},
    target::WriteTarget,
    user::retry,
};

/// An answer to an invitation.
#[derive(Clone, Debug)]
pub struct Rsvp {
    /// Whether the user accepts, declines or is undecided.
    pub participation: Participation,
    /// RECURRENCE-ID, if it is for one instance.
    pub instance: Option<i64>,
    /// A comment that is sent to the organizer with the reply.
    pub comment: Option<String>,
    /// Whether the organizer is told.
    pub sending: Sending,
}

/// The result of answering an invitation: the stored event, and whether a reply was queued.
#[non_exhaustive]
pub struct Answered {
    /// The calendar that holds the event.
    pub collection: Collection,
    /// The event as it is stored after the answer.
    pub item: Item,
    /// Whether a reply is in the queue. No reply is sent for a past event, an unchanged answer, or an organizer who gets no mail.
    pub is_sent: bool,
}

/// The event or scheduling message that a user responds to.
pub(super) struct Answerable {
    pub(super) stored: Option<StoredEvent>,
    /// The newest version of the event's iCalendar data.
    pub(super) calendar: Component,
    /// The properties to store with the event, such as who may send its updates.
    pub(super) properties: Properties,
    /// False for a cancellation or a reply, which is only stored.
    pub(super) is_invitation: bool,
    /// The RECURRENCE-ID, if the mail is about only one instance of a series.
    pub(super) instance: Option<i64>,
    pub(super) news: MeetingNews,
}

impl User {
    /// Answers an event like [`Self::respond`], but returns only the event. Kept for compatibility.
    pub async fn answer(&self, collection: &Collection, name: &str, rsvp: Rsvp) -> Result<Item> {
        Ok(self.respond(collection, name, rsvp).await?.item)
    }

    /// Answers the invitation in a mail like [`Self::respond_to_mail`], but returns only the calendar and the event. Kept for
    /// compatibility.
    pub async fn answer_mail(&self, part: &CalendarPart, rsvp: Rsvp) -> Result<(Collection, Item)> {
        let answered = self.respond_to_mail(part, rsvp).await?;
        Ok((answered.collection, answered.item))
    }

    /// Answers an event in a calendar that the user may change. A declined one stays, but is not busy time.
    pub async fn respond(&self, collection: &Collection, name: &str, rsvp: Rsvp) -> Result<Answered> {
        self.respond_proposing(collection, name, rsvp, None).await
    }

    /// Answers an event like [`Self::respond`], and proposes another time for the event or the instance if one is given.
    pub async fn respond_proposing(
        &self,
        collection: &Collection,
        name: &str,
        rsvp: Rsvp,
        time: Option<ProposedTime>,
    ) -> Result<Answered> {
        let key = collection.key;
        let name = name.to_owned();
        self.answer_found(rsvp, time, move |user, reader| {
            let WriteTarget { collection, item, .. } = WriteTarget::read(reader, key, &name)?;
            let stored =
                StoredEvent::read(user, reader, (collection, item.ok_or(GroupwareError::NotFound)?))?;
            let stored = user.own_copy(reader, &stored)?.unwrap_or(stored);
            Ok(Answerable {
                calendar: stored.calendar.clone(),
                stored: Some(stored),
                properties: Properties::new(),
                is_invitation: true,
                instance: None,
                news: MeetingNews::default(),
            })
        })
        .await
    }

    /// Answers the invitation in a mail, and stores its event if the calendar lacks the event or has an older version. A cancellation or
    /// a reply is only applied to the calendar. The user counts as [not warned](Consent::Unwarned).
    pub async fn respond_to_mail(&self, part: &CalendarPart, rsvp: Rsvp) -> Result<Answered> {
        self.respond_to_mail_proposing(part, rsvp, None, Consent::Unwarned)
            .await
    }

    /// Answers the invitation in a mail like [`Self::respond_to_mail`], and proposes another time if one is given.
    pub async fn respond_to_mail_proposing(
        &self,
        part: &CalendarPart,
        rsvp: Rsvp,
        time: Option<ProposedTime>,
        consent: Consent,
    ) -> Result<Answered> {
        let part = part.clone();
        self.answer_found(rsvp, time, move |user, reader| {
            user.invitation(reader, &part, consent)
        })
        .await
    }

    /// The user's own attendee copy of a meeting that somebody has planned in a shared calendar.
    fn own_copy(&self, reader: &Reader<'_>, seen: &StoredEvent) -> Result<Option<StoredEvent>> {
        if seen.collection.holder_of(&seen.item) == seen.collection.owner() {
            return Ok(None);
        }
        let own = StoredEvent::held_by(self, reader, self.account, &seen.calendar)?;
        Ok(own.filter(|own| organizer_of(&own.calendar) == organizer_of(&seen.calendar)))
    }

    async fn answer_found(
        &self,
        rsvp: Rsvp,
        time: Option<ProposedTime>,
        find: impl Fn(&Self, &Reader<'_>) -> Result<Answerable> + Clone + Send + Sync + 'static,
    ) -> Result<Answered> {
        let (collection, name, is_sent) = retry(|| async {
            let user = self.clone();
            let rsvp = rsvp.clone();
            let find = find.clone();
            let answered = self.read(move |reader| {
                let mut event = find(&user, reader)?;
                let drafts = user.set_answer(reader, &mut event, &rsvp, time)?;
                Ok((event, drafts))
            });
            let (event, drafts) = answered.await?;

            let (commands, collection, name) = self
                .store_event(event.stored, &event.calendar, event.properties, false, event.news)
                .await?;
            let mailing = Mailing::of(self, drafts).await?;
            self.commit(mailing.after(commands)).await?;
            Ok((collection, name, !mailing.0.is_empty()))
        })
        .await?;

        self.read(move |reader| {
            let item = reader.item(&collection, &name)?.ok_or(GroupwareError::NotFound)?;
            Ok(Answered {
                collection,
                item,
                is_sent,
            })
        })
        .await
    }

    /// Writes the user's answer into the event, and returns the reply for the organizer.
    fn set_answer(
        &self,
        reader: &Reader<'_>,
        event: &mut Answerable,
        rsvp: &Rsvp,
        time: Option<ProposedTime>,
    ) -> Result<Vec<MailDraft>> {
        if !event.is_invitation {
            return Ok(Vec::new());
        }
        let owner = event
            .stored
            .as_ref()
            .map_or(self.account, |stored| stored.collection.owner());
        let mut scheduling = Scheduling::new(self, owner);
        if let Some(stored) = &event.stored {
            scheduling.use_people_of(&stored.meeting);
        }
        let calendar = &mut event.calendar;

        // The server sends this reply, even if another client had marked the event to send replies by itself.
        if rsvp.sending == Sending::Send {
            itip::reply_through_server(calendar);
        }
        if rsvp.participation != Participation::Declined
            && let Some(minutes) = reader.as_owner(owner).reminder_choices()?.default_reminder
        {
            add_default_reminder(&scheduling, calendar, minutes);
        }

        let unanswered = calendar.clone();
        let instance = event.instance.or(rsvp.instance);
        scheduling.rule(|user| {
            itip::answer(calendar, instance, rsvp.comment.as_deref(), user, |_| {
                rsvp.participation
            })
        })?;
        if let Some(time) = time {
            scheduling.rule(|user| itip::propose(calendar, instance, time, user))?;
        }

        match rsvp.sending {
            Sending::Send => scheduling.drafts(reader.view, Some(&unanswered), Some(calendar)),
            Sending::Nothing => Ok(Vec::new()),
        }
    }
}

/// An invitation comes without alarms, and gets the user's default reminder with the first answer.
fn add_default_reminder(scheduling: &Scheduling<'_>, event: &mut Component, minutes: u32) {
    let own = scheduling.attendee(event);
    if attendees(event)
        .any(|line| line.address() == own && Participation::of(line) != Participation::NeedsAction)
    {
        return;
    }

    for entry in event.entries_mut() {
        if entry.children("VALARM").next().is_none()
            && entry.when("DTSTART").is_some_and(|start| !start.is_date())
        {
            entry.components.push(Component::reminder(minutes));
        }
    }
}
