//! Command lines of text protocols. They end in CRLF and nothing else: a server that also accepts a bare LF can be made to
//! execute text that another program passed on as part of one line.

use memchr::{memchr, memchr_iter};

/// The most bytes of a refused line that are discarded before the connection is closed.
pub const MAX_SKIPPED: usize = 8 * 1024;

/// Finds command lines in the unread input of a connection.
///
/// A line with a bare LF and one that is too long are reported once and then skipped up to their CRLF, however they were
/// cut into packets.
#[derive(Debug, Clone, Copy, Default)]
pub struct LineReader {
    skipped: Option<Skipped>,
}

/// What was discarded of a refused line.
#[derive(Debug, Clone, Copy, Default)]
struct Skipped {
    octets: usize,
    ends_in_cr: bool,
}

/// What [`LineReader::read`] found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandLine<'a> {
    /// A line without its CRLF.
    Complete(&'a [u8]),
    /// A line feed without a carriage return before it.
    BareLineFeed,
    /// A line that exceeds its limit.
    TooLong,
    /// [`MAX_SKIPPED`] octets of a refused line came without CRLF.
    Endless,
}

impl LineReader {
    /// Whether the next octets belong to a line that was refused.
    pub const fn is_skipping(self) -> bool {
        self.skipped.is_some()
    }

    /// Whether [`LineReader::read`] would consume any of `input`.
    pub fn is_ready(self, input: &[u8], limit: usize) -> bool {
        match self.skipped {
            Some(_) => !input.is_empty(),
            None => input.len() >= limit || memchr(b'\n', input).is_some(),
        }
    }

    /// Reads the line at the beginning of `input`, which may have `limit` octets with its CRLF. Returns it, if it is
    /// complete or refused, and how many octets were consumed.
    pub fn read<'a>(&mut self, input: &'a [u8], limit: usize) -> (Option<CommandLine<'a>>, usize) {
        if let Some(skipped) = self.skipped {
            return self.skip(skipped, input);
        }
        let within = input.get(..limit).unwrap_or(input);
        match memchr(b'\n', within) {
            Some(end) => match within.get(..end) {
                Some([line @ .., b'\r']) => (Some(CommandLine::Complete(line)), end + 1),
                _ => {
                    self.skipped = Some(Skipped::default());
                    (Some(CommandLine::BareLineFeed), end + 1)
                }
            },
            None if within.len() < limit => (None, 0),
            None => {
                let ends_in_cr = within.ends_with(b"\r");
                self.skipped = Some(Skipped {
                    octets: 0,
                    ends_in_cr,
                });
                (Some(CommandLine::TooLong), limit)
            }
        }
    }

    fn skip<'a>(&mut self, before: Skipped, input: &'a [u8]) -> (Option<CommandLine<'a>>, usize) {
        let room = MAX_SKIPPED - before.octets;
        let within = input.get(..room).unwrap_or(input);
        let is_end = |at: &usize| match at.checked_sub(1) {
            Some(previous) => within.get(previous) == Some(&b'\r'),
            None => before.ends_in_cr,
        };
        if let Some(end) = memchr_iter(b'\n', within).find(is_end) {
            self.skipped = None;
            return (None, end + 1);
        }
        if within.len() == room {
            return (Some(CommandLine::Endless), input.len());
        }
        self.skipped = Some(Skipped {
            octets: before.octets + within.len(),
            ends_in_cr: within.last().map_or(before.ends_in_cr, |last| *last == b'\r'),
        });
        (None, within.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is found in the input when it arrives in pieces of `size` octets.
    fn read(input: &[u8], size: usize) -> Vec<String> {
        let (mut reader, mut unread, mut found) = (LineReader::default(), Vec::new(), Vec::new());
        for piece in input.chunks(size) {
            unread.extend_from_slice(piece);
            while reader.is_ready(&unread, 12) {
                let (line, consumed) = reader.read(&unread, 12);
                match line {
                    Some(CommandLine::Complete(line)) => found.push(line.escape_ascii().to_string()),
                    Some(CommandLine::Endless) => return [found, vec!["endless".to_owned()]].concat(),
                    Some(refused) => found.push(format!("{refused:?}")),
                    None => {}
                }
                assert!(consumed > 0);
                unread.drain(..consumed);
            }
        }
        found
    }

    #[test]
    fn only_crlf_ends_a_line() {
        let check = |input: &[u8], expected: &[&str]| {
            for size in 1..=input.len().clamp(1, 40) {
                assert_eq!(read(input, size), expected, "{} by {size}", input.escape_ascii());
            }
        };
        check(b"", &[]);
        check(b"NOOP\r", &[]);
        check(b"NOOP\r\nQUIT\r\n", &["NOOP", "QUIT"]);
        check(b"\r\nNO\rOP\r\n", &["", r"NO\rOP"]);
        check(b"0123456789\r\n", &["0123456789"]);
        check(b"NOOP\nQUIT\r\nRSET\r\n", &["BareLineFeed", "RSET"]);
        check(b"\n\r\nRSET\r\n", &["BareLineFeed", "RSET"]);
        check(b"0123456789a\r\nRSET\r\n", &["TooLong", "RSET"]);
        check(b"0123456789abc\nd\r\nRSET\r\n", &["TooLong", "RSET"]);
        check(&[b'x'; 12 + MAX_SKIPPED], &["TooLong", "endless"]);
        check(&[b'x'; 11 + MAX_SKIPPED], &["TooLong"]);
    }
}
