//! The values of header fields. Each function takes `None` for a field that is absent.

use std::ops::Range;

use jiff::{Timestamp, fmt::rfc2822};

use crate::Malformed;

/// How far below its resource a request applies. RFC 4918 §10.2
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// The request applies only to the resource.
    Zero,
    /// The request also applies to the resource's direct members.
    One,
    /// The request applies to everything below the resource.
    Infinity,
}

/// Parses the header `Depth`.
///
/// # Errors
/// Fails if the value is not `0`, `1` or `infinity`.
pub fn depth(value: Option<&str>, default: Depth) -> Result<Depth, Malformed> {
    match value {
        None => Ok(default),
        Some("0") => Ok(Depth::Zero),
        Some("1") => Ok(Depth::One),
        Some(value) if value.eq_ignore_ascii_case("infinity") => Ok(Depth::Infinity),
        Some(_) => Err(Malformed("Depth must be 0, 1 or infinity")),
    }
}

/// Parses the headers `Overwrite` (RFC 4918 §10.6) and `Schedule-Reply` (RFC 6638 §8.1), which are true by default.
///
/// # Errors
/// Fails if the value is neither `T` nor `F`.
pub fn flag(value: Option<&str>) -> Result<bool, Malformed> {
    match value {
        None | Some("T" | "t") => Ok(true),
        Some("F" | "f") => Ok(false),
        Some(_) => Err(Malformed("Overwrite and Schedule-Reply must be T or F")),
    }
}

/// The seconds that `Timeout` asks for, between 1 and `max`. RFC 4918 §10.7
#[must_use]
pub fn timeout(value: Option<&str>, max: u32) -> u32 {
    let first = value.and_then(|value| value.split(',').next());
    let seconds = first.and_then(|it| it.trim().strip_prefix("Second-")?.parse().ok());
    seconds.unwrap_or(max).clamp(1, max)
}

/// Whether the list in `If-Match` or `If-None-Match` has the entity tag, which is given with its quotes. RFC 9110 §13.1
#[must_use]
pub fn lists_tag(list: &str, tag: &str, accepts_weak: bool) -> bool {
    let is_listed = |it: &str| it == "*" || it == tag || (accepts_weak && it.strip_prefix("W/") == Some(tag));
    list.split(',').map(str::trim).any(is_listed)
}

/// The part of a resource that a request asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ByteRange {
    /// The whole resource.
    Whole,
    /// This range of bytes.
    Part(Range<u64>),
    /// The range begins after the end of the resource.
    Unsatisfiable,
}

/// Parses the header `Range`. Several ranges and invalid ones are ignored, as RFC 9110 §14.2 allows.
#[must_use]
pub fn range(value: Option<&str>, size: u64) -> ByteRange {
    let Some((first, last)) = value.and_then(|it| it.strip_prefix("bytes=")?.split_once('-')) else {
        return ByteRange::Whole;
    };
    let part = match (first.parse::<u64>(), last.parse::<u64>()) {
        (Ok(first), Ok(last)) if first <= last => first..last.saturating_add(1).min(size),
        (Ok(first), _) if last.is_empty() => first..size,
        (_, Ok(length)) if first.is_empty() => size.saturating_sub(length)..size,
        _ => return ByteRange::Whole,
    };
    if part.is_empty() {
        return ByteRange::Unsatisfiable;
    }
    ByteRange::Part(part)
}

/// The seconds since 1970 in a date field; `None` if it is invalid.
#[must_use]
pub fn parse_date(value: Option<&str>) -> Option<i64> {
    let time = rfc2822::DateTimeParser::new().parse_timestamp(value?);
    time.ok().map(Timestamp::as_second)
}

/// Formats seconds since 1970 as an HTTP date, as in `Last-Modified`. RFC 9110 §5.6.7
#[must_use]
pub fn date(seconds: i64) -> String {
    let time = Timestamp::from_second(seconds).unwrap_or_default();
    let printed = rfc2822::DateTimePrinter::new().timestamp_to_rfc9110_string(&time);
    printed.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_end_with_the_resource() {
        let cases = [
            ("bytes=0-0", ByteRange::Part(0..1)),
            ("bytes=4-18446744073709551615", ByteRange::Part(4..10)),
            ("bytes=4-", ByteRange::Part(4..10)),
            ("bytes=-3", ByteRange::Part(7..10)),
            ("bytes=-30", ByteRange::Part(0..10)),
            ("bytes=10-", ByteRange::Unsatisfiable),
            ("bytes=-0", ByteRange::Unsatisfiable),
            ("bytes=5-4", ByteRange::Whole),
            ("bytes=0-1,3-4", ByteRange::Whole),
            ("lines=0-1", ByteRange::Whole),
        ];
        for (value, expected) in cases {
            assert_eq!(range(Some(value), 10), expected, "{value}");
        }
    }
}
