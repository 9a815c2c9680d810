//! Indexes the entries of a calendar object by instance, with the values that scheduling compares between two versions.

use std::{
    cell::{Cell, OnceCell},
    collections::{BTreeMap, BTreeSet},
};

use super::{
    CalendarUser, Participation, Result,
    occurrences::{Occurrences, is_plainly_within},
};
use crate::{Budget, CalendarError, Component, Length, Property, When, Zones, instance, recurrence_instant};

/// The most bytes that one operation may copy from an object's entries.
const MAX_COPIED_OCTETS: usize = 4 << 20;

/// How many seconds a DTSTAMP may be ahead of the server's clock. A later one comes from a client with a wrong clock.
const MAX_STAMP_LEAD: i64 = 3600;

/// The instant of RECURRENCE-ID; `None` for the master.
pub(super) type InstanceKey = Option<i64>;

/// The master or an override.
pub(super) struct ComparedEntry<'a> {
    pub(super) component: &'a Component,
    pub(super) attendees: BTreeMap<String, &'a Property>,
    /// SEQUENCE and DTSTAMP: the greater pair is newer. RFC 5546 §2.1.5
    pub(super) version: (u32, i64),
    /// The texts that attendees read, without white space, which clients rewrite.
    pub(super) text: [String; 3],
    /// Other values of which attendees are notified when they change.
    details: Vec<String>,
    start: Option<i64>,
    length: i64,
    octets: usize,
    is_cancelled: bool,
    /// The address under which the calendar's owner attends this entry. It is cached, because the master entry is consulted for many
    /// instances.
    own: OnceCell<Option<String>>,
}

impl<'a> ComparedEntry<'a> {
    fn new(component: &'a Component, zones: &Zones) -> Self {
        let instant = |name| component.when(name).map(|when| zones.instant(&when));
        let end = instant("DTEND").or_else(|| instant("DUE"));
        let start = instant("DTSTART").or(end);
        let duration = component.value("DURATION").and_then(Length::parse);
        let text = |name| {
            component
                .text(name)
                .unwrap_or_default()
                .split_whitespace()
                .collect()
        };
        let details = ["URL", "ATTACH", "CONFERENCE", "GEO"].into_iter();
        let details = details.flat_map(|name| component.all(name)).map(Property::text);
        let attendees = component.all("ATTENDEE");
        Self {
            component,
            attendees: attendees.filter_map(|it| Some((it.address()?, it))).collect(),
            version: (sequence(component), instant("DTSTAMP").unwrap_or(0)),
            text: ["SUMMARY", "LOCATION", "DESCRIPTION"].map(text),
            details: details
                .chain(component.is("STATUS", "TENTATIVE").then(String::new))
                .collect(),
            start,
            length: match start.zip(end) {
                Some((start, end)) => end.saturating_sub(start),
                None => duration.map_or(0, |length| length.total_seconds()),
            },
            octets: component.to_bytes().len(),
            is_cancelled: component.is("STATUS", "CANCELLED"),
            own: OnceCell::new(),
        }
    }

    /// Whether both entries have the same texts and details that attendees see. Times and the list of attendees are not compared.
    pub(super) fn reads_as(&self, other: &Self) -> bool {
        self.text == other.text && self.details == other.details
    }

    pub(super) fn answer_of(&self, address: &str) -> Option<Participation> {
        self.attendees.get(address).copied().map(Participation::of)
    }

    /// The calendar owner's address and ATTENDEE property. If the owner is listed several times, a line with an answer is preferred.
    pub(super) fn own(&self, user: CalendarUser<'_>) -> Option<(&str, &'a Property)> {
        let address = self.own.get_or_init(|| {
            let own = self.attendees.iter().filter(|(address, _)| (user.owns)(address));
            let first = own.min_by_key(|(_, it)| Participation::of(it) == Participation::NeedsAction);
            first.map(|(address, _)| address.clone())
        });
        let address = address.as_deref()?;
        Some((address, *self.attendees.get(address)?))
    }
}

/// The entries of an object, which may be absent.
pub(super) struct ComparedEvent<'a> {
    pub(super) calendar: Option<&'a Component>,
    pub(super) entries: BTreeMap<InstanceKey, ComparedEntry<'a>>,
    /// The instants of EXDATE.
    pub(super) excluded: BTreeSet<i64>,
    pub(super) zones: Zones,
    /// The cached result of [`generating_entries`].
    generating: OnceCell<Component>,
    occurrences: OnceCell<Option<Occurrences>>,
    budget: Cell<Budget>,
    copied: Cell<usize>,
}

impl<'a> ComparedEvent<'a> {
    pub(super) fn of(calendar: Option<&'a Component>) -> Self {
        Self::in_series(calendar, None)
    }

    /// Indexes the entries of a scheduling message by instance. Their RECURRENCE-IDs may refer to the series in the `stored` object.
    pub(super) fn in_series(calendar: Option<&'a Component>, stored: Option<&Component>) -> Self {
        let keys = InstanceKeys::of(calendar.unwrap_or(&Component::calendar()), stored);
        let entries = calendar.into_iter().flat_map(Component::entries);
        let master = calendar.and_then(Component::master);
        let excluded = master
            .into_iter()
            .flat_map(|it| it.all("EXDATE"))
            .flat_map(Property::whens);
        Self {
            calendar,
            entries: entries
                .map(|entry| (keys.key(entry), ComparedEntry::new(entry, &keys.zones)))
                .collect(),
            excluded: excluded.map(|when| keys.instant(when)).collect(),
            zones: keys.zones,
            generating: OnceCell::new(),
            occurrences: OnceCell::new(),
            budget: Cell::default(),
            copied: Cell::new(0),
        }
    }

    /// The entry that describes an instance.
    pub(super) fn get(&self, key: InstanceKey) -> Option<&ComparedEntry<'a>> {
        let is_excluded = key.is_some_and(|at| self.excluded.contains(&at));
        let master = self.entries.get(&None).filter(|_| !is_excluded);
        self.entries.get(&key).or(master)
    }

    /// The entry that describes an instance, unless the instance is cancelled.
    pub(super) fn active(&self, key: InstanceKey) -> Option<&ComparedEntry<'a>> {
        self.get(key).filter(|entry| !entry.is_cancelled)
    }

    /// The master, if it is cancelled.
    pub(super) fn cancellation(&self) -> Option<&ComparedEntry<'a>> {
        self.get(None).filter(|master| master.is_cancelled)
    }

    /// The keys of all instances in which this version of the event and `other` may differ, sorted: the master, every override, and
    /// every EXDATE that only one version has.
    pub(super) fn keys_with(&self, other: &Self) -> BTreeSet<InstanceKey> {
        let excluded = self.excluded.symmetric_difference(&other.excluded);
        let keys = self.entries.keys().chain(other.entries.keys()).copied();
        keys.chain(excluded.map(|at| Some(*at))).collect()
    }

    /// Start and length of an instance.
    fn time(&self, key: InstanceKey) -> Option<(Option<i64>, i64)> {
        let entry = self.get(key)?;
        let has_own = self.entries.contains_key(&key);
        Some((if has_own { entry.start } else { key }, entry.length))
    }

    /// Whether the event was rescheduled since `old`, so that earlier answers no longer apply: it is at another time, or has more
    /// instances. RFC 6638 §3.2.8
    pub(super) fn is_rescheduled(&self, old: &Self, key: InstanceKey) -> bool {
        match (key, self.get(key), old.get(key)) {
            _ if self.time(key) != old.time(key) => true,
            // A new override in a series that has moved: the older series did not have an instance at this time.
            (Some(_), ..) if self.entries.contains_key(&key) && !old.entries.contains_key(&key) => {
                let of_series = self.time(None).zip(old.time(None));
                of_series.is_some_and(|(now, before)| now != before)
            }
            (None, Some(master), Some(before)) if !is_plainly_within(master.component, before.component) => {
                let both = self.occurrences().zip(old.occurrences());
                both.is_none_or(|(new, old)| !new.is_within(old))
            }
            _ => false,
        }
    }

    /// Whether the instance `key` is at the same time in this version of the event as in `old`. For the master: whether both versions
    /// generate the same instances.
    pub(super) fn has_times_of(&self, old: &Self, key: InstanceKey) -> bool {
        !self.is_rescheduled(old, key) && !old.is_rescheduled(self, key)
    }

    fn occurrences(&self) -> Option<&Occurrences> {
        self.occurrences
            .get_or_init(|| Occurrences::of(self.get(None)?.component, &self.zones))
            .as_ref()
    }

    /// The end of an instance.
    pub(super) fn end(&self, key: InstanceKey) -> Option<i64> {
        let (start, length) = self.time(key)?;
        start?.checked_add(length)
    }

    /// Whether an override differs from the master only by answers.
    pub(super) fn is_only_answer(&self, key: InstanceKey) -> bool {
        let (Some(entry), Some(master)) = (self.active(key), self.active(None)) else {
            return false;
        };
        key.is_some()
            && (entry.start, entry.length) == (key, master.length)
            && entry.reads_as(master)
            && entry.attendees.keys().eq(master.attendees.keys())
    }

    /// A copy of the entry for an instance; one without an override is made from the master. `None` if there is no such instance.
    pub(super) fn copy(&self, key: InstanceKey) -> Result<Option<Component>> {
        let (Some(calendar), Some(entry)) = (self.calendar, self.get(key)) else {
            return Ok(None);
        };
        self.copied.set(self.copied.get() + entry.octets);
        if self.copied.get() > MAX_COPIED_OCTETS {
            return Err(CalendarError::TooLarge.into());
        }
        let Some(at) = key.filter(|_| !self.entries.contains_key(&key)) else {
            return Ok(Some(entry.component.clone()));
        };

        let series = self.generating.get_or_init(|| generating_entries(calendar));
        let mut budget = self.budget.take();
        let found = instance(series, &self.zones, at, &mut budget)?;
        self.budget.set(budget);
        Ok(found
            .filter(|it| it.recurrence_id.is_some())
            .map(|it| it.to_component()))
    }

    /// The DTSTAMP for the next scheduling message, in Unix seconds. It is later than that of the previous message, even within one
    /// second.
    pub(super) fn next_stamp(&self, now: i64) -> i64 {
        let stamps = self
            .entries
            .values()
            .map(|entry| entry.version.1.saturating_add(1));
        stamps.filter(|at| *at < now + MAX_STAMP_LEAD).fold(now, i64::max)
    }
}

/// The entries that matter for instances without an override: the master, the overrides of instances that begin a range, and one
/// override that shows it to be a series. Reading all others for each such instance would take quadratic time.
fn generating_entries(calendar: &Component) -> Component {
    let ids = || calendar.entries().filter_map(|entry| entry.get("RECURRENCE-ID"));
    let ranges = ids().filter(|id| id.has_param("RANGE", "THISANDFUTURE"));
    let needed: BTreeSet<_> = ranges.chain(ids().take(1)).map(Property::value).collect();

    let is_needed = |entry: &&Component| {
        entry
            .get("RECURRENCE-ID")
            .is_none_or(|id| needed.contains(id.value()))
    };
    let mut series = Component::calendar();
    series
        .components
        .extend(calendar.entries().filter(is_needed).cloned());
    series
}

/// Computes the instance keys of an object's entries. It does not borrow the object, whose entries can be changed meanwhile.
pub(super) struct InstanceKeys {
    zones: Zones,
    /// The master, with only its start.
    master: Option<Component>,
}

impl InstanceKeys {
    pub(super) fn of(calendar: &Component, stored: Option<&Component>) -> Self {
        let master = calendar.master().or_else(|| stored?.master());
        let start = master.and_then(|it| {
            Some(Component::new(it.name()).with(it.get("DTSTART").or(it.get("DUE"))?.clone()))
        });
        Self {
            zones: Zones::of(calendar),
            master: start,
        }
    }

    fn instant(&self, id: When) -> i64 {
        recurrence_instant(id, self.master.as_ref(), &self.zones)
    }

    pub(super) fn key(&self, entry: &Component) -> InstanceKey {
        entry.when("RECURRENCE-ID").map(|id| self.instant(id))
    }
}

/// The largest INTEGER (RFC 5545 §3.3.8). From there on, only DTSTAMP orders the versions.
pub(super) const MAX_SEQUENCE: u32 = i32::MAX.unsigned_abs();

pub(super) fn sequence(entry: &Component) -> u32 {
    let value = entry.value("SEQUENCE");
    let written: Option<u32> = value.and_then(|value| value.trim().parse().ok());
    written.unwrap_or(0).min(MAX_SEQUENCE)
}

/// Puts `entries` into a calendar object: each replaces the object's entry for the same instance, or is appended if there is none.
pub(super) fn replace_entries(calendar: &mut Component, mut entries: BTreeMap<InstanceKey, Component>) {
    let keys = InstanceKeys::of(calendar, None);
    for entry in calendar.entries_mut() {
        if let Some(new) = entries.remove(&keys.key(entry)) {
            *entry = new;
        }
    }
    calendar.components.extend(entries.into_values());
}

/// Copies the named parameters from one property to another, and removes those that `from` lacks. If nothing differs, `to` keeps its
/// original bytes.
pub(super) fn copy_parameters(from: &Property, to: &mut Property, names: &[&str]) {
    for name in names {
        match from.param(name) {
            same if same == to.param(name) => {}
            Some(value) => to.set_param(name, value),
            None => to.remove_param(name),
        }
    }
}
