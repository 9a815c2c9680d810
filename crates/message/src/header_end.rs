//! Gives a message the empty line between header and body, which scripts and devices leave out.
//!
//! The first line that is no field begins the body, as in Postfix. Before the first field a byte order mark is dropped, and the
//! separator of an mbox file becomes the field `X-Mailbox-Line`.

use std::borrow::Cow;

use memchr::{memchr, memmem};

use crate::field::{split_field, split_header};
use crate::long_lines::MAX_LINE;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// How many bytes after a stray line (one that is not a field) are searched for the rest of a header.
const MAX_AHEAD: usize = 64 << 10;

/// Fields without which a message is not shown as it was meant.
const ESSENTIAL_FIELDS: [&[u8]; 5] = [
    b"from",
    b"to",
    b"subject",
    b"content-type",
    b"content-transfer-encoding",
];

/// Who has sent a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A user or a program. The message gets a header in which every line is a field.
    Submission,
    /// Another server. A stray line in the middle of a header stays there: the header may be signed, and its remaining fields must
    /// not become body text.
    Transit,
}

/// Repairs a message with CRLF line ends that is fed to it in chunks of any size.
#[derive(Debug)]
pub struct HeaderEnd {
    origin: Origin,
    position: Position,
    /// The input that is held back until more text shows whether it belongs to the header.
    held: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Position {
    Start,
    /// At the start of a line, behind a field.
    LineStart,
    InField,
    /// At a line that is no field. `searched` bytes from there on have no empty line.
    Stray {
        searched: usize,
    },
    Body,
}

/// What a line of a header is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Line {
    Empty,
    Field,
    Continuation,
    Stray,
}

/// Whether a stray line (one that is not a field) belongs to the header, judged by the text after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StrayLine {
    /// The line belongs to the header.
    InHeader,
    /// Nothing shows that the line belongs to the header.
    Outside,
    /// More text is needed.
    Undecided,
}

impl HeaderEnd {
    /// A repairer that has not read any of the message yet.
    pub const fn new(origin: Origin) -> Self {
        Self {
            origin,
            position: Position::Start,
            held: Vec::new(),
        }
    }

    /// Takes the next bytes and returns the repaired ones, without a copy if they need no repair.
    pub fn repair<'a>(&mut self, chunk: &'a [u8]) -> Cow<'a, [u8]> {
        if self.position == Position::Start && self.held.is_empty() && has_regular_header(chunk) {
            self.position = Position::Body;
        }
        if self.position == Position::Body {
            return Cow::Borrowed(chunk);
        }

        self.held.extend_from_slice(chunk);
        Cow::Owned(self.release(false))
    }

    /// Ends the message, and returns its rest.
    pub fn finish(&mut self) -> Vec<u8> {
        self.release(true)
    }

    fn release(&mut self, is_end: bool) -> Vec<u8> {
        let mut held = std::mem::take(&mut self.held);
        let mut out = Vec::new();

        let mut rest = held.as_slice();
        while !rest.is_empty()
            && let Some(next) = self.advance(rest, is_end, &mut out)
        {
            rest = next;
        }

        held.drain(..held.len() - rest.len());
        self.held = held;
        out
    }

    /// Advances the header repair's state machine by one step. Returns the unprocessed rest of `text`, or `None` if the step needs more
    /// input.
    fn advance<'a>(&mut self, text: &'a [u8], is_end: bool, out: &mut Vec<u8>) -> Option<&'a [u8]> {
        match self.position {
            Position::Start => return self.begin(text, is_end, out),
            Position::LineStart => {
                self.position = match classify(text, is_end)? {
                    Line::Empty => Position::Body,
                    Line::Field | Line::Continuation => Position::InField,
                    Line::Stray => Position::Stray { searched: 0 },
                };
            }
            Position::InField => {
                let (line, rest) = split_line(text);
                out.extend_from_slice(line);
                if line.ends_with(b"\n") {
                    self.position = Position::LineStart;
                }
                return Some(rest);
            }
            Position::Stray { searched } => {
                let stray = match self.origin {
                    Origin::Submission => StrayLine::Outside,
                    Origin::Transit => self.judge_by_later_fields(text, searched, is_end),
                };
                match stray {
                    StrayLine::InHeader => {}
                    StrayLine::Outside => out.extend_from_slice(b"\r\n"),
                    StrayLine::Undecided => return None,
                }
                self.position = Position::Body;
            }
            Position::Body => {
                out.extend_from_slice(text);
                return Some(&[]);
            }
        }
        Some(text)
    }

    fn begin<'a>(&mut self, text: &'a [u8], is_end: bool, out: &mut Vec<u8>) -> Option<&'a [u8]> {
        if !is_end && BYTE_ORDER_MARK.starts_with(text) {
            return None;
        }
        let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);

        self.position = match classify(text, is_end)? {
            Line::Empty => Position::Body,
            Line::Field => Position::InField,
            Line::Stray => match judge_as_mbox_separator(text, is_end) {
                StrayLine::InHeader => {
                    out.extend_from_slice(b"X-Mailbox-Line: ");
                    Position::InField
                }
                StrayLine::Outside => Position::Stray { searched: 0 },
                StrayLine::Undecided => return None,
            },
            Line::Continuation => Position::Stray { searched: 0 },
        };
        Some(text)
    }

    /// A stray line is in the header if an essential field stands between it and an empty line.
    fn judge_by_later_fields(&mut self, text: &[u8], searched: usize, is_end: bool) -> StrayLine {
        let ahead = text.get(..MAX_AHEAD).unwrap_or(text);
        let from = searched.saturating_sub(3);
        let Some(end) = memmem::find(ahead.get(from..).unwrap_or_default(), b"\r\n\r\n") else {
            self.position = Position::Stray {
                searched: ahead.len(),
            };
            if is_end || ahead.len() == MAX_AHEAD {
                return StrayLine::Outside;
            }
            return StrayLine::Undecided;
        };

        let mut fields = split_header(ahead.split_at(from + end + 2).0)
            .skip(1)
            .filter_map(split_field);
        if fields.any(|(name, _)| ESSENTIAL_FIELDS.contains(&name.as_slice())) {
            StrayLine::InHeader
        } else {
            StrayLine::Outside
        }
    }
}

/// Whether the text begins with fields and an empty line, as nearly all messages do.
fn has_regular_header(mut text: &[u8]) -> bool {
    if classify(text, false) != Some(Line::Field) {
        return false;
    }
    loop {
        text = split_line(text).1;
        match classify(text, false) {
            Some(Line::Empty) => return true,
            Some(Line::Field | Line::Continuation) => {}
            Some(Line::Stray) | None => return false,
        }
    }
}

/// What the first line of the text is; `None` if more text is needed.
fn classify(text: &[u8], is_end: bool) -> Option<Line> {
    match text {
        [b'\r', b'\n', ..] => return Some(Line::Empty),
        [b'\r'] if !is_end => return None,
        [b' ' | b'\t', ..] => return Some(Line::Continuation),
        _ => {}
    }

    // White space may follow the name. RFC 5322 §4.5
    let line = text.get(..MAX_LINE).unwrap_or(text);
    let name = line
        .iter()
        .take_while(|byte| byte.is_ascii_graphic() && **byte != b':')
        .count();
    match line.iter().skip(name).find(|byte| !matches!(byte, b' ' | b'\t')) {
        Some(b':') if name > 0 => Some(Line::Field),
        None if !is_end && line.len() < MAX_LINE => None,
        _ => Some(Line::Stray),
    }
}

/// A stray first line is in the header if it is `From …` and a field follows.
fn judge_as_mbox_separator(text: &[u8], is_end: bool) -> StrayLine {
    if !text.starts_with(b"From ") && !text.starts_with(b">From ") {
        return StrayLine::Outside;
    }
    let (line, rest) = split_line(text);
    if line.len() > MAX_LINE {
        return StrayLine::Outside;
    }
    match classify(rest, is_end) {
        Some(Line::Field) => StrayLine::InHeader,
        Some(_) => StrayLine::Outside,
        None => StrayLine::Undecided,
    }
}

/// The first line with its end, and the rest.
fn split_line(text: &[u8]) -> (&[u8], &[u8]) {
    text.split_at(memchr(b'\n', text).map_or(text.len(), |end| end + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(origin: Origin, text: &str, expected: &str) {
        let text = text.replace('\n', "\r\n");
        for size in (1..=text.len().min(60)).chain([text.len()]) {
            let mut header_end = HeaderEnd::new(origin);
            let mut repaired = Vec::new();
            for chunk in text.as_bytes().chunks(size) {
                repaired.extend_from_slice(&header_end.repair(chunk));
            }
            repaired.extend(header_end.finish());
            let repaired = String::from_utf8(repaired).unwrap();
            assert_eq!(repaired, expected.replace('\n', "\r\n"), "{text:?} by {size}");
        }
    }

    #[test]
    fn the_first_line_that_is_no_field_begins_the_body() {
        for origin in [Origin::Submission, Origin::Transit] {
            for regular in [
                "A: b\n c\nD :e\n\nno field\n",
                "\nbody\n",
                "A: b\n",
                "From : a\n\n",
            ] {
                check(origin, regular, regular);
            }
            check(
                origin,
                "Subject: UPS\nOn battery\n",
                "Subject: UPS\n\nOn battery\n",
            );
            check(
                origin,
                "Subject: x\nDisk 1: bad\nLoad: 3\n\nend\n",
                "Subject: x\n\nDisk 1: bad\nLoad: 3\n\nend\n",
            );
            for text in [
                "done\n",
                "done",
                "  indented\n",
                ": x\n",
                "F\u{fc}r: x\n",
                "From the log\nall is well\n",
            ] {
                check(origin, text, &format!("\n{text}"));
            }
            let word = "x".repeat(5000);
            check(origin, &word, &format!("\n{word}"));
        }
    }

    #[test]
    fn what_files_begin_with_does_not_end_the_header() {
        for origin in [Origin::Submission, Origin::Transit] {
            check(origin, "\u{feff}From: a\n\nbody\n", "From: a\n\nbody\n");
            let text = "From 0123abc Mon Sep 17 00:00:00 2001\nTo: b\n\nbody\n";
            check(origin, text, &format!("X-Mailbox-Line: {text}"));
        }
    }

    #[test]
    fn a_header_from_another_server_keeps_a_stray_line() {
        let text = "Subject: one\ntwo\nFrom: a\n\nbody\n";
        check(Origin::Transit, text, text);
        check(Origin::Submission, text, "Subject: one\n\ntwo\nFrom: a\n\nbody\n");
    }

    #[test]
    fn little_is_held_back() {
        let mut header_end = HeaderEnd::new(Origin::Transit);
        for _ in 0..10_000 {
            header_end.repair(b"a line of a log\r\n");
            assert!(header_end.held.len() <= MAX_AHEAD);
        }
    }
}
