//! Repairs the line ends of a message: scripts, devices and files have LF, CR CR LF or CR where mail has CRLF.
//!
//! An LF ends a line, with any number of CRs before it. In the body a CR alone ends a line, too. In the header it becomes a
//! space, so that a program which only keeps LF out of a subject cannot be made to write a field of somebody else's choice.

use std::borrow::Cow;

use memchr::memchr2;

/// The most consecutive bare CRs that each count as a line end. Two are enough to make an empty line.
const MAX_RETURNS: u8 = 2;

/// A whole text with CRLF as its only line end. A last line without an end gets none.
pub fn normalize(text: &[u8]) -> Cow<'_, [u8]> {
    let mut line_ends = LineEnds::default();
    let mut repaired = line_ends.repair(text);
    if line_ends.returns > 0 {
        line_ends.finish(repaired.to_mut());
    }
    repaired
}

/// The length of a prefix of `text` that needs no repair: all its line ends are CRLF, and no dot follows a line end. The prefix ends
/// inside a line, and need not be the longest possible. Finding it is much faster than visiting each line.
pub fn regular_beginning(text: &[u8]) -> usize {
    const BLOCK: usize = 128;

    // Stop at once at an empty line. Otherwise a caller that steps through many empty lines would scan the rest for each of them.
    if matches!(text.first(), Some(b'\r' | b'\n')) {
        return 0;
    }

    let mut length = 0;
    while let Some(block) = text.get(length..).and_then(<[u8]>::first_chunk::<{ BLOCK + 1 }>) {
        // Without a branch, so that the compiler uses vector instructions.
        let mut is_irregular = false;
        for (byte, next) in block.iter().zip(&block[1..]) {
            is_irregular |= ((*byte == b'\r') != (*next == b'\n')) | ((*byte == b'\n') & (*next == b'.'));
        }
        if is_irregular {
            break;
        }
        length += BLOCK;
    }

    let (regular, _) = text.split_at(length);
    let last_in_line = regular.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n'));
    last_in_line.map_or(0, |position| position + 1)
}

/// Repairs a message that is fed to it in chunks of any size.
#[derive(Debug, Clone, Copy, Default)]
pub struct LineEnds {
    position: Position,
    is_in_body: bool,
    /// CRs that are held back until it is known whether an LF follows.
    returns: u8,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Position {
    #[default]
    LineStart,
    /// At the start of a line, after an LF without a CR before it. A CR here belongs to the line end: some devices write LF CR.
    AfterBareLineFeed,
    InLine,
}

impl LineEnds {
    /// A repairer that has not read any of the message yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes the next bytes and returns the repaired ones, without a copy if they need no repair.
    pub fn repair<'a>(&mut self, chunk: &'a [u8]) -> Cow<'a, [u8]> {
        let (regular, rest) = chunk.split_at(self.pass_regular_lines(chunk));
        if rest.is_empty() {
            return Cow::Borrowed(chunk);
        }

        let mut repaired = Vec::with_capacity(chunk.len() + chunk.len() / 16);
        repaired.extend_from_slice(regular);
        self.feed(rest, &mut repaired);
        Cow::Owned(repaired)
    }

    /// Takes the next bytes and appends the repaired ones to `out`.
    pub fn feed(&mut self, mut chunk: &[u8], out: &mut Vec<u8>) {
        loop {
            let (regular, rest) = chunk.split_at(self.pass_regular_lines(chunk));
            out.extend_from_slice(regular);
            chunk = match rest {
                [] => return,
                [b'\r', rest @ ..] => {
                    self.returns = MAX_RETURNS.min(self.returns + 1);
                    rest
                }
                [b'\n', rest @ ..] => {
                    out.extend_from_slice(b"\r\n");
                    let is_bare = self.returns == 0 || self.position == Position::AfterBareLineFeed;
                    self.returns = 0;
                    self.end_line();
                    if is_bare {
                        self.position = Position::AfterBareLineFeed;
                    }
                    rest
                }
                text => {
                    self.release_returns(out);
                    text
                }
            };
        }
    }

    /// Ends the message. A last line without an end gets none.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        // No field can follow, so a last CR ends its line in the header, too.
        self.is_in_body = true;
        self.release_returns(out);
    }

    /// Whether a line has begun and has no end yet.
    pub fn is_in_line(&self) -> bool {
        self.position == Position::InLine
    }

    /// Moves past the beginning of `chunk` that needs no repair, and returns its length.
    fn pass_regular_lines(&mut self, chunk: &[u8]) -> usize {
        let mut rest = chunk;
        while self.returns == 0 {
            // In the header each line is visited, to find the empty one.
            if self.is_in_body && self.position != Position::AfterBareLineFeed {
                let (regular, after) = rest.split_at(regular_beginning(rest));
                if !regular.is_empty() {
                    self.position = Position::InLine;
                }
                rest = after;
            }

            let (text, end) = rest.split_at(memchr2(b'\r', b'\n', rest).unwrap_or(rest.len()));
            if !text.is_empty() {
                self.position = Position::InLine;
            }
            let next_line = end.strip_prefix(b"\r\n");
            let Some(next_line) = next_line.filter(|_| self.position != Position::AfterBareLineFeed) else {
                return chunk.len() - end.len();
            };
            self.end_line();
            rest = next_line;
        }
        0
    }

    fn end_line(&mut self) {
        self.is_in_body |= self.position != Position::InLine;
        self.position = Position::LineStart;
    }

    /// Writes the CRs that no LF has followed.
    fn release_returns(&mut self, out: &mut Vec<u8>) {
        let mut returns = std::mem::take(&mut self.returns);
        if self.position == Position::AfterBareLineFeed {
            returns = returns.saturating_sub(1);
        }

        for _ in 0..returns {
            if self.is_in_body {
                out.extend_from_slice(b"\r\n");
                self.position = Position::LineStart;
            } else {
                out.push(b' ');
                self.position = Position::InLine;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &str) {
        assert_eq!(
            String::from_utf8_lossy(&normalize(text.as_bytes())),
            expected,
            "{text:?}"
        );
        for size in 1..=text.len() {
            let mut line_ends = LineEnds::new();
            let mut repaired = Vec::new();
            for chunk in text.as_bytes().chunks(size) {
                repaired.extend_from_slice(&line_ends.repair(chunk));
            }
            line_ends.finish(&mut repaired);
            assert_eq!(String::from_utf8_lossy(&repaired), expected, "{text:?} by {size}");
        }
    }

    #[test]
    fn a_regular_beginning_ends_before_each_irregularity() {
        let line = "a line of text\r\n";
        let text = line.repeat(40);
        assert_eq!(regular_beginning(text.as_bytes()), 510);

        for position in 0..text.len() {
            for irregular in ["x\n", "\rx", "\r\n."] {
                let changed = [&text[..position], irregular, &text[position..]].concat();
                assert!(
                    regular_beginning(changed.as_bytes()) <= position + 1,
                    "{changed:?}"
                );
            }
        }
    }

    #[test]
    fn line_ends_are_repaired_anywhere_in_a_long_body() {
        for position in 0..300 {
            let (before, after) = ("x".repeat(position), "a line\r\n".repeat(40));
            for end in ["\n", "\r", "\r\r\n", "\n\r"] {
                let text = format!("A: b\r\n\r\n{before}{end}{after}");
                let expected = format!("A: b\r\n\r\n{before}\r\n{after}");
                assert_eq!(String::from_utf8_lossy(&normalize(text.as_bytes())), expected);
            }
        }
    }

    #[test]
    fn every_kind_of_line_end_becomes_crlf() {
        for end in ["\r\n", "\n", "\r\r\n", "\r\r\r\r\n", "\n\r"] {
            let text = "A: b\n c\nD: e\n\none\n\ntwo\n";
            check(&text.replace('\n', end), &text.replace('\n', "\r\n"));
        }
        check("", "");
        check("A: b\n\nlast", "A: b\r\n\r\nlast");
        check("A: b\r", "A: b\r\n");
        check("\n10%\r50%\r\r100%\r", "\r\n10%\r\n50%\r\n\r\n100%\r\n");
    }

    #[test]
    fn a_carriage_return_begins_no_field() {
        check("Subject: x\rFrom: b@y\r\n\r\n", "Subject: x From: b@y\r\n\r\n");
        check("Subject: x\r\rbody\r\n", "Subject: x  body\r\n");
        check("Subject: x\r\n\rFrom: b@y\r\n", "Subject: x\r\n From: b@y\r\n");
    }

    #[test]
    fn regular_text_is_not_copied() {
        assert!(matches!(normalize(b"A: b\r\n\r\nbody\r\nlast"), Cow::Borrowed(_)));
    }
}
