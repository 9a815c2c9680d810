//! A message in pieces that can be replaced, for drafts and for replies that quote a stored message.

use activesync::{
    BodyType, Element,
    tags::{base, email, email2},
};
use mail_api::{is_attachment, parts};
use message::{
    Structure,
    compose::{BodyLayout, base64_lines, display_name, encoded_part, parameter, text_field},
};
use operation_schema::Problem;
use search::decode;
use smtp_server::direct::with_crlf;

use crate::{
    client::fact,
    email::{html_to_text, is_inline, name_of, text_parts, text_to_html},
};

#[derive(Default)]
pub(crate) struct Composition {
    /// The message's complete header fields, except the `Content-` fields.
    fields: Vec<Vec<u8>>,
    plain: Option<String>,
    html: Option<String>,
    attachments: Vec<AttachedPart>,
}

struct AttachedPart {
    /// The MIME part, including its header.
    entity: Vec<u8>,
    /// Whether the HTML body may show this attachment inline.
    is_inline: bool,
    /// The part's number in the message that it was read from.
    number: Option<usize>,
    /// The `ClientId` given by the client that added the attachment.
    client_id: Option<String>,
}

/// How a client identifies an attachment: by its part number in the version of the message that the client knows, or by its `ClientId`.
pub(crate) type AttachmentName = (Option<usize>, Option<String>);

/// Splits a header into complete fields: the `Content-` fields, and all others.
fn divide(header: &[u8]) -> (Vec<Vec<u8>>, Vec<Vec<u8>>) {
    let mut fields = Vec::<Vec<u8>>::new();
    for line in header
        .split_inclusive(|octet| *octet == b'\n')
        .filter(|line| !line.trim_ascii().is_empty())
    {
        match (line, fields.last_mut()) {
            ([b' ' | b'\t', ..], Some(field)) => field.extend(line),
            _ => fields.push(line.to_vec()),
        }
    }
    fields.retain(|field| !begins_with(field, "mime-version:"));
    fields
        .into_iter()
        .partition(|field| begins_with(field, "content-"))
}

fn begins_with(field: &[u8], start: &str) -> bool {
    field
        .get(..start.len())
        .is_some_and(|it| it.eq_ignore_ascii_case(start.as_bytes()))
}

impl Composition {
    /// Takes a message apart. Its lines end with CRLF.
    pub(crate) fn of(message: &[u8]) -> Self {
        let structure = Structure::of(message);
        let slice = |start: u64, end: u64| message.get(start as usize..end as usize).unwrap_or_default();
        let text = |media| {
            let texts = text_parts(&structure, media)
                .map(|part| decode::text(part, slice(part.body_start, part.body_end)));
            texts.reduce(|all, next| all + "\r\n" + &next)
        };
        let attachments = parts(&structure)
            .filter(|(_, part)| is_attachment(part))
            .map(|(number, part)| {
                let (header, _) = divide(slice(part.header_start, part.body_start));
                AttachedPart {
                    entity: [
                        &header.concat(),
                        &b"\r\n"[..],
                        slice(part.body_start, part.body_end),
                    ]
                    .concat(),
                    is_inline: is_inline(part),
                    number: Some(number),
                    client_id: None,
                }
            });
        Self {
            fields: divide(slice(0, structure.parts.first().map_or(0, |top| top.body_start))).1,
            plain: text("text/plain"),
            html: text("text/html"),
            attachments: attachments.collect(),
        }
    }

    /// Appends the text of another message, with the images in it, and if it is forwarded all its attachments.
    pub(crate) fn quote(&mut self, original: Self, is_forwarded: bool) {
        let plain = |it: &Self| {
            it.plain
                .clone()
                .or_else(|| it.html.as_deref().map(html_to_text))
                .unwrap_or_default()
        };
        let html = |it: &Self| it.html.clone().unwrap_or_else(|| text_to_html(&plain(it)));
        if self.html.is_some() || original.html.is_some() {
            self.html = Some(format!(
                "{}\r\n<blockquote type=\"cite\">{}</blockquote>",
                html(self),
                html(&original)
            ));
        }
        let mark = if is_forwarded { "" } else { "> " };
        let quoted = String::from_iter(plain(&original).lines().map(|line| format!("{mark}{line}\r\n")));
        self.plain = Some(format!("{}\r\n{quoted}", plain(self).trim_end()));
        self.attachments.extend(
            original
                .attachments
                .into_iter()
                .filter(|part| is_forwarded || part.is_inline),
        );
    }

    pub(crate) fn has_field(&self, name: &str) -> bool {
        self.fields
            .iter()
            .any(|field| begins_with(field, &format!("{name}:")))
    }

    pub(crate) fn remove_field(&mut self, name: &str) {
        self.fields
            .retain(|field| !begins_with(field, &format!("{name}:")));
    }

    pub(crate) fn set_field(&mut self, name: &str, value: &str) {
        let field = text_field(name, &value.replace(char::is_control, " "));
        self.remove_field(name);
        self.fields
            .extend((!value.trim().is_empty()).then(|| field.into_bytes()));
    }

    /// Sets a field of addresses, which clients separate by commas or semicolons.
    pub(crate) fn set_addresses(&mut self, name: &str, list: &str) {
        let mut is_quoted = false;
        let list = String::from_iter(list.chars().map(|it| {
            is_quoted ^= it == '"';
            match it {
                ';' if !is_quoted => ',',
                _ if it.is_control() => ' ',
                _ => it,
            }
        }));
        let parsed = Structure::of(format!("To: {list}\r\n\r\n").as_bytes())
            .envelope
            .to;
        let written = |it| {
            Some(format!(
                "{}<{}>",
                display_name(&fact(&name_of(it).unwrap_or_default())),
                it.text()?
            ))
        };
        let list = Vec::from_iter(parsed.iter().filter_map(written)).join(",\r\n ");
        self.remove_field(name);
        self.fields
            .extend((!list.is_empty()).then(|| format!("{name}: {list}\r\n").into_bytes()));
    }

    /// Makes the changes that a client sends for a draft. Fields that the client does not name stay unchanged. MS-ASEMAIL §3.2.5.4
    pub(crate) fn edit(&mut self, data: &Element) -> Result<(), Problem> {
        if let Some(body) = data.child(base::Body) {
            let text = Some(body.text_of(base::Data).unwrap_or_default().to_owned());
            match body.number::<u8>(base::Type) {
                Some(kind) if kind == BodyType::Html as u8 => (self.plain, self.html) = (None, text),
                Some(kind) if kind == BodyType::Plain as u8 => (self.plain, self.html) = (text, None),
                Some(kind) if kind == BodyType::Mime as u8 => {
                    *self = Self::of(&with_crlf(
                        &body.child(base::Data).map(Element::octets).unwrap_or_default(),
                    ));
                }
                _ => return Err(Problem::usage("the body has an unknown type")),
            }
        }
        for (tag, name) in [
            (email::To, "To"),
            (email::Cc, "Cc"),
            (email2::Bcc, "Bcc"),
            (email::ReplyTo, "Reply-To"),
        ] {
            data.text_of(tag)
                .into_iter()
                .for_each(|list| self.set_addresses(name, list));
        }
        if let Some(subject) = data.text_of(email::Subject) {
            self.set_field("Subject", subject);
        }
        if let Some(level) = data.number::<usize>(email::Importance) {
            self.set_field("Importance", ["low", "", "high"].get(level).unwrap_or(&""));
        }

        // After a lost answer, the client adds the same attachments again.
        for change in data.inside(base::Attachments) {
            if let Some(id) = change.text_of(base::ClientId) {
                self.attachments
                    .retain(|part| part.client_id.as_deref() != Some(id));
            }
        }
        for change in data.inside(base::Attachments) {
            match change
                .text_of(base::FileReference)
                .and_then(|it| it.rsplit(':').next()?.parse().ok())
            {
                Some(number) if change.tag == base::Delete => {
                    self.attachments.retain(|part| part.number != Some(number))
                }
                _ if change.tag == base::Add => self.attachments.push(AttachedPart::of(change)),
                _ => return Err(Problem::usage("the change of an attachment is unknown")),
            }
        }
        Ok(())
    }

    /// The names of the attachments, in the order in which [`Self::write`] writes them.
    pub(crate) fn attachment_names(&self) -> Vec<AttachmentName> {
        let mut parts = Vec::from_iter(&self.attachments);
        parts.sort_by_key(|part| !part.is_inline);
        parts
            .iter()
            .map(|part| (part.number, part.client_id.clone()))
            .collect()
    }

    /// Gives the attachments the names that they had before the message was written and read again.
    pub(crate) fn rename_attachments(&mut self, names: Vec<AttachmentName>) {
        for (part, (number, client_id)) in self.attachments.iter_mut().zip(names) {
            part.number = number;
            part.client_id = client_id;
        }
    }

    /// The message, and the number of the part for each `ClientId` of an attachment.
    pub(crate) fn write(mut self) -> (Vec<u8>, Vec<(String, usize)>) {
        let text = |sub, text: &str| {
            let header = format!("Content-Type: text/{sub}; charset=utf-8\r\n");
            encoded_part(
                &header,
                "base64",
                base64_lines(&with_crlf(text.as_bytes())).as_bytes(),
            )
        };
        let plain = self.plain.or_else(|| self.html.is_none().then(String::new));
        let mut body = BodyLayout {
            plain: plain.map(|plain| text("plain", &plain)),
            html: self.html.map(|html| text("html", &html)),
            ..BodyLayout::default()
        };
        let texts = body.plain.iter().chain(&body.html).count();
        self.attachments.sort_by_key(|part| !part.is_inline);
        let numbered = self.attachments.iter().zip(texts + 1..);
        let numbers = numbered
            .filter_map(|(part, number)| Some((part.client_id.clone()?, number)))
            .collect();

        for part in self.attachments {
            match part.is_inline {
                true => body.inline.push(part.entity),
                false => body.files.push(part.entity),
            }
        }
        let body = body.write("");
        (
            [&self.fields.concat(), &b"MIME-Version: 1.0\r\n"[..], &body].concat(),
            numbers,
        )
    }
}

impl AttachedPart {
    fn of(add: &Element) -> Self {
        let token = |text: &&str| {
            text.len() < 200
                && text
                    .bytes()
                    .all(|it| it.is_ascii_alphanumeric() || b"/+-._@".contains(&it))
        };
        let content = add.child(base::Content).map(Element::octets).unwrap_or_default();
        let media = add.text_of(base::ContentType).filter(token);
        let media = media.filter(|it| it.contains('/') && !begins_with(it.as_bytes(), "multipart/"));
        // An attached message must not have a transfer encoding such as Base64. RFC 2046 §5.2.1
        let (media, encoding, content) = match media.unwrap_or("application/octet-stream") {
            it if add.number(base::Method) == Some(5) || begins_with(it.as_bytes(), "message/") => {
                ("message/rfc822", "8bit", with_crlf(&content))
            }
            it => (it, "base64", base64_lines(&content).into_bytes()),
        };
        let id = add
            .text_of(base::ContentId)
            .filter(token)
            .filter(|id| !id.is_empty());
        let is_inline = id.is_some() && add.flag(base::IsInline) == Some(true);
        let name = add.text_of(base::DisplayName).map(fact).unwrap_or_default();
        let header = format!(
            "Content-Type: {media}\r\nContent-Disposition: {}{}\r\n{}",
            if is_inline { "inline" } else { "attachment" },
            parameter("filename", name.split_at(name.floor_char_boundary(255)).0),
            id.map(|id| format!("Content-ID: <{id}>\r\n")).unwrap_or_default(),
        );
        Self {
            entity: encoded_part(&header, encoding, &content),
            is_inline,
            number: None,
            client_id: add.text_of(base::ClientId).map(str::to_owned),
        }
    }
}
