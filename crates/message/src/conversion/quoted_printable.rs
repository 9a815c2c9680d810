//! Quoted-printable for text. RFC 2045 §6.7

use crate::long_lines::MAX_LINE;

/// The most characters of a line, without the `=` of a soft line break.
const LINE: usize = 75;

/// Encodes text that is pushed in pieces.
#[derive(Debug, Default)]
pub(crate) struct QuotedPrintable {
    column: usize,
    /// A space or tab that must be encoded if the line ends behind it.
    blank: Option<u8>,
}

impl QuotedPrintable {
    pub(crate) fn push(&mut self, octets: &[u8], out: &mut Vec<u8>) {
        for octet in octets {
            if let Some(blank) = self.blank.take() {
                self.put(&[blank], out);
            }
            match octet {
                b' ' | b'\t' => self.blank = Some(*octet),
                b'=' => self.encode(*octet, out),
                // Encode a hyphen at the start of a line, or the line could become a MIME delimiter that the original does not have.
                b'-' if self.column == 0 || self.column >= LINE => self.encode(*octet, out),
                b'!'..=b'~' => self.put(&[*octet], out),
                _ => self.encode(*octet, out),
            }
        }
    }

    pub(crate) fn line_end(&mut self, out: &mut Vec<u8>) {
        if let Some(blank) = self.blank.take() {
            self.encode(blank, out);
        }
        out.extend_from_slice(b"\r\n");
        self.column = 0;
    }

    fn encode(&mut self, octet: u8, out: &mut Vec<u8>) {
        self.put(format!("={octet:02X}").as_bytes(), out);
    }

    fn put(&mut self, text: &[u8], out: &mut Vec<u8>) {
        if self.column + text.len() > LINE {
            out.extend_from_slice(b"=\r\n");
            self.column = 0;
        }
        out.extend_from_slice(text);
        self.column += text.len();
    }
}

/// Adds soft line breaks to text that is encoded already, but whose lines are too long for SMTP.
#[derive(Debug, Default)]
pub(crate) struct SoftBreaks {
    column: usize,
    /// Characters of an `=XX` that are still to come.
    escaped: u8,
}

impl SoftBreaks {
    /// The column at which lines are broken. It leaves room for an `=XX` and the `=` of the break.
    const LINE: usize = MAX_LINE - 4;

    pub(crate) fn push(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        for byte in bytes {
            if self.column > Self::LINE && self.escaped == 0 {
                out.extend_from_slice(b"=\r\n");
                self.column = 0;
                // Encode a hyphen after the break, or the new line could be a MIME delimiter.
                if *byte == b'-' {
                    out.extend_from_slice(b"=2D");
                    self.column = 3;
                    continue;
                }
            }

            self.escaped = match (self.escaped, byte) {
                (0, b'=') => 2,
                (escaped, _) => escaped.saturating_sub(1),
            };
            out.push(*byte);
            self.column += 1;
        }
    }

    pub(crate) fn line_end(&mut self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"\r\n");
        *self = Self::default();
    }
}
