//! What a local domain asks of other servers, and summaries of their reports about TLS (RFC 8460).

use std::collections::BTreeMap;

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The policies that `domain enforce` has made strict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enforcement {
    /// When the domain was created: the record does not apply to a later one of the same name.
    pub domain_created: Timestamp,
    /// Whether the mode is `enforce`.
    pub mta_sts: bool,
    /// Whether the policy is to be `reject`.
    pub dmarc: bool,
}

/// The reports about a local domain that begin on the same day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsDay {
    /// When they are deleted.
    pub expires: Timestamp,
    /// In the order of arrival.
    pub reports: Vec<TlsSummary>,
}

/// What is kept of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsSummary {
    /// The domain in From of the mail that carried it.
    pub reporter: String,
    /// The id that the reporter gave it.
    pub id: String,
    /// Sessions that succeeded.
    pub passed: u64,
    /// Those of them that were measured against the MTA-STS policy.
    pub passed_mta_sts: u64,
    /// Sessions that failed.
    pub failed: u64,
    /// Failed sessions by result type and mail server.
    pub failures: BTreeMap<(String, String), u64>,
}
