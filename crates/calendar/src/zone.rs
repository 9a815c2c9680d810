//! Time zones by name, and as the yearly rule that Windows and ActiveSync use.

use jiff::{
    Timestamp,
    civil::{Date, DateTime, Weekday},
    tz::{Offset, TimeZone},
};

use crate::time::{to_civil, to_local};

/// From this year on, the database has only rules that repeat.
pub(crate) const REGULAR_YEAR: i16 = 2101;

/// Pairs of a Windows time zone name and its IANA name.
pub(crate) fn windows_zones() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("windows_zones.txt")
        .lines()
        .filter_map(|line| line.split_once('='))
}

/// The zone of an IANA name, of a name of Windows, or of a global name such as `/mozilla.org/20050126_1/Europe/Berlin`.
pub fn named_zone(name: &str) -> Option<TimeZone> {
    let iana = |name: &str| TimeZone::get(name).ok().filter(|zone| !zone.is_unknown());
    let name = name.trim();
    if name.starts_with('/') {
        // IANA names have up to three parts.
        let suffixes = name
            .rmatch_indices('/')
            .take(3)
            .filter_map(|(index, _)| name.get(index + 1..));
        return suffixes.filter_map(iana).last();
    }
    iana(name).or_else(|| iana(windows_zones().find(|zone| zone.0.eq_ignore_ascii_case(name))?.1))
}

/// The name that Windows has for a zone, or for one with the same rules.
pub fn windows_name(zone: &TimeZone) -> Option<&'static str> {
    let same_name = windows_zones().find(|known| Some(known.1) == zone.iana_name());
    let same_rules = || {
        let rules = YearlyZone::of(zone, REGULAR_YEAR);
        let has_them =
            |name| named_zone(name).is_some_and(|zone| YearlyZone::of(&zone, REGULAR_YEAR) == rules);
        windows_zones().find(|known| has_them(known.1))
    };
    same_name.or_else(same_rules).map(|known| known.0)
}

pub(crate) fn timestamp(instant: i64) -> Timestamp {
    Timestamp::from_second(instant).unwrap_or(if instant < 0 {
        Timestamp::MIN
    } else {
        Timestamp::MAX
    })
}

pub(crate) fn offset_at(zone: &TimeZone, instant: i64) -> i32 {
    zone.to_offset(timestamp(instant)).seconds()
}

/// The beginning of a year in UTC.
pub(crate) fn new_year(year: i16) -> i64 {
    to_local(Date::new(year.clamp(0, 9999), 1, 1).unwrap_or_default().into())
}

/// A change of a zone's offset.
#[derive(Clone, Copy)]
pub(crate) struct OffsetChange {
    pub instant: i64,
    pub from: i32,
    pub to: i32,
}

impl OffsetChange {
    /// The offset changes of a zone from the beginning of one year to the beginning of another.
    pub(crate) fn between(zone: &TimeZone, first: i16, end: i16) -> Vec<Self> {
        let (start, end) = (new_year(first), new_year(end));
        let instants = zone
            .following(timestamp(start))
            .map(|change| change.timestamp().as_second());
        let changes = instants.take_while(|instant| *instant < end).map(|instant| Self {
            instant,
            from: offset_at(zone, instant - 1),
            to: offset_at(zone, instant),
        });
        changes.filter(|change| change.from != change.to).collect()
    }

    /// The wall-clock time just before the clocks are changed.
    pub(crate) fn civil(&self) -> DateTime {
        to_civil(self.instant + i64::from(self.from))
    }

    pub(crate) fn is_in_last_week(&self) -> bool {
        self.civil().day() + 7 > self.civil().days_in_month()
    }
}

/// A zone whose rules are the same every year. Offsets are seconds east of UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct YearlyZone {
    /// The offset of standard time.
    pub standard: i32,
    /// Daylight saving time, if the zone has it.
    pub daylight: Option<Daylight>,
}

/// Daylight saving time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Daylight {
    /// The total offset from UTC during daylight saving time, in seconds.
    pub offset: i32,
    /// When daylight saving time begins.
    pub start: Onset,
    /// When standard time begins.
    pub end: Onset,
}

/// When the clocks are set each year.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Onset {
    /// The month, from 1 to 12.
    pub month: i8,
    /// Which occurrence of `weekday` in the month: 1 to 4, or 5 for the last.
    pub week: i8,
    /// The day of the week.
    pub weekday: Weekday,
    /// The second of the day, on the clock before it is set.
    pub second: i32,
}

impl Onset {
    /// Reads a SYSTEMTIME of Windows. `None` if it names no yearly day.
    pub fn of_system_time(words: [u16; 8]) -> Option<Self> {
        let [
            _,
            month @ 1..=12,
            day @ ..=6,
            week @ 1..=5,
            hour @ ..=24,
            minute @ ..60,
            second @ ..60,
            millis,
        ] = words
        else {
            return None;
        };
        Some(Self {
            month: month as i8,
            week: week as i8,
            weekday: Weekday::from_sunday_zero_offset(day as i8).ok()?,
            second: i32::from(hour * 60 + minute) * 60 + i32::from(second) + i32::from(millis >= 500),
        })
    }
}

impl YearlyZone {
    /// The rules of a zone in one year. If it changes its offset for good in that year, the result has only the new offset.
    pub fn of(zone: &TimeZone, year: i16) -> Self {
        let next_year = year.saturating_add(1);
        let (start, end) = match OffsetChange::between(zone, year, next_year)[..] {
            [first, second] if first.from == second.to && first.to > first.from => (first, second),
            [first, second] if first.from == second.to => (second, first),
            _ => {
                return Self {
                    standard: offset_at(zone, new_year(next_year)),
                    daylight: None,
                };
            }
        };
        // In one year, the fourth Sunday of a month can also be the last. Look at the following years to see which of the two the rule
        // means.
        let later = OffsetChange::between(zone, year, year.saturating_add(7));
        let onset = |change: OffsetChange| {
            let time = change.civil();
            let mut same = later.iter().filter(|other| other.to == change.to);
            let is_fourth = same.all(|other| (22..=28).contains(&other.civil().day()))
                && later
                    .iter()
                    .any(|other| other.to == change.to && !other.is_in_last_week());
            Onset {
                month: time.month(),
                week: if change.is_in_last_week() && !is_fourth {
                    5
                } else {
                    (time.day() + 6) / 7
                },
                weekday: time.weekday(),
                second: to_local(time).rem_euclid(86_400) as i32,
            }
        };
        let daylight = Daylight {
            offset: start.to,
            start: onset(start),
            end: onset(end),
        };
        Self {
            standard: end.to,
            daylight: Some(daylight),
        }
    }

    /// A zone with these rules in all years; `None` if a number is out of its range.
    pub fn zone(&self) -> Option<TimeZone> {
        match self.posix() {
            Some(rule) => TimeZone::posix(&rule).ok(),
            None => Offset::from_seconds(self.standard).ok().map(TimeZone::fixed),
        }
    }

    /// The rules in the format of the POSIX variable TZ, if there is daylight saving time.
    pub(crate) fn posix(&self) -> Option<String> {
        let daylight = self
            .daylight
            .filter(|daylight| daylight.offset != self.standard)?;
        let clock = |seconds: i64| {
            let (sign, seconds) = (if seconds < 0 { "-" } else { "" }, seconds.abs());
            format!(
                "{sign}{}:{:02}:{:02}",
                seconds / 3600,
                seconds / 60 % 60,
                seconds % 60
            )
        };
        let [start, end] = [daylight.start, daylight.end].map(|onset| {
            let weekday = onset.weekday.to_sunday_zero_offset();
            format!(
                "M{}.{}.{weekday}/{}",
                onset.month,
                onset.week,
                clock(onset.second.into())
            )
        });
        let [standard, daylight] = [self.standard, daylight.offset].map(|offset| clock(-i64::from(offset)));
        Some(format!("STD{standard}DST{daylight},{start},{end}"))
    }

    /// Finds the IANA name of a time zone with these rules. The zone named by `hint` is preferred if it has these rules in `year`; any
    /// other well-known zone must have them in the next year too.
    pub fn name(&self, hint: &str, year: i16) -> Option<String> {
        let own = self.zone()?;
        let agrees = |zone: &TimeZone, years: i16| {
            let end = year.saturating_add(years);
            let [ours, theirs] = [&own, zone].map(|zone| OffsetChange::between(zone, year, end));
            // Windows writes midnight as 23:59:59.999.
            let same =
                |(a, b): (&OffsetChange, &OffsetChange)| a.to == b.to && (a.instant - b.instant).abs() <= 1;
            offset_at(&own, new_year(year)) == offset_at(zone, new_year(year))
                && ours.len() == theirs.len()
                && ours.iter().zip(&theirs).all(same)
        };
        let hinted = named_zone(hint).filter(|zone| agrees(zone, 1) || Self::of(zone, year) == *self);
        let mut known = windows_zones().filter_map(|known| named_zone(known.1));
        let zone = hinted.or_else(|| known.find(|zone| agrees(zone, 2)))?;
        zone.iana_name().map(str::to_owned)
    }
}
