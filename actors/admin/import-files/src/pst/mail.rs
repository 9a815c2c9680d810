//! Converts an Outlook item to a MIME message. The same item always gives the same bytes.
//!
//! A file has the header that a message arrived with, but not its body, which is put together from its parts.

use mapi::{
    Attachment, Content, Item, Properties,
    rtf::{self, Source},
    tag, text_of,
};
use message::{
    EmailAddress, Timestamp,
    compose::{BodyLayout, base64_lines, display_name, encoded_part, parameter, text_field, text_part},
    field::split_field,
    mailbox::SystemFlags,
};

use super::names::Names;

/// The domain for the addresses of people whom the file knows only by name. RFC 2606 §2
pub(super) const UNKNOWN_DOMAIN: &str = "unknown.invalid";
/// Fields of the original header that describe the original MIME body, which the PST file does not keep.
const BODY_FIELDS: [&[u8]; 6] = [
    b"mime-version",
    b"content-type",
    b"content-transfer-encoding",
    b"content-disposition",
    b"content-length",
    b"content-md5",
];
/// The longest file name or Content-ID, in bytes. When encoded, they must fit into a header line.
const MAX_PARAMETER_BYTES: usize = 300;

// Values of `tag::FLAGS`, `tag::FLAG_STATUS` and `tag::LAST_ACTION`.
const READ: i64 = 0x01;
const UNSENT: i64 = 0x08;
const FLAGGED: i64 = 2;
const REPLIED: i64 = 102;
const REPLIED_TO_ALL: i64 = 103;
const FORWARDED: i64 = 104;

#[derive(Default)]
pub(super) struct Written {
    pub(super) text: Vec<u8>,
    /// The parts that are missing from the converted message, each with the reason.
    pub(super) omitted: Vec<(String, String)>,
    /// The people who were given an address at [`UNKNOWN_DOMAIN`], because the file has none for them.
    pub(super) without_address: Vec<String>,
}

pub(super) fn write(item: &Item) -> Written {
    let mut written = Written::default();
    written.text = written.message(item);
    written
}

pub(super) fn flags(item: &Properties) -> SystemFlags {
    let bits = item.number(tag::FLAGS).unwrap_or_default();
    let is_answered = matches!(item.number(tag::LAST_ACTION), Some(REPLIED | REPLIED_TO_ALL));
    let states = [
        (bits & READ != 0, SystemFlags::SEEN),
        (bits & UNSENT != 0, SystemFlags::DRAFT),
        (
            item.number(tag::FLAG_STATUS) == Some(FLAGGED),
            SystemFlags::FLAGGED,
        ),
        (is_answered, SystemFlags::ANSWERED),
    ];
    let set = states.into_iter().filter(|(is_set, _)| *is_set);
    set.fold(SystemFlags::NONE, |all, (_, flag)| all.with(flag))
}

pub(super) fn keywords(item: &Properties, names: &Names) -> Vec<String> {
    let mut keywords = Vec::from_iter(
        names
            .categories_of(item)
            .iter()
            .map(|name| name.replace(' ', "_")),
    );
    if item.number(tag::LAST_ACTION) == Some(FORWARDED) {
        keywords.push("$Forwarded".to_owned());
    }
    keywords
}

pub(super) fn arrival(item: &Properties) -> Option<Timestamp> {
    [tag::DELIVERED, tag::SUBMITTED, tag::CREATED]
        .into_iter()
        .find_map(|tag| item.time(tag))
}

impl Written {
    fn message(&mut self, item: &Item) -> Vec<u8> {
        let header = self.header(item);
        let body = secured_body(item).unwrap_or_else(|| self.body(item));
        [header.as_bytes(), b"MIME-Version: 1.0\r\n", &body].concat()
    }

    /// Builds the header of the message: the original fields, and any missing ones from the item's properties.
    fn header(&mut self, item: &Item) -> String {
        let properties = &item.properties;
        let (mut header, names) = original_header(&properties.text(tag::HEADER).unwrap_or_default());
        let lacks = |name: &str| !names.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes()));

        if lacks("From") {
            header.extend(
                self.author(properties)
                    .map(|author| format!("From: {author}\r\n")),
            );
        }
        for (name, kind) in [("To", 1), ("Cc", 2), ("Bcc", 3)] {
            // Only the lowest four bits are the recipient type. The higher bits say whether a message is sent again.
            let is_of_kind = |it: &&Properties| it.number(tag::RECIPIENT_TYPE).unwrap_or(1) & 0xf == kind;
            let recipients = item.recipients.iter().filter(is_of_kind).filter(|_| lacks(name));
            let tags = [tag::DISPLAY_NAME, tag::SMTP_ADDRESS, tag::ADDRESS];
            let mailboxes =
                Vec::from_iter(recipients.filter_map(|it| self.mailbox(tags.map(|tag| it.text(tag)))));
            if !mailboxes.is_empty() {
                header += &format!("{name}: {}\r\n", mailboxes.join(",\r\n "));
            }
        }

        let date = properties.time(tag::SUBMITTED).or_else(|| arrival(properties));
        let importance = match properties.number(tag::IMPORTANCE) {
            Some(0) => Some("low".to_owned()),
            Some(2) => Some("high".to_owned()),
            _ => None,
        };
        for (name, value) in [
            ("Subject", item.subject()),
            ("Date", date.map(Timestamp::rfc5322)),
            ("Message-ID", properties.text(tag::MESSAGE_ID)),
            ("In-Reply-To", properties.text(tag::IN_REPLY_TO)),
            ("References", properties.text(tag::REFERENCES)),
            ("Importance", importance),
        ] {
            if let Some(value) = value.filter(|_| lacks(name)) {
                header += &text_field(name, &on_one_line(&value));
            }
        }
        header
    }

    /// The author of a message, for From. The sender differs from the author only if somebody wrote on behalf of another.
    fn author(&mut self, item: &Properties) -> Option<String> {
        let tags = [tag::AUTHOR_NAME, tag::AUTHOR_SMTP_ADDRESS, tag::AUTHOR_ADDRESS];
        let [name, smtp, native] = tags.map(|tag| item.text(tag));
        let tags = [tag::SENDER_NAME, tag::SENDER_SMTP_ADDRESS, tag::SENDER_ADDRESS];
        let [sender_name, sender_smtp, sender_native] = tags.map(|tag| item.text(tag));

        let is_sender = if native.is_some() {
            native == sender_native
        } else {
            name.is_none() || name == sender_name
        };
        if is_sender {
            self.mailbox([
                name.or(sender_name),
                smtp.or(sender_smtp),
                native.or(sender_native),
            ])
        } else {
            self.mailbox([name, smtp, native])
        }
    }

    /// Formats a name and an address for a header field. `native` is an address of SMTP, or one of Exchange such as
    /// `/o=Acme/cn=Recipients/cn=jo`.
    fn mailbox(&mut self, [name, smtp, native]: [Option<String>; 3]) -> Option<String> {
        let texts = [&smtp, &native, &name]
            .map(Option::as_deref)
            .into_iter()
            .flatten();
        let mut addresses = texts.map(|text| text.trim_matches([' ', '\'', '<', '>']));
        let address = addresses.find(|text| text.contains('@') && EmailAddress::parse_utf8(text).is_ok());

        let address = if let Some(address) = address {
            address.to_owned()
        } else {
            let known = native.as_ref().or(name.as_ref())?;
            self.without_address.push(name.as_ref().unwrap_or(known).clone());
            let alias = known.rsplit('=').next().unwrap_or_default().chars().take(64);
            let local = String::from_iter(alias.map(|it| if it.is_ascii_alphanumeric() { it } else { '_' }));
            format!("{}@{UNKNOWN_DOMAIN}", if local.is_empty() { "_" } else { &local })
        };

        let name = name
            .as_deref()
            .filter(|name| name.trim_matches('\'') != address)
            .unwrap_or_default();
        Some(format!("{}<{address}>", display_name(&on_one_line(name))))
    }

    fn body(&mut self, item: &Item) -> Vec<u8> {
        let properties = &item.properties;
        let mut plain = properties
            .text(tag::BODY)
            .or_else(|| properties.text(tag::REPORT_TEXT));
        let mut html = properties
            .get(tag::HTML)
            .and_then(|it| text_of(it, properties.number(tag::HTML_CODE_PAGE)));
        let mut layout = BodyLayout::default();

        let compressed = properties
            .bytes(tag::RTF)
            .filter(|it| html.is_none() && !it.is_empty());
        match compressed.map(rtf::decompress) {
            None => {}
            Some(None) => self
                .omitted
                .push(("its formatted text".to_owned(), "the RTF is damaged".to_owned())),
            Some(Some(document)) => match rtf::read(&document) {
                (Source::Html, text) => html = Some(text),
                (source, text) => {
                    plain = plain.or(Some(text));
                    if source == Source::RichText {
                        layout.files.push(file_part(
                            "application/rtf",
                            "body.rtf",
                            "attachment",
                            "",
                            &document,
                        ));
                    }
                }
            },
        }

        for attachment in &item.attachments {
            self.attach(attachment, html.as_deref().unwrap_or_default(), &mut layout);
        }
        layout.plain = plain.map(|text| text_part("Content-Type: text/plain; charset=utf-8\r\n", &text));
        layout.html = html.map(|text| text_part("Content-Type: text/html; charset=utf-8\r\n", &text));
        layout.write("")
    }

    fn attach(&mut self, attachment: &Attachment, html: &str, layout: &mut BodyLayout) {
        let name = attachment.name();
        match &attachment.content {
            Content::Missing(why) => self.omitted.push((format!("attachment {name:?}"), why.clone())),
            Content::Message(item) => {
                if ["ipm.contact", "ipm.appointment", "ipm.task", "ipm.distlist"]
                    .iter()
                    .any(|it| item.is_a(it))
                {
                    let why =
                        "of an attached contact, appointment or task only the subject and the text are read";
                    self.omitted
                        .push((format!("attachment {name:?}"), why.to_owned()));
                }
                layout.files.push(message_part(&self.message(item)));
            }
            Content::File(bytes) => {
                let media = media_type(attachment);
                let id = attachment.properties.text(tag::CONTENT_ID).unwrap_or_default();
                let id = id.trim_matches([' ', '<', '>']);
                if media == "message/rfc822" {
                    layout.files.push(message_part(bytes));
                } else if !id.is_empty() && html.contains(&format!("cid:{id}")) {
                    layout.inline.push(file_part(&media, &name, "inline", id, bytes));
                } else {
                    layout
                        .files
                        .push(file_part(&media, &name, "attachment", id, bytes));
                }
            }
        }
    }
}

/// The fields of the original header that still apply to the converted message, and their names.
fn original_header(text: &str) -> (String, Vec<Vec<u8>>) {
    let mut header = String::new();
    let mut names = Vec::new();
    let mut is_kept = false;

    // Exchange puts a line of its own before the header, and the headers of the parts after it.
    for line in text.trim_start().lines().take_while(|line| !line.is_empty()) {
        if !line.starts_with([' ', '\t']) {
            let name = split_field(line.as_bytes()).map(|(name, _)| name);
            let name = name.filter(|name| !BODY_FIELDS.contains(&name.as_slice()));
            is_kept = name.is_some();
            names.extend(name);
        }
        if is_kept && !line.trim().is_empty() {
            header += &line.replace('\r', " ");
            header += "\r\n";
        }
    }
    (header, names)
}

/// A message of S/MIME has its whole body in its only attachment. [MS-OXOSMIME] §2.1
fn secured_body(item: &Item) -> Option<Vec<u8>> {
    let [attachment] = item.attachments.as_slice() else {
        return None;
    };
    let Content::File(bytes) = &attachment.content else {
        return None;
    };

    if item.is_a("ipm.note.smime.multipartsigned") {
        let mut fields = search::decode::fields(bytes.get(..4096).unwrap_or(bytes));
        return fields
            .any(|(name, _)| name == b"content-type")
            .then(|| bytes.clone());
    }
    item.is_a("ipm.note.smime")
        .then(|| file_part("application/pkcs7-mime", "smime.p7m", "attachment", "", bytes))
}

fn media_type(attachment: &Attachment) -> String {
    let media = attachment
        .properties
        .text(tag::MEDIA_TYPE)
        .unwrap_or_default()
        .to_ascii_lowercase();
    let media = media.split(';').next().unwrap_or_default().trim();
    let is_token = |text: &str| {
        (1..128).contains(&text.len())
            && text
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "+-._".contains(it))
    };
    if media
        .split_once('/')
        .is_some_and(|(main, sub)| is_token(main) && is_token(sub) && main != "multipart")
    {
        return media.to_owned();
    }

    // Outlook gives no type to what its user attaches. Clients need one to show a picture.
    let name = attachment.name().to_ascii_lowercase();
    let media = match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("jpg" | "jpeg") => "image/jpeg",
        Some("png") => "image/png",
        Some("gif") => "image/gif",
        Some("pdf") => "application/pdf",
        _ => "application/octet-stream",
    };
    media.to_owned()
}

fn file_part(media: &str, name: &str, disposition: &str, id: &str, bytes: &[u8]) -> Vec<u8> {
    let mut header = format!("Content-Type: {media}\r\nContent-Disposition: {disposition}");

    // Shorten a long file name at its beginning, because the extension at its end says what the file is.
    let name = on_one_line(name);
    let start = name.ceil_char_boundary(name.len().saturating_sub(MAX_PARAMETER_BYTES));
    if !name.is_empty() {
        header += &parameter("filename", name.split_at(start).1);
    }
    header += "\r\n";

    if (1..=MAX_PARAMETER_BYTES).contains(&id.len()) {
        header += &format!("Content-ID: <{}>\r\n", on_one_line(id));
    }
    encoded_part(&header, "base64", base64_lines(bytes).as_bytes())
}

fn message_part(message: &[u8]) -> Vec<u8> {
    let encoding = if message.is_ascii() { "7bit" } else { "8bit" };
    encoded_part(
        "Content-Type: message/rfc822\r\nContent-Disposition: attachment\r\n",
        encoding,
        message,
    )
}

fn on_one_line(text: &str) -> String {
    text.replace(char::is_control, " ").trim().to_owned()
}
