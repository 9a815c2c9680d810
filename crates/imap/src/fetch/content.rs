//! Reads the summary and the sections of one message, each only when it is needed.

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

/// Octets of a header in which fields are looked for.
const MAX_SELECTED_HEADER: u64 = 1 << 20;

/// A message that is being read.
#[derive(Clone, Debug)]
pub struct OpenMessage {
    mailbox: MailboxRef,
    uid: u32,
    size: u64,
    summary: Option<Bytes>,
    pub(crate) content: Option<Arc<dyn MessageContent>>,
    /// A measure of the work done.
    pub octets_read: u64,
}

impl OpenMessage {
    /// A message, with its stored summary if that was read already.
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

    /// Takes the next octets from a range of the message; `None` at its end.
    pub fn read(&mut self, backend: &dyn MessageSource, range: &mut Range<u64>) -> Result<Option<Bytes>> {
        if range.is_empty() {
            return Ok(None);
        }
        let content = match &mut self.content {
            Some(content) => content,
            closed => closed.insert(backend.content(self.mailbox, self.uid)?),
        };
        let mut octets = content.read(range.start)?;
        self.octets_read += octets.len() as u64;
        octets.truncate((range.end - range.start) as usize);
        range.start += octets.len() as u64;
        Ok(Some(octets))
    }

    /// Its summary, which is made from the message if none of this version is stored.
    pub(crate) fn summary(&mut self, backend: &dyn MessageSource) -> Result<Summary<'_>> {
        if self.summary.is_none() {
            self.summary = backend.summaries(self.mailbox, &[self.uid])?.pop().flatten();
        }
        if !self.summary.as_deref().is_some_and(Summary::is_current) {
            let (mut scanner, mut rest) = (SummaryScanner::default(), 0..self.size);
            while let Some(octets) = self.read(backend, &mut rest)? {
                scanner.feed(&octets);
            }
            self.summary = Some(scanner.finish().summary.into());
        }
        self.summary
            .as_deref()
            .and_then(Summary::read)
            .ok_or(ImapError::Crashed)
    }

    /// See [`Summary::parts`].
    pub fn parts(&mut self, backend: &dyn MessageSource) -> Result<Vec<MimePart>> {
        self.summary(backend)?.parts().ok_or(ImapError::Crashed)
    }

    /// Where a section is; empty if there is none.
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

    /// Selected fields of its header, or of the header of the message in a part.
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
        self.beginning(backend, range, MAX_SELECTED_HEADER)
    }

    /// RFC 8970
    pub(super) fn preview(&mut self, backend: &dyn MessageSource) -> Result<String> {
        let beginning = self.beginning(backend, 0..self.size, search::PREVIEW_SOURCE_OCTETS)?;
        Ok(search::preview(&beginning))
    }

    /// At most `limit` octets of a range.
    pub fn beginning(
        &mut self,
        backend: &dyn MessageSource,
        mut range: Range<u64>,
        limit: u64,
    ) -> Result<Vec<u8>> {
        let mut beginning = Vec::new();
        range.end = range.end.min(range.start + limit);
        while let Some(octets) = self.read(backend, &mut range)? {
            beginning.extend_from_slice(&octets);
        }
        Ok(beginning)
    }
}

/// Reads a section chunk by chunk.
#[derive(Clone, Debug)]
pub(super) struct SectionReader {
    /// What is left of it in the message.
    rest: Range<u64>,
    /// Without one, only NUL is replaced.
    decoder: Option<TransferDecoder>,
    /// What is wanted of the octets that are still to be decoded.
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

    /// Appends the next octets, and returns whether there may be more.
    pub(super) fn read(
        &mut self,
        message: &mut OpenMessage,
        backend: &dyn MessageSource,
        out: &mut Vec<u8>,
    ) -> Result<bool> {
        let start = out.len();
        let octets = message.read(backend, &mut self.rest)?.unwrap_or_default();
        if let Some(decoder) = &mut self.decoder {
            decoder.decode(&octets, self.rest.is_empty(), out);
        } else {
            out.extend_from_slice(&octets);
            replace_nul(out.split_at_mut(start).1);
        }
        let decoded = (out.len() - start) as u64;
        out.truncate(start + self.wanted.end.min(decoded) as usize);
        out.drain(start..start + self.wanted.start.min(decoded) as usize);
        self.wanted = self.wanted.start.saturating_sub(decoded)..self.wanted.end.saturating_sub(decoded);
        Ok(!self.rest.is_empty() && !self.wanted.is_empty())
    }

    /// How many octets it will give, and whether NUL is among them.
    pub(super) fn measure(
        &self,
        message: &mut OpenMessage,
        backend: &dyn MessageSource,
    ) -> Result<(usize, bool)> {
        let (mut reader, mut size, mut has_nul) = (self.clone(), 0, false);
        loop {
            let mut octets = Vec::new();
            let has_more = reader.read(message, backend, &mut octets)?;
            size += octets.len();
            has_nul |= octets.contains(&0);
            if !has_more {
                return Ok((size, has_nul));
            }
        }
    }
}

/// An ordinary literal must not contain NUL. Like Dovecot we send 0x80, so that all sizes hold.
pub(super) fn replace_nul(octets: &mut [u8]) {
    if memchr::memchr(0, octets).is_some() {
        octets
            .iter_mut()
            .filter(|octet| **octet == 0)
            .for_each(|octet| *octet = 0x80);
    }
}
