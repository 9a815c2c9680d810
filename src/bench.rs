//! A load generator for mail servers: parallel SMTP or POP3 sessions that send or read messages for a fixed time.

pub mod report;

use std::{collections::BTreeMap, fmt::Display, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context as _, ensure};
use auth::Secret;
use hdrhistogram::Histogram;
use supervision::Tasks;
use tokio::time::Instant;

use self::report::Report;
use crate::client::{
    Trust,
    pop3::Pop3,
    smtp::{Sent, Smtp, commands},
};

/// The maximum number of sessions.
pub const MAX_SESSIONS: u32 = 20_000;

/// The largest message, in bytes.
pub const MAX_SIZE: u64 = 256 << 20;

/// The upper bound of the latency histograms. Longer times are recorded as this value.
const LONGEST: Duration = Duration::from_secs(120);

/// The maximum number of distinct error messages in a report. Further messages are counted together as "others".
const MAX_ERRORS: usize = 16;

/// Error messages are truncated to this many bytes.
const MAX_ERROR: usize = 160;

/// The pause after a failed connection.
const RETRY: Duration = Duration::from_millis(50);

/// How a benchmark session starts TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum TlsStart {
    /// With STARTTLS or STLS.
    Starttls,
    /// Immediately.
    Implicit,
}

/// The parameters of a benchmark run.
#[derive(Clone)]
pub struct Load {
    /// The address of the server under test.
    pub to: SocketAddr,
    /// The number of simultaneous sessions.
    pub sessions: u32,
    /// How long the benchmark runs.
    pub duration: Duration,
    /// A session reconnects after this many messages. `None` keeps one connection for the whole run.
    pub per_connection: Option<u32>,
    /// How TLS starts, and which certificate is trusted. `None` for plain text.
    pub tls: Option<(TlsStart, Trust)>,
    /// The user name and password with which each session logs in.
    pub login: Option<(String, Secret)>,
    /// Whether the sessions send mail over SMTP or read it over POP3.
    pub work: Work,
}

/// The protocol and the task of the benchmark sessions.
#[derive(Clone)]
pub enum Work {
    /// Send this message repeatedly over SMTP.
    Smtp(Message),
    /// Download the messages of a mailbox repeatedly over POP3.
    Pop3,
}

/// The test message of an SMTP benchmark, with its envelope commands.
#[derive(Clone)]
pub struct Message {
    commands: String,
    /// The message as it is sent after DATA, including the terminating dot.
    text: Arc<[u8]>,
}

impl Message {
    /// Builds a test message of at least `size` bytes. The size is capped at [`MAX_SIZE`].
    #[must_use]
    pub fn new(from: &str, to: &str, size: u64) -> Self {
        const LINE: &[u8] = b"This line is part of a test message of the Angarium load generator.\r\n";
        let size = usize::try_from(size.min(MAX_SIZE)).unwrap_or(usize::MAX);
        let mut text = format!("From: <{from}>\r\nTo: <{to}>\r\nSubject: load\r\n\r\n").into_bytes();
        while text.len() < size {
            text.extend_from_slice(LINE);
        }
        text.extend_from_slice(b".\r\n");
        Self {
            commands: commands(from, to),
            text: text.into(),
        }
    }
}

/// The latencies, transferred bytes and errors of one or more benchmark sessions.
struct Measured {
    /// The time to transfer a message, in microseconds.
    latency: Histogram<u64>,
    /// The time to open a connection, including TLS and login, in microseconds.
    opening: Histogram<u64>,
    octets: u64,
    errors: BTreeMap<String, u64>,
}

impl Measured {
    fn new() -> anyhow::Result<Self> {
        let histogram = || Histogram::new_with_bounds(1, micros(LONGEST), 3);
        Ok(Self {
            latency: histogram()?,
            opening: histogram()?,
            octets: 0,
            errors: BTreeMap::new(),
        })
    }

    fn message(&mut self, since: Instant, octets: usize) {
        self.latency.saturating_record(micros(since.elapsed()));
        self.octets = self.octets.saturating_add(octets as u64);
    }

    fn error(&mut self, why: impl Display, count: u64) {
        let mut why = why.to_string();
        why.truncate(why.floor_char_boundary(MAX_ERROR));
        if self.errors.len() >= MAX_ERRORS && !self.errors.contains_key(&why) {
            "others".clone_into(&mut why);
        }
        *self.errors.entry(why).or_default() += count;
    }

    fn add(&mut self, other: Self) -> anyhow::Result<()> {
        self.latency.add(other.latency)?;
        self.opening.add(other.opening)?;
        self.octets = self.octets.saturating_add(other.octets);
        for (why, count) in other.errors {
            self.error(why, count);
        }
        Ok(())
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX).max(1)
}

/// Runs a benchmark, and returns the combined results of all sessions.
///
/// # Errors
/// Fails if a session cannot record its measurements. Errors of the server under test are counted in the report instead.
pub async fn run(load: Load) -> anyhow::Result<Report> {
    let start = Instant::now();
    let load = Arc::new(load);
    let mut sessions = Tasks::nested();
    for _ in 0..load.sessions {
        sessions.spawn_for_result("session", session(Arc::clone(&load), start + load.duration));
    }
    let mut all = Measured::new()?;
    while let Some(ended) = sessions.join_next().await {
        all.add(ended?)?;
    }
    Ok(Report::new(&load, &all, start.elapsed()))
}

async fn session(load: Arc<Load>, end: Instant) -> anyhow::Result<Measured> {
    let mut measured = Measured::new()?;
    while Instant::now() < end {
        let result = match &load.work {
            Work::Smtp(message) => send(&load, message, end, &mut measured).await,
            Work::Pop3 => read(&load, end, &mut measured).await,
        };
        if let Err(why) = result {
            measured.error(format!("{why:#}"), 1);
            tokio::time::sleep(RETRY).await;
        }
    }
    Ok(measured)
}

impl Load {
    fn continues(&self, end: Instant, count: u32) -> bool {
        // Each connection transfers at least one message, even if the time ran out while it was being opened.
        count == 0 || (Instant::now() < end && self.per_connection.is_none_or(|most| count < most))
    }
}

/// Sends messages over one connection.
async fn send(load: &Load, message: &Message, end: Instant, measured: &mut Measured) -> anyhow::Result<()> {
    let start = Instant::now();
    let mut smtp = match &load.tls {
        Some((TlsStart::Implicit, trust)) => Smtp::connect_tls(load.to, trust).await?,
        _ => Smtp::connect(load.to).await?,
    };
    smtp.hello().await?;
    if let Some((TlsStart::Starttls, trust)) = &load.tls {
        smtp = smtp.start_tls(trust).await?;
    }
    if let Some((user, password)) = &load.login {
        smtp.login(user, password).await?;
    }
    measured.opening.saturating_record(micros(start.elapsed()));
    let mut sent = 0;
    while load.continues(end, sent) {
        let start = Instant::now();
        match smtp.send(&message.commands, &message.text).await? {
            Sent::Accepted => measured.message(start, message.text.len()),
            Sent::Refused(reply) => measured.error(reply, 1),
        }
        sent += 1;
    }
    smtp.quit().await
}

/// Reads the messages of a mailbox over one connection, again and again.
async fn read(load: &Load, end: Instant, measured: &mut Measured) -> anyhow::Result<()> {
    let start = Instant::now();
    let mut pop3 = match &load.tls {
        Some((TlsStart::Implicit, trust)) => Pop3::connect_tls(load.to, trust).await?,
        Some((TlsStart::Starttls, trust)) => Pop3::connect(load.to).await?.start_tls(trust).await?,
        None => Pop3::connect(load.to).await?,
    };
    let (user, password) = load.login.as_ref().context("POP3 needs a user")?;
    pop3.log_in(user, password).await?;
    measured.opening.saturating_record(micros(start.elapsed()));
    let count = pop3.count().await?;
    ensure!(count > 0, "the mailbox is empty");
    let mut read = 0;
    while load.continues(end, read) {
        let start = Instant::now();
        let message = pop3.retrieve(1 + read as usize % count).await?;
        measured.message(start, message.len());
        read += 1;
    }
    pop3.quit().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_bounded_in_number_and_length() {
        let mut all = Measured::new().unwrap();
        for number in 0..100 {
            let mut measured = Measured::new().unwrap();
            measured.error(format!("{number} {}", "ä".repeat(MAX_ERROR)), 2);
            all.add(measured).unwrap();
        }
        assert_eq!(all.errors.len(), MAX_ERRORS + 1);
        assert_eq!(all.errors.values().sum::<u64>(), 200);
        assert!(all.errors.keys().all(|why| why.len() <= MAX_ERROR));
    }
}
