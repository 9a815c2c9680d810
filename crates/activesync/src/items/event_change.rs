//! A client's changes of one VEVENT, which is a single event, a series or an exception.

use calendar::{Component, Length, Property, When, vtimezone};
use jiff::tz::TimeZone;

use super::{
    attendees,
    edit::{ItemContext, ItemEdit, ItemError, is_same_text},
    event::{self, BUSY_STATUS, BUSY_WORDS},
    fields,
    times::{EventClock, local, parse_time, parse_zone, set_when},
};
use crate::{
    Version,
    tags::{base, calendar as cal},
};

/// The duration, in seconds, of an event that is added without an end. MS-ASCAL §3.2.4.4
const HALF_HOUR: i64 = 1800;

fn has_new_times(edit: &ItemEdit) -> bool {
    let is_new = |tag| {
        edit.sent
            .text_of(tag)
            .is_some_and(|sent| parse_time(sent) != edit.shown.text_of(tag).and_then(parse_time))
    };
    !edit.shown.has(cal::StartTime)
        || is_new(cal::StartTime)
        || is_new(cal::EndTime)
        || edit.changed_number(cal::AllDayEvent, 0).is_some()
}

/// If the client's edit moves the event to another time zone, returns a time in the new zone, as a template for the event's times.
/// Clients send their own zone with every change, so the zone counts only together with new times or a new recurrence.
pub(super) fn new_zone(
    object: &mut Component,
    entry: &Component,
    edit: &ItemEdit,
    context: &ItemContext,
) -> Result<Option<When>, ItemError> {
    let becomes_series = edit.value(cal::Recurrence).is_some() && !edit.shown.has(cal::Recurrence);
    let blob = edit.sent.text_of(cal::Timezone).filter(|blob| !blob.is_empty());
    let is_all_day = edit.text(cal::AllDayEvent) == "1";
    let Some(blob) = blob.filter(|_| !is_all_day && (becomes_series || has_new_times(edit))) else {
        return Ok(None);
    };
    let (rules, name) = parse_zone(blob).ok_or(ItemError::Invalid(cal::Timezone))?;
    let shown = edit.shown.text_of(cal::Timezone).and_then(parse_zone);
    if entry.when("DTSTART").is_some_and(|start| !start.is_date())
        && shown.is_some_and(|(old, _)| old == rules)
    {
        return Ok(None);
    }
    let start = local(
        parse_time(edit.text(cal::StartTime)).unwrap_or(context.now),
        &TimeZone::UTC,
    );
    if rules.standard == 0 && rules.daylight.is_none() {
        return Ok(Some(When::Utc(start)));
    }
    if let Some(known) = rules.name(&name, start.year()) {
        return Ok(Some(When::Zoned(start, known)));
    }
    let id = format!("Custom-{:.8}", blake3::hash(blob.as_bytes()).to_hex().as_str());
    if !object.children("VTIMEZONE").any(|zone| zone.is("TZID", &id)) {
        let zone = rules.zone().ok_or(ItemError::Invalid(cal::Timezone))?;
        object
            .components
            .insert(0, vtimezone(&id, &zone, start.year() - 1));
    }
    Ok(Some(When::Zoned(start, id)))
}

/// Applies a client's edit to the properties that both a whole series and a single instance have. If the time zone changes, `form` is a
/// time in the new zone.
pub(super) fn change_entry(
    entry: &mut Component,
    edit: &ItemEdit,
    form: Option<When>,
    clock: &EventClock,
    context: &ItemContext,
) -> Result<(), ItemError> {
    if edit
        .sent
        .child(base::Attachments)
        .is_some_and(|it| it.has(base::Add))
    {
        return Err(ItemError::Invalid(base::Attachments));
    }
    if let Some(text) = edit.changed(cal::Reminder) {
        // Some clients write "no reminder" as -1, with or without a sign.
        let minutes = text.trim().parse::<i32>().ok().filter(|minutes| *minutes >= 0);
        let length = minutes.map(|minutes| Length::from_seconds(-60 * i64::from(minutes)));
        let place = event::reminder(entry, clock).map(|(place, _)| place);
        fields::set_alarm(
            entry,
            place,
            length.map(|length| Property::new("TRIGGER", length.to_string())),
        );
    }
    if form.is_some() || has_new_times(edit) {
        change_times(entry, edit, form, clock, context.now)?;
    }
    fields::change_text(cal::Subject, entry, "SUMMARY", edit);
    change_location(entry, edit, context);
    fields::change_body(entry, "DESCRIPTION", edit);
    fields::change_list(cal::Categories, entry, "CATEGORIES", edit);
    fields::change_sensitivity(cal::Sensitivity, entry, edit);
    if let Some(status) = edit.changed_number(cal::BusyStatus, 2) {
        let word = BUSY_WORDS
            .get(usize::from(status))
            .ok_or(ItemError::Invalid(cal::BusyStatus))?;
        entry.set_value(
            "TRANSP",
            if matches!(status, 0 | 4) {
                "TRANSPARENT"
            } else {
                "OPAQUE"
            },
        );
        entry.set_value(BUSY_STATUS, word);
    }
    attendees::change(entry, edit, context)?;
    attendees::change_proposal_rule(entry, edit, context);
    Ok(())
}

fn change_times(
    entry: &mut Component,
    edit: &ItemEdit,
    form: Option<When>,
    clock: &EventClock,
    now: i64,
) -> Result<(), ItemError> {
    let time = |tag, default| match edit.sent.text_of(tag).or(edit.shown.text_of(tag)) {
        Some(text) => parse_time(text).ok_or(ItemError::Invalid(tag)),
        None => Ok(default),
    };
    let start = time(cal::StartTime, now - now % HALF_HOUR + HALF_HOUR)?;
    let end = time(cal::EndTime, start + HALF_HOUR)?;
    if end < start {
        return Err(ItemError::Invalid(cal::EndTime));
    }
    // Start and end each keep their own time zone: a flight, for example, starts in one zone and ends in another.
    let like = |name| match edit.text(cal::AllDayEvent) {
        "1" => When::Date(jiff::civil::Date::ZERO),
        _ => {
            let old = [name, "DTSTART"]
                .into_iter()
                .filter_map(|name| entry.when(name))
                .find(|old| !old.is_date());
            form.clone().or(old).unwrap_or_else(|| When::utc(start))
        }
    };
    let (start, mut end) = (clock.at(start, &like("DTSTART")), clock.at(end, &like("DTEND")));
    if start.is_date() && start == end {
        end = When::Date(
            start
                .civil()
                .date()
                .tomorrow()
                .map_err(|_| ItemError::Invalid(cal::EndTime))?,
        );
    }
    let was_date = entry.when("DTSTART").map(|old| old.is_date());
    set_when(entry, "DTSTART", &start);
    let is_implied = entry.get("DTEND").is_none() && was_date == Some(start.is_date());
    if !(is_implied && clock.span(entry).is_some_and(|(_, implied)| implied == end)) {
        entry.remove("DURATION");
        set_when(entry, "DTEND", &end);
    }
    Ok(())
}

fn change_location(entry: &mut Component, edit: &ItemEdit, context: &ItemContext) {
    if context.version < Version::V16_0 {
        return fields::change_text(cal::Location, entry, "LOCATION", edit);
    }
    let Some(location) = edit
        .sent
        .child(base::Location)
        .filter(|_| edit.is_changed(base::Location))
    else {
        return;
    };
    let part = |tag| location.text_of(tag).filter(|text| !text.is_empty());
    let address = [
        base::Street,
        base::City,
        base::State,
        base::PostalCode,
        base::Country,
    ];
    let name = part(base::DisplayName).unwrap_or_default();
    let more = address
        .into_iter()
        .filter_map(part)
        .filter(|it| !name.contains(it));
    let text = Vec::from_iter(part(base::DisplayName).into_iter().chain(more)).join(", ");
    let is_new = !is_same_text(&text, &entry.text("LOCATION").unwrap_or_default());
    if is_new {
        entry.set_text("LOCATION", &text);
    }
    let degrees = |tag| {
        location
            .number(tag)
            .filter(|degrees: &f64| degrees.abs() <= 180.0)
    };
    match degrees(base::Latitude).zip(degrees(base::Longitude)) {
        same if same == event::coordinates(entry) => {}
        Some((latitude, longitude)) => entry.set_value("GEO", format!("{latitude};{longitude}")),
        None if is_new => entry.remove("GEO"),
        None => {}
    }
}
