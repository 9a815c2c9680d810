//! Named properties: the properties whose ids differ from one PST file to the next. [MS-PST] §2.4.7

use std::{collections::HashMap, io};

use mapi::{
    APPOINTMENT_SETS, Properties,
    bytes::{slice, u16_at, u32_at, utf16},
};

use super::{nodes::Nodes, properties_of};

const NAMES_NODE: u32 = 0x61;
const GUIDS: u16 = 2;
const ENTRIES: u16 = 3;
const STRINGS: u16 = 4;
/// The number of the set PS_PUBLIC_STRINGS. Higher numbers are indexes into the file's list of GUIDs.
const PUBLIC_STRINGS: usize = 2;
/// The GUID of the property set for contacts, PSETID_Address.
const CONTACT_SET: [u8; 16] = [4, 0x20, 6, 0, 0, 0, 0, 0, 0xc0, 0, 0, 0, 0, 0, 0, 0x46];

#[derive(Default)]
pub(super) struct Names {
    /// The ids in this file of the properties of contacts, by their numbers in [MS-OXOCNTC].
    pub(super) of_contacts: HashMap<u32, u16>,
    /// The ids in this file of the named properties of appointments, by their numbers.
    pub(super) of_appointments: HashMap<u16, u16>,
    pub(super) categories: Option<u16>,
}

impl Names {
    pub(super) fn read(nodes: &mut dyn Nodes) -> io::Result<Self> {
        let streams = properties_of(nodes, NAMES_NODE)?;
        let [guids, entries, strings] =
            [GUIDS, ENTRIES, STRINGS].map(|tag| streams.bytes(tag).unwrap_or_default());

        let mut names = Self::default();
        for entry in entries.as_chunks::<8>().0 {
            let number = u32_at(entry, 0)?;
            let has_string = u16_at(entry, 4)? & 1 == 1;
            let set = usize::from(u16_at(entry, 4)? >> 1);
            let id = 0x8000 | u16_at(entry, 6)?;

            if has_string && set == PUBLIC_STRINGS {
                let at = number as usize;
                if u32_at(strings, at)? == 16 && utf16(slice(strings, at + 4, 16)?) == "Keywords" {
                    names.categories = Some(id);
                }
            } else if !has_string && set > PUBLIC_STRINGS {
                let guid = slice(guids, (set - 3) * 16, 16)?;
                if guid == CONTACT_SET {
                    names.of_contacts.insert(number, id);
                } else if APPOINTMENT_SETS.contains(&guid)
                    && let Ok(number) = u16::try_from(number)
                {
                    names.of_appointments.insert(number, id);
                }
            }
        }
        Ok(names)
    }

    /// The named properties of an appointment, by their numbers.
    pub(super) fn of_appointment(&self, item: &Properties) -> Properties {
        let mut named = Properties::default();
        named.inherit_code_page(item);
        for (number, id) in &self.of_appointments {
            if let Some(value) = item.get(*id) {
                named.set(*number, value.clone());
            }
        }
        named
    }

    pub(super) fn categories_of(&self, item: &Properties) -> Vec<String> {
        self.categories.map(|tag| item.texts(tag)).unwrap_or_default()
    }
}
