//! Repairs the irregular iCalendar and vCard objects that real programs write, before they are stored.
//!
//! What has one sensible meaning gets its regular form. A line that has none is kept as the text of [`UNREADABLE`], where
//! it has no effect. A regular object keeps its bytes. What is stored is read by [`Component::parse`] alone, so a change
//! here never changes a stored item.

pub(crate) mod charset;
pub(crate) mod lines;
pub(crate) mod midnight;
pub(crate) mod rules;
mod times;
pub(crate) mod zones;

use std::collections::HashSet;

use self::lines::LenientReader;
use crate::{Component, Property, Result, card_versions::upgrade, component::MAX_PARTS, itip};

/// The property that keeps a line which cannot be read.
pub const UNREADABLE: &str = "X-ANGARIUM-UNREADABLE";
/// The most repairs of one item that are listed.
const MAX_REPAIRS: usize = 20;
/// Properties of which a second one would give an entry two meanings.
const SINGLE: [&str; 6] = ["UID", "DTSTART", "DTEND", "DUE", "DURATION", "RECURRENCE-ID"];

/// Something that was changed, guessed or left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    /// A description of the repair, for the owner of the item.
    pub text: String,
    /// Whether the repair is routine: it has lost no data, and many items of a file are likely to get the same description.
    pub is_routine: bool,
}

/// The descriptions of the repairs that were made to one event or card, without duplicates.
#[derive(Default)]
pub(crate) struct Repairs(pub(crate) Vec<Repair>);

impl Repairs {
    pub(crate) fn add(&mut self, text: impl Into<String>) {
        self.push(text.into(), false);
    }

    pub(crate) fn routine(&mut self, text: impl Into<String>) {
        self.push(text.into(), true);
    }

    fn push(&mut self, text: String, is_routine: bool) {
        let mut repair = Repair { text, is_routine };
        if self.0.len() >= MAX_REPAIRS {
            repair.text = "more was repaired or left out than is listed".to_owned();
            repair.is_routine = false;
        }
        if !self.0.contains(&repair) {
            self.0.push(repair);
        }
    }

    /// Wraps an unusable line in a property that preserves its text but has no effect.
    pub(crate) fn set_aside(&mut self, line: &str) -> Property {
        self.add(format!("the line “{line:.80}” cannot be read and is ignored"));
        Property::from_text(UNREADABLE, line)
    }
}

/// Reads the one event or card that a client stores. `uid` is for an event that has none.
///
/// Refusing is left to [`check_calendar`](crate::check_calendar) and [`check_card`](crate::check_card).
pub fn mend(data: &[u8], uid: &str) -> Result<(Component, Vec<Repair>)> {
    let (mut object, mut repairs) = read(data)?;
    if object.name() != "VCALENDAR" {
        return Ok((object, repairs.0));
    }

    if object.get("METHOD").is_some() {
        object.remove("METHOD");
        repairs.routine("METHOD was removed");
    }

    let uid = object
        .entries()
        .find_map(Component::uid)
        .unwrap_or_else(|| uid.to_owned());
    for entry in object.entries_mut().filter(|entry| entry.uid().is_none()) {
        entry.set(Property::from_text("UID", &uid));
        repairs.routine("a UID was added");
    }

    drop_copies(&mut object, &mut repairs);
    Ok((object, repairs.0))
}

/// Leaves out entries that are there twice, and earlier versions of the series.
fn drop_copies(calendar: &mut Component, repairs: &mut Repairs) {
    let is_master = |it: &Component| it.is_entry() && it.get("RECURRENCE-ID").is_none();
    let traits = |it: &Component| (it.uid(), it.text("SUMMARY"), it.when("DTSTART"), sequence(it));
    let masters = calendar.entries().filter(|it| is_master(it));
    let Some((uid, title, start, newest)) = masters.max_by_key(|it| sequence(it)).map(traits) else {
        return;
    };

    let is_outdated = |entry: &Component| {
        let (own_uid, own_title, own_start, own) = traits(entry);
        is_master(entry) && own < newest && own_uid == uid && (own_title == title || own_start == start)
    };
    let mut seen = HashSet::new();
    let count = calendar.components.len();
    calendar
        .components
        .retain(|it| !it.is_entry() || (!is_outdated(it) && seen.insert(it.to_bytes())));
    if calendar.components.len() < count {
        repairs.add("it was there more than once; the newest version was taken");
    }
}

pub(crate) fn sequence(entry: &Component) -> i64 {
    let number = entry.value("SEQUENCE").and_then(|it| it.trim().parse().ok());
    number.unwrap_or(0)
}

/// Reads the calendar part of a mail. Its METHOD and its UIDs stay as they are: they decide what it may change.
pub fn mend_message(data: &[u8]) -> Result<Component> {
    read(data).map(|(object, _)| object)
}

pub(crate) fn read(data: &[u8]) -> Result<(Component, Repairs)> {
    let text = charset::FileText::of(data);
    let mut reader = LenientReader::new(text.code_page, MAX_PARTS);
    let mut object = reader.read(&text.bytes, true)?;
    let mut repairs = reader.repairs;

    if object.name() == "VCARD" {
        mend_card(&mut object, &mut repairs);
    } else if object.name() == "VCALENDAR" {
        let file_zone = object.text("X-WR-TIMEZONE");
        let mut has_changed_zones = mend_entries(&mut object, &mut repairs);
        has_changed_zones |= zones::apply_file_zone(&mut object, file_zone.as_deref(), &mut repairs);
        has_changed_zones |= zones::resolve(&mut object, file_zone.as_deref(), &mut repairs);
        if has_changed_zones {
            object.add_missing_zones();
        }
        mend_series(&mut object, &mut repairs);
    }
    Ok((object, repairs))
}

pub(crate) fn mend_card(card: &mut Component, repairs: &mut Repairs) {
    keep_first(card, "UID", repairs);
    if card.is("VERSION", "2.1") {
        upgrade(card);
        repairs.routine("converted from vCard 2.1 to 3.0");
    } else if !card.is("VERSION", "3.0") && !card.is("VERSION", "4.0") {
        let is_fourth = card.value("VERSION").is_some_and(|it| it.trim().starts_with('4'));
        let version = if is_fourth { "4.0" } else { "3.0" };
        card.remove("VERSION");
        card.properties.insert(0, Property::new("VERSION", version));
        repairs.routine(format!("VERSION was missing or unknown; read as vCard {version}"));
    }
}

/// Mends the times and rules of a VCALENDAR. Returns whether a time was given a time zone.
pub(crate) fn mend_entries(calendar: &mut Component, repairs: &mut Repairs) -> bool {
    let mut has_changed_zones = false;
    for entry in calendar.entries_mut() {
        for name in SINGLE {
            keep_first(entry, name, repairs);
        }
        times::mend(entry, repairs);
        rules::mend(entry, repairs);
        has_changed_zones |= zones::complete_zone(entry, repairs);
    }

    // Without its RECURRENCE-ID, a changed instance would be taken for the series.
    let is_lost = |entry: &Component| entry.get("RECURRENCE-ID").is_some_and(|id| id.when().is_none());
    if !calendar.entries().all(is_lost) {
        for entry in calendar.components.extract_if(.., |entry| is_lost(entry)) {
            let id = entry.value("RECURRENCE-ID").unwrap_or_default();
            repairs.add(format!(
                "a changed instance was left out: its RECURRENCE-ID “{id:.40}” is not a time"
            ));
        }
    }
    has_changed_zones
}

/// Repairs inconsistencies between the master and the overrides of a recurring event. The time zones of the VCALENDAR must be resolved
/// first.
pub(crate) fn mend_series(calendar: &mut Component, repairs: &mut Repairs) {
    if midnight::mend_instance_ids(calendar, None) {
        repairs.routine("an instance that was named by midnight is now named by its start");
    }

    // A guest was invited to one instance only. Most clients look for the organizer in the master. RFC 6638 §3.2.4.2
    let is_missing_in_master = calendar
        .master()
        .is_some_and(|master| master.get("ORGANIZER").is_none());
    if is_missing_in_master && let Some(organizer) = itip::organizer(calendar).cloned() {
        for entry in calendar
            .entries_mut()
            .filter(|entry| entry.get("ORGANIZER").is_none())
        {
            entry.push(organizer.clone());
        }
        repairs.routine("only some instances had an ORGANIZER, which was taken for all");
    }
}

/// Keeps only the first non-empty property with this name.
fn keep_first(component: &mut Component, name: &str, repairs: &mut Repairs) {
    if component.all(name).nth(1).is_none() {
        return;
    }

    let filled = Vec::from_iter(component.all(name).filter(|it| !it.value().trim().is_empty()));
    let Some(first) = filled.first().copied().or_else(|| component.get(name)).cloned() else {
        return;
    };
    match filled.into_iter().find(|other| **other != first) {
        Some(other) => repairs.add(format!(
            "{name} is there twice; “{:.60}” was left out",
            other.value()
        )),
        None => repairs.routine(format!("a repeated {name} was left out")),
    }
    component.set(first);
}
