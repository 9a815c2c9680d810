//! Instances that are named by the midnight of their day, instead of by their start.
//!
//! Read strictly, such a RECURRENCE-ID adds a second instance on that day, and such an EXDATE excludes nothing. Clients read it
//! strictly, so the stored object gets the regular form.

use jiff::civil::Time;

use crate::{
    Budget, Component, Property, TimeRange, When, Zones,
    series::{Series, align, start_of},
    time::DAY,
};

/// Writes the start of the instance into each RECURRENCE-ID and EXDATE that names it by midnight. Returns whether any was changed.
///
/// A message about single instances has no master, so their series is taken from `stored`.
pub fn mend_instance_ids(calendar: &mut Component, stored: Option<&Component>) -> bool {
    let names_instance = |property: &Property| matches!(property.name(), "RECURRENCE-ID" | "EXDATE");
    let has_ids = |entry: &Component| entry.properties.iter().any(names_instance);
    if !calendar.entries().any(has_ids) {
        return false;
    }
    let Some(series) = GeneratedSeries::of(calendar).or_else(|| GeneratedSeries::of(stored?)) else {
        return false;
    };
    let mut budget = Budget::default();
    let Some(finder) = series.finder(&mut budget) else {
        return false;
    };

    let zones = Zones::of(calendar);
    let mut is_changed = false;
    for entry in calendar.entries_mut() {
        let mut added = Vec::new();
        for property in entry.properties.iter_mut().filter(|it| names_instance(it)) {
            let written = property.whens();
            let regular = |id: &When| finder.named_by_midnight(id, &zones, &mut budget);
            let mended = Vec::from_iter(written.iter().map(regular));
            if mended.iter().all(Option::is_none) {
                continue;
            }

            // The values of a list may now be in different zones, so each gets a line of its own.
            let mut ids = mended
                .into_iter()
                .zip(written)
                .map(|(new, old)| new.unwrap_or(old));
            if let Some(first) = ids.next() {
                let mut replacement = Property::from_when(property.name(), &first);
                if let Some(range) = property.param("RANGE") {
                    replacement.set_param("RANGE", range);
                }
                *property = replacement;
            }
            added.extend(ids.map(|id| Property::from_when(property.name(), &id)));
            is_changed = true;
        }
        entry.properties.extend(added);
    }
    is_changed
}

/// A master without its exceptions, together with the time zones of its object.
pub(crate) struct GeneratedSeries {
    calendar: Component,
    zones: Zones,
    start: When,
}

impl GeneratedSeries {
    /// Extracts the series of an object. `None` if the object has no master that recurs.
    pub(crate) fn of(object: &Component) -> Option<Self> {
        let master = object.master()?;
        master.get("RRULE").or_else(|| master.get("RDATE"))?;

        let mut bare = Component::new(master.name());
        for name in ["DTSTART", "DUE", "RRULE", "RDATE"] {
            bare.properties.extend(master.all(name).cloned());
        }
        let mut calendar = Component::calendar();
        calendar.components.push(bare);
        Some(Self {
            calendar,
            zones: Zones::of(object),
            start: start_of(master)?,
        })
    }

    /// Makes a finder for the starts of the series' instances. `None` if a rule or date of the master is malformed, or the budget is
    /// spent.
    pub(crate) fn finder(&self, budget: &mut Budget) -> Option<StartFinder<'_>> {
        Some(StartFinder {
            series: Series::new(&self.calendar, &self.zones, budget).ok()?,
            zones: &self.zones,
            start: &self.start,
        })
    }
}

/// Finds the original starts of a [`GeneratedSeries`].
pub(crate) struct StartFinder<'a> {
    series: Series<'a, 'a>,
    zones: &'a Zones,
    /// The start of the master.
    start: &'a When,
}

impl StartFinder<'_> {
    /// Whether `id`, which is in one of `id_zones`, names an instance by its start or by its midnight.
    pub(crate) fn has_instance(&self, id: &When, id_zones: &Zones, budget: &mut Budget) -> bool {
        self.has_start(id, id_zones, budget) || self.named_by_midnight(id, id_zones, budget).is_some()
    }

    fn has_start(&self, id: &When, id_zones: &Zones, budget: &mut Budget) -> bool {
        let start = self.zones.instant(&self.in_form_of_master(id, id_zones));
        let second = TimeRange {
            start,
            end: start + 1,
        };
        !self.starts_in(second, budget).is_empty()
    }

    /// If the RECURRENCE-ID or EXDATE `id` is a midnight that stands for a whole day, returns the start of the only instance on that
    /// day. `None` if `id` needs no repair, or is ambiguous.
    fn named_by_midnight(&self, id: &When, id_zones: &Zones, budget: &mut Budget) -> Option<When> {
        if id.is_date() || self.start.is_date() {
            return None;
        }
        let is_midnight = |when: &When| when.civil().time() == Time::midnight();
        let converted = self.in_form_of_master(id, id_zones);
        let midnight = [id, &converted].into_iter().find(|when| is_midnight(when))?;

        // Midnight does not stand for a whole day if it is the series' usual start time: 19:00 in New York, for example, is midnight in
        // UTC.
        let first_start = id_zones.at(self.zones.instant(self.start), midnight);
        let is_usual_time = !matches!(midnight, When::Floating(_)) && is_midnight(&first_start);
        if is_usual_time || self.has_start(id, id_zones, budget) {
            return None;
        }

        let instant = |local| self.zones.instant(&self.start.with_local(local));
        let day = TimeRange {
            start: instant(midnight.local()),
            end: instant(midnight.local() + DAY),
        };
        match self.starts_in(day, budget).as_slice() {
            [only] => Some(only.clone()),
            _ => None,
        }
    }

    fn in_form_of_master(&self, id: &When, id_zones: &Zones) -> When {
        let has_fixed_zone = |when: &When| matches!(when, When::Utc(_) | When::Zoned(..));
        if has_fixed_zone(id) && has_fixed_zone(self.start) && id.tzid() != self.start.tzid() {
            // The message may define a zone that the stored series does not know.
            return self.zones.at(id_zones.instant(id), self.start);
        }
        align(id.clone(), Some(self.start), self.zones)
    }

    /// The first two starts in a range. None are found once the budget is spent.
    fn starts_in(&self, range: TimeRange, budget: &mut Budget) -> Vec<When> {
        let Some(master) = &self.series.master else {
            return Vec::new();
        };
        let mut starts = Vec::new();
        let searched = self
            .series
            .any_generated(master, range, budget, &mut |instance, _| {
                if range.contains(instance.start) {
                    starts.push(instance.start_when);
                }
                Ok(starts.len() == 2)
            });
        if searched.is_err() {
            starts.clear();
        }
        starts
    }
}
