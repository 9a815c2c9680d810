//! Converts the line ends of an appended or imported message to CRLF, without damaging its binary parts. RFC 3516 §4.4

use std::mem;

use message::{
    conversion::{ConversionFault, ConversionTarget, EncodingConverter},
    line_ends::LineEnds,
};

/// How many bytes at the start of each line are kept, to recognise `Content-Transfer-Encoding: binary`.
const MAX_LINE_START_BYTES: usize = 64;

/// Repairs the [line ends](LineEnds) of a message up to its first binary part, where CR and LF are data.
#[derive(Debug, Default)]
pub struct LineRepair {
    line_ends: LineEnds,
    /// The beginning of the current line.
    line: Vec<u8>,
    /// Whether the sender has said that the message may be binary.
    expects_binary: bool,
    has_binary_part: bool,
}

impl LineRepair {
    /// Takes the next bytes and appends the repaired ones to `out`.
    pub fn feed(&mut self, mut chunk: &[u8], out: &mut Vec<u8>) {
        out.reserve(chunk.len());
        while !chunk.is_empty() && !self.has_binary_part {
            let end = memchr::memchr(b'\n', chunk).map_or(chunk.len(), |end| end + 1);
            let (piece, rest) = chunk.split_at(end);
            chunk = rest;
            self.line_ends.feed(piece, out);

            let room = MAX_LINE_START_BYTES - self.line.len();
            self.line.extend_from_slice(piece.get(..room).unwrap_or(piece));
            if piece.ends_with(b"\n") {
                self.has_binary_part = self.announces_binary_part();
                self.line.clear();
            }
        }
        out.extend_from_slice(chunk);
    }

    /// Ends the message. No line end is added to a last line that lacks one.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        self.line_ends.finish(out);
    }

    fn announces_binary_part(&self) -> bool {
        const FIELD: &[u8] = b"content-transfer-encoding:";
        let Some((name, value)) = self.line.split_at_checked(FIELD.len()) else {
            return false;
        };

        // Believe `Content-Transfer-Encoding: binary` only if the message came as a binary literal, or the field ends in CRLF. Scripts
        // that end lines with LF, such as Perl's MIME::Lite, label plain text as binary.
        let is_credible = self.expects_binary || value.ends_with(b"\r\n");
        is_credible && name.eq_ignore_ascii_case(FIELD) && value.trim_ascii().eq_ignore_ascii_case(b"binary")
    }
}

/// The filter that an appended message passes through before it is stored.
#[derive(Debug)]
pub(crate) enum MessageRepair {
    Lines(LineRepair),
    /// Binary parts become base64, so that POP3 and clients without BINARY can read them.
    Encoding {
        converter: Box<EncodingConverter>,
        fallback: Option<UnconvertedFallback>,
    },
}

/// What is needed to store an appended message without the conversion of its binary parts to base64. This is kept until the converter
/// first changes something, so that a message whose MIME structure cannot be parsed is still stored.
#[derive(Debug)]
pub(crate) struct UnconvertedFallback {
    /// The line-end filter that takes over if the conversion to base64 fails. It is fed the converter's output, so that it can take
    /// over at any point.
    lines: LineRepair,
    /// The input that the base64 converter has consumed but not yet written out.
    held: Vec<u8>,
}

impl MessageRepair {
    pub(crate) fn for_text() -> Self {
        Self::Lines(LineRepair::default())
    }

    pub(crate) fn for_binary() -> Self {
        Self::Encoding {
            converter: Box::new(EncodingConverter::new(ConversionTarget::Lines)),
            fallback: Some(UnconvertedFallback {
                lines: LineRepair {
                    expects_binary: true,
                    ..LineRepair::default()
                },
                held: Vec::new(),
            }),
        }
    }

    /// Takes the next bytes and returns those to be stored.
    pub(crate) fn feed(&mut self, chunk: &[u8]) -> Result<Vec<u8>, ConversionFault> {
        let mut out = Vec::new();
        let (converter, fallback) = match self {
            Self::Encoding { converter, fallback } => (converter, fallback),
            Self::Lines(lines) => {
                lines.feed(chunk, &mut out);
                return Ok(out);
            }
        };

        if let Some(fallback) = fallback {
            fallback.held.extend_from_slice(chunk);
        }
        if let Err(fault) = converter.feed(chunk, &mut out) {
            let UnconvertedFallback { lines, held } = fallback.take().ok_or(fault)?;
            *self = Self::Lines(lines);
            return self.feed(&held);
        }

        match fallback {
            Some(UnconvertedFallback { lines, held }) if held.starts_with(&out) => {
                held.drain(..out.len());
                lines.feed(&out, &mut Vec::new());
            }
            _ => *fallback = None,
        }
        Ok(out)
    }

    /// Ends the message and returns its last bytes.
    pub(crate) fn finish(&mut self) -> Result<Vec<u8>, ConversionFault> {
        let mut out = Vec::new();
        if let Self::Encoding { converter, fallback } = self {
            let fresh = EncodingConverter::new(ConversionTarget::Lines);
            match (
                mem::replace(&mut **converter, fresh).finish(&mut out),
                fallback.take(),
            ) {
                // The base64 converter found no binary part, or has failed. Use the original bytes, which lack the final line end that
                // the converter adds.
                (Ok(0) | Err(_), Some(UnconvertedFallback { lines, held })) => {
                    *self = Self::Lines(lines);
                    out = self.feed(&held)?;
                }
                (Ok(_), _) => {}
                (Err(fault), None) => return Err(fault),
            }
        }

        if let Self::Lines(lines) = self {
            lines.finish(&mut out);
        }
        Ok(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BINARY: &str = "Content-Transfer-Encoding: binary";

    fn check(begin: fn() -> MessageRepair, message: &str, expected: &str) {
        for size in 1..=message.len() {
            let mut repair = begin();
            let mut stored = Vec::new();
            for chunk in message.as_bytes().chunks(size) {
                stored.extend(repair.feed(chunk).unwrap());
            }
            stored.extend(repair.finish().unwrap());
            assert_eq!(String::from_utf8_lossy(&stored), expected, "by {size}");
        }
    }

    #[test]
    fn text_is_stored_alike_from_both_kinds_of_literal() {
        for begin in [MessageRepair::for_text, MessageRepair::for_binary] {
            check(begin, "A: 1\r\n\r\nlast", "A: 1\r\n\r\nlast");
            check(
                begin,
                "A: 1\n\na\nb\rc\r\r\nd\r",
                "A: 1\r\n\r\na\r\nb\r\nc\r\nd\r\n",
            );
            check(begin, "A: 1\r\n\r\na\r\nb\nc\r\n", "A: 1\r\n\r\na\r\nb\r\nc\r\n");
            check(begin, "A: 1\r\n\r\na\rb\r\n", "A: 1\r\n\r\na\r\nb\r\n");
            check(
                begin,
                "A: 1\r\nno field\r\n\r\na\n",
                "A: 1\r\nno field\r\n\r\na\r\n",
            );
        }
    }

    #[test]
    fn binary_parts_become_base64() {
        let multipart = |encoding: &str, body: &str| {
            format!(
                "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n{encoding}\r\n\r\n{body}\r\n--b--\r\n"
            )
        };
        check(
            MessageRepair::for_binary,
            &multipart(BINARY, "a\nb\0\rc"),
            &multipart("Content-Transfer-Encoding: base64", "YQpiAA1j"),
        );
    }

    #[test]
    fn binary_parts_that_are_not_encoded_keep_their_bytes() {
        check(
            MessageRepair::for_text,
            &format!("A: 1\n{BINARY}\r\n\r\na\nb\r"),
            &format!("A: 1\r\n{BINARY}\r\n\r\na\nb\r"),
        );
        check(
            MessageRepair::for_binary,
            &format!("{BINARY}\n\na\nb\r"),
            &format!("{BINARY}\r\n\na\nb\r"),
        );
    }

    #[test]
    fn text_of_scripts_is_repaired_though_it_is_called_binary() {
        check(
            MessageRepair::for_text,
            &format!("{BINARY}\n\na\n"),
            &format!("{BINARY}\r\n\r\na\r\n"),
        );
    }
}
