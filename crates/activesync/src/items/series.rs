//! A client's changes of an event with its series, and of single instances.

use calendar::{
    Budget, CalendarError, Component, MAX_OBJECT_SIZE, Property, When, instance, recurrence_instant,
};

use super::{
    edit::{ItemContext, ItemEdit, ItemError, has_content},
    event::{self, exception_entries, original_start},
    event_change::{change_entry, new_zone},
    fields,
    pattern::{OF_EVENT, RecurrencePattern},
    times::{EventClock, parse_time},
};
use crate::{
    Element, Tag, Version,
    tags::{base, calendar as cal},
};

/// `Exception` elements in one change: twice as many as a client is sent.
const MAX_SENT_EXCEPTIONS: usize = 512;
/// Octets that one change may copy into exceptions.
const MAX_COPIED: usize = 4 * MAX_OBJECT_SIZE;
#[rustfmt::skip]
const INHERITED: [Tag; 9] = [
    cal::Subject, cal::Location, base::Location, base::Body, cal::Categories, cal::Sensitivity, cal::BusyStatus,
    cal::Reminder, cal::Attendees,
];

/// Returns whether exceptions have changed that the client has not sent.
pub(super) fn change(
    object: &mut Component,
    edit: &ItemEdit,
    context: &ItemContext,
) -> Result<bool, ItemError> {
    let before = object.main().ok_or(ItemError::NotFound)?.clone();
    let stored = EventClock::new(object, None, context);
    let old_span = stored.span(&before);
    let old = old_span
        .as_ref()
        .and_then(|(start, _)| RecurrencePattern::of(&before, start, &stored.zone(start)));

    let mut entry = before.clone();
    let form = new_zone(object, &before, edit, context)?;
    let has_new_zone = form.is_some();
    let clock = EventClock::new(object, edit.sent.text_of(cal::Timezone), context);
    change_entry(&mut entry, edit, form, &clock, context)?;
    let (start, end) = clock.span(&entry).ok_or(ItemError::Invalid(cal::StartTime))?;
    let new = RecurrencePattern::change(&mut entry, edit, &OF_EVENT, (&start, &clock.zone(&start)), old)?;

    let has_moved = old_span
        .as_ref()
        .is_some_and(|(was, _)| clock.instant(was) != clock.instant(&start));
    let has_other_end = old_span.is_some_and(|(_, was)| clock.instant(&was) != clock.instant(&end));
    let has_other_days = old.map(RecurrencePattern::endless) != new.map(RecurrencePattern::endless);
    // From 16.0 the client has dropped all exceptions then. MS-ASCAL §2.2.2.22
    let is_reset =
        context.version >= Version::V16_0 && old.is_some() && (has_moved || has_other_end || has_other_days);
    if is_reset {
        entry.remove("EXDATE");
    }
    fields::stamp(&mut entry, &before, context);
    if let Some(main) = object.main_mut() {
        *main = entry;
    }
    let mut budget = Budget::default();
    if is_reset || has_moved || old != new {
        drop_lost_instances(object, is_reset, context, &mut budget)?;
    }
    if has_new_zone {
        object.add_missing_zones();
    }
    let has_inherited = inherit(object, edit, &clock, context)?;
    change_exceptions(object, edit.sent, context, &mut budget)?;
    Ok(has_inherited && !edit.sent.has(cal::Exceptions))
}

/// An exception follows the series in what it has not changed. In iCalendar it has copies of these values.
fn inherit(
    object: &mut Component,
    edit: &ItemEdit,
    clock: &EventClock,
    context: &ItemContext,
) -> Result<bool, ItemError> {
    let changed = Vec::from_iter(INHERITED.into_iter().filter(|tag| edit.is_changed(*tag)));
    let (mut has_changed, mut octets) = (false, 0);
    let exceptions = object
        .entries_mut()
        .filter(|entry| entry.get("RECURRENCE-ID").is_some());
    for entry in exceptions.filter(|_| edit.shown.has(cal::Recurrence)) {
        let Some(own) = event::details(entry, clock, context) else {
            continue;
        };
        let is_copy =
            |tag: &&Tag| own.iter().find(|it| it.tag == **tag && has_content(it)) == edit.shown.child(**tag);
        let values = changed
            .iter()
            .filter(is_copy)
            .map(|tag| edit.value(*tag).cloned().unwrap_or(tag.empty()));
        let data = cal::Exception.with(values);
        octets += data.size();
        if octets > MAX_COPIED {
            return Err(CalendarError::TooLarge.into());
        }
        let before = entry.clone();
        change_entry(entry, &ItemEdit::new(own, &data, 0), None, clock, context)?;
        fields::stamp(entry, &before, context);
        has_changed |= *entry != before;
    }
    Ok(has_changed)
}

/// Removes the changed instances that the series no longer has, or all.
fn drop_lost_instances(
    object: &mut Component,
    all: bool,
    context: &ItemContext,
    budget: &mut Budget,
) -> Result<(), ItemError> {
    if object.master().is_none() {
        return Ok(());
    }
    let clock = EventClock::new(object, None, context);
    let parts = std::mem::take(&mut object.components).into_iter();
    let (changed, series): (Vec<_>, _) = parts.partition(|part| part.get("RECURRENCE-ID").is_some());
    object.components = series;
    let mut kept = Vec::new();
    for entry in changed.into_iter().filter(|_| !all) {
        if let Some(id) = entry.when("RECURRENCE-ID")
            && let id = recurrence_instant(id, object.master(), &clock.zones)
            && let Some(found) = instance(object, &clock.zones, id, budget)?
            && found.recurrence_id.is_some()
        {
            kept.push(entry);
        }
    }
    object.components.extend(kept);
    Ok(())
}

/// Applies `Exceptions`. Those that are missing stay as they are (MS-ASCMD §2.2.3.24), and those of no instance are left over
/// from an earlier form of the series.
fn change_exceptions(
    object: &mut Component,
    data: &Element,
    context: &ItemContext,
    budget: &mut Budget,
) -> Result<(), ItemError> {
    let exceptions = data.inside(cal::Exceptions);
    if exceptions.len() > MAX_SENT_EXCEPTIONS {
        return Err(CalendarError::TooManyInstances.into());
    }
    let clock = EventClock::new(object, data.text_of(cal::Timezone), context);
    let known = exception_entries(object, &clock).into_iter();
    let removed: Vec<i64> = known
        .filter(|(_, entry)| entry.is_none())
        .map(|(id, _)| id)
        .collect();
    for exception in exceptions {
        let id = exception
            .text_of(cal::ExceptionStartTime)
            .or(exception.text_of(base::InstanceId));
        let id = recurrence_id(object, id.unwrap_or_default(), &clock)?;
        let result = match exception.flag(cal::Deleted) {
            Some(true) if removed.binary_search(&clock.instant(&id)).is_ok() => Ok(()),
            Some(true) => exclude(object, &id, &clock, context, budget),
            _ => override_instance(object, &id, exception, &clock, context, budget),
        };
        result.or_else(|why| {
            if why == ItemError::NotFound {
                Ok(())
            } else {
                Err(why)
            }
        })?;
    }
    Ok(())
}

/// A `Change` with an `InstanceId`.
pub fn change_instance(
    object: &mut Component,
    id: &str,
    data: &Element,
    context: &ItemContext,
) -> Result<(), ItemError> {
    if data.flag(cal::Deleted) == Some(true) {
        return remove_instance(object, id, context);
    }
    let clock = EventClock::new(object, None, context);
    override_instance(
        object,
        &recurrence_id(object, id, &clock)?,
        data,
        &clock,
        context,
        &mut Budget::default(),
    )
}

/// A `Delete` with an `InstanceId`. An object of only this instance has no entry afterwards.
pub fn remove_instance(object: &mut Component, id: &str, context: &ItemContext) -> Result<(), ItemError> {
    let clock = EventClock::new(object, None, context);
    let id = recurrence_id(object, id, &clock)?;
    if exception_entries(object, &clock).get(&clock.instant(&id)) == Some(&None) {
        return Ok(());
    }
    exclude(object, &id, &clock, context, &mut Budget::default())
}

/// The RECURRENCE-ID that an `InstanceId` names, in Unix seconds, with dates and times without a zone as if they were UTC.
pub fn instance_id(object: &Component, id: &str, context: &ItemContext) -> Result<i64, ItemError> {
    let id = recurrence_id(object, id, &EventClock::new(object, None, context))?;
    Ok(calendar::Zones::of(object).instant(&id))
}

fn recurrence_id(object: &Component, id: &str, clock: &EventClock) -> Result<When, ItemError> {
    let main = object.main().ok_or(ItemError::NotFound)?;
    let like = main
        .when("RECURRENCE-ID")
        .or_else(|| main.when("DTSTART"))
        .ok_or(ItemError::NotFound)?;
    Ok(clock.at(parse_time(id).ok_or(ItemError::Invalid(base::InstanceId))?, &like))
}

/// The place of the entry that overrides an instance.
fn place_of(object: &Component, id: &When, clock: &EventClock) -> Option<usize> {
    let (wanted, master) = (clock.instant(id), object.master());
    let is_it = |own: When| original_start(own, master, clock) == wanted;
    object
        .components
        .iter()
        .rposition(|entry| entry.when("RECURRENCE-ID").is_some_and(is_it))
}

/// An instance that the series has, as an entry of its own.
fn regular(
    object: &Component,
    id: &When,
    clock: &EventClock,
    budget: &mut Budget,
) -> Result<Component, ItemError> {
    let found = instance(object, &clock.zones, clock.zones.instant(id), budget)?;
    Ok(found
        .filter(|it| it.recurrence_id.is_some())
        .ok_or(ItemError::NotFound)?
        .to_component())
}

fn exclude(
    object: &mut Component,
    id: &When,
    clock: &EventClock,
    context: &ItemContext,
    budget: &mut Budget,
) -> Result<(), ItemError> {
    match place_of(object, id, clock) {
        Some(place) => object.components.remove(place),
        None => regular(object, id, clock, budget)?,
    };
    if let Some(master) = object.master_mut() {
        let before = master.clone();
        master.push(Property::from_when("EXDATE", id));
        fields::stamp(master, &before, context);
    }
    Ok(())
}

fn override_instance(
    object: &mut Component,
    id: &When,
    data: &Element,
    clock: &EventClock,
    context: &ItemContext,
    budget: &mut Budget,
) -> Result<(), ItemError> {
    let place = place_of(object, id, clock);
    let before = match place.and_then(|place| object.components.get(place)) {
        Some(entry) => entry.clone(),
        None => regular(object, id, clock, budget)?,
    };
    let edit = ItemEdit::new(
        event::details(&before, clock, context).unwrap_or_default(),
        data,
        0,
    );
    let mut entry = before.clone();
    // An all-day instance that gets a time gets the zone of the series.
    let was_all_day = before.when("DTSTART").is_some_and(|start| start.is_date());
    change_entry(
        &mut entry,
        &edit,
        Some(id.clone()).filter(|id| was_all_day && !id.is_date()),
        clock,
        context,
    )?;
    fields::stamp(&mut entry, &before, context);
    match place.and_then(|place| object.components.get_mut(place)) {
        Some(stored) => *stored = entry,
        None if entry != before => {
            // Each is a copy of the series, which may be large.
            let size = entry.to_bytes().len().saturating_mul(object.entries().count());
            if size > MAX_COPIED {
                return Err(CalendarError::TooLarge.into());
            }
            object.components.push(entry);
        }
        None => {}
    }
    Ok(())
}
