//! DMARC policy records, and the walk up the DNS tree that finds them. RFC 9989 §4.7, §4.10

use message::EmailAddress;
use percent_encoding::percent_decode_str;

use crate::dns::{records, texts};
use crate::{Dns, DnsFailure, Policy, RecordType};

/// The most labels in the second name of a DNS tree walk, so that a walk takes at most eight lookups.
const MAX_PARENT_LABELS: usize = 7;
/// The most report addresses that are read from a DMARC record.
const MAX_ADDRESSES: usize = 4;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PolicyRecord {
    /// The domain that publishes the record, without `_dmarc`.
    pub(crate) domain: String,
    /// Whether the record applies. A record without valid policies counts as `p=none` if it asks for reports, and is otherwise
    /// ignored.
    pub(crate) is_usable: bool,
    pub(crate) policy: Policy,
    pub(crate) for_subdomains: Policy,
    /// The policy for subdomains that do not exist (tag `np`).
    pub(crate) for_missing: Policy,
    pub(crate) is_dkim_strict: bool,
    pub(crate) is_spf_strict: bool,
    pub(crate) is_testing: bool,
    pub(crate) is_public_suffix: Option<bool>,
    pub(crate) report_to: Vec<EmailAddress>,
}

impl PolicyRecord {
    /// Looks up the DMARC record of exactly this domain. Two records count as none.
    pub(crate) async fn of(dns: &impl Dns, domain: &str) -> Result<Option<Self>, DnsFailure> {
        let answer = records(dns, &format!("_dmarc.{domain}"), RecordType::Txt).await?;
        let mut found = texts(&answer).filter_map(|text| Self::parse(domain, text));
        Ok(found.next().filter(|_| found.next().is_none()))
    }

    /// Parses a DMARC record. Unknown and malformed tags are ignored.
    pub(crate) fn parse(domain: &str, text: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(text);
        let tags = text.split(';').map(|tag| tag.split_once('=').unwrap_or_default());
        let tags: Vec<_> = tags
            .map(|(name, value)| (name.trim_ascii(), value.trim_ascii()))
            .collect();
        if !matches!(tags.first(), Some(("v" | "V", "DMARC1"))) {
            return None;
        }
        let get = |name| {
            tags.iter()
                .find(|tag| tag.0.eq_ignore_ascii_case(name))
                .map(|tag| tag.1)
        };
        let is = |name, value| get(name).is_some_and(|it| it.eq_ignore_ascii_case(value));
        let policy = |name, default| match get(name) {
            None => default,
            Some(_) => [Policy::None, Policy::Quarantine, Policy::Reject]
                .into_iter()
                .find(|it| is(name, it.as_str())),
        };
        let policies = policy("p", None).and_then(|own| {
            let below = policy("sp", Some(own))?;
            Some((own, below, policy("np", Some(below))?))
        });
        let (policy, for_subdomains, for_missing) = policies.unwrap_or_default();
        let addresses = get("rua")
            .unwrap_or_default()
            .split(',')
            .filter_map(report_address);
        let report_to: Vec<_> = addresses.take(MAX_ADDRESSES).collect();
        Some(Self {
            domain: domain.to_owned(),
            is_usable: policies.is_some() || !report_to.is_empty(),
            policy,
            for_subdomains,
            for_missing,
            is_dkim_strict: is("adkim", "s"),
            is_spf_strict: is("aspf", "s"),
            // `t=y` is the test mode. Records that were written for RFC 7489 express it as `pct=0`.
            is_testing: is("t", "y") || is("pct", "0"),
            is_public_suffix: (is("psd", "y") || is("psd", "n")).then(|| is("psd", "y")),
            report_to,
        })
    }
}

/// The address in a `mailto` URI. A size limit after `!` is obsolete.
pub fn report_address(uri: &str) -> Option<EmailAddress> {
    let (_, rest) = uri
        .trim_ascii()
        .split_once(':')
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("mailto"))?;
    let address: Vec<u8> = percent_decode_str(rest.split(['!', '?']).next()?).collect();
    EmailAddress::parse(&address).ok()
}

/// The DMARC records of a domain and of its parent domains.
pub(crate) struct TreeWalk {
    /// The records, that of the longest name first. The list ends where a lookup has failed.
    pub(crate) records: Vec<PolicyRecord>,
    /// The organizational domain. RFC 9989 §4.10.2
    pub(crate) organization: Result<String, DnsFailure>,
}

impl TreeWalk {
    pub(crate) async fn up_from(dns: &impl Dns, domain: &str) -> Self {
        let (mut records, mut name) = (Vec::<PolicyRecord>::new(), domain);
        while !name.is_empty() && records.last().is_none_or(|last| last.is_public_suffix.is_none()) {
            match PolicyRecord::of(dns, name).await {
                Ok(record) => records.extend(record),
                Err(failure) => {
                    return Self {
                        records,
                        organization: Err(failure),
                    };
                }
            }
            name = last_labels(name.split_once('.').unwrap_or_default().1, MAX_PARENT_LABELS);
        }
        let organization = match records.last() {
            Some(top) if top.is_public_suffix == Some(true) => {
                last_labels(domain, top.domain.split('.').count() + 1)
            }
            Some(top) => &top.domain,
            None => domain,
        };
        Self {
            organization: Ok(organization.to_owned()),
            records,
        }
    }
}

/// At most `count` labels, which is not 0, from the end of a name.
pub(crate) fn last_labels(name: &str, count: usize) -> &str {
    let dot = name.rmatch_indices('.').nth(count - 1);
    dot.and_then(|(at, _)| name.get(at + 1..)).unwrap_or(name)
}
