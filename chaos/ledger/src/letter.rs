//! Makes a message from seed, number and size, and recognizes it, or its bounce, in a mailbox.

use std::{io::Write as _, str};

use aws_lc_rs::digest::{SHA256, digest};
use memchr::memmem;
use serde::{Deserialize, Serialize};

use crate::model::{Number, User};

const MARK: &[u8] = b"\nX-Ledger: ";

/// SplitMix64. It is written out because a book must give the same messages with every version of every crate.
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(keys: &[u64]) -> Self {
        keys.iter()
            .fold(Self(0), |mut random, key| Self(random.next() ^ key))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        ((u128::from(self.next()) * limit as u128) >> 64) as usize
    }
}

/// The first line of a book.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) format: u32,
    pub(crate) seed: u64,
    pub(crate) date: String,
    pub(crate) sender: String,
    pub(crate) users: Vec<String>,
}

pub(crate) enum Content {
    Intact(Number),
    Changed(Number),
    /// Says that the message was not delivered to these users.
    Bounce(Number, Vec<User>),
    /// Belongs to another run, or reports something else than a failure.
    Other,
    Unknown,
}

impl Run {
    /// The message has `size` octets, or its header and one empty line if that is more.
    pub(crate) fn letter(&self, number: Number, size: u32) -> Vec<u8> {
        let Self {
            seed, date, sender, ..
        } = self;
        let header = format!(
            "From: <{sender}>\r\nTo: <{sender}>\r\nDate: {date}\r\nSubject: Message {number}\r\n\
             Message-ID: <{seed}.{number}@ledger.invalid>\r\nX-Ledger: {seed} {number} {size}\r\n sha256="
        );
        let length = (size as usize).saturating_sub(header.len() + 64 + 4);
        let body = body(Random::new(&[*seed, number.into()]), length);
        let mut letter = header.into_bytes();
        for half in digest(&SHA256, &body).as_ref().as_chunks().0 {
            let _ = write!(letter, "{:032x}", u128::from_be_bytes(*half));
        }
        [&letter, &b"\r\n\r\n"[..], &body].concat()
    }

    pub(crate) fn recognize(&self, stored: &[u8]) -> Content {
        let Some((position, seed, number, size)) = mark(stored) else {
            return Content::Unknown;
        };
        if seed != self.seed {
            return Content::Other;
        }
        let (header, body) = split(stored);
        if position > header.len() {
            let report = stored.get(header.len()..position).unwrap_or_default();
            return self.report(number, header, report);
        }
        if stored.len() < size as usize {
            return Content::Changed(number);
        }
        let sent = self.letter(number, size);
        let (sent_header, sent_body) = split(&sent);
        // Servers add fields. Ours must all be there, unchanged and in their order.
        let mut found = fields(header);
        match body == sent_body && fields(sent_header).all(|field| found.any(|other| other == field)) {
            true => Content::Intact(number),
            false => Content::Changed(number),
        }
    }

    /// Reads a message with our mark in its body; `text` is the body up to there.
    fn report(&self, number: Number, header: &[u8], text: &[u8]) -> Content {
        let lower = |bytes| String::from_utf8_lossy(bytes).to_ascii_lowercase();
        let (header, text) = (lower(header), lower(text));
        if !["return-path: <>", "multipart/report", "mailer-daemon"]
            .iter()
            .any(|sign| header.contains(sign))
        {
            return Content::Changed(number);
        }
        let is_warning =
            |line: &str| line.starts_with("subject:") && (line.contains("delay") || line.contains("warning"));
        let failures: Vec<&str> = if text.contains("\nfinal-recipient:") {
            // RFC 3464, 2.3: a paragraph for each recipient.
            text.split("\r\n\r\n")
                .filter(|part| part.contains("action: failed"))
                .collect()
        } else if header.lines().any(is_warning) {
            Vec::new()
        } else {
            text.split("\nreceived:").take(1).collect()
        };
        let words = failures
            .iter()
            .flat_map(|part| part.split(|c: char| c.is_whitespace() || "<>:;,\"()".contains(c)));
        let addresses: Vec<&str> = words.filter(|word| word.contains('@')).collect();
        let is_named = |user: &str| addresses.iter().any(|address| address.eq_ignore_ascii_case(user));
        let users: Vec<User> = (0..)
            .zip(&self.users)
            .filter(|(_, user)| is_named(user))
            .map(|(index, _)| index)
            .collect();
        match users.is_empty() {
            true => Content::Other,
            false => Content::Bounce(number, users),
        }
    }
}

/// Lines of random text, among them those that SMTP, POP3 and mbox files must escape, and the longest that is legal.
fn body(mut random: Random, length: usize) -> Vec<u8> {
    let mut body = Vec::with_capacity(length + 1008);
    loop {
        let start = body.len();
        let (prefix, width): (&[u8], _) = match random.below(256) {
            0 => (b"", 998),
            1..5 => (b".", 1),
            5..9 => (b"..", 2),
            9..17 => (b".", 60),
            17..21 => (b"From ", 60),
            21..29 => (b"", 0),
            _ => (b"", 40 + random.below(38)),
        };
        body.extend_from_slice(prefix);
        while body.len() < start + width {
            body.extend_from_slice(
                &((random.next() & 0x3f3f_3f3f_3f3f_3f3f) + 0x3030_3030_3030_3030).to_le_bytes(),
            );
        }
        body.truncate(start + width);
        // Two line ends must still fit, or this line is the last.
        if body.len() + 4 > length {
            body.resize(length.saturating_sub(2), b'=');
            body.extend_from_slice(b"\r\n");
            if body.len() - start > 1000 {
                body.splice(start + 500..start + 502, *b"\r\n");
            }
            return body;
        }
        body.extend_from_slice(b"\r\n");
    }
}

/// Position, seed, number and size of the first mark.
fn mark(stored: &[u8]) -> Option<(usize, u64, Number, u32)> {
    let position = memmem::find(stored, MARK)?;
    let line = stored
        .get(position + MARK.len()..)?
        .split(|&octet| octet == b'\n')
        .next()?;
    let mut words = str::from_utf8(line).ok()?.split_whitespace();
    Some((
        position,
        words.next()?.parse().ok()?,
        words.next()?.parse().ok()?,
        words.next()?.parse().ok()?,
    ))
}

/// The header with its last line end, and the rest.
fn split(message: &[u8]) -> (&[u8], &[u8]) {
    message.split_at(memmem::find(message, b"\r\n\r\n").map_or(message.len(), |end| end + 2))
}

/// The fields of a header, each with its continuation lines.
fn fields(header: &[u8]) -> impl Iterator<Item = &[u8]> {
    header.chunk_by(|octet, next| *octet != b'\n' || matches!(next, b' ' | b'\t'))
}
