//! Carries answers from one copy of an event to another, and from a series to its instances.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    COMMENT_PARAMETER, CalendarUser, Participation, Result,
    comparison::{ComparedEvent, InstanceKey, InstanceKeys, copy_parameters, replace_entries},
    organizer,
    proposals::PROPOSAL_PARAMETER,
};
use crate::{Component, Property};

/// The parameters of ATTENDEE that the attendee sets.
pub(super) const OWN_ANSWER: [&str; 5] = [
    "PARTSTAT",
    "RSVP",
    "DELEGATED-TO",
    COMMENT_PARAMETER,
    PROPOSAL_PARAMETER,
];

/// An attendee's copy with the answer of a client that had not seen that copy.
#[non_exhaustive]
pub struct EarlyAnswer {
    /// The updated copy of the event, which is to be stored.
    pub calendar: Component,
    /// Whether the answer differs from the one in the stored copy.
    pub is_new: bool,
}

/// Copies the attendee's answer and alarms from `given` into the stored event. A client has made `given` from an invitation mail or
/// from an older copy of the event. `None` if `given` has no answer, or answers for a time that the event no longer has.
///
/// # Errors
/// Fails if the result is too large.
pub fn early_answer(
    stored: &Component,
    given: &Component,
    user: CalendarUser<'_>,
) -> Result<Option<EarlyAnswer>> {
    if !is_copy_of_attendee(stored, given, user) {
        return Ok(None);
    }
    let old = ComparedEvent::of(Some(stored));
    let new = ComparedEvent::in_series(Some(given), Some(stored));

    let mut entries = BTreeMap::new();
    let mut is_new = false;
    for (&key, entry) in &new.entries {
        let Some((address, answer)) = entry.own(user) else {
            continue;
        };
        let Some(known) = old.active(key) else { continue };
        if Participation::of(answer) == Participation::NeedsAction {
            continue;
        }

        if !old.has_times_of(&new, key) && entry.version.0 > known.version.0 {
            // The client has applied an update from the organizer that this server has not stored.
            entries.insert(key, entry.component.clone());
            is_new = true;
        } else if !old.is_rescheduled(&new, key)
            && let Some(mut answered) = old.copy(key)?
        {
            for attendee in answered.all_mut("ATTENDEE").filter(|attendee| user.is(attendee)) {
                copy_parameters(answer, attendee, &OWN_ANSWER);
            }
            copy_own_details(entry.component, &mut answered);
            entries.insert(key, answered);
            is_new |= known.answer_of(address) != entry.answer_of(address);
        }
    }

    // An instance that the client has deleted must not come back silently.
    if entries.is_empty() || new.excluded.iter().any(|at| old.active(Some(*at)).is_some()) {
        return Ok(None);
    }
    let mut calendar = stored.clone();
    replace_entries(&mut calendar, entries);
    calendar.add_missing_zones();
    if let Some(of_client) = organizer(given) {
        for own in calendar
            .entries_mut()
            .filter_map(|entry| entry.get_mut("ORGANIZER"))
        {
            copy_parameters(of_client, own, &["SCHEDULE-AGENT"]);
        }
    }
    Ok(Some(EarlyAnswer { calendar, is_new }))
}

fn copy_own_details(from: &Component, to: &mut Component) {
    for name in ["TRANSP", "CATEGORIES", "COLOR", "COMMENT"] {
        if let Some(property) = from.get(name) {
            to.set(property.clone());
        }
    }
    if from.is_private() {
        to.set_value("CLASS", "PRIVATE");
    }
    if from.children("VALARM").next().is_some() {
        to.components.retain(|child| child.name() != "VALARM");
        to.components.extend(from.children("VALARM").cloned());
    }
}

/// Whether both copies have the same organizer, who is not the user.
fn is_copy_of_attendee(copy: &Component, other: &Component, user: CalendarUser<'_>) -> bool {
    organizer(copy)
        .is_some_and(|own| !user.is(own) && organizer(other).map(Property::address) == Some(own.address()))
}

/// Copies the answers of the other attendees from the organizer's copy to the user's, without their comments. Returns whether
/// any was new. RFC 6638 §4.2
///
/// # Errors
/// Fails if the result is too large.
pub fn share_answers(of_organizer: &Component, copy: &mut Component, user: CalendarUser<'_>) -> Result<bool> {
    if !is_copy_of_attendee(copy, of_organizer, user) {
        return Ok(false);
    }
    let source = ComparedEvent::of(Some(of_organizer));
    let target = ComparedEvent::in_series(Some(copy), Some(of_organizer));

    let mut entries = BTreeMap::new();
    for key in source.keys_with(&target) {
        let (Some(newest), Some(known)) = (source.active(key), target.active(key)) else {
            continue;
        };
        if newest.own(user).is_none() || source.is_rescheduled(&target, key) {
            continue;
        }

        // An instance without an override shows the answers of the master, which is updated too.
        let shown = if target.entries.contains_key(&key) {
            known
        } else {
            source.get(None).unwrap_or(known)
        };
        let mut others = known
            .attendees
            .keys()
            .filter(|address| newest.attendees.contains_key(*address));
        if others
            .any(|address| newest.answer_of(address) != shown.answer_of(address) && !(user.owns)(address))
            && let Some(mut entry) = target.copy(key)?
        {
            for attendee in entry.all_mut("ATTENDEE").filter(|attendee| !user.is(attendee)) {
                if let Some(answer) = attendee
                    .address()
                    .and_then(|address| newest.attendees.get(&address))
                {
                    copy_parameters(answer, attendee, &["PARTSTAT", "RSVP"]);
                }
            }
            entries.insert(key, entry);
        }
    }

    let has_news = !entries.is_empty();
    replace_entries(copy, entries);
    Ok(has_news)
}

/// Copies an attendee's answer for the whole series into the overrides that exist only because somebody else has answered that
/// instance. `explicit` lists the instances that were answered together with the series.
pub(super) fn inherit_answer(
    old: &ComparedEvent<'_>,
    new: &mut Component,
    address: &str,
    explicit: &BTreeSet<InstanceKey>,
) {
    let before = old.get(None).and_then(|master| master.answer_of(address));
    let answer = new.master().and_then(|master| {
        master
            .all("ATTENDEE")
            .find(|it| it.address().as_deref() == Some(address))
    });
    let Some(answer) = answer
        .filter(|answer| Some(Participation::of(answer)) != before)
        .cloned()
    else {
        return;
    };

    let keys = InstanceKeys::of(new, None);
    for entry in new.entries_mut() {
        let key = keys.key(entry);
        let has_followed = old
            .entries
            .get(&key)
            .is_some_and(|known| known.answer_of(address) == before);
        if !has_followed || !old.is_only_answer(key) || explicit.contains(&key) {
            continue;
        }
        for attendee in entry.all_mut("ATTENDEE") {
            if attendee.address().as_deref() == Some(address) && Some(Participation::of(attendee)) == before {
                copy_parameters(&answer, attendee, &["PARTSTAT", "RSVP"]);
            }
        }
    }
}
