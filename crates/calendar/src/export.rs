//! Joins stored objects into one calendar file.

use std::collections::{BTreeMap, HashMap};

use xxhash_rust::xxh3::xxh3_128;

use crate::Component;
use crate::vtimezone::{certain_zone, known_zones, note_first_years};

/// The most time zone names in one export. It is more than the number of zones, because names can be written in any case.
const MAX_EXPORTED_ZONES: usize = 1_000;

/// One VCALENDAR with the entries of many, and each of their zones once.
#[derive(Clone, Debug)]
pub struct Export {
    /// The properties of the exported VCALENDAR, and the time zones that are known only by their VTIMEZONE.
    head: Component,
    /// The first year in which each known zone is used. The VTIMEZONE of one object may not cover the others.
    first_years: BTreeMap<String, i16>,
    /// Maps a custom time zone (its TZID and a hash of its rules) to the TZID that it gets in the exported file. The TZID alone is not
    /// enough, because Outlook gives different zones the same name.
    custom: BTreeMap<(String, u128), String>,
    entries: Vec<u8>,
}

impl Export {
    /// An empty calendar with a name to show.
    pub fn new(name: &str) -> Self {
        let mut head = Component::calendar();
        head.set_text("NAME", name);
        head.set_text("X-WR-CALNAME", name);
        Self {
            head,
            first_years: BTreeMap::new(),
            custom: BTreeMap::new(),
            entries: Vec::new(),
        }
    }

    /// Adds the entries of a VCALENDAR.
    pub fn add(&mut self, mut calendar: Component) {
        let mut renamed = HashMap::new();
        for zone in calendar.children("VTIMEZONE") {
            if let Some(tzid) = zone.text("TZID").filter(|tzid| certain_zone(tzid).is_none()) {
                renamed.insert(tzid.clone(), self.add_custom(tzid, zone));
            }
        }
        for entry in calendar.entries_mut() {
            for property in &mut entry.properties {
                match property.param("TZID").map(|tzid| renamed.get(tzid)) {
                    Some(Some(tzid)) => property.set_param("TZID", tzid),
                    Some(None) => note_first_years(property, &mut self.first_years),
                    None => {}
                }
            }
            entry.write(&mut self.entries, true);
        }
    }

    fn add_custom(&mut self, tzid: String, zone: &Component) -> String {
        let rules: Vec<_> = zone.components.iter().flat_map(Component::to_bytes).collect();
        let hash = xxh3_128(&rules);
        let is_taken = self
            .custom
            .range((tzid.clone(), 0)..=(tzid.clone(), u128::MAX))
            .next()
            .is_some();
        let name = if is_taken {
            format!("{tzid} {:08x}", hash as u32)
        } else {
            tzid.clone()
        };
        let name = self.custom.entry((tzid, hash)).or_insert_with(|| {
            let mut zone = zone.clone();
            zone.set_text("TZID", &name);
            self.head.components.push(zone);
            name
        });
        name.clone()
    }

    /// Finishes the export, and returns the bytes of the file.
    pub fn finish(mut self) -> Vec<u8> {
        const END: &[u8] = b"END:VCALENDAR\r\n";
        for tzid in self.custom.values() {
            self.first_years.remove(tzid);
        }
        self.head
            .components
            .extend(known_zones(&self.first_years).take(MAX_EXPORTED_ZONES));
        // The last line of an imported file need not have a line ending.
        if self.entries.last().is_some_and(|last| *last != b'\n') {
            self.entries.extend(b"\r\n");
        }
        let head = self.head.to_text().into_bytes();
        [head.strip_suffix(END).unwrap_or(&head), &self.entries, END].concat()
    }
}
