//! The MAPI properties of an attachment. MS-OXTNEF §2.1.3.4

use crate::{Text, reader::Reader};

/// Ids of properties. MS-OXCMSG §2.2.2
const DISPLAY_NAME: u16 = 0x3001;
const CONTENT: u16 = 0x3701;
const SHORT_NAME: u16 = 0x3704;
const LONG_NAME: u16 = 0x3707;
const MEDIA_TYPE: u16 = 0x370e;
/// From here on, a GUID and a name or number follow the id.
const FIRST_NAMED: u16 = 0x8000;

/// Types whose values have their length before them.
const OBJECT: u16 = 0x000d;
const LEGACY_STRING: u16 = 0x001e;
const UTF16_STRING: u16 = 0x001f;
const BINARY: u16 = 0x0102;
/// The bit of a type that makes it a list.
const MULTIPLE: u16 = 0x1000;

const GUID_OCTETS: usize = 16;

/// Those that describe a file.
#[derive(Default)]
pub(crate) struct Properties<'a> {
    pub(crate) long_name: Option<Text<'a>>,
    pub(crate) short_name: Option<Text<'a>>,
    pub(crate) display_name: Option<Text<'a>>,
    pub(crate) media_type: Option<Text<'a>>,
    pub(crate) content: Option<Reader<'a>>,
}

impl<'a> Properties<'a> {
    /// Reads a list of properties. `None` if it is damaged; those before the damage are kept.
    pub(crate) fn read(&mut self, mut list: Reader<'a>) -> Option<()> {
        for _ in 0..list.u32()? {
            let kind = list.u16()?;
            let id = list.u16()?;
            if id >= FIRST_NAMED {
                skip_name(&mut list)?;
            }

            let element = kind & !MULTIPLE;
            let is_counted = matches!(element, OBJECT | LEGACY_STRING | UTF16_STRING | BINARY);
            let count = if is_counted || kind != element {
                list.u32()?
            } else {
                1
            };

            for _ in 0..count {
                if is_counted {
                    self.set(id, element, list.counted()?);
                } else {
                    list.take(padded_size(element)?)?;
                }
            }
        }
        Some(())
    }

    fn set(&mut self, id: u16, kind: u16, mut value: Reader<'a>) {
        let text = match kind {
            LEGACY_STRING => Some(Text::Legacy(value.rest())),
            UTF16_STRING => Some(Text::Utf16(value.rest())),
            _ => None,
        };

        match id {
            LONG_NAME => self.long_name = text,
            SHORT_NAME => self.short_name = text,
            DISPLAY_NAME => self.display_name = text,
            MEDIA_TYPE => self.media_type = text,
            // An object begins with the id of its interface.
            CONTENT if kind == OBJECT => self.content = value.take(GUID_OCTETS).map(|_| value),
            CONTENT => self.content = Some(value),
            _ => {}
        }
    }
}

fn skip_name(list: &mut Reader<'_>) -> Option<()> {
    list.take(GUID_OCTETS)?;
    let is_number = list.u32()? == 0;
    if is_number {
        list.take(4)?;
    } else {
        list.counted()?;
    }
    Some(())
}

/// The octets of a value of a type with a fixed size. MS-OXCDATA §2.11.1
const fn padded_size(kind: u16) -> Option<usize> {
    match kind {
        // Null, integers of 16 and 32 bits, a float, an error code, a boolean.
        0x0001..=0x0004 | 0x000a | 0x000b => Some(4),
        // A double, currency, two kinds of time, an integer of 64 bits.
        0x0005..=0x0007 | 0x0014 | 0x0040 => Some(8),
        0x0048 => Some(GUID_OCTETS),
        _ => None,
    }
}
