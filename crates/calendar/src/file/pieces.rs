//! Finds the components of a file and groups them into items, without keeping their properties.

use std::{
    collections::{HashMap, HashSet},
    ops::Range,
};

use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::{Property, component::lines, mend::charset::FileText, property::Dialect, zone_names::loose_name};

/// The components at which a file is cut.
const PIECES: [&str; 8] = [
    "VCARD",
    "VEVENT",
    "VTODO",
    "VJOURNAL",
    "VFREEBUSY",
    "VAVAILABILITY",
    "VPOLL",
    "VTIMEZONE",
];
/// Properties that differ between two exports of the same item.
const STAMPS: [&str; 6] = ["DTSTAMP", "CREATED", "LAST-MODIFIED", "REV", "PRODID", "SEQUENCE"];
/// Properties that belong to an item, and never to a VCALENDAR.
const OF_ITEMS: [&str; 6] = ["DTSTART", "DUE", "SUMMARY", "FN", "N", "TEL"];
/// The most components (pieces) that are read from one file. Each takes about 400 bytes of memory.
pub(super) const MAX_PIECES: usize = 300_000;
/// The most warnings about one file.
const MAX_NOTES: usize = 20;

/// A component of the file (one of [`PIECES`]) that has been located but not yet parsed.
#[derive(Default)]
pub(super) struct Piece {
    pub(super) name: &'static str,
    pub(super) range: Range<usize>,
    /// How many VCALENDARs have begun before this piece.
    pub(super) calendar: usize,
    /// Whether the file is truncated inside this piece.
    pub(super) is_cut: bool,
    /// The value of SUMMARY or FN, which names the item in reports.
    pub(super) title: Option<String>,
    /// A hash of the piece's content that ignores folding, encoding and the time of the export.
    pub(super) content: u128,
    /// The piece's UID, or the TZID of a zone.
    id: Option<String>,
    pub(super) is_override: bool,
    /// The hash of DTSTART.
    start: Option<u64>,
    sequence: i64,
    /// LAST-MODIFIED or REV, without punctuation.
    modified: String,
}

impl Piece {
    fn describe(&mut self, property: &Property) {
        let value = property.value().trim();
        if value.is_empty() {
            return;
        }
        match property.name() {
            "UID" | "TZID" if self.id.is_none() => self.id = Some(property.text()),
            "SUMMARY" | "FN" if self.title.is_none() => {
                self.title = Some(format!("{:.100}", property.text()))
            }
            "RECURRENCE-ID" => self.is_override = true,
            "DTSTART" => self.start = Some(xxh3_64(value.as_bytes())),
            "SEQUENCE" => self.sequence = value.parse().unwrap_or(0),
            "LAST-MODIFIED" | "REV" => {
                self.modified = value.chars().filter(char::is_ascii_digit).take(14).collect()
            }
            _ => {}
        }
    }

    /// Whether two components with the same UID are versions of one item, and not two different items to which a careless program gave
    /// one UID.
    fn is_version_of(&self, other: &Self) -> bool {
        let has_title = self.title == other.title;
        let has_start = self.start == other.start;
        self.content == other.content
            || (self.sequence != other.sequence && (has_title || (has_start && self.start.is_some())))
            || (self.modified != other.modified && has_title && has_start)
    }
}

/// The pieces of one item.
#[derive(Default)]
pub(super) struct Group {
    pub(super) pieces: Vec<Piece>,
    /// During the scan: the index of the piece that has no RECURRENCE-ID.
    master: Option<usize>,
    /// Whether another item of the file has the same UID as this one.
    pub(super) needs_own_uid: bool,
    /// Whether the file has this item more than once.
    pub(super) is_repeated: bool,
    /// In the first group of a UID: the indexes of the other groups with that UID.
    pub(super) later_with_uid: Vec<usize>,
}

/// The result of scanning a file: its items and time zones.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) groups: Vec<Group>,
    /// X-WR-TIMEZONE, by [`Piece::calendar`].
    pub(super) file_zones: HashMap<usize, String>,
    pub(super) notes: Vec<String>,
    /// The first line of each item whose BEGIN line is missing from the file.
    pub(super) orphans: Vec<String>,
    /// Whether the file has a VCALENDAR or a piece at all.
    pub(super) is_recognised: bool,
    /// The position of each VTIMEZONE. The key is its VCALENDAR, or `None` for any, and its TZID, both as written and as its
    /// `loose_name`.
    zones: HashMap<(Option<usize>, String), Range<usize>>,
    by_uid: HashMap<(&'static str, String), usize>,
    uids: HashSet<u64>,
    piece_count: usize,
}

impl Contents {
    /// Whether the rest of the file was not read.
    pub(super) fn is_too_large(&self) -> bool {
        self.piece_count + self.orphans.len() + self.file_zones.len() > MAX_PIECES
    }

    /// The VTIMEZONE for a TZID.
    pub(super) fn zone(&self, calendar: usize, tzid: &str) -> Option<Range<usize>> {
        let names = [tzid.to_owned(), loose_name(tzid)];
        let mut keys = [Some(calendar), None]
            .into_iter()
            .flat_map(|it| names.clone().map(|name| (it, name)));
        keys.find_map(|key| self.zones.get(&key).cloned())
    }

    fn note(&mut self, note: String) {
        if self.notes.len() < MAX_NOTES && !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    fn add(&mut self, mut piece: Piece) {
        self.piece_count += 1;
        let id = piece.id.take();
        if piece.name == "VTIMEZONE" {
            for calendar in [Some(piece.calendar), None] {
                let tzid = id.clone().unwrap_or_default();
                self.zones
                    .entry((calendar, loose_name(&tzid)))
                    .or_insert_with(|| piece.range.clone());
                self.zones.insert((calendar, tzid), piece.range.clone());
            }
            return;
        }

        let Some(uid) = id else {
            return self.add_group(piece, false);
        };
        let is_taken = !self.uids.insert(xxh3_64(uid.as_bytes()));
        let next_index = self.groups.len();
        let index = *self.by_uid.entry((piece.name, uid)).or_insert(next_index);
        let Some(group) = self.groups.get_mut(index) else {
            return self.add_group(piece, is_taken);
        };

        match group
            .master
            .filter(|_| !piece.is_override)
            .and_then(|it| group.pieces.get_mut(it))
        {
            Some(master) if !piece.is_cut && piece.is_version_of(master) => {
                group.is_repeated = true;
                if (piece.sequence, &piece.modified) > (master.sequence, &master.modified) {
                    *master = piece;
                }
            }
            Some(_) => {
                group.later_with_uid.push(next_index);
                self.add_group(piece, true);
            }
            None => {
                if !piece.is_override {
                    group.master = Some(group.pieces.len());
                }
                group.pieces.push(piece);
            }
        }
    }

    fn add_group(&mut self, piece: Piece, needs_own_uid: bool) {
        self.groups.push(Group {
            master: (!piece.is_override).then_some(0),
            pieces: vec![piece],
            needs_own_uid,
            is_repeated: false,
            later_with_uid: Vec::new(),
        });
    }
}

/// A piece whose end has not been seen.
struct OpenPiece {
    piece: Piece,
    content: Xxh3,
    /// The number of nested components that are open in this piece.
    depth: usize,
    /// Whether the piece's last line announces an embedded AGENT card, as vCard 2.1 allows.
    expects_agent: bool,
}

impl OpenPiece {
    fn add(&mut self, line: &[u8], property: Option<&Property>) {
        let Some(property) = property else {
            return self.content.update(line);
        };
        match property.name() {
            "BEGIN" => self.depth += 1,
            "END" => self.depth = self.depth.saturating_sub(1),
            name if self.depth == 0 || name == "RECURRENCE-ID" => self.piece.describe(property),
            _ => {}
        }

        self.expects_agent = property.name() == "AGENT" && property.value().trim().is_empty();
        if !STAMPS.contains(&property.name()) && property.name() != "END" {
            self.content.update(property.line().trim_end().as_bytes());
            self.content.update(b"\n");
        }
    }
}

/// Reads a file line by line.
#[derive(Default)]
struct Scanner {
    contents: Contents,
    open: Option<OpenPiece>,
    calendars: usize,
    /// Whether the scanner is skipping lines up to the next END. These lines belong to no item, and need no further warning.
    is_skipping: bool,
}

/// Finds the pieces of a file. A piece ends with its END, or else where the next one begins or its VCALENDAR ends.
pub(super) fn scan(text: &FileText<'_>) -> Contents {
    let dialect = Dialect {
        code_page: text.code_page,
        is_old_card: false,
    };
    let mut scanner = Scanner::default();
    let mut end = 0;
    for (bytes, line) in lines(&text.bytes) {
        if scanner.contents.is_too_large() {
            break;
        }
        let range = end..end + bytes.len();
        end = range.end;
        scanner.read(&line, Property::parse_in(&line, dialect).ok().as_ref(), range);
    }

    if let Some(open) = &mut scanner.open {
        open.piece.is_cut = true;
    }
    scanner.close();
    scanner.contents
}

impl Scanner {
    fn read(&mut self, line: &[u8], property: Option<&Property>, range: Range<usize>) {
        let (name, value) = property.map_or(("", ""), |it| (it.name(), it.value().trim()));
        let known = PIECES.into_iter().find(|piece| piece.eq_ignore_ascii_case(value));
        let is_agent = self.open.as_ref().is_some_and(|open| open.expects_agent);

        if matches!(name, "BEGIN" | "END") && value.eq_ignore_ascii_case("VCALENDAR") {
            self.close();
            self.calendars += usize::from(name == "BEGIN");
            self.contents.is_recognised = true;
        } else if let ("BEGIN", Some(name), false) = (name, known, is_agent) {
            self.close();
            self.contents.is_recognised = true;
            let piece = Piece {
                name,
                range,
                calendar: self.calendars,
                ..Piece::default()
            };
            self.open = Some(OpenPiece {
                piece,
                content: Xxh3::new(),
                depth: 0,
                expects_agent: false,
            });
        } else if let Some(open) = &mut self.open {
            open.piece.range.end = range.end;
            let ends_agent = open.piece.name == "VCARD" && open.depth > 0;
            if name == "END" && known == Some(open.piece.name) && !ends_agent {
                self.close();
            } else {
                open.add(line, property);
            }
        } else {
            self.read_between(line, property);
        }
    }

    fn read_between(&mut self, line: &[u8], property: Option<&Property>) {
        let shown = || format!("{:.80}", String::from_utf8_lossy(line));
        match property {
            Some(it) if it.name() == "END" => self.is_skipping = false,
            _ if self.is_skipping || line.is_empty() => {}
            Some(it) if it.name() == "X-WR-TIMEZONE" => {
                self.contents.file_zones.insert(self.calendars, it.text());
            }
            Some(it) if it.name() == "TZ" => self.contents.note(format!(
                "“{}” of vCalendar 1.0 is not read; times without a zone are shown as they are written, in any zone",
                shown()
            )),
            Some(it) if OF_ITEMS.contains(&it.name()) => {
                self.is_skipping = true;
                self.contents.orphans.push(shown());
            }
            Some(it) if it.name() == "BEGIN" => {
                // Skip the lines of known subcomponents only. Any other name could be the misspelt name of an item.
                self.is_skipping = ["STANDARD", "DAYLIGHT", "VALARM", "X-"]
                    .iter()
                    .any(|name| it.value().starts_with(name));
                self.contents.note(format!(
                    "the component {:.60} is not an item and was left out",
                    it.value()
                ));
            }
            Some(_) => {}
            None => self.contents.note(format!(
                "the line “{}” belongs to no item and was left out",
                shown()
            )),
        }
    }

    fn close(&mut self) {
        self.is_skipping = false;
        if let Some(OpenPiece {
            mut piece, content, ..
        }) = self.open.take()
        {
            piece.content = content.digest128();
            self.contents.add(piece);
        }
    }
}
