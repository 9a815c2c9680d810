//! Proposals of another time: COUNTER and DECLINECOUNTER. RFC 5546 §3.2.7, §3.2.8
//!
//! Google Calendar and Outlook send an answer and its proposal as one COUNTER, and so does this server. The attendee's copy and the
//! organizer's keep the proposal in a parameter of ATTENDEE, until the meeting moves or the attendee answers again.

use std::collections::BTreeMap;

use super::{
    CalendarUser, ItipError, ItipMessage, Method, Participation, Result,
    comparison::{ComparedEntry, ComparedEvent, InstanceKey, InstanceKeys, replace_entries},
    organizer, set_stamp,
};
use crate::{Component, Length, Property, When, Zones, time::DAY};

/// The parameter of ATTENDEE that holds a proposal: `start/end`, or `start/end/DECLINED`. It is never mailed.
pub(super) const PROPOSAL_PARAMETER: &str = "X-PROPOSED-TIME";
const DECLINED: &str = "DECLINED";
const DECLINE_METHOD: &str = "DECLINECOUNTER";

/// Outlook reads the meeting's present time from these properties of a COUNTER. MS-OXCICAL
const ORIGINAL_START: &str = "X-MS-OLK-ORIGINALSTART";
const ORIGINAL_END: &str = "X-MS-OLK-ORIGINALEND";

/// The beginning of the year 9000, in Unix seconds. Arithmetic with later times could leave the years that can be written.
const LATEST: i64 = 221_845_392_000;

/// The time of a proposal, in Unix seconds. Days begin at midnight in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProposedTime {
    /// The start, in Unix seconds.
    pub start: i64,
    /// The end (exclusive), in Unix seconds.
    pub end: i64,
    /// Whether whole days are proposed.
    pub is_all_day: bool,
}

impl ProposedTime {
    /// A proposed time from `start` to `end`, in Unix seconds.
    pub const fn new(start: i64, end: i64) -> Self {
        Self {
            start,
            end,
            is_all_day: false,
        }
    }

    /// Whole days, from one midnight in UTC to another.
    pub const fn days(start: i64, end: i64) -> Self {
        Self {
            start,
            end,
            is_all_day: true,
        }
    }

    /// The time of the main entry of a message, which for a COUNTER is the proposed one.
    pub fn of_message(message: &Component) -> Option<Self> {
        Self::of_entry(message.main()?, &Zones::of(message))
    }

    fn of_entry(entry: &Component, zones: &Zones) -> Option<Self> {
        let start = entry.when("DTSTART")?;
        let usual = Length::from_seconds(if start.is_date() { DAY } else { 0 });
        let length = entry.value("DURATION").and_then(Length::parse).unwrap_or(usual);
        let end = match entry.when("DTEND") {
            Some(end) => zones.instant(&end),
            None => zones.after(&start, length),
        };
        Some(Self {
            start: zones.instant(&start),
            end,
            is_all_day: start.is_date(),
        })
    }

    /// Start and end as days, or as times in UTC.
    pub fn whens(self) -> [When; 2] {
        [self.start, self.end].map(|instant| {
            let time = When::utc(instant);
            if self.is_all_day {
                When::Date(time.civil().date())
            } else {
                time
            }
        })
    }

    fn check(self) -> Result<()> {
        if self.end < self.start || (self.is_all_day && self.end == self.start) {
            return Err(ItipError::NotApplicable(
                "the proposed time ends before it begins",
            ));
        }
        if self.start < 0 || self.end > LATEST {
            return Err(ItipError::NotApplicable(
                "the proposed time is not between the years 1970 and 9000",
            ));
        }
        Ok(())
    }

    /// Gives an entry this time. The entry keeps its time zone.
    fn apply_to(self, entry: &mut Component, zones: &Zones) {
        let present = entry
            .when("DTSTART")
            .filter(|it| !it.is_date() && !self.is_all_day);
        let [start, end] = match present {
            Some(like) => [zones.at(self.start, &like), zones.at(self.end, &like)],
            None => self.whens(),
        };
        entry.set(Property::from_when("DTSTART", &start));
        entry.set(Property::from_when("DTEND", &end));
        entry.remove("DURATION");
    }
}

/// What an attendee has proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Proposal {
    /// When the attendee would like to meet.
    pub time: ProposedTime,
    /// Whether the organizer has declined the proposal.
    pub is_declined: bool,
}

impl Proposal {
    /// The proposal that a stored event keeps in an ATTENDEE.
    pub fn of(attendee: &Property) -> Option<Self> {
        let mut pieces = attendee.param(PROPOSAL_PARAMETER)?.split('/');
        let start = When::parse(pieces.next()?, None)?;
        let end = When::parse(pieces.next()?, None)?;
        let time = ProposedTime {
            start: start.local(),
            end: end.local(),
            is_all_day: start.is_date(),
        };
        Some(Self {
            time,
            is_declined: pieces.next() == Some(DECLINED),
        })
    }

    fn store(time: ProposedTime, attendee: &mut Property) {
        let [start, end] = time.whens();
        attendee.set_param(PROPOSAL_PARAMETER, format!("{start}/{end}"));
    }

    fn store_declined(time: ProposedTime, attendee: &mut Property) {
        let [start, end] = time.whens();
        attendee.set_param(PROPOSAL_PARAMETER, format!("{start}/{end}/{DECLINED}"));
    }
}

/// What has become of a COUNTER in the organizer's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProposalState {
    /// The organizer can move the meeting, or decline.
    Open,
    /// The proposal is for a whole series, whose rule and exceptions the organizer must change by hand. It can be declined.
    ForSeries,
    /// The meeting has the proposed time.
    Accepted,
    /// The organizer has declined the proposal.
    Declined,
}

/// The time that an attendee has proposed, unless the organizer has declined it.
pub(super) fn open_proposal(attendee: &Property) -> Option<ProposedTime> {
    Proposal::of(attendee)
        .filter(|it| !it.is_declined)
        .map(|it| it.time)
}

/// Copies the proposal of a received answer to the organizer's copy. An answer without one withdraws the last.
pub(super) fn keep_proposal(answer: &Property, attendee: &mut Property) {
    match open_proposal(answer) {
        Some(time) => Proposal::store(time, attendee),
        None => attendee.remove_param(PROPOSAL_PARAMETER),
    }
}

/// Whether the organizer's entry `known` has recorded the new time that the attendee proposes in `answer`. True if `answer` proposes no
/// time.
pub(super) fn has_proposal_of(known: &ComparedEntry<'_>, answer: &ComparedEntry<'_>, attendee: &str) -> bool {
    let time = |entry: &ComparedEntry<'_>| Some(Proposal::of(entry.attendees.get(attendee)?)?.time);
    time(answer).is_none_or(|proposed| time(known) == Some(proposed))
}

/// Gives the entry of a message the proposed time, and names the meeting's present time as Outlook does.
pub(super) fn write_proposal(entry: &mut Component, time: ProposedTime, zones: &Zones) {
    let mut present = entry.clone();
    if let Some(own) = ProposedTime::of_entry(entry, zones) {
        own.apply_to(&mut present, zones);
    }
    for (name, original) in [("DTSTART", ORIGINAL_START), ("DTEND", ORIGINAL_END)] {
        if let Some(when) = present.when(name) {
            entry.set(Property::from_when(original, &when));
        }
    }
    time.apply_to(entry, zones);
}

fn is_series(entry: &Component) -> bool {
    entry.get("RECURRENCE-ID").is_none() && (entry.get("RRULE").is_some() || entry.get("RDATE").is_some())
}

/// Adds a proposal to the answer that the owner has given to an event or to one instance.
///
/// # Errors
/// Fails if the proposal is for a whole series or a task, the organizer allows none, or the time is not a new one.
pub fn propose(
    calendar: &mut Component,
    instance: Option<i64>,
    time: ProposedTime,
    user: CalendarUser<'_>,
) -> Result<()> {
    time.check()?;
    let event = ComparedEvent::of(Some(calendar));
    // An attendee who is invited to one instance has a copy without a master.
    let only = event.entries.keys().next().filter(|_| event.entries.len() == 1);
    let key = instance.or(only.copied().flatten());

    let Some(mut entry) = event
        .copy(key)?
        .filter(|it| it.name() == "VEVENT" && !is_series(it))
    else {
        return Err(ItipError::NotApplicable(
            "another time can be proposed for one event, or for one instance of a series",
        ));
    };
    if !allows_proposals(&entry) {
        return Err(ItipError::NotApplicable(
            "the organizer does not allow proposals of another time",
        ));
    }
    if ProposedTime::of_entry(&entry, &event.zones) == Some(time) {
        return Err(ItipError::NotApplicable("the meeting has this time already"));
    }

    for attendee in entry.all_mut("ATTENDEE").filter(|it| user.is(it)) {
        Proposal::store(time, attendee);
    }
    replace_entries(calendar, BTreeMap::from([(key, entry)]));
    Ok(())
}

/// False if the organizer has turned off "Allow new time proposals" in Outlook.
pub fn allows_proposals(entry: &Component) -> bool {
    !entry.is("X-MICROSOFT-DISALLOW-COUNTER", "TRUE")
}

/// The ATTENDEE who makes a proposal: the only one, or the sender. By the RFC a COUNTER lists all attendees.
pub fn proposer<'a>(counter: &'a Component, from: Option<&str>) -> Option<&'a Property> {
    let entry = counter.main()?;
    if entry.all("ATTENDEE").count() == 1 {
        return entry.get("ATTENDEE");
    }
    let from = from?.to_lowercase();
    entry
        .all("ATTENDEE")
        .find(|it| it.address().as_ref() == Some(&from))
}

/// Converts a COUNTER into the REPLY of its proposer, whose ATTENDEE has the proposal. `stored` is the organizer's copy.
pub fn counter_as_reply(counter: &Component, from: Option<&str>, stored: Option<&Component>) -> Component {
    let author = proposer(counter, from).and_then(Property::address);
    let known = ComparedEvent::of(stored);
    let keys = InstanceKeys::of(counter, stored);
    let zones = Zones::of(counter);

    let mut reply = counter.clone();
    reply.set_value("METHOD", Method::Reply.name());
    for entry in reply.entries_mut() {
        let key = keys.key(entry);
        let time = ProposedTime::of_entry(entry, &zones).filter(|it| it.check().is_ok());
        // A COUNTER may propose only another place or title.
        let time = time.filter(|time| time_in(&known, key) != Some(*time));
        let last_answer = known.get(key).zip(author.as_ref());
        let last_answer = last_answer.and_then(|(known, author)| known.answer_of(author));

        entry
            .properties
            .retain(|it| it.name() != "ATTENDEE" || (author.is_some() && it.address() == author));
        for attendee in entry.all_mut("ATTENDEE") {
            attendee.remove_param(PROPOSAL_PARAMETER);
            if let Some(time) = time {
                Proposal::store(time, attendee);
            }
            // A proposal without an answer does not take back an earlier answer.
            if let (Participation::NeedsAction, Some(answer)) = (Participation::of(attendee), last_answer) {
                attendee.set_param("PARTSTAT", answer.name());
            }
        }
    }
    reply
}

fn time_in(event: &ComparedEvent<'_>, key: InstanceKey) -> Option<ProposedTime> {
    let entry = event.get(key)?;
    let time = ProposedTime::of_entry(entry.component, &event.zones)?;
    match key.filter(|_| !event.entries.contains_key(&key)) {
        Some(start) => Some(ProposedTime {
            start,
            end: start.saturating_add(time.end - time.start),
            ..time
        }),
        None => Some(time),
    }
}

/// A received COUNTER, together with the instance of the organizer's copy that it is about.
struct ReceivedProposal {
    key: InstanceKey,
    time: ProposedTime,
    /// A copy of the instance.
    entry: Component,
}

impl ReceivedProposal {
    fn read(stored: &Component, counter: &Component, user: CalendarUser<'_>) -> Result<Self> {
        let proposed = counter.main().zip(ProposedTime::of_message(counter));
        let Some((main, time)) = proposed.filter(|_| Method::of(counter) == Method::Counter) else {
            return Err(ItipError::NotApplicable("the message proposes no time"));
        };
        time.check()?;
        if !organizer(stored).is_some_and(|it| user.is(it)) {
            return Err(ItipError::OrganizerOnly("the time"));
        }

        let event = ComparedEvent::of(Some(stored));
        let key = InstanceKeys::of(counter, Some(stored)).key(main);
        let takes_place = event.active(key).is_some() && event.cancellation().is_none();
        let Some(entry) = event.copy(key)?.filter(|it| takes_place && it.name() == "VEVENT") else {
            return Err(ItipError::NotApplicable(
                "the event is cancelled, or has no such instance",
            ));
        };
        Ok(Self { key, time, entry })
    }
}

/// What has become of the COUNTER of an attendee. `None` if the owner does not organize a meeting that it could move, or
/// has not invited that attendee.
pub fn proposal_state(
    stored: &Component,
    counter: &Component,
    attendee: &str,
    user: CalendarUser<'_>,
) -> Option<ProposalState> {
    let ReceivedProposal { time, entry, .. } = ReceivedProposal::read(stored, counter, user).ok()?;
    let line = entry
        .all("ATTENDEE")
        .find(|it| it.address().as_deref() == Some(attendee))?;
    let is_declined = Proposal::of(line).is_some_and(|it| it.is_declined && it.time == time);

    Some(
        if ProposedTime::of_entry(&entry, &Zones::of(stored)) == Some(time) {
            ProposalState::Accepted
        } else if is_declined {
            ProposalState::Declined
        } else if is_series(&entry) {
            ProposalState::ForSeries
        } else {
            ProposalState::Open
        },
    )
}

/// Moves the organizer's meeting, or one instance, to the time of a COUNTER. Nothing else is taken from the message.
///
/// # Errors
/// Fails if the owner is not the organizer, the instance does not take place, or the proposal is for a whole series.
pub fn accept_proposal(stored: &mut Component, counter: &Component, user: CalendarUser<'_>) -> Result<()> {
    let ReceivedProposal { key, time, mut entry } = ReceivedProposal::read(stored, counter, user)?;
    if is_series(&entry) {
        return Err(ItipError::NotApplicable(
            "the proposal is for a whole series: change that in the calendar",
        ));
    }

    time.apply_to(&mut entry, &Zones::of(stored));
    entry.set(Property::from_when("LAST-MODIFIED", &When::utc(user.now)));
    replace_entries(stored, BTreeMap::from([(key, entry)]));
    Ok(())
}

/// Marks the proposal of an attendee as declined in the organizer's copy, and returns the DECLINECOUNTER.
///
/// # Errors
/// Fails if the owner is not the organizer, or the proposer is not invited to an instance that takes place.
pub fn decline_proposal(
    stored: &mut Component,
    counter: &Component,
    attendee: &str,
    comment: Option<&str>,
    user: CalendarUser<'_>,
) -> Result<ItipMessage> {
    let ReceivedProposal { key, time, mut entry } = ReceivedProposal::read(stored, counter, user)?;
    let Some(line) = entry
        .all_mut("ATTENDEE")
        .find(|it| it.address().as_deref() == Some(attendee))
    else {
        return Err(ItipError::NotApplicable("the proposal is not from an attendee"));
    };
    Proposal::store_declined(time, line);
    let line = line.clone();

    let mut told = entry.clone();
    told.set(line);
    for name in ["COMMENT", "CATEGORIES"] {
        told.remove(name);
    }
    told.set_text("COMMENT", comment.unwrap_or_default());
    told.all_mut("ORGANIZER").for_each(|it| user.set_sent_by(it));
    set_stamp(&mut told, user.now);
    write_proposal(&mut told, time, &Zones::of(stored));

    let from = organizer(stored).and_then(Property::address).unwrap_or_default();
    let mut message = ItipMessage::new(
        Method::Other,
        &from,
        vec![attendee.to_owned()],
        stored,
        vec![told],
    );
    message.calendar.set_value("METHOD", DECLINE_METHOD);
    replace_entries(stored, BTreeMap::from([(key, entry)]));
    Ok(message)
}

/// Whether a scheduling message has the METHOD DECLINECOUNTER. [`Method`] has no variant for it, because adding one would break the
/// released API.
pub fn declines_proposal(message: &Component) -> bool {
    message.is("METHOD", DECLINE_METHOD)
}

/// The attendee's copy after a DECLINECOUNTER, whose sender the caller has checked.
///
/// # Errors
/// [`ItipError::Outdated`] if the owner has no open proposal that the message declines.
pub fn receive_decline(stored: &Component, message: &Component, user: CalendarUser<'_>) -> Result<Component> {
    let main = message.main().ok_or(ItipError::Outdated)?;
    let key = InstanceKeys::of(message, Some(stored)).key(main);
    // DTSTART is sure to be the declined time only if the message also names the original time. The RFC does not require any time.
    let named = ProposedTime::of_message(message).filter(|_| main.get(ORIGINAL_START).is_some());

    let mut entry = ComparedEvent::of(Some(stored))
        .copy(key)?
        .ok_or(ItipError::Outdated)?;
    let own = entry
        .all_mut("ATTENDEE")
        .find(|it| user.is(it) && open_proposal(it).is_some());
    let own = own.ok_or(ItipError::Outdated)?;
    let time = open_proposal(own).filter(|time| named.is_none_or(|named| named == *time));
    Proposal::store_declined(time.ok_or(ItipError::Outdated)?, own);

    let mut result = stored.clone();
    replace_entries(&mut result, BTreeMap::from([(key, entry)]));
    Ok(result)
}
