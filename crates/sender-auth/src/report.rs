//! DMARC aggregate reports: their XML, who gets them, and reading those of others. RFC 9990

mod received;
mod tls;
mod xml;

use std::{collections::BTreeMap, net::IpAddr};

use message::{EmailAddress, Timestamp};
pub use received::ReceivedReport;
pub use tls::{TlsReport, TlsSessions};

pub use crate::dmarc::record::report_address;
use crate::dmarc::record::{PolicyRecord, TreeWalk};
use crate::dns::{records, texts};
use crate::{AuthResult, Authentication, Dns, DnsFailure, Policy, RecordType};
use xml::{element, leaves};

/// What a message adds to a report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportEntry {
    /// The domain whose policy applied.
    pub domain: String,
    /// The published DMARC policy of the domain, as XML.
    pub policy: String,
    /// The XML of a `record` after its `count`. Messages of a client with the same text are counted together.
    pub results: String,
}

impl ReportEntry {
    /// The report entry for a checked message. `applied` is what was done with the message because of DMARC. `None` if no report is
    /// wanted.
    pub fn of(checked: &Authentication, applied: Policy) -> Option<Self> {
        let Authentication { spf, dkim, dmarc, .. } = checked;
        let record = dmarc
            .record
            .as_ref()
            .filter(|record| !record.report_to.is_empty())?;
        let word = |is_aligned| if is_aligned { "pass" } else { "fail" };
        let mut evaluated = leaves(&[
            ("disposition", applied.as_str()),
            ("dkim", word(dmarc.has_aligned_dkim)),
            ("spf", word(dmarc.has_aligned_spf)),
        ]);
        let reason = match dmarc.outcome {
            AuthResult::TempError => Some(("other", "DNS lookup failed")),
            _ if applied != dmarc.policy => Some(("local_policy", "policy of the receiver")),
            AuthResult::Fail if record.is_testing => Some(("other", "policy in test mode")),
            _ => None,
        };
        evaluated.extend(reason.map(|(kind, why)| element("reason", &[("type", kind), ("comment", why)])));
        let return_path = if spf.is_helo { "" } else { &spf.domain };
        let mut results = format!("<policy_evaluated>{evaluated}</policy_evaluated></row>");
        results += &element(
            "identifiers",
            &[("envelope_from", return_path), ("header_from", &dmarc.domain)],
        );
        results += "<auth_results>";
        for it in dkim {
            results += &element(
                "dkim",
                &[
                    ("domain", &it.domain),
                    ("selector", &it.selector),
                    ("result", it.outcome.as_str()),
                ],
            );
        }
        results += &element(
            "spf",
            &[
                ("domain", &spf.domain),
                ("scope", "mfrom"),
                ("result", spf.outcome.as_str()),
            ],
        );
        results += "</auth_results>";
        Some(Self {
            domain: record.domain.clone(),
            policy: published(record),
            results,
        })
    }
}

fn published(record: &PolicyRecord) -> String {
    let mode = |is_strict| if is_strict { "s" } else { "r" };
    let values = [
        ("domain", &*record.domain),
        ("p", record.policy.as_str()),
        ("sp", record.for_subdomains.as_str()),
        ("np", record.for_missing.as_str()),
        ("adkim", mode(record.is_dkim_strict)),
        ("aspf", mode(record.is_spf_strict)),
        ("discovery_method", "treewalk"),
        ("testing", if record.is_testing { "y" } else { "n" }),
    ];
    element("policy_published", &values)
}

/// The metadata of an aggregate report: who reports, and about which period.
#[derive(Debug, Clone, Copy)]
pub struct ReportMetadata<'a> {
    /// The name of this host.
    pub submitter: &'a str,
    /// An address for questions.
    pub contact: &'a str,
    /// The id of the report. It stays the same if the report is sent again.
    pub id: &'a str,
    /// The first second of the reporting period.
    pub begin: Timestamp,
    /// The last second of the reporting period.
    pub end: Timestamp,
}

impl ReportMetadata<'_> {
    /// Builds the XML of the aggregate report. `policy` is a [`ReportEntry::policy`]. `rows` has the number of messages for each pair
    /// of client IP address and [`ReportEntry::results`].
    pub fn compose(&self, policy: &str, rows: &BTreeMap<(IpAddr, String), u64>) -> String {
        let names = leaves(&[
            ("org_name", self.submitter),
            ("email", self.contact),
            ("report_id", self.id),
        ]);
        let (begin, end) = (self.begin.as_secs(), self.end.as_secs());
        // Without the namespace of RFC 9990: with it, readers such as Mail::DMARC find no element.
        let mut xml = format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<feedback>\n\
             <version>1.0</version>\n<report_metadata>{names}\
             <date_range><begin>{begin}</begin><end>{end}</end></date_range></report_metadata>\n{policy}\n"
        );
        for ((client, results), count) in rows {
            xml += &format!(
                "<record><row><source_ip>{client}</source_ip><count>{count}</count>{results}</record>\n"
            );
        }
        xml + "</feedback>\n"
    }
}

/// Where a domain wants its reports. Looks up only TXT records, and fails only if that leaves no address.
pub async fn destinations(dns: &impl Dns, domain: &str) -> Result<Vec<EmailAddress>, DnsFailure> {
    let wanted = PolicyRecord::of(dns, domain)
        .await?
        .map(|record| record.report_to);
    let (mut verified, mut has_failed) = (Vec::new(), false);
    for address in wanted.unwrap_or_default() {
        match verify_destination(dns, domain, address).await {
            Ok(address) => verified.extend(address.filter(|it| !verified.contains(it))),
            Err(DnsFailure) => has_failed = true,
        }
    }
    if has_failed && verified.is_empty() {
        Err(DnsFailure)
    } else {
        Ok(verified)
    }
}

/// Checks a report address outside the domain. Another organization must agree to get the reports, and may name another address of
/// the same domain. RFC 9990 §4
async fn verify_destination(
    dns: &impl Dns,
    domain: &str,
    address: EmailAddress,
) -> Result<Option<EmailAddress>, DnsFailure> {
    let Some(host) = address.domain().name().map(|name| name.as_str()) else {
        return Ok(None);
    };
    if host == domain
        || TreeWalk::up_from(dns, host).await.organization?
            == TreeWalk::up_from(dns, domain).await.organization?
    {
        return Ok(Some(address));
    }
    let answer = records(dns, &format!("{domain}._report._dmarc.{host}"), RecordType::Txt).await?;
    let consent = texts(&answer).find_map(|text| PolicyRecord::parse(host, text));
    let chosen = consent.map(|it| it.report_to.first().unwrap_or(&address).clone());
    Ok(chosen.filter(|it| it.domain() == address.domain()))
}
