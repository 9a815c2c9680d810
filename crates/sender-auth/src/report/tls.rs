//! Reads the reports of other servers about their TLS sessions with this one. RFC 8460 §4.4

use std::collections::BTreeMap;

use message::Timestamp;
use serde_json::Value;

use super::received::{MAX_ID, reporter_and_file};
use crate::dns::normal_name;

/// The largest unpacked report, in bytes. Usual ones have less than 2 KiB.
const MAX_JSON: usize = 1 << 20;
/// The most policies of a report that are read.
const MAX_POLICIES: usize = 32;
/// The most causes of failures that are kept for a domain.
const MAX_CAUSES: usize = 4;
/// The most characters that are kept of a result type.
const MAX_RESULT: usize = 40;

/// What a report says. Anybody can write one: check who sent it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsReport {
    /// The domain in From of the mail.
    pub reporter: String,
    /// The id that the reporter gave the report.
    pub id: String,
    /// The beginning of the reporting period.
    pub begin: Timestamp,
    /// The session counts, by the domain of the policy. For DANE, that may be the name of a mail server.
    pub domains: BTreeMap<String, TlsSessions>,
}

/// The counts of TLS sessions for one domain. A session that was measured against two policies counts twice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsSessions {
    /// The number of successful TLS sessions.
    pub passed: u64,
    /// The number of successful sessions that were checked against an MTA-STS policy.
    pub passed_mta_sts: u64,
    /// The number of failed TLS sessions.
    pub failed: u64,
    /// The first few causes, by result type and mail server. Both have only the characters of a host name.
    pub failures: BTreeMap<(String, String), u64>,
}

impl TlsReport {
    /// Reads the first file of a message: gzip, zip or plain JSON. The error says why it has no report.
    pub fn parse(message: &[u8]) -> Result<Self, &'static str> {
        let (reporter, file) = reporter_and_file(message)?;
        if file.len() > MAX_JSON {
            return Err("its file is too large");
        }
        Self::from_json(reporter, &String::from_utf8_lossy(&file)).ok_or("its file is not a valid report")
    }

    fn from_json(reporter: String, json: &str) -> Option<Self> {
        let report: Value = serde_json::from_str(json.trim_start_matches('\u{feff}')).ok()?;
        let begin = text(&report, "/date-range/start-datetime");

        let mut domains = BTreeMap::<String, TlsSessions>::new();
        for policy in report.get("policies")?.as_array()?.iter().take(MAX_POLICIES) {
            domains
                .entry(normal_name(text(policy, "/policy/policy-domain")))
                .or_default()
                .add(policy);
        }

        Some(Self {
            reporter,
            id: report.get("report-id")?.as_str()?.chars().take(MAX_ID).collect(),
            // Some reporters leave the time zone out.
            begin: Timestamp::parse_rfc3339(begin)
                .or_else(|| Timestamp::parse_rfc3339(&format!("{begin}Z")))?,
            domains,
        })
    }
}

impl TlsSessions {
    fn add(&mut self, policy: &Value) {
        let passed = count(policy, "/summary/total-successful-session-count");
        self.passed += passed;
        if text(policy, "/policy/policy-type") == "sts" {
            self.passed_mta_sts += passed;
        }
        self.failed += count(policy, "/summary/total-failure-session-count");

        for failure in policy
            .get("failure-details")
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
        {
            let result = normal_name(text(failure, "/result-type"))
                .chars()
                .take(MAX_RESULT)
                .collect();
            let cause = (result, normal_name(text(failure, "/receiving-mx-hostname")));
            self.add_failures(cause, count(failure, "/failed-session-count"));
        }
    }

    /// Adds the sessions of another policy.
    pub fn merge(&mut self, other: Self) {
        self.passed += other.passed;
        self.passed_mta_sts += other.passed_mta_sts;
        self.failed += other.failed;
        for (cause, sessions) in other.failures {
            self.add_failures(cause, sessions);
        }
    }

    fn add_failures(&mut self, cause: (String, String), sessions: u64) {
        if self.failures.len() < MAX_CAUSES || self.failures.contains_key(&cause) {
            *self.failures.entry(cause).or_default() += sessions;
        }
    }
}

fn text<'v>(value: &'v Value, pointer: &str) -> &'v str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Reads a count from a report. It is capped, so that sums cannot overflow.
fn count(value: &Value, pointer: &str) -> u64 {
    let number = value
        .pointer(pointer)
        .and_then(Value::as_u64)
        .or_else(|| text(value, pointer).parse().ok());
    number.unwrap_or(0).min(u32::MAX.into())
}
