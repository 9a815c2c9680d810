//! Divides an mbox into messages. RFC 4155
//!
//! A file does not say its dialect. So one `>` is removed before "From ", as mboxrd wants it, and as is right for mboxo and mboxcl
//! unless the author wrote one. Content-Length counts only if it ends at a separator or at the end of the file; a message that it
//! measures and that has a bare "From " is mboxcl2, in which nothing is quoted.

use std::{io, mem};

use super::separator::{self, LOOKAHEAD};
use crate::{
    MAX_MESSAGE, fields,
    input::{Input, is_empty_line, lines, skip_blank_lines},
};

/// A message as it stands in the file.
#[derive(Default)]
pub(super) struct Piece {
    /// The "From " line before the message. Empty for the text that precedes the first separator.
    pub(super) separator: Vec<u8>,
    /// The text of the message. Empty if the message is too large.
    pub(super) text: Vec<u8>,
    pub(super) is_too_large: bool,
    /// Whether the message has a line that other programs would take for a separator.
    pub(super) has_doubtful_line: bool,
    /// Where Content-Length says that the text ends.
    declared_end: Option<usize>,
    has_bare_from: bool,
}

impl Piece {
    /// Whether Angarium's own export has written this message.
    pub(super) fn is_own_export(&self) -> bool {
        self.separator.starts_with(b"From MAILER-DAEMON ") && self.text.starts_with(b"Status: ")
    }

    fn end_header(&mut self) {
        // Ignore Content-Length in Angarium's and Google's exports. They quote "From " lines, and keep whatever length the sender has
        // declared.
        if self.is_own_export() || fields::leading_value(&self.text, "x-gm-thrid").is_some() {
            return;
        }

        let value = fields::values(&self.text, "content-length").next();
        let length = value.and_then(|value| str::from_utf8(value).ok()?.trim().parse::<usize>().ok());
        let length = length.filter(|length| *length as u64 <= MAX_MESSAGE);
        self.declared_end = length.map(|length| self.text.len() + length);
    }

    /// Removes what the mbox format has added to the message: the empty line at its end, and the quoting of "From " lines.
    fn finish(&mut self) {
        let excess = self.declared_end.and_then(|end| self.text.get(end..));
        let is_measured = excess.is_some_and(is_empty_line);
        if !(is_measured && self.has_bare_from) {
            unquote(&mut self.text);
        }

        // The empty line before a separator belongs to the separator, not to the message.
        let ends = [&b"\n\n"[..], b"\n\r\n"];
        if let Some(end) = ends.into_iter().find(|end| self.text.ends_with(end)) {
            self.text.truncate(self.text.len() + 1 - end.len());
        }
    }
}

pub(super) struct Splitter<'r> {
    input: Input<'r>,
    /// The largest message that is accepted, in bytes.
    limit: u64,
    is_first: bool,
}

impl<'r> Splitter<'r> {
    pub(super) const fn new(input: Input<'r>, limit: u64) -> Self {
        Self {
            input,
            limit,
            is_first: true,
        }
    }

    /// The next message. A message that a read error has cut off is not returned.
    pub(super) fn next(&mut self) -> io::Result<Option<Piece>> {
        let is_first = mem::take(&mut self.is_first);
        if is_first {
            let ahead = self.input.peek(LOOKAHEAD);
            let blank = ahead.len() - skip_blank_lines(ahead).len();
            self.input.consume(blank);
        }

        let ahead = self.input.peek(LOOKAHEAD);
        if ahead.is_empty() {
            return self.input.check().map(|()| None);
        }

        let mut piece = Piece::default();
        if !is_first || separator::begins_file(ahead) {
            piece.separator = lines(ahead).next().unwrap_or_default().to_vec();
            self.input.consume(piece.separator.len());
        }

        self.read_text(&mut piece)?;
        piece.finish();
        Ok(Some(piece))
    }

    fn read_text(&mut self, piece: &mut Piece) -> io::Result<()> {
        let mut is_line_start = true;
        let mut is_after_empty_line = false;
        let mut is_header = true;
        loop {
            let ahead = self.input.peek(LOOKAHEAD);
            if is_line_start && separator::after_from(ahead).is_some() {
                let is_doubtful = separator::is_doubtful(ahead);
                let is_after_gap = is_after_empty_line || (piece.text.is_empty() && !piece.is_too_large);
                let is_separator = separator::begins_message(ahead, is_after_gap);
                // A patch from `git format-patch` begins with a line like a separator, and people paste such patches into their mail.
                let is_pasted = is_of_git(ahead) && !is_of_git(&piece.separator);
                if is_separator && !is_pasted && !self.is_within_length(piece) {
                    return Ok(());
                }
                piece.has_bare_from = true;
                piece.has_doubtful_line |= is_separator || is_doubtful;
            }

            let Some(line) = lines(self.input.peek(LOOKAHEAD)).next() else {
                return self.input.check();
            };
            is_after_empty_line = is_line_start && line.trim_ascii().is_empty();
            let ends_header = is_header && is_line_start && is_empty_line(line);
            is_line_start = line.ends_with(b"\n");

            // The empty line before the next separator does not count towards the size limit.
            if (piece.text.len() + line.len()) as u64 > self.limit + 2 {
                piece.is_too_large = true;
                piece.text = Vec::new();
                piece.declared_end = None;
            }
            if !piece.is_too_large {
                piece.text.extend_from_slice(line);
            }
            let length = line.len();
            self.input.consume(length);

            if ends_header {
                is_header = false;
                piece.end_header();
            }
        }
    }

    /// Whether the message has a valid Content-Length that reaches beyond the current position.
    fn is_within_length(&mut self, piece: &Piece) -> bool {
        let remaining = piece
            .declared_end
            .and_then(|end| end.checked_sub(piece.text.len()));
        let Some(remaining) = remaining.filter(|remaining| *remaining > 0) else {
            return false;
        };
        let ahead = self.input.peek(remaining + LOOKAHEAD);
        let Some((body, behind)) = ahead.split_at_checked(remaining) else {
            return false;
        };

        let gap = lines(behind).take(2).take_while(|line| is_empty_line(line));
        let (gap, next) = behind.split_at(gap.map(<[u8]>::len).sum());
        let is_line_start = !gap.is_empty() || body.ends_with(b"\n");
        next.is_empty() || (is_line_start && separator::begins_message(next, true))
    }
}

fn unquote(text: &mut Vec<u8>) {
    if memchr::memmem::find(text, b">From ").is_none() {
        return;
    }

    let mut plain = Vec::with_capacity(text.len());
    for line in lines(text) {
        let is_quoted = |rest: &&[u8]| rest.iter().skip_while(|byte| **byte == b'>').take(5).eq(b"From ");
        plain.extend_from_slice(line.strip_prefix(b">").filter(is_quoted).unwrap_or(line));
    }
    *text = plain;
}

/// Whether a text begins with the separator of `git format-patch`, whose date is always the same.
fn is_of_git(text: &[u8]) -> bool {
    let line = lines(text).next().unwrap_or_default();
    line.trim_ascii_end().ends_with(b" Mon Sep 17 00:00:00 2001")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_is_too_long_does_not_hide_the_next() {
        let line = "x".repeat(2 * LOOKAHEAD);
        let file = format!("From \n{line}From \nTo: a\n\nFrom \nTo: b\n\n");
        let mut splitter = Splitter::new(Input::new(file.as_bytes()), 100);

        assert!(splitter.next().unwrap().unwrap().is_too_large);
        assert_eq!(splitter.next().unwrap().unwrap().text, b"To: b\n");
        assert!(splitter.next().unwrap().is_none());
    }
}
