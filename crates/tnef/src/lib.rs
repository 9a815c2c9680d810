//! Finds the files and the meeting in `winmail.dat`, the Transport Neutral Encapsulation Format of Outlook and Exchange. MS-OXTNEF
//!
//! Files are stored in it unchanged, so nothing is copied: a file is a range of the input. Checksums are ignored,
//! because real files have wrong ones.

mod item;
mod meeting;
mod properties;
mod reader;
#[cfg(test)]
mod tests;

use std::ops::Range;

pub use self::meeting::{MAX_MEETING_BYTES, is_container, meeting};
use self::{properties::Properties, reader::Reader};

const SIGNATURE: u32 = 0x223e_9f78;
/// The most files that are listed for one container.
pub const MAX_FILES: usize = 200;
/// The deepest nesting of attached messages.
const MAX_DEPTH: usize = 8;
/// The most bytes of a name or media type that are read.
const MAX_TEXT_OCTETS: usize = 1024;

/// The ids of attributes, without their types. MS-OXTNEF §2.1.3.2
const CODE_PAGE: u16 = 0x9007;
const ATTACHMENT_START: u16 = 0x9002;
const ATTACHMENT_TITLE: u16 = 0x8010;
const ATTACHMENT_DATA: u16 = 0x800f;
const ATTACHMENT_PROPERTIES: u16 = 0x9005;

/// A file in a TNEF container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackedFile {
    /// The name, as the sender has chosen it.
    pub name: Option<String>,
    /// The media type, as the sender has chosen it.
    pub media_type: Option<String>,
    /// The byte range of the file's content in the container.
    pub content: Range<usize>,
}

/// What a TNEF container holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    /// The container's files, and those of attached messages.
    pub files: Vec<PackedFile>,
    /// Whether files may be missing, because the container is damaged or exceeds a limit.
    pub is_incomplete: bool,
}

/// Lists the files of a container; `None` if the octets are something else.
#[must_use]
pub fn unpack(container: &[u8]) -> Option<Contents> {
    let attributes = after_signature(Reader::new(container))?;

    let mut contents = Contents::default();
    contents.add_message(attributes, 0);
    Some(contents)
}

fn after_signature(mut reader: Reader<'_>) -> Option<Reader<'_>> {
    let signature = reader.u32()?;
    let _legacy_key = reader.u16()?;
    (signature == SIGNATURE).then_some(reader)
}

impl Contents {
    fn add_message(&mut self, mut attributes: Reader<'_>, depth: usize) {
        let mut code_page = None;
        let mut attachment = Attachment::default();

        // Some programs leave a line end after the last attribute.
        while attributes.rest().len() >= Attribute::MIN_OCTETS {
            let Some(Attribute { id, mut value }) = Attribute::read(&mut attributes) else {
                self.is_incomplete = true;
                break;
            };

            match id {
                CODE_PAGE => code_page = value.u32(),
                ATTACHMENT_START => self.add(std::mem::take(&mut attachment), code_page, depth),
                ATTACHMENT_TITLE => attachment.title = Some(Text::Legacy(value.rest())),
                ATTACHMENT_DATA => attachment.data = Some(value),
                ATTACHMENT_PROPERTIES => {
                    self.is_incomplete |= attachment.properties.read(value).is_none();
                }
                _ => {}
            }
        }

        self.add(attachment, code_page, depth);
    }

    fn add(&mut self, attachment: Attachment<'_>, code_page: Option<u32>, depth: usize) {
        let Attachment {
            title,
            data,
            properties,
        } = attachment;

        // Beside an attached message or object, the attribute has only a note for old programs.
        let Some(content) = properties.content.or(data) else {
            return;
        };

        let attached_message = after_signature(content);
        if self.files.len() == MAX_FILES || (attached_message.is_some() && depth == MAX_DEPTH) {
            self.is_incomplete = true;
        } else if let Some(attributes) = attached_message {
            self.add_message(attributes, depth + 1);
        } else {
            let decode = |text: Option<Text<'_>>| text?.decode(code_page);
            let names = [
                properties.long_name,
                properties.short_name,
                title,
                properties.display_name,
            ];
            self.files.push(PackedFile {
                name: names.into_iter().find_map(decode),
                media_type: decode(properties.media_type),
                content: content.range(),
            });
        }
    }
}

struct Attribute<'a> {
    id: u16,
    value: Reader<'a>,
}

impl<'a> Attribute<'a> {
    /// The smallest attribute, in bytes: level, id, type, length and checksum.
    const MIN_OCTETS: usize = 11;

    fn read(reader: &mut Reader<'a>) -> Option<Self> {
        let _level = reader.take(1)?;
        let id = reader.u16()?;
        let _type = reader.u16()?;
        let length = reader.u32()?;
        let value = reader.take(length as usize)?;
        let _checksum = reader.u16();
        Some(Self { id, value })
    }
}

/// The attributes of one attachment, which come in any order.
#[derive(Default)]
struct Attachment<'a> {
    title: Option<Text<'a>>,
    data: Option<Reader<'a>>,
    properties: Properties<'a>,
}

/// A string that ends with a zero.
#[derive(Clone, Copy)]
enum Text<'a> {
    /// Text in the code page of its message.
    Legacy(&'a [u8]),
    Utf16(&'a [u8]),
}

impl Text<'_> {
    /// Decodes the text; `None` if it is empty.
    fn decode(self, code_page: Option<u32>) -> Option<String> {
        let (label, octets) = match self {
            Self::Legacy(octets) => (code_page.map(|number| format!("cp{number}")), octets),
            Self::Utf16(octets) => (Some("utf-16le".to_owned()), octets),
        };
        let octets = octets.get(..MAX_TEXT_OCTETS).unwrap_or(octets);

        // With the label UTF-8, text that is not valid has its character set guessed.
        let mut labels = label.as_deref().into_iter().chain(["utf-8"]);
        let text = labels.find_map(|label| search::decode::charset(label.as_bytes(), octets))?;
        let text = text.split('\0').next()?;
        (!text.is_empty()).then(|| text.to_owned())
    }
}
