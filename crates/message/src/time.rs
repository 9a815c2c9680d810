//! The two kinds of time: [`Tick`] for deadlines, [`Timestamp`] for what is stored or shown.

use std::fmt;
use std::ops::{Add, AddAssign, Sub};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::{Rfc2822, Rfc3339};

/// The names of the months in the dates of messages, IMAP and mbox.
pub const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];
const WEEKDAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

/// A point on the monotonic clock of this process, in microseconds since an arbitrary start.
///
/// Arithmetic saturates: a deadline that is too far away is [`Tick::MAX`], which never comes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Tick(u64);

impl Tick {
    /// The start of the clock.
    pub const ZERO: Self = Self(0);
    /// A deadline that never comes.
    pub const MAX: Self = Self(u64::MAX);

    /// The point `micros` microseconds after the start.
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Microseconds since the start.
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// The time from `earlier` to this point; zero if that is not earlier.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Tick {
    type Output = Self;

    fn add(self, wait: Duration) -> Self {
        Self(self.0.saturating_add(saturating_u64(wait.as_micros())))
    }
}

impl AddAssign<Duration> for Tick {
    fn add_assign(&mut self, wait: Duration) {
        *self = *self + wait;
    }
}

impl Sub<Duration> for Tick {
    type Output = Self;

    fn sub(self, wait: Duration) -> Self {
        Self(self.0.saturating_sub(saturating_u64(wait.as_micros())))
    }
}

impl Sub for Tick {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.since(earlier)
    }
}

/// A moment in UTC, in milliseconds since 1970.
///
/// Displays as RFC 3339 with milliseconds: `2026-11-23T20:15:52.250Z`. Moments after the year 9999 are shown as its last
/// millisecond. It follows the system clock, which may jump: measure durations with [`Tick`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(u64);

impl Timestamp {
    /// 1970-01-01T00:00:00Z.
    pub const EPOCH: Self = Self(0);

    /// The moment `millis` milliseconds after 1970.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis)
    }

    /// The moment `secs` seconds after 1970.
    pub const fn from_secs(secs: u64) -> Self {
        Self(secs.saturating_mul(1000))
    }

    /// Milliseconds since 1970.
    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// Whole seconds since 1970.
    pub const fn as_secs(self) -> u64 {
        self.0 / 1000
    }

    /// The time from `earlier` to this moment; zero if that is not earlier.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// Parses a date-time of RFC 3339 §5.6, to the millisecond. Moments before 1970 are refused.
    pub fn parse_rfc3339(text: &str) -> Option<Self> {
        Self::of(OffsetDateTime::parse(text, &Rfc3339).ok()?)
    }

    /// Parses a date-time of RFC 5322 §3.3, which includes the date format of HTTP.
    pub fn parse_rfc5322(text: &str) -> Option<Self> {
        Self::of(OffsetDateTime::parse(text, &Rfc2822).ok()?)
    }

    fn of(moment: OffsetDateTime) -> Option<Self> {
        let millis = moment.unix_timestamp_nanos().div_euclid(1_000_000);
        u64::try_from(millis).ok().map(Self)
    }

    /// As RFC 3339 in whole seconds: `2026-11-23T20:15:52Z`.
    pub fn rfc3339(self) -> String {
        let text = Self::from_secs(self.as_secs()).to_string();
        text.replace(".000Z", "Z")
    }

    /// As a date-time of RFC 5322 §3.3: `Mon, 23 Nov 2026 20:15:52 +0000`.
    pub fn rfc5322(self) -> String {
        let (weekday, day, month, year, time) = self.parts();
        format!("{weekday}, {day:02} {month} {year} {time} +0000")
    }

    /// As a date-time of IMAP (RFC 9051 §9), with its quotes: `"23-Nov-2026 20:15:52 +0000"`.
    pub fn imap(self) -> String {
        let (_, day, month, year, time) = self.parts();
        format!("\"{day:02}-{month}-{year} {time} +0000\"")
    }

    /// As in the separator line of mbox (RFC 4155): `Mon Nov 23 20:15:52 2026`.
    pub fn mbox(self) -> String {
        let (weekday, day, month, year, time) = self.parts();
        format!("{weekday} {month} {day:02} {time} {year}")
    }

    /// Weekday, day, month, year and time of day.
    fn parts(self) -> (&'static str, u8, &'static str, i32, impl fmt::Display) {
        let t = self.utc();
        let ((year, month, day), (hour, minute, second)) = (t.to_calendar_date(), t.to_hms());
        let weekday = WEEKDAYS.get(usize::from(t.weekday().number_days_from_monday()));
        let month = MONTHS.get(month as usize - 1);
        let time = fmt::from_fn(move |f| write!(f, "{hour:02}:{minute:02}:{second:02}"));
        (weekday.unwrap_or(&""), day, month.unwrap_or(&""), year, time)
    }

    fn utc(self) -> OffsetDateTime {
        let nanos = i128::from(self.0.min(LAST_MILLISECOND)) * 1_000_000;
        OffsetDateTime::from_unix_timestamp_nanos(nanos).unwrap_or(OffsetDateTime::UNIX_EPOCH)
    }
}

/// Times before 1970 become 1970.
impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        Self::EPOCH + time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let t = self.utc();
        let (year, month, day) = (t.year(), u8::from(t.month()), t.day());
        let (hour, minute, second, milli) = t.to_hms_milli();
        write!(
            f,
            "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{milli:03}Z"
        )
    }
}

impl Add<Duration> for Timestamp {
    type Output = Self;

    fn add(self, wait: Duration) -> Self {
        Self(self.0.saturating_add(saturating_u64(wait.as_millis())))
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Self;

    fn sub(self, wait: Duration) -> Self {
        Self(self.0.saturating_sub(saturating_u64(wait.as_millis())))
    }
}

impl Sub for Timestamp {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.since(earlier)
    }
}

/// The last moment that can be displayed, 9999-12-31T23:59:59.999Z, in milliseconds since 1970.
const LAST_MILLISECOND: u64 = 253_402_300_799_999;

fn saturating_u64(value: u128) -> u64 {
    u64::try_from(value).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_written_in_all_forms() {
        let check = |millis: u64, shown: &str, rfc5322: &str| {
            let moment = Timestamp::from_millis(millis);
            assert_eq!(moment.to_string(), shown);
            assert_eq!(moment.rfc5322(), rfc5322);
            assert_eq!(Timestamp::parse_rfc3339(shown), Some(moment));
        };
        check(0, "1970-01-01T00:00:00.000Z", "Thu, 01 Jan 1970 00:00:00 +0000");
        check(
            1_795_464_952_250,
            "2026-11-23T20:15:52.250Z",
            "Mon, 23 Nov 2026 20:15:52 +0000",
        );
        check(
            LAST_MILLISECOND,
            "9999-12-31T23:59:59.999Z",
            "Fri, 31 Dec 9999 23:59:59 +0000",
        );
        assert_eq!(
            Timestamp::from_millis(u64::MAX).to_string(),
            "9999-12-31T23:59:59.999Z"
        );
        assert_eq!(Timestamp::from_millis(1_999).rfc3339(), "1970-01-01T00:00:01Z");
        assert_eq!(Timestamp::EPOCH.mbox(), "Thu Jan 01 00:00:00 1970");
    }

    #[test]
    fn date_times_are_parsed() {
        let check = |text: &str, millis: Option<u64>| {
            let moment = Timestamp::parse_rfc3339(text);
            assert_eq!(moment.map(Timestamp::as_millis), millis, "{text}");
        };
        check("1970-01-01T00:00:00.1239Z", Some(123));
        check("1970-01-01T01:00:00+01:00", Some(0));
        check("1969-12-31T23:59:59Z", None);
        check("2000-02-29T12:00:00Z", Some(951_825_600_000));
        for text in [
            "",
            "1970-01-01",
            "1970-01-01T00:00:00",
            "1900-02-29T00:00:00Z",
            "2001-01-01T24:00:00Z",
        ] {
            check(text, None);
        }
    }

    #[test]
    fn arithmetic_saturates() {
        let wait = Duration::MAX;
        assert_eq!(Tick::ZERO + wait, Tick::MAX);
        assert_eq!(Tick::ZERO - wait, Tick::ZERO);
        assert_eq!(Tick::ZERO - Tick::MAX, Duration::ZERO);
        assert_eq!(Timestamp::EPOCH + wait, Timestamp::from_millis(u64::MAX));
        assert_eq!(Timestamp::EPOCH - wait, Timestamp::EPOCH);
    }
}
