//! The start, the zones and the duration of an event.

use std::{cell::RefCell, collections::BTreeMap, ops::Deref};

use calendar::{
    Component, Length, Property, When, YearlyZone, Zones,
    jiff::{
        civil::{DateTime, Time},
        tz::TimeZone,
    },
    named_zone,
};
use serde_json::Value;

use crate::{
    error::{Result, invalid},
    field::LineEditor,
    json::{JsObject, put, string},
};

const UTC: &str = "Etc/UTC";
const DAY: i64 = 86_400;
/// The most custom zones of one object for which an IANA name is searched. Each search takes about a millisecond.
const MAX_CUSTOM_ZONES: usize = 8;

/// The zones of a calendar with their IANA names. An unknown TZID has the unknown zone.
pub(crate) struct EventZones {
    zones: Zones,
    custom: RefCell<BTreeMap<String, Option<String>>>,
}

impl EventZones {
    pub(crate) fn of(calendar: &Component) -> Self {
        let zones = Zones::of(calendar).with_floating(TimeZone::unknown());
        Self {
            zones,
            custom: RefCell::default(),
        }
    }

    /// Clears the cached names of custom zones, because such a name depends on the year for which it was first needed.
    pub(crate) fn forget_names(&self) {
        self.custom.borrow_mut().clear();
    }

    /// The IANA name of a zone. JSCalendar has no custom zones, so a custom zone gets the name of a known zone with the same rules.
    fn name(&self, zone: &TimeZone, tzid: &str, year: i16) -> Option<String> {
        // A zone that was read from a VTIMEZONE has its TZID as its name.
        if let Some(name) = zone
            .iana_name()
            .filter(|it| named_zone(it).as_ref() == Some(zone))
        {
            return Some(name.to_owned());
        }
        let mut custom = self.custom.borrow_mut();
        if !custom.contains_key(tzid) && custom.len() < MAX_CUSTOM_ZONES {
            custom.insert(tzid.to_owned(), YearlyZone::of(zone, year).name(tzid, year));
        }
        custom.get(tzid)?.clone()
    }
}

impl Deref for EventZones {
    type Target = Zones;

    fn deref(&self) -> &Zones {
        &self.zones
    }
}

/// Converts between the times of lines and the local times of JSCalendar, which are in the zone of an event's start.
pub(crate) struct StartZone<'a> {
    zones: &'a EventZones,
    /// Any time in the zone of the event's start, as a template for other times.
    pub like: When,
    /// The IANA name of the zone; `None` for floating times.
    pub zone: Option<String>,
}

impl<'a> StartZone<'a> {
    /// Uses the zone of `when`. A zone without an IANA name is replaced by UTC.
    pub(crate) fn new(zones: &'a EventZones, when: &When) -> Self {
        let zone = match when {
            When::Date(_) | When::Floating(_) => None,
            When::Utc(_) => Some(Some(UTC.to_owned())),
            When::Zoned(time, tzid) => Some(zones.zone(when))
                .filter(|it| !it.is_unknown())
                .map(|zone| zones.name(&zone, tzid, time.year())),
        };
        let like = if zone == Some(None) {
            When::Utc(when.civil())
        } else {
            when.clone()
        };
        let zone = zone.map(|name| name.unwrap_or_else(|| UTC.to_owned()));
        Self { zones, like, zone }
    }

    pub(crate) fn local(&self, when: &When) -> DateTime {
        match when {
            _ if self.like.is_date() => when.civil().date().into(),
            When::Date(day) => day.to_datetime(self.like.civil().time()),
            When::Floating(time) => *time,
            _ if self.zone.is_none() || when.tzid() == self.like.tzid() => when.civil(),
            _ => self.zones.at(self.zones.instant(when), &self.like).civil(),
        }
    }
}

/// Reads a LocalDateTime.
pub(crate) fn parse_local(text: &str) -> Option<DateTime> {
    let time: DateTime = text.parse().ok().filter(|_| text.len() == 19)?;
    (time.year() >= 0 && time.to_string() == text).then_some(time)
}

/// The duration from `start` to `end`: in whole days if `start` is a date, and otherwise in seconds.
pub(crate) fn length_between(zones: &EventZones, start: &When, end: &When) -> Length {
    let seconds = (zones.instant(end) - zones.instant(start)).max(0);
    match start.is_date() {
        true => Length {
            days: (seconds / DAY).max(1),
            seconds: 0,
        },
        false => Length::from_seconds(seconds),
    }
}

pub(crate) fn read_times(entry: &Component, zones: &EventZones, object: &mut JsObject) {
    let Some(start) = entry.when("DTSTART").or_else(|| entry.when("RECURRENCE-ID")) else {
        return;
    };
    let (clock, end) = (StartZone::new(zones, &start), entry.when("DTEND"));
    let length = match (&end, entry.value("DURATION").and_then(Length::parse)) {
        (None, Some(length)) if length.total_seconds() > 0 => length,
        _ => length_between(zones, &start, end.as_ref().unwrap_or(&start)),
    };
    let end = end.filter(|end| clock.zone.is_some() && end.tzid().is_some_and(|it| Some(it) != start.tzid()));
    let end_zone = end.and_then(|end| StartZone::new(zones, &end).zone);
    put(object, "start", Some(clock.local(&start).to_string().into()));
    put(object, "timeZone", clock.zone.clone().map(Value::from));
    put(
        object,
        "endTimeZone",
        end_zone
            .filter(|it| Some(it) != clock.zone.as_ref())
            .map(Value::from),
    );
    put(object, "duration", Some(length.to_string().into()));
    put(object, "showWithoutTime", start.is_date().then(|| true.into()));
}

/// Places a local time in the time zone that the Event's `property` names. Without that property, the time is floating.
fn in_zone(event: &JsObject, property: &str, time: DateTime) -> Result<When> {
    let Some(name) = event.get(property) else {
        return Ok(When::Floating(time));
    };
    let is_known = |name: &&str| named_zone(name).is_some_and(|zone| zone.iana_name() == Some(name));
    Ok(
        match name.as_str().filter(is_known).ok_or_else(|| invalid(property))? {
            UTC => When::Utc(time),
            name => When::Zoned(time, name.to_owned()),
        },
    )
}

fn start_and_length(event: &JsObject) -> Result<(When, Length)> {
    let start = string(event, "start")
        .and_then(parse_local)
        .ok_or_else(|| invalid("start"))?;
    let length = event
        .get("duration")
        .map_or(Some(Length::default()), |it| Length::parse(it.as_str()?));
    let length = length
        .filter(|it| it.total_seconds() >= 0)
        .ok_or_else(|| invalid("duration"))?;
    Ok((in_zone(event, "timeZone", start)?, length))
}

pub(crate) fn write_times(editor: &mut LineEditor<'_>, zones: &EventZones) -> Result<()> {
    let properties = ["start", "timeZone", "endTimeZone", "duration", "showWithoutTime"];
    if editor.new.contains_key("start") && !properties.iter().any(|it| editor.changes(it)) {
        return Ok(());
    }
    let (mut start, length) = start_and_length(editor.new)?;
    let is_shown_as_day = editor
        .new
        .get("showWithoutTime")
        .map_or(Some(false), Value::as_bool);
    if is_shown_as_day.ok_or_else(|| invalid("showWithoutTime"))?
        && matches!(start, When::Floating(time) if time.time() == Time::midnight())
        && length.total_seconds() % DAY == 0
    {
        start = When::Date(start.civil().date());
    }
    // The TZID stays as the other client has written it.
    let old = editor
        .component
        .when("DTSTART")
        .filter(|it| it.tzid().is_some() && !editor.changes("timeZone"));
    let old = old.filter(|_| editor.new.contains_key("timeZone"));
    let start = old.map_or(start.clone(), |old| {
        StartZone::new(zones, &old).like.with_civil(start.civil())
    });
    let end_like = match editor.new.contains_key("endTimeZone") {
        true if !editor.new.contains_key("timeZone") => return Err(invalid("endTimeZone")),
        true => in_zone(editor.new, "endTimeZone", start.civil())?,
        false => start.clone(),
    };
    let entry = &mut *editor.component;
    entry.set(Property::from_when("DTSTART", &start));
    // More clients understand DTEND, but it must be after the start, and only the days of DURATION follow the clock.
    let needs_duration = !start.is_date() && (length.days > 0 || length.seconds == 0);
    if end_like == start && (entry.get("DURATION").is_some() || needs_duration) {
        entry.remove("DTEND");
        entry.set_value("DURATION", length.to_string());
    } else {
        let earliest = zones.instant(&start) + if start.is_date() { DAY } else { 0 };
        let end = zones.at(zones.after(&start, length).max(earliest), &end_like);
        entry.remove("DURATION");
        entry.set(Property::from_when("DTEND", &end));
    }
    Ok(())
}

/// The instants at which an Event begins and ends. An Event without a zone is in `floating`.
pub fn event_period(event: &JsObject, floating: &TimeZone) -> Result<(i64, i64)> {
    let zones = Zones::of(&Component::calendar()).with_floating(floating.clone());
    let (start, length) = start_and_length(event)?;
    Ok((zones.instant(&start), zones.after(&start, length)))
}

/// Replaces JMAP's `utcStart` and `utcEnd` by `start` and `duration`. An Event without a time zone gets the zone named `usual`.
pub fn set_event_period(event: &mut JsObject, usual: &str) -> Result<()> {
    let zones = Zones::of(&Component::calendar());
    let mut take = |property| {
        let instant =
            |it: Value| Some(zones.instant(&When::parse(it.as_str().filter(|it| it.ends_with('Z'))?, None)?));
        event
            .remove(property)
            .map(|it| instant(it).ok_or_else(|| invalid(property)))
            .transpose()
    };
    let (start, end) = (take("utcStart")?, take("utcEnd")?);
    if let Some(start) = start {
        event.entry("timeZone").or_insert_with(|| usual.into());
        let like = in_zone(event, "timeZone", DateTime::default())?;
        let local = calendar::jiff::Timestamp::from_second(start).map(|it| zones.zone(&like).to_datetime(it));
        event.insert(
            "start".into(),
            local.map_err(|_| invalid("utcStart"))?.to_string().into(),
        );
    }
    if let Some(end) = end {
        let seconds = end - event_period(event, &named_zone(usual).unwrap_or(TimeZone::UTC))?.0;
        let length = (seconds >= 0)
            .then(|| Length::from_seconds(seconds))
            .ok_or_else(|| invalid("utcEnd"))?;
        event.insert("duration".into(), length.to_string().into());
    }
    Ok(())
}
