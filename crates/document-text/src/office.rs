//! Office Open XML and OpenDocument: XML files in a ZIP archive.
//!
//! Entries are found by their own headers. The directory at the end is not needed, so a truncated file is read too.

use std::borrow::Cow;

use memchr::memmem;
use quick_xml::{
    Reader,
    escape::resolve_xml_entity,
    events::{BytesRef, BytesStart, Event},
};

use crate::{
    budget::Budget,
    inflate::{MAX_INFLATED, inflate},
    output::Output,
};

/// The magic bytes that begin the header of each ZIP entry.
pub(crate) const SIGNATURE: &[u8] = b"PK\x03\x04";
const HEADER_LENGTH: usize = 30;
const MAX_ENTRIES: usize = 4096;
/// The deepest nesting of XML elements. It is limited because the reader keeps the names of open elements.
const MAX_DEPTH: usize = 256;

/// The name prefixes of the ZIP entries that have text, in the order in which they are read. Cells with numbers may no longer fit
/// into the limit for text.
const PARTS: [(&str, Format); 13] = [
    ("content", Format::OpenDocument),
    ("styles", Format::OpenDocument),
    ("word/document", Format::OpenXml),
    ("word/header", Format::OpenXml),
    ("word/foot", Format::OpenXml),
    ("word/endnotes", Format::OpenXml),
    ("word/comments", Format::OpenXml),
    ("ppt/slides/", Format::OpenXml),
    ("ppt/notesSlides/", Format::OpenXml),
    ("ppt/diagrams/data", Format::OpenXml),
    ("xl/sharedStrings", Format::OpenXml),
    ("xl/comments", Format::OpenXml),
    ("xl/worksheets/", Format::OpenXml),
];

#[derive(Clone, Copy)]
enum Format {
    OpenXml,
    OpenDocument,
}

/// What an element means for the text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// The element's content is text, which may continue the word before.
    Run,
    /// The element's content is text that stands alone.
    Paragraph,
    /// The element ends a word.
    Separator,
    /// The element's content is skipped.
    Hidden,
    Other,
}

impl Format {
    fn role(self, name: &str) -> Role {
        match (self, name) {
            (Self::OpenXml, "t") => Role::Run,
            (Self::OpenXml, "v") => Role::Paragraph,
            (Self::OpenXml, "p" | "si" | "c" | "comment" | "tab" | "br" | "cr" | "noBreakHyphen") => {
                Role::Separator
            }
            // Skip the pronunciation of a cell, and the copy of a text box for older programs.
            (Self::OpenXml, "rPh" | "Fallback") => Role::Hidden,
            (Self::OpenDocument, "p" | "h") => Role::Paragraph,
            (Self::OpenDocument, "s" | "tab" | "line-break" | "note" | "annotation") => Role::Separator,
            (Self::OpenDocument, "binary-data" | "tracked-changes") => Role::Hidden,
            _ => Role::Other,
        }
    }
}

/// An entry with text.
struct Entry<'f> {
    rank: usize,
    format: Format,
    is_deflated: bool,
    /// The entry's data. For a deflated entry this is the rest of the file, because its size may be stored only after the data.
    data: &'f [u8],
}

impl<'f> Entry<'f> {
    /// Parses the ZIP entry whose header is at the beginning of `bytes`. APPNOTE §4.3.7
    fn at(bytes: &'f [u8]) -> Option<Self> {
        let number = |at: usize| Some(usize::from(u16::from_le_bytes(*bytes.get(at..)?.first_chunk()?)));
        let (name, rest) = bytes.get(HEADER_LENGTH..)?.split_at_checked(number(26)?)?;
        let data = rest.get(number(28)?..)?;

        let mut parts = PARTS.iter().enumerate();
        let (rank, (_, format)) = parts.find(|(_, (start, _))| name.starts_with(start.as_bytes()))?;
        let is_encrypted = number(6)? & 1 != 0;
        if is_encrypted || !name.ends_with(b".xml") {
            return None;
        }

        let size = number(18)? | number(20)? << 16;
        let (is_deflated, data) = match number(8)? {
            0 => (false, data.get(..size.min(MAX_INFLATED)).unwrap_or(data)),
            8 => (true, data),
            _ => return None,
        };
        Some(Self {
            rank,
            format: *format,
            is_deflated,
            data,
        })
    }
}

pub(crate) fn read(file: &[u8], work: &Budget, output: &mut Output) {
    let entries = memmem::find_iter(file, SIGNATURE).filter_map(|at| Entry::at(file.get(at..)?));
    let mut entries: Vec<_> = entries.take(MAX_ENTRIES).collect();
    entries.sort_by_key(|entry| entry.rank);

    for entry in entries {
        let xml = if entry.is_deflated {
            Cow::Owned(inflate(entry.data, work))
        } else {
            Cow::Borrowed(entry.data)
        };
        if output.is_full() || !work.spend(xml.len()) {
            return;
        }

        let valid = xml.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        read_xml(valid, entry.format, output);
        output.separate();
    }
}

/// Reads up to the first error. Entities that a DOCTYPE declares are not expanded.
fn read_xml(xml: &str, format: Format, output: &mut Output) {
    let mut reader = Reader::from_str(xml);
    reader.config_mut().expand_empty_elements = true;
    // The stack of open XML elements. Each has its own role, and the role (its own or inherited) that decides whether its content is
    // extracted as text.
    let mut open: Vec<(Role, Role)> = Vec::new();

    while open.len() < MAX_DEPTH && !output.is_full() {
        let around = open.last().map_or(Role::Other, |(_, content)| *content);
        let is_text = matches!(around, Role::Run | Role::Paragraph);

        let boundary = match reader.read_event() {
            Ok(Event::Start(tag)) => {
                let role = role_of(&tag, format);
                let is_inherited = around == Role::Hidden || matches!(role, Role::Separator | Role::Other);
                open.push((role, if is_inherited { around } else { role }));
                role
            }
            Ok(Event::End(_)) => open.pop().map_or(Role::Other, |(role, _)| role),
            Ok(Event::Eof) | Err(_) => return,
            Ok(event) if is_text => {
                push_content(&event, output);
                continue;
            }
            Ok(_) => continue,
        };
        if matches!(boundary, Role::Paragraph | Role::Separator) {
            output.separate();
        }
    }
}

fn role_of(tag: &BytesStart<'_>, format: Format) -> Role {
    let name = tag.local_name();
    // The value of a cell of the type "s" is only an index into the shared strings, so it is not text.
    let is_shared_string = || matches!(tag.try_get_attribute("t"), Ok(Some(kind)) if kind.value == "s");
    if name.as_ref() == "c" && is_shared_string() {
        return Role::Hidden;
    }
    format.role(name.as_ref())
}

fn push_content(event: &Event<'_>, output: &mut Output) {
    match event {
        Event::Text(text) => output.push(&text.xml10_content()),
        Event::CData(text) => output.push(&text.xml10_content()),
        Event::GeneralRef(reference) => push_reference(reference, output),
        _ => {}
    }
}

fn push_reference(reference: &BytesRef<'_>, output: &mut Output) {
    match reference.resolve_char_ref() {
        Ok(Some(character)) => output.push(character.encode_utf8(&mut [0; 4])),
        _ => output.push(resolve_xml_entity(reference).unwrap_or(" ")),
    }
}
