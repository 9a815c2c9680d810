//! An event as a client sees it. MS-ASCAL

use std::collections::BTreeMap;

use calendar::{Component, Property, When, itip::allows_proposals, recurrence_instant};

use super::{
    attendees::{self, ACCEPTED, DECLINED, NOT_RESPONDED},
    edit::{ItemContext, has_content},
    fields,
    pattern::{OF_EVENT, RecurrencePattern},
    times::{EventClock, compact},
};
use crate::{
    Element, Tag, Version,
    tags::{base, calendar as cal},
};

/// The most exceptions of a series that the ActiveSync schema allows. Those nearest to the present are sent.
const MAX_EXCEPTIONS: usize = 256;
/// Outlook's property for the free/busy status, which has more values than TRANSP. MS-OXCICAL
pub(super) const BUSY_STATUS: &str = "X-MICROSOFT-CDO-BUSYSTATUS";
/// The values of `X-MICROSOFT-CDO-BUSYSTATUS`, indexed by the number in `BusyStatus`.
pub(super) const BUSY_WORDS: [&str; 5] = ["FREE", "TENTATIVE", "BUSY", "OOF", "WORKINGELSEWHERE"];

pub(super) fn show(object: &Component, context: &ItemContext) -> Option<Vec<Element>> {
    let (entry, clock) = (object.main()?, EventClock::new(object, None, context));
    let (start, is_16) = (clock.span(entry)?.0, context.version >= Version::V16_0);
    let mut elements = vec![cal::UID.text(entry.uid()?)];
    if !(is_16 && start.is_date()) {
        elements.insert(0, cal::Timezone.text(clock.blob(entry, &start, context.now)));
    }
    if let Some(organizer) = entry.get("ORGANIZER") {
        let address = organizer.address().unwrap_or_default();
        let mut asked = entry
            .all("ATTENDEE")
            .filter(|it| !context.is_invited(entry) || context.is_owner(it));
        elements.extend([
            cal::OrganizerName.text(organizer.param("CN").unwrap_or(&address)),
            cal::OrganizerEmail.text(&address),
            cal::ResponseRequested.flag(asked.any(|it| !it.has_param("RSVP", "FALSE"))),
            cal::DisallowNewTimeProposal.flag(!allows_proposals(entry)),
        ]);
    }
    let details = details(entry, &clock, context)?;
    let zone = clock.zone(&start);
    let series = RecurrencePattern::of(entry, &start, &zone).map(|pattern| {
        [
            pattern.show(&OF_EVENT, &start, &zone),
            exceptions(object, &details, &clock, context),
        ]
    });
    elements.extend(details.into_iter().chain(series.into_iter().flatten()));
    let orphan = entry.when("RECURRENCE-ID").filter(|_| is_16);
    elements.extend(orphan.map(|id| base::InstanceId.text(compact(clock.instant(&id)))));
    Some(elements)
}

/// The elements that both an event and an exception of a series have. Some may be empty.
pub(super) fn details(entry: &Component, clock: &EventClock, context: &ItemContext) -> Option<Vec<Element>> {
    let (start, end) = clock.span(entry)?;
    let stamp = entry.when("DTSTAMP").unwrap_or_else(|| start.clone());
    let is_meeting = entry.get("ORGANIZER").is_some();
    let is_invited = context.is_invited(entry);
    let own = entry.all("ATTENDEE").find(|attendee| context.is_owner(attendee));
    let answer = is_invited.then(|| own.map_or(NOT_RESPONDED, attendees::status));
    let is_cancelled = entry.is("STATUS", "CANCELLED");
    let meeting =
        u8::from(is_meeting || is_cancelled) + 2 * u8::from(is_invited) + 4 * u8::from(is_cancelled);
    Some(vec![
        cal::DtStamp.text(compact(clock.instant(&stamp))),
        cal::AllDayEvent.flag(start.is_date()),
        cal::StartTime.text(compact(clock.instant(&start))),
        cal::EndTime.text(compact(clock.instant(&end))),
        fields::text(cal::Subject, entry, "SUMMARY"),
        location(cal::Location, entry, context),
        fields::body(entry, "DESCRIPTION", context),
        fields::list([cal::Categories, cal::Category], entry, "CATEGORIES"),
        fields::sensitivity(cal::Sensitivity, entry),
        cal::BusyStatus.text(busy_status(entry, answer)),
        reminder(entry, clock).map_or(cal::Reminder.empty(), |(_, minutes)| cal::Reminder.text(minutes)),
        cal::MeetingStatus.text(meeting),
        cal::ResponseType.text(answer.unwrap_or(is_meeting.into())),
        attendees::show(entry, context),
    ])
}

/// The location of an event as an element. `old` is the tag that is used before version 16.0.
pub(super) fn location(old: Tag, entry: &Component, context: &ItemContext) -> Element {
    if context.version < Version::V16_0 {
        return fields::text(old, entry, "LOCATION");
    }
    let mut parts = vec![fields::text(base::DisplayName, entry, "LOCATION")];
    if let Some((latitude, longitude)) = coordinates(entry) {
        parts.extend([base::Latitude.text(latitude), base::Longitude.text(longitude)]);
    }
    base::Location.with(parts.into_iter().filter(has_content))
}

pub(super) fn coordinates(entry: &Component) -> Option<(f64, f64)> {
    let (latitude, longitude) = entry.value("GEO")?.split_once(';')?;
    let number = |text: &str| text.parse().ok().filter(|number: &f64| number.is_finite());
    number(latitude).zip(number(longitude))
}

/// The `BusyStatus` of an event. `answer` is the response of the calendar's owner, if the owner is an attendee.
fn busy_status(entry: &Component, answer: Option<u8>) -> usize {
    let named = BUSY_WORDS.iter().position(|word| entry.is(BUSY_STATUS, word));
    let is_free = entry.is("TRANSP", "TRANSPARENT") || entry.is("STATUS", "CANCELLED");
    match (answer, named) {
        (Some(DECLINED), _) => 0,
        (_, Some(4)) if is_free => 4,
        _ if is_free => 0,
        (None | Some(ACCEPTED), Some(3)) => 3,
        // Outlook marks every invitation as tentative.
        (Some(ACCEPTED), _) => 2,
        (Some(_), _) | (None, Some(1)) => 1,
        (None, None) if entry.is("STATUS", "TENTATIVE") => 1,
        (None, _) => 2,
    }
}

/// The first alarm that is not after the start: its index among the entry's components, and its minutes before the start.
pub(super) fn reminder(entry: &Component, clock: &EventClock) -> Option<(usize, u32)> {
    let (start, end) = clock.span(entry)?;
    let (start, end) = (clock.zones.instant(&start), clock.zones.instant(&end));
    fields::alarms(entry, Some(start), Some(end)).find_map(|(place, time)| {
        Some((
            place,
            u32::try_from(start.checked_sub(time)?.div_euclid(60)).ok()?,
        ))
    })
}

/// The original start of an instance as the client knows it, also if it is written in another form than the series.
pub(super) fn original_start(id: When, master: Option<&Component>, clock: &EventClock) -> i64 {
    let form = master
        .and_then(|it| it.when("DTSTART"))
        .unwrap_or_else(|| id.clone());
    let seconds = recurrence_instant(id, master, &clock.zones);
    match form.is_date() {
        true => clock.instant(&clock.zones.at(seconds, &form)),
        false => seconds,
    }
}

/// The changed instances by their original start; `None` for those that are excluded or cancelled.
pub(super) fn exception_entries<'a>(
    object: &'a Component,
    clock: &EventClock,
) -> BTreeMap<i64, Option<&'a Component>> {
    let master = object.master();
    let changed = object.entries().filter_map(|entry| {
        Some((
            entry.when("RECURRENCE-ID")?,
            (!entry.is("STATUS", "CANCELLED")).then_some(entry),
        ))
    });
    let excluded = master
        .into_iter()
        .flat_map(|it| it.all("EXDATE"))
        .flat_map(Property::whens)
        .map(|id| (id, None));
    let mut entries = BTreeMap::new();
    entries.extend(
        excluded
            .chain(changed)
            .map(|(id, entry)| (original_start(id, master, clock), entry)),
    );
    entries
}

fn exceptions(object: &Component, series: &[Element], clock: &EventClock, context: &ItemContext) -> Element {
    let mut entries = Vec::from_iter(exception_entries(object, clock));
    entries.sort_by_key(|(id, _)| id.abs_diff(context.now));
    entries.truncate(MAX_EXCEPTIONS);
    entries.sort_by_key(|(id, _)| *id);
    let id_tag = if context.version >= Version::V16_0 {
        base::InstanceId
    } else {
        cal::ExceptionStartTime
    };
    cal::Exceptions.with(entries.into_iter().map(|(id, entry)| {
        let mut elements = match entry {
            Some(entry) => details(entry, clock, context)?,
            None => vec![cal::Deleted.flag(true)],
        };
        // An exception inherits missing elements from the series, so an empty element is sent only to override a value of the series.
        elements
            .retain(|own| has_content(own) || series.iter().any(|it| it.tag == own.tag && has_content(it)));
        elements.insert(0, id_tag.text(compact(id)));
        Some(cal::Exception.with(elements))
    }))
}
