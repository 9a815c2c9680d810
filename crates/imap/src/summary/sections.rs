//! Where the sections of a message are. RFC 9051 §6.4.5.1
//!
//! In the stored table, each MIME part has one byte with its depth and kind, followed by three varints: the offset of its start
//! from the start of the previous part, the length of its header, and the length of its body.

use std::ops::Range;

use message::structure::{MimePart, PartKind};

use super::{put_varint, take_varint};

/// The specifier that follows the part number in a section, such as `HEADER` in `BODY[1.HEADER]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SectionText {
    /// No specifier, as in `BODY[]` and `BODY[1.2]`: the whole message, or the body of the part.
    All,
    /// `HEADER`, also for `HEADER.FIELDS`: the header of the message, or of the message in the part.
    Header,
    /// `TEXT`: the body of the message, or of the message in the part.
    Text,
    /// `MIME`: the header of the part.
    Mime,
}

/// An entry in the table of sections: the depth, kind and byte ranges of one MIME part.
pub(super) struct Part {
    pub(super) depth: u8,
    kind: u8,
    pub(super) header: Range<u64>,
    pub(super) body_end: u64,
}

/// The code in the table of sections for a MIME part that has no children. `MULTIPART_KIND` and `MESSAGE_KIND` are the other two kinds.
const LEAF_KIND: u8 = 0;
const MULTIPART_KIND: u8 = 1;
const MESSAGE_KIND: u8 = 2;
/// The number of low bits that hold a part's kind in its first byte. The remaining bits hold its depth.
const KIND_BITS: u8 = 2;

/// Appends the table of sections for these parts, which are ordered by their start. `added` is the number of bytes that were put
/// before the message's header.
pub(super) fn write(parts: &[MimePart], added: u64, out: &mut Vec<u8>) {
    let mut before = 0;
    for (index, part) in parts.iter().enumerate() {
        let start = if index == 0 { 0 } else { part.header_start + added };
        let kind = match part.kind {
            PartKind::Leaf => LEAF_KIND,
            PartKind::Multipart => MULTIPART_KIND,
            PartKind::Message(_) => MESSAGE_KIND,
        };
        out.push(part.depth << KIND_BITS | kind);
        put_varint(start - before, out);
        put_varint(part.body_start + added - start, out);
        put_varint(part.octets(), out);
        before = start;
    }
}

pub(super) fn find(table: &[u8], path: &[u32], text: SectionText) -> Option<Range<u64>> {
    let parts = read(table)?;
    let found = find_part(&parts, path)?;
    let part = parts.get(found)?;
    let message = match (text, path) {
        (SectionText::All, []) => return Some(part.header.start..part.body_end),
        (SectionText::All, _) => return Some(part.header.end..part.body_end),
        (SectionText::Mime, []) => return None,
        (SectionText::Mime, _) => return Some(part.header.clone()),
        (_, []) => part,
        _ if part.kind == MESSAGE_KIND => parts.get(found + 1)?,
        _ => return None,
    };
    Some(match text {
        SectionText::Text => message.header.end..message.body_end,
        _ => message.header.clone(),
    })
}

pub(super) fn read(mut table: &[u8]) -> Option<Vec<Part>> {
    let mut parts = Vec::new();
    let mut start = 0;
    while let Some((byte, rest)) = table.split_first() {
        table = rest;
        start += take_varint(&mut table)?;
        let header = start..start + take_varint(&mut table)?;
        parts.push(Part {
            depth: byte >> KIND_BITS,
            kind: byte & ((1 << KIND_BITS) - 1),
            body_end: header.end + take_varint(&mut table)?,
            header,
        });
    }
    Some(parts)
}

/// The index of the MIME part with the part numbers in `path`. An empty path gives the message itself.
fn find_part(parts: &[Part], path: &[u32]) -> Option<usize> {
    let mut found = 0;
    let mut container = Some(0);
    for number in path {
        let nth = usize::try_from(*number).ok()?.checked_sub(1)?;
        let index = container?;
        found = match parts.get(index)?.kind {
            MULTIPART_KIND => nth_child(parts, index, nth)?,
            // A message that is not multipart has a single part, with the number 1.
            _ if nth == 0 => index,
            _ => return None,
        };
        container = match parts.get(found)?.kind {
            LEAF_KIND => None,
            MULTIPART_KIND => Some(found),
            _ => Some(found + 1),
        };
    }
    Some(found)
}

fn nth_child(parts: &[Part], index: usize, nth: usize) -> Option<usize> {
    let depth = parts.get(index)?.depth;
    let following = parts.iter().enumerate().skip(index + 1);
    let mut children = following
        .take_while(|(_, part)| part.depth > depth)
        .filter(|(_, part)| part.depth == depth + 1);
    children.nth(nth).map(|(child, _)| child)
}
