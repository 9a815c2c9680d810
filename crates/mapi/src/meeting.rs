//! A meeting request, cancellation or response as a message of iTIP. [MS-OXOCAL], [MS-OXCICAL]
//!
//! Outlook leaves the subject, the sender and the recipients out of an item that it sends, so the header of the mail supplies them.
//! An import takes what it can get of an appointment. A message is refused instead if its meeting, its times or its organizer would
//! have to be guessed: it changes a calendar, often without anybody looking.

use std::{collections::BTreeSet, io};

use calendar::{
    Component, MAX_OBJECT_SIZE, Property, When, check_calendar,
    itip::{Method, Participation},
    jiff::civil::{Date, DateTime, Time},
};
use message::structure::{ImapAddress, ImapEnvelope};
use search::decode;

use crate::{
    Item, Value,
    appointment::{Appointment, BUSY, END, GLOBAL_ID, SEQUENCE, START, uid_of},
    attendees,
    bytes::{array, invalid},
    recurrence::Pattern,
    tag,
};

// The numeric ids of the named MAPI properties of a meeting message.
const ANSWERED_AT: u16 = 0x0001;
const ID_WITH_INSTANCE: u16 = 0x0003;
const IS_EXCEPTION: u16 = 0x000a;
const TIME_OF_SERIES: u16 = 0x000e;
const REVISED_AT: u16 = 0x001a;
const AUXILIARY_FLAGS: u16 = 0x8207;
const IS_RECURRING: u16 = 0x8223;
const INTENDED_BUSY: u16 = 0x8224;
const REPLACED_START: u16 = 0x8228;
const PROPOSED_START: u16 = 0x8250;
const PROPOSED_END: u16 = 0x8251;
const IS_PROPOSAL: u16 = 0x8257;
const FORBIDS_PROPOSALS: u16 = 0x825a;

/// The bit of AUXILIARY_FLAGS in a request that an attendee has forwarded.
const IS_FORWARDED: i64 = 4;
/// Where a global object id has the original day of an instance, and where the part begins that differs between meetings.
const DAY_IN_ID: usize = 16;
const DATA_IN_ID: usize = 40;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// The kind of a meeting message, according to its message class.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Request,
    Cancellation,
    Answer(Participation),
}

impl Kind {
    fn of(item: &Item) -> Option<Self> {
        let classes = [
            ("ipm.schedule.meeting.request", Self::Request),
            ("ipm.schedule.meeting.canceled", Self::Cancellation),
            (
                "ipm.schedule.meeting.resp.pos",
                Self::Answer(Participation::Accepted),
            ),
            (
                "ipm.schedule.meeting.resp.tent",
                Self::Answer(Participation::Tentative),
            ),
            (
                "ipm.schedule.meeting.resp.neg",
                Self::Answer(Participation::Declined),
            ),
        ];
        let (_, kind) = classes.into_iter().find(|(class, _)| item.is_a(class))?;
        Some(kind)
    }
}

/// Whether an item is a meeting request, a cancellation or a response.
pub fn is_meeting_message(item: &Item) -> bool {
    Kind::of(item).is_some()
}

/// The VCALENDAR, with METHOD, of a meeting message that has come in a mail with this envelope.
///
/// # Errors
/// Fails if the item is not a meeting message, lacks something that a meeting needs, or exceeds a limit of calendars.
pub fn convert(mut item: Item, envelope: &ImapEnvelope) -> io::Result<Component> {
    let kind = Kind::of(&item).ok_or_else(|| invalid("it is no meeting message"))?;
    prepare(&mut item, envelope)?;
    let mut appointment = Appointment::new(&item)?;

    let mut event = appointment.event(&uid(&item)?, stamp(&item, kind, envelope)?);
    event.set_value("SEQUENCE", item.named.number(SEQUENCE).unwrap_or(0).to_string());
    let instance = instance_id(&item, &appointment)?;
    if let Some(id) = &instance {
        event.push(Property::from_when("RECURRENCE-ID", id));
    }

    let method = match kind {
        Kind::Request => {
            add_request(&mut event, &item, envelope)?;
            Method::Request
        }
        // A cancellation names no attendees, because it is for whoever gets it.
        Kind::Cancellation => {
            event.push(organizer(&item, envelope)?);
            Method::Cancel
        }
        Kind::Answer(participation) => {
            add_answer(&mut event, &item, envelope, participation)?;
            if item.named.is_set(IS_PROPOSAL) {
                Method::Counter
            } else {
                Method::Reply
            }
        }
    };

    let proposed = match method {
        Method::Counter => Some(proposed_times(&item, &appointment)?),
        _ => None,
    };
    let pattern = match instance {
        Some(_) => None,
        None => series(&item, &appointment, method)?,
    };
    match pattern {
        Some(pattern) => appointment.add_series(event, pattern, MAX_OBJECT_SIZE)?,
        None => appointment.add_single(event),
    }

    finish(appointment.finish().calendar, method, proposed)
}

/// Adjusts the MAPI properties of a meeting message, so that they describe the appointment as it is in the organizer's calendar.
fn prepare(item: &mut Item, envelope: &ImapEnvelope) -> io::Result<()> {
    for (named, plain) in [(START, tag::START_DATE), (END, tag::END_DATE)] {
        if item.named.seconds(named).is_none()
            && let Some(time) = item.properties.take(plain)
        {
            item.named.set(named, time);
        }
    }
    let times = item.named.seconds(START).zip(item.named.seconds(END));
    if times.is_none_or(|(start, end)| end < start) {
        return Err(invalid("the meeting has no valid start and end"));
    }

    // Outlook marks every request as tentative, until it is answered.
    item.named.take(BUSY);
    if let Some(intended) = item.named.take(INTENDED_BUSY) {
        item.named.set(BUSY, intended);
    }

    let title = title(item, envelope);
    item.properties.set(tag::SUBJECT, Value::Text(title));
    Ok(())
}

/// The meeting's title: the subject without a prefix such as "Updated: ". The MAPI conversation topic lacks the prefix, but may be the
/// title of an earlier version.
fn title(item: &Item, envelope: &ImapEnvelope) -> String {
    let of_mail = envelope
        .subject
        .as_ref()
        .map(|it| decode::header_value(it.as_bytes()));
    let subject = item.subject().or(of_mail).unwrap_or_default();
    let topic = item.properties.text(tag::TOPIC).unwrap_or_default();

    let prefix = subject.strip_suffix(topic.as_str()).filter(|_| !topic.is_empty());
    if subject.is_empty() || prefix.is_some_and(|prefix| prefix.trim_end().ends_with([':', ']'])) {
        topic
    } else {
        subject
    }
}

/// All instances of a series have one UID, so the day of an instance is cleared in the id.
fn uid(item: &Item) -> io::Result<String> {
    let id = item.named.bytes(ID_WITH_INSTANCE).or(item.named.bytes(GLOBAL_ID));
    let id = id.filter(|id| id.len() > DATA_IN_ID);
    let mut id = id.ok_or_else(|| invalid("the meeting has no id"))?.to_vec();

    for byte in id.iter_mut().skip(DAY_IN_ID).take(4) {
        *byte = 0;
    }
    Ok(uid_of(&id))
}

/// DTSTAMP, which orders the messages that have the same SEQUENCE.
fn stamp(item: &Item, kind: Kind, envelope: &ImapEnvelope) -> io::Result<i64> {
    let property = match kind {
        Kind::Answer(_) => ANSWERED_AT,
        Kind::Request | Kind::Cancellation => REVISED_AT,
    };
    item.named
        .seconds(property)
        .or(item.properties.seconds(tag::SUBMITTED))
        .or_else(|| Some(decode::date(envelope.date.as_ref()?.as_bytes())?.utc))
        .ok_or_else(|| invalid("the message has no date"))
}

/// RECURRENCE-ID, if the message is about one instance of a series. Such a message may also hold the rule of the series.
fn instance_id(item: &Item, appointment: &Appointment<'_>) -> io::Result<Option<When>> {
    let id = item.named.bytes(ID_WITH_INSTANCE).unwrap_or_default();
    let day: [u8; 4] = array(id, DAY_IN_ID).unwrap_or_default();
    let replaced = item.named.seconds(REPLACED_START);
    if day == [0; 4] && replaced.is_none() && !item.named.is_set(IS_EXCEPTION) {
        return Ok(None);
    }

    let start = match replaced {
        Some(instant) => Some(appointment.moment(instant)),
        None => original_start(day, item).and_then(|time| appointment.on_its_clock(time)),
    };
    let start = start.ok_or_else(|| invalid("the message does not say which instance it is about"))?;
    let is_day = appointment.is_all_day() && start.civil().time() == Time::midnight();
    Ok(Some(if is_day {
        When::Date(start.civil().date())
    } else {
        start
    }))
}

/// Older versions of Outlook name an instance only by its day in the id, and by the time of day of the series.
fn original_start([high, low, month, day]: [u8; 4], item: &Item) -> Option<DateTime> {
    let day = Date::new(
        i16::from_be_bytes([high, low]),
        month.cast_signed(),
        day.cast_signed(),
    )
    .ok()?;

    // The hour, the minute and the second have six bits each.
    let packed = item.named.number(TIME_OF_SERIES)?;
    let [hour, minute, second] = [12, 6, 0].map(|shift| ((packed >> shift) & 0x3f) as i8);
    Some(day.to_datetime(Time::new(hour, minute, second, 0).ok()?))
}

/// The recurrence pattern of a meeting. A request needs the exact pattern. In other messages the pattern is only displayed, so its
/// exceptions are left out.
fn series(item: &Item, appointment: &Appointment<'_>, method: Method) -> io::Result<Option<Pattern>> {
    if method != Method::Request {
        let pattern = appointment.pattern().unwrap_or_default();
        let shown = pattern.filter(|it| it.is_regular && appointment.has_zone());
        return Ok(shown.map(|pattern| Pattern {
            removed: Vec::new(),
            exceptions: Vec::new(),
            ..pattern
        }));
    }

    match appointment.pattern()? {
        None if item.named.is_set(IS_RECURRING) => Err(invalid("the series has no rule")),
        Some(pattern) if !pattern.is_regular => Err(invalid("the rule of the series is invalid")),
        pattern => Ok(pattern),
    }
}

fn add_request(event: &mut Component, item: &Item, envelope: &ImapEnvelope) -> io::Result<()> {
    event.push(organizer(item, envelope)?);
    if item.named.is_set(FORBIDS_PROPOSALS) {
        event.set_value("X-MICROSOFT-DISALLOW-COUNTER", "TRUE");
    }

    let rows = item.recipients.iter().filter(|row| !attendees::is_organizer(row));
    let in_table = rows.map(|row| attendees::with_role(attendees::recipient("ATTENDEE", row), row));
    let required = people("ATTENDEE", &envelope.to);
    let optional = people("ATTENDEE", &envelope.cc).map(|it| it.with_param("ROLE", "OPT-PARTICIPANT"));

    let wants_answer = item.properties.number(tag::RESPONSE_REQUESTED) != Some(0);
    let rsvp = if wants_answer { "TRUE" } else { "FALSE" };
    let mut listed = BTreeSet::new();
    for attendee in in_table.chain(required).chain(optional) {
        if has_mailbox(&attendee) && listed.insert(attendee.address()) {
            event.push(
                attendee
                    .with_param("PARTSTAT", "NEEDS-ACTION")
                    .with_param("RSVP", rsvp),
            );
        }
    }
    Ok(())
}

fn organizer(item: &Item, envelope: &ImapEnvelope) -> io::Result<Property> {
    let rows = item.recipients.iter().filter(|row| attendees::is_organizer(row));
    let named = rows
        .map(|row| attendees::recipient("ORGANIZER", row))
        .chain([attendees::author("ORGANIZER", item)]);

    // From is the organizer of a forwarded request only if the forwarder is in Sender.
    let is_forwarded = item.named.number(AUXILIARY_FLAGS).unwrap_or(0) & IS_FORWARDED != 0;
    let has_other_sender = !envelope.sender.is_empty() && envelope.sender != envelope.from;
    let in_from = people("ORGANIZER", &envelope.from).filter(|_| !is_forwarded || has_other_sender);

    named
        .chain(in_from)
        .find(has_mailbox)
        .ok_or_else(|| invalid("the message does not name the organizer"))
}

fn add_answer(
    event: &mut Component,
    item: &Item,
    envelope: &ImapEnvelope,
    participation: Participation,
) -> io::Result<()> {
    let in_table = item
        .recipients
        .iter()
        .map(|row| attendees::recipient("ORGANIZER", row));
    let organizer = in_table
        .chain(people("ORGANIZER", &envelope.to))
        .find(has_mailbox);
    event.push(organizer.ok_or_else(|| invalid("the answer does not name the organizer"))?);

    let named = [attendees::author("ATTENDEE", item)].into_iter();
    let attendee = named.chain(people("ATTENDEE", &envelope.from)).find(has_mailbox);
    let attendee = attendee.ok_or_else(|| invalid("the answer does not name its author"))?;
    event.push(attendee.with_param("PARTSTAT", participation.name()));

    // The text of an answer is the attendee's note.
    let note = event.text("DESCRIPTION").unwrap_or_default();
    event.remove("DESCRIPTION");
    event.set_text("COMMENT", note);
    Ok(())
}

/// The addresses of a header field as ORGANIZER or ATTENDEE.
fn people<'a>(role: &'a str, field: &'a [ImapAddress]) -> impl Iterator<Item = Property> + 'a {
    field.iter().filter_map(move |address| {
        let ImapAddress::Mailbox { name, .. } = address else {
            return None;
        };
        let name = name.as_ref().map(|name| decode::header_value(name.as_bytes()));
        Some(attendees::line(role, name, address.text()))
    })
}

fn has_mailbox(person: &Property) -> bool {
    person.value().starts_with("mailto:")
}

/// Start and end that an attendee proposes. Hours may be proposed for an all-day meeting.
fn proposed_times(item: &Item, appointment: &Appointment<'_>) -> io::Result<[When; 2]> {
    let times = item
        .named
        .seconds(PROPOSED_START)
        .zip(item.named.seconds(PROPOSED_END));
    let (start, end) = times
        .filter(|(start, end)| start <= end)
        .ok_or_else(|| invalid("the proposal has no valid start and end"))?;

    // A day has an hour more or less when daylight saving time begins or ends.
    let length = end - start + HOUR;
    let is_whole_days = length >= DAY && length % DAY <= 2 * HOUR;
    Ok([start, end].map(|instant| {
        if is_whole_days {
            appointment.time(instant)
        } else {
            appointment.moment(instant)
        }
    }))
}

/// Turns a converted appointment into an iTIP message, and checks it as a calendar would.
fn finish(mut calendar: Component, method: Method, proposed: Option<[When; 2]>) -> io::Result<Component> {
    for entry in calendar.entries_mut() {
        if matches!(entry.when("DTSTART"), Some(When::Floating(_))) {
            return Err(invalid("the series has no time zone"));
        }

        // Remove the alarms: a reminder is personal to the sender.
        entry.components.clear();
        if method == Method::Cancel {
            entry.set_value("STATUS", "CANCELLED");
        }

        let names = [
            ("DTSTART", "X-MS-OLK-ORIGINALSTART"),
            ("DTEND", "X-MS-OLK-ORIGINALEND"),
        ];
        for ((name, name_of_original), time) in names.into_iter().zip(proposed.iter().flatten()) {
            if let Some(original) = entry.when(name) {
                entry.push(Property::from_when(name_of_original, &original));
            }
            entry.set(Property::from_when(name, time));
        }
    }

    calendar.add_missing_zones();
    check_calendar(&calendar).map_err(io::Error::other)?;
    Ok(calendar.with(Property::new("METHOD", method.name())))
}
