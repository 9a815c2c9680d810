//! Parts and other forms of a stored object (RFC 4791 §9.6, RFC 6352 §10.4), and what others may see of it.

use std::collections::{BTreeMap, BTreeSet};

use crate::busy::listed_periods;
use crate::series::{InstanceTemplate, RECURRENCE_PROPERTIES, Series};
use crate::{Budget, Component, Property, Result, TimeRange, When, Zones, instances};

/// The properties of a private entry that others may see, besides its recurrence.
const PUBLIC_PROPERTIES: [&str; 13] = [
    "UID",
    "DTSTAMP",
    "CREATED",
    "SEQUENCE",
    "RECURRENCE-ID",
    "DTSTART",
    "DTEND",
    "DUE",
    "DURATION",
    "COMPLETED",
    "CLASS",
    "STATUS",
    "TRANSP",
];

/// The element `comp` of `calendar-data`; with the name VCARD, the content of `address-data`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartialRetrieval {
    /// The name of the component, in upper case.
    pub name: String,
    /// The names of the wanted properties, each with `novalue`; `None` for all.
    pub props: Option<Vec<(String, bool)>>,
    /// The wanted subcomponents; `None` for all.
    pub comps: Option<Vec<PartialRetrieval>>,
}

impl PartialRetrieval {
    /// Removes the properties and subcomponents that the client has not asked for.
    pub fn apply(&self, component: &mut Component) {
        if let Some(wanted) = &self.props {
            let wanted: BTreeMap<_, _> = wanted.iter().map(|(name, no)| (&**name, *no)).collect();
            component.properties.retain_mut(|property| {
                let grouped = property
                    .group()
                    .map(|group| format!("{group}.{}", property.name()).to_uppercase());
                let no_value = wanted
                    .get(property.name())
                    .or_else(|| wanted.get(grouped?.as_str()));
                if no_value == Some(&true) {
                    property.set_value("");
                }
                no_value.is_some()
            });
        }
        if let Some(wanted) = &self.comps {
            component.components.retain_mut(|child| {
                let selection = wanted.iter().find(|selection| selection.name == child.name());
                selection.map(|selection| selection.apply(child)).is_some()
            });
        }
    }
}

/// One component for each instance in a range, with times in UTC and without VTIMEZONE (§9.6.5).
pub fn expand(
    calendar: &Component,
    zones: &Zones,
    range: TimeRange,
    budget: &mut Budget,
) -> Result<Component> {
    let mut expanded = Component::new(calendar.name());
    expanded.properties = calendar.properties.clone();
    let template = InstanceTemplate::of(calendar);
    for instance in instances(calendar, zones, range, budget)? {
        let instance = template.apply(instance);
        budget.spend(instance.component.cost())?;
        expanded.components.push(instance.to_component());
    }
    let has_no_time = |entry: &&Component| {
        ["DTSTART", "DUE", "RECURRENCE-ID"]
            .iter()
            .all(|n| entry.get(n).is_none())
    };
    expanded
        .components
        .extend(calendar.entries().filter(has_no_time).cloned());
    for property in expanded
        .components
        .iter_mut()
        .flat_map(|entry| &mut entry.properties)
    {
        // A time in an unknown zone becomes floating, and is not passed off as UTC.
        if let Some(when @ When::Zoned(..)) = property.param("TZID").and_then(|_| property.when())
            && zones.fixed_zone(&when).is_some()
        {
            property.set_value(When::utc(zones.instant(&when)).to_string());
        }
        property.remove_param("TZID");
    }
    Ok(expanded)
}

/// Removes the overrides that touch a range neither at their new nor at their original time (§9.6.6).
pub fn limit_recurrence_set(calendar: &mut Component, zones: &Zones, range: TimeRange) {
    // Only an object that could not have been stored has no series. More overrides than needed do no harm.
    let Ok(series) = Series::new(calendar, zones, &mut Budget::default()) else {
        return;
    };
    let length = series
        .master
        .as_ref()
        .map_or(0, |master| master.length.total_seconds());
    let unneeded = series.overrides.iter().filter(|(id, entry)| {
        let own = series.own_instance(entry);
        entry.ids.start == entry.ids.end
            && !range.overlaps(own.start, own.end)
            && !range.overlaps(**id, **id + length)
    });
    let unneeded: BTreeSet<_> = unneeded
        .map(|(_, entry)| std::ptr::from_ref(entry.component))
        .collect();
    let needed = calendar
        .components
        .iter()
        .map(|entry| !unneeded.contains(&std::ptr::from_ref(entry)));
    let mut needed = needed.collect::<Vec<_>>().into_iter();
    calendar.components.retain(|_| needed.next() == Some(true));
}

/// Removes the FREEBUSY values outside of a range (§9.6.7).
pub fn limit_free_busy_set(calendar: &mut Component, range: TimeRange) {
    let zones = Zones::of(calendar);
    for entry in calendar.entries_mut() {
        for list in entry.all_mut("FREEBUSY") {
            let periods =
                listed_periods(list, &zones).filter(|period| range.overlaps(period.start, period.end));
            let values: Vec<_> = periods.map(|period| period.to_value()).collect();
            list.set_value(values.join(","));
        }
        entry
            .properties
            .retain(|property| property.name() != "FREEBUSY" || !property.value().is_empty());
    }
}

impl Component {
    /// Whether an entry has a CLASS other than PUBLIC. Unknown classes are private (RFC 5545 §3.8.1.3).
    pub fn is_private(&self) -> bool {
        self.get("CLASS").is_some() && !self.is("CLASS", "PUBLIC") && !self.is("CLASS", "")
    }
}

/// Leaves only the times of private entries, and of all overrides of a private master. Returns whether there were any.
pub fn hide_private(calendar: &mut Component) -> bool {
    if !calendar.entries().any(Component::is_private) {
        return false;
    }
    let all = calendar.master().is_some_and(Component::is_private);
    for entry in calendar.entries_mut().filter(|entry| all || entry.is_private()) {
        entry.components.clear();
        let is_public = |name| PUBLIC_PROPERTIES.contains(&name) || RECURRENCE_PROPERTIES.contains(&name);
        let public = entry
            .properties
            .iter()
            .filter(|property| is_public(property.name()));
        entry.properties = public.cloned().collect();
        entry.push(Property::new("SUMMARY", "Private"));
    }
    // Some clients repeat the title in X-WR-CALNAME.
    calendar
        .properties
        .retain(|property| matches!(property.name(), "VERSION" | "PRODID" | "CALSCALE"));
    calendar
        .components
        .retain(|component| !component.name().starts_with("X-"));
    true
}
