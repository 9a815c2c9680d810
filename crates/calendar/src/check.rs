//! What may be stored (RFC 4791 §4.1, RFC 6352 §5.1), and what the store keeps in order to answer without the object.

use crate::series::Series;
use crate::time::DAY;
use crate::{
    Budget, BusyType, CalendarError, Component, Length, Property, Result, TimeRange, When, Zones, itip,
};

/// The largest event or card, in bytes: enough for a photo of 3 MB.
pub const MAX_OBJECT_SIZE: usize = 4 << 20;
/// The most attendees of one instance.
pub const MAX_ATTENDEES: usize = 1_000;
/// The most instances of one object in a year.
pub const MAX_INSTANCES: usize = 10_000;
/// The longest UID, in bytes. It is limited because it is a key in the store.
pub(crate) const MAX_UID: usize = 1_000;
const YEAR: i64 = 365 * DAY;
/// For how many years a recurring event is checked against [`MAX_INSTANCES`] when it is stored; dates and weekdays repeat after 28
/// years. The check also ends after three times that many instances. Beyond that, only the work limit of each query applies.
const CHECKED_YEARS: i64 = 28;

/// The kinds of components that a calendar holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// VEVENT.
    Event,
    /// VTODO.
    Todo,
    /// VJOURNAL.
    Journal,
    /// VFREEBUSY.
    FreeBusy,
}

impl EntryKind {
    /// The name of the component.
    pub fn name(self) -> &'static str {
        match self {
            Self::Event => "VEVENT",
            Self::Todo => "VTODO",
            Self::Journal => "VJOURNAL",
            Self::FreeBusy => "VFREEBUSY",
        }
    }

    /// The kind with this name.
    pub fn of(name: &str) -> Option<Self> {
        let kinds = [Self::Event, Self::Todo, Self::Journal, Self::FreeBusy];
        kinds
            .into_iter()
            .find(|kind| kind.name().eq_ignore_ascii_case(name))
    }
}

/// A summary of a calendar object resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outline {
    /// The kind of its entries.
    pub kind: EntryKind,
    /// The UID that all its entries share.
    pub uid: String,
    /// A lower bound for the times of all entries, in Unix seconds: no range that ends here or earlier matches, whatever the zone of
    /// floating times.
    pub start: i64,
    /// An upper bound for the times of all entries, in Unix seconds: no range that begins here or later matches.
    pub end: i64,
    /// Whether the object has recurrence rules, further dates (RDATE) or overrides.
    pub recurring: bool,
    /// Whether the object is a single event from `start` to `end`, so that every range that overlaps these bounds matches.
    pub exact: bool,
    /// The highest free-busy type among the object's entries.
    pub busy: BusyType,
    /// Whether an entry has a CLASS other than PUBLIC.
    pub private: bool,
    /// The organiser's address, from the first entry that has one.
    pub organizer: Option<String>,
}

/// Checks that a VCALENDAR is a calendar object resource within the limits, except for its size in octets.
pub fn check_calendar(calendar: &Component) -> Result<Outline> {
    let (kind, uid) = check_resource(calendar)?;
    calendar.entries().try_for_each(check_entry)?;
    let (zones, budget) = (Zones::of(calendar), &mut Budget::default());
    let series = Series::new(calendar, &zones, budget)?;
    check_density(&series, budget)?;
    let single = series.master.as_ref().filter(|master| {
        kind == EntryKind::Event && !series.is_recurring() && master.component.get("EXDATE").is_none()
    });
    let is_fixed = |when: &When| zones.fixed_zone(when).is_some();
    let single = single.map(|master| series.own_instance(master));
    let single = single.filter(|instance| is_fixed(&instance.start_when) && is_fixed(&instance.end_when));
    let range = match &single {
        Some(instance) => TimeRange {
            start: instance.start,
            end: instance.end.max(instance.start + 1),
        },
        None if kind == EntryKind::FreeBusy => TimeRange::ALL,
        None => bounds(&series, budget),
    };
    let busy = match &single {
        Some(instance) if instance.start == instance.end => None,
        _ => calendar.entries().map(BusyType::of).max(),
    };
    Ok(Outline {
        kind,
        uid,
        start: range.start,
        end: range.end,
        recurring: series.is_recurring(),
        exact: single.is_some(),
        busy: busy.unwrap_or(BusyType::Free),
        private: calendar.entries().any(Component::is_private),
        organizer: itip::organizer(calendar).and_then(Property::address),
    })
}

fn check_resource(calendar: &Component) -> Result<(EntryKind, String)> {
    let refuse = |reason: &str| Err(CalendarError::Resource(reason.to_owned()));
    if calendar.name() != "VCALENDAR" || calendar.is("VERSION", "1.0") {
        return Err(CalendarError::Syntax("not iCalendar 2.0".to_owned()));
    }
    let Some(main) = calendar.main() else {
        return refuse("there is no event, task or journal entry");
    };
    let unsupported = || CalendarError::Unsupported(main.name().chars().take(60).collect());
    let kind = EntryKind::of(main.name()).ok_or_else(unsupported)?;
    let Some(uid) = main.uid().filter(|uid| uid.len() <= MAX_UID) else {
        return refuse("the UID is missing or too long");
    };
    if calendar.get("METHOD").is_some() {
        return refuse("a stored object must not have a METHOD");
    }
    if calendar
        .entries()
        .any(|entry| entry.name() != main.name() || entry.uid().as_ref() != Some(&uid))
    {
        return refuse("it has several events or tasks; store each by itself, or import the file");
    }
    if calendar
        .entries()
        .filter(|entry| entry.get("RECURRENCE-ID").is_none())
        .count()
        > 1
    {
        return refuse("it has different events with the same UID and no RECURRENCE-ID");
    }
    Ok((kind, uid))
}

fn check_entry(entry: &Component) -> Result<()> {
    for property in &entry.properties {
        let is_valid = match property.name() {
            "DTSTART" | "DTEND" | "DUE" | "RECURRENCE-ID" => property.when().is_some(),
            "DURATION" => Length::parse(property.value()).is_some(),
            "FREEBUSY" => property
                .periods()
                .all(|period| matches!(period, Some((_, Some(_))))),
            _ => true,
        };
        if !is_valid {
            return Err(CalendarError::malformed(
                &format!("{} is not a valid time or duration", property.name()),
                property.value(),
            ));
        }
    }
    if entry.name() == "VEVENT" && entry.get("DTSTART").or(entry.get("RECURRENCE-ID")).is_none() {
        return Err(CalendarError::Syntax(
            "the event has no start (DTSTART)".to_owned(),
        ));
    }
    match entry.all("ATTENDEE").count() > MAX_ATTENDEES {
        true => Err(CalendarError::TooManyAttendees),
        false => Ok(()),
    }
}

fn check_density(series: &Series, budget: &mut Budget) -> Result<()> {
    let most = series.dates.len()
        + series
            .rules
            .iter()
            .map(|rule| 365 * rule.most_per_day())
            .sum::<usize>();
    let Some(master) = series.master.as_ref().filter(|_| most > MAX_INSTANCES) else {
        return Ok(());
    };
    let mut locals: Vec<_> = series.dates.values().map(|(when, _)| when.local()).collect();
    let years = TimeRange {
        start: i64::MIN,
        end: master.start.local() + CHECKED_YEARS * YEAR,
    };
    for rule in &series.rules {
        let enough = locals.len() + 3 * MAX_INSTANCES;
        rule.any(years, budget, &mut |local, _| {
            locals.push(local);
            Ok(locals.len() >= enough)
        })?;
    }
    locals.sort_unstable();
    locals.dedup();
    match locals
        .iter()
        .zip(locals.iter().skip(MAX_INSTANCES))
        .any(|(first, last)| last - first < YEAR)
    {
        true => Err(CalendarError::TooManyInstances),
        false => Ok(()),
    }
}

/// A time range that contains all instances of the series, whichever time zone is used for floating times.
fn bounds(series: &Series, budget: &mut Budget) -> TimeRange {
    let ends = series
        .rules
        .iter()
        .map(|rule| rule.last(budget).unwrap_or(i64::MAX));
    let dates = series
        .dates
        .iter()
        .map(|(start, (_, end))| end.unwrap_or(*start).max(*start));
    let last = ends.chain(dates).max().unwrap_or(i64::MAX);
    let first = series.dates.keys().next().copied().unwrap_or(i64::MIN);
    let ranges = series.entries().map(|entry| {
        let (own, shift) = (series.own_instance(entry), series.shift(entry));
        let first = if entry.id.is_none() { first } else { own.start };
        let last = match entry.ids.start < entry.ids.end {
            true => last.saturating_add(shift + entry.length.total_seconds()),
            false => own.end,
        };
        (first, last.max(own.end))
    });
    let all = ranges.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
    all.map_or(TimeRange::ALL, |(start, end)| {
        TimeRange { start, end }.moved(-DAY, DAY)
    })
}

/// Checks a card, and returns its UID. FN and UID are not demanded, because clients leave them out.
pub fn check_card(card: &Component) -> Result<Option<String>> {
    if card.name() != "VCARD"
        || !["2.1", "3.0", "4.0"]
            .iter()
            .any(|version| card.is("VERSION", version))
    {
        return Err(CalendarError::Syntax(
            "not a vCard of version 2.1, 3.0 or 4.0".to_owned(),
        ));
    }
    match card.uid() {
        Some(uid) if uid.len() > MAX_UID => Err(CalendarError::malformed("the UID is too long", &uid)),
        uid => Ok(uid),
    }
}

/// The name to show for a card: FN, or else the first of N, ORG, EMAIL and TEL that is not empty.
pub fn card_name(card: &Component) -> String {
    let words = |name, order: &[usize]| {
        let fields = card.get(name).map(Property::fields).unwrap_or_default();
        let words = order
            .iter()
            .filter_map(|index| fields.get(*index))
            .flat_map(|field| field.split_whitespace());
        words.collect::<Vec<_>>().join(" ")
    };
    let formatted = card.text("FN").unwrap_or_default().trim().to_owned();
    let names = [
        formatted,
        words("N", &[3, 1, 2, 0, 4]),
        words("ORG", &[0]),
        words("EMAIL", &[0]),
        words("TEL", &[0]),
    ];
    names
        .into_iter()
        .find(|name| !name.is_empty())
        .unwrap_or_default()
}
