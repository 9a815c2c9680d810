//! Base64 in lines of 76 characters. RFC 2045 §6.8

use crate::compose::{BASE64_LINE_OCTETS, base64_lines};

/// Encodes a part that is pushed in pieces.
#[derive(Debug, Default)]
pub(super) struct Base64 {
    /// Octets that do not fill a line yet.
    begun: Vec<u8>,
    /// Whether the last octets were a CRLF: it is not part of the content if a delimiter follows (RFC 2046 §5.1.1).
    has_line_end: bool,
}

impl Base64 {
    pub(super) fn push(&mut self, octets: &[u8], out: &mut Vec<u8>) {
        if octets.is_empty() {
            return;
        }
        self.keep_line_end(out);
        self.begun.extend_from_slice(octets);
        let full_lines = self.begun.len() - self.begun.len() % BASE64_LINE_OCTETS;
        out.extend_from_slice(base64_lines(self.begun.drain(..full_lines).as_slice()).as_bytes());
    }

    /// Takes a CRLF, which belongs either to the part or to the delimiter after it.
    pub(super) fn line_end(&mut self, out: &mut Vec<u8>) {
        self.keep_line_end(out);
        self.has_line_end = true;
    }

    /// No delimiter follows: the last CRLF belongs to the part.
    pub(super) fn keep_line_end(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.has_line_end) {
            self.push(b"\r\n", out);
        }
    }

    /// Writes the last line.
    pub(super) fn end(&mut self, out: &mut Vec<u8>) {
        out.extend_from_slice(base64_lines(&self.begun).as_bytes());
        self.begun.clear();
    }
}
