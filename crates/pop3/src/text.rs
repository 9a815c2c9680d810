//! The text of a message in the reply to RETR or TOP. RFC 1939 §3, §7

use message::line_ends::LineEnds;

/// Writes a message that arrives in parts. Lines that begin with a dot get another one.
///
/// The message's line ends are repaired first: a client may take a bare LF for a line end, and then a dot for the end of the reply.
#[derive(Debug, Clone)]
pub(crate) struct MessageText {
    line_ends: LineEnds,
    /// Octets of the current line.
    line: usize,
    is_in_header: bool,
    /// Lines of the body that TOP has still to show.
    wanted: Option<u32>,
}

impl MessageText {
    /// The whole message, or its header and this many lines of the body.
    pub(crate) fn new(lines: Option<u32>) -> Self {
        Self {
            line_ends: LineEnds::new(),
            line: 0,
            is_in_header: true,
            wanted: lines,
        }
    }

    /// Writes the next part. Returns whether all wanted lines are written.
    pub(crate) fn write(&mut self, part: &[u8], output: &mut Vec<u8>) -> bool {
        let repaired = self.line_ends.repair(part);
        self.write_lines(&repaired, output)
    }

    fn write_lines(&mut self, lines: &[u8], output: &mut Vec<u8>) -> bool {
        for piece in lines.split_inclusive(|octet| *octet == b'\n') {
            if self.line == 0 && piece.starts_with(b".") {
                output.push(b'.');
            }
            output.extend_from_slice(piece);
            self.line += piece.len();
            if !piece.ends_with(b"\n") {
                continue;
            }
            let is_empty = std::mem::take(&mut self.line) == 2;
            if self.is_in_header {
                self.is_in_header = !is_empty;
            } else {
                self.wanted = self.wanted.map(|lines| lines.saturating_sub(1));
            }
            if self.is_complete() {
                return true;
            }
        }
        false
    }

    fn is_complete(&self) -> bool {
        !self.is_in_header && self.wanted == Some(0)
    }

    /// Writes the end of the reply.
    pub(crate) fn finish(&mut self, output: &mut Vec<u8>) {
        if !self.is_complete() {
            let mut rest = Vec::new();
            self.line_ends.finish(&mut rest);
            self.write_lines(&rest, output);
        }

        if self.line > 0 {
            output.extend_from_slice(b"\r\n");
        }
        output.extend_from_slice(b".\r\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_written_with_dots_and_up_to_the_wanted_line() {
        let check = |lines: Option<u32>, message: &str, expected: &str| {
            for size in 1..=message.len().max(1) {
                let (mut text, mut output) = (MessageText::new(lines), Vec::new());
                let _ = message
                    .as_bytes()
                    .chunks(size)
                    .any(|part| text.write(part, &mut output));
                text.finish(&mut output);
                assert_eq!(
                    output.escape_ascii().to_string(),
                    expected.escape_default().to_string(),
                    "by {size}"
                );
            }
        };
        check(None, "", ".\r\n");
        check(None, "a", "a\r\n.\r\n");
        check(None, "a\r\n.\r\n..b\r\n", "a\r\n..\r\n...b\r\n.\r\n");
        check(None, ".\r\na\n.b\r.c\r", "..\r\na\r\n..b .c\r\n.\r\n");
        check(
            None,
            "A: 1\n\n.\nb\r.\r.",
            "A: 1\r\n\r\n..\r\nb\r\n..\r\n..\r\n.\r\n",
        );
        let message = "A: 1\r\nB: 2\r\n\r\n.one\r\n\r\nthree\r\n";
        check(Some(0), message, "A: 1\r\nB: 2\r\n\r\n.\r\n");
        check(Some(1), message, "A: 1\r\nB: 2\r\n\r\n..one\r\n.\r\n");
        check(Some(2), message, "A: 1\r\nB: 2\r\n\r\n..one\r\n\r\n.\r\n");
        check(
            Some(9),
            message,
            "A: 1\r\nB: 2\r\n\r\n..one\r\n\r\nthree\r\n.\r\n",
        );
        check(Some(0), "A: 1\n\nB\r\n\r\nbody", "A: 1\r\n\r\n.\r\n");
        check(Some(1), "A: 1\n\none\rtwo\r", "A: 1\r\n\r\none\r\n.\r\n");
    }
}
