//! Deleting a calendar tells no organizer. An update brings such a meeting back, with the answer that the organizer still has.

use calendar::{Component, Property, itip::Participation};
use message::EmailAddress;

use super::stored::StoredEvent;
use crate::{
    User,
    scheduling::{Meeting, Scheduling},
};

/// Property on an attendee's copy that an update of single instances has brought back. The answers to the rest are still missing.
pub(super) const PARTLY_RESTORED: &str = "partly-restored";

/// Whether the user has answered a meeting whose copy then was deleted together with its calendar.
pub(super) fn has_lost_answers(meeting: &Meeting) -> bool {
    meeting.expects_copy() && meeting.history.replied_at.is_some() && !meeting.history.is_cancelled
}

/// Whether only single instances of a lost copy have come back so far.
pub(super) fn is_partly_restored(stored: &StoredEvent) -> bool {
    stored.property(PARTLY_RESTORED).is_some() && stored.calendar.master().is_none()
}

impl User {
    /// Restores the user's lost answers: each unanswered entry of a copy gets the user's answer from the organizer's update that the
    /// entry was made from. Nobody else may answer for the user, so this is done only if the answers were lost, and the meeting cannot
    /// have moved without the answers being reset. May block.
    pub(super) fn restore_answers(
        &self,
        meeting: &Meeting,
        update: &Component,
        from: &EmailAddress,
        copy: &mut Component,
    ) {
        let history = &meeting.history;
        if !meeting.has_organizer(from) {
            return;
        }

        let mut update = update.clone();
        meeting.follow(&mut update);
        let scheduling = Scheduling::new(self, self.account);

        // A moved meeting needs a new answer. This server resets the answers in a colleague's meeting;
        // for an outside organizer, a higher SEQUENCE is the only sign of a move.
        let is_of_colleague = self.is_colleague(from);
        let known_sequence = history.received.as_ref().map(|(_, revision)| revision.series);

        for entry in copy.entries_mut() {
            if !is_of_colleague && may_have_moved(entry, known_sequence) {
                continue;
            }
            let Some(answer) = positive_answer(&update, entry, &scheduling) else {
                continue;
            };

            for attendee in entry.all_mut("ATTENDEE") {
                if is_own(attendee, &scheduling) && Participation::of(attendee) == Participation::NeedsAction
                {
                    attendee.set_param("PARTSTAT", answer.name());
                    attendee.remove_param("RSVP");
                }
            }
        }
    }
}

/// Whether the entry's SEQUENCE is above the last one that the organizer has sent, or one of the two is unknown.
fn may_have_moved(entry: &Component, known_sequence: Option<u32>) -> bool {
    let sequence = entry.value("SEQUENCE").unwrap_or("0").trim().parse::<u32>();
    match (sequence, known_sequence) {
        (Ok(sequence), Some(known_sequence)) => sequence > known_sequence,
        _ => true,
    }
}

/// The user's answer in the update for the same instance as `entry`, if that answer is "accepted" or "tentative".
fn positive_answer(update: &Component, entry: &Component, scheduling: &Scheduling) -> Option<Participation> {
    let instance = entry.value("RECURRENCE-ID");
    let sent = update
        .entries()
        .find(|sent| sent.value("RECURRENCE-ID") == instance)?;
    let attendee = sent
        .all("ATTENDEE")
        .find(|attendee| is_own(attendee, scheduling))?;

    let answer = Participation::of(attendee);
    matches!(answer, Participation::Accepted | Participation::Tentative).then_some(answer)
}

/// Whether the ATTENDEE line names one of the user's addresses.
fn is_own(attendee: &Property, scheduling: &Scheduling) -> bool {
    attendee
        .address()
        .is_some_and(|address| scheduling.owns(&address))
}
