//! Applies the fields of a request to an event. Lines that no field concerns keep their exact bytes.

use std::collections::HashSet;

use calendar::{
    Budget, CalendarError, Component, Frequency, Instance, Length, Property, Rrule, When, Zones,
    jiff::{Span, civil::Date},
};
use groupware::GroupwareError;
use message::EmailAddress;
use operation_schema::{Problem, command::TEXT};
use runtime::admin::{Arg, Limit, Word};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    account::set_texts,
    event_options::{ShowAs, Visibility, set_conference},
    reminders::{parse_reminders, set_reminder, set_reminders},
    times::{self, DAY, Moment, NamedZone, on_day, stamp},
};

/// The length of a new event without an end, in seconds.
const USUAL_LENGTH: i64 = 3600;

/// What is optional in an event. An empty value removes it.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct EventFields {
    /// Its end; of an all-day event, the day after it (default: it keeps its length, at first an hour or a day)
    end: Option<Arg<Moment>>,
    /// The time zone for a new start or end, such as Europe/Berlin (default: that of the event, at first UTC)
    zone: Option<Arg<NamedZone>>,
    /// How it repeats, as in iCalendar: FREQ=WEEKLY;BYDAY=MO,TH
    repeat: Option<String>,
    /// The last day on which it repeats
    until: Option<String>,
    /// Addresses of all who are invited
    attendees: Option<Vec<String>>,
    /// Minutes before the start at which programs remind of it, or none
    reminder: Option<Arg<Limit<u16>>>,
    /// Minutes before the start for several reminders, which replace all others
    reminders: Option<Vec<String>>,
    /// Where it is
    location: Option<String>,
    /// The https link that joins an online meeting
    conference: Option<String>,
    /// Of a private event, those who share the calendar see only the time
    visibility: Option<Visibility>,
    /// Whether colleagues see its time as busy or as free
    show_as: Option<ShowAs>,
    /// A longer text
    #[schemars(extend("format" = TEXT))]
    description: Option<String>,
}

/// A change of an event.
pub(crate) struct EventEdit {
    pub(crate) title: Option<String>,
    pub(crate) start: Option<Moment>,
    pub(crate) fields: EventFields,
    pub(crate) now: i64,
}

impl EventEdit {
    /// Changes one instance, or all. `owner` becomes the organizer, if one is needed.
    pub(crate) fn apply(
        &self,
        calendar: &mut Component,
        instance: Option<i64>,
        owner: &str,
    ) -> Result<(), Problem> {
        let (fields, zones) = (&self.fields, Zones::of(calendar));
        let is_private_series = calendar.master().is_some_and(Component::is_private);
        let place = match instance {
            Some(_) if is_private_series && fields.visibility == Some(Visibility::Public) => {
                let message = "the series is private, so only the whole series can be made public";
                return Err(Problem::usage(message).in_field("visibility"));
            }
            Some(_) if fields.repeat.is_some() || fields.until.is_some() => {
                return Err(Problem::usage("only the whole series can repeat").in_field("repeat"));
            }
            Some(instance) => detach(calendar, &zones, instance)?,
            None => place_of(calendar, calendar.main()),
        };
        let entry = calendar.components.get_mut(place).ok_or_else(no_instance)?;
        let (old_start, is_master) = (entry.when("DTSTART"), entry.get("RECURRENCE-ID").is_none());
        let last_day = last_day(entry, &zones);
        let old_length = old_start
            .as_ref()
            .map_or(0, |start| length_of(entry, &zones, start));
        let is_moved = self.start.is_some() || fields.end.is_some();
        if is_moved {
            self.set_times(entry, &zones)?;
        }
        if is_master && (is_moved || fields.repeat.is_some() || fields.until.is_some()) {
            self.set_rule(entry, &zones, old_start.as_ref(), last_day)?;
            if let Some(old_start) = old_start {
                move_exceptions(calendar, &zones, &old_start, old_length);
            }
            calendar::remove_stray_overrides(calendar, &zones).map_err(invalid)?;
        }
        let attendees = fields.attendees.as_deref().map(parse_attendees).transpose()?;
        let reminders = fields.reminders.as_deref().map(parse_reminders).transpose()?;
        let needs_organizer = attendees.as_ref().is_some_and(|it| !it.is_empty());
        let entries = calendar.components.iter_mut().enumerate();
        for (number, entry) in entries.filter(|(_, it)| it.name() == "VEVENT") {
            if needs_organizer && entry.get("ORGANIZER").is_none() {
                entry.push(Property::new("ORGANIZER", format!("mailto:{owner}")));
            }
            if instance.is_none() || number == place {
                self.set_details(entry, attendees.as_deref());
                if let Some(url) = &fields.conference {
                    set_conference(entry, url)?;
                }
                if let Some(minutes) = &reminders {
                    set_reminders(entry, minutes);
                }
            }
        }
        if is_moved {
            calendar.add_missing_zones();
        }
        calendar::check_calendar(calendar).map(drop).map_err(invalid)
    }

    fn set_details(&self, entry: &mut Component, attendees: Option<&[String]>) {
        let EventFields {
            location,
            description,
            reminder,
            ..
        } = &self.fields;
        set_texts(
            entry,
            &[
                ("SUMMARY", &self.title),
                ("LOCATION", location),
                ("DESCRIPTION", description),
            ],
        );
        // Remove the vendor properties that repeat a changed field. They would show the old values in Outlook and on Apple devices.
        for (name, text) in [
            ("X-ALT-DESC", description),
            ("X-APPLE-STRUCTURED-LOCATION", location),
        ] {
            if text.is_some() {
                entry.remove(name);
            }
        }
        // Remove the description's formatted alternative, because Thunderbird would show the old text from it.
        if description.is_some()
            && let Some(line) = entry.get_mut("DESCRIPTION")
        {
            line.remove_param("ALTREP");
        }
        if let Some(attendees) = attendees {
            set_attendees(entry, attendees);
        }
        if let Some(Arg(Limit(minutes))) = reminder {
            set_reminder(entry, *minutes);
        }
        if let Some(visibility) = self.fields.visibility {
            visibility.set(entry);
        }
        if let Some(show_as) = self.fields.show_as {
            show_as.set(entry);
        }
        stamp(entry, self.now);
    }

    fn set_times(&self, entry: &mut Component, zones: &Zones) -> Result<(), Problem> {
        let old = entry.when("DTSTART");
        let like = match (&self.fields.zone, &old) {
            (None, Some(old)) if !old.is_date() => old.clone(),
            (zone, _) => NamedZone::or_utc(zone.clone()).example(),
        };
        let start = self
            .start
            .map(|start| start.to_when(zones, &like))
            .or(old.clone());
        let start = start.ok_or_else(|| Problem::usage("the event needs a start").in_field("start"))?;
        let length = match old.filter(|old| old.is_date() == start.is_date()) {
            Some(old) => zones.instant(&end_of(entry, zones, &old)) - zones.instant(&old),
            None if start.is_date() => DAY,
            None => USUAL_LENGTH,
        };
        let end = match &self.fields.end {
            Some(end) => end.to_when(zones, &like),
            None => zones.at(zones.instant(&start) + length, &start),
        };
        if start.is_date() != end.is_date() {
            return Err(Problem::usage("start and end must both be days, or both times").in_field("end"));
        }
        if zones.instant(&end) < zones.instant(&start) + i64::from(start.is_date()) {
            return Err(Problem::usage("the event ends before it starts").in_field("end"));
        }
        set_period(entry, &start, &end);
        Ok(())
    }

    /// Sets the recurrence rule. The rule keeps its last day, unless the request gives another end.
    fn set_rule(
        &self,
        entry: &mut Component,
        zones: &Zones,
        old_start: Option<&When>,
        mut last_day: Option<Date>,
    ) -> Result<(), Problem> {
        let EventFields { repeat, until, .. } = &self.fields;
        let text = repeat
            .as_deref()
            .or(entry.value("RRULE"))
            .filter(|text| !text.is_empty());
        let (Some(text), Some(start)) = (text, entry.when("DTSTART")) else {
            if repeat.is_some() {
                ["RRULE", "RDATE", "EXDATE"]
                    .into_iter()
                    .for_each(|name| entry.remove(name));
            }
            return Ok(());
        };
        let mut rule = Rrule::parse(text).map_err(|why| invalid(why).in_field("repeat"))?;
        let old_day = old_start.map(|old| old.civil().date());
        if let Some(day) = old_day.filter(|day| repeat.is_none() && *day != start.civil().date()) {
            forget_day(&mut rule, day);
        }
        match until
            .as_deref()
            .map(|day| Moment::optional(day, "until"))
            .transpose()?
        {
            Some(Some(Moment::Day(day))) if day >= start.civil().date() => last_day = Some(day),
            Some(Some(_)) => {
                return Err(Problem::usage("expected a day that is not before the start").in_field("until"));
            }
            Some(None) => (last_day, rule.until) = (None, None),
            None if repeat.is_some() && (rule.count.is_some() || rule.until.is_some()) => last_day = None,
            None => {}
        }
        if let Some(day) = last_day {
            (rule.count, rule.until) = (None, Some(times::until(zones, &start, day)));
        }
        if entry
            .value("RRULE")
            .and_then(|old| Rrule::parse(old).ok())
            .as_ref()
            != Some(&rule)
        {
            entry.set_value("RRULE", rule.to_string());
        }
        Ok(())
    }
}

pub(crate) fn invalid(why: CalendarError) -> Problem {
    GroupwareError::from(why).problem()
}

fn no_instance() -> Problem {
    Problem::not_found("the series has no such instance").in_field("instance")
}

/// Finds an instance of a series by its id. `zones` must use UTC for all-day and floating times, as the ids of instances do.
pub(crate) fn find_instance<'c>(
    calendar: &'c Component,
    zones: &Zones,
    instance: i64,
) -> Result<Instance<'c>, Problem> {
    let found = calendar::instance(calendar, zones, instance, &mut Budget::default()).map_err(invalid)?;
    found
        .filter(|it| it.recurrence_id.is_some())
        .ok_or_else(no_instance)
}

fn place_of(calendar: &Component, entry: Option<&Component>) -> usize {
    let is_it = |other: &Component| entry.is_some_and(|entry| std::ptr::eq(entry, other));
    calendar.components.iter().position(is_it).unwrap_or(usize::MAX)
}

/// Gives an instance an entry of its own if it has none, and returns the entry's index.
fn detach(calendar: &mut Component, zones: &Zones, instance: i64) -> Result<usize, Problem> {
    find_instance(calendar, zones, instance)?;
    calendar::override_instance(calendar, zones, instance).map_err(invalid)?;
    Ok(place_of(
        calendar,
        Some(find_instance(calendar, zones, instance)?.component),
    ))
}

/// Removes an instance. Returns whether anything is left.
pub(crate) fn exclude(calendar: &mut Component, instance: i64, now: i64) -> Result<bool, Problem> {
    let zones = Zones::of(calendar);
    find_instance(calendar, &zones, instance)?;
    calendar::exclude_instance(calendar, &zones, instance);
    if let Some(master) = calendar.master_mut() {
        stamp(master, now);
    }
    Ok(calendar.main().is_some())
}

pub(crate) fn end_of(entry: &Component, zones: &Zones, start: &When) -> When {
    let length = entry.value("DURATION").and_then(Length::parse);
    let end = entry
        .when("DTEND")
        .map(|end| zones.instant(&end))
        .or(length.map(|it| zones.after(start, it)));
    // An all-day event has at least one day, whatever its client has written.
    let earliest = zones.instant(start) + if start.is_date() { DAY } else { 0 };
    zones.at(end.unwrap_or(earliest).max(earliest), start)
}

/// Removes the parts of a recurrence rule that only repeat the day of the start, so that the rule follows when the start is moved.
fn forget_day(rule: &mut Rrule, day: Date) {
    let is_only = |values: &[i16], own: i8| values == [i16::from(own)];
    match rule.frequency {
        Frequency::Weekly if rule.by_day == [(0, day.weekday())] => rule.by_day.clear(),
        Frequency::Monthly if is_only(&rule.by_month_day, day.day()) => rule.by_month_day.clear(),
        Frequency::Yearly
            if is_only(&rule.by_month_day, day.day()) && is_only(&rule.by_month, day.month()) =>
        {
            (rule.by_month_day, rule.by_month) = (Vec::new(), Vec::new());
        }
        _ => {}
    }
}

/// The last day on which the rule of an entry allows an instance to start.
pub(crate) fn last_day(entry: &Component, zones: &Zones) -> Option<Date> {
    let (until, start) = (
        Rrule::parse(entry.value("RRULE")?).ok()?.until?,
        entry.when("DTSTART")?,
    );
    if until.is_date() || start.is_date() {
        return Some(until.civil().date());
    }
    let until = zones.at(zones.instant(&until), &start).civil();
    match until.time() < start.civil().time() {
        true => until.date().yesterday().ok(),
        false => Some(until.date()),
    }
}

fn set_period(entry: &mut Component, start: &When, end: &When) {
    entry.set(Property::from_when("DTSTART", start));
    entry.set(Property::from_when("DTEND", end));
    entry.remove("DURATION");
}

/// Added, excluded and changed instances are named by their start, so they must follow a series that was moved.
fn move_exceptions(calendar: &mut Component, zones: &Zones, old: &When, old_length: i64) {
    let Some(master) = calendar.master_mut() else {
        return;
    };
    let Some(new) = master.when("DTSTART").filter(|new| new != old) else {
        return;
    };
    let rule = master.value("RRULE").unwrap_or_default().to_ascii_uppercase();
    let moved = |when: &When| {
        let day = if when.is_date() {
            when.civil()
        } else {
            zones.at(zones.instant(when), old).civil()
        };
        on_day(
            &new,
            moved_day(day.date(), old.civil().date(), new.civil().date(), &rule),
        )
    };
    let length = length_of(master, zones, &new);
    // Dates with `VALUE=PERIOD` have an end of their own, and are not moved.
    let is_list = |line: &mut Property| {
        ["EXDATE", "RDATE"].contains(&line.name()) && !line.has_param("VALUE", "PERIOD")
    };
    for line in Vec::from_iter(master.properties.extract_if(.., is_list)) {
        for when in line.whens() {
            master.push(Property::from_when(line.name(), &moved(&when)));
        }
    }
    for entry in calendar.entries_mut() {
        let Some(id) = entry.when("RECURRENCE-ID") else {
            continue;
        };
        let (start, own_start) = (moved(&id), entry.when("DTSTART").unwrap_or(id.clone()));
        entry.set(Property::from_when("RECURRENCE-ID", &start));
        if zones.instant(&own_start) == zones.instant(&id) {
            let own = Some(length_of(entry, zones, &own_start));
            let own = own.filter(|own| *own != old_length && own_start.is_date() == start.is_date());
            let end = zones.at(zones.instant(&start) + own.unwrap_or(length), &start);
            set_period(entry, &start, &end);
        }
    }
}

/// Where an instance is after the first day of its series has moved.
fn moved_day(day: Date, old: Date, new: Date, rule: &str) -> Date {
    // A rule that names its days explicitly (with BYDAY or the like) keeps those days when the start moves.
    if rule.contains("BY") {
        return day;
    }
    let by_days = day.saturating_add(new.duration_since(old));
    if day.day() != old.day() || !(rule.contains("MONTHLY") || rule.contains("YEARLY")) {
        return by_days;
    }
    let months = |day: Date| i32::from(day.year()) * 12 + i32::from(day.month());
    let later = Span::new().try_months(months(day) - months(old));
    later.and_then(|later| new.checked_add(later)).unwrap_or(by_days)
}

/// The length of an event, in seconds.
fn length_of(entry: &Component, zones: &Zones, start: &When) -> i64 {
    zones.instant(&end_of(entry, zones, start)) - zones.instant(start)
}

/// Parses the addresses of attendees, and returns them in lower case, as [`Property::address`] does.
fn parse_attendees(words: &[String]) -> Result<Vec<String>, Problem> {
    let parse = |word: &String| Ok(<EmailAddress as Word>::parse(word)?.to_string().to_lowercase());
    let addresses: Result<_, String> = words.iter().filter(|word| !word.is_empty()).map(parse).collect();
    addresses.map_err(|why| Problem::usage(why).in_field("attendees"))
}

/// Replaces the attendees of an entry. Attendees who stay keep their answers. The organizer stays, and so does an attendee without an
/// address.
fn set_attendees(entry: &mut Component, wanted: &[String]) {
    let organizer = entry.get("ORGANIZER").and_then(Property::address);
    let stays = |address: String| wanted.contains(&address) || Some(&address) == organizer.as_ref();
    entry
        .properties
        .retain(|it| it.name() != "ATTENDEE" || it.address().is_none_or(stays));
    let mut known = HashSet::<_>::from_iter(entry.all("ATTENDEE").filter_map(Property::address));
    for address in wanted.iter().filter(|address| known.insert((*address).clone())) {
        let line = Property::new("ATTENDEE", format!("mailto:{address}"));
        entry.push(match Some(address) == organizer.as_ref() {
            true => line.with_param("PARTSTAT", "ACCEPTED"),
            false => line
                .with_param("PARTSTAT", "NEEDS-ACTION")
                .with_param("RSVP", "TRUE"),
        });
    }
}
