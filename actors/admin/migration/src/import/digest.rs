//! Recognises a message that the account already has, however it got there: a hash of all that its author wrote, and of nothing that
//! servers and mail clients add or change.
//!
//! A header field is hashed unless servers or clients are known to add it, because a duplicate is better than a lost message.

use imap::{Summary, SummaryScanner};
use message::structure::MAX_HEADER;

/// The header fields that servers in transit and file formats add, in lower case. The digest ignores them. An entry that ends with a
/// dash is the beginning of a name.
const ADDED_FIELDS: [&str; 31] = [
    "arc-",
    "authentication-results",
    "content-length",
    "delivered-to",
    "delivery-date",
    "dkim-signature",
    "envelope-to",
    "lines",
    "received-spf",
    "return-path",
    "status",
    "x-account-key",
    "x-angarium-",
    "x-apple-",
    "x-evolution",
    "x-evolution-",
    "x-gm-",
    "x-gmail-labels",
    "x-imap",
    "x-imapbase",
    "x-keywords",
    "x-label",
    "x-mozilla-",
    "x-offlineimap",
    "x-original-to",
    "x-rspamd-",
    "x-spam-",
    "x-status",
    "x-tuid",
    "x-uid",
    "x-uidl",
];

/// Begins a comment in the Received field that this server adds to the mail of a connected account.
pub const FETCHED_COMMENT: &str = "(fetched-for=";

/// The hashes by which two copies of a message are recognised as the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest {
    /// A hash of the message's Message-ID, as [`id_of`] makes it. Only messages with the same hash are read and compared.
    pub(super) id: u64,
    pub(super) text: u64,
}

impl Digest {
    /// The digest as one number, which connected accounts store. If its computation changes, a mailbox that the provider has rebuilt is
    /// fetched a second time.
    #[must_use]
    pub fn to_number(self) -> u128 {
        (u128::from(self.id) << 64) | u128::from(self.text)
    }

    /// Computes the digest of a message whose lines end with CRLF.
    pub(super) fn of(text: &[u8]) -> Self {
        let mut digester = Digester::default();
        digester.feed(text);
        digester.finish()
    }
}

/// The hash of the Message-ID in a summary; 0 without one, and `None` if the summary cannot be read.
pub(super) fn id_of(summary: &[u8]) -> Option<u64> {
    let id = Summary::read(summary)?.message_id_hash();
    Some(id.map_or(0, |id| id.get()))
}

/// Makes a [`Digest`] of a message that comes in pieces.
#[derive(Default)]
pub struct Digester {
    /// The beginning of a line whose end has not come.
    line: Vec<u8>,
    header: Vec<u8>,
    is_in_body: bool,
    /// The number of pending empty lines. They are hashed only if text follows: an mbox adds and removes them at the end.
    empty_lines: usize,
    /// Lines that are not hashed yet. The hash is fast only for long pieces.
    body: Vec<u8>,
    hasher: blake3::Hasher,
}

const HASHED_AT_ONCE: usize = 64 << 10;

impl Digester {
    /// Takes the next bytes of the message.
    pub fn feed(&mut self, mut piece: &[u8]) {
        while let Some(end) = memchr::memchr(b'\n', piece) {
            let (line, rest) = piece.split_at(end + 1);
            piece = rest;
            if self.line.is_empty() {
                self.add_line(line);
            } else {
                self.line.extend_from_slice(line);
                self.end_line();
            }
        }
        self.line.extend_from_slice(piece);
    }

    fn end_line(&mut self) {
        let line = std::mem::take(&mut self.line);
        self.add_line(&line);
    }

    fn add_line(&mut self, mut line: &[u8]) {
        while let [text @ .., b'\r' | b'\n'] = line {
            line = text;
        }
        // Ignore any `>` before "From ", because the dialects of mbox quote such lines in ways that cannot all be undone.
        let mut unquoted = line;
        while let [b'>', rest @ ..] = unquoted {
            unquoted = rest;
        }
        let is_like_separator = unquoted.starts_with(b"From ");

        if self.is_in_body {
            self.add_to_body(if is_like_separator { unquoted } else { line });
        } else if line.is_empty() {
            self.is_in_body = true;
        } else if self.header.len() + line.len() > MAX_HEADER {
            self.is_in_body = true;
            self.add_to_body(line);
        } else if !(is_like_separator && self.header.is_empty()) {
            self.header.extend_from_slice(line);
            self.header.extend_from_slice(b"\r\n");
        }
    }

    fn add_to_body(&mut self, line: &[u8]) {
        if line.is_empty() {
            self.empty_lines += 1;
            return;
        }
        self.body.resize(self.body.len() + self.empty_lines, b'\n');
        self.empty_lines = 0;
        self.body.extend_from_slice(line);
        self.body.push(b'\n');

        if self.body.len() >= HASHED_AT_ONCE {
            self.hasher.update(&self.body);
            self.body.clear();
        }
    }

    /// Ends the message, and returns its digest.
    #[must_use]
    pub fn finish(mut self) -> Digest {
        self.end_line();
        let body = self.hasher.update(&self.body).finalize();

        let mut scanner = SummaryScanner::default();
        scanner.feed(&self.header);
        scanner.feed(b"\r\n");
        let id = id_of(&scanner.finish().summary).unwrap_or(0);

        let mut fields = fields(&self.header);
        fields.retain(|(name, value)| {
            name != "received" || memchr::memmem::find(value, FETCHED_COMMENT.as_bytes()).is_none()
        });
        let has_date = fields.iter().any(|(name, _)| name == "date");
        let mut hasher = blake3::Hasher::new();
        hasher.update(body.as_bytes());
        for (name, value) in fields.iter().filter(|(name, _)| counts(name, id != 0, has_date)) {
            hasher
                .update(name.as_bytes())
                .update(b":")
                .update(value)
                .update(b"\n");
        }

        let mut text = [0; 8];
        hasher.finalize_xof().fill(&mut text);
        Digest {
            id,
            text: u64::from_be_bytes(text),
        }
    }
}

/// Parses a header into names in lower case, and values with single spaces between their words, however they are folded.
fn fields(header: &[u8]) -> Vec<(String, Vec<u8>)> {
    let mut fields: Vec<(String, Vec<u8>)> = Vec::new();
    for line in header.split_inclusive(|byte| *byte == b'\n') {
        let mut text = line;
        if fields.is_empty() || !matches!(line, [b' ' | b'\t', ..]) {
            let (name, value) = line.split_at(memchr::memchr(b':', line).unwrap_or(0));
            fields.push((
                name.trim_ascii().escape_ascii().to_string().to_lowercase(),
                Vec::new(),
            ));
            text = value.strip_prefix(b":").unwrap_or(value);
        }
        if let Some((_, value)) = fields.last_mut() {
            for word in text
                .split(u8::is_ascii_whitespace)
                .filter(|word| !word.is_empty())
            {
                value.push(b' ');
                value.extend_from_slice(word);
            }
        }
    }
    fields
}

/// Whether a header field is part of the digest. A message that lacks Message-ID or Date is harder to tell from others, so more of its
/// fields count.
fn counts(name: &str, has_id: bool, has_date: bool) -> bool {
    if name == "received" {
        return !has_id && !has_date;
    }
    let is_named = |added: &&str| name == *added || (added.ends_with('-') && name.starts_with(added));
    let is_added = ADDED_FIELDS.iter().any(is_named) || (has_id && name.starts_with("x-"));
    !is_added
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: &str = "Message-ID: <1@a>\r\nSubject: one two\r\n\r\nFrom me\r\n\r\ntext\r\n";

    fn digest(text: &str) -> Digest {
        Digest::of(text.as_bytes())
    }

    #[test]
    fn what_servers_and_files_change_does_not_count() {
        for same in [
            MESSAGE.replace("\r\n", "\n"),
            MESSAGE.replace("From me", ">>From me"),
            MESSAGE.replace("one two", "one\r\n\ttwo"),
            MESSAGE.trim_end().to_owned(),
            format!("{MESSAGE}\r\n\r\n"),
            format!("From a@b\r\nReceived: by\r\n a\r\nStatus: RO\r\nX-Scanned: yes\r\n{MESSAGE}"),
        ] {
            assert_eq!(digest(&same), digest(MESSAGE), "{same}");
        }

        let mut digester = Digester::default();
        MESSAGE.as_bytes().chunks(1).for_each(|byte| digester.feed(byte));
        assert_eq!(digester.finish(), digest(MESSAGE));
    }

    #[test]
    fn what_the_author_wrote_counts() {
        for other in [
            MESSAGE.replace("text", "Text"),
            MESSAGE.replace("\r\n\r\ntext", "\r\ntext"),
            MESSAGE.replace("one two", "onetwo"),
            format!("List-Id: a\r\n{MESSAGE}"),
            format!("no field\r\n{MESSAGE}"),
        ] {
            assert_ne!(digest(&other), digest(MESSAGE), "{other}");
        }

        // Reports of cron, for example.
        for field in ["Received", "X-Job"] {
            assert_ne!(
                digest(&format!("{field}: 1\r\n\r\nok")),
                digest(&format!("{field}: 2\r\n\r\nok"))
            );
        }
    }
}
