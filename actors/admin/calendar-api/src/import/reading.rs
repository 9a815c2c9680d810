//! Recognises a file by its content, and makes items of it.

use bytes::Bytes;
use calendar::{Component, FileItem, ItemFile, Repair};
use contact_csv::DateOrder;
use groupware::CollectionKind;

use super::known::CardDetails;
use crate::account::component_of;

/// The limits on the bytes and on the unfolded lines of a file, which is read into memory. They allow about 100,000 events.
pub(super) const MAX_BYTES: usize = 256 << 20;
const MAX_LINES: usize = 2_000_000;
/// How many bytes at the beginning of a file are used to recognise its format.
const HEAD: usize = 64 << 10;

/// The known archive formats, each with the offset of its magic bytes, those bytes, and its name for the user.
const ARCHIVES: [(usize, &[u8], &str); 10] = [
    (0, b"PK\x03\x04", "a zip archive"),
    (0, b"PK\x05\x06", "a zip archive"),
    (0, b"\x1f\x8b", "compressed with gzip"),
    (0, b"BZh9", "compressed with bzip2"),
    (0, b"\xfd7zXZ\0", "compressed with xz"),
    (0, b"\x28\xb5\x2f\xfd", "compressed with zstd"),
    (0, b"7z\xbc\xaf\x27\x1c", "a 7z archive"),
    (0, b"Rar!\x1a\x07", "a rar archive"),
    (0, b"!BDN", "a .pst file of Outlook"),
    (257, b"ustar", "a tar archive"),
];

/// Why a file cannot be read here, if it is an archive.
pub(super) fn archive_refusal(file: &[u8]) -> Option<String> {
    let has = |offset: usize, signature| file.get(offset..).is_some_and(|it| it.starts_with(signature));
    let (.., kind) = ARCHIVES.iter().find(|it| has(it.0, it.1))?;
    Some(format!(
        "the file is {kind}; give it to `angarium import`, or unpack it and import the .ics, .vcf or .csv files in it"
    ))
}

/// An object that is ready to be stored.
pub(super) struct ImportedItem {
    /// The item's title or name, by which its owner recognises it in the report.
    pub(super) title: String,
    /// `None` for a component that no kind of collection is made for.
    pub(super) kind: Option<CollectionKind>,
    pub(super) uid: String,
    /// See [`FileItem::former_uid`].
    pub(super) former_uid: Option<String>,
    pub(super) card: Option<CardDetails>,
    pub(super) repairs: Vec<Repair>,
    pub(super) data: Bytes,
}

/// What is found in a file.
pub(super) enum Found {
    /// How many items follow, refused ones included.
    Count(u64),
    Item(Box<ImportedItem>),
    /// Something cannot be imported: the name of the item (`None` for the whole file), and the reason.
    Refused(Option<String>, String),
    Note(String),
}

/// Parses a file, and passes each thing that it finds to `send`, until `send` returns false. Blocks.
pub(super) fn read(file: &[u8], dates: Option<DateOrder>, send: &mut dyn FnMut(Found) -> bool) {
    if let Some(why) = archive_refusal(file).or_else(|| size_refusal(file)) {
        send(Found::Refused(None, why));
        return;
    }

    let head = file.get(..HEAD).unwrap_or(file);
    if calendar::begins_items(head) || !contact_csv::is_contacts(head) {
        read_items(file, false, send);
        return;
    }

    match contact_csv::convert(file, dates) {
        Ok(converted) => {
            let notes = converted.notes.into_iter().map(Found::Note);
            let refused = converted.refused.into_iter();
            let mut found = notes.chain(refused.map(|(row, why)| Found::Refused(Some(row), why)));
            if found.all(&mut *send) {
                read_items(&converted.cards, true, send);
            }
        }
        Err(why) => {
            send(Found::Refused(None, why.to_string()));
        }
    }
}

fn size_refusal(file: &[u8]) -> Option<String> {
    // Continuation lines, such as those of embedded photos, cost little and do not count towards the limit on lines.
    let lines = file.split(|byte| *byte == b'\n');
    let is_too_large = file.len() > MAX_BYTES || lines.filter(|it| !it.starts_with(b" ")).count() > MAX_LINES;
    is_too_large.then(|| {
        format!(
            "at most {} MiB and {MAX_LINES} lines can be imported at once; divide the file",
            MAX_BYTES >> 20
        )
    })
}

fn read_items(file: &[u8], is_converted: bool, send: &mut dyn FnMut(Found) -> bool) {
    let file = ItemFile::read(file);
    let mut notes = file.notes().iter().cloned().map(Found::Note);
    if !notes.all(&mut *send) || !send(Found::Count(file.len() as u64)) {
        return;
    }

    for mut item in file {
        // Leave out the routine repairs of converted CSV: it is not worth reporting that a row has no UID.
        item.repairs.retain(|repair| !(is_converted && repair.is_routine));
        if !send(found(item)) {
            return;
        }
    }
}

fn found(item: FileItem) -> Found {
    let object = match item.object {
        Ok(object) => object,
        Err(why) => return Found::Refused(item.label, why.to_string()),
    };

    let is_card = object.name() == "VCARD";
    let entry = object.main().map(Component::name);
    let holds_it = |kind: &CollectionKind| {
        if is_card {
            *kind == CollectionKind::Contacts
        } else {
            entry.is_some() && component_of(*kind) == entry
        }
    };
    Found::Item(Box::new(ImportedItem {
        title: title(&object),
        kind: CollectionKind::ALL.into_iter().find(holds_it),
        uid: object.uid().unwrap_or_default(),
        former_uid: item.former_uid,
        card: is_card.then(|| CardDetails::of(&object)),
        repairs: item.repairs,
        data: object.to_bytes().into(),
    }))
}

/// The name of a card or the title of an entry, or else its UID, in quotes.
pub(super) fn title(object: &Component) -> String {
    let title = match object.name() {
        "VCARD" => Some(calendar::card_name(object)),
        _ => object.main().and_then(|entry| entry.text("SUMMARY")),
    };
    let title = title.filter(|it| !it.is_empty()).or_else(|| object.uid());
    format!("“{:.100}”", title.unwrap_or_default())
}
