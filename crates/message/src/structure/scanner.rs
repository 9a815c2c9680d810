//! Follows the MIME structure of a message line by line while it streams by. No body is kept.

use std::sync::LazyLock;

use memchr::memmem::Finder;

use super::budget::ParseBudget;
use super::delimiter::{Boundary, Delimiter, MAX_DELIMITER_LINE, MarkedLine, may_begin};
use super::header::{HeaderLine, HeaderParser};
use super::part::{MimePart, PartKind};
use super::{ImapEnvelope, MAX_DEPTH, MAX_FIELD, MAX_PARTS, Structure};

/// Makes a [`Structure`] of a message that is fed to it in chunks of any size.
#[derive(Debug, Clone)]
pub struct StructureScanner {
    parts: Vec<MimePart>,
    envelope: ImapEnvelope,
    budget: ParseBudget,
    header: HeaderParser,
    section: ScannedSection,
    /// The open multiparts and messages, outermost first.
    containers: Vec<OpenContainer>,
    line: ScannedLine,
    /// Where the first line begins that is not a field, in the current header.
    first_non_field: Option<Position>,
    /// Whether the current line is known not to be a delimiter, so that it is not kept.
    is_plain_line: bool,
    /// The end of the octets that were scanned.
    position: Position,
    last_octet: u8,
}

impl Default for StructureScanner {
    fn default() -> Self {
        Self::new()
    }
}

impl StructureScanner {
    /// A scanner before the first octet of a message.
    pub fn new() -> Self {
        Self {
            parts: vec![MimePart::beginning(0, 0)],
            envelope: ImapEnvelope::default(),
            budget: ParseBudget::new(),
            header: HeaderParser::new(),
            section: ScannedSection::Header(0),
            containers: Vec::new(),
            line: ScannedLine::default(),
            first_non_field: None,
            is_plain_line: false,
            position: Position::default(),
            last_octet: 0,
        }
    }

    /// Scans the next octets of the message.
    pub fn feed(&mut self, mut chunk: &[u8]) {
        while !chunk.is_empty() {
            chunk = match self.section {
                // Keep two bytes more than the limit, for the line end after the longest line.
                ScannedSection::Header(_) => self.feed_line(chunk, MAX_FIELD + 2),
                ScannedSection::Leaf { .. } | ScannedSection::Ignored => self.feed_body(chunk),
            };
        }
    }

    /// The size in bytes of the message's own header with its empty line; `None` until the header has ended.
    pub fn header_octets(&self) -> Option<u64> {
        match self.section {
            ScannedSection::Header(0) => None,
            _ => self.parts.first().map(|message| message.body_start),
        }
    }

    /// Ends the message.
    pub fn finish(mut self) -> Structure {
        let last_line = std::mem::take(&mut self.line.kept);
        if !last_line.is_empty() {
            self.scan_line(&last_line);
        }
        self.line.begin(self.position, 0);
        self.close_from(0);
        Structure {
            envelope: self.envelope,
            parts: self.parts,
            is_truncated: self.budget.is_exceeded,
        }
    }

    /// Scans a line that may be a delimiter, or everything up to the next such line.
    fn feed_body<'a>(&mut self, chunk: &'a [u8]) -> &'a [u8] {
        if self.containers.iter().all(|open| open.boundary.is_none()) {
            self.advance(chunk);
            return &[];
        }
        if self.is_plain_line {
            return self.feed_plain_lines(chunk);
        }
        if !may_begin(&self.line.kept, chunk) {
            self.is_plain_line = true;
            return chunk;
        }
        let rest = self.feed_line(chunk, MAX_DELIMITER_LINE + 2);
        self.is_plain_line = self.line.kept.len() > MAX_DELIMITER_LINE + 1;
        rest
    }

    /// Skips to the next line that begins like a delimiter.
    fn feed_plain_lines<'a>(&mut self, chunk: &'a [u8]) -> &'a [u8] {
        static LINE_OF_DASHES: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(b"\n--"));
        let length = match (LINE_OF_DASHES.find(chunk), chunk) {
            (Some(before), _) => before + 1,
            (None, [.., b'\n']) => chunk.len(),
            (None, [.., b'\n', b'-']) => chunk.len() - 1,
            (None, _) => {
                self.advance(chunk);
                return &[];
            }
        };
        let (skipped, rest) = chunk.split_at(length);
        let line_end = self.line_end(skipped);
        self.advance(skipped);
        self.begin_line(line_end);
        rest
    }

    /// Scans a line, of which at most `limit` octets are kept until its end comes.
    fn feed_line<'a>(&mut self, chunk: &'a [u8], limit: usize) -> &'a [u8] {
        let Some(end) = memchr::memchr(b'\n', chunk) else {
            self.line.keep(chunk, limit);
            self.advance(chunk);
            return &[];
        };
        let (piece, rest) = chunk.split_at(end + 1);
        let line_end = self.line_end(piece);
        self.advance(piece);
        if self.line.kept.is_empty() {
            self.scan_line(without_line_end(piece));
        } else {
            self.line.keep(piece, limit);
            let line = std::mem::take(&mut self.line.kept);
            self.scan_line(without_line_end(&line));
            // Keeps the allocation for the next line.
            self.line.kept = line;
        }
        self.begin_line(line_end);
        rest
    }

    /// Scans a whole line without its line end.
    fn scan_line(&mut self, line: &[u8]) {
        if let Some((index, delimiter)) = self.delimiter(line) {
            self.close_from(index + 1);
            return match delimiter {
                Delimiter::Next => self.begin_part(),
                Delimiter::Last => self.end_multipart(),
            };
        }
        let ScannedSection::Header(index) = self.section else {
            return;
        };
        if line.is_empty() {
            return self.begin_body(index, self.position);
        }
        let line = line.get(..MAX_FIELD).unwrap_or(line);
        let Some(part) = self.parts.get_mut(index) else {
            return;
        };
        match self.header.line(line, part, &mut self.budget) {
            HeaderLine::Field => {}
            HeaderLine::NoField => {
                self.first_non_field = self.first_non_field.or(Some(self.line.begins));
            }
            HeaderLine::Body => self.begin_body(index, self.line.begins),
        }
    }

    /// The innermost container, by its index, that `line` is a delimiter of.
    fn delimiter(&self, line: &[u8]) -> Option<(usize, Delimiter)> {
        let line = MarkedLine::of(line)?;
        let mut containers = self.containers.iter().enumerate().rev();
        containers.find_map(|(index, open)| Some((index, open.boundary.as_ref()?.delimiter(&line)?)))
    }

    /// Begins a part of the innermost multipart after the current line.
    fn begin_part(&mut self) {
        let Some(multipart) = self.containers.last() else {
            return;
        };
        let in_digest = multipart.is_digest;
        let depth = self.parts.get(multipart.part).map_or(0, |part| part.depth);
        if self.parts.len() >= MAX_PARTS {
            self.budget.is_exceeded = true;
            return;
        }
        self.begin_entity(depth + 1);
        self.header.begin_part(in_digest);
    }

    /// Ignores what follows until a delimiter of an outer multipart comes.
    fn end_multipart(&mut self) {
        if let Some(multipart) = self.containers.last_mut() {
            multipart.boundary = None;
        }
    }

    fn begin_entity(&mut self, depth: u8) {
        self.first_non_field = None;
        self.section = ScannedSection::Header(self.parts.len());
        self.parts.push(MimePart::beginning(depth, self.position.octets));
    }

    /// Ends the header of `parts[index]` and begins its body at `begins`.
    fn begin_body(&mut self, index: usize, begins: Position) {
        self.end_header(index);
        let container = OpenContainer {
            part: index,
            begins,
            boundary: None,
            is_digest: false,
        };
        let has_room_for_parts = self.parts.len() < MAX_PARTS;
        let Some(part) = self.parts.get_mut(index) else {
            return;
        };
        part.body_start = begins.octets;
        self.section = ScannedSection::Leaf(index, begins);
        let is_too_deep = usize::from(part.depth) >= MAX_DEPTH;
        if part.media.is_multipart() {
            match Boundary::of(part) {
                Some(_) if is_too_deep => self.truncate(index),
                Some(boundary) => {
                    part.kind = PartKind::Multipart;
                    let is_digest = part.media.as_str() == "multipart/digest";
                    self.containers.push(OpenContainer {
                        boundary: Some(boundary),
                        is_digest,
                        ..container
                    });
                    self.section = ScannedSection::Ignored;
                }
                None => part.degrade(),
            }
        } else if part.media.is_message() {
            if !part.encoding.is_identity() {
                part.degrade();
            } else if is_too_deep || !has_room_for_parts {
                self.truncate(index);
            } else {
                let depth = part.depth + 1;
                self.containers.push(container);
                self.begin_entity(depth);
                self.header.begin_message();
            }
        }
    }

    /// Treats the multipart or embedded message at `index` as a part without children, because a parser limit was reached.
    fn truncate(&mut self, index: usize) {
        self.budget.is_exceeded = true;
        if let Some(part) = self.parts.get_mut(index) {
            part.degrade();
        }
    }

    /// Completes the header of `parts[index]` and stores its ENVELOPE.
    fn end_header(&mut self, index: usize) {
        let Some(part) = self.parts.get_mut(index) else {
            return;
        };
        let Some(envelope) = self.header.end(part, &mut self.budget) else {
            return;
        };
        let message = index.checked_sub(1);
        match message.and_then(|message| self.parts.get_mut(message)) {
            // The body of an embedded message directly follows the part of that message.
            Some(message) => message.kind = PartKind::Message(Box::new(envelope)),
            None => self.envelope = envelope,
        }
    }

    /// Closes the current section, and all containers from `index` on, before the current line.
    fn close_from(&mut self, index: usize) {
        let mut inner = match std::mem::replace(&mut self.section, ScannedSection::Ignored) {
            ScannedSection::Header(part) => self.close_in_header(part),
            ScannedSection::Leaf(part, begins) => self.close(part, begins, Position::default()),
            ScannedSection::Ignored => Position::default(),
        };
        let closed = self.containers.split_off(index.min(self.containers.len()));
        for open in closed.into_iter().rev() {
            inner = self.close(open.part, open.begins, inner);
            let is_childless = self.parts.len() == open.part + 1;
            if let Some(part) = self.parts.get_mut(open.part).filter(|_| is_childless) {
                part.degrade();
            }
        }
    }

    /// Closes an entity whose header has not ended. It has no body, which RFC 5322 §3.5 and RFC 2046 §5.1.1 allow; but if
    /// a line is not a field, the empty line is missing and the body begins there.
    fn close_in_header(&mut self, index: usize) -> Position {
        self.end_header(index);
        let Some(part) = self.parts.get_mut(index) else {
            return Position::default();
        };
        let end = self.line.end_before(Position {
            octets: part.header_start,
            line_ends: 0,
        });
        let begins = self.first_non_field.unwrap_or(end);
        part.body_start = begins.octets;
        part.body_end = end.octets;
        part.lines = end.line_ends.saturating_sub(begins.line_ends);
        if part.media.is_multipart() || part.media.is_message() {
            part.degrade();
        }
        end
    }

    /// Records where the body of the MIME entity at `index` ends, and returns that position. It is never before `inner`, the end of the
    /// last nested entity: the line end before the delimiter may be the empty line that ends the nested entity's header.
    fn close(&mut self, index: usize, begins: Position, inner: Position) -> Position {
        let Some(part) = self.parts.get_mut(index) else {
            return inner;
        };
        let end = self.line.end_before(begins);
        let end = if end.octets < inner.octets { inner } else { end };
        part.body_end = end.octets;
        part.lines = end.line_ends.saturating_sub(begins.line_ends);
        end
    }

    /// Octets of the line end at the end of `piece`, whose CR may have come with the previous chunk.
    fn line_end(&self, piece: &[u8]) -> u8 {
        match piece {
            [.., b'\r', b'\n'] => 2,
            [b'\n'] if self.last_octet == b'\r' => 2,
            _ => 1,
        }
    }

    fn begin_line(&mut self, line_end_before: u8) {
        self.line.begin(self.position, line_end_before);
        self.is_plain_line = false;
    }

    fn advance(&mut self, octets: &[u8]) {
        self.position.octets += octets.len() as u64;
        self.position.line_ends += memchr::memchr_iter(b'\n', octets).count() as u64;
        self.last_octet = octets.last().copied().unwrap_or(self.last_octet);
    }
}

/// What the next octets belong to.
#[derive(Debug, Clone, Copy)]
enum ScannedSection {
    /// The header of the part with this index.
    Header(usize),
    /// The body of the part with this index, and the position at which the body begins.
    Leaf(usize, Position),
    /// No part: text around the parts of a multipart, and parts beyond the limit.
    Ignored,
}

/// A multipart or message whose end has not come.
#[derive(Debug, Clone)]
struct OpenContainer {
    part: usize,
    begins: Position,
    /// The boundary of a multipart. `None` for a message, and for a multipart after its last delimiter.
    boundary: Option<Boundary>,
    is_digest: bool,
}

/// A position in the message: the octets and line ends before it.
#[derive(Debug, Clone, Copy, Default)]
struct Position {
    octets: u64,
    line_ends: u64,
}

/// The current line.
#[derive(Debug, Clone, Default)]
struct ScannedLine {
    begins: Position,
    /// The length in bytes of the line end before this line.
    line_end_before: u8,
    /// The part of the line that came with previous chunks.
    kept: Vec<u8>,
}

impl ScannedLine {
    fn begin(&mut self, begins: Position, line_end_before: u8) {
        self.begins = begins;
        self.line_end_before = line_end_before;
        self.kept.clear();
    }

    fn keep(&mut self, piece: &[u8], limit: usize) {
        let room = limit.saturating_sub(self.kept.len());
        self.kept.extend_from_slice(piece.get(..room).unwrap_or(piece));
    }

    /// The end of an entity that began at `start` and lasts until this line. The line end before a delimiter belongs to
    /// the delimiter (RFC 2046 §5.1.1).
    fn end_before(&self, start: Position) -> Position {
        if self.line_end_before == 0 || self.begins.octets <= start.octets {
            return self.begins;
        }
        Position {
            octets: self.begins.octets.saturating_sub(u64::from(self.line_end_before)),
            line_ends: self.begins.line_ends.saturating_sub(1),
        }
    }
}

fn without_line_end(line: &[u8]) -> &[u8] {
    match line {
        [line @ .., b'\r', b'\n'] | [line @ .., b'\n'] => line,
        line => line,
    }
}
