//! "This and following": ends a series before an instance, and makes a new series of the rest.

use crate::{
    Budget, CalendarError, Component, Property, Result, Rrule, TimeRange, When, Zones, instance, instances,
    recurrence_instant, series::start_of,
};

/// Removes the instance with this original start and all later ones, and returns them as a series with a new UID. `None` if the
/// series has no such instance, or none before it: then the series is unchanged.
pub fn split_series(calendar: &mut Component, at: i64, uid: &str) -> Result<Option<Component>> {
    let zones = Zones::of(calendar);
    let Some(master) = calendar.master().cloned() else {
        return Ok(None);
    };
    let Some(start) = start_of(&master).filter(|start| zones.instant(start) < at) else {
        return Ok(None);
    };
    let plain = alone(&master, &["EXDATE"]);
    let Some(first) = instance(&plain, &zones, at, &mut Budget::default())? else {
        return Ok(None);
    };

    let mut rest = calendar.clone();
    keep_exceptions(
        calendar,
        &master,
        &zones,
        TimeRange {
            end: at,
            ..TimeRange::ALL
        },
    );
    keep_exceptions(
        &mut rest,
        &master,
        &zones,
        TimeRange {
            start: at,
            ..TimeRange::ALL
        },
    );
    for entry in rest.entries_mut() {
        entry.set_text("UID", uid);
    }

    if let (Some(head), Some(tail)) = (calendar.master_mut(), rest.master_mut()) {
        tail.set(Property::from_when("DTSTART", &first.start_when));
        if tail.get("DTEND").is_some() {
            tail.set(Property::from_when("DTEND", &first.end_when));
        }
        split_rule(head, tail, &zones, &start, at)?;
    }
    Ok(Some(rest))
}

/// A VCALENDAR that contains only a copy of the master entry, without the properties named in `without`.
fn alone(master: &Component, without: &[&str]) -> Component {
    let mut entry = master.clone();
    entry
        .properties
        .retain(|property| !without.contains(&property.name()));
    let mut calendar = Component::calendar();
    calendar.components.push(entry);
    calendar
}

/// Removes the overrides, RDATEs and EXDATEs of all instances whose original start is outside of `range`.
fn keep_exceptions(calendar: &mut Component, master: &Component, zones: &Zones, range: TimeRange) {
    calendar.components.retain(|entry| {
        entry
            .when("RECURRENCE-ID")
            .is_none_or(|id| range.contains(recurrence_instant(id, Some(master), zones)))
    });

    let Some(own) = calendar.master_mut() else { return };
    own.properties.retain_mut(|line| {
        if !matches!(line.name(), "RDATE" | "EXDATE") {
            return true;
        }
        let kept = line.value().split(',').filter(|value| {
            line.read_period(value)
                .is_some_and(|(id, _)| range.contains(recurrence_instant(id, Some(master), zones)))
        });
        line.set_value(Vec::from_iter(kept).join(","));
        !line.value().is_empty()
    });
}

fn split_rule(
    head: &mut Component,
    tail: &mut Component,
    zones: &Zones,
    start: &When,
    at: i64,
) -> Result<()> {
    let Some(mut rule) = head.value("RRULE").map(Rrule::parse).transpose()? else {
        return Ok(());
    };

    // The rule's COUNT includes instances that EXDATE excludes, and not those that RDATE adds.
    let of_rule = alone(head, &["EXDATE", "RDATE"]);
    if instance(&of_rule, zones, at, &mut Budget::default())?.is_none() {
        return Err(CalendarError::Resource(
            "a series cannot be split at a date that was added to its rule".to_owned(),
        ));
    }
    if let Some(count) = rule.count {
        let before = TimeRange {
            end: at,
            ..TimeRange::ALL
        };
        let passed = instances(&of_rule, zones, before, &mut Budget::default())?.len();
        rule.count = Some(count.saturating_sub(passed as u32));
        tail.set_value("RRULE", rule.to_string());
    }

    // UNTIL is in UTC if the start has a zone. RFC 5545 §3.3.10
    rule.count = None;
    rule.until = Some(if start.tzid().is_some() {
        When::utc(at - 1)
    } else {
        zones.at(at - 1, start)
    });
    head.set_value("RRULE", rule.to_string());
    Ok(())
}
