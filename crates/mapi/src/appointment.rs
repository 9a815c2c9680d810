//! An appointment or a meeting as iCalendar. [MS-OXOCAL], [MS-OXCICAL]

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use calendar::{Component, Property, When, Zones, jiff::civil::DateTime, vtimezone};
use data_encoding::{BASE64, HEXUPPER};

use crate::{
    Content, Item, Properties, attendees,
    bytes::invalid,
    recurrence::{Exception, Pattern},
    rtf::{self, Source},
    tag, text_of, zone,
};

// The numeric ids of the named MAPI properties of an appointment.
pub(crate) const GLOBAL_ID: u16 = 0x0023;
pub(crate) const SEQUENCE: u16 = 0x8201;
pub(crate) const BUSY: u16 = 0x8205;
const LOCATION: u16 = 0x8208;
pub(crate) const START: u16 = 0x820d;
pub(crate) const END: u16 = 0x820e;
const IS_ALL_DAY: u16 = 0x8215;
const RECURRENCE: u16 = 0x8216;
const STATE: u16 = 0x8217;
const OWN_ANSWER: u16 = 0x8218;
const ZONE_RULES: u16 = 0x8233;
const ZONE_OF_START: u16 = 0x825e;
const ZONE_OF_SERIES: u16 = 0x8260;
const REMINDER_MINUTES: u16 = 0x8501;
const HAS_REMINDER: u16 = 0x8503;

// Bits of the MAPI property `STATE`, which holds the appointment's state flags.
const IS_MEETING: i64 = 1;
const IS_CANCELLED: i64 = 4;

const SENSITIVITY: u16 = 0x0036;
/// The property of a changed instance's attachment that holds its start, in the local time of the series.
const EXCEPTION_START: u16 = 0x7ffb;
/// The default reminder, in minutes before the start. Outlook writes a huge number to ask for the default.
const USUAL_REMINDER: u16 = 15;
/// The size limit in bytes for the files attached to one event. The encoded event may have at most 4 MiB.
const MAX_ATTACHED: usize = 2 << 20;
/// The size limit in bytes for the entries of an imported series. An import leaves out a larger event by itself, so this only bounds
/// the work.
const MAX_IMPORTED_SERIES: usize = 16 * calendar::MAX_OBJECT_SIZE;
/// Roughly the bytes of an EXDATE.
const EXCLUSION_BYTES: usize = 50;

/// An appointment as iCalendar.
#[non_exhaustive]
pub struct Converted {
    /// The VCALENDAR.
    pub calendar: Component,
    /// The names of the attachments that were left out of the event.
    pub omitted: Vec<String>,
}

/// Converts an appointment from a calendar. `identity` makes the UID of an appointment that has none.
///
/// # Errors
/// Fails if the appointment has no start, or its series is damaged, lunar or too large.
pub fn convert(item: &Item, categories: &[String], identity: &[u8]) -> io::Result<Converted> {
    let mut appointment = Appointment::new(item)?;
    let uid = item
        .named
        .bytes(GLOBAL_ID)
        .map_or_else(|| blake3::hash(identity).to_string(), uid_of);

    let mut event = appointment.event(&uid, item.properties.seconds(tag::CREATED).unwrap_or(0));
    if item.named.number(STATE).unwrap_or(0) & IS_MEETING != 0 {
        event.set_value("SEQUENCE", item.named.number(SEQUENCE).unwrap_or(0).to_string());
        attendees::add(&mut event, item, item.named.number(OWN_ANSWER));
    }
    if !categories.is_empty() {
        event.push(Property::from_list("CATEGORIES", categories));
    }

    match appointment.pattern()? {
        Some(pattern) => appointment.add_series(event, pattern, MAX_IMPORTED_SERIES)?,
        None => appointment.add_single(event),
    }
    Ok(appointment.finish())
}

/// An appointment that is being converted.
pub(crate) struct Appointment<'i> {
    item: &'i Item,
    named: &'i Properties,
    /// The start of the appointment, in Unix seconds.
    start: i64,
    /// Any time in the appointment's zone, as a template for other times.
    like: When,
    /// How many more bytes of files may be attached to the event.
    room: usize,
    result: Converted,
}

impl<'i> Appointment<'i> {
    pub(crate) fn new(item: &'i Item) -> io::Result<Self> {
        let start = item.named.seconds(START);
        let start = start.ok_or_else(|| invalid("the appointment has no start"))?;

        let mut appointment = Self {
            item,
            named: &item.named,
            start,
            like: When::utc(0),
            room: MAX_ATTACHED,
            result: Converted {
                calendar: Component::calendar(),
                omitted: Vec::new(),
            },
        };
        appointment.find_zone(start);
        Ok(appointment)
    }

    pub(crate) fn finish(mut self) -> Converted {
        self.result.calendar.add_missing_zones();
        self.result
    }

    fn find_zone(&mut self, start: i64) {
        let year = When::utc(start).civil().year();
        let zone = self
            .named
            .bytes(ZONE_OF_SERIES)
            .and_then(zone::of_definition)
            .or_else(|| zone::of_rules(self.named.bytes(ZONE_RULES)?, year))
            .or_else(|| zone::of_definition(self.named.bytes(ZONE_OF_START)?));
        let Some(zone) = zone else { return };

        let name = zone.iana_name().map_or_else(
            || {
                format!(
                    "Outlook {:.8}",
                    blake3::hash(format!("{zone:?}").as_bytes()).to_hex().as_str()
                )
            },
            str::to_owned,
        );
        if zone.iana_name().is_none() {
            self.result
                .calendar
                .components
                .push(vtimezone(&name, &zone, year));
        }
        self.like = When::Zoned(DateTime::default(), name);
    }

    pub(crate) fn has_zone(&self) -> bool {
        self.like.tzid().is_some()
    }

    pub(crate) fn is_all_day(&self) -> bool {
        self.named.is_set(IS_ALL_DAY)
    }

    /// A time in the zone of the appointment; `None` if the zone is unknown.
    pub(crate) fn on_its_clock(&self, time: DateTime) -> Option<When> {
        self.has_zone().then(|| self.like.with_civil(time))
    }

    /// An instant in the zone of the appointment, or else in UTC.
    pub(crate) fn moment(&self, instant: i64) -> When {
        Zones::of(&self.result.calendar).at(instant, &self.like)
    }

    /// Converts the start or end of the appointment from Unix seconds to an iCalendar time, or to a date for an all-day appointment.
    pub(crate) fn time(&self, instant: i64) -> When {
        if !self.is_all_day() {
            return self.moment(instant);
        }
        // Whole days begin at midnight in a zone that may be unknown. Adding 13 hours gives the right date for zones from UTC-10 to
        // UTC+13.
        When::Date(self.moment(instant + 13 * 3600).civil().date())
    }

    pub(crate) fn pattern(&self) -> io::Result<Option<Pattern>> {
        let bytes = self.named.bytes(RECURRENCE).filter(|bytes| !bytes.is_empty());
        let code_page = self.item.properties.number(tag::CODE_PAGE);
        bytes.map(|bytes| Pattern::read(bytes, code_page)).transpose()
    }

    /// A VEVENT with the properties that all instances share, except for organizer and attendees. `stamp` is DTSTAMP.
    pub(crate) fn event(&self, uid: &str, stamp: i64) -> Component {
        let properties = &self.item.properties;
        let mut event = Component::new("VEVENT")
            .with(Property::from_text("UID", uid))
            .with(Property::from_when("DTSTAMP", &When::utc(stamp)));
        event.set_text("SUMMARY", self.item.subject().unwrap_or_default());
        event.set_text("LOCATION", self.named.text(LOCATION).unwrap_or_default());
        event.set_text("DESCRIPTION", body(properties).unwrap_or_default().trim());
        if properties.number(SENSITIVITY).unwrap_or(0) > 0 {
            event.set_value("CLASS", "PRIVATE");
        }
        event
    }

    pub(crate) fn add_single(&mut self, event: Component) {
        let end = self.named.seconds(END).unwrap_or(self.start);
        let times = [self.start, end].map(|instant| self.time(instant));

        let mut event = self.instance(event, times, &Exception::default());
        self.attach(&mut event, self.item);
        self.result.calendar.components.push(event);
    }

    /// Adds the rule and the exceptions of a series. Fails if the entries would have more than about `max_bytes`.
    pub(crate) fn add_series(
        &mut self,
        event: Component,
        mut pattern: Pattern,
        max_bytes: usize,
    ) -> io::Result<()> {
        // Each changed instance is a copy of the whole event.
        let copied = pattern.exceptions.len() * event.to_bytes().len();
        if copied + pattern.removed.len() * EXCLUSION_BYTES > max_bytes {
            return Err(io::Error::new(
                io::ErrorKind::FileTooLarge,
                "the series has too many changed instances",
            ));
        }
        if !self.has_zone() {
            self.like = When::Floating(DateTime::default());
        }
        let first = Exception {
            start: pattern.start,
            end: pattern.end,
            ..Exception::default()
        };
        let start = self.when(first.start, &first);
        let mut master = self.instance(event.clone(), self.times(&first), &first);
        self.attach(&mut master, self.item);

        let zones = Zones::of(&self.result.calendar);
        pattern.rule.until = pattern.last.map(|last| match start.with_civil(last) {
            zoned @ When::Zoned(..) => When::utc(zones.instant(&zoned)),
            other => other,
        });
        master.set_value("RRULE", pattern.rule.to_string());
        let changed = BTreeSet::from_iter(
            pattern
                .exceptions
                .iter()
                .map(|exception| exception.original_start.date()),
        );
        for deleted in pattern
            .removed
            .iter()
            .filter(|time| !changed.contains(&time.date()))
        {
            master.push(Property::from_when("EXDATE", &start.with_civil(*deleted)));
        }
        self.result.calendar.components.push(master);

        let mut attached = changed_instances(self.item);
        for exception in &pattern.exceptions {
            let mut entry = self.instance(event.clone(), self.times(exception), exception);
            entry.push(Property::from_when(
                "RECURRENCE-ID",
                &start.with_civil(exception.original_start),
            ));
            if let Some(own) = attached.remove(&exception.start) {
                if let Some(sequence) = own.named.number(SEQUENCE) {
                    entry.set_value("SEQUENCE", sequence.to_string());
                }
                if let Some(text) = body(&own.properties) {
                    entry.set_text("DESCRIPTION", text.trim());
                }
                self.attach(&mut entry, own);
            }
            self.result.calendar.components.push(entry);
        }
        Ok(())
    }

    /// Adds to a VEVENT the properties that can differ between the instances of a series, such as start, end, title and location.
    fn instance(&self, mut event: Component, [start, end]: [When; 2], own: &Exception) -> Component {
        event.push(Property::from_when("DTSTART", &start));
        event.push(Property::from_when("DTEND", &end));
        for (name, text) in [("SUMMARY", &own.subject), ("LOCATION", &own.location)] {
            if let Some(text) = text {
                event.set_text(name, text);
            }
        }

        match self.number(BUSY, own.busy) {
            Some(0) => event.set_value("TRANSP", "TRANSPARENT"),
            Some(1) => event.set_value("STATUS", "TENTATIVE"),
            _ => {}
        }
        if self.number(STATE, own.state).unwrap_or(0) & IS_CANCELLED != 0 {
            event.set_value("STATUS", "CANCELLED");
        }
        if self.number(HAS_REMINDER, own.has_reminder).unwrap_or(0) != 0 {
            let minutes = self
                .number(REMINDER_MINUTES, own.reminder_minutes)
                .and_then(|minutes| u16::try_from(minutes).ok());
            event
                .components
                .push(Component::reminder(minutes.unwrap_or(USUAL_REMINDER).into()));
        }
        event
    }

    fn number(&self, property: u16, of_instance: Option<u32>) -> Option<i64> {
        of_instance.map(i64::from).or(self.named.number(property))
    }

    fn times(&self, own: &Exception) -> [When; 2] {
        [own.start, own.end].map(|time| self.when(time, own))
    }

    fn when(&self, time: DateTime, own: &Exception) -> When {
        match self.number(IS_ALL_DAY, own.is_all_day) {
            None | Some(0) => self.like.with_civil(time),
            Some(_) => When::Date(time.date()),
        }
    }

    fn attach(&mut self, event: &mut Component, item: &Item) {
        for attachment in &item.attachments {
            match &attachment.content {
                Content::File(bytes) if bytes.len() <= self.room => {
                    self.room -= bytes.len();
                    let line = Property::new("ATTACH", BASE64.encode(bytes))
                        .with_param("ENCODING", "BASE64")
                        .with_param("VALUE", "BINARY");
                    event.push(line.with_param("FILENAME", attachment.name()));
                }
                Content::Message(_) if attachment.properties.seconds(EXCEPTION_START).is_some() => {}
                _ => self.result.omitted.push(attachment.name()),
            }
        }
    }
}

/// The attached items that hold the changed instances of a series, by their starts.
fn changed_instances(series: &Item) -> BTreeMap<DateTime, &Item> {
    let mut instances = BTreeMap::new();
    for attachment in &series.attachments {
        if let Content::Message(item) = &attachment.content
            && let Some(start) = attachment.properties.seconds(EXCEPTION_START)
        {
            instances.entry(When::utc(start).civil()).or_insert(&**item);
        }
    }
    instances
}

/// The UID that the other attendees know, so that later updates find the event.
pub(crate) fn uid_of(global_id: &[u8]) -> String {
    match global_id
        .get(40..)
        .and_then(|data| data.strip_prefix(b"vCal-Uid\x01\0\0\0"))
    {
        Some(foreign) => String::from_utf8_lossy(foreign).trim_end_matches('\0').to_owned(),
        None => HEXUPPER.encode(global_id),
    }
}

fn body(item: &Properties) -> Option<String> {
    if let Some(plain) = item.text(tag::BODY) {
        return Some(plain);
    }
    if let Some(html) = item
        .get(tag::HTML)
        .and_then(|html| text_of(html, item.number(tag::HTML_CODE_PAGE)))
    {
        return Some(search::html_to_text(&html));
    }
    match rtf::read(&rtf::decompress(item.bytes(tag::RTF)?)?) {
        (Source::Html, html) => Some(search::html_to_text(&html)),
        (_, text) => Some(text),
    }
}

#[cfg(test)]
mod tests;
