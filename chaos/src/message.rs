//! Test messages, each different from every other, and the history of what the server has answered to them.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::{Mutex, MutexGuard};
use rand::{Rng as _, RngExt, rngs::StdRng};

/// The header field with the number of a message.
const FIELD: &str = "X-Number: ";

/// Most messages have up to `SHORT` octets. One in `LONG_IN` may be longer than a chunk of the store.
const SHORT: usize = 8 << 10;
const LONG: usize = 300 << 10;
const LONG_IN: u32 = 40;

/// Octets of the block that a large message repeats: more than the store compresses at once.
const BLOCK: usize = 256 << 10;

/// A message whose every octet is known. Every attempt to send is a message of its own.
#[derive(Clone, Debug)]
pub(crate) struct TestMessage {
    pub(crate) number: u64,
    /// Lines end with CRLF; dots are not doubled.
    pub(crate) octets: Arc<[u8]>,
}

impl TestMessage {
    fn new(number: u64, body: &[u8]) -> Self {
        let header =
            format!("{FIELD}{number}\r\nFrom: chaos@sender.example\r\nSubject: message {number}\r\n\r\n");
        Self {
            number,
            octets: [header.as_bytes(), body].concat().into(),
        }
    }

    /// A message of random length with random text.
    pub(crate) fn random(number: u64, rng: &mut StdRng) -> Self {
        let most = if rng.random_ratio(1, LONG_IN) { LONG } else { SHORT };
        let length = rng.random_range(0..most);
        Self::of_length(number, length, rng)
    }

    /// A message with about `length` octets of random text.
    pub(crate) fn of_length(number: u64, length: usize, rng: &mut StdRng) -> Self {
        Self::new(number, &random_text(length, rng))
    }

    /// The same, quickly, for lengths of megabytes. The store can hardly compress it.
    pub(crate) fn large(number: u64, length: usize, rng: &mut StdRng) -> Self {
        Self::new(number, &random_text(BLOCK, rng).repeat(length / BLOCK))
    }

    /// A message whose body repeats the commands of an SMTP session: if the server reads any of it as commands, its
    /// replies show it.
    pub(crate) fn of_commands(number: u64, to: &str, times: usize) -> Self {
        let body = format!(
            "EHLO body.example\r\nMAIL FROM:<body@body.example>\r\nRCPT TO:<{to}>\r\nDATA\r\n.\r\n..\r\n.QUIT\r\n\
             RSET\r\nVRFY a0\r\nNOOP\r\n.RSET\r\n\r\nSTARTTLS\r\nQUIT\r\n"
        );
        Self::new(number, body.repeat(times).as_bytes())
    }

    /// The message as it is sent, with the line that ends it. RFC 5321 §4.5.2
    pub(crate) fn stuffed(&self) -> Vec<u8> {
        let mut stuffed = Vec::with_capacity(self.octets.len() + 64);
        for line in self.octets.split_inclusive(|octet| *octet == b'\n') {
            if line.starts_with(b".") {
                stuffed.push(b'.');
            }
            stuffed.extend_from_slice(line);
        }
        stuffed.extend_from_slice(b".\r\n");
        stuffed
    }

    /// The number in a stored message.
    pub(crate) fn number_of(stored: &[u8]) -> Option<u64> {
        let lines = stored.split(|octet| *octet == b'\n');
        let mut header = lines.take_while(|line| !matches!(line, [] | [b'\r']));
        let number = header.find_map(|line| line.strip_prefix(FIELD.as_bytes()))?;
        std::str::from_utf8(number).ok()?.trim_end().parse().ok()
    }
}

/// Printable text in lines of random length, some of which begin with dots.
fn random_text(length: usize, rng: &mut StdRng) -> Vec<u8> {
    let mut text = vec![0; length];
    rng.fill_bytes(&mut text);
    for octet in &mut text {
        *octet = b' ' + *octet % 95;
    }
    let mut at = 0;
    while let Some(rest) = text.get_mut(at..).filter(|rest| rest.len() > 80) {
        let dots = rng.random_range(0..3);
        rest.iter_mut().take(dots).for_each(|octet| *octet = b'.');
        let line = rng.random_range(0..78);
        if let Some(end) = rest.get_mut(line..line + 2) {
            end.copy_from_slice(b"\r\n");
        }
        at += line + 2;
    }
    text.extend_from_slice(b"\r\n");
    text
}

/// What the server has answered to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// 250: it is stored exactly once.
    Accepted,
    /// No answer: it is stored once or not at all.
    Unknown,
    /// 451: it is not stored, because its sender sends it again.
    Refused,
    /// It was stored, and was deleted by its reader.
    Deleted,
    /// It was accepted and crashes deliveries: it is in the queue, and in no mailbox.
    Held,
}

/// A message in the history.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The number of the account that it was sent to.
    pub(crate) account: usize,
    pub(crate) octets: Arc<[u8]>,
    pub(crate) outcome: Outcome,
}

/// All messages that were sent.
#[derive(Debug, Default)]
pub(crate) struct History {
    last: AtomicU64,
    entries: Mutex<BTreeMap<u64, Entry>>,
}

impl History {
    /// Records a message before its first octet is sent.
    pub(crate) fn add(&self, account: usize, make: impl FnOnce(u64) -> TestMessage) -> TestMessage {
        let message = make(self.last.fetch_add(1, Ordering::Relaxed) + 1);
        let entry = Entry {
            account,
            octets: Arc::clone(&message.octets),
            outcome: Outcome::Unknown,
        };
        self.entries().insert(message.number, entry);
        message
    }

    /// Records what became of a message.
    pub(crate) fn set(&self, number: u64, outcome: Outcome) {
        if let Some(entry) = self.entries().get_mut(&number) {
            entry.outcome = outcome;
        }
    }

    pub(crate) fn sent(&self) -> u64 {
        self.last.load(Ordering::Relaxed)
    }

    pub(crate) fn accepted(&self) -> usize {
        let entries = self.entries();
        entries
            .values()
            .filter(|entry| entry.outcome == Outcome::Accepted)
            .count()
    }

    pub(crate) fn get(&self, number: u64) -> Option<Entry> {
        self.entries().get(&number).cloned()
    }

    /// The messages to one account.
    pub(crate) fn of(&self, account: usize) -> BTreeMap<u64, Entry> {
        let entries = self.entries();
        let own = entries.iter().filter(|(_, entry)| entry.account == account);
        own.map(|(number, entry)| (*number, entry.clone())).collect()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<u64, Entry>> {
        self.entries.lock()
    }
}
