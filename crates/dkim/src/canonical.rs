//! The canonicalisations `simple` and `relaxed`. RFC 6376 §3.4

use aws_lc_rs::digest::{Context, Digest, SHA256};
use message::field::split_field;

/// Octets that are gathered before they are hashed.
const BUFFER: usize = 4096;

/// Which changes of white space a signature survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Canonical {
    Simple,
    Relaxed,
}

/// A header field of a received message.
pub(crate) struct Field<'a> {
    /// The name of the field, in lower case.
    pub(crate) name: Vec<u8>,
    /// The name as it is written, with its colon.
    label: &'a [u8],
    pub(crate) value: &'a [u8],
}

impl<'a> Field<'a> {
    pub(crate) fn parse(field: &'a [u8]) -> Option<Self> {
        let (name, value) = split_field(field)?;
        let label = field.get(..field.len() - value.len())?;
        Some(Self { name, label, value })
    }

    /// Appends this header field to `out` in the DKIM canonicalisation `form`, with `value` in place of the field's own value.
    pub(crate) fn append(&self, form: Canonical, value: &[u8], out: &mut Vec<u8>) {
        match form {
            Canonical::Relaxed => append_field(&self.name, value, out),
            Canonical::Simple => out.extend(self.label.iter().chain(value)),
        }
    }
}

/// Appends a header field in its relaxed form, with its CRLF. `name` is in lower case. RFC 6376 §3.4.2
pub(crate) fn append_field(name: &[u8], value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(name);
    out.push(b':');
    let mut words = value.split(|octet| matches!(octet, b' ' | b'\t' | b'\r' | b'\n'));
    let mut separator: &[u8] = b"";
    while let Some(word) = words.find(|word| !word.is_empty()) {
        out.extend_from_slice(separator);
        out.extend_from_slice(word);
        separator = b" ";
    }
    out.extend_from_slice(b"\r\n");
}

/// Hashes the canonical form of a body that comes in chunks. RFC 6376 §3.4.3, §3.4.4
#[derive(Clone)]
pub(crate) struct BodyHasher {
    is_relaxed: bool,
    hash: Context,
    buffer: Vec<u8>,
    /// Pending line ends, which are hashed only if more text follows.
    line_ends: u64,
    /// Whether white space is pending, which is hashed only if more text follows in this line.
    has_blanks: bool,
    /// Whether the last octet was a CR, which may begin a line end.
    has_cr: bool,
    is_empty: bool,
    /// Bytes of the canonical form so far.
    length: u64,
}

impl BodyHasher {
    pub(crate) fn new() -> Self {
        Self::of(Canonical::Relaxed)
    }

    pub(crate) fn of(form: Canonical) -> Self {
        Self {
            is_relaxed: form == Canonical::Relaxed,
            hash: Context::new(&SHA256),
            buffer: Vec::with_capacity(BUFFER),
            line_ends: 0,
            has_blanks: false,
            has_cr: false,
            is_empty: true,
            length: 0,
        }
    }

    pub(crate) fn feed(&mut self, mut chunk: &[u8]) {
        while let Some((first, rest)) = chunk.split_first() {
            let has_cr = std::mem::take(&mut self.has_cr);
            if has_cr && *first == b'\n' {
                self.line_ends += 1;
                self.has_blanks = false;
                chunk = rest;
                continue;
            }
            if has_cr {
                self.text(b"\r");
            }
            match first {
                b'\r' => self.has_cr = true,
                b' ' | b'\t' if self.is_relaxed => self.has_blanks = true,
                _ => {
                    let (text, after) = chunk.split_at(1 + unchanged_octets(rest));
                    self.text(text);
                    chunk = after;
                    continue;
                }
            }
            chunk = rest;
        }
    }

    pub(crate) fn finish(self) -> Digest {
        self.finish_with_length().0
    }

    /// The hash, and the bytes of the canonical form.
    pub(crate) fn finish_with_length(mut self) -> (Digest, u64) {
        if self.has_cr {
            self.text(b"\r");
        }
        if !self.is_empty || !self.is_relaxed {
            self.put(b"\r\n");
        }
        self.hash.update(&self.buffer);
        (self.hash.finish(), self.length)
    }

    fn text(&mut self, text: &[u8]) {
        for _ in 0..std::mem::take(&mut self.line_ends) {
            self.put(b"\r\n");
        }
        if std::mem::take(&mut self.has_blanks) {
            self.put(b" ");
        }
        self.put(text);
        self.is_empty = false;
    }

    fn put(&mut self, octets: &[u8]) {
        self.length += octets.len() as u64;
        self.buffer.extend_from_slice(octets);
        if self.buffer.len() >= BUFFER {
            self.hash.update(&self.buffer);
            self.buffer.clear();
        }
    }
}

/// How many octets at the beginning both canonical forms leave as they are: words with single spaces between them.
fn unchanged_octets(text: &[u8]) -> usize {
    let is_blank = |octet: &u8| matches!(octet, b' ' | b'\t' | b'\r');
    let may_change = |at: &usize| text.get(*at) != Some(&b' ') || text.get(at + 1).is_none_or(is_blank);

    let mut blanks = memchr::memchr3_iter(b' ', b'\t', b'\r', text);
    blanks.find(may_change).unwrap_or(text.len())
}
