//! Finds the first lines of IMAP commands and replies. A command or reply with literals spans several lines and reads, and a trace shows
//! only its first line.

use super::{
    MAX_REPLY_LINES, TracedProtocol,
    mask::{omitted, reply, split_line},
};

/// Where the commands and the replies of a connection begin.
#[derive(Default)]
pub(super) struct ImapFraming {
    /// A command has announced a literal, and has not been answered.
    is_in_command: bool,
    is_in_reply: bool,
    /// Bytes that remain of a literal in a reply.
    literal: usize,
}

impl ImapFraming {
    /// Whether the input belongs to an earlier command.
    pub(super) fn continues_command(&mut self, input: &[u8]) -> bool {
        let continues = self.is_in_command;
        self.is_in_command |= split_line(input).0.ends_with(b"}");
        continues
    }

    /// The lines of the server's output that a trace shows.
    pub(super) fn replies(&mut self, mut output: &[u8]) -> Vec<String> {
        let (mut lines, mut hidden) = (Vec::new(), 0);
        while !output.is_empty() {
            let (literal, text) = output.split_at(self.literal.min(output.len()));
            self.literal -= literal.len();
            hidden += literal.len() as u64;
            if text.is_empty() {
                break;
            }
            let (line, rest) = split_line(text);
            let is_untagged = line.starts_with(b"*");
            if self.is_in_reply || (is_untagged && lines.len() >= MAX_REPLY_LINES) {
                hidden += (text.len() - rest.len()) as u64;
            } else {
                lines.extend((hidden > 0).then(|| omitted(std::mem::take(&mut hidden))));
                lines.push(reply(TracedProtocol::Imap, line));
                self.is_in_command &= is_untagged || line.starts_with(b"+");
            }
            let announced = literal_length(line).filter(|_| is_untagged || self.is_in_reply);
            self.literal = announced.unwrap_or(0);
            self.is_in_reply = announced.is_some() || (rest.is_empty() && !text.ends_with(b"\n"));
            output = rest;
        }
        lines.extend((hidden > 0).then(|| omitted(hidden)));
        lines
    }
}

fn literal_length(line: &[u8]) -> Option<usize> {
    let digits = line.strip_suffix(b"}")?.rsplit(|&octet| octet == b'{').next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}
