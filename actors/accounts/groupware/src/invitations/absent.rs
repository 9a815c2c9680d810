//! Messages about a meeting that is in no calendar: the user has deleted it, or its invitation is still on its way.

use calendar::{
    Component, Property,
    itip::{self, Method},
};
use message::EmailAddress;
use store::{
    command::{Command, Save},
    key::trail::TRACKED,
    record::{meetings::MEETING_RETENTION, trail::Tracked},
};

use super::{Obstacle, authors::digest, receiving::organizer_of};
use crate::{
    Reader, Result, User,
    scheduling::{Meeting, Scheduling, attendees},
};

/// The most early cancellations (of meetings that were never in the calendar) that an account remembers from one sender.
const MAX_EARLY_CANCELLATIONS: usize = 500;

/// Whether the meeting's record holds only a cancellation that came before any invitation, and that cancellation names another ORGANIZER
/// than `message` does.
fn is_of_other_organizer(meeting: &Meeting, message: &Component) -> bool {
    let named = itip::organizer(message).and_then(Property::address);
    let earlier = meeting.history.received.as_ref();
    !meeting.was_in_calendar() && earlier.is_some_and(|(address, _)| named.as_ref() != Some(address))
}

impl User {
    /// Why a message from this sender may not bring back a meeting that the user has deleted; `None` if it may. The meeting's UID proves
    /// nothing, because every attendee knows it. Blocks.
    pub(super) fn obstacle_of_deleted(
        &self,
        reader: &Reader<'_>,
        meeting: &Meeting,
        message: &Component,
        from: &EmailAddress,
    ) -> Result<Option<Obstacle>> {
        if !meeting.was_in_calendar() || meeting.has_organizer(from) {
            return Ok(None);
        }
        let Some(organizer) = organizer_of(message).filter(|it| meeting.has_organizer(it)) else {
            return Ok(Some(Obstacle::NewOrganizer));
        };

        let has_say =
            self.is_or_acts_for(reader, from, &organizer)? || self.speaks_for(reader, from, message, None)?;
        Ok((!has_say).then_some(Obstacle::OtherSender))
    }

    /// Records an organizer's cancellation of a whole meeting that no calendar has, so that neither a late invitation nor the user's Undo
    /// brings the meeting to life. Blocks.
    pub(super) fn remember_cancellation(
        &self,
        reader: &Reader<'_>,
        sender: &EmailAddress,
        message: &Component,
    ) -> Result<Vec<Command>> {
        if Method::of(message) != Method::Cancel
            || message.master().is_none()
            || self.stored_event(reader, message)?.is_some()
        {
            return Ok(Vec::new());
        }

        let mut meeting = self.meeting_without_copy(reader, message)?;
        let mut message = message.clone();
        meeting.follow(&mut message);
        let is_for_user = attendees(&message).next().is_none()
            || Scheduling::new(self, self.account).attendee(&message).is_some();
        if !is_for_user || meeting.history.is_late(&message) {
            return Ok(Vec::new());
        }

        if is_of_other_organizer(&meeting, &message) {
            meeting = self.further_cancellation(reader, &message)?;
            if meeting.history.is_late(&message) {
                return Ok(Vec::new());
            }
        }

        let mut commands = Vec::new();
        if meeting.was_in_calendar() {
            if self
                .obstacle_of_deleted(reader, &meeting, &message, sender)?
                .is_some()
            {
                return Ok(Vec::new());
            }
        } else if self.may_cancel_early(reader, &message, sender)?
            && let Some(counted) = self.count_early_cancellation(reader, &message, sender)?
        {
            commands.push(counted);
        } else {
            return Ok(Vec::new());
        }

        meeting.history.note_received(&message, &message);
        meeting.history.is_cancelled = true;
        commands.extend(meeting.save_without_copy()?);
        Ok(commands)
    }

    /// Whether a message about a meeting that is in no calendar is older than the latest message that was received from its organizer.
    /// Blocks.
    pub(super) fn is_late(
        &self,
        reader: &Reader<'_>,
        meeting: &Meeting,
        message: &Component,
    ) -> Result<bool> {
        if is_of_other_organizer(meeting, message) {
            return Ok(self
                .further_cancellation(reader, message)?
                .history
                .is_late(message));
        }
        Ok(meeting.history.is_late(message))
    }

    /// The record for an early cancellation, when the record for its UID already belongs to another organizer. The record expires like
    /// that of a deleted meeting. Blocks.
    fn further_cancellation(&self, reader: &Reader<'_>, message: &Component) -> Result<Meeting> {
        let organizer = itip::organizer(message).and_then(Property::address);
        // A carriage return ends a line of iCalendar, so no real UID has one.
        let name = format!(
            "{}\r{}",
            digest(&message.uid().unwrap_or_default()),
            digest(&organizer.unwrap_or_default())
        );
        Meeting::without_copy(self, reader, self.account, &name)
    }

    /// Whether to honour a cancellation that has come before its invitation. Such a cancellation does not prove who the organizer is,
    /// and outdates only invitations with the same ORGANIZER. A stranger's cancellation is not needed, because a stranger's invitation
    /// waits for the user anyway. Blocks.
    fn may_cancel_early(
        &self,
        reader: &Reader<'_>,
        message: &Component,
        sender: &EmailAddress,
    ) -> Result<bool> {
        let Some(organizer) = organizer_of(message) else {
            return Ok(false);
        };
        Ok(self.is_or_acts_for(reader, sender, &organizer)? && self.knows(reader, sender)?)
    }

    /// The command that counts an early cancellation (one that came before its invitation) towards its sender's limit, for as long as its
    /// record is kept. `None` if the sender has reached the limit. Blocks.
    fn count_early_cancellation(
        &self,
        reader: &Reader<'_>,
        message: &Component,
        sender: &EmailAddress,
    ) -> Result<Option<Command>> {
        let prefix = format!(
            "{}/cancellation/{}/",
            self.account,
            digest(&sender.base().lookup_key())
        );
        if self.remembered(reader, &prefix, MAX_EARLY_CANCELLATIONS)?.len() >= MAX_EARLY_CANCELLATIONS {
            return Ok(None);
        }

        let name = prefix + &digest(&message.uid().unwrap_or_default());
        let expires = self.groupware.node.clock.latest() + MEETING_RETENTION;
        let save = Save::new(&TRACKED, self.tenant, &name, &Tracked { expires })?;
        Ok(Some(Command::Save(save)))
    }

    /// Whether a sender is an organizer, or may write to the calendar of that colleague. SENT-BY is only a claim. Blocks.
    fn is_or_acts_for(
        &self,
        reader: &Reader<'_>,
        sender: &EmailAddress,
        organizer: &EmailAddress,
    ) -> Result<bool> {
        Ok(sender.lookup_key() == organizer.lookup_key()
            || (self.is_colleague(organizer) && self.may_act_for(reader, sender, organizer)?))
    }
}
