//! A client's changes of an event with its series.

use calendar::{CalendarError, Component, remove_stray_overrides};

use super::{
    edit::{ItemContext, ItemEdit, ItemError, has_content},
    event,
    event_change::{change_entry, new_zone},
    exceptions::{MAX_COPIED, change_exceptions},
    fields,
    pattern::{OF_EVENT, RecurrencePattern},
    times::EventClock,
};
use crate::{
    Tag, Version,
    tags::{base, calendar as cal},
};

#[rustfmt::skip]
const INHERITED: [Tag; 9] = [
    cal::Subject, cal::Location, base::Location, base::Body, cal::Categories, cal::Sensitivity, cal::BusyStatus,
    cal::Reminder, cal::Attendees,
];

/// Applies a client's change to an event and its series. Returns whether exceptions have changed that the client has not sent.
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
    // From version 16.0, the client drops all exceptions when the times, end or days of a series change. MS-ASCAL §2.2.2.22
    let is_reset =
        context.version >= Version::V16_0 && old.is_some() && (has_moved || has_other_end || has_other_days);
    if is_reset {
        entry.remove("EXDATE");
    }
    fields::stamp(&mut entry, &before, context);
    if let Some(main) = object.main_mut() {
        *main = entry;
    }
    if is_reset {
        object
            .components
            .retain(|entry| entry.get("RECURRENCE-ID").is_none());
    } else if has_moved || old != new {
        let zones = context.zones(object);
        remove_stray_overrides(object, &zones)?;
    }
    if has_new_zone {
        object.add_missing_zones();
    }
    let has_inherited = inherit(object, edit, &clock, context)?;
    change_exceptions(object, edit.sent, context)?;
    Ok(has_inherited && !edit.sent.has(cal::Exceptions))
}

/// Copies changes of the series into its exceptions. In ActiveSync an exception inherits every value that it does not override, but
/// in iCalendar it has its own copies of these values.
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
    for entry in exceptions.filter(|_| !changed.is_empty() && edit.shown.has(cal::Recurrence)) {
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
