//! Divides the input into commands, which are lines with literals between them. RFC 9051 §2.2

use std::mem;

/// How many bytes at the end of an overlong line are left in the input, so that the announcement of a literal there is not cut in
/// two.
const MAX_LITERAL_ANNOUNCEMENT_BYTES: usize = 64;

/// Collects the lines and literals of one IMAP command from input that arrives in pieces.
#[derive(Clone, Debug, Default)]
pub(crate) struct CommandReader {
    /// The text of the command that has been collected so far.
    text: Vec<u8>,
    /// Bytes of a literal that are still to come.
    literal: u64,
    destination: LiteralUse,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LiteralUse {
    #[default]
    Collect,
    Stream,
    /// The command was refused. Its remaining lines and literals are skipped, so that none of their text is taken for a command.
    Discard,
}

/// The announcement of a literal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Literal {
    pub(crate) size: u64,
    /// Whether the client waits for a continuation request.
    pub(crate) is_synchronizing: bool,
}

/// One unit of input that [`CommandReader`] has read.
pub(crate) enum Frame<'i> {
    /// A whole command, or a command up to the announcement of a literal. That literal is refused unless the caller then calls
    /// `collect_literal` or `stream_literal`.
    Line(Vec<u8>, Option<Literal>),
    /// The beginning of a command that is too long.
    TooLong(Vec<u8>),
    /// A part of a literal that is streamed.
    Data(&'i [u8]),
}

impl CommandReader {
    pub(crate) fn is_ready(&self, input: &[u8], limit: usize) -> bool {
        !input.is_empty()
            && (self.literal > 0
                || input.len() > limit.max(MAX_LITERAL_ANNOUNCEMENT_BYTES)
                || input.contains(&b'\n'))
    }

    pub(crate) fn is_in_literal(&self) -> bool {
        self.literal > 0
    }

    /// Takes the next frame from the input; `None` if more is needed.
    pub(crate) fn read<'i>(&mut self, input: &mut &'i [u8], limit: usize) -> Option<Frame<'i>> {
        while self.is_ready(input, limit) {
            if self.literal > 0 {
                let data = input.split_off(..self.literal.min(input.len() as u64) as usize)?;
                self.literal -= data.len() as u64;
                match self.destination {
                    LiteralUse::Collect => self.text.extend_from_slice(data),
                    LiteralUse::Stream => return Some(Frame::Data(data)),
                    LiteralUse::Discard => {}
                }
                continue;
            }

            let end = memchr::memchr(b'\n', input);
            let line = input.split_off(
                ..end.map_or_else(|| input.len() - MAX_LITERAL_ANNOUNCEMENT_BYTES, |end| end + 1),
            )?;
            let line = line
                .strip_suffix(b"\r\n")
                .or(line.strip_suffix(b"\n"))
                .unwrap_or(line);
            let literal = end.and_then(|_| parse_announcement(line));
            let non_synchronizing = literal.filter(|literal| !literal.is_synchronizing);

            // Until the caller accepts the announced literal with `collect_literal` or `stream_literal`, treat the command as refused:
            // skip any literal that the client sends without waiting for a continuation request.
            let Self {
                mut text,
                destination,
                ..
            } = mem::take(self);
            if end.is_none() || non_synchronizing.is_some() {
                self.literal = non_synchronizing.map_or(0, |literal| literal.size);
                self.destination = LiteralUse::Discard;
            }

            if destination != LiteralUse::Discard {
                text.extend_from_slice(line);
                let is_too_long = end.is_none() || text.len() > limit;
                return Some(if is_too_long {
                    Frame::TooLong(text)
                } else {
                    Frame::Line(text, literal)
                });
            }
        }
        None
    }

    /// Accepts an announced literal: its content and the line after it are appended to `text`, the command so far.
    pub(crate) fn collect_literal(&mut self, mut text: Vec<u8>, literal: Literal) {
        text.extend_from_slice(b"\r\n");
        self.text = text;
        self.literal = literal.size;
        self.destination = LiteralUse::Collect;
    }

    /// Accepts an announced literal for streaming: its content is returned piece by piece, and the following line as a frame of
    /// its own.
    pub(crate) fn stream_literal(&mut self, size: u64) {
        self.literal = size;
        self.destination = LiteralUse::Stream;
    }
}

/// The literal that is announced at the end of a line.
fn parse_announcement(line: &[u8]) -> Option<Literal> {
    let line = line.strip_suffix(b"}")?;
    let inside = line.get(memchr::memrchr(b'{', line)? + 1..)?;
    let digits = str::from_utf8(inside.strip_suffix(b"+").unwrap_or(inside)).ok()?;
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }

    Some(Literal {
        size: digits.parse().unwrap_or(u64::MAX),
        is_synchronizing: digits.len() == inside.len(),
    })
}
