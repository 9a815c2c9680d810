//! The instances of one calendar object: its rules, dates, exceptions and overrides (RFC 5545 §3.8.4.4, §3.8.5).

use std::collections::{BTreeMap, BTreeSet};

use crate::recurrence::Recurrence;
use crate::time::DAY;
use crate::{Budget, CalendarError, Component, Length, Property, Result, Rrule, TimeRange, When, Zones};

/// The steps of a [`Budget`] for making an instance.
const INSTANCE_COST: usize = 10;
/// The properties that make a component recur.
pub(crate) const RECURRENCE_PROPERTIES: [&str; 4] = ["RRULE", "RDATE", "EXRULE", "EXDATE"];

/// One occurrence of an event, task or journal entry. A task that has only DUE starts at its due time.
#[derive(Clone, Debug)]
pub struct Instance<'a> {
    /// The master or the override that describes this instance.
    pub component: &'a Component,
    /// The start of the instance, in Unix seconds.
    pub start: i64,
    /// The end of the instance, in Unix seconds.
    pub end: i64,
    /// The start as it would be written in iCalendar: a date, or a time with its zone.
    pub start_when: When,
    /// The end as it would be written in iCalendar: a date, or a time with its zone.
    pub end_when: When,
    /// The instance's original start, in the form of the master's start; `None` if the object does not recur.
    pub recurrence_id: Option<When>,
    /// Whether the instance's duration comes from a PERIOD in RDATE.
    is_period: bool,
}

impl Instance<'_> {
    /// An override that describes just this instance.
    pub fn to_component(&self) -> Component {
        let Some(id) = &self.recurrence_id else {
            return self.component.clone();
        };

        let mut component = without_recurrence(self.component);
        component.set(Property::from_when("RECURRENCE-ID", id));
        let end = end_name(&component);
        if component.get("DTSTART").is_some() || end != "DUE" {
            component.set(Property::from_when("DTSTART", &self.start_when));
        }
        if self.is_period || component.get(end).is_some() {
            component.remove("DURATION");
            component.set(Property::from_when(end, &self.end_when));
        }
        component
    }
}

fn without_recurrence(entry: &Component) -> Component {
    let mut copy = entry.clone();
    copy.properties
        .retain(|property| !RECURRENCE_PROPERTIES.contains(&property.name()));
    copy.properties.shrink_to_fit();
    copy
}

/// The master without its recurrence. A long series has thousands of EXDATEs, which must not be copied for each instance.
pub(crate) struct InstanceTemplate<'a>(Option<(&'a Component, Component)>);

impl<'a> InstanceTemplate<'a> {
    pub(crate) fn of(calendar: &'a Component) -> Self {
        Self(
            calendar
                .master()
                .map(|master| (master, without_recurrence(master))),
        )
    }

    /// Returns the instance with the template as its component, if the master has generated the instance.
    pub(crate) fn apply<'t>(&'t self, mut instance: Instance<'t>) -> Instance<'t> {
        if let Some((master, template)) = &self.0
            && instance.recurrence_id.is_some()
            && std::ptr::eq(*master, instance.component)
        {
            instance.component = template;
        }
        instance
    }
}

fn end_name(component: &Component) -> &'static str {
    if component.name() == "VTODO" {
        "DUE"
    } else {
        "DTEND"
    }
}

pub(crate) fn start_of(entry: &Component) -> Option<When> {
    entry
        .when("DTSTART")
        .or_else(|| entry.when("DUE"))
        .or_else(|| entry.when("RECURRENCE-ID"))
}

/// Converts a RECURRENCE-ID, RDATE or EXDATE to the form of the master's start, which clients do not always use.
pub(crate) fn align(when: When, start: Option<&When>, zones: &Zones) -> When {
    let Some(start) = start else { return when };
    match (&when, start) {
        // A UTC time that names a whole day is midnight in some zone, so round it to the nearest day.
        (When::Utc(_), When::Date(_)) => start.with_local(when.local() + DAY / 2 - 1),
        (When::Date(date), _) => start.with_civil(date.to_datetime(start.civil().time())),
        (When::Floating(time), _)
        | (When::Zoned(time, _) | When::Utc(time), When::Date(_) | When::Floating(_)) => {
            start.with_civil(*time)
        }
        _ if when.tzid() == start.tzid() => when,
        _ => zones.at(zones.instant(&when), start),
    }
}

/// The times of the master or of an override.
pub(crate) struct SeriesEntry<'a> {
    pub component: &'a Component,
    pub start: When,
    pub length: Length,
    /// The value of DTEND or DUE.
    end: Option<When>,
    /// The value of RECURRENCE-ID; `None` for the master.
    pub id: Option<When>,
    /// The range of original start times of the generated instances to which this entry applies. For an override it is empty, unless
    /// the override has RANGE=THISANDFUTURE.
    pub ids: TimeRange,
    /// Whether an instance also matches a range that begins at its end, and one that ends at its start. RFC 4791
    /// §9.9 has this for some tasks.
    touches: (bool, bool),
    sequence: i64,
}

impl<'a> SeriesEntry<'a> {
    fn new(component: &'a Component, zones: &Zones) -> Option<Self> {
        let start = start_of(component)?;
        let is_task = component.name() == "VTODO";
        let end = component.when(end_name(component));
        let duration = component.value("DURATION").and_then(Length::parse);
        let mut length = match &end {
            Some(end) if start.is_date() => Length {
                days: (end.local() - start.local() + DAY - 1) / DAY,
                seconds: 0,
            },
            Some(end) => Length::from_seconds(zones.instant(end) - zones.instant(&start)),
            None => duration.unwrap_or_default(),
        };
        let is_empty = length.total_seconds() <= 0;
        if is_empty {
            length = Length {
                days: (start.is_date() && !is_task).into(),
                seconds: 0,
            };
        }
        let has_start = component.get("DTSTART").is_some();
        Some(Self {
            component,
            length,
            touches: (
                if is_task {
                    has_start && (is_empty || end.is_none())
                } else {
                    length.total_seconds() == 0
                },
                is_task && is_empty && (end.is_some() || duration.is_some()),
            ),
            id: component.when("RECURRENCE-ID"),
            ids: TimeRange { start: 0, end: 0 },
            sequence: component
                .value("SEQUENCE")
                .and_then(|value| value.trim().parse().ok())
                .unwrap_or(0),
            start,
            end,
        })
    }

    fn overlaps(&self, start: i64, end: i64, range: TimeRange) -> bool {
        range.start < end + i64::from(self.touches.0) && range.end > start - i64::from(self.touches.1)
    }
}

type Visit<'v, 'a> = &'v mut dyn FnMut(Instance<'a>, &mut Budget) -> Result<bool>;

/// The entries of one UID that have a time.
pub(crate) struct Series<'a, 'z> {
    zones: &'z Zones,
    pub master: Option<SeriesEntry<'a>>,
    /// The overrides, by the instant of their RECURRENCE-ID. An override counts even if no rule generates it, or EXDATE names it.
    pub overrides: BTreeMap<i64, SeriesEntry<'a>>,
    pub rules: Vec<Recurrence>,
    excluding_rules: Vec<Recurrence>,
    /// The master's start and its RDATEs by their instants, with the end of a PERIOD.
    pub dates: BTreeMap<i64, (When, Option<i64>)>,
    excluded: BTreeSet<i64>,
}

impl<'a, 'z> Series<'a, 'z> {
    pub(crate) fn new(calendar: &'a Component, zones: &'z Zones, budget: &mut Budget) -> Result<Self> {
        let mut series = Self {
            zones,
            master: None,
            overrides: BTreeMap::new(),
            rules: Vec::new(),
            excluding_rules: Vec::new(),
            dates: BTreeMap::new(),
            excluded: BTreeSet::new(),
        };
        let master = calendar
            .master()
            .and_then(|master| SeriesEntry::new(master, zones));
        for mut entry in calendar
            .entries()
            .filter_map(|entry| SeriesEntry::new(entry, zones))
        {
            let Some(id) = entry.id.take() else { continue };
            let id = align(id, master.as_ref().map(|master| &master.start), zones);
            let instant = zones.instant(&id);
            entry.id = Some(id);
            if series
                .overrides
                .get(&instant)
                .is_none_or(|other| other.sequence <= entry.sequence)
            {
                series.overrides.insert(instant, entry);
            }
        }
        let Some(mut master) = master else {
            return Ok(series);
        };
        master.ids = TimeRange::ALL;
        for (instant, entry) in series.overrides.iter_mut().rev() {
            if entry
                .component
                .get("RECURRENCE-ID")
                .is_some_and(|id| id.has_param("RANGE", "THISANDFUTURE"))
            {
                entry.ids = TimeRange {
                    start: *instant,
                    end: master.ids.end,
                };
                master.ids.end = *instant;
            }
        }
        series.read_master(&master, budget)?;
        series.master = Some(master);
        Ok(series)
    }

    fn read_master(&mut self, master: &SeriesEntry<'a>, budget: &mut Budget) -> Result<()> {
        let (zones, start) = (self.zones, &master.start);
        self.dates.insert(zones.instant(start), (start.clone(), None));
        for property in master
            .component
            .properties
            .iter()
            .filter(|property| !property.value().is_empty())
        {
            let mut recurrence = || {
                let rule = Rrule::parse(property.value())?;
                Recurrence::new(rule, start, |instant| zones.local(instant, start), budget)
            };
            match property.name() {
                "RRULE" => self.rules.push(recurrence()?),
                "EXRULE" => self.excluding_rules.push(recurrence()?),
                name @ ("RDATE" | "EXDATE") => {
                    for period in property.periods() {
                        let (when, end) =
                            period.ok_or_else(|| CalendarError::malformed(name, property.value()))?;
                        let end = end.map(|end| zones.period_end(&when, &end));
                        let when = align(when, Some(start), zones);
                        if name == "RDATE" {
                            self.dates.insert(zones.instant(&when), (when, end));
                        } else {
                            self.excluded.insert(zones.instant(&when));
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &SeriesEntry<'a>> {
        self.master.iter().chain(self.overrides.values())
    }

    pub(crate) fn is_recurring(&self) -> bool {
        !self.rules.is_empty() || !self.overrides.is_empty() || self.dates.len() > 1
    }

    /// Visits the instances of an entry that overlap a range, until `visit` returns true.
    pub(crate) fn any(
        &self,
        entry: &SeriesEntry<'a>,
        range: TimeRange,
        budget: &mut Budget,
        visit: Visit<'_, 'a>,
    ) -> Result<bool> {
        let mut visit = |instance: Instance<'a>, budget: &mut Budget| {
            Ok(entry.overlaps(instance.start, instance.end, range) && visit(instance, budget)?)
        };
        budget.spend(INSTANCE_COST)?;
        if entry.id.is_some() && visit(self.own_instance(entry), budget)? {
            return Ok(true);
        }
        // Search with a margin: a change of daylight saving time alters the length of days, and of shifts measured on the wall clock.
        let shift = self.shift(entry);
        let margin = if entry.id.is_none() && entry.length.days == 0 {
            1
        } else {
            DAY
        };
        let ids = range.moved(-shift - entry.length.total_seconds() - margin, -shift + margin);
        self.any_generated(entry, ids, budget, &mut visit)
    }

    /// How much later than their original starts the instances of an entry begin, on the wall clock.
    pub(crate) fn shift(&self, entry: &SeriesEntry<'a>) -> i64 {
        let Some(id) = &entry.id else { return 0 };
        entry.start.local() - align(id.clone(), Some(&entry.start), self.zones).local()
    }

    /// Calls `visit` for the generated instances of an entry that have no override of their own: those whose original start is in
    /// `ids`, and those that come from a PERIOD in RDATE.
    pub(crate) fn any_generated(
        &self,
        entry: &SeriesEntry<'a>,
        ids: TimeRange,
        budget: &mut Budget,
        visit: Visit<'_, 'a>,
    ) -> Result<bool> {
        let Some(master) = self.master.as_ref().filter(|_| entry.ids.start < entry.ids.end) else {
            return Ok(false);
        };
        let (shift, mut seen) = (self.shift(entry), BTreeSet::new());
        let mut offer = |id: When, end: Option<i64>, budget: &mut Budget| {
            budget.spend(INSTANCE_COST)?;
            let instant = self.zones.instant(&id);
            let is_wanted = entry.ids.contains(instant) && ids.overlaps(instant, end.unwrap_or(instant));
            if !is_wanted || !seen.insert(instant) || self.is_replaced(&id, instant, budget)? {
                return Ok(false);
            }
            let start = match entry.id {
                None => id.clone(),
                Some(_) => entry
                    .start
                    .with_local(align(id.clone(), Some(&entry.start), self.zones).local() + shift),
            };
            visit(
                self.instance(entry, start, end.filter(|_| entry.id.is_none()), Some(id)),
                budget,
            )
        };
        for (instant, (id, end)) in self.dates.range(..ids.end) {
            budget.spend(1)?;
            if ids.overlaps(*instant, end.unwrap_or(*instant)) && offer(id.clone(), *end, budget)? {
                return Ok(true);
            }
        }
        let ids = TimeRange {
            start: ids.start.max(entry.ids.start),
            end: ids.end.min(entry.ids.end),
        };
        for rule in &self.rules {
            let mut offer = |local, budget: &mut Budget| offer(master.start.with_local(local), None, budget);
            if rule.any(self.zones.locals(ids, &master.start), budget, &mut offer)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_replaced(&self, id: &When, instant: i64, budget: &mut Budget) -> Result<bool> {
        for rule in &self.excluding_rules {
            budget.spend(1)?;
            if rule.any(
                TimeRange {
                    start: id.local(),
                    end: id.local() + 1,
                },
                budget,
                &mut |_, _| Ok(true),
            )? {
                return Ok(true);
            }
        }
        Ok(self.excluded.contains(&instant) || self.overrides.contains_key(&instant))
    }

    /// The instance at the start and end that are written in the entry itself, without expanding any recurrence rule.
    pub(crate) fn own_instance(&self, entry: &SeriesEntry<'a>) -> Instance<'a> {
        self.instance(entry, entry.start.clone(), None, entry.id.clone())
    }

    fn instance(
        &self,
        entry: &SeriesEntry<'a>,
        when: When,
        end: Option<i64>,
        id: Option<When>,
    ) -> Instance<'a> {
        let start = self.zones.instant(&when);
        let is_period = end.is_some();
        let end = end
            .unwrap_or_else(|| self.zones.after(&when, entry.length))
            .max(start);
        let like = entry
            .end
            .as_ref()
            .filter(|end| end.is_date() == when.is_date())
            .unwrap_or(&when);
        Instance {
            component: entry.component,
            start,
            end,
            end_when: self.zones.at(end, like),
            start_when: when,
            recurrence_id: id.filter(|_| self.is_recurring()),
            is_period,
        }
    }
}
