//! Decodes the parts of a message that the signals look at. The work is linear in its size, and the memory is bounded.

use message::{
    Structure,
    structure::{ImapAddress, MimePart, PartKind, StructureScanner},
};
use search::decode;

/// Text is read only in this many bytes at the beginning of a message. The names of attachments are read everywhere.
const MAX_KEPT: usize = 128 << 10;
/// The most characters of a header field that are examined.
const MAX_FIELD: usize = 512;
/// How many encoded bytes at the beginning of an attachment are read to detect its type.
const FILE_BEGINNING: usize = 512;

/// The fields that are read besides those of the envelope.
const FIELDS: [&str; 10] = [
    "date",
    "importance",
    "list-post",
    "list-unsubscribe",
    "references",
    "thread-index",
    "user-agent",
    "x-mailer",
    "x-msmail-priority",
    "x-priority",
];

/// Reads a message in pieces.
pub struct Examiner {
    beginning: Vec<u8>,
    scanner: StructureScanner,
}

impl Default for Examiner {
    fn default() -> Self {
        Self {
            beginning: Vec::new(),
            scanner: StructureScanner::new(),
        }
    }
}

impl Examiner {
    /// Takes the next octets.
    pub fn feed(&mut self, octets: &[u8]) {
        let room = MAX_KEPT - self.beginning.len();
        self.beginning
            .extend_from_slice(octets.get(..room).unwrap_or(octets));
        self.scanner.feed(octets);
    }

    /// Ends the message.
    #[must_use]
    pub fn finish(self) -> Letter {
        Letter::of(&self.beginning, &self.scanner.finish())
    }
}

/// An address in the header.
#[derive(Clone, Debug, Default)]
pub struct Mailbox {
    /// The display name; empty if there is none.
    pub name: String,
    /// The address in lower case. It need not be valid.
    pub address: String,
}

impl Mailbox {
    fn all(list: &[ImapAddress]) -> Vec<Self> {
        let mailbox = |address: &ImapAddress| {
            let ImapAddress::Mailbox { name, .. } = address else {
                return None;
            };
            Some(Self {
                name: name
                    .as_ref()
                    .map(|name| field_text(name.as_bytes()))
                    .unwrap_or_default(),
                address: address.text()?.to_lowercase(),
            })
        };
        list.iter().filter_map(mailbox).collect()
    }

    /// The domain of the address; empty if it has none.
    #[must_use]
    pub fn domain(&self) -> &str {
        self.address.rsplit_once('@').map_or("", |(_, domain)| domain)
    }
}

/// An attachment.
pub(crate) struct AttachedFile {
    /// The file name, in lower case.
    pub(crate) name: String,
    /// The first bytes of the file. Empty if the file comes late in the message.
    pub(crate) beginning: Vec<u8>,
}

/// A decoded message.
#[derive(Default)]
pub struct Letter {
    /// The first address in From.
    pub author: Mailbox,
    /// The value of In-Reply-To.
    pub in_reply_to: String,
    pub(crate) reply_to: Vec<Mailbox>,
    /// The addresses in To and Cc.
    pub(crate) recipients: Vec<Mailbox>,
    pub(crate) subject: String,
    fields: Vec<(&'static str, String)>,
    /// What a reader sees, without quoted lines.
    pub(crate) text: String,
    pub(crate) html: String,
    pub(crate) has_plain_text: bool,
    /// Whether a text goes on after the octets that are read.
    pub(crate) is_cut: bool,
    pub(crate) is_report: bool,
    pub(crate) files: Vec<AttachedFile>,
}

impl Letter {
    fn of(beginning: &[u8], structure: &Structure) -> Self {
        let envelope = &structure.envelope;
        let text = |value: &Option<message::structure::RawText>| {
            value
                .as_ref()
                .map(|it| field_text(it.as_bytes()))
                .unwrap_or_default()
        };
        let mut letter = Self {
            author: Mailbox::all(&envelope.from)
                .into_iter()
                .next()
                .unwrap_or_default(),
            in_reply_to: text(&envelope.in_reply_to),
            reply_to: Mailbox::all(&envelope.reply_to),
            recipients: [Mailbox::all(&envelope.to), Mailbox::all(&envelope.cc)].concat(),
            subject: text(&envelope.subject),
            ..Self::default()
        };
        let Some(whole) = structure.parts.first() else {
            return letter;
        };

        letter.is_report = whole.media.as_str() == "multipart/report";
        letter.read_fields(within(beginning, 0, whole.body_start));
        letter.read_parts(beginning, &structure.parts);
        letter
    }

    fn read_fields(&mut self, header: &[u8]) {
        for field in message::field::split_header(header) {
            let Some((name, value)) = memchr::memchr(b':', field).map(|colon| field.split_at(colon)) else {
                continue;
            };
            let known = FIELDS
                .into_iter()
                .find(|known| name.eq_ignore_ascii_case(known.as_bytes()));
            if let Some(name) = known.filter(|name| self.field(name).is_none()) {
                self.fields
                    .push((name, field_text(value.get(1..).unwrap_or_default())));
            }
        }
    }

    fn read_parts(&mut self, beginning: &[u8], parts: &[MimePart]) {
        // The text of an attached message is not the sender's own.
        let mut attached_until = 0;
        let mut plain = String::new();
        let mut shown = String::new();
        for part in parts {
            let body = within(beginning, part.body_start, part.body_end);
            match (&part.kind, decode::file_name(part)) {
                (PartKind::Message(_), _) => attached_until = attached_until.max(part.body_end),
                (PartKind::Multipart, _) => {}
                (PartKind::Leaf, Some(name)) => self.files.push(AttachedFile {
                    name: name.to_lowercase(),
                    beginning: decode::body(&part.encoding, body.get(..FILE_BEGINNING).unwrap_or(body)),
                }),
                (PartKind::Leaf, None) if part.body_start < attached_until => {}
                (PartKind::Leaf, None) if part.media.as_str() == "text/html" => {
                    let html = decode::text(part, body);
                    shown += &search::html_to_text(&html);
                    self.html += &html;
                    self.is_cut |= part.body_end > beginning.len() as u64;
                }
                (PartKind::Leaf, None) if part.media.as_str() == "text/plain" => {
                    plain += &decode::text(part, body);
                    self.has_plain_text = true;
                    self.is_cut |= part.body_end > beginning.len() as u64;
                }
                (PartKind::Leaf, None) => {}
            }
        }

        // Only plain text marks its quotes. If there are none, HTML is what readers see, and the plain text may be a decoy.
        if plain.starts_with('>') || plain.contains("\n>") {
            let own = plain.lines().filter(|line| !line.starts_with('>'));
            shown = own.flat_map(|line| [line, "\n"]).collect();
        } else if shown.trim().is_empty() {
            shown = plain;
        }
        self.text = shown;
    }

    /// The value of one of the [`FIELDS`].
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        let (_, value) = self.fields.iter().find(|(known, _)| *known == name)?;
        Some(value)
    }

    /// The domain in From.
    #[must_use]
    pub fn author_domain(&self) -> &str {
        self.author.domain()
    }

    /// Whether the message comes through a list to which readers can write. Such lists change From and Reply-To.
    #[must_use]
    pub fn is_discussion(&self) -> bool {
        self.field("list-post").is_some_and(|post| post.contains('<'))
    }

    pub(crate) fn is_newsletter(&self) -> bool {
        self.field("list-unsubscribe").is_some() && !self.is_discussion()
    }

    pub(crate) fn is_reply(&self) -> bool {
        !self.in_reply_to.is_empty() || self.field("references").is_some_and(|ids| !ids.is_empty())
    }

    /// Whether all of the message's text was read, and it has fewer than `characters` characters.
    pub(crate) fn is_shorter_than(&self, characters: usize) -> bool {
        let mut visible = self.text.chars().filter(|it| !it.is_whitespace());
        !self.is_cut && visible.nth(characters).is_none()
    }
}

fn within(octets: &[u8], start: u64, end: u64) -> &[u8] {
    let end = octets.len().min(end as usize);
    octets.get(start as usize..end).unwrap_or_default()
}

fn field_text(value: &[u8]) -> String {
    decode::header_value(value)
        .trim()
        .chars()
        .take(MAX_FIELD)
        .collect()
}
