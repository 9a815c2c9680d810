//! Breaks lines that are too long for SMTP. RFC 5321 §4.5.3.1.6
//!
//! A line is broken before a space, which in a header field changes neither its meaning nor a relaxed DKIM signature. Where
//! there is no space, one is added. That changes a body, so [`crate::conversion`] comes first wherever it can be used.

use memchr::{memchr, memrchr, memrchr2};

/// The longest line that SMTP allows, in bytes and without its CRLF.
pub const MAX_LINE: usize = 998;

/// Finds a line above [`MAX_LINE`] in the body of a message that is fed to it in chunks of any size.
#[derive(Debug, Clone, Copy, Default)]
pub struct LongLineFinder {
    /// Bytes since the last LF.
    column: usize,
    is_in_body: bool,
}

impl LongLineFinder {
    /// Takes the next bytes, and returns whether an overlong line is among them.
    pub fn feed(&mut self, mut chunk: &[u8]) -> bool {
        while let Some(end) = memchr(b'\n', chunk) {
            let length = std::mem::take(&mut self.column) + end;
            if self.is_in_body && length > MAX_LINE + 1 {
                return true;
            }
            self.is_in_body |= length <= 1;
            chunk = chunk.get(end + 1..).unwrap_or_default();
        }
        self.column += chunk.len();
        self.is_in_body && self.column > MAX_LINE + 1
    }
}

/// Breaks the long lines of a text that is fed to it in chunks of any size.
#[derive(Debug, Clone, Default)]
pub struct LineBreaker {
    /// The current line, from its last break on.
    line: Vec<u8>,
}

impl LineBreaker {
    /// Takes the next bytes, and appends to `out` the lines that are complete.
    pub fn feed(&mut self, mut chunk: &[u8], out: &mut Vec<u8>) {
        while !chunk.is_empty() {
            // Take one byte more than fits into a line, and the LF.
            let room = (MAX_LINE + 2).saturating_sub(self.line.len()).max(1);
            let piece = chunk.get(..room).unwrap_or(chunk);

            // Take everything up to the last LF in `piece` at once. These lines need no break; at worst, one has 999 bytes and a bare
            // LF.
            let length = memrchr(b'\n', piece).map_or(piece.len(), |end| end + 1);
            let (piece, rest) = chunk.split_at(length);
            chunk = rest;

            if piece.ends_with(b"\n") {
                out.append(&mut self.line);
                out.extend_from_slice(piece);
                continue;
            }
            self.line.extend_from_slice(piece);
            if self.line.len() >= MAX_LINE + 2 {
                self.break_line(out);
            }
        }
    }

    /// Ends the text. A last line without an end gets none.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        while self.line.len() > MAX_LINE {
            self.break_line(out);
        }
        out.append(&mut self.line);
    }

    fn break_line(&mut self, out: &mut Vec<u8>) {
        let at = break_position(&self.line);
        out.extend(self.line.drain(..at));
        out.extend_from_slice(b"\r\n");

        // A leading space continues a header field, and in a body it keeps the line from being a MIME delimiter or the end of DATA.
        if !matches!(self.line.first(), Some(b' ' | b'\t')) {
            self.line.insert(0, b' ');
        }
    }
}

/// Where a line is broken: before a space, else behind a separator of addresses, ids or HTML tags, else between two characters.
fn break_position(line: &[u8]) -> usize {
    let fitting = line.get(..MAX_LINE).unwrap_or(line);
    let indent = fitting.len() - fitting.trim_ascii_start().len();

    let before_space = memrchr2(b' ', b'\t', fitting).filter(|at| *at > indent);
    let behind_separator = || {
        memrchr2(b',', b'>', fitting)
            .map(|at| at + 1)
            .filter(|at| *at > 2)
    };
    let is_character_start = |at: &usize| line.get(*at).is_some_and(|byte| byte & 0xc0 != 0x80);
    let between_characters = || (MAX_LINE - 3..=MAX_LINE).rev().find(is_character_start);

    before_space
        .or_else(behind_separator)
        .or_else(between_characters)
        .unwrap_or(fitting.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(text: &str) -> String {
        let results = [1, 7, 999, 1000, 100_000].map(|size| {
            let mut breaker = LineBreaker::default();
            let mut out = Vec::new();
            for chunk in text.as_bytes().chunks(size) {
                breaker.feed(chunk, &mut out);
            }
            breaker.finish(&mut out);
            String::from_utf8(out).unwrap()
        });
        assert!(results.iter().all(|result| *result == results[0]));
        assert!(results[0].split("\r\n").all(|line| line.len() <= MAX_LINE));
        results[0].clone()
    }

    #[test]
    fn lines_that_fit_are_not_changed() {
        let text = format!("A: b\r\n\r\n{0}\r\n{0}\r\n{0}", "x".repeat(MAX_LINE));
        assert_eq!(broken(&text), text);
    }

    #[test]
    fn a_field_is_folded_at_its_spaces() {
        let field = format!("References:{}\r\n", " <0123456789@example.org>".repeat(200));
        assert_eq!(broken(&field).replace("\r\n ", " "), field);
    }

    #[test]
    fn without_a_space_addresses_and_characters_stay_whole() {
        for word in ["someone@example.org,", "<p>", "\u{20ac}", "x", ".", " "] {
            let line = format!("x{}\r\n", word.repeat(2000));
            let lines = broken(&line);
            assert_eq!(lines.replace("\r\n ", "").trim(), line.trim());
            assert!(lines.lines().all(|line| line.ends_with(word)), "{word}");
        }
        assert_eq!(broken(&"x".repeat(MAX_LINE + 1)), "x".repeat(MAX_LINE) + "\r\n x");
    }

    #[test]
    fn long_lines_are_found_in_the_body_alone() {
        let is_found = |text: String| {
            let mut finder = LongLineFinder::default();
            text.as_bytes().chunks(100).any(|chunk| finder.feed(chunk))
        };
        assert!(!is_found(format!("A: {}\r\n\r\nbody\r\n", "x".repeat(2000))));
        assert!(!is_found(format!("A: b\r\n\r\n{}\r\n", "x".repeat(MAX_LINE))));
        assert!(is_found(format!("A: b\r\n\r\n{}\r\n", "x".repeat(MAX_LINE + 1))));
    }
}
