//! Lists of MAPI properties, and those of them that describe a file. MS-OXTNEF §2.1.3.4

use crate::{Text, reader::Reader};

/// Ids of properties. MS-OXCMSG §2.2.2
const DISPLAY_NAME: u16 = 0x3001;
const CONTENT: u16 = 0x3701;
const SHORT_NAME: u16 = 0x3704;
const LONG_NAME: u16 = 0x3707;
const MEDIA_TYPE: u16 = 0x370e;
/// The first id of a named property. From this id on, a GUID and a name or number follow the id.
const FIRST_NAMED: u16 = 0x8000;

/// Types whose values have their length before them.
pub(crate) const OBJECT: u16 = 0x000d;
pub(crate) const LEGACY_STRING: u16 = 0x001e;
pub(crate) const UTF16_STRING: u16 = 0x001f;
pub(crate) const BINARY: u16 = 0x0102;
/// The bit of a type that makes it a list.
const MULTIPLE: u16 = 0x1000;

pub(crate) const GUID_OCTETS: usize = 16;

/// The MAPI properties that describe an attached file.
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
        read_list(&mut list, |key, kind, value| {
            if let Key::Id(id) = key {
                self.set(id, kind, value);
            }
        })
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

/// What a property is known by.
#[derive(Clone, Copy)]
pub(crate) enum Key<'a> {
    Id(u16),
    /// A named property that has a number in the set with this GUID.
    Numbered {
        guid: &'a [u8],
        number: u32,
    },
    /// A named property that has a text as its name. None of these is used.
    Named,
}

/// Reads a list of properties, and shows each value with its key and type to `visit`. `None` if the list is damaged.
pub(crate) fn read_list<'a>(
    list: &mut Reader<'a>,
    mut visit: impl FnMut(Key<'a>, u16, Reader<'a>),
) -> Option<()> {
    for _ in 0..list.u32()? {
        let kind = list.u16()?;
        let key = read_key(list)?;

        let element = kind & !MULTIPLE;
        let is_counted = matches!(element, OBJECT | LEGACY_STRING | UTF16_STRING | BINARY);
        let count = if is_counted || kind != element {
            list.u32()?
        } else {
            1
        };

        for _ in 0..count {
            let value = if is_counted {
                list.counted()?
            } else {
                list.take(padded_size(element)?)?
            };
            visit(key, element, value);
        }
    }
    Some(())
}

fn read_key<'a>(list: &mut Reader<'a>) -> Option<Key<'a>> {
    let id = list.u16()?;
    if id < FIRST_NAMED {
        return Some(Key::Id(id));
    }

    let guid = list.take(GUID_OCTETS)?.rest();
    let is_number = list.u32()? == 0;
    if is_number {
        let number = list.u32()?;
        Some(Key::Numbered { guid, number })
    } else {
        list.counted()?;
        Some(Key::Named)
    }
}

/// The padded size in bytes of a value of a type with a fixed size. MS-OXCDATA §2.11.1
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
