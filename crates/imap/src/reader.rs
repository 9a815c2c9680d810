//! Divides the input into commands, which are lines with literals between them. RFC 9051 §2.2

use std::mem;

/// Octets at the end of a line in which a literal is announced.
const ANNOUNCEMENT: usize = 64;

/// Collects one command.
#[derive(Clone, Debug, Default)]
pub(crate) struct CommandReader {
    /// The command so far.
    text: Vec<u8>,
    /// Octets of a literal that are still to come.
    literal: u64,
    destination: LiteralUse,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LiteralUse {
    #[default]
    Collect,
    Stream,
    /// The command was refused: all the rest of it is skipped, so that no text in it is taken for a command.
    Discard,
}

/// The announcement of a literal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Literal {
    pub(crate) size: u64,
    /// Whether the client waits for a continuation request.
    pub(crate) is_synchronizing: bool,
}

/// What was read.
pub(crate) enum Frame<'i> {
    /// A command, or a command up to a literal. Unless the caller decides otherwise, the literal is refused.
    Line(Vec<u8>, Option<Literal>),
    /// The beginning of a command that is too long.
    TooLong(Vec<u8>),
    /// A part of a literal that is streamed.
    Data(&'i [u8]),
}

impl CommandReader {
    pub(crate) fn is_ready(&self, input: &[u8], limit: usize) -> bool {
        !input.is_empty()
            && (self.literal > 0 || input.len() > limit.max(ANNOUNCEMENT) || input.contains(&b'\n'))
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
            let line = input.split_off(..end.map_or_else(|| input.len() - ANNOUNCEMENT, |end| end + 1))?;
            let line = line
                .strip_suffix(b"\r\n")
                .or(line.strip_suffix(b"\n"))
                .unwrap_or(line);
            let literal = end.and_then(|_| announced(line));
            let unasked = literal.filter(|literal| !literal.is_synchronizing);
            let Self {
                mut text,
                destination,
                ..
            } = mem::take(self);
            if end.is_none() || unasked.is_some() {
                (self.literal, self.destination) =
                    (unasked.map_or(0, |literal| literal.size), LiteralUse::Discard);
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

    /// Adds the literal and the next line to the command.
    pub(crate) fn collect(&mut self, mut text: Vec<u8>, literal: Literal) {
        text.extend_from_slice(b"\r\n");
        (self.text, self.literal, self.destination) = (text, literal.size, LiteralUse::Collect);
    }

    /// Returns the literal as it comes, and then the next line alone.
    pub(crate) fn stream(&mut self, size: u64) {
        (self.literal, self.destination) = (size, LiteralUse::Stream);
    }
}

/// The literal that is announced at the end of a line.
fn announced(line: &[u8]) -> Option<Literal> {
    let line = line.strip_suffix(b"}")?;
    let inside = line.get(memchr::memrchr(b'{', line)? + 1..)?;
    let digits = str::from_utf8(inside.strip_suffix(b"+").unwrap_or(inside)).ok()?;
    (!digits.is_empty() && digits.bytes().all(|octet| octet.is_ascii_digit())).then(|| Literal {
        size: digits.parse().unwrap_or(u64::MAX),
        is_synchronizing: digits.len() == inside.len(),
    })
}
