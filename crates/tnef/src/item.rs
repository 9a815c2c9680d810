//! Reads the message in a TNEF container: its properties, its recipients and the changed instances of its series. Files are left out.

use calendar::MAX_ATTENDEES;
use mapi::{APPOINTMENT_SETS, Attachment, Content, Item, Properties, Value, bytes::utf16, tag};

use crate::{
    ATTACHMENT_PROPERTIES, Attribute, CODE_PAGE, after_signature,
    properties::{BINARY, GUID_OCTETS, Key, LEGACY_STRING, OBJECT, UTF16_STRING, read_list},
    reader::Reader,
};

/// The ids of the attributes of a message, without their types. MS-OXTNEF §2.1.3.2
const OWNER: u16 = 0x0000;
const SENT_FOR: u16 = 0x0001;
const RESPONSE_REQUESTED: u16 = 0x0009;
const SUBJECT: u16 = 0x8004;
const CLASS: u16 = 0x8008;
const BODY: u16 = 0x800c;
const MESSAGE_PROPERTIES: u16 = 0x9003;
const RECIPIENTS: u16 = 0x9004;

/// The first byte of an attribute that belongs to an attachment.
const ATTACHMENT_LEVEL: u8 = 2;

/// Types of properties with a fixed size. MS-OXCDATA §2.11.1
const INTEGER: u16 = 0x0003;
const BOOLEAN: u16 = 0x000b;
const TIME: u16 = 0x0040;

/// The old names that the attribute for the message class uses for meeting messages. MS-OXTNEF
const OLD_CLASSES: [(&str, &str); 5] = [
    ("ipm.microsoft schedule.mtgreq", "IPM.Schedule.Meeting.Request"),
    ("ipm.microsoft schedule.mtgcncl", "IPM.Schedule.Meeting.Canceled"),
    ("ipm.microsoft schedule.mtgrespp", "IPM.Schedule.Meeting.Resp.Pos"),
    (
        "ipm.microsoft schedule.mtgrespa",
        "IPM.Schedule.Meeting.Resp.Tent",
    ),
    ("ipm.microsoft schedule.mtgrespn", "IPM.Schedule.Meeting.Resp.Neg"),
];

/// The message of a TNEF container.
#[derive(Default)]
pub(crate) struct Message<'a> {
    pub(crate) item: Item,
    /// Whether properties or recipients may be missing. A container that ends within its attachments is not damaged.
    pub(crate) is_damaged: bool,
    /// The list of properties of each attachment, unread.
    attachments: Vec<Reader<'a>>,
}

impl<'a> Message<'a> {
    pub(crate) fn read(mut attributes: Reader<'a>) -> Self {
        let mut message = Self::default();
        let mut older = Vec::new();

        while attributes.rest().len() >= Attribute::MIN_OCTETS {
            let is_of_attachment = attributes.rest().first() == Some(&ATTACHMENT_LEVEL);
            let Some(Attribute { id, mut value }) = Attribute::read(&mut attributes) else {
                message.is_damaged |= !is_of_attachment;
                break;
            };

            match id {
                MESSAGE_PROPERTIES => message.is_damaged |= message.add_properties(&mut value).is_none(),
                RECIPIENTS => message.is_damaged |= message.add_recipients(&mut value).is_none(),
                ATTACHMENT_PROPERTIES => message.attachments.push(value),
                _ if !is_of_attachment => older.push((id, value)),
                _ => {}
            }
        }

        // Handle the attribute OWNER last, because its meaning depends on the message class.
        older.sort_by_key(|(id, _)| *id == OWNER);
        for (id, value) in older {
            message.add_attribute(id, value);
        }

        let item = &mut message.item;
        item.named.inherit_code_page(&item.properties);
        for recipient in &mut item.recipients {
            recipient.inherit_code_page(&item.properties);
        }
        message
    }

    /// The item with its attached messages, but without the messages attached to those. The attached messages of a series hold the
    /// texts of its changed instances.
    pub(crate) fn with_attached_messages(mut self) -> Item {
        for mut list in self.attachments {
            let mut properties = Properties::default();
            let mut attached = None;
            read_list(&mut list, |key, kind, mut value| match (key, kind) {
                (Key::Id(tag::ATTACHED_DATA), OBJECT) => {
                    attached = value.take(GUID_OCTETS).and_then(|_| after_signature(value));
                }
                (Key::Id(id), TIME) => set(&mut properties, id, kind, value),
                _ => {}
            });

            if let Some(attributes) = attached {
                let content = Content::Message(Box::new(Message::read(attributes).item));
                self.item.attachments.push(Attachment { properties, content });
            }
        }
        self.item
    }

    fn add_properties(&mut self, list: &mut Reader<'a>) -> Option<()> {
        let item = &mut self.item;
        read_list(list, |key, kind, value| match key {
            Key::Id(id) => set(&mut item.properties, id, kind, value),
            Key::Numbered { guid, number } if APPOINTMENT_SETS.contains(&guid) => {
                if let Ok(number) = u16::try_from(number) {
                    set(&mut item.named, number, kind, value);
                }
            }
            Key::Numbered { .. } | Key::Named => {}
        })
    }

    fn add_recipients(&mut self, table: &mut Reader<'a>) -> Option<()> {
        for _ in 0..table.u32()? {
            // The limit allows one row more than there are attendees, because the organizer has a row, too.
            if self.item.recipients.len() > MAX_ATTENDEES {
                return None;
            }

            let mut row = Properties::default();
            read_list(table, |key, kind, value| {
                if let Key::Id(id) = key {
                    set(&mut row, id, kind, value);
                }
            })?;
            self.item.recipients.push(row);
        }
        Some(())
    }

    /// Converts a TNEF attribute to the equivalent MAPI property, unless the message already has that property. MS-OXTNEF
    fn add_attribute(&mut self, id: u16, mut value: Reader<'a>) -> Option<()> {
        let bytes = Value::Bytes(value.rest().to_vec());
        match id {
            // This is the code page of all texts in the container, whatever the properties say.
            CODE_PAGE => self
                .item
                .properties
                .set(tag::CODE_PAGE, Value::Number(value.u32()?.into())),
            CLASS => self.add_missing(tag::CLASS, Value::Text(class_of(value.rest()))),
            SUBJECT => self.add_missing(tag::SUBJECT, bytes),
            BODY => self.add_missing(tag::BODY, bytes),
            RESPONSE_REQUESTED => {
                self.add_missing(tag::RESPONSE_REQUESTED, Value::Number(value.u16()?.into()))
            }
            // Ignore the attribute OWNER in a meeting response: it names the organizer, who is not the author of the response.
            OWNER if self.item.is_a("ipm.schedule.meeting.resp") => {}
            OWNER | SENT_FOR => {
                let name = short_counted(&mut value)?;
                let typed_address = short_counted(&mut value)?;
                let address = typed_address.strip_prefix(b"SMTP:")?;
                self.add_missing(tag::AUTHOR_NAME, Value::Bytes(name.to_vec()));
                self.add_missing(tag::AUTHOR_ADDRESS, Value::Bytes(address.to_vec()));
            }
            _ => {}
        }
        Some(())
    }

    fn add_missing(&mut self, id: u16, value: Value) {
        if self.item.properties.get(id).is_none() {
            self.item.properties.set(id, value);
        }
    }
}

/// Sets a property, if its type is one that meetings use.
fn set(properties: &mut Properties, id: u16, kind: u16, mut value: Reader<'_>) {
    let bytes = value.rest();
    let converted = match kind {
        INTEGER => value
            .u32()
            .map(|number| Value::Number(number.cast_signed().into())),
        BOOLEAN => value.u16().map(|number| Value::Number(number.into())),
        TIME => bytes
            .first_chunk()
            .map(|ticks| Value::Number(i64::from_le_bytes(*ticks))),
        LEGACY_STRING | BINARY => Some(Value::Bytes(bytes.to_vec())),
        UTF16_STRING => Some(Value::Text(utf16(bytes))),
        _ => None,
    };
    if let Some(converted) = converted {
        properties.set(id, converted);
    }
}

/// A value that has its length in two bytes before it.
fn short_counted<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    let length = reader.u16()?;
    Some(reader.take(length.into())?.rest())
}

/// The class that the attribute names. An old name may follow "Microsoft Mail v3.0 ".
fn class_of(attribute: &[u8]) -> String {
    let written = String::from_utf8_lossy(attribute)
        .trim_end_matches('\0')
        .to_ascii_lowercase();
    let old = OLD_CLASSES.into_iter().find(|(old, _)| written.ends_with(old));
    old.map_or(written, |(_, class)| class.to_owned())
}
