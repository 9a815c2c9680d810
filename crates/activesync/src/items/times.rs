//! Times and time zones as ActiveSync writes them (MS-ASDTYPE §2.3, §2.7.2, §2.7.6), and the days of all-day events.

use base64ct::{Base64, Encoding};
use calendar::{Component, Daylight, Length, Onset, Property, When, YearlyZone, Zones, windows_name};
use jiff::{
    SignedDuration, Timestamp,
    civil::{Date, DateTime, Time},
    tz::TimeZone,
};

use super::edit::ItemContext;
use crate::Version;

const DAY: i32 = 86_400;
/// The length of a zone's name in UTF-16 units, including the final NUL.
const NAME: usize = 32;

/// Unix seconds of `20260102T030405Z` or `2026-01-02T03:04:05.000Z`.
pub fn parse_time(text: &str) -> Option<i64> {
    let digits = text.trim().split(['.', 'Z']).next()?.replace(['-', ':'], "");
    Some(instant(When::parse(&digits, None)?.civil(), &TimeZone::UTC))
}

pub(super) fn compact(seconds: i64) -> String {
    When::utc(seconds).to_string()
}

pub(super) fn extended(seconds: i64) -> String {
    local(seconds, &TimeZone::UTC)
        .strftime("%Y-%m-%dT%H:%M:%S.000Z")
        .to_string()
}

pub(super) fn local(seconds: i64, zone: &TimeZone) -> DateTime {
    let seconds = seconds.clamp(Timestamp::MIN.as_second(), Timestamp::MAX.as_second());
    zone.to_datetime(Timestamp::from_second(seconds).unwrap_or_default())
}

pub(super) fn instant(civil: DateTime, zone: &TimeZone) -> i64 {
    zone.to_timestamp(civil).unwrap_or(Timestamp::MAX).as_second()
}

/// Sets a date or time property. Parameters that do not describe its type or zone are kept.
pub(super) fn set_when(entry: &mut Component, name: &str, when: &When) {
    if entry.when(name).as_ref() == Some(when) {
        return;
    }
    let mut line = Property::from_when(name, when);
    let params = entry.get(name).into_iter().flat_map(Property::params);
    for (param, value) in params.filter(|(param, _)| !["TZID", "VALUE"].contains(param)) {
        line.add_param(param, value);
    }
    entry.set(line);
}

/// The rules of a zone in one year, as a TIME_ZONE_INFORMATION in base64.
pub(super) fn zone_blob(zone: &TimeZone, year: i16) -> String {
    let YearlyZone { standard, daylight } = YearlyZone::of(zone, year);
    let name = windows_name(zone).or(zone.iana_name()).unwrap_or_default();
    let mut blob = Vec::from((-standard / 60).to_le_bytes());
    let daylight = daylight.as_ref();
    let saving = daylight.map_or(0, |daylight| (standard - daylight.offset) / 60);
    for (onset, bias) in [
        (daylight.map(|it| &it.end), 0),
        (daylight.map(|it| &it.start), saving),
    ] {
        let name = name.encode_utf16().take(NAME - 1).chain([0; NAME]).take(NAME);
        let date = onset.map_or([0; 8], |onset| {
            // Windows writes the end of a day as 23:59:59.999.
            let (second, millis) = if onset.second >= DAY {
                (DAY - 1, 999)
            } else {
                (onset.second.max(0), 0)
            };
            let (month, week, day) = (onset.month, onset.week, onset.weekday.to_sunday_zero_offset());
            [
                0,
                month.into(),
                day.into(),
                week.into(),
                second / 3600,
                second / 60 % 60,
                second % 60,
                millis,
            ]
        });
        blob.extend(
            name.chain(date.map(|part| part as u16))
                .flat_map(u16::to_le_bytes),
        );
        blob.extend(bias.to_le_bytes());
    }
    Base64::encode_string(&blob)
}

/// The rules and the name in a TIME_ZONE_INFORMATION.
pub(super) fn parse_zone(blob: &str) -> Option<(YearlyZone, String)> {
    let blob = Base64::decode_vec(&blob.split_whitespace().collect::<String>()).ok()?;
    let words: Vec<u16> = blob
        .as_chunks()
        .0
        .iter()
        .map(|pair| u16::from_le_bytes(*pair))
        .collect();
    let minutes = |at: usize| {
        let minutes = i32::from_le_bytes(*blob.get(at..)?.first_chunk()?);
        (-1440..=1440).contains(&minutes).then_some(minutes)
    };
    let onset = |at: usize| Onset::of_system_time(*words.get(at / 2..)?.first_chunk()?);
    let (bias, standard, summer) = (minutes(0)?, minutes(84)?, minutes(168)?);
    let onsets = onset(152).zip(onset(68)).filter(|_| summer != standard);
    let rules = YearlyZone {
        standard: -(bias + standard) * 60,
        daylight: onsets.map(|(start, end)| Daylight {
            offset: -(bias + summer) * 60,
            start,
            end,
        }),
    };
    let name = words.get(2..2 + NAME)?.split(|unit| *unit == 0).next()?;
    Some((rules, String::from_utf16_lossy(name)))
}

/// Converts the times of one event.
pub(super) struct EventClock {
    pub(super) zones: Zones,
    /// The zone whose midnight begins an all-day event: UTC from version 16.0, else that of the element `Timezone`.
    days: TimeZone,
}

impl EventClock {
    /// Makes the converter for an event. `blob` is the `Timezone` that the client has sent.
    pub(super) fn new(object: &Component, blob: Option<&str>, context: &ItemContext) -> Self {
        let zones = context.zones(object);
        let of_client = blob.and_then(parse_zone).and_then(|(rules, _)| rules.zone());
        let of_event = || Some(zones.zone(&object.main()?.when("DTSTART")?));
        let days = match context.version >= Version::V16_0 {
            true => TimeZone::UTC,
            false => of_client
                .or_else(of_event)
                .unwrap_or_else(|| context.zone.clone()),
        };
        Self { zones, days }
    }

    pub(super) fn zone(&self, when: &When) -> TimeZone {
        if when.is_date() {
            self.days.clone()
        } else {
            self.zones.zone(when)
        }
    }

    /// Converts a stored time to the Unix seconds that the client is sent.
    pub(super) fn instant(&self, when: &When) -> i64 {
        if when.is_date() {
            instant(when.civil(), &self.days)
        } else {
            self.zones.instant(when)
        }
    }

    /// Converts a client's time in Unix seconds to the form and zone of `like`.
    pub(super) fn at(&self, seconds: i64, like: &When) -> When {
        match like.is_date() {
            true => When::Date(nearest_day(local(seconds, &self.days))),
            false => self.zones.at(seconds, like),
        }
    }

    /// Start and end of an event. RFC 5545 §3.6.1
    pub(super) fn span(&self, entry: &Component) -> Option<(When, When)> {
        let start = entry.when("DTSTART").or_else(|| entry.when("RECURRENCE-ID"))?;
        let after = |length| self.zones.at(self.zones.after(&start, length), &start);
        let end = entry
            .when("DTEND")
            .or_else(|| Length::parse(entry.value("DURATION")?).map(after));
        let end = end.filter(|end| self.instant(end) > self.instant(&start));
        let end = end.unwrap_or_else(|| {
            after(Length {
                days: start.is_date().into(),
                seconds: 0,
            })
        });
        Some((start, end))
    }

    /// The `Timezone` of an event. It has one rule for all years, so a series gets the rule of the current year.
    pub(super) fn blob(&self, entry: &Component, start: &When, now: i64) -> String {
        let this_year = entry.get("RRULE").map(|_| local(now, &TimeZone::UTC).year());
        zone_blob(
            &self.zone(start),
            start.civil().year().max(this_year.unwrap_or(i16::MIN)),
        )
    }
}

/// Rounds a time to the nearest midnight. Clients send midnight of another zone than they name, or 23:59 as an end.
pub(super) fn nearest_day(time: DateTime) -> Date {
    match time.time() > Time::constant(12, 0, 0, 0) {
        true => time.saturating_add(SignedDuration::from_hours(12)).date(),
        false => time.date(),
    }
}
