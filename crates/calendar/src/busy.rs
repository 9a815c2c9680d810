//! Free-busy time (RFC 4791 §7.10).

use crate::{Budget, Component, Property, Result, TimeRange, When, Zones, instances};

/// The values of FBTYPE. Where periods overlap, the greater one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BusyType {
    /// FREE.
    Free,
    /// BUSY-TENTATIVE.
    Tentative,
    /// BUSY.
    Busy,
    /// BUSY-UNAVAILABLE.
    Unavailable,
}

impl BusyType {
    const ALL: [Self; 4] = [Self::Free, Self::Tentative, Self::Busy, Self::Unavailable];

    /// The value of FBTYPE.
    pub fn name(self) -> &'static str {
        match self {
            Self::Free => "FREE",
            Self::Tentative => "BUSY-TENTATIVE",
            Self::Busy => "BUSY",
            Self::Unavailable => "BUSY-UNAVAILABLE",
        }
    }

    /// The free-busy type of a calendar entry, from its TRANSP and STATUS. Tasks and journal entries always count as free.
    pub fn of(entry: &Component) -> Self {
        match entry.name() {
            "VEVENT" if entry.is("TRANSP", "TRANSPARENT") || entry.is("STATUS", "CANCELLED") => Self::Free,
            "VEVENT" if entry.is("STATUS", "TENTATIVE") => Self::Tentative,
            "VEVENT" | "VFREEBUSY" => Self::Busy,
            _ => Self::Free,
        }
    }

    /// Like [`Self::of`], but for one person: an entry that they have declined is free, and one that they have not accepted is
    /// tentative.
    fn for_owner(entry: &Component, is_owner: &dyn Fn(&str) -> bool) -> Self {
        let is_own = |property: &&Property| property.address().is_some_and(|address| is_owner(&address));
        let answer = entry.all("ATTENDEE").find(is_own).map(|attendee| {
            let says = |answer| attendee.has_param("PARTSTAT", answer);
            if says("DECLINED") || says("DELEGATED") {
                Self::Free
            } else if says("ACCEPTED") || entry.get("ORGANIZER").is_none_or(|organizer| is_own(&organizer)) {
                Self::Busy
            } else {
                Self::Tentative
            }
        });
        Self::of(entry).min(answer.unwrap_or(Self::Busy))
    }
}

/// A time in which somebody is not free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BusyPeriod {
    /// The start of the period, in Unix seconds.
    pub start: i64,
    /// The end of the period (exclusive), in Unix seconds.
    pub end: i64,
    /// The free-busy type of the period (FBTYPE).
    pub kind: BusyType,
}

/// The periods of a FREEBUSY property.
pub(crate) fn listed_periods(property: &Property, zones: &Zones) -> impl Iterator<Item = BusyPeriod> {
    let kind = BusyType::ALL
        .into_iter()
        .find(|kind| property.has_param("FBTYPE", kind.name()));
    property.periods().flatten().filter_map(move |(start, end)| {
        let end = zones.period_end(&start, &end?);
        Some(BusyPeriod {
            start: zones.instant(&start),
            end,
            kind: kind.unwrap_or(BusyType::Busy),
        })
    })
}

/// The busy time of one object, cut to a range. `is_owner` knows the addresses of the calendar's owner.
pub fn busy_periods(
    calendar: &Component,
    zones: &Zones,
    range: TimeRange,
    is_owner: &dyn Fn(&str) -> bool,
    budget: &mut Budget,
) -> Result<Vec<BusyPeriod>> {
    let lists = calendar
        .children("VFREEBUSY")
        .flat_map(|entry| entry.all("FREEBUSY"));
    let mut periods: Vec<_> = lists.flat_map(|list| listed_periods(list, zones)).collect();
    if calendar.children("VEVENT").next().is_some() {
        let mut kinds = std::collections::BTreeMap::new();
        for instance in instances(calendar, zones, range, budget)? {
            let kind = kinds.entry(std::ptr::from_ref(instance.component));
            let kind = *kind.or_insert_with(|| BusyType::for_owner(instance.component, is_owner));
            periods.push(BusyPeriod {
                start: instance.start,
                end: instance.end,
                kind,
            });
        }
    }
    periods.retain_mut(|period| {
        (period.start, period.end) = (period.start.max(range.start), period.end.min(range.end));
        period.start < period.end && period.kind != BusyType::Free
    });
    Ok(periods)
}

/// Merges busy periods into sorted periods that do not overlap, so that single events cannot be told apart.
pub fn merge_periods(mut periods: Vec<BusyPeriod>) -> Vec<BusyPeriod> {
    periods.retain(|period| period.start < period.end && period.kind != BusyType::Free);
    let edges = periods
        .iter()
        .flat_map(|period| [(period.start, period.kind, 1), (period.end, period.kind, -1)]);
    let mut edges: Vec<_> = edges.collect();
    edges.sort_unstable();
    let (mut merged, mut open, mut start) =
        (Vec::<BusyPeriod>::new(), BusyType::ALL.map(|kind| (kind, 0)), 0);
    for (end, changed, change) in edges {
        if let Some(&(kind, _)) = open.iter().rfind(|(_, count)| *count > 0 && start < end) {
            match merged.last_mut() {
                Some(last) if (last.end, last.kind) == (start, kind) => last.end = end,
                _ => merged.push(BusyPeriod { start, end, kind }),
            }
        }
        open.iter_mut()
            .filter(|(kind, _)| *kind == changed)
            .for_each(|(_, count)| *count += change);
        start = end;
    }
    merged
}

impl BusyPeriod {
    pub(crate) fn to_value(self) -> String {
        format!("{}/{}", When::utc(self.start), When::utc(self.end))
    }
}

/// The VFREEBUSY that answers a request for a range.
pub fn vfreebusy(periods: &[BusyPeriod], range: TimeRange, now: i64) -> Component {
    let mut component = Component::new("VFREEBUSY");
    for (name, instant) in [("DTSTAMP", now), ("DTSTART", range.start), ("DTEND", range.end)] {
        component.push(Property::from_when(name, &When::utc(instant)));
    }
    for period in periods {
        component.push(Property::new("FREEBUSY", period.to_value()).with_param("FBTYPE", period.kind.name()));
    }
    component
}
