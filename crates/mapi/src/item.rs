//! A message, contact or appointment with its recipients and attachments. [MS-OXCMSG]

use crate::{Properties, tag};

/// The GUIDs of PSETID_Appointment, PSETID_Common and PSETID_Meeting. No number that is read occurs in two of these sets.
pub const APPOINTMENT_SETS: [&[u8]; 3] = [
    b"\x02\x20\x06\0\0\0\0\0\xc0\0\0\0\0\0\0\x46",
    b"\x08\x20\x06\0\0\0\0\0\xc0\0\0\0\0\0\0\x46",
    b"\x90\xda\xd8\x6e\x0b\x45\x1b\x10\x98\xda\0\xaa\0\x3f\x13\x05",
];

/// A message, a contact or an appointment.
#[derive(Default)]
pub struct Item {
    /// The item's MAPI properties, by their ids.
    pub properties: Properties,
    /// The item's named properties from the [`APPOINTMENT_SETS`], by their numbers.
    pub named: Properties,
    /// The rows of the item's table of recipients.
    pub recipients: Vec<Properties>,
    /// The item's files and attached items. A changed instance of a series is an attached item, too.
    pub attachments: Vec<Attachment>,
}

/// A file or an item that is attached to an item.
pub struct Attachment {
    /// The attachment's MAPI properties, such as its name and media type.
    pub properties: Properties,
    /// What is attached.
    pub content: Content,
}

/// What an attachment holds.
pub enum Content {
    /// The bytes of a file.
    File(Vec<u8>),
    /// An attached item.
    Message(Box<Item>),
    /// The reason why the content cannot be read.
    Missing(String),
}

impl Item {
    /// Whether the item has this class, in lower case, or one that is derived from it.
    pub fn is_a(&self, class: &str) -> bool {
        let own = self
            .properties
            .text(tag::CLASS)
            .unwrap_or_default()
            .to_ascii_lowercase();
        own.strip_prefix(class)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// The subject, with a prefix such as "Re: ".
    pub fn subject(&self) -> Option<String> {
        let subject = self.properties.text(tag::SUBJECT)?;
        // A subject may begin with the marker U+0001 and the length of a prefix such as "Re: ". Skip both.
        let skipped = if subject.starts_with('\u{1}') { 2 } else { 0 };
        Some(subject.chars().skip(skipped).collect())
    }

    /// A short name of the item, for reports.
    pub fn title(&self) -> String {
        let title = self.subject().or_else(|| self.properties.text(tag::DISPLAY_NAME));
        title.unwrap_or_default().chars().take(80).collect()
    }
}

impl Attachment {
    /// The name of the file; empty if it has none.
    pub fn name(&self) -> String {
        let tags = [tag::FILE_NAME, tag::SHORT_FILE_NAME, tag::DISPLAY_NAME];
        tags.into_iter()
            .find_map(|tag| self.properties.text(tag))
            .unwrap_or_default()
    }
}
