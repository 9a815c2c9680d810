//! Changes by the organizer: invitations, updates and cancellations. RFC 6638 §3.2.1
//!
//! Attendees are not mailed each other's answers, which would be up to 90,000 messages for one event.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    COMMENT_PARAMETER, CalendarUser, ItipMessage, Method, Participation, REPLIED_PARAMETER, Result,
    comparison::{
        ComparedEntry, ComparedEvent, InstanceKey, InstanceKeys, copy_parameters, replace_entries, sequence,
    },
    is_server_scheduled,
    kept_answers::keep_answers,
    organizer, parameter_address,
    proposals::PROPOSAL_PARAMETER,
    set_sequence, set_stamp,
};
use crate::{CalendarError, Component, MAX_ATTENDEES, Property};

/// The size limit in bytes for all messages of one change together. They are stored with the change in one command.
const MAX_SENT_OCTETS: usize = 4 << 20;

/// The limit for the work of one change: attendees times instances that are compared.
const MAX_COMPARISONS: usize = 1_000_000;

/// The parameters of ATTENDEE that a reply sets.
pub(super) const ANSWER: [&str; 7] = [
    "PARTSTAT",
    "RSVP",
    "DELEGATED-TO",
    "SCHEDULE-STATUS",
    COMMENT_PARAMETER,
    REPLIED_PARAMETER,
    PROPOSAL_PARAMETER,
];

/// What an attendee is sent. Attendees for whom it is the same share a message.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct AttendeeNotice {
    is_cancellation: bool,
    is_update: bool,
    entries: Vec<InstanceKey>,
    /// The instances to which the attendee is not invited despite being invited to the series, by their RECURRENCE-ID in Unix seconds.
    excluded: Vec<i64>,
}

pub(super) fn schedule(
    old: Option<&Component>,
    mut new: Option<&mut Component>,
    user: CalendarUser<'_>,
) -> Result<Vec<ItipMessage>> {
    let from = new.as_deref().or(old).and_then(organizer);
    let Some(from) = from.and_then(Property::address) else {
        return Ok(Vec::new());
    };
    let old = ComparedEvent::of(old);
    let changed = match &mut new {
        Some(new) => {
            keep_answers(&old, new, user);
            revise(&old, new, user)
        }
        None => BTreeSet::new(),
    };
    let (series, mut messages, mut octets) = (ComparedEvent::of(new.as_deref()), Vec::new(), 0);
    let notices = notices(&old, &series, &changed, user)?;
    // Requests are newer than cancellations, in whatever order they arrive.
    let first_stamp = if old.calendar.is_some() {
        old.next_stamp(user.now)
    } else {
        series.next_stamp(user.now)
    };
    let stamp = first_stamp + i64::from(notices.keys().any(|it| it.is_cancellation));
    for (notice, to) in notices {
        let (method, source, mut entries) = match notice.is_cancellation {
            true => (Method::Cancel, &old, cancelled(&old, &series, &notice, &to)?),
            false => (Method::Request, &series, requested(&series, &notice)?),
        };
        let Some(source) = source.calendar.filter(|_| !entries.is_empty()) else {
            continue;
        };
        for entry in &mut entries {
            set_stamp(
                entry,
                if notice.is_cancellation {
                    first_stamp
                } else {
                    stamp
                },
            );
            entry.all_mut("ORGANIZER").for_each(|it| user.set_sent_by(it));
        }
        let mut message = ItipMessage::new(method, &from, to, source, entries);
        message.is_update = notice.is_update;
        octets += message.calendar.to_bytes().len();
        if octets > MAX_SENT_OCTETS {
            return Err(CalendarError::TooLarge.into());
        }
        messages.push(message);
    }
    if let Some(new) = new.filter(|_| !messages.is_empty()) {
        new.entries_mut().for_each(|entry| set_stamp(entry, stamp));
    }
    Ok(messages)
}

/// Raises SEQUENCE and resets the attendees' answers where the organizer's change requires it. Returns the instances whose attendees
/// must be told.
fn revise(old: &ComparedEvent<'_>, new: &mut Component, user: CalendarUser<'_>) -> BTreeSet<InstanceKey> {
    let (series, mut changed, mut revisions) =
        (ComparedEvent::of(Some(new)), BTreeSet::new(), BTreeMap::new());
    for key in series.keys_with(old) {
        let Some(entry) = series.get(key) else {
            continue;
        };
        let Some(before) = old.get(key) else {
            changed.insert(key);
            continue;
        };
        let is_revived = not_cancelled(old, key).is_none() && not_cancelled(&series, key).is_some();
        let needs_answers = is_revived || series.is_rescheduled(old, key);
        // Whether the change is significant, so that SEQUENCE must rise. RFC 5546 §2.1.4
        let is_significant = !series.has_times_of(old, key)
            || not_cancelled(old, key).is_some() != not_cancelled(&series, key).is_some()
            || before
                .attendees
                .keys()
                .any(|it| !entry.attendees.contains_key(it));
        let is_changed = is_significant || !entry.reads_as(before);
        // SEQUENCE rises only with a message. Else replies to the last one would be taken for outdated.
        let sequence = match is_changed {
            true => entry
                .version
                .0
                .max(before.version.0.saturating_add(is_significant.into())),
            false => before.version.0,
        };
        changed.extend(is_changed.then_some(key));
        revisions.insert(key, (sequence, needs_answers));
    }
    for key in series.keys_with(old) {
        if let Some(least) = sequence_of_restored(old, &series, key) {
            let sent = key.filter(|_| series.entries.contains_key(&key));
            let (sequence, _) = revisions.entry(sent).or_insert((least, false));
            *sequence = least.max(*sequence);
            changed.insert(sent);
        }
    }
    // The series as a whole is sent, so that an override or an exclusion that was removed is removed for the attendees, too.
    if changed.iter().any(|key| !series.entries.contains_key(key)) {
        changed.insert(None);
    }
    // Undo in a client brings back a removed attendee with the old answer, although the cancellation has reset that answer in the
    // attendee's copy. Such an ATTENDEE line has SCHEDULE-STATUS, unlike a line that a mail program has added for an uninvited guest's
    // reply.
    let invited = BTreeSet::from_iter(old.entries.values().flat_map(|entry| entry.attendees.keys()));
    let has_stale_answer = |attendee: &Property| {
        attendee.param("SCHEDULE-STATUS").is_some()
            && attendee
                .address()
                .is_some_and(|address| !invited.contains(&address))
    };

    let keys = InstanceKeys::of(new, None);
    for entry in new.entries_mut() {
        let Some(&(sequence, needs_answers)) = revisions.get(&keys.key(entry)) else {
            continue;
        };
        set_sequence(entry, sequence);
        let others = entry.all_mut("ATTENDEE");
        let asked = others.filter(|it| needs_answers || has_stale_answer(it));
        for attendee in asked.filter(|it| !user.is(it) && is_server_scheduled(it)) {
            ask_again(attendee);
        }
    }
    changed
}

/// The SEQUENCE for an instance whose EXDATE or override the organizer has removed. It is higher than that of the last message about
/// the instance.
fn sequence_of_restored(old: &ComparedEvent<'_>, new: &ComparedEvent<'_>, key: InstanceKey) -> Option<u32> {
    let highest = new.active(key)?.version.0.max(old.active(None)?.version.0);
    match old.get(key) {
        None => Some(highest.saturating_add(2)),
        Some(_) if new.entries.contains_key(&key) || old.is_only_answer(key) => None,
        Some(before) => Some(highest.max(before.version.0).saturating_add(1)),
    }
}

pub(super) fn ask_again(attendee: &mut Property) {
    for name in ANSWER {
        attendee.remove_param(name);
    }
    attendee.set_param("PARTSTAT", Participation::NeedsAction.name());
    attendee.set_param("RSVP", "TRUE");
}

/// Makes an organizer's event a new invitation, which has no answers and supersedes its own cancellation.
pub fn invite_again(calendar: &mut Component) {
    let Some(own) = organizer(calendar).map(Property::address) else {
        return;
    };
    for entry in calendar.entries_mut() {
        set_sequence(entry, sequence(entry).saturating_add(2));
        entry
            .all_mut("ATTENDEE")
            .filter(|attendee| attendee.address() != own)
            .for_each(ask_again);
    }
}

/// Works out which requests and cancellations each attendee must be sent.
fn notices(
    old: &ComparedEvent<'_>,
    new: &ComparedEvent<'_>,
    changed: &BTreeSet<InstanceKey>,
    user: CalendarUser<'_>,
) -> Result<BTreeMap<AttendeeNotice, Vec<String>>> {
    // The new version's line for an attendee comes last, so it replaces the old one in the map.
    let entries = old.entries.values().chain(new.entries.values());
    let attendees: BTreeMap<_, _> = entries.flat_map(|entry| &entry.attendees).collect();
    let current = new.entries.values().flat_map(|entry| entry.attendees.keys());
    if current.collect::<BTreeSet<_>>().len() > MAX_ATTENDEES {
        return Err(CalendarError::TooManyAttendees.into());
    }
    let keys = new.keys_with(old).into_iter();
    let instances: Vec<_> = keys
        .map(|key| (key, [not_cancelled(old, key), not_cancelled(new, key)]))
        .collect();
    if instances.len() * attendees.len() > MAX_COMPARISONS {
        return Err(CalendarError::TooLarge.into());
    }
    let mut notices: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (address, attendee) in attendees {
        if (user.owns)(address) || !is_server_scheduled(attendee) {
            continue;
        }
        let (mut request, mut cancel) = (AttendeeNotice::default(), AttendeeNotice::default());
        let mut due = Vec::new();
        for &(key, versions) in &instances {
            let [was, is] = versions.map(|entry| entry.and_then(|entry| entry.attendees.get(address)));
            let was = was.is_some_and(|it| is_server_scheduled(it));
            let has_entry = new.entries.contains_key(&key);
            request.is_update |= was;
            match is {
                Some(is) => {
                    let is_due =
                        !was || changed.contains(&key) || is.has_param("SCHEDULE-FORCE-SEND", "REQUEST");
                    due.extend(is_due.then_some(key.filter(|_| has_entry)));
                    request.entries.extend(has_entry.then_some(key));
                }
                None => {
                    request.excluded.extend(key.filter(|_| has_entry));
                    cancel.entries.extend(was.then_some(key));
                }
            }
        }
        if due.contains(&None) {
            // No cancellation is needed: the updated series tells the attendee which instances are left.
            cancel.entries.clear();
        } else {
            (request.entries, request.excluded) = (due, Vec::new());
        }
        if cancel.entries.contains(&None) {
            // Cancelling the series cancels all instances, so those that remain are sent again.
            cancel.entries = vec![None];
            let remaining = new.entries.keys().copied();
            let attends = |key: &InstanceKey| {
                not_cancelled(new, *key).is_some_and(|it| it.attendees.contains_key(address))
            };
            request.entries = remaining.filter(attends).collect();
        }
        cancel.is_cancellation = true;
        for notice in [request, cancel].into_iter().filter(|it| !it.entries.is_empty()) {
            notices.entry(notice).or_default().push(address.clone());
        }
    }
    Ok(notices)
}

/// The entry for an instance, unless the instance or its whole series is cancelled. The master must be checked too, because organizers'
/// clients mark only the master when they cancel a series.
fn not_cancelled<'s, 'a>(series: &'s ComparedEvent<'a>, key: InstanceKey) -> Option<&'s ComparedEntry<'a>> {
    series.active(key).filter(|_| series.cancellation().is_none())
}

fn requested(new: &ComparedEvent<'_>, notice: &AttendeeNotice) -> Result<Vec<Component>> {
    let mut entries = Vec::new();
    for key in &notice.entries {
        let Some(mut entry) = new.copy(*key)? else {
            continue;
        };
        if let (None, Some(start)) = (key, entry.when("DTSTART")) {
            for at in &notice.excluded {
                entry.push(Property::from_when("EXDATE", &new.zones.at(*at, &start)));
            }
        }
        entries.push(entry);
    }
    Ok(entries)
}

/// The entries of a CANCEL, which names only the attendees whom it concerns. RFC 5546 §3.2.5
fn cancelled(
    old: &ComparedEvent<'_>,
    new: &ComparedEvent<'_>,
    notice: &AttendeeNotice,
    to: &[String],
) -> Result<Vec<Component>> {
    let mut entries = Vec::new();
    for key in &notice.entries {
        let Some(mut entry) = old.copy(*key)? else {
            continue;
        };
        let next = sequence(&entry).saturating_add(1);
        set_sequence(&mut entry, new.get(*key).map_or(next, |it| it.version.0));
        entry.set_value("STATUS", "CANCELLED");
        let is_told = |it: &Property| it.address().is_some_and(|address| to.contains(&address));
        entry
            .properties
            .retain(|it| it.name() != "ATTENDEE" || is_told(it));
        entries.push(entry);
    }
    Ok(entries)
}

/// Copies the other attendees' answers from the stored event into `new`, which comes from a client that has not seen the latest
/// answers. RFC 6638 §3.2.10
///
/// # Errors
/// Fails if the result is too large.
pub fn merge_answers(stored: &Component, new: &mut Component, user: CalendarUser<'_>) -> Result<()> {
    let (stored, series, mut merged) = (
        ComparedEvent::of(Some(stored)),
        ComparedEvent::of(Some(new)),
        BTreeMap::new(),
    );
    let answered = stored.entries.keys().filter(|key| stored.is_only_answer(**key));
    for key in series
        .entries
        .keys()
        .chain(answered)
        .copied()
        .collect::<BTreeSet<_>>()
    {
        let (Some(before), Some(mut entry)) = (stored.get(key), series.copy(key)?) else {
            continue;
        };
        let (mut has_news, mut delegates) = (false, Vec::new());
        for attendee in entry.all_mut("ATTENDEE") {
            let known = attendee.address().and_then(|it| before.attendees.get(&it));
            let Some(known) = known.filter(|_| !user.is(attendee) && is_server_scheduled(attendee)) else {
                continue;
            };
            has_news |= Participation::of(known) != Participation::of(attendee);
            let delegate = parameter_address(known, "DELEGATED-TO");
            delegates.extend(delegate.filter(|_| attendee.param("DELEGATED-TO").is_none()));
            copy_parameters(known, attendee, &ANSWER);
        }
        let listed = series.get(key).map(|it| &it.attendees);
        delegates.retain(|it| listed.is_none_or(|listed| !listed.contains_key(it)));
        let delegates = delegates.iter().filter_map(|it| before.attendees.get(it));
        entry.properties.extend(delegates.map(|it| (*it).clone()));
        if has_news || series.entries.contains_key(&key) {
            merged.insert(key, entry);
        }
    }
    replace_entries(new, merged);
    Ok(())
}
