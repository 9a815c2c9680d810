//! FETCH replies, written in steps: a step can end after any item, and within a literal. RFC 9051 §7.5.2

pub(crate) mod content;
pub(crate) mod item;
pub(crate) mod url;

use std::sync::Arc;

use self::{
    content::{OpenMessage, SectionReader},
    item::{BodySection, FetchItem, SectionForm},
};
use crate::{
    backend::{Backend, MailboxRef},
    failure::{ImapError, Result},
    flags,
    numbers::NumberSet,
    read_ahead::ReadAhead,
    string::{put, string},
    view::{MailboxView, MessageRow},
};

/// A turn ends when it has written this much. The last item or chunk may exceed it.
pub(crate) const TURN_OCTETS: usize = 256 << 10;

/// A turn also ends when it has read this much without sending it, as BINARY.SIZE does.
const TURN_READ_OCTETS: u64 = 4 << 20;

/// Messages whose summaries are read together.
const BATCH: usize = 128;

/// The FETCH replies for a set of messages, and how far they are written.
#[derive(Clone, Debug)]
pub(crate) struct FetchReplies {
    pub(crate) mailbox: MailboxRef,
    pub(crate) view: Arc<MailboxView>,
    /// The UIDs that have sequence numbers.
    pub(crate) numbered: Arc<NumberSet>,
    pub(crate) recent: Arc<NumberSet>,
    pub(crate) uids: Arc<NumberSet>,
    pub(crate) items: Arc<[FetchItem]>,
    /// The last UID whose reply was begun.
    pub(crate) done: u32,
    pub(crate) current: Option<PartialReply>,
    pub(crate) read_ahead: ReadAhead,
    /// Why a message was left out.
    pub(crate) failure: Option<ImapError>,
}

/// The reply for one message.
#[derive(Clone, Debug)]
pub(crate) struct PartialReply {
    message: OpenMessage,
    /// How many items were begun.
    items: usize,
    /// The rest of the last one.
    literal: Option<SectionReader>,
}

impl FetchReplies {
    /// Writes the next replies, and returns whether that was all. Fails if a reply that was partly sent cannot be completed.
    pub(crate) fn write(&mut self, backend: &dyn Backend, out: &mut Vec<u8>) -> Result<bool> {
        let (view, uids) = (Arc::clone(&self.view), Arc::clone(&self.uids));
        if let Some((mut reply, row)) = self.current.take().zip(view.row(self.done)) {
            reply.message.octets_read = 0;
            if !self.write_items(&mut reply, row, backend, out)? {
                self.current = Some(reply);
                return Ok(false);
            }
        }
        let mut rows = uids
            .within(self.done.saturating_add(1)..=u32::MAX)
            .flat_map(|range| view.range(range));
        let is_listing = self.items.iter().any(FetchItem::is_in_summary);
        let is_download = self.items.iter().any(FetchItem::is_whole_text);
        let mut octets_read = 0;
        if uids.len() as usize > BATCH {
            out.reserve(TURN_OCTETS + TURN_OCTETS / 8);
        }
        loop {
            let batch: Vec<&MessageRow> = rows.by_ref().take(BATCH).collect();
            let uids: Vec<u32> = batch.iter().filter(|_| is_listing).map(|row| row.uid).collect();
            // If this fails, each message reads its own summary and reports its own error.
            let mut summaries = backend
                .summaries(self.mailbox, &uids)
                .unwrap_or_default()
                .into_iter();
            let start = out.len();
            for row in &batch {
                if out.len() >= TURN_OCTETS || octets_read >= TURN_READ_OCTETS {
                    return Ok(false);
                }
                let mut message = OpenMessage::new(self.mailbox, row, summaries.next().flatten());
                if is_download {
                    let rest = self
                        .uids
                        .within(row.uid..=u32::MAX)
                        .flat_map(|range| view.range(range));
                    message.content = self.read_ahead.next(self.mailbox, rest, backend);
                }

                let mut reply = PartialReply {
                    message,
                    items: 0,
                    literal: None,
                };
                if !self.begin(&mut reply, row, backend, out) {
                    self.current = Some(reply);
                    return Ok(false);
                }
                octets_read += reply.message.octets_read;
            }
            // The summaries of a batch that does not fit would be read twice.
            if batch.len() < BATCH || 2 * out.len() - start > TURN_OCTETS {
                return Ok(batch.len() < BATCH);
            }
        }
    }

    /// Begins the reply for a message, and returns whether it is complete. A message that cannot be read is left out.
    fn begin(
        &mut self,
        reply: &mut PartialReply,
        row: &MessageRow,
        backend: &dyn Backend,
        out: &mut Vec<u8>,
    ) -> bool {
        self.done = row.uid;
        let Some(number) = self.numbered.position(row.uid) else {
            return true;
        };
        let start = out.len();
        put!(*out, "* ", number, " FETCH (");
        self.write_items(reply, row, backend, out).unwrap_or_else(|why| {
            out.truncate(start);
            if why != ImapError::Expunged {
                self.failure = Some(why);
            }
            true
        })
    }

    fn write_items(
        &self,
        reply: &mut PartialReply,
        row: &MessageRow,
        backend: &dyn Backend,
        out: &mut Vec<u8>,
    ) -> Result<bool> {
        // Short replies are not divided, so that they can be taken back if their message is gone.
        let limit = out.len() + TURN_OCTETS;
        while out.len() < limit && reply.message.octets_read < TURN_READ_OCTETS {
            if let Some(literal) = &mut reply.literal {
                if !literal.read(&mut reply.message, backend, out)? {
                    reply.literal = None;
                }
                continue;
            }
            let Some(item) = self.items.get(reply.items) else {
                put!(*out, ")\r\n");
                return Ok(true);
            };
            if reply.items > 0 {
                out.push(b' ');
            }
            reply.items += 1;
            self.write_item(item, reply, row, backend, out)?;
        }
        Ok(false)
    }

    fn write_item(
        &self,
        item: &FetchItem,
        reply: &mut PartialReply,
        row: &MessageRow,
        backend: &dyn Backend,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let message = &mut reply.message;
        let details = || backend.details(self.mailbox, row.uid);
        match item {
            FetchItem::Uid => put!(*out, "UID ", row.uid),
            FetchItem::Flags => {
                let numbers = row.keyword_numbers().iter();
                let keywords =
                    numbers.filter_map(|number| self.view.keywords.all().get(usize::from(*number)));
                put!(*out, "FLAGS ");
                flags::write(
                    row.flags,
                    keywords,
                    self.recent.contains(row.uid).then_some("\\Recent"),
                    out,
                );
            }
            FetchItem::ModSeq => put!(*out, "MODSEQ (", row.modseq, ")"),
            FetchItem::Size => put!(*out, "RFC822.SIZE ", row.size),
            FetchItem::InternalDate => put!(*out, "INTERNALDATE ", row.internal_date.imap()),
            FetchItem::SaveDate => put!(*out, "SAVEDATE ", details()?.saved.imap()),
            FetchItem::EmailId => put!(*out, "EMAILID (M", details()?.id.to_string(), ")"),
            FetchItem::ThreadId => put!(*out, "THREADID (T", details()?.thread.get(), ")"),
            FetchItem::Preview => {
                put!(*out, "PREVIEW ");
                string(message.preview(backend)?.as_bytes(), out);
            }
            FetchItem::Envelope => put!(*out, "ENVELOPE ", message.summary(backend)?.envelope()),
            FetchItem::Body => {
                put!(*out, "BODY ");
                message
                    .summary(backend)?
                    .body()
                    .for_each(|piece| put!(*out, piece));
            }
            FetchItem::BodyStructure => {
                put!(*out, "BODYSTRUCTURE ");
                message
                    .summary(backend)?
                    .body_structure()
                    .for_each(|piece| put!(*out, piece));
            }
            FetchItem::Section(section) => reply.literal = write_section(section, message, backend, out)?,
        }
        Ok(())
    }
}

/// Writes a section up to its literal, and returns the reader of that. A section that the message does not have is empty.
fn write_section(
    section: &BodySection,
    message: &mut OpenMessage,
    backend: &dyn Backend,
    out: &mut Vec<u8>,
) -> Result<Option<SectionReader>> {
    put!(*out, section.name, " ");
    let wanted = |size: u64| section.partial.start.min(size)..section.partial.end.min(size);
    if let SectionForm::Fields(selection) = &section.form {
        let mut fields = message.fields(backend, &section.part, selection)?;
        let wanted = wanted(fields.len() as u64);
        let fields = fields
            .get_mut(wanted.start as usize..wanted.end as usize)
            .unwrap_or_default();
        content::replace_nul(fields);
        put!(*out, "{", fields.len(), "}\r\n", fields);
        return Ok(None);
    }
    let range = message.range(backend, &section.part, section.text)?;
    if let SectionForm::Raw = section.form {
        let wanted = wanted(range.end - range.start);
        put!(*out, "{", wanted.end - wanted.start, "}\r\n");
        return Ok(Some(SectionReader::raw(
            range.start + wanted.start..range.start + wanted.end,
        )));
    }
    let reader = SectionReader::decoding(message, backend, &section.part, range, section.partial.clone())?;
    let (size, has_nul) = reader.measure(message, backend)?;
    if let SectionForm::DecodedSize = section.form {
        put!(*out, size);
        return Ok(None);
    }
    put!(*out, if has_nul { "~{" } else { "{" }, size, "}\r\n");
    Ok(Some(reader))
}
