//! A client's changes of single instances: `Exceptions` up to version 14.1, then `InstanceId`.

use std::collections::{BTreeMap, BTreeSet};

use calendar::{Budget, CalendarError, Component, MAX_OBJECT_SIZE, Property, When, Zones, instance};

use super::{
    edit::{ItemContext, ItemEdit, ItemError},
    event::{self, exception_entries, original_start},
    event_change::change_entry,
    fields,
    times::{EventClock, parse_time},
};
use crate::{
    Element,
    tags::{base, calendar as cal},
};

/// The most `Exception` elements in one change: twice as many as a client is sent.
const MAX_SENT_EXCEPTIONS: usize = 512;
/// The most bytes that one change may copy from a series into its exceptions.
pub(super) const MAX_COPIED: usize = 2 * MAX_OBJECT_SIZE;

/// Applies a client's `Exceptions`. Exceptions that it omits stay as they are (MS-ASCMD §2.2.3.24). Exceptions that match no instance
/// are left over from an earlier form of the series, and are ignored.
pub(super) fn change_exceptions(
    object: &mut Component,
    data: &Element,
    context: &ItemContext,
) -> Result<(), ItemError> {
    let exceptions = data.inside(cal::Exceptions);
    if exceptions.is_empty() {
        return Ok(());
    }
    if exceptions.len() > MAX_SENT_EXCEPTIONS {
        return Err(CalendarError::TooManyInstances.into());
    }
    let mut editor = InstanceEditor::new(object, data.text_of(cal::Timezone), context);
    for exception in exceptions {
        let id = exception
            .text_of(cal::ExceptionStartTime)
            .or(exception.text_of(base::InstanceId));
        match editor.apply(id.unwrap_or_default(), exception) {
            Ok(()) | Err(ItemError::NotFound) => {}
            Err(why) => return Err(why),
        }
    }
    editor.finish();
    Ok(())
}

/// A `Change` with an `InstanceId`.
pub fn change_instance(
    object: &mut Component,
    id: &str,
    data: &Element,
    context: &ItemContext,
) -> Result<(), ItemError> {
    let mut editor = InstanceEditor::new(object, None, context);
    editor.apply(id, data)?;
    editor.finish();
    Ok(())
}

/// A `Delete` with an `InstanceId`. An object of only this instance has no entry afterwards.
pub fn remove_instance(object: &mut Component, id: &str, context: &ItemContext) -> Result<(), ItemError> {
    change_instance(
        object,
        id,
        &cal::Exception.with([cal::Deleted.flag(true)]),
        context,
    )
}

/// The RECURRENCE-ID that an `InstanceId` names, in Unix seconds, with dates and times without a zone as if they were UTC.
pub fn instance_id(object: &Component, id: &str, context: &ItemContext) -> Result<i64, ItemError> {
    let id = recurrence_id(
        id,
        id_form(object).as_ref(),
        &EventClock::new(object, None, context),
    )?;
    Ok(Zones::of(object).instant(&id))
}

/// A sample time that shows how the object's RECURRENCE-IDs are written: as a date, in UTC, floating or in a time zone.
fn id_form(object: &Component) -> Option<When> {
    object
        .main()
        .and_then(|main| main.when("RECURRENCE-ID").or_else(|| main.when("DTSTART")))
}

fn recurrence_id(id: &str, form: Option<&When>, clock: &EventClock) -> Result<When, ItemError> {
    let seconds = parse_time(id).ok_or(ItemError::Invalid(base::InstanceId))?;
    Ok(clock.at(seconds, form.ok_or(ItemError::NotFound)?))
}

/// Reads the exceptions of an event once, because it may have thousands.
struct InstanceEditor<'a> {
    object: &'a mut Component,
    context: &'a ItemContext,
    clock: EventClock,
    form: Option<When>,
    /// A calendar with only the master event of the series, and its size in bytes.
    series: (Component, usize),
    /// The index of each changed instance among the object's components, by its original start.
    places: BTreeMap<i64, usize>,
    /// The original starts of the instances that are excluded or cancelled.
    removed: BTreeSet<i64>,
    /// The instances that the client removes in this change, by their original start.
    excluded: BTreeMap<i64, When>,
    copied: usize,
    budget: Budget,
}

impl<'a> InstanceEditor<'a> {
    fn new(object: &'a mut Component, blob: Option<&str>, context: &'a ItemContext) -> Self {
        let (clock, master) = (EventClock::new(object, blob, context), object.master());
        let ids = object
            .components
            .iter()
            .map(|entry| entry.when("RECURRENCE-ID"))
            .enumerate();
        let known = exception_entries(object, &clock).into_iter();
        let mut series = Component::calendar();
        series.components.extend(master.cloned());
        let octets = series.to_bytes().len();
        Self {
            places: ids
                .filter_map(|(place, id)| Some((original_start(id?, master, &clock), place)))
                .collect(),
            removed: known
                .filter(|(_, entry)| entry.is_none())
                .map(|(id, _)| id)
                .collect(),
            form: id_form(object),
            series: (series, octets),
            excluded: BTreeMap::new(),
            copied: 0,
            budget: Budget::default(),
            object,
            context,
            clock,
        }
    }

    /// Returns the instance with the RECURRENCE-ID `id` as a separate VEVENT: a copy of the stored override at the index `place`, or
    /// else a VEVENT generated from the series.
    fn entry(&mut self, id: &When, place: Option<usize>) -> Result<Component, ItemError> {
        let (series, octets) = &self.series;
        let stored = place.and_then(|place| self.object.components.get(place));
        self.copied += stored.map_or(*octets, |entry| entry.to_bytes().len());
        if self.copied > MAX_COPIED {
            return Err(CalendarError::TooLarge.into());
        }
        if let Some(entry) = stored {
            return Ok(entry.clone());
        }
        let zones = &self.clock.zones;
        let found = instance(series, zones, zones.instant(id), &mut self.budget)?;
        Ok(found
            .filter(|it| it.recurrence_id.is_some())
            .ok_or(ItemError::NotFound)?
            .to_component())
    }

    fn apply(&mut self, id: &str, data: &Element) -> Result<(), ItemError> {
        let id = recurrence_id(id, self.form.as_ref(), &self.clock)?;
        let (start, is_removal) = (self.clock.instant(&id), data.flag(cal::Deleted) == Some(true));
        if is_removal && self.removed.contains(&start) {
            return Ok(());
        }
        let place = self.places.get(&start).copied();
        let before = self.entry(&id, place)?;
        if is_removal {
            self.excluded.insert(start, id);
            return Ok(());
        }
        let shown = event::details(&before, &self.clock, self.context).unwrap_or_default();
        // An all-day instance that gets a time gets the zone of the series.
        let was_all_day = before.when("DTSTART").is_some_and(|start| start.is_date());
        let form =
            Some(id).filter(|id| was_all_day && !id.is_date() && data.flag(cal::AllDayEvent) == Some(false));
        let mut entry = before.clone();
        change_entry(
            &mut entry,
            &ItemEdit::new(shown, data, 0),
            form,
            &self.clock,
            self.context,
        )?;
        fields::stamp(&mut entry, &before, self.context);
        let entries = &mut self.object.components;
        match place.and_then(|place| entries.get_mut(place)) {
            Some(stored) => *stored = entry,
            None if entry == before => {}
            None => {
                self.places.insert(start, entries.len());
                entries.push(entry);
            }
        }
        Ok(())
    }

    /// Removes instances last, since that changes the indices of the other components.
    fn finish(self) {
        let master = self.series.0.master();
        let is_excluded = |id| {
            self.excluded
                .contains_key(&original_start(id, master, &self.clock))
        };
        self.object
            .components
            .retain(|entry| !entry.when("RECURRENCE-ID").is_some_and(is_excluded));
        if let Some((entry, before)) = self.object.master_mut().zip(master) {
            self.excluded
                .values()
                .for_each(|id| entry.push(Property::from_when("EXDATE", id)));
            fields::stamp(entry, before, self.context);
        }
    }
}
