//! Reads what the URLs of CATENATE name: `/Drafts;UIDVALIDITY=7/;UID=20/;SECTION=1.2/;PARTIAL=0.100`. RFC 4469 §3, RFC 5092

use std::ops::Range;

use bytes::Bytes;
use message::mailbox::Rights;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};

use super::{
    content::OpenMessage,
    item::{BodySection, SectionForm},
};
use crate::{
    backend::{MailboxRef, MessageSource},
    failure::{ImapError, Result, bad, no},
    namespace::{Namespace, require_rights},
    parser::Parser,
};

/// The characters that are percent-encoded when a URL is echoed in the response code BADURL.
const BADURL_ESCAPED_CHARACTERS: &AsciiSet = &CONTROLS.add(b' ').add(b']');
/// The most bytes of a URL that are echoed in the response code BADURL.
const MAX_ECHOED_URL_BYTES: usize = 2048;

/// A parsed IMAP URL, which names a message on this server or a section of that message.
#[derive(Debug)]
struct MessageUrl {
    /// The mailbox in the URL, or `None` for the selected mailbox.
    mailbox: Option<String>,
    uid_validity: Option<u32>,
    uid: u32,
    section: Box<BodySection>,
    partial: Range<u64>,
}

/// Reads the bytes that a CATENATE URL names.
pub(crate) struct UrlReader {
    message: OpenMessage,
    /// The byte range of the message that has not been read yet.
    rest: Range<u64>,
    /// For a URL with `HEADER.FIELDS`: the selected fields, which are returned instead of a range.
    fields: Option<Bytes>,
}

impl UrlReader {
    /// Opens the message that a URL names, if the user may read it. `selected` is the mailbox for a URL that names none. Unlike
    /// FETCH, this does not set `\Seen`.
    pub(crate) fn open(namespace: Namespace<'_>, selected: Option<MailboxRef>, url: &[u8]) -> Result<Self> {
        let refusal = |reason: &str| {
            let repeated = percent_encode(
                url.get(..MAX_ECHOED_URL_BYTES).unwrap_or(url),
                BADURL_ESCAPED_CHARACTERS,
            )
            .to_string();
            let repeated = if url.is_empty() { "\"\"" } else { &repeated };
            no(format!("[BADURL {repeated}] {reason}"))
        };
        let parsed = MessageUrl::parse(url).map_err(|_| refusal("expected a URL such as /INBOX/;UID=1"))?;

        match parsed.open(namespace, selected) {
            Ok(Some(reader)) => Ok(reader),
            Ok(None) => Err(refusal("the message has no such section")),
            Err(ImapError::NoSuchMailbox) => Err(refusal("no such mailbox, or no right to read it")),
            Err(ImapError::Expunged) => Err(refusal("no such message")),
            Err(error) => Err(error),
        }
    }

    /// How many bytes are left.
    pub(crate) fn size(&self) -> u64 {
        let fields = self.fields.as_ref().map_or(0, Bytes::len);
        fields as u64 + (self.rest.end - self.rest.start)
    }

    /// Reads the next bytes that the URL names, or returns `None` at their end.
    pub(crate) fn read(&mut self, backend: &dyn MessageSource) -> Result<Option<Bytes>> {
        match self.fields.take() {
            Some(fields) => Ok(Some(fields)),
            None => self.message.read(backend, &mut self.rest),
        }
    }
}

impl MessageUrl {
    /// Parses a URL without a scheme and a host. Other URLs are refused, so that nothing is fetched from another server or as
    /// another user.
    fn parse(url: &[u8]) -> Result<Self> {
        let url = str::from_utf8(url).map_err(|_| bad("expected UTF-8"))?;
        let (path, _) = url.split_once(';').ok_or(bad("expected a UID"))?;
        let mailbox = match path.strip_prefix('/') {
            Some(name) => Some(percent_decode_text(name)?),
            None if path.is_empty() => None,
            None => return Err(bad("expected an absolute path")),
        };

        let parameters = percent_decode_text(url.split_at(path.len()).1)?;
        let mut args = Parser::new(parameters.as_bytes());
        let mut uid_validity = None;
        if args.accept(";UIDVALIDITY=") {
            uid_validity = Some(args.positive()?);
            args.require("/")?;
        }
        let uid = args.require(";UID=")?.positive()?;

        let mut section = Vec::new();
        if args.accept("/;SECTION=") {
            let (text, rest) = args.rest().split_at(section_length(args.rest()));
            section.extend_from_slice(text);
            args = Parser::new(rest);
        }

        let mut partial = 0..u64::MAX;
        if args.accept("/;PARTIAL=") {
            partial.start = args.number()?;
            if args.accept(".") {
                partial.end = partial.start + u64::from(args.positive()?);
            }
        }
        args.end()?;

        Ok(Self {
            mailbox,
            uid_validity,
            uid,
            section: parse_section(&section)?,
            partial,
        })
    }

    /// Opens the section that the URL names, or returns `None` if the message has no such section.
    fn open(&self, namespace: Namespace<'_>, selected: Option<MailboxRef>) -> Result<Option<UrlReader>> {
        // A mailbox name in a URL is always UTF-8, even if the session uses modified UTF-7.
        let namespace = Namespace {
            is_utf8: true,
            ..namespace
        };
        let mailbox = match &self.mailbox {
            Some(name) => {
                let (owner, name) = namespace
                    .split_owner_and_name(name)
                    .map_err(|_| ImapError::NoSuchMailbox)?;
                namespace.backend.find(owner, &name)?.mailbox
            }
            None => selected.ok_or(ImapError::NoSuchMailbox)?,
        };
        require_rights(namespace.rights(mailbox)?, Rights::READ).map_err(|_| ImapError::NoSuchMailbox)?;

        let view = namespace.backend.view(mailbox)?;
        let is_current = self
            .uid_validity
            .is_none_or(|uid_validity| uid_validity == view.counters.uid_validity);
        let row = view.row(self.uid).filter(|_| is_current);
        let mut message = OpenMessage::new(mailbox, row.ok_or(ImapError::Expunged)?, None);

        let section = &self.section;
        let Some(range) = message
            .summary(namespace.backend)?
            .section(&section.part, section.text)
        else {
            return Ok(None);
        };
        let wanted = |size: u64| self.partial.start.min(size)..self.partial.end.min(size);

        if let SectionForm::Fields(selection) = &section.form {
            let fields = Bytes::from(message.fields(namespace.backend, &section.part, selection)?);
            let wanted = wanted(fields.len() as u64);
            return Ok(Some(UrlReader {
                message,
                rest: 0..0,
                fields: Some(fields.slice(wanted.start as usize..wanted.end as usize)),
            }));
        }
        let wanted = wanted(range.end - range.start);
        Ok(Some(UrlReader {
            message,
            rest: range.start + wanted.start..range.start + wanted.end,
            fields: None,
        }))
    }
}

fn percent_decode_text(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    Ok(decoded.map_err(|_| bad("expected UTF-8"))?.into_owned())
}

fn section_length(text: &[u8]) -> usize {
    memchr::memmem::find(text, b"/;").unwrap_or(text.len())
}

/// Parses a section, in the syntax that FETCH has between the brackets of `BODY[…]`.
fn parse_section(text: &[u8]) -> Result<Box<BodySection>> {
    let bracketed = [b"[", text, b"]"].concat();
    let mut args = Parser::new(&bracketed);
    let section = BodySection::parse(&mut args, "BODY.PEEK", SectionForm::Raw)?;
    args.end()?;
    Ok(section)
}
