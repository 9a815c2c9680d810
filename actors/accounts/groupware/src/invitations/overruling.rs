//! The user chooses to apply a scheduling message that the server has not entered in the calendar automatically.
//!
//! Every attendee knows the UID of a meeting, and anybody can forge From. So a stranger gains the right to change a meeting only if the
//! user has been warned, and then only in mail that proves its sender.

use calendar::{
    Component, Property, Zones, exclude_instance,
    itip::{self, Authority, CalendarUser, Method},
    recurrence_instant, split_series,
};
use message::EmailAddress;

use super::{
    CalendarPart, Obstacle,
    answer::Answerable,
    authors::{PLANNED_IN, SENDER, TRUSTED, address_of},
    obstacles::{cancelled_range, is_for_others, ruling},
    receiving::organizer_of,
    stored::StoredEvent,
};
use crate::{
    GroupwareError, Reader, Result, User,
    scheduling::{Scheduling, attendees},
};

/// Whether the user was warned before answering a mail that was not entered in the calendar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Consent {
    /// The user has been shown the [`Obstacle`]. The answer also enters the mail, as [`User::enter_mail`] does.
    Warned,
    /// The client, such as a phone, shows an ordinary invitation. The answer enters a newer version unless that is a stranger's.
    Unwarned,
}

impl User {
    /// Returns the event with a message applied, regardless of the message's sender and version. Blocks.
    pub(super) fn overrule(
        &self,
        reader: &Reader<'_>,
        stored: &StoredEvent,
        part: &CalendarPart,
    ) -> Result<Component> {
        let scheduling = Scheduling::new(self, self.account);
        let mut message = self.as_invited(reader, &part.calendar, Some(stored))?;
        if itip::declines_proposal(&message) {
            return Ok(scheduling.rule(|user| itip::receive_decline(&stored.calendar, &message, user))?);
        }

        let mut stored = stored.clone();
        match part.method {
            Method::Reply => admit_author(&mut stored.calendar, &message),
            // Add the user as an attendee only if the stored copy does not list the user. Otherwise the user keeps the address in the
            // copy.
            Method::Request if scheduling.attendee(&stored.calendar).is_none() => {
                self.join_unlisted(reader, &mut message)?;
            }
            Method::Cancel => {
                self.join_unlisted(reader, &mut stored.calendar)?;
                // Remove the attendees, because a cancellation without attendees applies to everybody, including the user.
                if is_for_others(&scheduling, &message) {
                    message.entries_mut().for_each(|entry| entry.remove("ATTENDEE"));
                }
            }
            _ => {}
        }

        if cancelled_range(&message).is_some() {
            return self.cancel_range(&stored, message);
        }
        self.apply_with(Some(&stored), &message, Authority::User)
    }

    /// Ends the stored series before the instance that a cancellation with `RANGE=THISANDFUTURE` names.
    fn cancel_range(&self, stored: &StoredEvent, mut message: Component) -> Result<Component> {
        let id = cancelled_range(&message).and_then(|entry| entry.when("RECURRENCE-ID"));
        let id = id.ok_or(GroupwareError::Forbidden("it names no instance"))?;
        let from = recurrence_instant(id, stored.calendar.master(), &Zones::of(&message));

        // The rules must allow the cancellation of the whole series. If no instance is earlier, the whole series is cancelled.
        message
            .entries_mut()
            .for_each(|entry| entry.remove("RECURRENCE-ID"));
        let cancelled = self.apply_with(Some(stored), &message, Authority::User)?;
        let zones = Zones::of(&stored.calendar);
        let start = stored
            .calendar
            .main()
            .and_then(|main| main.when("RECURRENCE-ID").or(main.when("DTSTART")));
        if start.is_none_or(|start| zones.instant(&start) >= from) {
            return Ok(cancelled);
        }

        let mut shortened = stored.calendar.clone();
        if split_series(&mut shortened, from, "")?.is_none() {
            return Err(GroupwareError::Forbidden("the series has no such instance"));
        }
        // Also exclude the first cancelled instance explicitly. The exclusion shows later that this cancellation has been applied.
        exclude_instance(&mut shortened, &zones, from);
        Ok(shortened)
    }

    /// Whether answering a mail may also apply it to the calendar without a warning: the mail is newer, and neither its sender nor its
    /// organizer is a stranger. Blocks.
    pub(super) fn needs_no_warning(
        &self,
        reader: &Reader<'_>,
        stored: &StoredEvent,
        part: &CalendarPart,
        obstacle: &Obstacle,
    ) -> Result<bool> {
        let message = self.as_invited(reader, &part.calendar, Some(stored))?;
        let people = match obstacle {
            Obstacle::NotInvited | Obstacle::Range => return Ok(true),
            Obstacle::OtherSender => vec![part.from.clone()],
            Obstacle::NewOrganizer => vec![part.from.clone(), organizer_of(&message)],
            _ => return Ok(false),
        };

        for person in people {
            let Some(person) = person else { return Ok(false) };
            if stored.meeting.has_next_holder(&person) {
                return Ok(false);
            }
            if !is_part_of(stored, &person) && !self.knows(reader, &person)? {
                return Ok(false);
            }
        }
        Ok(ruling(self.apply_with(Some(stored), &message, Authority::Organizer))?.is_ok())
    }
}

fn is_part_of(stored: &StoredEvent, person: &EmailAddress) -> bool {
    let mut invited = attendees(&stored.calendar).filter_map(address_of);
    stored.meeting.has_organizer(person)
        || invited.any(|attendee| attendee.lookup_key() == person.lookup_key())
}

/// Gives the sender of a confirmed update or cancellation the right to change the event.
pub(super) fn trust_sender(event: &mut Answerable, part: &CalendarPart, obstacle: &Obstacle) {
    let is_about_sender = matches!(
        obstacle,
        Obstacle::OtherSender | Obstacle::NewOrganizer | Obstacle::NotNewer
    );
    if !is_about_sender || !matches!(part.method, Method::Request | Method::Cancel) {
        return;
    }
    let organizer = organizer_of(&event.calendar);

    // A user who was fooled goes back to the real organizer's mail. That revokes the update rights of the senders who were confirmed
    // since.
    if *obstacle == Obstacle::NotNewer
        && let (Some(stored), Some(organizer)) = (&mut event.stored, &organizer)
    {
        stored.meeting.forget_organizers_after(organizer);
    }

    let sender = part.from.as_ref().map(EmailAddress::lookup_key);
    let relay = sender.filter(|sender| organizer.is_none_or(|organizer| organizer.lookup_key() != *sender));
    event
        .properties
        .insert(TRUSTED.to_owned(), relay.unwrap_or_default());

    // A proven organizer can hand the meeting over to somebody else. So the sender becomes one only if the user has confirmed a new
    // organizer, and not a mere update.
    if *obstacle == Obstacle::NewOrganizer {
        dismiss_former_organizers(event);
        event.news.organizer.clone_from(&part.from);
    }
}

/// Revokes the update rights of those who have organized an event, have sent its invitation, or share the calendar in which it was
/// planned.
fn dismiss_former_organizers(event: &mut Answerable) {
    if let Some(stored) = &mut event.stored {
        stored.meeting.forget_organizers();
    }
    for name in [SENDER, PLANNED_IN] {
        event.properties.insert(name.to_owned(), String::new());
    }
}

/// Somebody who answers without being an attendee, perhaps from another address, becomes one.
fn admit_author(event: &mut Component, reply: &Component) {
    if let Some(author) = itip::author(reply).and_then(Property::address) {
        let user = CalendarUser {
            owns: &|address| address == author,
            sent_by: None,
            now: 0,
        };
        itip::join(event, &author, user);
    }
}
