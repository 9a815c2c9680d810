//! Changes by an attendee: what is allowed, and the replies. RFC 6638 §3.2.2

use std::collections::{BTreeMap, BTreeSet};

use super::{
    COMMENT_PARAMETER, CalendarUser, ItipError, ItipMessage, Method, Participation, REPLIED_PARAMETER,
    Result, Revision,
    answers::inherit_answer,
    comparison::{ComparedEvent, InstanceKey, InstanceKeys, replace_entries},
    is_server_scheduled, organizer, parameter_address,
    personal::remove_personal,
    proposals::{PROPOSAL_PARAMETER, ProposedTime, open_proposal, write_proposal},
    set_sequence, set_stamp,
};
use crate::{CalendarError, Component, Property, When};

/// The most messages that one change may cause: one for each of the owner's addresses in the event, and for each delegate.
const MAX_MESSAGES: usize = 10;

pub(super) fn schedule(
    old: Option<&Component>,
    new: Option<&mut Component>,
    user: CalendarUser<'_>,
) -> Result<Vec<ItipMessage>> {
    let versions = || [old, new.as_deref()].into_iter().flatten().filter_map(organizer);
    let Some(mut to) = versions().next().and_then(Property::address) else {
        return Ok(Vec::new());
    };
    let sends_replies = versions().all(is_server_scheduled);
    let is_forced = versions().any(|it| it.has_param("SCHEDULE-FORCE-SEND", "REPLY"));
    let last = versions().next().and_then(|it| it.param(REPLIED_PARAMETER));
    let last = last.and_then(|it| When::parse(it, None));
    let old = ComparedEvent::of(old);
    let stamp = last.map_or(user.now, |last| user.now.max(old.zones.instant(&last) + 1));

    // A client that mails its own replies also applies the updates itself, so none of its changes is refused.
    if !sends_replies {
        if let Some(new) = new
            && !matches!(check(&old, &ComparedEvent::of(Some(new)), &to, user), Ok(true))
        {
            restore_versions(&old, new);
        }
        return Ok(Vec::new());
    }
    let Some(new) = new else {
        return replies(&old, &ComparedEvent::of(None), &to, is_forced, stamp, user);
    };

    let mut is_update = false;
    if let Some(stored) = old.calendar {
        let named = organizer(new)
            .filter(|it| !user.is(it))
            .and_then(Property::address);
        match named {
            Some(named) if named == to => is_update = check(&old, &ComparedEvent::of(Some(new)), &to, user)?,
            // The client has applied an update in which somebody else takes over the meeting. RFC 5546 §3.2.2.4
            Some(named) if Revision::of(new).series > Revision::of(stored).series => {
                to = named;
                is_update = true;
            }
            _ => return Err(ItipError::OrganizerOnly("the organizer")),
        }
    }
    if let Some((address, _)) = old.get(None).and_then(|master| master.own(user)) {
        inherit_answer(&old, new, address, &BTreeSet::new());
    }

    if !is_update {
        restore_versions(&old, new);
    }
    let old = if is_update { ComparedEvent::of(None) } else { old };
    let messages = replies(&old, &ComparedEvent::of(Some(new)), &to, is_forced, stamp, user)?;
    for entry in new.entries_mut().filter(|_| !messages.is_empty()) {
        for organizer in entry.all_mut("ORGANIZER") {
            organizer.set_param(REPLIED_PARAMETER, When::utc(stamp).to_string());
        }
    }
    Ok(messages)
}

/// Restores the stored SEQUENCE and DTSTAMP in an attendee's copy. Clients raise them with every change, after which the organizer's
/// next update would be taken for an old one.
fn restore_versions(old: &ComparedEvent<'_>, new: &mut Component) {
    let keys = InstanceKeys::of(new, None);
    for entry in new.entries_mut() {
        if let Some(before) = old.get(keys.key(entry)) {
            set_sequence(entry, before.version.0);
            set_stamp(entry, before.version.1);
        }
    }
}

/// Refuses an attendee's changes to parts of the event that only the organizer may change. A higher SEQUENCE is the exception: then the
/// client has applied an update that came by mail, and the result is `true`.
fn check(
    old: &ComparedEvent<'_>,
    new: &ComparedEvent<'_>,
    organizer: &str,
    user: CalendarUser<'_>,
) -> Result<bool> {
    let mut is_update = false;
    for (key, entry) in &new.entries {
        let before = old.get(*key);
        let is_added = |(address, attendee): (&String, &&Property)| {
            before.is_none_or(|before| !before.attendees.contains_key(address))
                && address != organizer
                && !(user.owns)(address)
                && attendee.param("DELEGATED-FROM").is_none()
        };
        let what = match before {
            _ if !new.has_times_of(old, *key) => "the time",
            Some(before) if before.text != entry.text => "the title, the place and the description",
            _ if entry.attendees.iter().any(is_added) => "the attendees",
            _ => continue,
        };
        if before.is_some_and(|before| entry.version.0 <= before.version.0) {
            return Err(ItipError::OrganizerOnly(what));
        }
        is_update = true;
    }
    Ok(is_update)
}

/// A REPLY for all instances whose answer has changed, a COUNTER for each of them that has a proposal, and a REQUEST for each delegate.
/// RFC 5546 §3.2.2.3
fn replies(
    old: &ComparedEvent<'_>,
    new: &ComparedEvent<'_>,
    to: &str,
    is_forced: bool,
    stamp: i64,
    user: CalendarUser<'_>,
) -> Result<Vec<ItipMessage>> {
    let mut answers: BTreeMap<&str, Vec<Component>> = BTreeMap::new();
    let mut forwards: BTreeMap<(&str, String), Vec<Component>> = BTreeMap::new();
    let mut counters = Vec::new();
    for key in new.keys_with(old) {
        let (was, is) = (old.active(key), new.active(key));
        if was.is_none() && old.get(key).is_some() {
            // The organizer has cancelled this instance, so no reply is sent for it.
            continue;
        }
        let (was, is) = (was.and_then(|it| it.own(user)), is.and_then(|it| it.own(user)));
        let Some((from, attendee)) = is.or(was) else {
            continue;
        };
        let mut attendee = attendee.clone();
        if is.is_none() {
            attendee.set_param("PARTSTAT", Participation::Declined.name());
            attendee.remove_param("DELEGATED-TO");
            attendee.remove_param(PROPOSAL_PARAMETER);
        }
        let unanswered = Property::new("ATTENDEE", "");
        if !is_forced && state(was.map_or(&unanswered, |(_, was)| was)) == state(&attendee) {
            continue;
        }
        let Some(mut entry) = if is.is_some() { new } else { old }.copy(key)? else {
            continue;
        };
        remove_personal(&mut entry);
        let delegate = parameter_address(&attendee, "DELEGATED-TO");
        if let Some(delegate) = delegate.filter(|_| Participation::of(&attendee) == Participation::Delegated)
        {
            let mut forwarded = entry.clone();
            add_delegate(&mut forwarded, from, &delegate);
            forwards.entry((from, delegate)).or_default().push(forwarded);
        }
        let before = old.get(key).and_then(|it| it.component.text("COMMENT"));
        let comment = entry
            .text("COMMENT")
            .filter(|it| was.is_some() && Some(it) != before.as_ref());
        let comment = comment.or_else(|| attendee.param(COMMENT_PARAMETER).map(str::to_owned));
        entry.remove("COMMENT");
        entry.set_text("COMMENT", comment.unwrap_or_default());
        // Remove CLASS from the reply, since the attendee may have set it. A delegate does get CLASS, so that a private meeting stays
        // private.
        entry.remove("CLASS");
        attendee.remove_param("RSVP");
        user.set_sent_by(&mut attendee);
        let proposal = open_proposal(&attendee);
        entry.set(attendee);
        set_stamp(&mut entry, stamp);
        if let Some(time) = proposal {
            write_proposal(&mut entry, time, &new.zones);
            counters.push((Method::Counter, from, to.to_owned(), vec![entry]));
        } else {
            answers.entry(from).or_default().push(entry);
        }
    }
    if answers.len() + counters.len() + forwards.len() > MAX_MESSAGES {
        return Err(CalendarError::TooManyAttendees.into());
    }
    let Some(source) = new.calendar.or(old.calendar) else {
        return Ok(Vec::new());
    };
    let answers = answers
        .into_iter()
        .map(|(from, it)| (Method::Reply, from, to.to_owned(), it));
    let forwards = forwards
        .into_iter()
        .map(|((from, to), it)| (Method::Request, from, to, it));
    let messages = answers.chain(counters).chain(forwards);
    Ok(messages
        .map(|(method, from, to, entries)| ItipMessage::new(method, from, vec![to], source, entries))
        .collect())
}

/// The parts of an attendee's answer that a reply tells the organizer.
fn state(attendee: &Property) -> (Participation, Option<&str>, Option<&str>, Option<ProposedTime>) {
    let [delegate, comment] = ["DELEGATED-TO", COMMENT_PARAMETER].map(|name| attendee.param(name));
    (
        Participation::of(attendee),
        delegate,
        comment,
        open_proposal(attendee),
    )
}

/// Lists the delegate of an attendee, in place of an earlier one.
pub(super) fn add_delegate(entry: &mut Component, delegator: &str, delegate: &str) {
    let is_delegate = |it: &Property| it.address().as_deref() == Some(delegate);
    if entry.all("ATTENDEE").any(is_delegate) {
        return;
    }
    let is_earlier = |it: &Property| parameter_address(it, "DELEGATED-FROM").as_deref() == Some(delegator);
    entry.properties.retain(|it| !is_earlier(it));
    let attendee = Property::new("ATTENDEE", format!("mailto:{delegate}"));
    let attendee = attendee.with_param("DELEGATED-FROM", format!("mailto:{delegator}"));
    entry.push(attendee.with_param("RSVP", "TRUE"));
}

/// Removes `SCHEDULE-AGENT=CLIENT` from ORGANIZER, so that the server mails the attendee's replies instead of the client.
pub fn reply_through_server(calendar: &mut Component) {
    for organizer in calendar
        .entries_mut()
        .filter_map(|entry| entry.get_mut("ORGANIZER"))
    {
        if organizer.has_param("SCHEDULE-AGENT", "CLIENT") {
            organizer.remove_param("SCHEDULE-AGENT");
        }
    }
}

/// Adds `address` as an ATTENDEE to an invitation that does not list the calendar's owner, because it came through a mailing list or
/// was forwarded.
pub fn join(message: &mut Component, address: &str, user: CalendarUser<'_>) {
    if !message
        .entries()
        .flat_map(|it| it.all("ATTENDEE"))
        .any(|it| user.is(it))
    {
        let attendee = Property::new("ATTENDEE", format!("mailto:{address}"));
        message
            .entries_mut()
            .for_each(|entry| entry.push(attendee.clone()));
    }
}

/// Sets the calendar owner's participation status (PARTSTAT) for one instance, or for all if `instance` is `None`. `choose` returns the
/// status, given the Unix time of an entry's RECURRENCE-ID.
///
/// # Errors
/// Fails if the owner is not invited to the event or instance.
pub fn answer(
    calendar: &mut Component,
    instance: Option<i64>,
    comment: Option<&str>,
    user: CalendarUser<'_>,
    choose: impl Fn(Option<i64>) -> Participation,
) -> Result<()> {
    if organizer(calendar).is_none_or(|it| user.is(it)) {
        return Err(ItipError::NotApplicable(
            "the event is not an invitation from somebody else",
        ));
    }
    let (series, mut answered) = (ComparedEvent::of(Some(calendar)), BTreeMap::new());
    let keys: Vec<InstanceKey> = match instance {
        Some(_) => vec![instance],
        None => series.entries.keys().copied().collect(),
    };
    for key in keys {
        let is_invited = series.active(key).is_some_and(|it| it.own(user).is_some());
        let Some(mut entry) = series.copy(key)?.filter(|_| is_invited) else {
            continue;
        };
        for attendee in entry.all_mut("ATTENDEE").filter(|it| user.is(it)) {
            for name in ["RSVP", "DELEGATED-TO", COMMENT_PARAMETER, PROPOSAL_PARAMETER] {
                attendee.remove_param(name);
            }
            attendee.set_param("PARTSTAT", choose(key).name());
            if let Some(comment) = comment.filter(|it| !it.is_empty()) {
                attendee.set_param(COMMENT_PARAMETER, comment);
            }
        }
        answered.insert(key, entry);
    }
    if answered.is_empty() {
        return Err(ItipError::NotApplicable(
            "the event is cancelled, or you are not invited to it",
        ));
    }
    replace_entries(calendar, answered);
    Ok(())
}
