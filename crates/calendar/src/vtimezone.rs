//! VTIMEZONE (RFC 5545 §3.6.5): the zones of a calendar, and the component for a zone.
//!
//! A POSIX rule alone would lose the history of a zone, so its changes are listed until 2070, and a yearly rule
//! continues them. After that, a rule that is not the first to fourth or the last weekday of a month can be a week off.

use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::{AmbiguousOffset, TimeZone};

use crate::recurrence::Recurrence;
use crate::time::{DAY, PeriodEnd, to_civil};
use crate::zone::{OffsetChange, REGULAR_YEAR, new_year, offset_at, timestamp};
use crate::{Budget, Component, Frequency, Length, Property, Rrule, TimeRange, When, YearlyZone, named_zone};

/// The years for which the rules of a VTIMEZONE are expanded. Those of the last years then repeat.
const EXPANDED_YEARS: (i16, i16) = (1950, 2070);
/// Within this many years, a date falls on every day of the week.
const WEEKDAY_CYCLE: i16 = 12;
/// The most VTIMEZONEs that are added to one object. Names are not case-sensitive, so one object could ask for thousands.
const MAX_ADDED_ZONES: usize = 32;

/// Converts between the times of one VCALENDAR and instants.
///
/// A TZID that is a known name means that zone, because the database is newer and more complete than what clients
/// send. Any other follows its VTIMEZONE. If there is none, its times are floating.
#[derive(Clone, Debug)]
pub struct Zones {
    /// The zone of each TZID. `None` for an unknown TZID, which is then looked up only once.
    by_tzid: BTreeMap<String, Option<TimeZone>>,
    floating: TimeZone,
}

impl Zones {
    /// The zones of a VCALENDAR. Dates and floating times are in UTC.
    pub fn of(calendar: &Component) -> Self {
        let (mut by_tzid, mut budget) = (BTreeMap::new(), Budget::default());
        for component in calendar.children("VTIMEZONE") {
            let tzid = component.text("TZID").unwrap_or_default();
            let zone = certain_zone(&tzid).or_else(|| read_zone(&tzid, component, &mut budget));
            by_tzid.extend(zone.map(|zone| (tzid, Some(zone))));
        }
        for tzid in calendar.tzids() {
            by_tzid.entry(tzid.to_owned()).or_insert_with(|| named_zone(tzid));
        }
        Self {
            by_tzid,
            floating: TimeZone::UTC,
        }
    }

    /// Returns this converter with dates and floating times in the zone `floating`.
    pub fn with_floating(self, floating: TimeZone) -> Self {
        Self { floating, ..self }
    }

    /// The zone of the first VTIMEZONE, as in the property `calendar-timezone` of CalDAV.
    pub fn first(calendar: &Component) -> Option<TimeZone> {
        let tzid = calendar.children("VTIMEZONE").next()?.text("TZID")?;
        Self::of(calendar).by_tzid.remove(&tzid)?
    }

    /// The zone of a time, unless it depends on where the user is.
    pub(crate) fn fixed_zone(&self, when: &When) -> Option<TimeZone> {
        match when {
            When::Utc(_) => Some(TimeZone::UTC),
            When::Zoned(_, tzid) => self
                .by_tzid
                .get(tzid)
                .cloned()
                .unwrap_or_else(|| named_zone(tzid)),
            When::Date(_) | When::Floating(_) => None,
        }
    }

    /// The zone of a time.
    pub fn zone(&self, when: &When) -> TimeZone {
        self.fixed_zone(when).unwrap_or_else(|| self.floating.clone())
    }

    /// The instant of a time. A local time that a clock change skips or repeats has the offset from before the change (§3.3.5).
    pub fn instant(&self, when: &When) -> i64 {
        let offset = match self.zone(when).to_ambiguous_timestamp(when.civil()).offset() {
            AmbiguousOffset::Unambiguous { offset } => offset,
            AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. } => before,
        };
        when.local() - i64::from(offset.seconds())
    }

    /// Converts an instant to the form and zone of `like`. The result is in UTC if it falls into the second pass of an hour that is
    /// repeated there.
    pub fn at(&self, instant: i64, like: &When) -> When {
        let when = like.with_local(self.local(instant, like));
        match when.tzid().is_some() && self.instant(&when) != instant {
            true => When::utc(instant),
            false => when,
        }
    }

    /// The local time of an instant in the zone of `like`.
    pub(crate) fn local(&self, instant: i64, like: &When) -> i64 {
        instant.saturating_add(offset_at(&self.zone(like), instant).into())
    }

    /// A range of local times, in the zone of `like`, that covers all instants of `range`.
    pub(crate) fn locals(&self, range: TimeRange, like: &When) -> TimeRange {
        let zone = self.zone(like);
        let near =
            |instant: i64| [-DAY, DAY].map(|away| i64::from(offset_at(&zone, instant.saturating_add(away))));
        let ([a, b], [c, d]) = (near(range.start), near(range.end));
        range.moved(a.min(b), c.max(d))
    }

    /// The instant at which a duration ends that begins at `start`.
    pub fn after(&self, start: &When, length: Length) -> i64 {
        let day = start.with_local(start.local().saturating_add(length.days.saturating_mul(DAY)));
        self.instant(&day).saturating_add(length.seconds)
    }

    pub(crate) fn period_end(&self, start: &When, end: &PeriodEnd) -> i64 {
        match end {
            PeriodEnd::At(end) => self.instant(end),
            PeriodEnd::After(length) => self.after(start, *length),
        }
    }
}

impl Component {
    /// The TZIDs that the entries of a VCALENDAR use.
    pub(crate) fn tzids(&self) -> BTreeSet<&str> {
        let properties = self.entries().flat_map(|entry| &entry.properties);
        properties.filter_map(|property| property.param("TZID")).collect()
    }

    /// Adds to a VCALENDAR the VTIMEZONE of each known zone that is used and has none.
    pub fn add_missing_zones(&mut self) {
        let mut first_years = BTreeMap::new();
        for property in self.entries().flat_map(|entry| &entry.properties) {
            note_first_years(property, &mut first_years);
        }
        for tzid in self.children("VTIMEZONE").filter_map(|zone| zone.text("TZID")) {
            first_years.remove(&tzid);
        }
        self.components
            .splice(..0, known_zones(&first_years).take(MAX_ADDED_ZONES));
    }
}

/// Records in `first_years` the earliest year in which a property uses its time zone.
pub(crate) fn note_first_years(property: &Property, first_years: &mut BTreeMap<String, i16>) {
    for when in property
        .param("TZID")
        .map(|_| property.whens())
        .unwrap_or_default()
    {
        if let When::Zoned(time, tzid) = when {
            let year = first_years.entry(tzid).or_insert(time.year());
            *year = time.year().min(*year);
        }
    }
}

pub(crate) fn known_zones(first_years: &BTreeMap<String, i16>) -> impl Iterator<Item = Component> {
    first_years
        .iter()
        .filter_map(|(tzid, year)| Some(vtimezone(tzid, &named_zone(tzid)?, *year)))
}

/// The zone of a name, unless it is an abbreviation such as EST, by which clients mean various things.
pub(crate) fn certain_zone(tzid: &str) -> Option<TimeZone> {
    tzid.contains(['/', ' ']).then(|| named_zone(tzid))?
}

fn read_zone(tzid: &str, component: &Component, budget: &mut Budget) -> Option<TimeZone> {
    let years = TimeRange {
        start: new_year(EXPANDED_YEARS.0),
        end: new_year(EXPANDED_YEARS.1),
    };
    let mut changes = Vec::new();
    for observance in &component.components {
        let offset = |name| parse_offset(observance.value(name)?);
        let to = offset("TZOFFSETTO")?;
        let from = offset("TZOFFSETFROM").unwrap_or(to);
        let start = When::Zoned(observance.when("DTSTART")?.civil(), String::new());
        let mut add = |local| {
            changes.push(OffsetChange {
                instant: local - i64::from(from),
                from,
                to,
            })
        };
        add(start.local());
        observance
            .all("RDATE")
            .flat_map(Property::whens)
            .for_each(|date| add(date.local()));
        for rule in observance.all("RRULE") {
            let rule = Rrule::parse(rule.value()).ok()?;
            let rule = Recurrence::new(rule, &start, |instant| instant + i64::from(from), budget).ok()?;
            let mut visit = |local, budget: &mut Budget| {
                add(local);
                budget.spend(10).map(|()| false)
            };
            rule.any(years, budget, &mut visit).ok()?;
        }
    }
    changes.sort_by_key(|change| change.instant);
    changes.dedup_by_key(|change| change.instant);
    let zone = TimeZone::tzif(tzid, &tzif(&changes, "")?).ok()?;
    let rule = YearlyZone::of(&zone, EXPANDED_YEARS.1 - WEEKDAY_CYCLE).posix();
    // jiff refuses a yearly rule that disagrees with the last change. The zone without that rule is used then.
    let repeating = rule.and_then(|rule| TimeZone::tzif(tzid, &tzif(&changes, &rule)?).ok());
    Some(repeating.unwrap_or(zone))
}

/// A zone in the format of RFC 8536, the only one from which jiff takes a list of changes.
fn tzif(changes: &[OffsetChange], rule: &str) -> Option<Vec<u8>> {
    const NAMES: &[u8] = b"STD\0DST\0";
    let mut types = vec![(changes.first()?.from, false)];
    let mut indexes = Vec::new();
    for change in changes {
        let kind = (change.to, change.to > change.from);
        if !types.contains(&kind) {
            types.push(kind);
        }
        indexes.push(u8::try_from(types.iter().position(|other| *other == kind)?).ok()?);
    }
    let mut file = Vec::new();
    // A TZif file begins with a block of version 1, which may list no changes.
    for count in [0, changes.len()] {
        file.extend(b"TZif2".iter().chain(&[0; 27]));
        file.extend(
            [count, types.len(), NAMES.len()]
                .iter()
                .flat_map(|count| (*count as u32).to_be_bytes()),
        );
        file.extend(
            changes
                .iter()
                .take(count)
                .flat_map(|change| change.instant.to_be_bytes()),
        );
        file.extend(indexes.iter().take(count));
        for (offset, is_daylight) in &types {
            file.extend(offset.to_be_bytes());
            file.extend([u8::from(*is_daylight), 4 * u8::from(*is_daylight)]);
        }
        file.extend(NAMES);
    }
    file.extend(format!("\n{rule}\n").bytes());
    Some(file)
}

fn parse_offset(text: &str) -> Option<i32> {
    let text = text.trim().replace(':', "");
    let number = match text.trim_start_matches(['+', '-']).len() {
        4 => text.parse::<i32>().ok()? * 100,
        6 => text.parse().ok()?,
        _ => return None,
    };
    Some(number / 10_000 * 3600 + number / 100 % 100 * 60 + number % 100)
}

fn print_offset(offset: i32) -> String {
    let (sign, offset) = (if offset < 0 { '-' } else { '+' }, offset.abs());
    let minutes = format!("{sign}{:02}{:02}", offset / 3600, offset / 60 % 60);
    match offset % 60 {
        0 => minutes,
        seconds => format!("{minutes}{seconds:02}"),
    }
}

/// The VTIMEZONE of a zone, correct from the beginning of `from_year` on (but not before 1900).
pub fn vtimezone(tzid: &str, zone: &TimeZone, from_year: i16) -> Component {
    let first_year = from_year.clamp(1900, REGULAR_YEAR) - 1;
    let mut changes = OffsetChange::between(zone, first_year, REGULAR_YEAR + WEEKDAY_CYCLE);
    // Some clients know no offset before the first observance.
    let start = new_year(first_year);
    if changes
        .first()
        .is_none_or(|first| first.instant > new_year(first_year + 1) - DAY)
    {
        let offset = offset_at(zone, start);
        changes.insert(
            0,
            OffsetChange {
                instant: start - i64::from(offset),
                from: offset,
                to: offset,
            },
        );
    }
    let mut by_offsets = BTreeMap::<_, Vec<_>>::new();
    for change in changes {
        by_offsets
            .entry((change.from, change.to))
            .or_default()
            .push(change);
    }
    let mut observances = Vec::new();
    for mut changes in by_offsets.into_values() {
        if let Some((rule, count)) = yearly_rule(&changes) {
            let repeating = changes.split_off(changes.len() - count);
            observances.extend(repeating.first().map(|first| (*first, Some(rule))));
        }
        observances.extend(changes.into_iter().map(|change| (change, None)));
    }
    observances.sort_by_key(|(change, _)| change.instant);
    let mut component = Component::new("VTIMEZONE").with(Property::from_text("TZID", tzid));
    for (change, rule) in observances {
        let info = zone.to_offset_info(timestamp(change.instant));
        let mut observance = Component::new(if info.dst().is_dst() {
            "DAYLIGHT"
        } else {
            "STANDARD"
        })
        .with(Property::from_when("DTSTART", &When::Floating(change.civil())))
        .with(Property::new("TZOFFSETFROM", print_offset(change.from)))
        .with(Property::new("TZOFFSETTO", print_offset(change.to)))
        .with(Property::from_text("TZNAME", info.abbreviation()));
        observance
            .properties
            .extend(rule.map(|rule| Property::new("RRULE", rule.to_string())));
        component.components.push(observance);
    }
    component
}

/// Derives a yearly RRULE from a zone's offset changes in the years from [`REGULAR_YEAR`] on. Also returns how many changes at the end
/// of the list follow that rule.
fn yearly_rule(changes: &[OffsetChange]) -> Option<(Rrule, usize)> {
    let regular = changes.get(changes.partition_point(|change| change.instant < new_year(REGULAR_YEAR))..)?;
    let (last, earliest) = (regular.last()?.civil(), regular.iter().map(OffsetChange::civil));
    let earliest = earliest.min_by_key(|time| (time.month(), time.day()))?;
    let (month, day) = (earliest.month(), i16::from(earliest.day()));
    let is_last = regular
        .iter()
        .all(|change| change.is_in_last_week() && change.civil().month() == month);
    let mut rule = Rrule::new(Frequency::Yearly);
    rule.by_month = vec![month.into()];
    let nth = if is_last {
        -1
    } else if day % 7 == 1 {
        day / 7 + 1
    } else {
        0
    };
    rule.by_day = vec![(nth, last.weekday())];
    if nth == 0 && day + 6 <= earliest.days_in_month().into() {
        rule.by_month_day = (day..day + 7).collect();
    } else if nth == 0 {
        let from_end = earliest.day_of_year() - earliest.days_in_year() - 1;
        (rule.by_month, rule.by_year_day) = (Vec::new(), (from_end..from_end + 7).collect());
    }
    let first = to_civil(new_year(changes.first()?.civil().year() - 1))
        .date()
        .to_datetime(last.time());
    let (mut generated, budget) = (Vec::new(), &mut Budget::default());
    let recurrence = Recurrence::new(rule.clone(), &When::Floating(first), |instant| instant, budget).ok()?;
    let mut visit = |local, _: &mut Budget| {
        generated.push(to_civil(local));
        Ok(to_civil(local) >= last)
    };
    recurrence.any(TimeRange::ALL, budget, &mut visit).ok()?;
    let pairs = changes.iter().rev().zip(generated.iter().rev());
    let count = pairs
        .take_while(|(change, time)| change.civil() == **time)
        .count();
    (count >= regular.len()).then_some((rule, count))
}
