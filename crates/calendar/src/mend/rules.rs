//! Recurrence rules that are not written as RFC 5545 §3.3.10 says.

use super::{Repairs, times::read_time};
use crate::{Component, Rrule};

const WEEKDAYS: [&str; 7] = [
    "MONDAY",
    "TUESDAY",
    "WEDNESDAY",
    "THURSDAY",
    "FRIDAY",
    "SATURDAY",
    "SUNDAY",
];

pub(super) fn mend(entry: &mut Component, repairs: &mut Repairs) {
    for property in &mut entry.properties {
        let text = property.value();
        if !matches!(property.name(), "RRULE" | "EXRULE") || text.is_empty() || Rrule::parse(text).is_ok() {
            continue;
        }

        match read_rule(text) {
            Some(rule) => {
                repairs.add(format!(
                    "the rule “{text:.120}” was read as “{:.120}”",
                    rule.to_string()
                ));
                property.set_value(rule.to_string());
            }
            // A rule of another calendar is valid, so it is kept, and a client is told that it is not supported (RFC 7529 §5).
            None if is_of_other_calendar(text) => {}
            None => *property = repairs.set_aside(&property.line()),
        }
    }
}

/// Whether a rule counts in the months of another calendar than the Gregorian, or moves days that a month lacks.
pub(crate) fn is_of_other_calendar(rule: &str) -> bool {
    rule.to_ascii_uppercase().contains("RSCALE=") && Rrule::parse(rule).is_err() && read_rule(rule).is_none()
}

fn read_rule(text: &str) -> Option<Rrule> {
    let text = text.to_ascii_uppercase().replace(['\\', '"', ' ', '\t'], "");
    let text = text.strip_prefix("RRULE:").unwrap_or(&text);

    let mut parts = Vec::new();
    for part in text.split(';').filter(|part| !part.is_empty()) {
        let (name, value) = part.split_once('=')?;
        let items = value.split(',').filter(|item| !item.is_empty());
        let value = match name {
            // Programs write 0 or -1 for a number that is not set.
            "COUNT" | "INTERVAL" if matches!(value.parse::<i64>(), Ok(-1 | 0)) => continue,
            "UNTIL" if !value.is_empty() => read_time(value)?.to_string(),
            "WKST" => weekday(value).unwrap_or_default(),
            "BYDAY" => items.map(weekday).collect::<Option<Vec<_>>>()?.join(","),
            "BYMONTH" | "BYMONTHDAY" | "BYYEARDAY" | "BYWEEKNO" | "BYSETPOS" => {
                Vec::from_iter(items.filter(|item| *item != "0")).join(",")
            }
            _ => Vec::from_iter(items).join(","),
        };
        parts.push(format!("{name}={value}"));
    }
    Rrule::parse(&parts.join(";")).ok()
}

/// Normalises a weekday of BYDAY: `MON`, `Monday` or `0MO` become `MO`. An ordinal number before the day is kept.
fn weekday(text: &str) -> Option<String> {
    let (number, name) = text.split_at(text.find(|it: char| it.is_ascii_alphabetic())?);
    if !WEEKDAYS.iter().any(|day| day.starts_with(name)) {
        return None;
    }
    let number = if number == "0" { "" } else { number };
    Some(format!("{number}{}", name.get(..2)?))
}
