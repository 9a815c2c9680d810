//! The properties for which the content of a MIME part must be read: its text, its preview and its decoded size.
//!
//! The size of a large part in base64 is calculated from its first and last line. A sender can make that wrong, so
//! downloads and quotas do not use it.

use std::ops::Range;

use message::{
    Structure,
    structure::{Encoding, MAX_HEADER, MimePart},
};
use search::{PREVIEW_SOURCE_OCTETS, decode, transfer::TransferDecoder};

use crate::JmapError;

/// How many bytes of a text are read in the first attempt to make a preview.
const SHORT_PREVIEW_SOURCE: u64 = 2 << 10;
/// Once a preview has this many characters, no more of the text is read.
const PREVIEW_CHARACTERS: usize = 199;
/// The most encoded bytes that one byte of decoded UTF-8 can take. The worst case is CRLF in UTF-16 and quoted-printable, with soft
/// line breaks.
const MAX_EXPANSION: u64 = 13;
/// The most encoded bytes of a text part that are read.
const MAX_ENCODED_TEXT: u64 = 16 << 20;
/// Octets that are decoded at a time to count them.
const COUNTED_AT_ONCE: u64 = 256 << 10;
/// Octets at each end of a large part from which its size is calculated.
const SAMPLE: u64 = 4 << 10;

/// A message that is read only as far as necessary.
pub trait EmailSource {
    /// The error when the message cannot be read.
    type Error: From<JmapError>;

    /// The MIME parts of the message, in the order in which they begin.
    fn parts(&mut self) -> Result<Vec<MimePart>, Self::Error>;

    /// A header that has at least the fields with these names.
    fn fields(&mut self, names: &[&str]) -> Result<Vec<u8>, Self::Error>;

    /// Reads a range of the message's bytes.
    fn read(&mut self, range: Range<u64>) -> Result<Vec<u8>, Self::Error>;
}

impl EmailSource for &[u8] {
    type Error = JmapError;

    fn parts(&mut self) -> Result<Vec<MimePart>, JmapError> {
        Ok(Structure::of(self).parts)
    }

    fn fields(&mut self, _: &[&str]) -> Result<Vec<u8>, JmapError> {
        Ok(self.get(..MAX_HEADER).unwrap_or(self).to_vec())
    }

    fn read(&mut self, range: Range<u64>) -> Result<Vec<u8>, JmapError> {
        Ok(self
            .get(range.start as usize..range.end as usize)
            .unwrap_or_default()
            .to_vec())
    }
}

/// An `EmailBodyValue`.
pub(super) struct BodyText {
    pub(super) value: String,
    pub(super) is_encoding_problem: bool,
    pub(super) is_truncated: bool,
}

/// The text of a part with LF as line end, in at most `limit` octets.
pub(super) fn text<S: EmailSource>(
    source: &mut S,
    part: &MimePart,
    limit: usize,
) -> Result<BodyText, S::Error> {
    let needed = MAX_ENCODED_TEXT.min((limit as u64 + 4) * MAX_EXPANSION);
    let end = part.body_end.min(part.body_start + needed);
    let (is_cut, mut octets) = (end < part.body_end, Vec::new());
    let mut decoder = TransferDecoder::new(&part.encoding).unwrap_or(TransferDecoder::Binary);
    decoder.decode(&source.read(part.body_start..end)?, !is_cut, &mut octets);

    let decoded = decode::characters(part, &octets, is_cut);
    let mut value = decoded.text.replace("\r\n", "\n");
    let is_truncated = is_cut || value.len() > limit;
    value.truncate(value.floor_char_boundary(limit));
    if is_truncated
        && part.media.sub() == "html"
        && let Some(tag) = value.rfind('<').filter(|tag| value.rfind('>') < Some(*tag))
    {
        value.truncate(tag);
    }
    Ok(BodyText {
        value,
        is_encoding_problem: decoded.is_doubtful || TransferDecoder::new(&part.encoding).is_none(),
        is_truncated,
    })
}

/// The first words of a part, as IMAP shows them.
pub(super) fn preview<S: EmailSource>(source: &mut S, part: &MimePart) -> Result<String, S::Error> {
    // Read the part together with its header, so that it can be parsed like a message.
    let start = part
        .header_start
        .max(part.body_start.saturating_sub(MAX_HEADER as u64));
    let mut limit = SHORT_PREVIEW_SOURCE;
    loop {
        let beginning = source.read(start..part.body_end.min(part.body_start + limit))?;
        if limit >= part.octets().min(PREVIEW_SOURCE_OCTETS) {
            return Ok(search::preview(&beginning));
        }

        let preview = search::preview_of_incomplete(&beginning);
        if preview.chars().count() >= PREVIEW_CHARACTERS {
            return Ok(preview);
        }
        limit *= 8;
    }
}

/// The size of a part in bytes, after decoding its transfer encoding.
pub(super) fn size<S: EmailSource>(source: &mut S, part: &MimePart) -> Result<u64, S::Error> {
    let Some(mut decoder) = TransferDecoder::new(&part.encoding).filter(|_| !part.encoding.is_identity())
    else {
        return Ok(part.octets());
    };
    if part.encoding == Encoding::Base64 && part.octets() > COUNTED_AT_ONCE {
        let head = source.read(part.body_start..part.body_start + SAMPLE)?;
        let tail = source.read(part.body_end - SAMPLE..part.body_end)?;
        if let Some(size) = size_of_equal_lines(&head, &tail, part.octets()) {
            return Ok(size);
        }
    }
    let (mut size, mut decoded) = (0, Vec::new());
    for start in (part.body_start..part.body_end).step_by(COUNTED_AT_ONCE as usize) {
        let end = part.body_end.min(start + COUNTED_AT_ONCE);
        decoder.decode(&source.read(start..end)?, end == part.body_end, &mut decoded);
        size += decoded.drain(..).len() as u64;
    }
    Ok(size)
}

/// Calculates the decoded size of base64 from its beginning and end, assuming that all lines are as long as the first. So opening a
/// message need not read its attachments. `None` if the position of the last line contradicts that assumption.
fn size_of_equal_lines(head: &[u8], tail: &[u8], octets: u64) -> Option<u64> {
    let line = head.get(..=head.iter().position(|octet| *octet == b'\n')?)?;
    let (line_octets, characters) = (line.len() as u64, line.trim_ascii().len() as u64);
    let last_start = tail.trim_ascii_end().iter().rposition(|octet| *octet == b'\n')? + 1;
    let before = octets - (tail.len() - last_start) as u64;
    let last = tail
        .iter()
        .skip(last_start)
        .filter(|it| it.is_ascii_graphic() && **it != b'=');
    let characters = (characters > 0).then_some(before / line_octets * characters + last.count() as u64)?;
    before.is_multiple_of(line_octets).then_some(characters * 3 / 4)
}
