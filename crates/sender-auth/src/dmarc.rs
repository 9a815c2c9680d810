//! DMARC: whether the domain in From has authorised a message, and what it wants done otherwise. RFC 9989

pub(crate) mod record;

use message::{
    structure::{ImapAddress, RawText, address_list},
    submission::authors,
};

use crate::dns::{is_within, lookup, normal_name};
use crate::{AuthResult, Dkim, Dns, DnsFailure, RecordType, Spf};
use record::{PolicyRecord, TreeWalk, last_labels};

/// The most domains of an ambiguous From whose policies are looked up.
const MAX_NAMED_DOMAINS: usize = 4;

/// What a domain's DMARC policy asks to be done with a failing message, from the mildest to the strictest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Policy {
    /// Take no action.
    #[default]
    None,
    /// Treat the message as suspicious.
    Quarantine,
    /// Refuse the message.
    Reject,
}

impl Policy {
    /// The policy as it is written in a DMARC record.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Quarantine => "quarantine",
            Self::Reject => "reject",
        }
    }
}

/// The result of DMARC.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Dmarc {
    /// The result of the check. It is `PermError` if From is missing, or can be read as different domains.
    pub outcome: AuthResult,
    /// The domain in From; empty if there is none, and perhaps after `PermError`.
    pub domain: String,
    /// The policy that applies to this message: `None` except after `Fail` and `PermError`.
    pub policy: Policy,
    /// What is wrong with From.
    pub reason: Option<&'static str>,
    pub(crate) record: Option<Box<PolicyRecord>>,
    pub(crate) has_aligned_spf: bool,
    pub(crate) has_aligned_dkim: bool,
}

/// The domain of all addresses in the only From field.
pub(crate) fn author_domain(from: &[&[u8]]) -> Option<String> {
    let [value] = from else { return None };
    let addresses = authors::read(value)?;
    let domain = addresses.first()?.domain();
    let name = domain.name()?.as_str();
    addresses
        .iter()
        .all(|it| it.domain() == domain)
        .then(|| name.to_owned())
}

/// Whether the only From field has no domain that could be forged, as in `MAILER-DAEMON`, `root (Cron Daemon)` or
/// `ups@[192.0.2.1]`.
fn names_no_domain(from: &[&[u8]]) -> bool {
    let [value] = from else { return false };
    if let Some(addresses) = authors::read(value) {
        return addresses.iter().all(|it| it.domain().name().is_none());
    }

    // Check both the decoded and the raw value: decoding encoded words can reveal an address, and can hide one.
    !may_name_domain(&search::decode::header_value(value))
        && !may_name_domain(&String::from_utf8_lossy(value))
}

/// Whether a text could be read as naming a domain, also with characters that only look like an at sign or a dot.
fn may_name_domain(text: &str) -> bool {
    let behind_at = text
        .split_once(['@', '\u{fe6b}', '\u{ff20}'])
        .map_or("", |(_, rest)| rest);
    !behind_at.is_ascii() || behind_at.contains('.')
}

/// A domain in From to which a policy applies.
pub(crate) struct Author {
    domain: String,
    organization: Result<String, DnsFailure>,
    record: PolicyRecord,
}

impl Author {
    /// Finds the author's domain and its policy, from the values of all From fields. The error holds the final DMARC result if that
    /// depends on neither SPF nor DKIM.
    pub(crate) async fn find(dns: &impl Dns, from: &[&[u8]]) -> Result<Self, Dmarc> {
        let Some(domain) = author_domain(from) else {
            if names_no_domain(from) {
                return Err(Dmarc {
                    outcome: AuthResult::None,
                    ..Dmarc::default()
                });
            }
            return Err(ambiguous(dns, from).await);
        };
        Self::discover(dns, &domain).await.map_err(|outcome| Dmarc {
            outcome,
            domain,
            ..Dmarc::default()
        })
    }

    /// Finds the DMARC record of the domain, else of its organizational domain, else of its public suffix. RFC 9989 §4.10.1
    async fn discover(dns: &impl Dns, domain: &str) -> Result<Self, AuthResult> {
        let TreeWalk {
            records,
            organization,
        } = TreeWalk::up_from(dns, domain).await;
        let applies = |it: &PolicyRecord| {
            it.domain == domain
                || organization.as_ref() == Ok(&it.domain)
                || it.is_public_suffix == Some(true)
        };
        let Some(record) = records.into_iter().find(applies) else {
            return Err(organization.map_or(AuthResult::TempError, |_| AuthResult::None));
        };
        if !record.is_usable {
            return Err(AuthResult::None);
        }
        Ok(Self {
            domain: domain.to_owned(),
            organization,
            record,
        })
    }

    /// Whether `domain` could be aligned with the From domain for DMARC: it lies within the same organizational domain. Only then is a
    /// DNS lookup worthwhile.
    pub(crate) fn may_align(&self, domain: &str) -> bool {
        is_within(
            domain,
            self.organization
                .as_deref()
                .unwrap_or(last_labels(&self.domain, 2)),
        )
    }

    /// Computes the DMARC result from the results of SPF and DKIM. RFC 9989 §5.3
    pub(crate) async fn evaluate(self, dns: &impl Dns, spf: &Spf, dkim: &[Dkim]) -> Dmarc {
        let by_spf = self
            .aligns(dns, spf.outcome, &spf.domain, self.record.is_spf_strict)
            .await;
        let mut by_dkim = Vec::new();
        for it in dkim {
            by_dkim.push(
                self.aligns(dns, it.outcome, &it.domain, self.record.is_dkim_strict)
                    .await,
            );
        }
        let (has_aligned_spf, has_aligned_dkim) = (by_spf == Ok(true), by_dkim.contains(&Ok(true)));
        let (outcome, policy) = if has_aligned_spf || has_aligned_dkim {
            (AuthResult::Pass, Policy::None)
        } else if by_spf.is_ok()
            && !by_dkim.contains(&Err(DnsFailure))
            && let Ok(policy) = self.policy(dns).await
        {
            (AuthResult::Fail, policy)
        } else {
            (AuthResult::TempError, Policy::None)
        };
        Dmarc {
            outcome,
            domain: self.domain,
            policy,
            reason: None,
            record: Some(Box::new(self.record)),
            has_aligned_spf,
            has_aligned_dkim,
        }
    }

    /// Whether a check has passed for an aligned domain. Errors of other domains do not count. RFC 9989 §4.10.2
    async fn aligns(
        &self,
        dns: &impl Dns,
        outcome: AuthResult,
        domain: &str,
        is_strict: bool,
    ) -> Result<bool, DnsFailure> {
        if !matches!(outcome, AuthResult::Pass | AuthResult::TempError) || !self.may_align(domain) {
            return Ok(false);
        }
        let is_aligned = domain == self.domain
            || (!is_strict
                && self.organization.clone()? == TreeWalk::up_from(dns, domain).await.organization?);
        if is_aligned && outcome == AuthResult::TempError {
            Err(DnsFailure)
        } else {
            Ok(is_aligned)
        }
    }

    /// The policy for a message that fails. In test mode it is one level milder. RFC 9989 §4.7
    async fn policy(&self, dns: &impl Dns) -> Result<Policy, DnsFailure> {
        let record = &self.record;
        let policy = if record.domain == self.domain {
            record.policy
        } else if record.for_missing != record.for_subdomains
            && lookup(dns, &self.domain, RecordType::A).await?.is_none()
        {
            record.for_missing
        } else {
            record.for_subdomains
        };
        Ok(match (record.is_testing, policy) {
            (false, policy) => policy,
            (true, Policy::Reject) => Policy::Quarantine,
            (true, _) => Policy::None,
        })
    }
}

/// The DMARC result for a message with an ambiguous From. Mail clients disagree about its author, so it never passes and is always
/// suspicious. It is to be rejected if a domain that it names says so.
async fn ambiguous(dns: &impl Dns, from: &[&[u8]]) -> Dmarc {
    let mut dmarc = Dmarc {
        outcome: AuthResult::PermError,
        policy: Policy::Quarantine,
        reason: Some("From is missing, malformed or ambiguous"),
        ..Dmarc::default()
    };
    for domain in named_domains(from) {
        if let Ok(author) = Author::discover(dns, &domain).await
            && author.policy(dns).await == Ok(Policy::Reject)
        {
            (dmarc.domain, dmarc.policy) = (author.domain, Policy::Reject);
            break;
        }
    }
    dmarc
}

/// The first few domains that ambiguous From fields name. The domains that IMAP and JMAP show to users come first, so that a forger
/// cannot push them out of the list with extra addresses.
fn named_domains(from: &[&[u8]]) -> Vec<String> {
    let mut names = Vec::new();
    for value in from.first().into_iter().chain(from.last()) {
        let shown = address_list(RawText::new(value).as_bytes());
        names.extend(shown.iter().find_map(|address| match address {
            ImapAddress::Mailbox { host, .. } if *host != "" => Some(host.to_string()),
            _ => None,
        }));
    }

    let text = search::decode::header_value(&from.join(&b' '));
    for rest in text.split('@').skip(1).take(MAX_NAMED_DOMAINS) {
        let mut words = rest
            .trim_start()
            .split(|it: char| !it.is_alphanumeric() && !"-.".contains(it));
        names.extend(words.next().map(str::to_owned));
    }

    let mut domains = Vec::new();
    for domain in names.iter().map(|name| normal_name(name)) {
        if !domain.is_empty() && !domains.contains(&domain) && domains.len() < MAX_NAMED_DOMAINS {
            domains.push(domain);
        }
    }
    domains
}
