//! Applies a message to the recipient's copy of an event.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    COMMENT_PARAMETER, CalendarUser, History, ItipError, Method, Participation, REPLIED_PARAMETER, Result,
    answers::{OWN_ANSWER, inherit_answer},
    attendee::add_delegate,
    check_organizers,
    comparison::{ComparedEntry, ComparedEvent, InstanceKey, copy_parameters, replace_entries},
    organizer, parameter_address,
    personal::keep_personal,
    proposals::keep_proposal,
    remove_private, set_sequence, set_stamp,
};
use crate::{
    CalendarError, Component, MAX_ATTENDEES, MAX_OBJECT_SIZE, Property, When, instances::include_instances,
};

/// The most bytes of a reply's comment that are kept.
const MAX_COMMENT_OCTETS: usize = 500;
/// Seconds by which the clock of a reply's sender may be ahead.
const MAX_CLOCK_ERROR: i64 = 3600;

fn refuse<T>(why: &'static str) -> Result<T> {
    Err(ItipError::NotApplicable(why))
}

/// The authority by which a scheduling message is applied: who vouches for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Authority<'a> {
    /// The proven address of its sender, which must be that of the organizer or of the attendee who replies.
    Sender(&'a str),
    /// The sender is known to speak for the organizer, and may name another ORGANIZER. A reply is taken as its author's.
    Organizer,
    /// The user has decided to take the message, whoever has sent it, and even if it is not newer.
    User,
}

/// Applies a message and returns the updated object. The caller has authenticated the sender `from`. `stored` is the object with the
/// same UID.
///
/// # Errors
/// Fails with the reason if the message changes nothing.
pub fn receive(
    stored: Option<&Component>,
    message: &Component,
    from: &str,
    user: CalendarUser<'_>,
) -> Result<Component> {
    receive_with(
        stored,
        message,
        Authority::Sender(from),
        &History::default(),
        user,
    )
}

/// Applies a message and returns the updated object. With the `history` of the meeting, only the organizer's revisions of `stored`
/// count.
///
/// # Errors
/// Fails with the reason if the message changes nothing.
pub fn receive_with(
    stored: Option<&Component>,
    message: &Component,
    authority: Authority<'_>,
    history: &History,
    user: CalendarUser<'_>,
) -> Result<Component> {
    let method = Method::of(message);
    if !matches!(method, Method::Request | Method::Cancel | Method::Reply) {
        return refuse("it is not an invitation, a cancellation or a reply");
    }
    let first = message.entries().next().map(|entry| (entry.name(), entry.uid()));
    let mut entries = message
        .entries()
        .chain(stored.into_iter().flat_map(Component::entries));
    if !matches!(first, Some(("VEVENT" | "VTODO", Some(_))))
        || !entries.all(|entry| Some((entry.name(), entry.uid())) == first)
    {
        return refuse("it is not about exactly one event or task");
    }
    check_organizers(message)?;
    if stored.is_none() && method != Method::Request {
        return refuse("the event is not in the calendar");
    }
    let is_overruled = authority == Authority::User;
    let named = organizer(message);
    let Some(known) = organizer(stored.unwrap_or(message)).or(named.filter(|_| is_overruled)) else {
        return refuse("the event has no organizer");
    };

    let mut old = ComparedEvent::of(stored);
    let new = ComparedEvent::in_series(Some(message), stored);
    if is_overruled {
        forget_later_overrides(&mut old, &new, method);
        old.entries
            .values_mut()
            .for_each(|entry| entry.version = (0, i64::MIN));
    } else if method != Method::Reply {
        history.discount_saves(&mut old, &new);
    }

    let author = super::author(message)
        .and_then(Property::address)
        .unwrap_or_default();
    let (from, is_organizer) = match authority {
        Authority::Sender(from) => (from, is_sent_by(known, from, stored.is_some())),
        Authority::Organizer | Authority::User => (author.as_str(), true),
    };
    let is_taken_over = method != Method::Reply && named.map(Property::address) != Some(known.address());
    let may_take_over = !matches!(authority, Authority::Sender(_)) && named.is_some_and(|it| !user.is(it));
    let is_invited = new.entries.values().any(|entry| entry.own(user).is_some());
    let changed = match method {
        Method::Reply if user.is(known) => reply(&old, &new, from, user.now, is_overruled)?,
        Method::Reply => return refuse("the recipient is not the organizer"),
        _ if user.is(known) && !(is_overruled && is_taken_over) => {
            return refuse("the recipient is the organizer");
        }
        _ if !is_organizer => return refuse("the sender is not the organizer"),
        _ if is_taken_over && !may_take_over => return refuse("it names another organizer"),
        Method::Cancel => cancel(&old, &new, user)?,
        _ if !is_invited => return refuse("the recipient is not an attendee"),
        _ => request(&old, &new, user)?,
    };
    // A copy of single instances has no master that could hold the version of the series.
    let lacks_master = stored.is_some_and(|copy| copy.master().is_none());
    let is_late = lacks_master && method != Method::Reply && history.is_behind_series(message);
    if changed.is_empty() || (is_late && !is_overruled) {
        return Err(ItipError::Outdated);
    }
    let is_whole = method == Method::Request && changed.contains_key(&None);
    let mut result = stored.cloned().unwrap_or_else(Component::calendar);
    result
        .components
        .retain(|it| !is_whole || it.name() == "VTIMEZONE");
    // The zones of a REQUEST replace those of the same name.
    let zones = message
        .children("VTIMEZONE")
        .filter(|_| method == Method::Request);
    let zones: BTreeMap<_, _> = zones.map(|zone| (zone.value("TZID"), zone)).collect();
    result
        .components
        .retain(|it| it.name() != "VTIMEZONE" || !zones.contains_key(&it.value("TZID")));
    result.components.splice(..0, zones.into_values().cloned());
    let is_requested = |entry: &Component| method == Method::Request && !entry.is("STATUS", "CANCELLED");
    let requested = changed.iter().filter(|(_, entry)| is_requested(entry));
    let requested = requested.filter_map(|(key, _)| *key).collect();
    replace_entries(&mut result, changed);
    include_instances(&mut result, &requested);
    if method == Method::Reply {
        inherit_answer(&old, &mut result, from, &new.entries.keys().copied().collect());
    } else if let Some(named) = named {
        set_organizer(&mut result, named);
    }
    result.add_missing_zones();
    Ok(result)
}

/// If the user applies an older invitation again, drops the stored overrides (changed instances) that this invitation lacks, because
/// they may be forged. Overrides that only record an answer are kept.
fn forget_later_overrides(old: &mut ComparedEvent<'_>, new: &ComparedEvent<'_>, method: Method) {
    let masters = old.get(None).zip(new.get(None));
    let goes_back = masters.is_some_and(|(stored, arriving)| arriving.version <= stored.version);
    if method != Method::Request || !goes_back {
        return;
    }

    let is_later = |key: &InstanceKey| !new.entries.contains_key(key) && !old.is_only_answer(*key);
    let later: BTreeSet<_> = old.entries.keys().copied().filter(is_later).collect();
    old.entries.retain(|key, _| !later.contains(key));
}

/// Whether a sender is the organizer, or is named in its SENT-BY.
fn is_sent_by(organizer: &Property, from: &str, is_stored: bool) -> bool {
    // In a new event SENT-BY is only the sender's own claim, which must not reach beyond the proven domain.
    let domain = |address: &str| address.rsplit_once('@').map(|(_, domain)| domain.to_owned());
    let trusts_sent_by = is_stored || organizer.address().is_some_and(|it| domain(&it) == domain(from));
    let sent_by = parameter_address(organizer, "SENT-BY").filter(|_| trusts_sent_by);
    [organizer.address(), sent_by].contains(&Some(from.to_owned()))
}

/// Gives a new organizer to the entries that the message has not replaced, because all must have the same.
fn set_organizer(calendar: &mut Component, named: &Property) {
    for entry in calendar.entries_mut() {
        let known = entry.get("ORGANIZER");
        if known.map(Property::address) == Some(named.address()) {
            continue;
        }

        let mut line = Property::new("ORGANIZER", named.value());
        copy_parameters(named, &mut line, &["CN", "EMAIL", "SENT-BY"]);
        if let Some(known) = known {
            copy_parameters(known, &mut line, &["SCHEDULE-AGENT"]);
        }
        entry.set(line);
    }
}

type Entries = BTreeMap<InstanceKey, Component>;

/// Applies a REQUEST. If it has a master, returns all entries of the new object; otherwise the overrides that are newer than the
/// stored ones.
fn request(old: &ComparedEvent<'_>, new: &ComparedEvent<'_>, user: CalendarUser<'_>) -> Result<Entries> {
    let is_newer = |key, entry: &ComparedEntry<'_>| {
        let known = old.get(key).or_else(|| old.get(None));
        known.is_none_or(|known| entry.version > known.version)
            && (key.is_none() || old.cancellation().is_none_or(|it| entry.version.1 > it.version.1))
    };
    let (master, mut entries, mut octets) = (new.get(None), Entries::new(), 0);
    if master.is_some_and(|master| !is_newer(None, master)) {
        return Ok(entries);
    }
    let stored = old.entries.keys().filter(|_| master.is_some());
    let is_rescheduled = new.is_rescheduled(old, None);

    for key in new.entries.keys().chain(stored).copied().collect::<BTreeSet<_>>() {
        let Some(entry) = new.get(key) else {
            continue;
        };
        let has_overtaken = |stored: &ComparedEntry<'_>| match (key, old.get(None)) {
            (None, _) => false,
            _ if new.entries.contains_key(&key) => {
                stored.version.0 >= entry.version.0 && stored.version.1 > entry.version.1
            }
            (_, Some(series)) => is_sent_after(stored, entry, series.version.0),
            (_, None) => stored.version.1 > entry.version.1,
        };
        let is_taken = match new.entries.contains_key(&key) {
            true => master.is_some() || is_newer(key, entry),
            false => old.is_only_answer(key),
        };
        let taken = if master.is_some() && old.entries.get(&key).is_some_and(has_overtaken) {
            old.copy(key)?
        } else if is_taken {
            let keeps_answer = !new.is_rescheduled(old, key);
            let private = old.get(key).map(|it| it.component).filter(|it| it.is_private());
            new.copy(key)?.map(|mut entry| {
                // Keep the recipient's CLASS: the organizer must not reveal a private event to those with whom the recipient shares
                // the calendar.
                if let Some(class) = private.and_then(|it| it.get("CLASS")) {
                    entry.set(class.clone());
                }
                // A cancellation resets the recipient's answer, but keeps the recipient's own alarms and properties.
                personalize(
                    entry,
                    old.get(key),
                    keeps_answer && old.active(key).is_some(),
                    user,
                )
            })
        } else if !is_rescheduled && stays(old, new, key) && new.copy(key)?.is_some() {
            old.copy(key)?
        } else {
            None
        };
        octets += taken.as_ref().map_or(0, |it| it.to_bytes().len());
        if octets > MAX_OBJECT_SIZE {
            return Err(CalendarError::TooLarge.into());
        }
        entries.extend(taken.map(|it| (key, it)));
    }
    Ok(entries)
}

/// Whether a stored override was sent after a master that arrives now. `known_sequence` is that of the stored master.
///
/// SEQUENCE comes first (RFC 5546 §2.1.5), but an instance may have a SEQUENCE counter apart from its series. Only a SEQUENCE between
/// those of the two masters shows that both share one counter. Otherwise DTSTAMP decides.
fn is_sent_after(stored: &ComparedEntry<'_>, master: &ComparedEntry<'_>, known_sequence: u32) -> bool {
    let (sequence, stamp) = stored.version;
    let is_between = known_sequence < sequence && sequence < master.version.0;
    !is_between && stamp > master.version.1
}

/// Whether a stored override (a changed instance) is kept although the organizer's new version of the series lacks it. It is kept if
/// the sender is Google, which always leaves overrides out, or if the series' SEQUENCE has not risen and is below the override's. RFC
/// 5546 §2.1.5
fn stays(old: &ComparedEvent<'_>, new: &ComparedEvent<'_>, key: InstanceKey) -> bool {
    let producer = new.calendar.and_then(|message| message.value("PRODID"));
    let [before, now, of_instance] =
        [old.get(None), new.get(None), old.get(key)].map(|entry| entry.map(|it| it.version.0));
    producer.is_some_and(|it| it.starts_with("-//Google")) || (now <= before && now < of_instance)
}

/// Takes an entry that the organizer has sent, and puts in the recipient's own answer, alarms and personal properties from the stored
/// entry `before`. Nobody but the recipient can set these.
fn personalize(
    mut entry: Component,
    before: Option<&ComparedEntry<'_>>,
    keeps_answer: bool,
    user: CalendarUser<'_>,
) -> Component {
    remove_private(&mut entry);
    let answer = before.and_then(|it| it.own(user)).filter(|_| keeps_answer);
    for attendee in entry.all_mut("ATTENDEE").filter(|it| user.is(it)) {
        // An instance that the recipient has deleted comes back as declined.
        if Participation::of(attendee) != Participation::Declined {
            attendee.set_param("PARTSTAT", Participation::NeedsAction.name());
        }
        attendee.remove_param("DELEGATED-TO");
        if let Some((_, answer)) = answer {
            copy_parameters(answer, attendee, &OWN_ANSWER);
        }
    }
    let Some(before) = before.map(|it| it.component) else {
        return entry;
    };
    keep_personal(before, &mut entry, keeps_answer);
    if let Some((known, organizer)) = before.get("ORGANIZER").zip(entry.get_mut("ORGANIZER")) {
        copy_parameters(known, organizer, &["SCHEDULE-AGENT", REPLIED_PARAMETER]);
    }
    entry
}

/// Applies a CANCEL. Cancelled entries stay: the user sees what has happened, and an older invitation cannot bring them back.
fn cancel(old: &ComparedEvent<'_>, new: &ComparedEvent<'_>, user: CalendarUser<'_>) -> Result<Entries> {
    let mut entries = Entries::new();
    let is_invited = old.entries.values().any(|it| it.own(user).is_some());
    for (key, entry) in &new.entries {
        let id = entry.component.get("RECURRENCE-ID");
        if id.is_some_and(|id| id.param("RANGE").is_some()) {
            return refuse("it cancels a range of instances");
        }
        // A cancellation that lists no attendees applies to every recipient.
        if !is_invited || (!entry.attendees.is_empty() && entry.own(user).is_none()) {
            return refuse("the recipient is not an attendee");
        }
        if old.get(*key).is_some_and(|known| entry.version <= known.version) {
            continue;
        }
        // An override that was sent later is an invitation to that instance alone.
        let known_sequence = old.get(None).map_or(0, |master| master.version.0);
        let earlier = old
            .entries
            .iter()
            .filter(|(_, it)| key.is_none() && !is_sent_after(it, entry, known_sequence));
        for instance in earlier.map(|(key, _)| *key).chain([*key]) {
            if let Some(mut cancelled) = old.copy(instance)? {
                cancelled.set_value("STATUS", "CANCELLED");
                cancelled.components.retain(|it| it.name() != "VALARM");
                if instance == *key {
                    set_sequence(&mut cancelled, entry.version.0);
                    set_stamp(&mut cancelled, entry.version.1);
                }
                entries.insert(instance, cancelled);
            }
        }
    }
    Ok(entries)
}

/// Applies a REPLY: takes the sender's own answer, with its comment and delegate, and nothing else.
fn reply(
    old: &ComparedEvent<'_>,
    new: &ComparedEvent<'_>,
    from: &str,
    now: i64,
    is_overruled: bool,
) -> Result<Entries> {
    let (mut entries, mut why) = (Entries::new(), "it has no answer of its sender");
    let mut has_delegate = false;
    for (key, entry) in &new.entries {
        let Some(answer) = entry.attendees.get(from) else {
            continue;
        };
        let known = old
            .active(*key)
            .and_then(|it| Some((it, it.attendees.get(from)?)));
        let Some((known, attendee)) = known else {
            why = "the sender is not an attendee";
            continue;
        };
        let last = attendee
            .param(REPLIED_PARAMETER)
            .and_then(|it| When::parse(it, None))
            .filter(|_| !is_overruled);
        if entry.version.0 < known.version.0
            || last.is_some_and(|it| entry.version.1 < old.zones.instant(&it))
        {
            why = "it answers an earlier version, or a later reply has arrived";
            continue;
        }
        let Some(mut changed) = old.copy(*key)? else {
            why = "the event has no such instance";
            continue;
        };
        // A DTSTAMP in the future would make all later replies look outdated.
        let stamp = if entry.version.1 > now + MAX_CLOCK_ERROR {
            now
        } else {
            entry.version.1
        };
        let comment = entry.component.text("COMMENT");
        let comment = comment.as_deref().or_else(|| answer.param(COMMENT_PARAMETER));
        let participation = Participation::of(answer);
        let delegate =
            parameter_address(answer, "DELEGATED-TO").filter(|_| participation == Participation::Delegated);
        for attendee in changed.all_mut("ATTENDEE") {
            if attendee.address().as_deref() != Some(from) {
                continue;
            }
            for name in ["RSVP", "DELEGATED-TO", COMMENT_PARAMETER] {
                attendee.remove_param(name);
            }
            attendee.set_param("PARTSTAT", participation.name());
            attendee.set_param("SCHEDULE-STATUS", "2.0");
            keep_proposal(answer, attendee);
            attendee.set_param(REPLIED_PARAMETER, When::utc(stamp).to_string());
            if let Some(comment) = comment.map(str::trim).filter(|it| !it.is_empty()) {
                let (kept, _) = comment.split_at(comment.floor_char_boundary(MAX_COMMENT_OCTETS));
                attendee.set_param(COMMENT_PARAMETER, kept);
            }
            if let Some(delegate) = &delegate {
                attendee.set_param("DELEGATED-TO", format!("mailto:{delegate}"));
            }
        }
        if let Some(delegate) = &delegate {
            if attendee.param("DELEGATED-FROM").is_some() {
                return refuse("a delegate cannot name another delegate");
            }
            add_delegate(&mut changed, from, delegate);
            has_delegate = true;
        }
        entries.insert(*key, changed);
    }
    if has_delegate {
        check_delegates(old, &entries, from)?;
    }
    if entries.is_empty() {
        refuse(why)
    } else {
        Ok(entries)
    }
}

/// The organizer's next change is mailed to all attendees, so an attendee may add only one delegate, in all instances together.
fn check_delegates(old: &ComparedEvent<'_>, changed: &Entries, from: &str) -> Result<()> {
    let kept = old.entries.iter().filter(|(key, _)| !changed.contains_key(*key));
    let (mut all, mut delegates) = (BTreeSet::new(), BTreeSet::new());
    let entries = kept.map(|(_, it)| it.component).chain(changed.values());
    for attendee in entries.flat_map(|entry| entry.all("ATTENDEE")) {
        all.insert(attendee.address());
        if parameter_address(attendee, "DELEGATED-FROM").as_deref() == Some(from) {
            delegates.insert(attendee.address());
        }
    }
    if delegates.len() > 1 {
        return refuse("an attendee can have only one delegate");
    }
    if all.len() > MAX_ATTENDEES {
        return Err(CalendarError::TooManyAttendees.into());
    }
    Ok(())
}
