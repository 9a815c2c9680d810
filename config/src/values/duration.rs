//! Durations, written with units: `"30s"`, `"5m"`, `"1h30m"`.

use std::time::Duration;

use crate::setting::text_setting;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const MINUTE: Duration = Duration::from_mins(1);
pub(crate) const HOUR: Duration = Duration::from_hours(1);
pub(crate) const DAY: Duration = Duration::from_hours(24);

/// The units with their lengths in milliseconds, from the largest to the smallest.
const UNITS: [(&str, u64); 5] = [
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1_000),
    ("ms", 1),
];

text_setting!(Duration: "a duration", "\"5m\" or \"30s\"", parse_duration, |duration| print_duration(*duration));

/// Reads whole numbers with units, the largest unit first.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let mut rest = text;
    let mut units = UNITS.iter();
    let mut total: u64 = 0;
    while !rest.is_empty() || text.is_empty() {
        let (count, tail) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let (unit, next) = tail.split_at(tail.find(|c: char| c.is_ascii_digit()).unwrap_or(tail.len()));
        let (_, factor) = units.find(|(name, _)| *name == unit)?;
        total = total.checked_add(count.parse::<u64>().ok()?.checked_mul(*factor)?)?;
        rest = next;
    }
    Some(Duration::from_millis(total))
}

/// Writes a duration in the largest unit that divides it: `"90s"`, `"5m"`.
pub fn print_duration(duration: Duration) -> String {
    let total = duration.as_millis();
    let divides = |(_, factor): &(&str, u64)| total != 0 && total.is_multiple_of(u128::from(*factor));
    let (unit, factor) = UNITS.into_iter().find(divides).unwrap_or(("s", 1_000));
    format!("{}{unit}", total / u128::from(factor))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn reads_numbers_with_units_in_order() {
        for (text, expected) in [
            ("0s", Some(0)),
            ("250ms", Some(250)),
            ("30s", Some(30_000)),
            ("1h30m", Some(5_400_000)),
            ("1d1h1m1s1ms", Some(90_061_001)),
            ("", None),
            ("5", None),
            ("m", None),
            ("5 m", None),
            ("-5m", None),
            ("1.5h", None),
            ("5min", None),
            ("30m1h", None),
            ("5m5m", None),
            ("99999999999999999999d", None),
            ("999999999999d", None),
        ] {
            assert_eq!(
                parse_duration(text),
                expected.map(Duration::from_millis),
                "{text:?}"
            );
        }
    }

    proptest! {
        #[test]
        fn printing_loses_nothing(milliseconds: u64, shift in 0_u32..64) {
            let duration = Duration::from_millis(milliseconds >> shift);
            prop_assert_eq!(parse_duration(&print_duration(duration)), Some(duration));
        }
    }
}
