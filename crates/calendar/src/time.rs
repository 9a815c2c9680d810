//! Dates, times and durations as they are written (RFC 5545 §3.3).
//!
//! An instant is a number of seconds since 1970 in UTC. A local time is counted in the same way on the wall clock.

use std::fmt;

use jiff::{
    SignedDuration,
    civil::{Date, DateTime, Time, datetime},
};

use crate::{Component, Property};

pub(crate) const DAY: i64 = 86_400;
/// The range of local times in the years 0 to 9999, which iCalendar can write.
pub(crate) const FIRST_TIME: i64 = -62_167_219_200;
pub(crate) const LAST_TIME: i64 = 253_402_300_799;
/// The longest TZID, in bytes. It is limited because each instance has a copy.
const MAX_TZID: usize = 255;
const EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);

pub(crate) fn to_local(time: DateTime) -> i64 {
    time.duration_since(EPOCH).as_secs()
}

pub(crate) fn to_civil(local: i64) -> DateTime {
    EPOCH.saturating_add(SignedDuration::from_secs(local.clamp(FIRST_TIME, LAST_TIME)))
}

/// A DATE or DATE-TIME.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum When {
    /// A whole day, wherever the user is.
    Date(Date),
    /// A time on the user's clock.
    Floating(DateTime),
    /// A time in UTC.
    Utc(DateTime),
    /// A time in the zone of this TZID.
    Zoned(DateTime, String),
}

impl When {
    /// Reads `20260102` or `20260102T030405` with or without `Z`; also with the hyphens and colons of vCard 3.
    pub fn parse(text: &str, tzid: Option<&str>) -> Option<Self> {
        let text = text.trim();
        let (text, is_utc) = text
            .strip_suffix(['Z', 'z'])
            .map_or((text, false), |text| (text, true));
        let (date, time) = text
            .split_once(['T', 't'])
            .map_or((text, None), |(date, time)| (date, Some(time)));
        let date = digits(date, 8, b'-')?;
        let date = Date::new(
            (date / 10_000) as i16,
            (date / 100 % 100) as i8,
            (date % 100) as i8,
        )
        .ok()?;
        let Some(time) = time else {
            return Some(Self::Date(date));
        };
        let time = digits(time, 6, b':')?;
        let second = if time % 100 == 60 { 59 } else { time % 100 };
        let time = Time::new((time / 10_000) as i8, (time / 100 % 100) as i8, second as i8, 0).ok()?;
        let time = date.to_datetime(time);
        match tzid {
            _ if is_utc => Some(Self::Utc(time)),
            None | Some("") => Some(Self::Floating(time)),
            Some(tzid) => (tzid.len() <= MAX_TZID).then(|| Self::Zoned(time, tzid.to_owned())),
        }
    }

    /// An instant, in UTC.
    pub fn utc(seconds: i64) -> Self {
        Self::Utc(to_civil(seconds))
    }

    /// The time as it is written; midnight for a date.
    pub fn civil(&self) -> DateTime {
        match self {
            Self::Date(date) => date.to_datetime(Time::midnight()),
            Self::Floating(time) | Self::Utc(time) | Self::Zoned(time, _) => *time,
        }
    }

    /// Another time in the same form and zone.
    pub fn with_civil(&self, time: DateTime) -> Self {
        match self {
            Self::Date(_) => Self::Date(time.date()),
            Self::Floating(_) => Self::Floating(time),
            Self::Utc(_) => Self::Utc(time),
            Self::Zoned(_, tzid) => Self::Zoned(time, tzid.clone()),
        }
    }

    /// Whether this is a date without a time.
    pub fn is_date(&self) -> bool {
        matches!(self, Self::Date(_))
    }

    /// The TZID of the time's zone, if it has one.
    pub fn tzid(&self) -> Option<&str> {
        match self {
            Self::Zoned(_, tzid) => Some(tzid),
            _ => None,
        }
    }

    pub(crate) fn local(&self) -> i64 {
        to_local(self.civil())
    }

    pub(crate) fn with_local(&self, local: i64) -> Self {
        self.with_civil(to_civil(local))
    }
}

/// A number of exactly `count` digits.
fn digits(text: &str, count: usize, ignored: u8) -> Option<u32> {
    let mut digits = text.bytes().filter(|octet| *octet != ignored);
    let number = (0..count).try_fold(0, |number, _| {
        Some(number * 10 + char::from(digits.next()?).to_digit(10)?)
    });
    number.filter(|_| digits.next().is_none())
}

impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self.civil();
        write!(f, "{:04}{:02}{:02}", time.year(), time.month(), time.day())?;
        if !self.is_date() {
            write!(f, "T{:02}{:02}{:02}", time.hour(), time.minute(), time.second())?;
        }
        f.write_str(if matches!(self, Self::Utc(_)) { "Z" } else { "" })
    }
}

impl Property {
    /// A property with a date or time, and with the parameter VALUE or TZID that it needs.
    pub fn from_when(name: &str, when: &When) -> Self {
        let property = Self::new(name, when.to_string());
        match when {
            When::Date(_) => property.with_param("VALUE", "DATE"),
            When::Zoned(_, tzid) => property.with_param("TZID", tzid),
            When::Floating(_) | When::Utc(_) => property,
        }
    }

    /// The value as a date or time.
    pub fn when(&self) -> Option<When> {
        self.read_when(self.value())
    }

    /// The dates or times of a list; of periods, their starts. Malformed ones are left out.
    pub fn whens(&self) -> Vec<When> {
        self.periods().flatten().map(|(start, _)| start).collect()
    }

    /// The values of a list of dates, times or periods; `None` for a malformed one.
    pub(crate) fn periods(&self) -> impl Iterator<Item = Option<(When, Option<PeriodEnd>)>> {
        let values = self.value().split(',').filter(|value| !value.trim().is_empty());
        values.map(|value| self.read_period(value))
    }

    /// Parses one item of a list of dates, times or periods.
    pub(crate) fn read_period(&self, value: &str) -> Option<(When, Option<PeriodEnd>)> {
        let Some((start, end)) = value.split_once('/') else {
            return Some((self.read_when(value)?, None));
        };
        let length = Length::parse(end).map(PeriodEnd::After);
        let end = length.or_else(|| self.read_when(end).map(PeriodEnd::At))?;
        Some((self.read_when(start)?, Some(end)))
    }

    fn read_when(&self, text: &str) -> Option<When> {
        let when = When::parse(text, self.param("TZID"))?;
        match self.has_param("VALUE", "DATE") {
            true => Some(When::Date(when.civil().date())),
            false => Some(when),
        }
    }
}

impl Component {
    /// The value of the first property with this name, as a date or time.
    pub fn when(&self, name: &str) -> Option<When> {
        self.get(name)?.when()
    }
}

/// The second half of a PERIOD.
pub(crate) enum PeriodEnd {
    At(When),
    After(Length),
}

/// A DURATION. Its days follow the wall clock, and may have 23 or 25 hours; its seconds are exact.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Length {
    /// The number of days; a week counts as seven.
    pub days: i64,
    /// The hours, minutes and seconds together, in seconds. It has the same sign as `days`.
    pub seconds: i64,
}

impl Length {
    /// Reads a duration such as `-PT15M` or `P1W2D`.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_uppercase();
        let sign = if text.starts_with('-') { -1 } else { 1 };
        let text = text.strip_prefix(['+', '-']).unwrap_or(&text).strip_prefix('P')?;
        let (days, seconds) = text.split_once('T').unwrap_or((text, ""));
        let sum = |mut text: &str, units: &[(char, i64)]| {
            let mut sum = 0;
            for (unit, factor) in units {
                if let Some((number, rest)) = text.split_once(*unit) {
                    sum += i64::from(number.parse::<u32>().ok()?) * factor;
                    text = rest;
                }
            }
            text.is_empty().then_some(sign * sum)
        };
        Some(Self {
            days: sum(days, &[('W', 7), ('D', 1)])?,
            seconds: sum(seconds, &[('H', 3600), ('M', 60), ('S', 1)])?,
        })
    }

    /// An exact duration.
    pub fn from_seconds(seconds: i64) -> Self {
        Self { days: 0, seconds }
    }

    /// The duration in seconds, assuming that each day has 24 hours.
    pub fn total_seconds(&self) -> i64 {
        self.days.saturating_mul(DAY).saturating_add(self.seconds)
    }
}

impl fmt::Display for Length {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.total_seconds() < 0 { "-P" } else { "P" })?;
        if self.days != 0 {
            write!(f, "{}D", self.days.unsigned_abs())?;
        }
        let seconds = self.seconds.unsigned_abs();
        match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
            (0, 0, 0) if self.days != 0 => Ok(()),
            (0, 0, seconds) => write!(f, "T{seconds}S"),
            (0, minutes, 0) => write!(f, "T{minutes}M"),
            (hours, 0, 0) => write!(f, "T{hours}H"),
            (hours, minutes, 0) => write!(f, "T{hours}H{minutes}M"),
            (hours, minutes, seconds) => write!(f, "T{hours}H{minutes}M{seconds}S"),
        }
    }
}

/// The instants from `start` to before `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeRange {
    /// The start (inclusive) in Unix seconds, or `i64::MIN` if there is none.
    pub start: i64,
    /// The end (exclusive) in Unix seconds, or `i64::MAX` if there is none.
    pub end: i64,
}

impl TimeRange {
    /// All instants.
    pub const ALL: Self = Self {
        start: i64::MIN,
        end: i64::MAX,
    };

    /// Whether the range contains an instant.
    pub fn contains(self, instant: i64) -> bool {
        self.start <= instant && instant < self.end
    }

    /// Whether the range overlaps a period, or contains the start of an empty one.
    pub fn overlaps(self, start: i64, end: i64) -> bool {
        start < self.end && (self.start < end || self.start <= start)
    }

    /// This range with its start and its end moved by the given seconds.
    pub(crate) fn moved(self, start: i64, end: i64) -> Self {
        Self {
            start: self.start.saturating_add(start),
            end: self.end.saturating_add(end),
        }
    }
}
