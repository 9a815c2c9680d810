//! Compares series by their instances. Clients write one rule in many ways.

use std::collections::BTreeSet;

use crate::{Budget, Component, TimeRange, Zones, check_calendar, instances, series::Series, time::DAY};

const YEAR: i64 = 366 * DAY;
/// Instances are compared for this many seconds after the first. Beyond that, only the year in which the series ends counts.
const HORIZON: i64 = 10 * YEAR;

/// The properties that add instances to the first. EXDATE is compared for each instance.
const RULES: [&str; 3] = ["RRULE", "RDATE", "EXRULE"];

/// The instances that a master generates.
pub(super) struct Occurrences {
    starts: BTreeSet<i64>,
    /// The end of the series, if that is beyond the horizon.
    late_end: Option<i64>,
}

impl Occurrences {
    /// Expands the instances of a master. `None` if they take too long to compute.
    pub(super) fn of(master: &Component, zones: &Zones) -> Option<Self> {
        let mut bare = Component::new(master.name());
        for name in ["UID", "DTSTART", "DUE"].into_iter().chain(RULES) {
            bare.properties.extend(master.all(name).cloned());
        }
        let mut series = Component::calendar();
        series.components.push(bare);

        let outline = check_calendar(&series).ok()?;
        let range = TimeRange {
            start: outline.start,
            end: outline.start.saturating_add(HORIZON),
        };
        let found = instances(&series, zones, range, &mut Budget::default()).ok()?;
        Some(Self {
            starts: found.iter().map(|instance| instance.start).collect(),
            late_end: (outline.end > range.end).then_some(outline.end),
        })
    }

    pub(super) fn is_within(&self, other: &Self) -> bool {
        self.starts.is_subset(&other.starts)
            && self.late_end <= other.late_end.map(|end| end.saturating_add(YEAR))
    }
}

/// Whether `master` certainly has no instances beyond those of `other`, which has the same start. Only the text of the recurrence rules
/// is compared; they are not expanded.
pub(super) fn is_plainly_within(master: &Component, other: &Component) -> bool {
    let [zone, other_zone] = [master, other].map(|entry| entry.get("DTSTART")?.param("TZID"));
    let is_single = RULES.iter().all(|name| master.get(name).is_none());
    is_single || (zone == other_zone && RULES.iter().all(|name| master.all(name).eq(other.all(name))))
}

/// Whether all instances of an event have ended before a time. A task is never over, however overdue.
pub(super) fn ends_before(calendar: &Component, time: i64) -> bool {
    let zones = Zones::of(calendar);
    let mut budget = Budget::default();
    let Ok(series) = Series::new(calendar, &zones, &mut budget) else {
        return false;
    };

    let rest = TimeRange {
        start: time,
        ..TimeRange::ALL
    };
    series.entries().next().is_some()
        && series.entries().all(|entry| {
            entry.component.name() == "VEVENT"
                && series.any(entry, rest, &mut budget, &mut |_, _| Ok(true)) == Ok(false)
        })
}
