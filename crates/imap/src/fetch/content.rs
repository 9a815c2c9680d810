//! Reads the sections of one message, and its summary (the stored ENVELOPE, BODYSTRUCTURE and main header fields), each only when
//! needed.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use message::{
    Structure,
    structure::{Encoding, MimePart},
};
use search::transfer::TransferDecoder;

use crate::{
    backend::{MailboxRef, MessageContent, MessageSource},
    failure::{ImapError, Result, no},
    summary::{FieldSelection, SectionText, Summary, SummaryScanner},
    view::MessageRow,
};

/// How many bytes of a header are searched for selected fields.
const MAX_SEARCHED_HEADER_BYTES: u64 = 1 << 20;

/// A message that is being read.
#[derive(Clone, Debug)]
pub struct OpenMessage {
    mailbox: MailboxRef,
    uid: u32,
    size: u64,
    summary: Option<Bytes>,
    pub(crate) content: Option<Arc<dyn MessageContent>>,
    /// How many bytes of the message have been read so far. Callers use this count to pause a long command.
    pub octets_read: u64,
}

impl OpenMessage {
    /// Prepares to read a message, without opening it yet. `summary` is its stored ENVELOPE, BODYSTRUCTURE and main header fields, if
    /// the caller has already read them.
    pub fn new(mailbox: MailboxRef, row: &MessageRow, summary: Option<Bytes>) -> Self {
        Self {
            mailbox,
            uid: row.uid,
            size: row.size.into(),
            summary,
            content: None,
            octets_read: 0,
        }
    }

    /// Reads the next bytes of `range`, and advances the start of the range. Returns `None` when the range is empty.
    pub fn read(&mut self, backend: &dyn MessageSource, range: &mut Range<u64>) -> Result<Option<Bytes>> {
        if range.is_empty() {
            return Ok(None);
        }
        let content = match &mut self.content {
            Some(content) => content,
            closed => closed.insert(backend.content(self.mailbox, self.uid)?),
        };
        let mut bytes = content.read(range.start)?;
        self.octets_read += bytes.len() as u64;
        bytes.truncate((range.end - range.start) as usize);
        range.start += bytes.len() as u64;
        Ok(Some(bytes))
    }

    /// The message's summary: its ENVELOPE, BODYSTRUCTURE, main header fields and the positions of its parts. If the store has
    /// none in the current format, the summary is computed by scanning the message.
    pub(crate) fn summary(&mut self, backend: &dyn MessageSource) -> Result<Summary<'_>> {
        if self.summary.is_none() {
            self.summary = backend.summaries(self.mailbox, &[self.uid])?.pop().flatten();
        }
        if !self.summary.as_deref().is_some_and(Summary::is_current) {
            let mut scanner = SummaryScanner::default();
            let mut rest = 0..self.size;
            while let Some(bytes) = self.read(backend, &mut rest)? {
                scanner.feed(&bytes);
            }
            self.summary = Some(scanner.finish().summary.into());
        }
        self.summary
            .as_deref()
            .and_then(Summary::read)
            .ok_or(ImapError::Crashed)
    }

    /// The MIME parts of the message, as [`Summary::parts`] gives them.
    pub fn parts(&mut self, backend: &dyn MessageSource) -> Result<Vec<MimePart>> {
        self.summary(backend)?.parts().ok_or(ImapError::Crashed)
    }

    /// The byte range of a section in the message, or an empty range if the message has no such section.
    pub(crate) fn range(
        &mut self,
        backend: &dyn MessageSource,
        part: &[u32],
        text: SectionText,
    ) -> Result<Range<u64>> {
        if part.is_empty() && text == SectionText::All {
            return Ok(0..self.size);
        }
        Ok(self.summary(backend)?.section(part, text).unwrap_or_default())
    }

    /// The selected fields of the message's header. With a `part` number, they come from the header of the message attached in
    /// that part.
    pub fn fields(
        &mut self,
        backend: &dyn MessageSource,
        part: &[u32],
        selection: &FieldSelection,
    ) -> Result<Vec<u8>> {
        let mut fields = Vec::with_capacity(1024);
        if !part.is_empty() || !self.summary(backend)?.header_fields(selection, &mut fields) {
            selection.select(&self.header(backend, part, SectionText::Header)?, &mut fields);
        }
        Ok(fields)
    }

    pub(crate) fn header(
        &mut self,
        backend: &dyn MessageSource,
        part: &[u32],
        text: SectionText,
    ) -> Result<Vec<u8>> {
        let range = self.range(backend, part, text)?;
        self.beginning(backend, range, MAX_SEARCHED_HEADER_BYTES)
    }

    /// The preview of the message: a short excerpt of its text. RFC 8970
    pub(super) fn preview(&mut self, backend: &dyn MessageSource) -> Result<String> {
        let beginning = self.beginning(backend, 0..self.size, search::PREVIEW_SOURCE_OCTETS)?;
        Ok(search::preview(&beginning))
    }

    /// Reads the first bytes of `range`, up to `limit`.
    pub fn beginning(
        &mut self,
        backend: &dyn MessageSource,
        mut range: Range<u64>,
        limit: u64,
    ) -> Result<Vec<u8>> {
        let mut beginning = Vec::new();
        range.end = range.end.min(range.start + limit);
        while let Some(bytes) = self.read(backend, &mut range)? {
            beginning.extend_from_slice(&bytes);
        }
        Ok(beginning)
    }
}

/// Reads a section chunk by chunk.
#[derive(Clone, Debug)]
pub(super) struct SectionReader {
    /// The byte range of the section that has not been read yet.
    rest: Range<u64>,
    /// The decoder for the transfer encoding. Without a decoder, bytes are sent as stored, except that NUL is replaced.
    decoder: Option<TransferDecoder>,
    /// The range that the client has asked for, relative to the decoded bytes that are still to come.
    wanted: Range<u64>,
}

impl SectionReader {
    pub(super) const fn raw(range: Range<u64>) -> Self {
        Self {
            rest: range,
            decoder: None,
            wanted: 0..u64::MAX,
        }
    }

    /// A reader that removes the transfer encoding of a part. RFC 3516
    pub(super) fn decoding(
        message: &mut OpenMessage,
        backend: &dyn MessageSource,
        part: &[u32],
        rest: Range<u64>,
        wanted: Range<u64>,
    ) -> Result<Self> {
        let header = Structure::of(&message.header(backend, part, SectionText::Mime)?);
        let encoding = header
            .parts
            .first()
            .map_or(&Encoding::Binary, |part| &part.encoding);
        let unknown = no("[UNKNOWN-CTE] the part has an unknown transfer encoding");
        Ok(Self {
            rest,
            decoder: Some(TransferDecoder::new(encoding).ok_or(unknown)?),
            wanted,
        })
    }

    /// Appends the next bytes, and returns whether there may be more.
    pub(super) fn read(
        &mut self,
        message: &mut OpenMessage,
        backend: &dyn MessageSource,
        out: &mut Vec<u8>,
    ) -> Result<bool> {
        let start = out.len();
        let bytes = message.read(backend, &mut self.rest)?.unwrap_or_default();
        if let Some(decoder) = &mut self.decoder {
            decoder.decode(&bytes, self.rest.is_empty(), out);
        } else {
            out.extend_from_slice(&bytes);
            replace_nul(out.split_at_mut(start).1);
        }

        // Keep only those of the newly decoded bytes that are in the range the client asked for. Then make that range relative to the
        // bytes still to come.
        let decoded = (out.len() - start) as u64;
        out.truncate(start + self.wanted.end.min(decoded) as usize);
        out.drain(start..start + self.wanted.start.min(decoded) as usize);
        self.wanted = self.wanted.start.saturating_sub(decoded)..self.wanted.end.saturating_sub(decoded);
        Ok(!self.rest.is_empty() && !self.wanted.is_empty())
    }

    /// Reads a copy of this reader to its end, and returns the size of the output and whether it contains NUL.
    pub(super) fn measure_size_and_find_nul(
        &self,
        message: &mut OpenMessage,
        backend: &dyn MessageSource,
    ) -> Result<(usize, bool)> {
        let mut reader = self.clone();
        let mut size = 0;
        let mut has_nul = false;
        loop {
            let mut bytes = Vec::new();
            let has_more = reader.read(message, backend, &mut bytes)?;
            size += bytes.len();
            has_nul |= bytes.contains(&0);
            if !has_more {
                return Ok((size, has_nul));
            }
        }
    }
}

/// Replaces NUL, which an ordinary literal must not contain, with 0x80 as Dovecot does. All sizes stay the same.
pub(super) fn replace_nul(bytes: &mut [u8]) {
    if memchr::memchr(0, bytes).is_some() {
        bytes
            .iter_mut()
            .filter(|byte| **byte == 0)
            .for_each(|byte| *byte = 0x80);
    }
}
