//! Finds the end of a message. Only CRLF.CRLF ends the text after DATA: servers that also accept LF.LF and similar sequences
//! allow SMTP smuggling (CVE-2023-51764).

use bytes::Bytes;
use memchr::memchr2;
use message::line_ends::regular_beginning;

/// The state of the scanner for the message text: where in a line the next byte is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum LinePosition {
    #[default]
    Start,
    Middle,
    AfterCr,
    /// After a dot at the start of a line.
    AfterDot,
    /// After a dot at the start of a line, followed by CR.
    AfterDotCr,
    /// After an LF without a CR.
    AfterBareLf,
    /// After a bare LF, followed by a dot.
    AfterBareLfDot,
}

/// The result of scanning one piece of input for the end of the message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ScannedText {
    /// The message text, without the dots that the client has added by dot-stuffing. RFC 5321 §4.5.2
    pub(crate) octets: Bytes,
    /// The number of input bytes that belong to the message, including its final dot.
    pub(crate) consumed: usize,
    /// Whether a CR or LF was not part of a CRLF.
    pub(crate) has_bare_line_end: bool,
    /// Whether the dot that ends the message was read.
    pub(crate) has_ended: bool,
}

impl LinePosition {
    /// Scans a piece of the message text. With `ends_with_dot`, which is for DATA, it undoes dot-stuffing and stops after
    /// CRLF.CRLF. In the chunks of BDAT, dots have no meaning. RFC 3030 §2
    pub(crate) fn scan_message_text(&mut self, input: &Bytes, ends_with_dot: bool) -> ScannedText {
        // `pieces` collects the text between removed dots, and `start` is the offset at which the current piece begins.
        let mut pieces: Vec<&[u8]> = Vec::new();
        let mut start = 0;
        let mut at = 0;
        let mut has_bare_line_end = false;
        let mut has_ended = false;

        while !has_ended {
            // Fast path: skip ordinary lines, and then the bytes up to the next CR or LF.
            if *self == Self::Middle {
                at += regular_beginning(input.get(at..).unwrap_or_default());
                let rest = input.get(at..).unwrap_or_default();
                at += memchr2(b'\r', b'\n', rest).unwrap_or(rest.len());
            }
            let Some(byte) = input.get(at) else { break };

            // A lone dot before a bare CR or LF is ordinary text. The dot was held back because it might have ended the message,
            // so add it now.
            match (*self, byte) {
                (Self::AfterDot, b'\n') => pieces.push(b"."),
                (Self::AfterDotCr, _) if *byte != b'\n' => pieces.push(b".\r"),
                _ => {}
            }

            *self = match (*self, byte) {
                (Self::Start, b'.') if ends_with_dot => {
                    pieces.extend(input.get(start..at));
                    start = at + 1;
                    Self::AfterDot
                }
                (Self::AfterDot, b'\r') => {
                    start = at + 1;
                    Self::AfterDotCr
                }
                (Self::AfterDotCr, b'\n') => {
                    start = at + 1;
                    has_ended = true;
                    Self::Start
                }
                // Some clients, such as Python's smtplib, double a dot after a bare LF, and others do not. So two dots become
                // one, while a single dot is kept.
                (Self::AfterBareLf, b'.') if ends_with_dot => Self::AfterBareLfDot,
                (Self::AfterBareLfDot, b'.') => {
                    pieces.extend(input.get(start..at));
                    start = at + 1;
                    Self::Middle
                }
                (Self::AfterCr, b'\n') => Self::Start,
                (Self::AfterCr | Self::AfterDotCr, b'\r') => {
                    has_bare_line_end = true;
                    Self::AfterCr
                }
                (Self::AfterCr | Self::AfterDotCr, _) => {
                    has_bare_line_end = true;
                    Self::Middle
                }
                (_, b'\n') => {
                    has_bare_line_end = true;
                    Self::AfterBareLf
                }
                (_, b'\r') => Self::AfterCr,
                _ => Self::Middle,
            };
            at += 1;
        }

        pieces.extend(input.get(start..at).filter(|last| !last.is_empty()));
        let octets = match *pieces {
            // Avoid a copy in the usual case, in which no dot but the final one was removed.
            [only] if !has_bare_line_end => input.slice_ref(only),
            _ => pieces.concat().into(),
        };
        ScannedText {
            octets,
            consumed: at,
            has_bare_line_end,
            has_ended,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text, the bytes that were consumed, and whether there was a bare line end.
    fn read_in_pieces(input: &[u8], size: usize) -> (Vec<u8>, usize, bool) {
        let mut position = LinePosition::default();
        let mut whole = (Vec::new(), 0, false);
        for piece in input.chunks(size) {
            let text = position.scan_message_text(&Bytes::copy_from_slice(piece), true);
            whole.0.extend_from_slice(&text.octets);
            whole.1 += text.consumed;
            whole.2 |= text.has_bare_line_end;
            if text.has_ended {
                break;
            }
        }
        whole
    }

    #[test]
    fn a_long_text_is_read_as_it_is_byte_by_byte() {
        let lines = "a line\r\n".repeat(20);
        for length in 0..270 {
            for middle in [
                "\r\n.\r\n",
                "\r\n..",
                "\n.\n",
                "\n.\r\n",
                "\r\n.\n",
                "\r.\r",
                "\n..",
                "\r\r\n",
            ] {
                let input = format!("{}{middle}{lines}.\r\nQUIT{lines}", "x".repeat(length));
                let input = input.as_bytes();
                assert_eq!(
                    read_in_pieces(input, input.len()),
                    read_in_pieces(input, 1),
                    "{length} {middle:?}"
                );
            }
        }
    }
}
