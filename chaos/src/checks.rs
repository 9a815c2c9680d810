//! What must hold whatever fails: every accepted message is stored exactly once and unchanged, UIDs grow, and memory is
//! bounded.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
    time::Duration,
};

use angarium::client::pop3::{Pop3, Stored};
use anyhow::{Context, anyhow};
use config::Config;
use testkit::{Addresses, PASSWORD, pause};
use tokio::time::Instant;

use crate::{
    accounts::address,
    message::{Entry, History, Outcome, TestMessage},
};

/// A broken guarantee. Unlike other errors of a session, it is never tolerated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation(pub(crate) String);

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Violation {}

/// A violation, as the error of a check.
pub(crate) fn violation<T>(what: impl Into<String>) -> Result<T, Violation> {
    Err(Violation(what.into()))
}

/// A unique id as POP3 shows it: `uidvalidity.uid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UniqueId {
    validity: u32,
    uid: u32,
}

impl FromStr for UniqueId {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let (validity, uid) = text
            .split_once('.')
            .with_context(|| format!("{text:?} is not a unique id"))?;
        Ok(Self {
            validity: validity.parse()?,
            uid: uid.parse()?,
        })
    }
}

impl fmt::Display for UniqueId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.validity, self.uid)
    }
}

/// Compares the messages to one account with its mailbox, and returns the unique id of each.
pub(crate) fn check_mailbox(
    history: &BTreeMap<u64, Entry>,
    mailbox: &[Stored<UniqueId>],
) -> Result<BTreeMap<u64, UniqueId>, Violation> {
    let mut found = BTreeMap::new();
    for Stored { uid, octets } in mailbox {
        let Some(number) = TestMessage::number_of(octets) else {
            return violation(format!("message {uid} was never sent"));
        };
        let Some(entry) = history.get(&number) else {
            return violation(format!("message {number} was sent to another account"));
        };
        let (sent, stored) = (entry.octets.len(), octets.len());
        match entry.outcome {
            Outcome::Accepted | Outcome::Unknown if is_same(octets, &entry.octets) => {}
            Outcome::Accepted | Outcome::Unknown => {
                return violation(format!(
                    "message {number} is changed: {sent} octets were sent, {stored} are stored"
                ));
            }
            outcome => return violation(format!("message {number} is {outcome:?} and is stored")),
        }
        if let Some(first) = found.insert(number, *uid) {
            return violation(format!(
                "message {number} is stored twice, as {first} and as {uid}"
            ));
        }
    }
    match missing(history, &found) {
        Some(number) => violation(format!("message {number} was answered 250 and is lost")),
        None => Ok(found),
    }
}

/// The first accepted message that is not among these.
fn missing(history: &BTreeMap<u64, Entry>, found: &BTreeMap<u64, UniqueId>) -> Option<u64> {
    let mut accepted = history
        .iter()
        .filter(|(_, entry)| entry.outcome == Outcome::Accepted);
    accepted
        .find(|(number, _)| !found.contains_key(number))
        .map(|(number, _)| *number)
}

/// Whether a stored message is what was sent, with nothing before it but the trace fields of its delivery, each once.
pub(crate) fn is_same(stored: &[u8], sent: &[u8]) -> bool {
    let Some(trace) = stored.strip_suffix(sent) else {
        return false;
    };
    let mut fields = vec![
        &b"Return-Path:"[..],
        b"X-Original-To:",
        b"Delivered-To:",
        b"X-Angarium-Author:",
        b"Received:",
    ];
    let mut inside = false;
    trace.split_inclusive(|octet| *octet == b'\n').all(|line| {
        if matches!(line, [b' ' | b'\t', ..]) {
            return inside;
        }
        let field = fields.iter().position(|field| line.starts_with(field));
        inside = field.map(|field| fields.remove(field)).is_some();
        inside && line.ends_with(b"\r\n")
    })
}

/// The unique ids that one mailbox has shown so far, across restarts.
#[derive(Debug, Default)]
pub(crate) struct SeenUids {
    known: BTreeMap<u64, UniqueId>,
    highest: Option<UniqueId>,
}

impl SeenUids {
    /// Checks a listing: unique ids are different, grow, and keep their UIDVALIDITY.
    pub(crate) fn check_listing(&self, uids: &[UniqueId]) -> Result<(), Violation> {
        let unique: BTreeSet<_> = uids.iter().collect();
        if unique.len() != uids.len() || !uids.is_sorted() {
            return violation(format!("unique ids are not in order: {uids:?}"));
        }
        let is_other = |uid: &&UniqueId| {
            self.highest
                .is_some_and(|highest| uid.validity != highest.validity)
        };
        match uids.iter().find(is_other) {
            Some(uid) => violation(format!("UIDVALIDITY has changed to {}", uid.validity)),
            None => Ok(()),
        }
    }

    /// Checks the unique ids of all messages: a known message keeps its own, a new one has a higher one than all before.
    pub(crate) fn check(&mut self, found: &BTreeMap<u64, UniqueId>) -> Result<(), Violation> {
        for (number, uid) in found {
            match (self.known.get(number), self.highest) {
                (Some(before), _) if before != uid => {
                    return violation(format!("message {number} was {before} and is now {uid}"));
                }
                (None, Some(highest)) if *uid <= highest => {
                    return violation(format!("message {number} is new and has {uid}, after {highest}"));
                }
                _ => {}
            }
        }
        self.highest = self.highest.max(found.values().max().copied());
        self.known.extend(found);
        Ok(())
    }
}

/// The time limit for delivery after the last fault.
const DELIVERY_LIMIT: Duration = Duration::from_secs(30);

/// Reads every mailbox until it has what was accepted, and checks what was read.
pub(crate) async fn check_mailboxes(
    addresses: &Addresses,
    history: &History,
    seen_uids: &mut [SeenUids],
) -> anyhow::Result<()> {
    let end = Instant::now() + DELIVERY_LIMIT;
    for (account, seen_uids) in seen_uids.iter_mut().enumerate() {
        let history = history.of(account);
        loop {
            let is_last = Instant::now() >= end;
            match read_mailbox(addresses, account, &history, seen_uids, is_last).await {
                Ok(true) => break,
                // The lock of the mailbox may outlive its session for a moment.
                Err(why) if is_last || why.is::<Violation>() => return Err(why),
                Ok(false) | Err(_) => pause(Duration::from_millis(20)).await,
            }
        }
    }
    Ok(())
}

/// Whether a mailbox has all accepted messages; if this is the last attempt, a missing one is a violation.
async fn read_mailbox(
    addresses: &Addresses,
    account: usize,
    history: &BTreeMap<u64, Entry>,
    seen_uids: &mut SeenUids,
    is_last: bool,
) -> anyhow::Result<bool> {
    let mut pop3 = Pop3::login(addresses.of("pop3")?, &address(account), PASSWORD).await?;
    let accepted = history
        .values()
        .filter(|entry| entry.outcome == Outcome::Accepted)
        .count();
    if pop3.count().await? < accepted && !is_last {
        pop3.quit().await?;
        return Ok(false);
    }
    let mailbox: Vec<Stored<UniqueId>> = pop3.all().await?;
    pop3.quit().await?;
    let uids: Vec<_> = mailbox.iter().map(|stored| stored.uid).collect();
    seen_uids.check_listing(&uids)?;
    let numbers = mailbox
        .iter()
        .filter_map(|stored| Some((TestMessage::number_of(&stored.octets)?, stored.uid)));
    if !is_last && missing(history, &numbers.collect()).is_some() {
        return Ok(false);
    }
    seen_uids.check(&check_mailbox(history, &mailbox)?)?;
    Ok(true)
}

/// The most memory that a server with this configuration may have resident: the sum of its limits.
pub(crate) fn memory_limit(config: &Config) -> u64 {
    /// The program, its threads and its runtime. A debug build of a fresh server has half.
    const PROGRAM: u64 = 48 << 20;
    /// The memtables of the engine, 35 MiB over all keyspaces plus their overhead, and as much again while full ones are written
    /// out.
    const TABLES: u64 = 2 * (43 << 20);
    /// An idle connection under TLS.
    const CONNECTION: u64 = 32 << 10;
    /// Copies of a chunk: the input, the compressed form and the buffers of the compressor.
    const CHUNK_COPIES: u64 = 4;
    /// A recipient in the window of the queue.
    const RECIPIENT: u64 = 1 << 10;
    /// Sessions of the shell, each with the longest request, as it comes and as it is parsed.
    const SHELL: u64 = 64 * 2 * (448 << 10);
    let store = &config.store;
    let chunk = CHUNK_COPIES * store.chunk_size.as_bytes();
    let workers = u64::from(config.queue.workers) + u64::from(store.readers);
    let parts = [
        PROGRAM + TABLES + SHELL,
        store.cache.as_bytes() + store.max_group_size.as_bytes() + store.max_waiting_size.as_bytes(),
        config.limits.memory.as_bytes(),
        u64::from(config.server.max_connections) * (CONNECTION + chunk),
        workers * chunk,
        u64::from(config.queue.active_window) * RECIPIENT,
        u64::from(config.auth.workers) * config.auth.argon2_memory.as_bytes(),
    ];
    parts.iter().sum()
}

/// A percentile, by the nearest-rank method.
pub(crate) fn percentile(sorted: &[Duration], percent: usize) -> anyhow::Result<Duration> {
    let index = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
    sorted
        .get(index)
        .copied()
        .ok_or_else(|| anyhow!("nothing was measured"))
}

#[cfg(test)]
mod tests {
    use Outcome::{Accepted, Deleted, Held, Refused, Unknown};

    use super::*;

    const TRACE: &[u8] = b"Return-Path: <a@b>\r\nX-Original-To: c@d\r\nDelivered-To: e@d\r\nReceived: from x\r\n\tby y; now\r\n";

    fn message(number: u64) -> TestMessage {
        TestMessage::of_commands(number, "a0@example.org", 1)
    }

    fn stored(uid: u32, trace: &[u8], octets: &[u8]) -> Stored<UniqueId> {
        Stored {
            uid: UniqueId { validity: 1, uid },
            octets: [trace, octets].concat(),
        }
    }

    #[test]
    fn violations_are_found_in_a_mailbox() {
        let outcomes = [Accepted, Unknown, Deleted, Held, Refused];
        let history = (1..).zip(outcomes).map(|(number, outcome)| {
            let octets = message(number).octets;
            (
                number,
                Entry {
                    account: 0,
                    octets,
                    outcome,
                },
            )
        });
        let history: BTreeMap<_, _> = history.collect();
        let copy = |uid, number| stored(uid, TRACE, &message(number).octets);
        let sent = message(1).octets;
        for (mailbox, expected) in [
            (vec![copy(1, 1)], None),
            (vec![copy(1, 2), copy(2, 1)], None),
            (vec![stored(1, b"", &sent)], None),
            (vec![], Some("1 was answered 250 and is lost")),
            (vec![copy(1, 1), copy(2, 1)], Some("stored twice")),
            (vec![copy(1, 1), copy(2, 3)], Some("Deleted and is stored")),
            (vec![copy(1, 1), copy(2, 4)], Some("Held and is stored")),
            (vec![copy(1, 1), copy(2, 5)], Some("Refused and is stored")),
            (vec![copy(1, 1), copy(2, 9)], Some("another account")),
            (
                vec![copy(1, 1), stored(2, b"", b"Subject: x\r\n\r\n")],
                Some("never sent"),
            ),
            (
                vec![stored(1, TRACE, &[&sent[..], b".\r\n"].concat())],
                Some("changed"),
            ),
            (vec![stored(1, b"X-Other: 1\r\n", &sent)], Some("changed")),
            (vec![stored(1, &[TRACE, TRACE].concat(), &sent)], Some("changed")),
        ] {
            match (check_mailbox(&history, &mailbox), expected) {
                (Ok(found), None) => assert_eq!(found.len(), mailbox.len()),
                (Err(Violation(found)), Some(expected)) => assert!(found.contains(expected), "{found}"),
                (found, expected) => panic!("{found:?} instead of {expected:?}"),
            }
        }
    }

    #[test]
    fn violations_are_found_in_unique_ids() {
        let uid = |validity, uid| UniqueId { validity, uid };
        let mut seen_uids = SeenUids::default();
        seen_uids
            .check(&BTreeMap::from([(1, uid(1, 4)), (2, uid(1, 6))]))
            .unwrap();
        seen_uids
            .check_listing(&[uid(1, 4), uid(1, 6), uid(1, 7)])
            .unwrap();
        for listing in [
            [uid(1, 4), uid(1, 4)],
            [uid(1, 6), uid(1, 4)],
            [uid(2, 4), uid(2, 6)],
        ] {
            seen_uids.check_listing(&listing).unwrap_err();
        }
        for (number, uid) in [(1, uid(1, 5)), (3, uid(1, 5)), (3, uid(1, 6))] {
            seen_uids.check(&BTreeMap::from([(number, uid)])).unwrap_err();
        }
        seen_uids
            .check(&BTreeMap::from([(1, uid(1, 4)), (3, uid(1, 7))]))
            .unwrap();
    }
}
