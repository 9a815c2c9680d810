//! A task as a VTODO. MS-ASTASK

use calendar::{Component, Length, Property, When, Zones};
use jiff::{civil::Time, tz::TimeZone};

use super::{
    edit::{ItemContext, ItemEdit, ItemError},
    fields,
    pattern::{OF_TASK, RecurrencePattern},
    times::{extended, instant, local, parse_time, set_when},
};
use crate::{Element, Tag, tags::tasks};

/// Each date is sent twice: as the local time with a `Z` that means nothing, and in UTC.
const DATES: [(&str, Tag, Tag); 2] = [
    ("DTSTART", tasks::StartDate, tasks::UtcStartDate),
    ("DUE", tasks::DueDate, tasks::UtcDueDate),
];
/// A parameter of RRULE: the next instance counts from the completion. The client creates it.
const REGENERATE: &str = "X-REGENERATE";

fn date(entry: &Component, name: &str, zones: &Zones) -> Option<When> {
    entry.when(name).or_else(|| {
        let length = Length::parse(entry.value("DURATION").filter(|_| name == "DUE")?)?;
        let start = entry.when("DTSTART")?;
        Some(zones.at(zones.instant(&start).checked_add(length.total_seconds())?, &start))
    })
}

/// Converts a time to the wall-clock time of the task's owner.
fn civil(when: &When, zones: &Zones, context: &ItemContext) -> jiff::civil::DateTime {
    match when {
        When::Utc(_) => local(zones.instant(when), &context.zone),
        _ => when.civil(),
    }
}

fn reminder(entry: &Component, zones: &Zones) -> Option<(usize, i64)> {
    let [start, due] = DATES.map(|(name, ..)| date(entry, name, zones).map(|when| zones.instant(&when)));
    fields::alarms(entry, start.or(due), due).next()
}

fn pattern(entry: &Component, zones: &Zones) -> Option<(RecurrencePattern, When)> {
    let start = entry.when("DTSTART").or_else(|| entry.when("DUE"))?;
    Some((RecurrencePattern::of(entry, &start, &zones.zone(&start))?, start))
}

pub(super) fn show(entry: &Component, zones: &Zones, context: &ItemContext) -> Vec<Element> {
    let importance = match entry.value("PRIORITY").and_then(|priority| priority.parse().ok()) {
        Some(1..=4_u8) => 2,
        Some(6..) => 0,
        _ => 1,
    };
    let mut elements = vec![
        fields::body(entry, "DESCRIPTION", context),
        fields::text(tasks::Subject, entry, "SUMMARY"),
        tasks::Importance.text(importance),
        fields::list([tasks::Categories, tasks::Category], entry, "CATEGORIES"),
        fields::sensitivity(tasks::Sensitivity, entry),
    ];
    for (name, here, utc) in DATES {
        if let Some(when) = date(entry, name, zones) {
            let time = instant(civil(&when, zones, context), &TimeZone::UTC);
            elements.extend([
                utc.text(extended(zones.instant(&when))),
                here.text(extended(time)),
            ]);
        }
    }
    if let Some((pattern, start)) = pattern(entry, zones) {
        let mut series = pattern.show(&OF_TASK, &start, &zones.zone(&start));
        series.extend([
            tasks::Start.text(extended(instant(start.civil(), &TimeZone::UTC))),
            tasks::Regenerate.flag(
                entry
                    .get("RRULE")
                    .is_some_and(|rule| rule.has_param(REGENERATE, "TRUE")),
            ),
            tasks::DeadOccur.flag(false),
        ]);
        elements.push(series);
    }
    let is_complete = entry.is("STATUS", "COMPLETED")
        || (entry.get("STATUS").is_none() && entry.get("COMPLETED").is_some());
    elements.push(tasks::Complete.flag(is_complete));
    let completed = ["COMPLETED", "DTSTAMP"]
        .into_iter()
        .find_map(|name| entry.when(name))
        .filter(|_| is_complete);
    elements.extend(completed.map(|when| tasks::DateCompleted.text(extended(zones.instant(&when)))));
    let reminder = reminder(entry, zones);
    elements.push(tasks::ReminderSet.flag(reminder.is_some()));
    elements.extend(reminder.map(|(_, time)| tasks::ReminderTime.text(extended(time))));
    elements
}

pub(super) fn change(
    entry: &mut Component,
    edit: &ItemEdit,
    zones: &Zones,
    context: &ItemContext,
) -> Result<(), ItemError> {
    let before = entry.clone();
    fields::change_text(tasks::Subject, entry, "SUMMARY", edit);
    fields::change_body(entry, "DESCRIPTION", edit);
    fields::change_list(tasks::Categories, entry, "CATEGORIES", edit);
    fields::change_sensitivity(tasks::Sensitivity, entry, edit);
    match edit.changed_number(tasks::Importance, 1) {
        Some(0) => entry.set_value("PRIORITY", "9"),
        Some(1) => entry.remove("PRIORITY"),
        Some(_) => entry.set_value("PRIORITY", "1"),
        None => {}
    }
    change_completion(entry, edit, context.now);
    let old = reminder(entry, zones);
    let time = parse_time(edit.text(tasks::ReminderTime))
        .filter(|_| edit.sent.flag(tasks::ReminderSet) != Some(false));
    if time != edit.shown.text_of(tasks::ReminderTime).and_then(parse_time) {
        let trigger = time
            .map(|time| Property::from_when("TRIGGER", &When::utc(time)).with_param("VALUE", "DATE-TIME"));
        fields::set_alarm(entry, old.map(|(place, _)| place), trigger);
    }
    change_dates(entry, edit, zones, context)?;
    change_series(entry, edit, pattern(&before, zones).map(|(old, _)| old), zones)?;
    fields::stamp(entry, &before, context);
    Ok(())
}

fn change_completion(entry: &mut Component, edit: &ItemEdit, now: i64) {
    match edit.changed_number(tasks::Complete, 0) {
        Some(0) => {
            entry.set_value("STATUS", "NEEDS-ACTION");
            entry.remove("COMPLETED");
            entry.remove("PERCENT-COMPLETE");
        }
        Some(_) => {
            entry.set_value("STATUS", "COMPLETED");
            set_when(
                entry,
                "COMPLETED",
                &When::utc(parse_time(edit.text(tasks::DateCompleted)).unwrap_or(now)),
            );
            entry.set_value("PERCENT-COMPLETE", "100");
        }
        None => {}
    }
}

fn change_dates(
    entry: &mut Component,
    edit: &ItemEdit,
    zones: &Zones,
    context: &ItemContext,
) -> Result<(), ItemError> {
    let old = DATES.map(|(name, ..)| date(entry, name, zones));
    let mut new = old.clone();
    for ((_, here, utc), when) in DATES.into_iter().zip(&mut new) {
        let tag = if edit.sent.has(here) || !edit.sent.has(utc) {
            here
        } else {
            utc
        };
        let Some(text) = edit.changed(tag) else {
            continue;
        };
        if text.is_empty() {
            *when = None;
            continue;
        }
        let seconds = parse_time(text).ok_or(ItemError::Invalid(tag))?;
        let time = match tag == here {
            true => local(seconds, &TimeZone::UTC),
            false => local(seconds, &context.zone),
        };
        let exact = edit.sent.text_of(utc).and_then(parse_time);
        *when = Some(
            match (when.take().filter(|old| !old.is_date()), time.time() == Time::MIN) {
                (None, true) => When::Date(time.date()),
                // The client has sent midnight. Most clients know only the day of a task, so change the day and keep the stored time of
                // day.
                (Some(old), true) => {
                    let days = civil(&old, zones, context).date().duration_until(time.date());
                    old.with_civil(old.civil().saturating_add(days))
                }
                (Some(old), false) => exact.map_or(old.with_civil(time), |exact| zones.at(exact, &old)),
                (None, false) => exact.map_or(When::Floating(time), When::utc),
            },
        );
    }
    if new == old {
        return Ok(());
    }
    // DTSTART and DUE must both be dates or both be times, and the start is not after the end. RFC 5545 §3.8.2.3
    if let [Some(start), Some(due)] = &mut new {
        match (start.is_date(), due.is_date()) {
            (true, false) => *start = due.with_civil(start.civil()),
            (false, true) => *due = start.with_civil(due.civil().date().to_datetime(start.civil().time())),
            _ => {}
        }
        if zones.instant(start) > zones.instant(due) {
            *start = due.clone();
        }
    }
    entry.remove("DURATION");
    for ((name, ..), when) in DATES.into_iter().zip(new) {
        match when {
            Some(when) => set_when(entry, name, &when),
            None => entry.remove(name),
        }
    }
    Ok(())
}

fn change_series(
    entry: &mut Component,
    edit: &ItemEdit,
    old: Option<RecurrencePattern>,
    zones: &Zones,
) -> Result<(), ItemError> {
    let series = edit.value(tasks::Recurrence);
    let first = series.and_then(|series| parse_time(series.text_of(tasks::Start)?));
    let first = first.map(|first| When::Date(local(first, &TimeZone::UTC).date()));
    let start = entry.when("DTSTART").or_else(|| entry.when("DUE")).or(first);
    // A client completes an instance by making a copy of the task, which does not recur.
    let is_copy = series.is_some_and(|series| series.flag(tasks::DeadOccur) == Some(true));
    let Some(start) = start.filter(|_| !is_copy) else {
        entry
            .properties
            .retain(|line| line.name() != "RRULE" || old.is_none());
        return Ok(());
    };
    let new = RecurrencePattern::change(entry, edit, &OF_TASK, (&start, &zones.zone(&start)), old)?;
    // A rule needs a start. RFC 5545 §3.8.2.4
    if new.is_some() && (new != old || entry.get("DUE").is_none()) {
        set_when(entry, "DTSTART", &start);
    }
    if let (Some(rule), Some(wanted)) = (
        entry.get_mut("RRULE"),
        series.and_then(|it| it.flag(tasks::Regenerate)),
    ) {
        match (wanted, rule.has_param(REGENERATE, "TRUE")) {
            (true, false) => rule.set_param(REGENERATE, "TRUE"),
            (false, true) => rule.remove_param(REGENERATE),
            _ => {}
        }
    }
    Ok(())
}
