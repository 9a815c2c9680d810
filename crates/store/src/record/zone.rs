//! The DNS records and mail policies that are published for local domains, and summaries of received TLS reports (RFC 8460).

use std::collections::{BTreeMap, BTreeSet};

use message::{DomainName, time::Timestamp};
use serde::{Deserialize, Serialize};

/// Which of a domain's MTA-STS and DMARC policies the command `domain enforce` has switched to strict mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enforcement {
    /// When the domain was created. If the domain is deleted and added again, this time differs, and the record no longer
    /// applies.
    pub domain_created: Timestamp,
    /// Whether the domain's MTA-STS mode is `enforce`.
    pub mta_sts: bool,
    /// Whether the domain's DMARC policy is to be `reject`.
    pub dmarc: bool,
}

/// The received TLS reports about a local domain whose periods begin on the same day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsDay {
    /// When these reports are deleted.
    pub expires: Timestamp,
    /// The summaries of the reports, in the order of arrival.
    pub reports: Vec<TlsSummary>,
}

/// The stored summary of a received TLS report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsSummary {
    /// The domain in the From field of the mail that carried the report.
    pub reporter: String,
    /// The id that the reporter gave the report.
    pub id: String,
    /// The number of TLS sessions that succeeded.
    pub passed: u64,
    /// The number of successful sessions that were checked against the MTA-STS policy.
    pub passed_mta_sts: u64,
    /// The number of TLS sessions that failed.
    pub failed: u64,
    /// Failed sessions by result type and mail server.
    pub failures: BTreeMap<(String, String), u64>,
}

/// The state of a domain whose DNS records the server maintains at a DNS provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// When the domain was created. If the domain is deleted and added again, this time differs, and the record no longer
    /// applies.
    pub domain_created: Timestamp,
    /// The server's host names when the operator last published the domain's records.
    pub hostnames: Vec<String>,
    /// Whether the domain's mail came to this server when the operator last published its records.
    pub has_mail: bool,
    /// The DMARC record that the domain had before the command `domain enforce` published a strict one. Set only if that earlier
    /// record was not written by this server.
    pub replaced_dmarc: Option<String>,
    /// The DNS records that the server may replace and delete. Each is stored here before it is published.
    pub own: Vec<OwnRecord>,
    /// For each new DKIM key that is not used for signing yet, by selector: since when the domain's name servers have served the
    /// key's public part.
    pub keys_seen: BTreeMap<String, Timestamp>,
    /// The error of the last failed attempt to publish the records.
    pub error: Option<String>,
}

/// The host names under which the server has been reached, so that a change of the configuration can be noticed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostNameHistory {
    /// The configured host names that are ready to be used in MX records.
    pub live: BTreeSet<DomainName>,
    /// Names that have left the configuration, each with the last time at which the name was known to be in use.
    pub earlier: BTreeMap<DomainName, Timestamp>,
    /// Until when other servers may have cached an older MTA-STS policy, which lacks one of the current host names.
    pub earlier_mx_until: Timestamp,
}

/// A DNS record that this server has published and maintains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnRecord {
    /// The record's name, without a trailing dot.
    pub name: String,
    /// The record's type, such as `MX`.
    pub kind: String,
    /// The record's value as in a zone file, but a TXT value has no quotes.
    pub value: String,
    /// Since when the record is no longer needed. The record of a DKIM key stays published for a while after this time.
    pub unneeded_since: Option<Timestamp>,
}
