//! A message as MS-ASEMAIL shows it. Everything here blocks.

use activesync::{
    BodyType, Element, SyncOptions, Version, items,
    tags::{base, email, email2},
};
use calendar::Component;
use groupware::{Reader, invitations::calendar_part};
use imap::{
    backend::{MailboxRef, MessageSource as _},
    utf7,
};
use mail_api::{MailAccount, StoredMail, file_name, is_attachment, parts, unreadable};
use message::{
    Structure, Timestamp,
    mailbox::{Flags, Keyword, SpecialUse, SystemFlags, Uid},
    structure::{Encoding, ImapAddress, MAX_HEADER, MimePart, PartKind},
};
use operation_schema::Problem;
use search::{decode, transfer::TransferDecoder};
use store::read::mailbox::{self, Content};

use crate::{client::Client, collections::context, folders::Folder, meetings::MAX_MESSAGE};

/// The most bytes, before decoding, that are read of a message's text, its HTML, and an invitation.
const MAX_TEXT: u64 = 4 << 20;
/// The keyword of a message that was forwarded. RFC 9051 §2.3.2
pub(crate) const FORWARDED: &str = "$Forwarded";

/// A message with its parts.
pub(crate) struct OpenMail {
    account: MailAccount,
    pub(crate) stored: StoredMail,
    pub(crate) structure: Structure,
}

/// The message without its content; `None` if there is none.
pub(crate) fn find(client: &Client, folder: &Folder, uid: u32) -> Result<Option<StoredMail>, Problem> {
    let account = client.mail(folder.key.account);
    let view = account.view(folder.id())?;
    Ok(view.and_then(|view| Some(account.open(folder.id(), &view, view.row(uid)?))))
}

/// Reads all chunks of a message, to return the read error that [`OpenMail`] only logs.
pub(crate) fn check_data(reader: &Reader, folder: &Folder, uid: u32) -> Result<(), Problem> {
    if let Some(Content { blob, .. }) = mailbox::content(reader.view, folder.key, Uid::new(uid))? {
        for number in 0..blob.chunks {
            reader.store.blob_chunk(folder.key.tenant, blob.id, number)?;
        }
    }
    Ok(())
}

impl OpenMail {
    pub(crate) fn open(client: &Client, folder: &Folder, uid: u32) -> Result<Option<Self>, Problem> {
        let (account, Some(mut stored)) = (client.mail(folder.key.account), find(client, folder, uid)?)
        else {
            return Ok(None);
        };
        match stored.structure(&account) {
            Err(imap::ImapError::Expunged) => Ok(None),
            structure => Ok(Some(Self {
                structure: structure.map_err(unreadable)?,
                account,
                stored,
            })),
        }
    }

    /// At most `limit` bytes from the start of the message.
    pub(crate) fn raw(&mut self, limit: u64) -> Result<Vec<u8>, Problem> {
        let (source, size) = (self.account.source(), u64::from(self.stored.row.size));
        self.stored
            .content
            .beginning(&source, 0..size, limit.min(size))
            .map_err(unreadable)
    }

    fn encoded(&mut self, part: &MimePart, limit: u64) -> Result<Vec<u8>, Problem> {
        let (source, range) = (self.account.source(), part.body_start..part.body_end);
        self.stored
            .content
            .beginning(&source, range, limit)
            .map_err(unreadable)
    }

    /// The type and the content of the part with a number.
    pub(crate) fn attachment(&mut self, number: usize) -> Result<Option<(String, Vec<u8>)>, Problem> {
        let Some(part) = parts(&self.structure)
            .find(|(at, _)| *at == number)
            .map(|(_, part)| part.clone())
        else {
            return Ok(None);
        };
        let (encoded, mut content) = (self.encoded(&part, part.octets())?, Vec::new());
        // RFC 2045 §6.4: an unknown encoding is treated as data.
        TransferDecoder::new(&part.encoding)
            .unwrap_or(TransferDecoder::Binary)
            .decode(&encoded, true, &mut content);
        Ok(Some((part.media.as_str().to_owned(), content)))
    }

    /// `MessageClass` and `MeetingRequest`, if the message is about a meeting.
    fn invitation(&mut self, client: &Client) -> Result<Option<(&'static str, Element)>, Problem> {
        let from = self.structure.envelope.from.first().and_then(ImapAddress::text);
        let from = from.map(|address| address.to_lowercase());
        let show =
            |object: &Component| items::invitation_from(object, from.as_deref(), &context(client, None));

        let object = self
            .calendar()?
            .and_then(|text| Component::parse(text.as_bytes()).ok());
        if let Some(shown) = object.as_ref().and_then(show) {
            return Ok(Some(shown));
        }

        // A meeting in winmail.dat needs the header of the mail, and the beginning of that part.
        let container = parts(&self.structure).find(|(_, part)| tnef::is_container(part));
        let Some(end) = container.map(|(_, part)| part.body_start + tnef::MAX_MEETING_BYTES) else {
            return Ok(None);
        };
        let part = calendar_part(&self.raw(end.min(MAX_MESSAGE))?);
        Ok(part.and_then(|part| show(&part.calendar)))
    }

    fn calendar(&mut self) -> Result<Option<String>, Problem> {
        let is_calendar =
            |part: &&MimePart| matches!(part.media.as_str(), "text/calendar" | "application/ics");
        let Some(part) = parts(&self.structure)
            .map(|(_, part)| part)
            .find(is_calendar)
            .cloned()
        else {
            return Ok(None);
        };
        Ok(Some(decode::text(&part, &self.encoded(&part, MAX_TEXT)?)))
    }

    /// The text of all parts with this media type that are not attachments, and whether that text is complete.
    fn text(&mut self, media: &str) -> Result<Option<(String, bool)>, Problem> {
        let (mut texts, mut left, mut is_whole) = (Vec::new(), MAX_TEXT, true);
        for part in Vec::from_iter(text_parts(&self.structure, media).cloned()) {
            texts.push(decode::text(&part, &self.encoded(&part, left)?));
            is_whole &= part.octets() <= left;
            left = left.saturating_sub(part.octets());
        }
        Ok((!texts.is_empty()).then(|| (texts.join("\r\n"), is_whole)))
    }

    /// The body in the best type that the client takes, the preview, and the type that the sender wrote.
    fn body(
        &mut self,
        options: &SyncOptions,
        is_secured: bool,
    ) -> Result<(Element, String, BodyType), Problem> {
        let (plain, html) = (self.text("text/plain")?, self.text("text/html")?);
        let native = if html.is_some() {
            BodyType::Html
        } else {
            BodyType::Plain
        };
        let (plain, is_whole) = plain
            .or_else(|| {
                html.as_ref()
                    .map(|(html, is_whole)| (html_to_text(html), *is_whole))
            })
            .unwrap_or((String::new(), true));
        let mut preview = String::new();
        if options.preview > 0 {
            let words = search::preview(&self.raw(search::PREVIEW_SOURCE_OCTETS)?);
            preview.extend(words.chars().take(options.preview.into()));
            preview.truncate(preview.trim_end().len());
        }

        let size = self.stored.row.size as usize;
        let (takes_plain, takes_html) = (
            options.size(BodyType::Plain).is_some(),
            options.size(BodyType::Html).is_some(),
        );
        let wants_mime = options.mime_support == 2 || (options.mime_support == 1 && is_secured);
        let text = |kind, text: String, is_whole: bool| {
            let length = if is_whole {
                text.len()
            } else {
                size.max(text.len() + 1)
            };
            options.body(kind, text.into_bytes(), length)
        };
        let body = match html {
            _ if options.takes(BodyType::Mime, size) && (wants_mime || !(takes_plain || takes_html)) => {
                // Read one more byte than asked for, which shows whether the cut is inside a character.
                let limit = options.size(BodyType::Mime).unwrap_or(0) as u64 + 1;
                options.body(BodyType::Mime, self.raw(limit)?, size)
            }
            Some((html, is_whole))
                if options.takes(BodyType::Html, html.len()) || (takes_html && !takes_plain) =>
            {
                text(BodyType::Html, html, is_whole)
            }
            _ if takes_html && !takes_plain => text(BodyType::Html, text_to_html(&plain), is_whole),
            _ => text(BodyType::Plain, plain, is_whole),
        };
        Ok((body, preview, native))
    }

    fn attachments(&self, id: &str, is_invitation: bool) -> Option<Element> {
        let attachment = |(number, part): (usize, &MimePart)| {
            let is_message = matches!(part.kind, PartKind::Message(_));
            let name = file_name(part);
            // An invitation is not listed as an attachment, because the client shows it as a meeting request.
            if is_invitation && name.is_none() && part.media.as_str() == "text/calendar" {
                return None;
            }
            let size = if part.encoding == Encoding::Base64 {
                part.octets() * 57 / 78
            } else {
                part.octets()
            };

            let suffix = if is_message { "eml" } else { part.media.sub() };
            Some(
                base::Attachment.with([
                    Some(base::DisplayName.text(name.unwrap_or_else(|| format!("part-{number}.{suffix}")))),
                    Some(base::FileReference.text(format!("{id}:{number}"))),
                    Some(base::Method.text(if is_message { 5 } else { 1 })),
                    Some(base::EstimatedDataSize.text(size)),
                    part.id
                        .as_ref()
                        .map(|id| base::ContentId.text(id.to_string().trim_matches(['<', '>']))),
                    is_inline(part).then(|| base::IsInline.flag(true)),
                ]),
            )
        };
        let all = base::Attachments.with(
            parts(&self.structure)
                .filter(|(_, part)| is_attachment(part))
                .map(attachment),
        );
        (!all.children().is_empty()).then_some(all)
    }

    /// The message's `Importance`: 0 is low, 1 normal, 2 high.
    fn importance(&mut self) -> Result<u8, Problem> {
        let end = self.structure.parts.first().map_or(0, |top| top.body_start);
        let header = self.raw(end.min(MAX_HEADER as u64))?;
        let level = |(name, value): (Vec<u8>, String)| match (&*name, value.trim().to_lowercase().as_bytes())
        {
            (b"importance", b"high") | (b"x-priority", [b'1' | b'2', ..]) => Some(2),
            (b"importance", b"low") | (b"x-priority", [b'4' | b'5', ..]) => Some(0),
            _ => None,
        };
        Ok(decode::fields(&header).find_map(level).unwrap_or(1))
    }

    /// The class of a message with S/MIME.
    fn secured_class(&self) -> Option<&'static str> {
        match self.structure.parts.first()?.media.as_str() {
            "multipart/signed" => Some("IPM.Note.SMIME.MultipartSigned"),
            "application/pkcs7-mime" | "application/x-pkcs7-mime" => Some("IPM.Note.SMIME"),
            _ => None,
        }
    }

    /// The children of `ApplicationData`, in the order of Exchange.
    pub(crate) fn render(
        &mut self,
        client: &Client,
        folder: &Folder,
        options: &SyncOptions,
    ) -> Result<Vec<Element>, Problem> {
        let (uid, received) = (self.stored.row.uid, self.stored.row.internal_date.as_secs());
        let secured = self.secured_class();
        let invitation = self.invitation(client)?;
        let (mut body, preview, native) = self.body(options, secured.is_some())?;
        body.extend((!preview.is_empty()).then(|| base::Preview.text(preview)));
        let importance = self.importance()?;
        let mailbox = MailboxRef {
            owner: folder.key.account,
            id: folder.id(),
        };
        let thread = self
            .account
            .source()
            .details(mailbox, uid)
            .map_err(unreadable)?
            .thread
            .get()
            .to_be_bytes();

        let envelope = &self.structure.envelope;
        let list = |tag: activesync::Tag, addresses: &[ImapAddress]| {
            let shown = Vec::from_iter(addresses.iter().filter_map(shown));
            (!shown.is_empty()).then(|| tag.text(shown.join(", ")))
        };
        let subject = envelope
            .subject
            .as_ref()
            .map(|text| decode::header_value(text.as_bytes()));
        let names = envelope
            .to
            .iter()
            .filter_map(|to| name_of(to).or_else(|| to.text()));
        let is_draft = self.stored.flags.system.has(SystemFlags::DRAFT)
            || folder.special_use() == Some(SpecialUse::Drafts);
        let has_drafts = client.version >= Version::V16_0;
        let [read, flag, verb, categories] = flag_elements(&self.stored.flags);
        let class = invitation
            .as_ref()
            .map(|(class, _)| *class)
            .or(secured)
            .unwrap_or("IPM.Note");
        let content_class = if invitation.is_some() {
            "calendarmessage"
        } else {
            "message"
        };
        let mut data = vec![
            list(email::To, &envelope.to),
            list(email::Cc, &envelope.cc),
            list(email::From, envelope.from.get(..1).unwrap_or_default()),
            subject.as_ref().map(|subject| email::Subject.text(subject)),
            list(email::ReplyTo, &envelope.reply_to),
            Some(email::DateReceived.text(Timestamp::from_secs(received))),
            Some(email::DisplayTo.text(Vec::from_iter(names).join("; "))),
            subject
                .as_ref()
                .map(|subject| email::ThreadTopic.text(topic(subject))),
            Some(email::Importance.text(importance)),
            read,
            self.attachments(&folder.item_id(uid), invitation.is_some()),
            Some(body),
            Some(email::MessageClass.text(class)),
        ];
        data.extend(invitation.into_iter().map(|(_, request)| Some(request)));
        // The conversation index: the first five bytes of the time in units of 100 ns since 1601. MS-ASEMAIL §2.2.2.22
        let index = (received + 11_644_473_600)
            .wrapping_mul(10_000_000)
            .to_be_bytes()
            .into_iter()
            .take(5);
        data.extend([
            Some(email::InternetCPID.text(65001)),
            flag,
            Some(email::ContentClass.text(format!("urn:content-classes:{content_class}"))),
            Some(base::NativeBodyType.text(native as u8)),
            Some(email2::ConversationId.opaque(thread.repeat(2))),
            Some(email2::ConversationIndex.opaque(Vec::from_iter(index))),
            verb,
            categories,
            has_drafts.then(|| email2::IsDraft.flag(is_draft)),
            list(email2::Bcc, &envelope.bcc).filter(|_| has_drafts),
        ]);
        Ok(data.into_iter().flatten().collect())
    }
}

/// Whether the HTML may show an attachment.
pub(crate) fn is_inline(part: &MimePart) -> bool {
    part.id.is_some() && part.disposition.as_ref().is_none_or(|it| it.kind != "attachment")
}

pub(crate) fn text_parts<'a>(structure: &'a Structure, media: &'a str) -> impl Iterator<Item = &'a MimePart> {
    let all = parts(structure).map(|(_, part)| part);
    all.filter(move |part| part.media.as_str() == media && !is_attachment(part))
}

pub(crate) fn name_of(address: &ImapAddress) -> Option<String> {
    match address {
        ImapAddress::Mailbox { name: Some(name), .. } => Some(decode::header_value(name.as_bytes())),
        _ => None,
    }
}

fn shown(address: &ImapAddress) -> Option<String> {
    let text = address.text()?;
    // Remove quotes and line breaks, so that a display name cannot end early and pass for an address.
    let name = name_of(address).map(|name| name.replace(['"', '\\', '\r', '\n'], ""));
    Some(name.map_or_else(|| text.clone(), |name| format!("\"{name}\" <{text}>")))
}

/// A subject without "Re:" and the like.
fn topic(mut subject: &str) -> &str {
    while let Some((prefix, rest)) = subject.split_once(':')
        && (1..=3).contains(&prefix.len())
        && prefix.bytes().all(|octet| octet.is_ascii_alphabetic())
    {
        subject = rest.trim_start();
    }
    subject
}

/// What can change of a message: Read, Flag, LastVerbExecuted and Categories.
pub(crate) fn flag_elements(flags: &Flags) -> [Option<Element>; 4] {
    let is_flagged = flags.system.has(SystemFlags::FLAGGED);
    let flag = is_flagged.then(|| [email::Status.text(2), email::FlagType.text("Flag for follow up")]);
    let is_forwarded = flags
        .keywords()
        .iter()
        .any(|it| it.as_str().eq_ignore_ascii_case(FORWARDED));
    let verb = flags
        .system
        .has(SystemFlags::ANSWERED)
        .then_some(1)
        .or(is_forwarded.then_some(3));
    let categories = flags.keywords().iter().filter_map(category);
    [
        Some(email::Read.flag(!flags.system.unseen())),
        Some(email::Flag.with(flag.into_iter().flatten())),
        verb.map(|verb| email2::LastVerbExecuted.text(verb)),
        Some(email::Categories.with(categories.map(|name| email::Category.text(name)))),
    ]
}

/// The flags of a message after a client has sent these elements. Flags that the client does not name stay unchanged.
pub(crate) fn changed_flags(old: &Flags, data: &Element) -> Flags {
    let is_flagged = data
        .child(email::Flag)
        .map(|flag| flag.number(email::Status) == Some(2));
    let mut system = old.system;
    for (flag, wanted) in [
        (SystemFlags::SEEN, data.flag(email::Read)),
        (SystemFlags::FLAGGED, is_flagged),
    ] {
        system = match wanted {
            Some(true) => system.with(flag),
            Some(false) => system.without(flag),
            None => system,
        };
    }
    let names = Vec::from_iter(data.inside(email::Categories).iter().map(Element::text));
    let stays = |it: &&Keyword| {
        !data.has(email::Categories) || category(it).is_none_or(|name| names.contains(&&*name))
    };
    let added = names
        .iter()
        .filter_map(|name| Keyword::new(&utf7::encode(name).replace(' ', "_")).ok());
    let added = Flags::new(system, added.filter(|keyword| category(keyword).is_some()));
    Flags::new(system, old.keywords().iter().filter(stays).cloned()).with(&added)
}

/// The category for a keyword, which is read as Thunderbird writes its tags. Keywords that begin with `$`, and the marks of spam,
/// are for programs and have no category.
fn category(keyword: &Keyword) -> Option<String> {
    let text = keyword.as_str();
    let is_mark = ["junk", "nonjunk", "notjunk"]
        .iter()
        .any(|mark| mark.eq_ignore_ascii_case(text));
    (!is_mark && !text.starts_with('$')).then(|| {
        utf7::decode(text)
            .unwrap_or_else(|| text.to_owned())
            .replace('_', " ")
    })
}

/// The plain text of an HTML body, with CRLF line endings.
pub(crate) fn html_to_text(html: &str) -> String {
    search::html_to_text(html).replace('\n', "\r\n")
}

pub(crate) fn text_to_html(text: &str) -> String {
    let escaped = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;");
    format!("<div style=\"white-space: pre-wrap\">{escaped}</div>")
}
