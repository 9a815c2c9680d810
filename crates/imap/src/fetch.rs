//! Writes FETCH replies in steps, between which the output is sent. A step can end after any item, or within a literal. RFC 9051 §7.5.2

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

/// A session pauses its replies after writing this many bytes, so that they can be sent before more are produced. The last FETCH
/// item or chunk before the pause may exceed the limit.
pub(crate) const MAX_OUTPUT_BYTES_PER_TURN: usize = 256 << 10;

/// FETCH pauses after reading this many bytes of messages, even if it sends none of them, as with BINARY.SIZE.
const MAX_READ_BYTES_PER_TURN: u64 = 4 << 20;

/// The number of messages whose summaries (stored ENVELOPE, BODYSTRUCTURE and main header fields) are read from the store at
/// once.
const SUMMARIES_PER_BATCH: usize = 128;

/// The FETCH replies for a set of messages, and how far they are written.
#[derive(Clone, Debug)]
pub(crate) struct FetchReplies {
    pub(crate) mailbox: MailboxRef,
    pub(crate) view: Arc<MailboxView>,
    /// The UIDs that the client knows. The position of a UID in this set is its sequence number.
    pub(crate) numbered: Arc<NumberSet>,
    pub(crate) recent: Arc<NumberSet>,
    pub(crate) uids: Arc<NumberSet>,
    pub(crate) items: Arc<[FetchItem]>,
    /// The UID of the last message whose FETCH reply was begun.
    pub(crate) done: u32,
    pub(crate) current: Option<PartialReply>,
    pub(crate) read_ahead: ReadAhead,
    /// The error for which a message was left out of the replies. It becomes the command's tagged reply.
    pub(crate) failure: Option<ImapError>,
}

/// The progress of the FETCH reply for one message. A long reply is written in several steps, between which the output is sent.
#[derive(Clone, Debug)]
pub(crate) struct PartialReply {
    message: OpenMessage,
    /// How many of the requested items have been begun.
    items: usize,
    /// The reader for the unsent rest of the current item's literal.
    literal: Option<SectionReader>,
}

impl FetchReplies {
    /// Writes the next replies, and returns whether all are written. Fails if a reply that was partly sent cannot be completed.
    pub(crate) fn write(&mut self, backend: &dyn Backend, out: &mut Vec<u8>) -> Result<bool> {
        let view = Arc::clone(&self.view);
        let uids = Arc::clone(&self.uids);

        // First continue the FETCH reply that the previous call has left unfinished.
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
        let needs_summaries = self.items.iter().any(FetchItem::is_in_summary);
        let needs_whole_text = self.items.iter().any(FetchItem::is_whole_text);
        let mut octets_read = 0;
        if uids.len() as usize > SUMMARIES_PER_BATCH {
            out.reserve(MAX_OUTPUT_BYTES_PER_TURN + MAX_OUTPUT_BYTES_PER_TURN / 8);
        }

        loop {
            let mut batch: Vec<&MessageRow> = Vec::with_capacity(SUMMARIES_PER_BATCH);
            batch.extend(rows.by_ref().take(SUMMARIES_PER_BATCH));

            // Read the stored summaries (ENVELOPE, BODYSTRUCTURE and main header fields) of the whole batch at once. If that fails,
            // each message reads its own summary later, and reports its own error.
            let mut summaries = Vec::new().into_iter();
            if needs_summaries {
                let uids = Vec::from_iter(batch.iter().map(|row| row.uid));
                summaries = backend
                    .summaries(self.mailbox, &uids)
                    .unwrap_or_default()
                    .into_iter();
            }

            let start = out.len();
            for row in &batch {
                if out.len() >= MAX_OUTPUT_BYTES_PER_TURN || octets_read >= MAX_READ_BYTES_PER_TURN {
                    return Ok(false);
                }
                let mut message = OpenMessage::new(self.mailbox, row, summaries.next().flatten());
                if needs_whole_text {
                    let rest = self
                        .uids
                        .within(row.uid..=u32::MAX)
                        .flat_map(|range| view.range(range));
                    message.content = self.read_ahead.content_of_first_row(self.mailbox, rest, backend);
                }

                let mut reply = PartialReply {
                    message,
                    items: 0,
                    literal: None,
                };
                if !self.begin_reply(&mut reply, row, backend, out) {
                    self.current = Some(reply);
                    return Ok(false);
                }
                octets_read += reply.message.octets_read;
            }

            if batch.len() < SUMMARIES_PER_BATCH {
                return Ok(true);
            }

            // Pause now if the replies for another batch of messages would probably exceed the output limit. Pausing in the middle of a
            // batch would mean reading its messages' stored ENVELOPE and BODYSTRUCTURE twice.
            let batch_bytes = out.len() - start;
            if out.len() + batch_bytes > MAX_OUTPUT_BYTES_PER_TURN {
                return Ok(false);
            }
        }
    }

    /// Begins the reply for a message, and returns whether it is complete. A message that cannot be read is left out.
    fn begin_reply(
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
        self.write_items(reply, row, backend, out)
            .unwrap_or_else(|error| {
                out.truncate(start);
                if error != ImapError::Expunged {
                    self.failure = Some(error);
                }
                true
            })
    }

    /// Continues a message's reply with its remaining items, and returns whether the reply is complete.
    fn write_items(
        &self,
        reply: &mut PartialReply,
        row: &MessageRow,
        backend: &dyn Backend,
        out: &mut Vec<u8>,
    ) -> Result<bool> {
        // Count the output limit from here, so that a short FETCH reply is always written whole before any of it is sent. The reply can
        // then still be discarded if its message turns out to be expunged.
        let limit = out.len() + MAX_OUTPUT_BYTES_PER_TURN;
        while out.len() < limit && reply.message.octets_read < MAX_READ_BYTES_PER_TURN {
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
                for piece in message.summary(backend)?.body() {
                    put!(*out, piece);
                }
            }
            FetchItem::BodyStructure => {
                put!(*out, "BODYSTRUCTURE ");
                for piece in message.summary(backend)?.body_structure() {
                    put!(*out, piece);
                }
            }
            FetchItem::Section(section) => reply.literal = write_section(section, message, backend, out)?,
        }
        Ok(())
    }
}

/// Writes the name and size of a section, and returns the reader for the content of its literal. Returns `None` if the item is
/// already complete. A section that the message does not have is sent as empty.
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
    let (size, has_nul) = reader.measure_size_and_find_nul(message, backend)?;
    if let SectionForm::DecodedSize = section.form {
        put!(*out, size);
        return Ok(None);
    }
    put!(*out, if has_nul { "~{" } else { "{" }, size, "}\r\n");
    Ok(Some(reader))
}
