//! Why an invitation, update or answer was not entered in the calendar. The reason is computed when the user reads the mail.

use std::{collections::BTreeSet, fmt};

use calendar::{
    Component, Property,
    itip::{self, Authority, Method},
};
use message::EmailAddress;

use super::{
    CalendarPart,
    authors::{TRUSTED, address_of},
    receiving::organizer_of,
    stored::StoredEvent,
};
use crate::{
    GroupwareError, Reader, Result, User,
    scheduling::{Scheduling, attendees},
};

/// What keeps a mail out of the calendar. If several obstacles apply, this is the one that the user must know before confirming.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// The scheduling rules would allow the mail if its From address is genuine. But its sender was not proven, or it was spam, was
    /// imported, or came before its event.
    Unconfirmed,
    /// The mail is a new invitation from somebody whom the user does not know.
    UnknownSender,
    /// The mail's sender, such as a relay, is not known to speak for the organizer or the attendee.
    OtherSender,
    /// The mail names another organizer than the calendar has, or had before the user deleted the meeting.
    NewOrganizer,
    /// The calendar has a later version of the event, or a later answer, than the mail.
    NotNewer,
    /// The mail does not list the user as an attendee.
    NotInvited,
    /// The mail cancels an instance and all later ones.
    Range,
    /// The mail names the user as the organizer, whose changes are made in the calendar.
    OwnMeeting,
    /// The user has the meeting under another address, and one of the two is a masked address.
    OtherAddress,
    /// The mail cannot be applied to the event. The text is the reason.
    Inapplicable(String),
}

impl Obstacle {
    /// Whether the user can apply the mail to the calendar despite this obstacle.
    pub fn can_be_overruled(&self) -> bool {
        !matches!(
            self,
            Self::OwnMeeting | Self::OtherAddress | Self::Inapplicable(_)
        )
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unconfirmed => "the message was not entered when it arrived",
            Self::UnknownSender => "the sender is not in your contacts",
            Self::OtherSender => "the sender is not known to speak for the organizer or the attendee",
            Self::NewOrganizer => "the message names another organizer than your calendar",
            Self::NotNewer => "the message is not newer than the event in your calendar",
            Self::NotInvited => "the message does not name you as an attendee",
            Self::Range => "the message cancels a range of instances",
            Self::OwnMeeting => "the message names you as the organizer",
            Self::OtherAddress => {
                "your calendar has this meeting under another of your addresses, and one of the two is masked"
            }
            Self::Inapplicable(reason) => reason,
        })
    }
}

/// Separates a refusal by the rules, which is the inner error, from a failure of the server.
pub(super) fn ruling<T>(result: Result<T>) -> Result<Result<T>> {
    match result {
        Err(
            refusal @ (GroupwareError::Scheduling { .. }
            | GroupwareError::Forbidden(_)
            | GroupwareError::Invalid(_)),
        ) => Ok(Err(refusal)),
        result => result.map(Ok),
    }
}

/// Whether an invitation or a cancellation has another organizer than the stored event.
pub(super) fn names_other_organizer(stored: &StoredEvent, message: &Component) -> bool {
    let address = |event| itip::organizer(event).and_then(Property::address);
    matches!(Method::of(message), Method::Request | Method::Cancel)
        && address(&stored.calendar) != address(message)
}

/// Whether the stored series has changed instances that the organizer's invitation lacks, and that may come from another sender whom the
/// user has trusted. The invitation then counts as not yet applied, so that a user who was fooled can go back to it.
fn has_instances_of_other_sender(stored: &StoredEvent, part: &CalendarPart) -> bool {
    let Some((from, organizer)) = part.from.as_ref().zip(organizer_of(&stored.calendar)) else {
        return false;
    };
    let is_series = part.method == Method::Request && part.calendar.master().is_some();
    let has_other_sender = stored.property(TRUSTED).is_some_and(|sender| !sender.is_empty());
    if !is_series || !has_other_sender || from.lookup_key() != organizer.lookup_key() {
        return false;
    }

    let sent = BTreeSet::from_iter(part.calendar.entries().map(written_version));
    let mut entries = stored.calendar.entries();
    entries.any(|entry| entry.get("RECURRENCE-ID").is_some() && !sent.contains(&written_version(entry)))
}

fn written_version(entry: &Component) -> (&str, Option<&str>) {
    (entry.value("SEQUENCE").unwrap_or("0"), entry.value("DTSTAMP"))
}

impl User {
    /// Finds why a mail was not applied to the stored event. `None` if the event already matches the mail. Blocks.
    pub(super) fn obstacle(
        &self,
        reader: &Reader<'_>,
        stored: &StoredEvent,
        part: &CalendarPart,
    ) -> Result<Option<Obstacle>> {
        if self.check_recipient(stored, &part.calendar).is_err() {
            return Ok(Some(Obstacle::OtherAddress));
        }
        let Ok(message) = ruling(self.as_invited(reader, &part.calendar, Some(stored)))? else {
            return Ok(Some(Obstacle::OtherAddress));
        };

        let scheduling = Scheduling::new(self, self.account);
        let is_new_organizer = names_other_organizer(stored, &message);
        let is_entered = if itip::declines_proposal(&message) {
            scheduling
                .rule(|user| itip::receive_decline(&stored.calendar, &message, user))
                .is_err()
        } else {
            itip::is_entered(&stored.calendar, &message) && !has_instances_of_other_sender(stored, part)
        };
        if is_entered && !(is_new_organizer && part.method == Method::Request) {
            return Ok(None);
        }

        if part.method != Method::Reply && scheduling.organizes(&message) {
            return Ok(Some(Obstacle::OwnMeeting));
        }
        if !is_new_organizer && ruling(self.receive_unproven(reader, stored, part))?.is_ok() {
            return Ok(Some(Obstacle::Unconfirmed));
        }
        if let Err(refusal) = ruling(self.overrule(reader, stored, part))? {
            return Ok(Some(Obstacle::Inapplicable(refusal.problem().message)));
        }

        let has_say = match &part.from {
            Some(from) => self.has_say(reader, from, &message, stored)?,
            None => false,
        };
        let is_left_out = match part.method {
            Method::Cancel => is_for_others(&scheduling, &message),
            Method::Request => scheduling.attendee(&stored.calendar).is_none(),
            _ => false,
        };

        Ok(Some(if is_new_organizer {
            Obstacle::NewOrganizer
        } else if !has_say {
            Obstacle::OtherSender
        } else if cancelled_range(&message).is_some() {
            Obstacle::Range
        } else if is_left_out {
            Obstacle::NotInvited
        } else {
            Obstacle::NotNewer
        }))
    }

    /// Why an invitation to an event that the calendar lacks was not entered, unless the user has deleted that event. Blocks.
    pub(super) fn obstacle_of_new(&self, reader: &Reader<'_>, part: &CalendarPart) -> Result<Obstacle> {
        if Scheduling::new(self, self.account).organizes(&part.calendar) {
            return Ok(Obstacle::OwnMeeting);
        }
        if let Err(refusal) = ruling(self.new_invitation(reader, part))? {
            return Ok(Obstacle::Inapplicable(refusal.problem().message));
        }

        let meeting = self.meeting_without_copy(reader, &part.calendar)?;
        let message = self.as_invited(reader, &part.calendar, None)?;
        if self.is_late(reader, &meeting, &message)? {
            return Ok(Obstacle::NotNewer);
        }
        if let Some(from) = &part.from
            && let Some(obstacle) = self.obstacle_of_deleted(reader, &meeting, &message, from)?
        {
            return Ok(obstacle);
        }

        if ruling(self.apply_with(None, &message, Authority::Organizer))?.is_err() {
            return Ok(Obstacle::NotInvited);
        }
        let Some(from) = &part.from else {
            return Ok(Obstacle::OtherSender);
        };
        if ruling(self.receive(reader, None, &part.calendar, from))?.is_err() {
            return Ok(Obstacle::OtherSender);
        }
        if !self.knows(reader, from)? {
            return Ok(Obstacle::UnknownSender);
        }
        Ok(Obstacle::Unconfirmed)
    }

    /// Whether a sender may send this kind of message about the stored event, whatever version it has. Blocks.
    pub(super) fn has_say(
        &self,
        reader: &Reader<'_>,
        from: &EmailAddress,
        message: &Component,
        stored: &StoredEvent,
    ) -> Result<bool> {
        if self.is_from_next_holder(reader, Some(stored), message, from)? {
            return Ok(false);
        }

        let is_from = |address: &EmailAddress| address.lookup_key() == from.lookup_key();
        let is_relayed = self.speaks_for(reader, from, message, Some(stored))?;

        if Method::of(message) == Method::Reply {
            let Some(author) = itip::author(message).and_then(address_of) else {
                return Ok(false);
            };
            let mut invited = attendees(&stored.calendar).filter_map(address_of);
            let is_invited = invited.any(|attendee| attendee.lookup_key() == author.lookup_key());
            return Ok(is_invited && (is_from(&author) || is_relayed));
        }

        let Some(organizer) = organizer_of(&stored.calendar) else {
            return Ok(false);
        };
        let sent_by =
            itip::organizer(&stored.calendar).and_then(|line| itip::parameter_address(line, "SENT-BY"));
        let is_assistant =
            sent_by == Some(from.to_string().to_lowercase()) && self.may_act_for(reader, from, &organizer)?;
        Ok(is_from(&organizer) || is_assistant || is_relayed || stored.meeting.has_organizer(from))
    }
}

/// The entry of a cancellation that has `RANGE=THISANDFUTURE`.
pub(super) fn cancelled_range(message: &Component) -> Option<&Component> {
    let has_range = |entry: &&Component| {
        entry
            .get("RECURRENCE-ID")
            .is_some_and(|id| id.has_param("RANGE", "THISANDFUTURE"))
    };
    message
        .entries()
        .find(has_range)
        .filter(|_| Method::of(message) == Method::Cancel)
}

/// Whether a message lists attendees, but not the user.
pub(super) fn is_for_others(scheduling: &Scheduling<'_>, message: &Component) -> bool {
    attendees(message).next().is_some() && scheduling.attendee(message).is_none()
}
