//! The summary of a message: ENVELOPE and BODYSTRUCTURE as they are sent, the header fields that clients show in message lists, and the
//! positions of all parts.
//!
//! It is made by a [`SummaryScanner`] while the message streams by, and stored beside it. A [`Summary`] finds one item in it
//! without decoding the others. What is too large to be stored can be made again from the message at any time.
//!
//! Format: a version byte, then the items, each after its length. The store reads the second item, for threads.
//!
//! ENVELOPE and the usual header fields are stored in their final form, so that a listing copies bytes and opens no
//! message.

mod body;
mod envelope;
mod fields;
mod parts;
mod sections;
mod thread;

use std::{borrow::Cow, ops::Range};

use message::{
    id::ThreadId,
    references::MessageIds,
    structure::{MAX_HEADER, MimePart, Structure, StructureScanner},
};

pub use fields::FieldSelection;
pub(crate) use fields::fields;
pub use sections::SectionText;

/// The format version, which is the first byte of a summary. A summary of another version is computed again from its message.
const VERSION: u8 = 1;

/// The initial buffer size for a summary, in bytes. It is enough for most messages.
const INITIAL_CAPACITY: usize = 2048;

/// The encoded summary of one message: its ENVELOPE, BODYSTRUCTURE, main header fields and the positions of its MIME parts.
#[derive(Debug, Clone, Copy)]
pub struct Summary<'a> {
    envelope: &'a [u8],
    /// The header fields that clients show in message lists, exactly as they are in the message.
    listed: &'a [u8],
    /// 16-bit hashes of the names of the message's other header fields, which are not stored here. They show which fields the message
    /// lacks.
    others: &'a [u8],
    /// The encoded BODYSTRUCTURE, with a marker byte before and after each part's extension data.
    body: &'a [u8],
    sections: &'a [u8],
}

impl<'a> Summary<'a> {
    /// Reads what [`SummaryScanner::finish`] has written; `None` if another version wrote it.
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let mut rest = bytes.strip_prefix(&[VERSION])?;
        let mut item = || {
            let length = usize::try_from(take_varint(&mut rest)?).ok()?;
            let (item, behind) = rest.split_at_checked(length)?;
            rest = behind;
            Some(item)
        };
        Some(Self {
            envelope: item()?,
            listed: item()?,
            others: item()?,
            body: item()?,
            sections: item()?,
        })
    }

    /// Whether an encoded summary has the current format version.
    pub(crate) fn is_current(bytes: &[u8]) -> bool {
        bytes.first() == Some(&VERSION)
    }

    /// The value of ENVELOPE.
    pub const fn envelope(&self) -> &'a [u8] {
        self.envelope
    }

    /// The hash of the message's Message-ID. It is also the thread id of replies whose references begin with this message.
    pub fn message_id_hash(&self) -> Option<ThreadId> {
        MessageIds::of(self.listed)
            .own
            .as_deref()
            .map(ThreadId::of_message_id)
    }

    /// The hash of the first Message-ID in a header's In-Reply-To, for comparison with [`Self::message_id_hash`].
    pub fn answered_by(header: &[u8]) -> Option<ThreadId> {
        MessageIds::of(header)
            .parents
            .first()
            .map(|id| ThreadId::of_message_id(id))
    }

    /// The number of ids in References, which is 0 with only In-Reply-To; `None` if the message is not a reply.
    pub fn references(&self) -> Option<usize> {
        let ids = MessageIds::of(self.listed);
        (!ids.parents.is_empty() || !ids.references.is_empty()).then_some(ids.references.len())
    }

    /// The value of BODYSTRUCTURE, as slices to be concatenated.
    pub fn body_structure(&self) -> impl Iterator<Item = &'a [u8]> {
        self.body.split(|byte| *byte == body::EXTENSION_DATA_MARKER)
    }

    /// The value of BODY, which is BODYSTRUCTURE without extension data, as slices to be concatenated.
    pub fn body(&self) -> impl Iterator<Item = &'a [u8]> {
        self.body_structure().step_by(2)
    }

    /// Appends the selected header fields and an empty line. Returns false, and appends nothing, if the summary may lack a
    /// selected field. The caller must then apply [`FieldSelection::select`] to the header in the message.
    pub fn header_fields(&self, selection: &FieldSelection, out: &mut Vec<u8>) -> bool {
        let is_complete = !selection.may_select_unstored_field(self.others);
        if is_complete {
            selection.select(self.listed, out);
        }
        is_complete
    }

    /// The message's MIME parts, as in [`message::Structure`] but with less detail: without the parts inside attached messages,
    /// and without envelopes, descriptions and line counts.
    pub fn parts(&self) -> Option<Vec<MimePart>> {
        parts::read(self.body, self.sections)
    }

    /// The byte range of a section such as `1.2.MIME` in the message, or `None` if the message has no such section.
    pub fn section(&self, part: &[u32], text: SectionText) -> Option<Range<u64>> {
        sections::find(self.sections, part, text)
    }
}

/// Computes the summary of a message that is fed to it in chunks of any size. The input includes the header fields that delivery
/// has added.
#[derive(Debug, Clone, Default)]
pub struct SummaryScanner {
    structure: StructureScanner,
    /// The message's header, of which at most [`MAX_HEADER`] bytes are kept.
    header: Vec<u8>,
}

/// The MIME structure and header of a scanned message. From these, the stored summary (ENVELOPE, BODYSTRUCTURE and main header fields)
/// is built for each delivered copy, without scanning the message again.
#[derive(Debug)]
pub struct MessageOutline {
    structure: Structure,
    header: Vec<u8>,
}

/// The result of scanning a message: its summary (ENVELOPE, BODYSTRUCTURE and main header fields) and its thread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScannedMessage {
    /// The encoded summary, for [`Summary::read`]. It is about 1.5 KiB for an ordinary message, but has no useful upper limit.
    pub summary: Vec<u8>,
    /// Whether the summary is incomplete, because the message exceeds a limit of [`message::structure`].
    pub is_truncated: bool,
    /// The message's thread, or `None` if the message has no Message-ID and is not a reply.
    pub thread: Option<ThreadId>,
}

impl SummaryScanner {
    /// Scans the next bytes of the message.
    pub fn feed(&mut self, chunk: &[u8]) {
        self.structure.feed(chunk);
        let kept = self.header.len();
        let header = self.structure.header_octets().unwrap_or(u64::MAX);
        let missing = header.min(MAX_HEADER as u64).saturating_sub(kept as u64);
        let piece = chunk.get(..missing as usize).unwrap_or(chunk);
        self.header.extend_from_slice(piece);
    }

    /// Ends the scan, and builds the summary of the message.
    pub fn finish(self) -> ScannedMessage {
        self.outline().summarize(b"")
    }

    /// Ends the scan of a message that will be delivered in several copies. Each copy has its own trace fields, such as Received, so
    /// each gets its own summary, which is built from the result.
    pub fn outline(self) -> MessageOutline {
        MessageOutline {
            structure: self.structure.finish(),
            header: self.header,
        }
    }
}

impl MessageOutline {
    /// For a bounce or a read receipt: the thread of the original message that it quotes. The original's header must lie within
    /// `beginning`, the first chunks of the report.
    pub fn thread_of_returned(&self, beginning: &[&[u8]]) -> Option<ThreadId> {
        thread::thread_of_quoted_original(&self.structure.parts, beginning)
    }

    /// Builds the summary for a copy that has `trace_fields` before its header. These must not include MIME fields or fields of
    /// the ENVELOPE.
    pub fn summarize(&self, trace_fields: &[u8]) -> ScannedMessage {
        let structure = &self.structure;
        let added = trace_fields.len() as u64;
        let header_octets = added + structure.parts.first().map_or(0, |message| message.body_start);

        let header = match trace_fields {
            [] => Cow::from(&self.header),
            _ => Cow::from([trace_fields, &self.header].concat()),
        };
        let header = header
            .get(..MAX_HEADER.min(header_octets as usize))
            .unwrap_or(&header);
        let is_whole = header.len() as u64 == header_octets;
        let (listed, others) = fields::split_into_stored_fields_and_hashes(header, is_whole);

        let mut summary = Vec::with_capacity(INITIAL_CAPACITY);
        summary.push(VERSION);
        let mut item = Vec::with_capacity(INITIAL_CAPACITY);
        let mut add = |item: &[u8]| {
            put_varint(item.len() as u64, &mut summary);
            summary.extend_from_slice(item);
        };

        envelope::write(&structure.envelope, &mut item);
        add(&item);
        add(&listed);
        add(&others);
        item.clear();
        body::write(&structure.parts, &mut item);
        add(&item);
        item.clear();
        sections::write(&structure.parts, added, &mut item);
        add(&item);

        ScannedMessage {
            summary,
            is_truncated: structure.is_truncated || !is_whole,
            thread: thread::thread_id_from_header(header),
        }
    }
}

/// Appends a number as a varint (LEB128): seven bits in each byte, the lowest bits first.
fn put_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Takes a varint (LEB128) from the beginning of `rest`.
fn take_varint(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let (byte, behind) = rest.split_first()?;
        *rest = behind;
        value |= u64::from(byte & 0x7f) << shift;
        if *byte < 0x80 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests;
