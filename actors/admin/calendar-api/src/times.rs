//! Days, times and zones in requests and answers.

use calendar::{
    Component, Property, TimeRange, When, Zones,
    jiff::{
        Timestamp,
        civil::{Date, DateTime, Time},
        tz::TimeZone,
    },
};
use operation_schema::Problem;
use runtime::admin::{Arg, Word};
use schemars::JsonSchema;
use serde::Deserialize;

pub(crate) const DAY: i64 = 86_400;
/// How many days a list of events covers if the request gives no end. The next constant is the most days that it may cover.
const USUAL_DAYS: i64 = 31;
const MAX_DAYS: i64 = 367;

/// A day, a time on the clock of some zone, or a time with its offset.
#[derive(Clone, Copy)]
pub(crate) enum Moment {
    Day(Date),
    Clock(DateTime),
    Instant(i64),
}

impl Word for Moment {
    const FORMAT: &'static str = "moment";

    fn parse(word: &str) -> Result<Self, String> {
        let year = word
            .split_once('-')
            .and_then(|(year, _)| year.parse::<u16>().ok());
        let moment = match word.parse::<Timestamp>() {
            // Refuse extreme years, so that later date arithmetic stays within the years that can be written.
            _ if year.is_none_or(|year| !(1000..9000).contains(&year)) => None,
            Ok(instant) => Some(Self::Instant(instant.as_second())),
            Err(_) if word.len() == "2027-03-01".len() => word.parse().ok().map(Self::Day),
            Err(_) => word.parse().ok().map(Self::Clock),
        };
        moment.ok_or_else(|| {
            format!("{word:?}: expected 2027-03-01, 2027-03-01T09:30 or 2027-03-01T09:30+01:00")
        })
    }
}

impl Moment {
    /// Parses a day or a time from a request. An empty value gives `None`.
    pub(crate) fn optional(word: &str, field: &str) -> Result<Option<Self>, Problem> {
        let moment = (!word.is_empty()).then(|| Self::parse(word)).transpose();
        moment.map_err(|why| Problem::usage(why).in_field(field))
    }

    /// Converts to an iCalendar value. A day stays a day, and a time gets the time zone of `like`, which must be a time.
    pub(crate) fn to_when(self, zones: &Zones, like: &When) -> When {
        match self {
            Self::Day(day) => When::Date(day),
            Self::Clock(time) => like.with_civil(time),
            Self::Instant(instant) => zones.at(instant, like),
        }
    }

    /// The instant in Unix seconds. A day begins at midnight in `zone`.
    pub(crate) fn instant(self, zone: &NamedZone) -> i64 {
        let zones = zone.zones(&Component::calendar());
        zones.instant(&self.to_when(&zones, &When::Floating(DateTime::default())))
    }
}

/// A time zone of the IANA database.
#[derive(Clone)]
pub(crate) struct NamedZone(TimeZone);

impl Word for NamedZone {
    const FORMAT: &'static str = "zone";

    fn parse(word: &str) -> Result<Self, String> {
        let zone = calendar::named_zone(word).map(Self);
        zone.ok_or_else(|| format!("{word:?} is not a time zone such as Europe/Berlin"))
    }
}

impl NamedZone {
    pub(crate) const UTC: Self = Self(TimeZone::UTC);

    pub(crate) fn or_utc(zone: Option<Arg<Self>>) -> Self {
        zone.map_or(Self::UTC, |zone| zone.0)
    }

    /// An arbitrary time in this zone, to use as the template from which other times take their zone.
    pub(crate) fn example(&self) -> When {
        match self.0.iana_name().filter(|name| *name != "UTC") {
            Some(name) => When::Zoned(DateTime::default(), name.to_owned()),
            None => When::utc(0),
        }
    }

    /// The time zones of a calendar object, with this zone for all-day and floating times.
    pub(crate) fn zones(&self, calendar: &Component) -> Zones {
        Zones::of(calendar).with_floating(self.0.clone())
    }

    /// Formats an instant as in RFC 3339, with the offset of this zone.
    pub(crate) fn show_instant(&self, instant: i64) -> String {
        let instant = Timestamp::from_second(instant).unwrap_or(Timestamp::MAX);
        instant.display_with_offset(self.0.to_offset(instant)).to_string()
    }

    /// Formats a day or a time for an answer. A day is shown without a time. `zones` are from [`Self::zones`].
    pub(crate) fn show(&self, zones: &Zones, when: &When) -> String {
        match when {
            When::Date(day) => day.to_string(),
            time => self.show_instant(zones.instant(time)),
        }
    }
}

/// The time that a list is about.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ListedPeriod {
    /// The first day or time (default: today)
    start: Option<Arg<Moment>>,
    /// The first day or time after it (default: 31 days later; at most a year)
    end: Option<Arg<Moment>>,
    /// The time zone of these and of the answer, such as Europe/Berlin (default: UTC)
    zone: Option<Arg<NamedZone>>,
}

impl ListedPeriod {
    pub(crate) fn resolve(self, now: i64) -> Result<(TimeRange, NamedZone), Problem> {
        let zone = NamedZone::or_utc(self.zone);
        let today = || {
            Moment::Day(
                zone.0
                    .to_datetime(Timestamp::from_second(now).unwrap_or_default())
                    .date(),
            )
        };
        let start = self.start.map_or_else(today, |start| start.0).instant(&zone);
        let end = self
            .end
            .map_or(start + USUAL_DAYS * DAY, |end| end.instant(&zone));
        match (1..=MAX_DAYS * DAY).contains(&(end - start)) {
            true => Ok((TimeRange { start, end }, zone)),
            false => {
                Err(Problem::usage("the end must be after the start, by at most a year").in_field("end"))
            }
        }
    }
}

/// Returns the time of day and the zone of `like` on another day.
pub(crate) fn on_day(like: &When, day: Date) -> When {
    like.with_civil(day.to_datetime(like.civil().time()))
}

/// The UNTIL of a rule that includes a day. It is in UTC if the start has a zone. RFC 5545 §3.3.10
pub(crate) fn until(zones: &Zones, start: &When, day: Date) -> When {
    match start.with_civil(day.to_datetime(Time::constant(23, 59, 59, 0))) {
        zoned @ When::Zoned(..) => When::utc(zones.instant(&zoned)),
        other => other,
    }
}

/// Records that an entry was changed.
pub(crate) fn stamp(entry: &mut Component, now: i64) {
    for name in ["DTSTAMP", "LAST-MODIFIED"] {
        entry.set(Property::from_when(name, &When::utc(now)));
    }
}
