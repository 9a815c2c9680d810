//! Files with many objects: each card, and a VCALENDAR for each UID with the zones that it uses.
//!
//! The items are parsed one at a time and [mended](crate::mend()), and a damaged one does not affect the others. A missing
//! UID is derived from the content, so that a second import finds the first.

mod limits;
mod pieces;
mod shared_uid;

use std::{
    collections::{BTreeSet, HashSet},
    ops::Range,
    vec,
};

use xxhash_rust::xxh3::xxh3_128;

use self::pieces::{Contents, Group, MAX_PIECES, Piece};
use crate::{
    CalendarError, Component, MAX_OBJECT_SIZE, Property, Repair, Result, When,
    check::MAX_UID,
    component::{MAX_PARTS, lines},
    mend::{
        Repairs, charset::FileText, lines::LenientReader, mend_card, mend_entries, mend_series, sequence,
        zones,
    },
};

/// The most lines and parameters of an item that are read, before it is made to fit the limits.
const MAX_READ_PARTS: usize = 5 * MAX_PARTS;

/// The objects of a file, without their repairs. See [`ItemFile`].
pub fn split(file: &[u8]) -> impl ExactSizeIterator<Item = Result<Component>> + Send {
    ItemFile::read(file).map(|item| item.object)
}

/// Whether a file that begins with these bytes is iCalendar or vCard.
pub fn begins_items(head: &[u8]) -> bool {
    let text = FileText::of(head);
    let first = lines(&text.bytes)
        .next()
        .map(|(_, line)| line.to_ascii_uppercase());
    first.is_some_and(|line| line.starts_with(b"BEGIN:V"))
}

/// Whether a UID looks like those that an import gives to items without one.
pub fn is_derived_uid(uid: &str) -> bool {
    uid.len() == 32 && uid.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// An event, task or card of a file.
pub struct FileItem {
    /// The item's name in reports: its title in quotes, or else its number; `None` if the whole file is refused.
    pub label: Option<String>,
    /// The object to store, which is yet to be checked, or why there is none.
    pub object: Result<Component>,
    /// What was changed, guessed or left out.
    pub repairs: Vec<Repair>,
    /// For an item without a UID: the UID that version 1.0 gave it on import, which is the hash of its bytes.
    pub former_uid: Option<String>,
}

impl FileItem {
    fn refused(label: Option<String>, why: &str) -> Self {
        Self {
            label,
            object: Err(CalendarError::Syntax(why.to_owned())),
            repairs: Vec::new(),
            former_uid: None,
        }
    }
}

/// The items of an iCalendar or vCard file.
pub struct ItemFile<'a> {
    text: FileText<'a>,
    contents: Contents,
    groups: vec::IntoIter<Group>,
    refused: vec::IntoIter<FileItem>,
    /// How many groups have been read.
    number: usize,
}

impl<'a> ItemFile<'a> {
    /// Finds the items. They are read by iterating.
    pub fn read(file: &'a [u8]) -> Self {
        let text = FileText::of(file);
        let mut contents = pieces::scan(&text);

        let orphan = |line: &String| FileItem::refused(Some(format!("“{line}”")), "its BEGIN is missing");
        let mut refused = Vec::from_iter(contents.orphans.iter().map(orphan));
        if contents.is_too_large() {
            contents = Contents::default();
            let why = format!("it has more than {MAX_PIECES} events, tasks or contacts; divide the file");
            refused = vec![FileItem::refused(None, &why)];
        } else if !contents.is_recognised && !text.bytes.trim_ascii().is_empty() {
            contents.notes.clear();
            refused = vec![FileItem::refused(
                None,
                "it is not iCalendar, vCard, or CSV with the columns of contacts",
            )];
        } else if let Some(code_page) = text.code_page {
            let note = format!("it is not UTF-8; its text was read as {}", code_page.name());
            contents.notes.push(note);
        }

        let mut groups = std::mem::take(&mut contents.groups);
        let mut file = Self {
            groups: vec::IntoIter::default(),
            refused: refused.into_iter(),
            text,
            contents,
            number: 0,
        };
        file.distribute_overrides(&mut groups);
        file.groups = groups.into_iter();
        file
    }

    /// Warnings about the file as a whole: what was guessed or left out, apart from the repairs of single items.
    pub fn notes(&self) -> &[String] {
        &self.contents.notes
    }

    fn bytes(&self, range: Range<usize>) -> &[u8] {
        self.text.bytes.get(range).unwrap_or_default()
    }

    fn item(&self, group: &Group, first: &Piece) -> FileItem {
        let mut reader = LenientReader::new(self.text.code_page, MAX_READ_PARTS);
        if group.is_repeated {
            reader
                .repairs
                .add("the file has it more than once; the newest version was taken");
        }

        let mut former_uid = None;
        let object = self.object(group, first, &mut reader).and_then(|mut object| {
            if object.uid().is_none() {
                former_uid = Some(format!("{:032x}", xxh3_128(self.bytes(first.range.clone()))));
            }
            give_uid(&mut object, group, first, &mut reader.repairs);
            limits::fit(&mut object, &mut reader.repairs);
            if object.to_bytes().len() > MAX_OBJECT_SIZE {
                return Err(CalendarError::TooLarge);
            }
            Ok(object)
        });

        let title = first.title.as_ref().map(|title| format!("“{title}”"));
        FileItem {
            label: Some(title.unwrap_or_else(|| format!("entry {}", self.number))),
            object,
            repairs: reader.repairs.0,
            former_uid,
        }
    }

    fn object(&self, group: &Group, first: &Piece, reader: &mut LenientReader) -> Result<Component> {
        if first.name == "VCARD" {
            let mut card = reader.read(self.bytes(first.range.clone()), first.is_cut)?;
            mend_card(&mut card, &mut reader.repairs);
            return Ok(card);
        }

        let mut calendar = self.calendar(&group.pieces, first, reader)?;
        mend_series(&mut calendar, &mut reader.repairs);
        if group.is_repeated {
            drop_deleted_overrides(&mut calendar, &mut reader.repairs);
        }
        calendar.add_missing_zones();
        Ok(calendar)
    }

    /// Parses the file's components in `pieces` into one VCALENDAR, and adds the VTIMEZONEs that the file defines for them.
    fn calendar(&self, pieces: &[Piece], first: &Piece, reader: &mut LenientReader) -> Result<Component> {
        let mut calendar = Component::calendar();
        for piece in pieces {
            match reader.read(self.bytes(piece.range.clone()), piece.is_cut) {
                Ok(entry) => calendar.components.push(entry),
                Err(CalendarError::Syntax(why)) if !calendar.components.is_empty() => {
                    reader
                        .repairs
                        .add(format!("a part of the series was left out: {why}"));
                }
                Err(why) => return Err(why),
            }
        }

        let file_zone = self.contents.file_zones.get(&first.calendar).map(String::as_str);
        mend_entries(&mut calendar, &mut reader.repairs);
        zones::apply_file_zone(&mut calendar, file_zone, &mut reader.repairs);

        let used = calendar
            .tzids()
            .into_iter()
            .filter_map(|tzid| self.contents.zone(first.calendar, tzid));
        let used: BTreeSet<_> = used.map(|range| (range.start, range.end)).collect();
        let mut definitions = Vec::new();
        let mut room = MAX_OBJECT_SIZE;
        for (start, end) in used {
            room = room.checked_sub(end - start).ok_or(CalendarError::TooLarge)?;
            definitions.push(reader.read(self.bytes(start..end), false)?);
        }
        calendar.components.splice(..0, definitions);

        zones::resolve(&mut calendar, file_zone, &mut reader.repairs);
        Ok(calendar)
    }
}

/// Leaves out the changed instances of an earlier version that the newest one has deleted.
fn drop_deleted_overrides(calendar: &mut Component, repairs: &mut Repairs) {
    let Some(master) = calendar.master() else { return };
    let deleted: HashSet<When> = master.all("EXDATE").flat_map(Property::whens).collect();
    let newest = sequence(master);

    let is_deleted = |entry: &mut Component| {
        sequence(entry) < newest
            && entry
                .when("RECURRENCE-ID")
                .is_some_and(|id| deleted.contains(&id))
    };
    if calendar.components.extract_if(.., is_deleted).count() > 0 {
        repairs.add("changed instances that the newest version has deleted were left out");
    }
}

/// Gives an imported object a generated UID if its own UID is missing, too long, or shared with another item of the file.
fn give_uid(object: &mut Component, group: &Group, first: &Piece, repairs: &mut Repairs) {
    let mut hash = first.content;
    match object.uid().filter(|uid| !uid.trim().is_empty()) {
        None => repairs.routine("a UID was added"),
        Some(_) if group.needs_own_uid => {
            repairs.add("another item of the file has its UID, so it got a new one")
        }
        Some(uid) if uid.len() > MAX_UID => {
            repairs.add(format!(
                "its UID has more than {MAX_UID} bytes, so it got a new one"
            ));
            hash = xxh3_128(uid.as_bytes());
        }
        Some(_) => return,
    }

    let uid = Property::new("UID", format!("{hash:032x}"));
    if object.name() == "VCARD" {
        return object.set(uid);
    }
    for entry in object.entries_mut() {
        entry.set(uid.clone());
    }
}

impl Iterator for ItemFile<'_> {
    type Item = FileItem;

    fn next(&mut self) -> Option<FileItem> {
        let Some(group) = self.groups.next() else {
            return self.refused.next();
        };
        self.number += 1;
        Some(self.item(&group, group.pieces.first()?))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let count = self.groups.len() + self.refused.len();
        (count, Some(count))
    }
}

impl ExactSizeIterator for ItemFile<'_> {}
