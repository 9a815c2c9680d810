//! RRULE as a RecurrenceRule.

use calendar::{Rrule, When, jiff::civil::Time};
use serde_json::{Value, json};

use crate::{
    json::{JsObject, put},
    times::{EventZones, StartZone, parse_local},
};

#[rustfmt::skip]
const PARTS: [(&str, &str); 16] = [
    ("frequency", "FREQ"), ("interval", "INTERVAL"), ("count", "COUNT"), ("until", "UNTIL"), ("firstDayOfWeek", "WKST"),
    ("rscale", "RSCALE"), ("skip", "SKIP"), ("byDay", "BYDAY"), ("byMonth", "BYMONTH"), ("byMonthDay", "BYMONTHDAY"),
    ("byYearDay", "BYYEARDAY"), ("byWeekNo", "BYWEEKNO"), ("byHour", "BYHOUR"), ("byMinute", "BYMINUTE"),
    ("bySecond", "BYSECOND"), ("bySetPosition", "BYSETPOS"),
];

pub(crate) fn read_rule(text: &str, clock: &StartZone<'_>) -> Option<Value> {
    let read = |part: &str, value: &str| {
        Some(match part {
            "UNTIL" => match When::parse(value, None)? {
                When::Date(day) if !clock.like.is_date() => day.to_datetime(Time::constant(23, 59, 59, 0)),
                until => clock.local(&until),
            }
            .to_string()
            .into(),
            "BYDAY" => {
                let (nth, day) = value.split_at_checked(value.len().checked_sub(2)?)?;
                let mut day = json!({ "day": day.to_ascii_lowercase() });
                put(
                    day.as_object_mut()?,
                    "nthOfPeriod",
                    nth.parse::<i64>().ok().map(Value::from),
                );
                day
            }
            "FREQ" | "WKST" | "BYMONTH" => value.to_ascii_lowercase().into(),
            _ => value.parse::<i64>().ok()?.into(),
        })
    };
    let mut rule = JsObject::new();
    for (part, values) in Rrule::parse(text)
        .ok()?
        .to_string()
        .split(';')
        .filter_map(|it| it.split_once('='))
    {
        let value = match part.starts_with("BY") {
            true => values.split(',').map(|value| read(part, value)).collect(),
            false => read(part, values),
        };
        put(&mut rule, PARTS.iter().find(|it| it.1 == part)?.0, value);
    }
    Some(rule.into())
}

/// Converts a RecurrenceRule to the text of an RRULE. `None` for a rule that is invalid or not supported.
pub(crate) fn write_rule(rule: &Value, start: &When, zones: &EventZones) -> Option<String> {
    let word = |value: &Value| match value {
        Value::String(word) => word
            .bytes()
            .all(|it| it.is_ascii_alphanumeric())
            .then(|| word.clone()),
        value => value.as_i64().map(|number| number.to_string()),
    };
    let entry = |value: &Value| match value.get("day") {
        Some(day) => Some(value.get("nthOfPeriod").map_or(Some(String::new()), word)? + &word(day)?),
        None => word(value),
    };
    // Clients write 0 or -1 for a count that is not set.
    let has_count = rule
        .get("count")
        .is_some_and(|it| !matches!(it.as_i64(), Some(-1 | 0)));

    let mut parts = Vec::new();
    for (member, value) in rule.as_object()? {
        if member == "count" && !has_count {
            continue;
        }
        let part = PARTS.iter().find(|it| it.0 == member)?.1;
        let text = match value {
            Value::String(until) if part == "UNTIL" && !has_count => {
                // UNTIL has the form of the start, but is in UTC if the start has a zone. RFC 5545 §3.3.10
                let until = start.with_civil(parse_local(until)?);
                until
                    .tzid()
                    .map_or(until.clone(), |_| When::utc(zones.instant(&until)))
                    .to_string()
            }
            Value::Array(values) => values.iter().map(entry).collect::<Option<Vec<_>>>()?.join(","),
            value => word(value)?,
        };
        parts.push(format!("{part}={text}"));
    }
    Some(Rrule::parse(&parts.join(";")).ok()?.to_string())
}
