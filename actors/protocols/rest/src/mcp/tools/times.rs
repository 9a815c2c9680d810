//! Days and times in the arguments of tools.

use calendar::jiff::{
    self,
    civil::{DateTime, Time},
    tz::TimeZone,
};
use message::Timestamp;
use operation_schema::Problem;

/// The zone of times without an offset, and of the result.
pub(super) struct Zone(TimeZone);

impl Zone {
    pub(super) const UTC: Self = Self(TimeZone::UTC);

    pub(super) fn named(name: Option<&str>) -> Result<Self, Problem> {
        let Some(name) = name else {
            return Ok(Self::UTC);
        };
        let zone = calendar::named_zone(name).map(Self);
        zone.ok_or_else(|| Problem::usage("expected a time zone such as Europe/Berlin").in_field("time_zone"))
    }

    /// A time with its offset, a time in this zone, or the beginning of a day in this zone.
    pub(super) fn parse(&self, word: &str, argument: &str) -> Result<Timestamp, Problem> {
        let instant = word.parse::<jiff::Timestamp>().ok().or_else(|| {
            let local: DateTime = word.parse().ok()?;
            self.0.to_timestamp(local).ok()
        });
        let expected =
            "expected a day or a time, such as 2027-03-01, 2027-03-01T09:30 or 2027-03-01T09:30+01:00";
        instant
            .map(of_instant)
            .ok_or_else(|| Problem::usage(expected).in_field(argument))
    }

    /// The beginning of the day that a time is in.
    pub(super) fn start_of_day(&self, time: Timestamp) -> Result<Timestamp, Problem> {
        let midnight = self
            .0
            .to_datetime(to_instant(time))
            .date()
            .to_datetime(Time::midnight());
        Ok(of_instant(self.0.to_timestamp(midnight)?))
    }

    /// Formats a time as in RFC 3339, with the offset of this zone.
    pub(super) fn show(&self, time: Timestamp) -> String {
        let instant = to_instant(time);
        instant.display_with_offset(self.0.to_offset(instant)).to_string()
    }
}

/// Converts a `jiff` time. A time before 1970 becomes the beginning of 1970.
fn of_instant(instant: jiff::Timestamp) -> Timestamp {
    Timestamp::from_secs(u64::try_from(instant.as_second()).unwrap_or(0))
}

fn to_instant(time: Timestamp) -> jiff::Timestamp {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX)
}
