//! Whether CAA records let the authority issue the certificates of a domain. A record that forbids issuing would otherwise show
//! only at the next renewal. RFC 8659, RFC 8657

mod rules;

use std::collections::{BTreeMap, BTreeSet};

use directory::{
    discovery,
    dns::{DnsRow, DnsState},
};
use futures_util::future::join_all;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use net::{DnsError, Resolver};

use self::rules::{Applicant, CaaRecord};
use super::{CheckedRecord, Checker, DomainTest, Purpose, Verdict, is_in_zone};

/// The names below a domain that need a certificate, whoever orders that certificate.
const WEB_LABELS: [&str; 3] = ["autoconfig", "autodiscover", "mta-sts"];
/// The most CAA records of one name that a row shows. Further records are still evaluated.
const MAX_SHOWN: usize = 8;

/// The CAA records that apply to some host names, with those names.
#[derive(Default)]
struct RelevantSet {
    records: Vec<CaaRecord>,
    /// The names for which this server orders certificates.
    ordered: Vec<String>,
    /// The names whose certificates come from a file or a proxy, and so from an unknown authority.
    others: Vec<String>,
}

impl DomainTest<'_> {
    /// A row for each name whose CAA records decide about a certificate. Without such records, every authority may issue.
    pub(super) async fn caa_rows(&self) -> Vec<CheckedRecord> {
        let names = self.certified_names().await;
        let searches = join_all(names.iter().map(|name| find_records(self.dns, name))).await;

        let mut rows = Vec::new();
        let mut sets: BTreeMap<String, RelevantSet> = BTreeMap::new();
        for (name, search) in names.into_iter().zip(searches) {
            let is_ordered = self.checker.orders_certificate(&name).await;
            match search {
                Ok(Some((owner, records))) => {
                    let set = sets.entry(owner).or_default();
                    set.records = records;
                    if is_ordered {
                        set.ordered.push(name);
                    } else {
                        set.others.push(name);
                    }
                }
                Err(error) if is_ordered => rows.push(unanswered(name, &error)),
                // A failed CAA lookup does not matter for a name for which this server orders no certificate.
                Ok(None) | Err(_) => {}
            }
        }

        for (owner, set) in sets {
            let shown = Vec::from_iter(set.records.iter().take(MAX_SHOWN).map(ToString::to_string));
            let record = DnsRow::with_state(owner, "CAA", shown.join(", "), DnsState::Published);
            let verdict = self.checker.judge_caa(&set).await;
            rows.push(CheckedRecord::new(record, Purpose::Caa, verdict));
        }
        rows
    }

    /// The names of this server, and the names in the domain that lead to this server.
    async fn certified_names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.config.hostnames().into_iter().map(ToString::to_string));
        let configured = self.config.acme.names.iter();
        let in_domain = configured.filter(|name| is_in_zone(name, self.name()));
        names.extend(in_domain.map(ToString::to_string));

        let web_host = discovery::web_host(self.config).map(|(host, _)| host);
        let host = web_host.unwrap_or(self.config.server.hostname.as_str());
        names.insert(host.to_ascii_lowercase());

        let subdomains = self.config.acme.subdomains.iter().map(|label| label.as_str());
        let labels = BTreeSet::from_iter(subdomains.chain(WEB_LABELS));
        let below = Vec::from_iter(labels.iter().map(|label| format!("{label}.{}", self.name())));
        let targets = join_all(below.iter().map(|name| discovery::targets(self.dns, name, host))).await;
        for (name, targets) in below.into_iter().zip(targets) {
            if targets.is_ok_and(|targets| targets == [host]) {
                names.insert(name);
            }
        }
        names
    }
}

impl Checker<'_> {
    async fn orders_certificate(&self, name: &str) -> bool {
        let ordered = self
            .ordered_names
            .get_or_init(|| async { acme::ordered_names(self.context).await.ok() })
            .await;
        match ordered {
            Some(names) => names.contains(name),
            // A stopped server has not read its certificate files, so the names that those files cover are unknown.
            None => self.config.acme.enabled && self.config.tls.certificate.is_none(),
        }
    }

    async fn judge_caa(&self, set: &RelevantSet) -> Verdict {
        let mut verdicts = Vec::new();
        if !set.ordered.is_empty() {
            verdicts.push(match self.applicant().await {
                Ok(applicant) => rules::judge(&set.records, applicant, &set.ordered.join(", ")),
                Err(error) => Verdict::not_checked(error),
            });
        }
        if !set.others.is_empty() {
            verdicts.push(Verdict::not_checked(format!(
                "this server does not order the certificate of {}: check by hand that the CAA records allow its certificate authority",
                set.others.join(", ")
            )));
        }
        Verdict::worst(verdicts)
    }

    async fn applicant(&self) -> &Result<Applicant, String> {
        let find = || async {
            let account = acme::account_url(self.context).await;
            let account = account.map_err(|error| format!("the ACME account cannot be read: {error}"))?;
            let identities = Box::pin(acme::caa_identities(self.config)).await;
            Ok(Applicant {
                identities: identities.map_err(|error| error.message),
                account,
                method: self.config.acme.challenge.word(),
            })
        };
        self.applicant.get_or_init(find).await
    }
}

/// How this server orders certificates, or why that is unknown.
pub(super) type KnownApplicant = Result<Applicant, String>;

/// The closest CAA records at or above a name, with the name that has those records. A lookup follows aliases, but the search goes on with
/// the parent of the alias, not with that of its target. RFC 8659 §3
async fn find_records(dns: &Resolver, name: &str) -> Result<Option<(String, Vec<CaaRecord>)>, DnsError> {
    let mut rest = Some(name);
    while let Some(current) = rest {
        let absolute = Name::from_ascii(format!("{current}.")).map_err(|error| DnsError::Unanswered {
            name: current.into(),
            why: error.to_string().into(),
        })?;
        let answer = dns.records(absolute, RecordType::CAA, false, read_record).await?;
        if !answer.records.is_empty() {
            let owner = answer.alias_of.as_deref().unwrap_or(current);
            return Ok(Some((owner.to_owned(), answer.records)));
        }
        rest = current.split_once('.').map(|(_, parent)| parent);
    }
    Ok(None)
}

fn read_record(data: &RData) -> Option<CaaRecord> {
    let RData::CAA(record) = data else {
        return None;
    };
    Some(CaaRecord {
        is_critical: record.issuer_critical,
        tag: record.tag.to_ascii_lowercase(),
        value: String::from_utf8_lossy(&record.value).into_owned(),
    })
}

fn unanswered(name: String, error: &DnsError) -> CheckedRecord {
    let mut record = DnsRow::with_state(name, "CAA", String::new(), DnsState::NotChecked);
    record.detail = Some(error.to_string());
    let reason = format!("{error}: try again; an authority that gets no answer for CAA issues nothing");
    CheckedRecord::new(record, Purpose::Caa, Verdict::not_checked(reason))
}
