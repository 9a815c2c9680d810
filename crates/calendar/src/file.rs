//! Files with many objects: splitting them into resources, and joining resources into one calendar.

use std::collections::{BTreeMap, HashMap};

use xxhash_rust::xxh3::xxh3_128;

use crate::component::{BYTE_ORDER_MARK, lines};
use crate::vtimezone::{certain_zone, known_zones, note_first_years};
use crate::{CalendarError, Component, MAX_OBJECT_SIZE, Property, Result, card_name};

/// The components at which a file is cut.
const PIECES: [&str; 6] = ["VCARD", "VEVENT", "VTODO", "VJOURNAL", "VFREEBUSY", "VTIMEZONE"];
/// More than there are names of zones, which can be written in any case.
const MAX_EXPORTED_ZONES: usize = 1_000;

/// One of [`PIECES`], not yet parsed.
struct FilePiece<'a> {
    name: &'static str,
    /// Its UID, or the TZID of a zone.
    id: Option<String>,
    octets: &'a [u8],
}

/// The resources in an iCalendar or vCard file: each card, and a VCALENDAR for each UID with the zones that it uses.
///
/// They are parsed one at a time, and a damaged one does not affect the others. A missing UID is derived from the
/// content, so that a second import finds the first. Cards of version 2.1 become 3.0, which CardDAV requires.
pub fn split(file: &[u8]) -> impl ExactSizeIterator<Item = Result<Component>> + Send {
    let (mut resources, mut by_uid, mut zones) =
        (Vec::<Vec<FilePiece>>::new(), HashMap::new(), HashMap::new());
    for piece in pieces(file) {
        let index = match (piece.name, piece.id.clone()) {
            ("VTIMEZONE", tzid) => {
                zones.extend(tzid.map(|tzid| (tzid, piece.octets)));
                continue;
            }
            ("VCARD", _) | (_, None) => resources.len(),
            (_, Some(uid)) => *by_uid.entry(uid).or_insert(resources.len()),
        };
        match resources.get_mut(index) {
            Some(resource) => resource.push(piece),
            None => resources.push(vec![piece]),
        }
    }
    if resources.is_empty() && zones.is_empty() && !is_calendar(file) && !file.trim_ascii().is_empty() {
        resources.push(Vec::new());
    }
    resources.into_iter().map(move |pieces| resource(&pieces, &zones))
}

fn is_calendar(file: &[u8]) -> bool {
    lines(file)
        .next()
        .is_some_and(|(_, line)| line.trim_ascii().eq_ignore_ascii_case(b"BEGIN:VCALENDAR"))
}

/// A piece ends with its END, or else where the next one begins.
fn pieces(file: &[u8]) -> Vec<FilePiece<'_>> {
    let (mut pieces, mut open, mut end) = (Vec::new(), None::<(FilePiece, usize)>, 0);
    let mut depth = 0_usize;
    for (octets, line) in lines(file) {
        let start = end;
        end += octets.len();
        let property = Property::parse(&line).ok();
        let (name, value) = property
            .as_ref()
            .map_or(("", ""), |line| (line.name(), line.value().trim()));
        let known = PIECES.into_iter().find(|piece| piece.eq_ignore_ascii_case(value));
        if let ("BEGIN", Some(name)) = (name, known) {
            let piece = FilePiece {
                name,
                id: None,
                octets,
            };
            pieces.extend(open.replace((piece, start)).map(|(piece, _)| piece));
            depth = 0;
            continue;
        }
        let Some((piece, start)) = &mut open else { continue };
        piece.octets = file.get(*start..end).unwrap_or_default();
        match name {
            "END" if known.is_some() => pieces.extend(open.take().map(|(piece, _)| piece)),
            "BEGIN" => depth += 1,
            "END" => depth = depth.saturating_sub(1),
            "UID" | "TZID" if depth == 0 && piece.id.is_none() && !value.is_empty() => {
                piece.id = property.as_ref().map(Property::text);
            }
            _ => {}
        }
    }
    pieces.extend(open.map(|(piece, _)| piece));
    pieces
}

fn resource(pieces: &[FilePiece], zones: &HashMap<String, &[u8]>) -> Result<Component> {
    let mut room = MAX_OBJECT_SIZE;
    let mut parse = |octets: &[u8]| {
        room = room.checked_sub(octets.len()).ok_or(CalendarError::TooLarge)?;
        Component::parse(
            octets
                .strip_prefix(BYTE_ORDER_MARK)
                .unwrap_or(octets)
                .trim_ascii_start(),
        )
    };
    let mut calendar = Component::calendar();
    for piece in pieces {
        let mut component = parse(piece.octets)?;
        if component.uid().is_none() {
            component.set(Property::new("UID", format!("{:032x}", xxh3_128(piece.octets))));
        }
        if piece.name == "VCARD" {
            return Ok(upgrade(component));
        }
        calendar.components.push(component);
    }
    if calendar.components.is_empty() {
        return Err(CalendarError::Syntax(
            "the file is neither iCalendar nor vCard".to_owned(),
        ));
    }
    let used = calendar.tzids().into_iter().filter_map(|tzid| zones.get(tzid));
    let used = used.map(|octets| parse(octets)).collect::<Result<Vec<_>>>()?;
    calendar.components.splice(..0, used);
    calendar.add_missing_zones();
    Ok(calendar)
}

/// Converts a card of version 2.1 to 3.0 (RFC 2426 §5).
fn upgrade(mut card: Component) -> Component {
    if !card.is("VERSION", "2.1") {
        return card;
    }
    for property in &mut card.properties {
        property.octets = None;
        if property.has_param("ENCODING", "BASE64") {
            property.set_param("ENCODING", "b");
            property.set_value(property.value().replace([' ', '\t'], ""));
            continue;
        }
        property.remove_param("ENCODING");
        // Commas were not escaped.
        let escaped = match property.name() {
            "N" | "ADR" | "ORG" => Property::from_fields("", &property.fields()),
            "NOTE" | "TITLE" | "ROLE" | "LABEL" => Property::from_text("", property.text()),
            _ => continue,
        };
        property.set_value(escaped.value());
    }
    card.set_value("VERSION", "3.0");
    card.set(Property::from_text("FN", card_name(&card)));
    if card.get("N").is_none() {
        card.push(Property::new("N", ";;;;"));
    }
    card
}

/// One VCALENDAR with the entries of many, and each of their zones once.
#[derive(Clone, Debug)]
pub struct Export {
    /// Its properties, and the zones that are known only by their VTIMEZONE.
    head: Component,
    /// The first year in which each known zone is used. The VTIMEZONE of one object may not cover the others.
    first_years: BTreeMap<String, i16>,
    /// The TZID in the file for the TZID and rules in an object. Outlook gives different zones the same name.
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

    /// The file.
    pub fn finish(mut self) -> Vec<u8> {
        const END: &[u8] = b"END:VCALENDAR\r\n";
        for tzid in self.custom.values() {
            self.first_years.remove(tzid);
        }
        self.head
            .components
            .extend(known_zones(&self.first_years).take(MAX_EXPORTED_ZONES));
        // The last line of an imported file need not have an end.
        if self.entries.last().is_some_and(|last| *last != b'\n') {
            self.entries.extend(b"\r\n");
        }
        let head = self.head.to_text().into_bytes();
        [head.strip_suffix(END).unwrap_or(&head), &self.entries, END].concat()
    }
}
