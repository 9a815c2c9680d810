//! The report of a benchmark run, as text and as JSON.

use std::{collections::BTreeMap, fmt, time::Duration};

use hdrhistogram::Histogram;
use serde::Serialize;

use super::{Load, Measured, TlsStart, Work};

/// The results of a benchmark run, as `--json` prints them.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    /// The version of this JSON format.
    pub version: u32,
    /// `smtp` or `pop3`.
    pub protocol: &'static str,
    /// The number of simultaneous sessions.
    pub sessions: u32,
    /// How TLS was started: `starttls` or `implicit`. `None` without TLS.
    pub tls: Option<&'static str>,
    /// The size of each sent message, in bytes. `None` for POP3.
    pub message_octets: Option<u64>,
    /// The measured duration of the run, in seconds.
    pub seconds: f64,
    /// The number of messages that the server accepted (SMTP) or returned (POP3).
    pub messages: u64,
    /// The number of connections that were opened successfully.
    pub connections: u64,
    /// Messages per second.
    pub per_second: f64,
    /// Bytes of messages per second.
    pub octets_per_second: f64,
    /// The time to transfer one message, in milliseconds.
    pub message_ms: Percentiles,
    /// The time to open a connection, including TLS and login, in milliseconds.
    pub opening_ms: Percentiles,
    /// Errors and how often they occurred.
    pub errors: BTreeMap<String, u64>,
}

/// Percentiles in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Percentiles {
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p999: f64,
    /// The maximum.
    pub max: f64,
}

impl Percentiles {
    fn of(histogram: &Histogram<u64>) -> Self {
        let millis = |micros| Duration::from_micros(micros).as_secs_f64() * 1000.0;
        Self {
            p50: millis(histogram.value_at_quantile(0.5)),
            p99: millis(histogram.value_at_quantile(0.99)),
            p999: millis(histogram.value_at_quantile(0.999)),
            max: millis(histogram.max()),
        }
    }
}

impl Report {
    pub(super) fn new(load: &Load, measured: &Measured, took: Duration) -> Self {
        let seconds = took.as_secs_f64().max(f64::EPSILON);
        let (protocol, message_octets) = match &load.work {
            Work::Smtp(message) => ("smtp", Some(message.text.len() as u64)),
            Work::Pop3 => ("pop3", None),
        };
        #[expect(
            clippy::cast_precision_loss,
            reason = "people do not read more than 52 bits of a rate"
        )]
        let per_second = |count: u64| count as f64 / seconds;
        Self {
            version: 1,
            protocol,
            sessions: load.sessions,
            tls: load.tls.as_ref().map(|(tls, _)| match tls {
                TlsStart::Starttls => "starttls",
                TlsStart::Implicit => "implicit",
            }),
            message_octets,
            seconds,
            messages: measured.latency.len(),
            connections: measured.opening.len(),
            per_second: per_second(measured.latency.len()),
            octets_per_second: per_second(measured.octets),
            message_ms: Percentiles::of(&measured.latency),
            opening_ms: Percentiles::of(&measured.opening),
            errors: measured.errors.clone(),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            messages,
            seconds,
            sessions,
            connections,
            ..
        } = self;
        let tls = self
            .tls
            .map_or("without TLS".to_owned(), |tls| format!("TLS {tls}"));
        writeln!(
            f,
            "messages    {messages} in {seconds:.1} s, {sessions} sessions, {connections} connections, {tls}"
        )?;
        if let Some(octets) = self.message_octets {
            writeln!(f, "size        {octets} bytes each")?;
        }
        let megabytes = self.octets_per_second / 1e6;
        writeln!(
            f,
            "rate        {:.0} messages/s, {megabytes:.2} MB/s",
            self.per_second
        )?;
        for (name, Percentiles { p50, p99, p999, max }) in
            [("message", self.message_ms), ("connection", self.opening_ms)]
        {
            writeln!(
                f,
                "{name:<11} p50 {p50:.2} ms, p99 {p99:.2} ms, p99.9 {p999:.2} ms, maximum {max:.2} ms"
            )?;
        }
        write!(f, "errors      {}", self.errors.values().sum::<u64>())?;
        for (why, count) in &self.errors {
            write!(f, "\n            {count} x {why}")?;
        }
        Ok(())
    }
}
