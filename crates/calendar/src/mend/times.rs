//! Dates, times and durations that are not written as RFC 5545 §3.3 says.

use super::Repairs;
use crate::{Component, Length, Property, When, time::DAY, zone_names::parse_offset};

pub(super) fn mend(entry: &mut Component, repairs: &mut Repairs) {
    // An empty time property is treated as absent.
    let is_optional = |name: &str| matches!(name, "DTSTART" | "DTEND" | "DUE" | "DURATION" | "RECURRENCE-ID");
    entry.properties.retain(|it| {
        let is_empty = is_optional(it.name()) && it.value().trim().is_empty();
        if is_empty {
            repairs.routine(format!("an empty {} was left out", it.name()));
        }
        !is_empty
    });

    let needs_start = entry.name() == "VEVENT" && entry.get("RECURRENCE-ID").is_none();
    let mut set_aside = Vec::new();
    entry.properties.retain_mut(|property| {
        let is_readable = match property.name() {
            // An unreadable RECURRENCE-ID is left in place, so that the later check refuses it and quotes its text.
            "RECURRENCE-ID" => {
                mend_time(property, repairs);
                true
            }
            "DTSTART" => mend_time(property, repairs) || needs_start,
            "DTEND" | "DUE" => mend_time(property, repairs),
            "DURATION" => mend_duration(property, repairs),
            "RDATE" | "EXDATE" => return mend_list(property, &mut set_aside, repairs),
            _ => true,
        };
        if !is_readable {
            set_aside.push(repairs.set_aside(&property.line()));
        }
        is_readable
    });
    entry.properties.extend(set_aside);

    if let (Some(start), Some(end)) = (entry.when("DTSTART"), entry.when("DTEND"))
        && start.with_civil(end.civil()) == end
        && end.local() < start.local()
    {
        repairs.add("it ends before it begins, and is shown at its start");
    }

    if needs_start
        && entry.get("DTSTART").is_none()
        && let Some(end) = entry.when("DTEND")
    {
        entry.remove("DTEND");
        entry.push(Property::from_when("DTSTART", &end));
        repairs.add("DTSTART was missing; DTEND was taken for it");
    }
}

/// Repairs a date or time property. Returns whether it has a valid time now.
fn mend_time(property: &mut Property, repairs: &mut Repairs) -> bool {
    if property.when().is_some() {
        return true;
    }

    let mut mended = property.clone();
    restore_zone(&mut mended);
    let Some(when) = read_time(mended.value()) else {
        return false;
    };
    mended.set_value(when.to_string());
    match when {
        When::Date(_) => mended.set_param("VALUE", "DATE"),
        When::Utc(_) => mended.remove_param("TZID"),
        _ => {}
    }
    if mended.when().is_none() {
        return false;
    }

    repairs.add(format!(
        "“{:.100}” was read as “{:.100}”",
        property.line(),
        mended.line()
    ));
    *property = mended;
    true
}

/// Moves a TZID that has slipped into the value back into its parameter: `TZID=GMT+01:00:…` lacks its quotes, and `DTSTART:TZID=…`
/// has a colon for a semicolon.
fn restore_zone(property: &mut Property) {
    let value = property.value().to_owned();
    let begins_with_date = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count() >= 8;
    let mut parts = value
        .match_indices(':')
        .map(|(index, _)| value.split_at(index + 1));
    let Some((head, times)) = parts.find(|(_, times)| begins_with_date(times)) else {
        return;
    };

    let head = head.trim_end_matches(':');
    let tzid = match (property.param("TZID"), head.strip_prefix("TZID=")) {
        (Some(first), _) => format!("{first}:{head}"),
        (None, Some(tzid)) => tzid.to_owned(),
        (None, None) if head.starts_with("VALUE=") => return property.set_value(times),
        (None, None) => return,
    };
    property.set_param("TZID", tzid);
    property.set_value(times);
}

/// Parses an ISO 8601 time leniently: also without seconds, with a fraction or an offset, with a space for `T`, or at 24:00.
pub(super) fn read_time(text: &str) -> Option<When> {
    let text = text.trim().to_ascii_uppercase();
    if let Some(when) = When::parse(&text, None) {
        return Some(when);
    }

    let date_length = if text.get(4..5)? == "-" { 10 } else { 8 };
    let (date, rest) = text.split_at_checked(date_length)?;
    let date = When::parse(date, None)?;
    let rest = rest.trim_start_matches(['T', ' ']);
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-', ' ']).unwrap_or(rest.len()));
    let zone = zone.trim();
    if clock.is_empty() {
        return matches!(zone, "" | "Z").then_some(date);
    }

    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, ""));
    let clock = clock.replace(':', "");
    if !(clock.len() == 6 || (clock.len() == 4 && fraction.is_empty()))
        || !fraction.bytes().all(|it| it.is_ascii_digit())
    {
        return None;
    }
    let local = match format!("{clock:0<6}").as_str() {
        "240000" => date.local() + DAY,
        clock => When::parse(&format!("{date}T{clock}"), None)?.local(),
    };

    match zone {
        "" => Some(When::Floating(When::utc(local).civil())),
        "Z" | "ZZ" | "UTC" | "GMT" => Some(When::utc(local)),
        _ => match parse_offset(zone)? {
            (offset, "") => Some(When::utc(local - i64::from(offset))),
            _ => None,
        },
    }
}

fn mend_duration(property: &mut Property, repairs: &mut Repairs) -> bool {
    if Length::parse(property.value()).is_some() {
        return true;
    }

    // The T is missing, as in P1H, or too early, as in PT1D. M alone could be months.
    let text = property.value().trim().to_ascii_uppercase();
    let is_clear = text.contains(['T', 'H', 'S']);
    let text = text.replace('T', "");
    let split = text.rfind(['P', 'W', 'D']).map(|index| text.split_at(index + 1));
    let length = split.and_then(|(days, clock)| Length::parse(&format!("{days}T{clock}")));
    let Some(length) = length.filter(|_| is_clear) else {
        return false;
    };

    repairs.add(format!("“{:.60}” was read as {length}", property.line()));
    property.set_value(length.to_string());
    true
}

/// Mends the values of RDATE or EXDATE, and sets aside those that are no times. Returns whether any are left.
fn mend_list(property: &mut Property, set_aside: &mut Vec<Property>, repairs: &mut Repairs) -> bool {
    if property.periods().all(|period| period.is_some()) {
        return true;
    }

    let line = property.line();
    restore_zone(property);
    let mut values = Vec::new();
    let mut unreadable = Vec::new();
    for value in property
        .value()
        .split([',', ';'])
        .filter(|it| !it.trim().is_empty())
    {
        let value = value.trim_end_matches('\\');
        let mended = match value.split_once('/') {
            Some(_) => Some(value.to_owned()),
            None => read_time(value).map(|when| when.to_string()),
        };
        match mended.filter(|it| property.read_period(it).is_some()) {
            Some(mended) => values.push(mended),
            None => unreadable.push(value),
        }
    }

    if unreadable.is_empty() {
        repairs.add(format!("“{line:.100}” was written in the regular form"));
    } else {
        set_aside.push(repairs.set_aside(&format!("{}:{}", property.name(), unreadable.join(","))));
    }
    property.set_value(values.join(","));
    !values.is_empty()
}
