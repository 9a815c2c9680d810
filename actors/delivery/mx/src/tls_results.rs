//! TLS reporting (RFC 8460): counts how connections to the mail servers of other domains were secured, and writes the reports.

use std::{collections::HashMap, net::IpAddr};

use message::{DomainName, Timestamp};
use net::{TlsFailure, TlsPolicy, TlsRequirement};
use parking_lot::Mutex;
use serde_json::{Value, json};
use store::record::outbound::{FailureCount, PolicyCounts, TlsCounts};

use crate::mta_sts::{StsMode, StsPolicy};

/// The most domains for which TLS results are counted at once.
const MAX_DOMAINS: usize = 10_000;
/// The most distinct policies of a domain, and distinct failures of a policy, that are counted on one day.
const MAX_KINDS: usize = 64;

/// The TLS results that were counted since the last call of [`Self::take`].
#[derive(Debug, Default)]
pub struct TlsResults(Mutex<HashMap<DomainName, TlsCounts>>);

impl TlsResults {
    /// Takes all counts.
    #[must_use]
    pub fn take(&self) -> HashMap<DomainName, TlsCounts> {
        std::mem::take(&mut *self.0.lock())
    }

    /// Counts a connection.
    pub(crate) fn count(
        &self,
        domain: &DomainName,
        tls: &TlsRequirement,
        sts: Option<&StsPolicy>,
        address: Option<IpAddr>,
        failure: Option<&TlsFailure>,
    ) {
        let (policy, lines) = match tls.policy {
            TlsPolicy::None => ("no-policy-found", Vec::new()),
            TlsPolicy::Dane => ("tlsa", tls.tlsa.iter().map(ToString::to_string).collect()),
            TlsPolicy::MtaSts => ("sts", sts.map(policy_lines).unwrap_or_default()),
        };
        let failure = failure.map(|why| FailureCount {
            result: why.result_type().to_owned(),
            host: tls.name.to_str().into_owned(),
            address,
            sessions: 1,
        });
        let counts = TlsCounts(vec![PolicyCounts {
            policy: policy.to_owned(),
            lines,
            successes: u64::from(failure.is_none()),
            failures: failure.into_iter().collect(),
        }]);
        let mut all = self.0.lock();
        if all.len() < MAX_DOMAINS || all.contains_key(domain) {
            add_counts(all.entry(domain.clone()).or_default(), counts);
        }
    }
}

/// The policy as its domain publishes it.
fn policy_lines(policy: &StsPolicy) -> Vec<String> {
    let mode = match policy.mode {
        StsMode::Enforce => "enforce",
        StsMode::Testing => "testing",
        StsMode::None => "none",
    };
    let mut lines = vec!["version: STSv1".to_owned(), format!("mode: {mode}")];
    lines.extend(policy.hosts.iter().map(|host| format!("mx: {host}")));
    lines.push(format!("max_age: {}", policy.max_age));
    lines
}

/// Adds counts to others of the same domain and day.
pub fn add_counts(counts: &mut TlsCounts, more: TlsCounts) {
    for added in more.0 {
        let is_same = |known: &&mut PolicyCounts| known.policy == added.policy && known.lines == added.lines;
        let Some(known) = counts.0.iter_mut().find(is_same) else {
            if counts.0.len() < MAX_KINDS {
                counts.0.push(added);
            }
            continue;
        };
        known.successes += added.successes;
        for failure in added.failures {
            let has_room = known.failures.len() < MAX_KINDS;
            let same = known.failures.iter_mut().find(|known| {
                (&known.result, &known.host, known.address)
                    == (&failure.result, &failure.host, failure.address)
            });
            match same {
                Some(same) => same.sessions += failure.sessions,
                None if has_room => known.failures.push(failure),
                None => {}
            }
        }
    }
}

/// Who reports to which domain about which day, for TLS and for DMARC.
#[derive(Debug)]
pub struct ReportHeader<'r> {
    /// The domain that the report is about.
    pub domain: &'r str,
    /// The name of this server.
    pub submitter: &'r DomainName,
    /// An address for questions.
    pub contact: &'r str,
    /// When the day began.
    pub begin: Timestamp,
    /// When the reported day ended.
    pub end: Timestamp,
}

impl ReportHeader<'_> {
    /// The report's id, which stays the same if the report is sent again.
    #[must_use]
    pub fn id(&self) -> String {
        format!("{}.{}@{}", self.begin.as_secs(), self.domain, self.submitter)
    }

    /// The name of the report's file, whose format is `json` or `xml`. RFC 8460 §5.1
    #[must_use]
    pub fn file_name(&self, format: &str) -> String {
        let (begin, end) = (self.begin.as_secs(), self.end.as_secs());
        format!("{}!{}!{begin}!{end}.{format}.gz", self.submitter, self.domain)
    }

    /// The TLS report as a gzip file. RFC 8460 §4.4
    #[must_use]
    pub fn compose_tls(&self, counts: &TlsCounts) -> Vec<u8> {
        let policies: Vec<Value> = counts.0.iter().map(|counts| self.policy(counts)).collect();
        let report = json!({
            "organization-name": self.submitter.as_str(),
            "date-range": {
                "start-datetime": self.begin.rfc3339(),
                "end-datetime": self.end.rfc3339(),
            },
            "contact-info": self.contact,
            "report-id": self.id(),
            "policies": policies,
        });
        gzip(report.to_string().as_bytes())
    }

    fn policy(&self, counts: &PolicyCounts) -> Value {
        let mut policy = json!({
            "policy-type": counts.policy,
            "policy-string": counts.lines,
            "policy-domain": self.domain,
        });
        let hosts: Vec<_> = counts
            .lines
            .iter()
            .filter_map(|line| line.strip_prefix("mx: "))
            .collect();
        if let (false, Some(policy)) = (hosts.is_empty(), policy.as_object_mut()) {
            policy.insert("mx-host".to_owned(), json!(hosts));
        }
        let details = counts.failures.iter().map(|failure| {
            let mut detail = json!({
                "result-type": failure.result,
                "receiving-mx-hostname": failure.host,
                "failed-session-count": failure.sessions,
            });
            if let (Some(address), Some(detail)) = (failure.address, detail.as_object_mut()) {
                detail.insert("receiving-ip".to_owned(), json!(address));
            }
            detail
        });
        let failures: u64 = counts.failures.iter().map(|failure| failure.sessions).sum();
        json!({
            "policy": policy,
            "summary": {
                "total-successful-session-count": counts.successes,
                "total-failure-session-count": failures,
            },
            "failure-details": details.collect::<Vec<_>>(),
        })
    }
}

/// Compresses the file of a report. RFC 1952
#[must_use]
pub fn gzip(data: &[u8]) -> Vec<u8> {
    const LEVEL: u8 = 6;
    let mut file = vec![0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
    file.extend(miniz_oxide::deflate::compress_to_vec(data, LEVEL));
    file.extend(crc32fast::hash(data).to_le_bytes());
    file.extend((data.len() as u32).to_le_bytes());
    file
}

#[cfg(test)]
mod tests {
    use config::TlsRequired;
    use rustls::pki_types::ServerName;

    use super::*;

    #[test]
    fn files_have_the_header_and_trailer_of_gzip() {
        let file = gzip(b"123456789");
        assert_eq!(file[..10], [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff]);
        // The check value of CRC-32, and the length.
        assert_eq!(file[file.len() - 8..], [0x26, 0x39, 0xf4, 0xcb, 9, 0, 0, 0]);
    }

    #[test]
    fn connections_are_reported() {
        let results = TlsResults::default();
        let domain: DomainName = "example.org".parse().unwrap();
        let host = ServerName::try_from("mx.example.org").unwrap();
        let sts = StsPolicy {
            id: "1".into(),
            fetched: Timestamp::EPOCH,
            max_age: 86_400,
            mode: StsMode::Testing,
            hosts: vec!["mx.example.org".into()],
        };
        let tls = TlsRequirement::new(host, TlsPolicy::MtaSts, TlsRequired::Optional);
        let address = Some("192.0.2.1".parse().unwrap());
        for failure in [None, None, Some(TlsFailure::Expired), Some(TlsFailure::Expired)] {
            results.count(&domain, &tls, Some(&sts), address, failure.as_ref());
        }
        let counts = results.take().remove(&domain).unwrap();
        assert!(results.take().is_empty());
        let report = ReportHeader {
            domain: "example.org",
            submitter: &"mail.example.net".parse().unwrap(),
            contact: "postmaster@example.net",
            begin: Timestamp::from_secs(1_800_057_600),
            end: Timestamp::from_secs(1_800_143_999),
        };
        let file = report.compose_tls(&counts);
        let document = miniz_oxide::inflate::decompress_to_vec(&file[10..file.len() - 8]).unwrap();
        let expected = json!({
            "organization-name": "mail.example.net",
            "date-range": {
                "start-datetime": "2027-01-16T00:00:00Z",
                "end-datetime": "2027-01-16T23:59:59Z",
            },
            "contact-info": "postmaster@example.net",
            "report-id": "1800057600.example.org@mail.example.net",
            "policies": [{
                "policy": {
                    "policy-type": "sts",
                    "policy-string": ["version: STSv1", "mode: testing", "mx: mx.example.org", "max_age: 86400"],
                    "policy-domain": "example.org",
                    "mx-host": ["mx.example.org"],
                },
                "summary": {"total-successful-session-count": 2, "total-failure-session-count": 2},
                "failure-details": [{
                    "result-type": "certificate-expired",
                    "receiving-mx-hostname": "mx.example.org",
                    "failed-session-count": 2,
                    "receiving-ip": "192.0.2.1",
                }],
            }],
        });
        assert_eq!(serde_json::from_slice::<Value>(&document).unwrap(), expected);
    }
}
