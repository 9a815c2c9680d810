//! Reads replies. The peer can be hostile: their length is limited, and their text is sanitised for logs and bounces.
//!
//! Irregular replies are read as Postfix reads them: a bare LF ends a line, a line without a code never ends a reply, and the
//! code of the last line is the code of the reply. If the client rejected an irregular reply that accepts a message, each retry
//! would deliver a duplicate.

use std::fmt;
use std::sync::Arc;

use memchr::memchr;
use message::{address::is_unfit, dsn::EnhancedCode};
use thiserror::Error;

/// The longest reply line that is kept, in bytes; the rest of the line is dropped. RFC 5321 §4.5.3.1.5 allows 512, but some
/// servers send more.
pub const MAX_LINE: usize = 2048;

/// The largest reply that is read, in bytes, counting all its lines.
pub const MAX_REPLY: usize = 64 << 10;

/// The most text that is kept of a reply, in bytes. Lines that do not fit are left out.
pub const MAX_TEXT: usize = 4096;

/// An SMTP reply that another server has sent. It is cheap to clone. RFC 5321 §4.2
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerReply {
    /// The reply code, 200 to 599.
    pub code: u16,
    /// The text of each line without its reply code, joined by LF.
    lines: Arc<str>,
}

impl ServerReply {
    /// Whether the command was accepted.
    pub const fn is_positive(&self) -> bool {
        self.code < 400
    }

    /// The text of each line, enhanced code included. Control characters and invisible ones are replaced by `?`.
    pub fn lines(&self) -> impl Iterator<Item = &str> {
        self.lines.split('\n')
    }

    /// A reply with the same code and another text, which is sanitised like that of a server.
    #[must_use]
    pub fn with_text(&self, text: &str) -> Self {
        Self {
            code: self.code,
            lines: text.replace(is_unfit, "?").into(),
        }
    }

    /// The enhanced status code, such as 5.1.1, at the beginning of a line. It is ignored unless its class matches the reply
    /// code.
    pub fn enhanced_code(&self) -> Option<EnhancedCode> {
        let mut codes = self
            .lines()
            .filter_map(|line| line.split(' ').next()?.parse::<EnhancedCode>().ok());
        codes.find(|code| u16::from(code.class) == self.code / 100)
    }
}

/// Displays the reply on one line, with ` / ` between its lines.
impl fmt::Display for ServerReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.code, self.lines.replace('\n', " / "))
    }
}

/// Why a server's reply cannot be read. The connection cannot be used after such an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ReplyError {
    /// The code is not from 200 to 599, or a web server has answered.
    #[error("malformed reply")]
    Malformed,
    /// The lines of one reply have different codes. This error is no longer returned: the code of the last line is used.
    #[error("the lines of a reply have different codes")]
    CodesDiffer,
    /// A reply line is too long. This error is no longer returned: long lines are truncated.
    #[error("a line of a reply is longer than {MAX_LINE} octets")]
    LineTooLong,
    /// A reply has more than [`MAX_REPLY`] bytes.
    #[error("a reply is longer than {MAX_REPLY} octets")]
    TooLong,
}

/// Reads replies from input that arrives in pieces.
#[derive(Debug, Clone, Default)]
pub struct ReplyReader {
    /// The start of a line whose line end has not arrived yet.
    line: Vec<u8>,
    /// The code and the lines of an incomplete reply.
    partial_reply: Option<(u16, String)>,
    /// Bytes that were read of the current reply, for the limit [`MAX_REPLY`].
    bytes_read: usize,
}

impl ReplyReader {
    /// Reads up to the end of one reply. Returns the number of consumed bytes, and the reply if it is complete. An incomplete
    /// reply consumes all of the input.
    pub fn receive(&mut self, input: &[u8]) -> Result<(usize, Option<ServerReply>), ReplyError> {
        let mut rest = input;
        loop {
            let end = memchr(b'\n', rest);
            let (piece, behind) = rest.split_at(end.map_or(rest.len(), |end| end + 1));
            rest = behind;
            self.bytes_read += piece.len();
            if self.bytes_read > MAX_REPLY {
                return Err(ReplyError::TooLong);
            }

            self.line
                .extend_from_slice(piece.get(..MAX_LINE - self.line.len()).unwrap_or(piece));
            if end.is_none() {
                return Ok((input.len(), None));
            }

            // Taking the buffer frees it, so that an idle connection holds no memory.
            let line = std::mem::take(&mut self.line);
            let line = line.strip_suffix(b"\n").unwrap_or(&line);
            if let Some(reply) = self.add_line(line.strip_suffix(b"\r").unwrap_or(line))? {
                return Ok((input.len() - rest.len(), Some(reply)));
            }
        }
    }

    /// Adds a line without its line end, and returns the reply if this was its last line. RFC 5321 §4.2.1
    fn add_line(&mut self, line: &[u8]) -> Result<Option<ServerReply>, ReplyError> {
        let last_code = self.partial_reply.as_ref().map(|(code, _)| *code);
        let (code, is_last, text) = match (split_code(line), last_code) {
            (Some((code, [b'-', text @ ..])), _) => (code, false, text),
            (Some((code, text @ [] | [b' ' | b'\t', text @ ..])), _) => (code, true, text),
            (Some((code, text @ [b'A'..=b'Z' | b'a'..=b'z', ..])), None) => (code, true, text),
            // Keep a line without a code if it is inside a refusal, because it may explain the refusal.
            (_, Some(code @ 400..)) if !line.trim_ascii().is_empty() => (code, false, line.trim_ascii()),
            (_, None) if line.starts_with(b"HTTP/1.") => return Err(ReplyError::Malformed),
            _ => return Ok(None),
        };
        if is_last && !(200..600).contains(&code) {
            return Err(ReplyError::Malformed);
        }

        let text = String::from_utf8_lossy(text)
            .replace('\t', " ")
            .replace(is_unfit, "?");
        let lines = match self.partial_reply.take() {
            Some((_, lines)) if lines.len() + text.len() >= MAX_TEXT => lines,
            Some((_, lines)) => lines + "\n" + &text,
            None if text.len() > MAX_TEXT => String::new(),
            None => text,
        };

        if !is_last {
            self.partial_reply = Some((code, lines));
            return Ok(None);
        }

        self.bytes_read = 0;
        Ok(Some(ServerReply {
            code,
            lines: lines.into(),
        }))
    }
}

/// The three digits at the beginning of a line, and the rest.
fn split_code(line: &[u8]) -> Option<(u16, &[u8])> {
    let (digits, rest) = line.split_at_checked(3)?;
    if !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    Some((str::from_utf8(digits).ok()?.parse().ok()?, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(input: &[u8]) -> (Vec<ServerReply>, Result<usize, ReplyError>) {
        let mut reader = ReplyReader::default();
        let mut replies = Vec::new();
        let mut at = 0;
        loop {
            match reader.receive(&input[at..]) {
                Err(error) => return (replies, Err(error)),
                Ok((consumed, reply)) => {
                    at += consumed;
                    match reply {
                        Some(reply) => replies.push(reply),
                        None => return (replies, Ok(input.len() - at)),
                    }
                }
            }
        }
    }

    #[test]
    fn replies_are_read() {
        for (input, expected) in [
            ("250 Ok\r\n", "250 Ok"),
            ("250\r\n", "250 "),
            (
                "250-one\r\n250-2.0.0 two\r\n250 three\r\n",
                "250 one / 2.0.0 two / three",
            ),
            ("220 a\n250 b\r\n", "220 a; 250 b"),
            ("250-one\r\n250", ""),
            ("250 a\rb\0c\x1b[31m\x7fü\u{202e}\r\n", "250 a?b?c?[31m?ü?"),
            ("\r\n250 a\r\n\r\n", "250 a"),
            ("220-a\r\nNo ads\r\n220 b\r\n", "220 a / b"),
            ("550-a\r\n see b\r\n550 c\r\n", "550 a / see b / c"),
            ("150 not yet\r\n", "malformed reply"),
            ("600 what\r\n", "malformed reply"),
            ("250Ok\r\n250\tOk\r\n", "250 Ok; 250 Ok"),
            ("+50 Ok\r\n212.0.2.1 \r\n2027 \r\n", ""),
            ("250-one\r\n550 two\r\n", "550 one / two"),
        ] {
            let (replies, rest) = read(input.as_bytes());
            let mut shown: Vec<String> = replies.iter().map(ToString::to_string).collect();
            shown.extend(rest.err().map(|error| error.to_string()));
            assert_eq!(shown.join("; "), expected, "{input:?}");
        }
    }

    #[test]
    fn lines_and_replies_are_limited() {
        assert_eq!(read(&vec![b'2'; MAX_REPLY + 1]).1, Err(ReplyError::TooLong));
        let (replies, _) = read(format!("250 {}\r\n", "x".repeat(3 * MAX_LINE)).as_bytes());
        assert_eq!(replies[0].to_string().len(), MAX_LINE);

        let mut longest = b"250 ".to_vec();
        longest.resize(MAX_LINE - 2, b'x');
        longest.extend_from_slice(b"\r\n");
        assert_eq!(read(&longest.repeat(2 * MAX_REPLY / MAX_LINE)).1, Ok(0));
        let lines = [b"250-", &longest[4..]].concat().repeat(MAX_REPLY / MAX_LINE + 1);
        assert_eq!(read(&lines).1, Err(ReplyError::TooLong));
        assert_eq!(read(&b"250-a\r\n".repeat(10_000)).1, Err(ReplyError::TooLong));
        let (replies, _) = read(&[&b"250-ab\r\n".repeat(5000), &b"250 end\r\n"[..]].concat());
        assert!(replies[0].lines().all(|line| line == "ab"));
        assert_eq!(replies[0].lines().count(), MAX_TEXT / 3);
    }

    #[test]
    fn enhanced_codes_are_parsed() {
        for (input, expected) in [
            ("550 5.1.1 No such user\r\n", Some("5.1.1")),
            ("550-5.7.515\r\n550 Denied\r\n", Some("5.7.515")),
            ("451 4.7.0\r\n", Some("4.7.0")),
            ("550 4.1.1 The classes differ\r\n", None),
            ("550 5.1 Too short\r\n", None),
            ("550 5.1.1.1 Too long\r\n", None),
            ("550 5.1.1234 Too large\r\n", None),
            ("550 5.+1.1 A sign\r\n", None),
            ("550 5.1.1: A colon\r\n", None),
            ("550\r\n", None),
        ] {
            let code = read(input.as_bytes()).0[0].enhanced_code();
            assert_eq!(
                code.map(|code| code.to_string()).as_deref(),
                expected,
                "{input:?}"
            );
        }
    }
}
