//! Dates as IMAP writes them: `17-Jul-1996 02:44:25 -0700`. RFC 9051 §9

use message::time::{MONTHS, Timestamp};
use time::{Date, Month};

/// Parses a date such as `17-Jul-1996`, and returns its midnight in UTC as seconds since 1970.
pub fn parse_date(text: &str) -> Option<i64> {
    let [day, month, year] = split_in_three(text.trim(), '-')?;
    let (month, _) = (1..)
        .zip(MONTHS)
        .find(|(_, name)| name.eq_ignore_ascii_case(month))?;
    let day = parse_digits(day, 1, 9).or(parse_digits(day, 2, 31))?;
    let date = Date::from_calendar_date(
        parse_digits(year, 4, 9999)?,
        Month::try_from(month).ok()?,
        day as u8,
    )
    .ok()?;
    Some(date.midnight().assume_utc().unix_timestamp())
}

/// Parses a `date-time` without its quotes. Times before 1970 become 1970.
pub fn parse_date_time(text: &str) -> Option<Timestamp> {
    let [date, time, zone] = Vec::from_iter(text.split_whitespace()).try_into().ok()?;
    let [hour, minute, second] = split_in_three(time, ':')?;
    let time =
        parse_digits(hour, 2, 23)? * 3600 + parse_digits(minute, 2, 59)? * 60 + parse_digits(second, 2, 60)?;
    let seconds = parse_date(date)? + i64::from(time) - zone_offset(zone)?;
    Some(Timestamp::from_secs(seconds.max(0) as u64))
}

/// Parses a time zone into seconds east of UTC. Besides `+0100`, clients write `+01:00`, and the zone names that a Date field
/// allows.
fn zone_offset(zone: &str) -> Option<i64> {
    if zone.bytes().all(|byte| byte.is_ascii_alphabetic()) {
        let date = search::decode::date(format!("1 Jan 2000 12:00:00 {zone}").as_bytes())?;
        return Some(date.local - date.utc);
    }

    let offset = parse_digits(&zone.strip_prefix(['+', '-'])?.replacen(':', "", 1), 4, 2400)?;
    let seconds = i64::from(offset / 100 * 3600 + offset % 100 * 60);
    Some(if zone.starts_with('-') { -seconds } else { seconds })
}

fn split_in_three(text: &str, separator: char) -> Option<[&str; 3]> {
    let mut pieces = text.splitn(3, separator);
    Some([pieces.next()?, pieces.next()?, pieces.next()?])
}

fn parse_digits(text: &str, length: usize, largest: i32) -> Option<i32> {
    let is_digits = text.len() == length && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|number| is_digits && *number <= largest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_converted_to_utc() {
        for (text, expected) in [
            (
                "17-Jul-1996 22:44:25 -0730",
                Some("\"18-Jul-1996 06:14:25 +0000\""),
            ),
            (
                " 1-jan-1900 00:00:00 +0100",
                Some("\"01-Jan-1970 00:00:00 +0000\""),
            ),
            (
                "31-Dec-9999 23:59:60 -2359",
                Some("\"31-Dec-9999 23:59:59 +0000\""),
            ),
            ("30-Feb-2020 00:00:00 +0000", None),
            ("01-Feb-2020 24:00:00 +0000", None),
            ("01-Feb-2020 00:00:00", None),
            (
                "01-Feb-2020 00:00:00 GMT ",
                Some("\"01-Feb-2020 00:00:00 +0000\""),
            ),
            ("01-Feb-2020 00:00:00 EST", Some("\"01-Feb-2020 05:00:00 +0000\"")),
            (
                "01-Feb-2020  03:00:00 +01:30",
                Some("\"01-Feb-2020 01:30:00 +0000\""),
            ),
        ] {
            assert_eq!(
                parse_date_time(text).map(Timestamp::imap).as_deref(),
                expected,
                "{text}"
            );
        }
    }
}
