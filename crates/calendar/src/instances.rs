//! Finding, changing and removing single instances of a calendar object.

use std::collections::BTreeSet;

use crate::series::{InstanceTemplate, Series, align, start_of};
use crate::{Budget, Component, Instance, Property, Result, TimeRange, When, Zones};

/// The instances that overlap a range (RFC 4791 §9.9), also cancelled ones, in the order of their starts.
pub fn instances<'a>(
    calendar: &'a Component,
    zones: &Zones,
    range: TimeRange,
    budget: &mut Budget,
) -> Result<Vec<Instance<'a>>> {
    let (series, mut found) = (Series::new(calendar, zones, budget)?, Vec::new());
    for entry in series.entries() {
        series.any(entry, range, budget, &mut |instance, _| {
            found.push(instance);
            Ok(false)
        })?;
    }
    found.sort_by_key(|instance| instance.start);
    Ok(found)
}

/// The instance whose original start is the instant `recurrence_id`.
pub fn instance<'a>(
    calendar: &'a Component,
    zones: &Zones,
    recurrence_id: i64,
    budget: &mut Budget,
) -> Result<Option<Instance<'a>>> {
    let series = Series::new(calendar, zones, budget)?;
    find_in(&series, zones, recurrence_id, budget)
}

/// Finds many instances of one object. Unlike [`instance`], it reads the overrides and exceptions only once.
pub struct InstanceFinder<'a> {
    series: Series<'a, 'a>,
    template: InstanceTemplate<'a>,
    zones: &'a Zones,
}

impl<'a> InstanceFinder<'a> {
    /// Fails if a rule or date of the object is malformed, or the budget is spent.
    pub fn new(calendar: &'a Component, zones: &'a Zones, budget: &mut Budget) -> Result<Self> {
        Ok(Self {
            series: Series::new(calendar, zones, budget)?,
            template: InstanceTemplate::of(calendar),
            zones,
        })
    }

    /// The instance with this original start. If the master generates it, its component is a copy without the recurrence.
    pub fn find(&self, recurrence_id: i64, budget: &mut Budget) -> Result<Option<Instance<'_>>> {
        let found = find_in(&self.series, self.zones, recurrence_id, budget)?;
        Ok(found.map(|instance| self.template.apply(instance)))
    }
}

fn find_in<'a>(
    series: &Series<'a, '_>,
    zones: &Zones,
    recurrence_id: i64,
    budget: &mut Budget,
) -> Result<Option<Instance<'a>>> {
    if let Some(entry) = series.overrides.get(&recurrence_id) {
        return Ok(Some(series.own_instance(entry)));
    }
    let mut found = None;
    if let Some(entry) = series.entries().find(|entry| entry.ids.contains(recurrence_id)) {
        let ids = TimeRange {
            start: recurrence_id,
            end: recurrence_id.saturating_add(1),
        };
        series.any_generated(entry, ids, budget, &mut |instance, _| {
            found = Some(instance).filter(|instance| {
                zones.instant(instance.recurrence_id.as_ref().unwrap_or(&instance.start_when))
                    == recurrence_id
            });
            Ok(found.is_some())
        })?;
    }
    Ok(found)
}

/// The override of an instance, which is added if there is none. `None` if there is no such instance.
pub fn override_instance<'a>(
    calendar: &'a mut Component,
    zones: &Zones,
    recurrence_id: i64,
) -> Result<Option<&'a mut Component>> {
    let Some(found) = instance(calendar, zones, recurrence_id, &mut Budget::default())? else {
        return Ok(None);
    };
    let own_id = found.component.when("RECURRENCE-ID");
    let own_id = own_id.map(|id| recurrence_instant(id, calendar.master(), zones));
    let is_own = found.recurrence_id.is_none() || own_id == Some(recurrence_id);
    let index = calendar
        .components
        .iter()
        .position(|entry| is_own && std::ptr::eq(entry, found.component));
    if let Some(index) = index {
        return Ok(calendar.components.get_mut(index));
    }
    let component = found.to_component();
    calendar.components.push(component);
    Ok(calendar.components.last_mut())
}

/// Removes an instance: adds an EXDATE, and removes its override.
pub fn exclude_instance(calendar: &mut Component, zones: &Zones, recurrence_id: i64) {
    let start = calendar.master().and_then(start_of);
    calendar.components.retain(|entry| {
        let id = entry.when("RECURRENCE-ID");
        id.is_none_or(|id| zones.instant(&align(id, start.as_ref(), zones)) != recurrence_id)
    });
    if let (Some(start), Some(master)) = (start, calendar.master_mut()) {
        let exception = Property::from_when("EXDATE", &zones.at(recurrence_id, &start));
        if !master.properties.contains(&exception) {
            master.push(exception);
        }
    }
}

/// Removes the EXDATEs of these instances. This server shows an override in spite of an EXDATE, but many clients do not.
pub(crate) fn include_instances(calendar: &mut Component, recurrence_ids: &BTreeSet<i64>) {
    let zones = Zones::of(calendar);
    let Some(master) = calendar.master_mut() else {
        return;
    };
    let start = start_of(master);
    let is_included =
        |id: &When| recurrence_ids.contains(&zones.instant(&align(id.clone(), start.as_ref(), &zones)));

    master.properties.retain_mut(|property| {
        if property.name() != "EXDATE" || !property.whens().iter().any(is_included) {
            return true;
        }
        let others = property.whens().into_iter().filter(|id| !is_included(id));
        let others = Vec::from_iter(others.map(|id| id.to_string()));
        property.set_value(others.join(","));
        !others.is_empty()
    });
}

/// Removes the overrides of instances that the series no longer has.
pub fn remove_stray_overrides(calendar: &mut Component, zones: &Zones) -> Result<()> {
    let Some(master) = calendar.master().cloned() else {
        return Ok(());
    };
    let id = |entry: &Component| {
        Some(recurrence_instant(
            entry.when("RECURRENCE-ID")?,
            Some(&master),
            zones,
        ))
    };
    let ids = BTreeSet::from_iter(calendar.entries().filter_map(id));
    let Some((&start, last)) = ids.first().zip(ids.last()) else {
        return Ok(());
    };
    let (mut series, end) = (Component::calendar(), last.saturating_add(1));
    series.components.push(master.clone());
    let found = instances(&series, zones, TimeRange { start, end }, &mut Budget::default())?;
    let kept = BTreeSet::from_iter(
        found
            .iter()
            .filter(|it| it.recurrence_id.is_some())
            .map(|it| it.start),
    );
    calendar
        .components
        .retain(|entry| id(entry).is_none_or(|id| kept.contains(&id)));
    Ok(())
}

/// Converts a RECURRENCE-ID or EXDATE to the Unix time that identifies the instance in the series of `master`. That can differ from the
/// time as written: Exchange names an instance of an all-day series by its midnight in some zone.
pub fn recurrence_instant(id: When, master: Option<&Component>, zones: &Zones) -> i64 {
    zones.instant(&align(id, master.and_then(start_of).as_ref(), zones))
}
