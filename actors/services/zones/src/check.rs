//! Tests the effect of each record of a domain.
//!
//! A check connects to name servers, to this server's own names, and to the hosts and the authority in the configuration.
//! A check sends no mail.

mod addresses;
mod caa;
mod earlier_names;
mod edges;
mod incoming;
pub(crate) mod inherited;
pub(crate) mod outgoing;
mod senders;
pub(crate) mod syntax;
mod web;

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
};

use config::Config;
use directory::{
    discovery,
    dns::{self, DnsRow, DnsState, Lookups},
    host_names::HostNames,
};
use futures_util::future::{BoxFuture, join, join_all};
use message::{DomainName, TenantId};
use net::Resolver;
use operation_schema::Problem;
use queue::remote::probe::Prober;
use runtime::admin::AdminContext;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    read::directory as records,
    record::{directory::Domain, zone::Enforcement},
};
use tokio::sync::{Mutex, OnceCell};

use self::inherited::InheritedPolicy;

/// What was observed, from the best to the worst.
// The serialized names are codes for programs, and must not be reworded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum CheckResult {
    /// The record has its effect.
    #[serde(rename = "works")]
    Works,
    /// The record's effect cannot be observed from this server.
    #[serde(rename = "not checked")]
    NotChecked,
    /// The record does not have its effect.
    #[serde(rename = "fails")]
    Fails,
}

/// A DNS record that a domain needs, and whether it has its effect.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct CheckedRecord {
    /// The record.
    #[serde(flatten)]
    pub record: DnsRow,
    /// What it is for: incoming mail, outgoing mail, SPF, DKIM, DMARC, MTA-STS, DANE, TLS reports, reverse name or mail programs.
    /// Records of the type CAA have the check CAA.
    pub check: &'static str,
    /// Whether that works.
    pub result: CheckResult,
    /// What was observed, and the remedy.
    pub reason: String,
    /// What the record is for, as a code for programs.
    #[serde(rename = "check_code")]
    #[schemars(extend("x-code" = true))]
    pub(crate) purpose: Purpose,
    /// Whether the name servers of the domain could not be asked. The resolver has answered instead, perhaps with an old record.
    #[schemars(extend("x-code" = true))]
    pub(crate) only_resolver: bool,
}

impl CheckedRecord {
    fn new(record: DnsRow, purpose: Purpose, verdict: Verdict) -> Self {
        Self {
            record,
            check: purpose.name(),
            result: verdict.result,
            reason: verdict.reason,
            purpose,
            only_resolver: false,
        }
    }

    /// Whether this row shows that mail of other servers does not arrive, or goes elsewhere.
    #[must_use]
    pub fn loses_incoming_mail(&self) -> bool {
        self.result == CheckResult::Fails && matches!(self.purpose, Purpose::Incoming | Purpose::Dane)
    }

    /// Whether the record fails its check, or DNS has not even answered.
    #[must_use]
    pub fn is_problem(&self) -> bool {
        self.result == CheckResult::Fails || self.record.state_code == DnsState::NotChecked
    }

    /// Whether this row reports the test of outgoing connections, to port 25 or to the smart host.
    #[doc(hidden)]
    #[must_use]
    pub fn concerns_outgoing_mail(&self) -> bool {
        self.purpose == Purpose::Outgoing
    }

    /// Whether the record matters for the flow of mail. Mail works without the records that help to set up mail programs.
    #[must_use]
    pub fn concerns_mail(&self) -> bool {
        self.purpose != Purpose::MailPrograms
    }
}

/// What a record is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Purpose {
    /// The MX records.
    Incoming,
    /// The address of the host name, and whether mail can leave.
    Outgoing,
    /// The servers that may send for the domain.
    Spf,
    /// A key that signs mail.
    Dkim,
    /// The policy for mail that fails SPF and DKIM.
    Dmarc,
    /// The policy that demands TLS of senders.
    MtaSts,
    /// The TLSA records.
    Dane,
    /// The address for reports about TLS.
    TlsReports,
    /// The PTR record of an address from which mail leaves.
    ReverseName,
    /// The records that help to set up mail clients.
    MailPrograms,
    /// The records that say which authorities may issue certificates.
    Caa,
}

impl Purpose {
    pub(crate) fn of(record: &DnsRow) -> Self {
        let label = record.name.split('.').next().unwrap_or_default();
        match (record.kind, label) {
            ("MX", _) => Self::Incoming,
            ("A" | "AAAA", _) => Self::Outgoing,
            ("PTR", _) => Self::ReverseName,
            ("TLSA", _) => Self::Dane,
            ("TXT", _) if record.name.contains("._domainkey.") => Self::Dkim,
            ("TXT", "_dmarc") => Self::Dmarc,
            ("TXT", "_smtp") => Self::TlsReports,
            ("TXT", "_mta-sts") | ("CNAME", "mta-sts") => Self::MtaSts,
            ("TXT", _) if !label.starts_with('_') => Self::Spf,
            _ => Self::MailPrograms,
        }
    }

    /// Reads the field `check` as versions up to 1.1.0 wrote it, which had no codes. These texts are frozen: they do not follow the
    /// names that are shown today.
    #[must_use]
    pub fn from_released_text(text: &str) -> Option<Self> {
        Some(match text {
            "incoming mail" => Self::Incoming,
            "outgoing mail" => Self::Outgoing,
            "SPF" => Self::Spf,
            "DKIM" => Self::Dkim,
            "DMARC" => Self::Dmarc,
            "MTA-STS" => Self::MtaSts,
            "DANE" => Self::Dane,
            "TLS reports" => Self::TlsReports,
            "reverse name" => Self::ReverseName,
            "mail programs" => Self::MailPrograms,
            _ => return None,
        })
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Incoming => "incoming mail",
            Self::Outgoing => "outgoing mail",
            Self::Spf => "SPF",
            Self::Dkim => "DKIM",
            Self::Dmarc => "DMARC",
            Self::MtaSts => "MTA-STS",
            Self::Dane => "DANE",
            Self::TlsReports => "TLS reports",
            Self::ReverseName => "reverse name",
            Self::MailPrograms => "mail programs",
            Self::Caa => "CAA",
        }
    }
}

/// A result with its reason.
#[derive(Clone, Debug)]
struct Verdict {
    result: CheckResult,
    reason: String,
}

impl Verdict {
    fn works(reason: impl ToString) -> Self {
        Self {
            result: CheckResult::Works,
            reason: reason.to_string(),
        }
    }

    fn fails(reason: impl ToString) -> Self {
        Self {
            result: CheckResult::Fails,
            reason: reason.to_string(),
        }
    }

    fn not_checked(reason: impl ToString) -> Self {
        Self {
            result: CheckResult::NotChecked,
            reason: reason.to_string(),
        }
    }

    /// The first of the verdicts that have the worst result.
    fn worst(verdicts: impl IntoIterator<Item = Self>) -> Self {
        let worst = verdicts
            .into_iter()
            .reduce(|worst, next| if next.result > worst.result { next } else { worst });
        worst.unwrap_or_else(|| Self::not_checked("there is nothing to try"))
    }

    /// The worst result, with the reasons of all verdicts that have that result. So each address that does not work is named.
    fn combined(verdicts: Vec<Self>) -> Self {
        let mut combined = Self::worst(verdicts.iter().cloned());
        for verdict in verdicts {
            if verdict.result == combined.result && !combined.reason.contains(&verdict.reason) {
                combined.reason += &format!("; {}", verdict.reason);
            }
        }
        combined
    }

    /// The verdict that follows from comparing the record with DNS alone, without testing its effect.
    fn of_state(record: &DnsRow) -> Self {
        let state = record.state;
        match (record.state_code, &record.detail) {
            (DnsState::Published, _) => Self::works("the record is published"),
            (DnsState::NotChecked, detail) => Self::not_checked(detail.as_deref().unwrap_or_default()),
            (_, Some(detail)) => Self::fails(format!("the record is {state}: {detail}")),
            (_, None) => Self::fails(format!("the record is {state}: publish it")),
        }
    }
}

/// Checks the DNS records of domains. Tests that do not depend on the domain run only once, and their results are cached.
pub struct Checker<'c> {
    context: &'c AdminContext,
    config: &'c Config,
    prober: Result<Prober<'c>, String>,
    /// Whether the checker may connect to smart hosts and to `outbound.probe`.
    pub(crate) tries_routes: bool,
    servers: OnceCell<Vec<incoming::MailServer>>,
    /// The cached verdict on each outbound route, by the route's name.
    routes: Mutex<HashMap<String, Verdict>>,
    /// The names that get certificates by ACME; `None` on a stopped server.
    ordered_names: OnceCell<Option<BTreeSet<String>>>,
    applicant: OnceCell<caa::KnownApplicant>,
}

/// The check of one domain.
struct DomainTest<'t> {
    checker: &'t Checker<'t>,
    /// The configuration, with the addresses of the edges as the source addresses of outgoing mail.
    config: &'t Config,
    /// The public addresses of the edges, if there are any.
    edges: &'t [IpAddr],
    prober: &'t Prober<'t>,
    dns: &'t Resolver,
    /// The resolver `dns`, followed by a resolver for each name server of the domain.
    resolvers: Vec<&'t Resolver>,
    /// Whether `dns` asks the name servers of the domain.
    is_authoritative: bool,
    domain: &'t Domain,
    tenant_name: String,
    enforcement: Enforcement,
}

impl<'c> Checker<'c> {
    /// Creates a checker. `context` must be that of the whole server, not limited to a tenant.
    #[must_use]
    pub fn new(context: &'c AdminContext, config: &'c Config) -> Self {
        Self {
            context,
            config,
            prober: Prober::new(context, config).map_err(|error| error.message),
            tries_routes: true,
            servers: OnceCell::new(),
            routes: Mutex::default(),
            ordered_names: OnceCell::new(),
            applicant: OnceCell::new(),
        }
    }

    /// The records of a domain, compared with DNS.
    pub(crate) fn records<'a>(
        &'a self,
        tenant: TenantId,
        domain: &'a Domain,
    ) -> BoxFuture<'a, Result<Vec<DnsRow>, Problem>> {
        Box::pin(async move {
            let lookups = Lookups::new(&domain.name, self.config).await;
            let enforcement = discovery::enforcement(self.context, tenant, domain).await?;
            let edges = edge::public_addresses(self.context).await?;
            let names = HostNames::read(self.context, self.config).await?;
            let config = names.allowing_earlier(&edges::seen_from_outside(self.config, &edges));

            // The records are listed as lines of the domain's zone, so include the host name's addresses only if the host name is in that
            // zone.
            let mut records = Vec::new();
            let host = &config.server.hostname;
            if is_in_zone(host, &domain.name) {
                let dns = lookups.as_ref().ok().map(|lookups| &lookups.any);
                records = edges::address_records(dns, host.as_str(), &edges).await;
            }
            records.extend(dns::compare(domain, &config, enforcement, &lookups).await?);

            if let Ok(lookups) = &lookups {
                // A lenient record would weaken the policy that a subdomain has from its parent.
                let is_missing_dmarc = |record: &DnsRow| {
                    Purpose::of(record) == Purpose::Dmarc && record.state_code == DnsState::Missing
                };
                if !enforcement.dmarc
                    && records.iter().any(is_missing_dmarc)
                    && matches!(
                        InheritedPolicy::find(&lookups.any, &domain.name).await,
                        Ok(Some(_))
                    )
                {
                    records.retain(|record| !is_missing_dmarc(record));
                }

                let tlsa = self.tlsa_records(&lookups.any).await.into_iter();
                records.extend(tlsa.filter(|record| {
                    !record.value.is_empty() && record.name.ends_with(&format!(".{}", domain.name))
                }));
            }
            Ok(records)
        })
    }

    /// The records of a domain with their effects.
    pub fn check<'a>(
        &'a self,
        tenant: TenantId,
        domain: &'a Domain,
    ) -> BoxFuture<'a, Result<Vec<CheckedRecord>, Problem>> {
        Box::pin(async move {
            let prober = self.prober.as_ref().map_err(Problem::failed)?;
            let lookups = Lookups::new(&domain.name, self.config).await?;
            let owner = self
                .context
                .read(move |store| records::tenant(&store.snapshot(), tenant))
                .await?;
            let edges = edge::public_addresses(self.context).await?;
            let names = HostNames::read(self.context, self.config).await?;
            let config = names.allowing_earlier(&edges::seen_from_outside(self.config, &edges));
            let test = DomainTest {
                checker: self,
                config: &config,
                edges: &edges,
                prober,
                dns: &lookups.any,
                resolvers: lookups.resolvers(),
                is_authoritative: !lookups.each.is_empty(),
                domain,
                tenant_name: owner.map(|owner| owner.name).unwrap_or_default(),
                enforcement: discovery::enforcement(self.context, tenant, domain).await?,
            };

            let mut records = dns::compare(domain, &config, test.enforcement, &Ok(lookups.clone())).await?;
            records.extend(self.tlsa_records(test.dns).await);
            records.push(test.address_record().await);

            let checks = join_all(records.into_iter().map(|record| test.checked(record)));
            let (mut rows, caa_rows) = join(checks, Box::pin(test.caa_rows())).await;
            for row in &mut rows {
                test.allow_for_earlier_names(row, &names).await;
            }
            rows.extend(caa_rows);
            for row in &mut rows {
                row.only_resolver = !test.is_authoritative;
            }
            Ok(rows)
        })
    }
}

impl DomainTest<'_> {
    const fn name(&self) -> &DomainName {
        &self.domain.name
    }

    async fn checked(&self, mut record: DnsRow) -> CheckedRecord {
        let purpose = Purpose::of(&record);
        if record.state_code != DnsState::NotChecked
            && let Some(verdict) = Box::pin(self.ignored_record(purpose, &record.name)).await
        {
            return CheckedRecord::new(record, purpose, verdict);
        }

        let Verdict { result, mut reason } = match purpose {
            Purpose::Outgoing => self.outgoing().await,
            _ if record.state_code == DnsState::NotChecked => Verdict::of_state(&record),
            Purpose::Spf => self.spf(&mut record).await,
            Purpose::Dane => self.dane(&record).await,
            Purpose::Dmarc if record.state_code == DnsState::Missing => {
                Box::pin(self.inherited_dmarc(&mut record)).await
            }
            _ if record.state_code != DnsState::Published => Verdict::of_state(&record),
            Purpose::Dmarc | Purpose::TlsReports if has_invalid_report_address(&record.value) => {
                Verdict::fails("no reports can come: begin each address in rua with mailto:")
            }
            Purpose::Incoming => self.incoming(&record).await,
            Purpose::Dkim => self.dkim(&record).await,
            Purpose::Dmarc => self.dmarc().await,
            _ if record.kind == "CNAME" => self.web_server(&record.name).await,
            Purpose::MtaSts => self.mta_sts().await,
            _ => Verdict::of_state(&record),
        };

        if !self.is_authoritative && record.state_code == DnsState::NotChecked {
            reason += "; check the NS and DS records at the registrar, and the resolver";
        }
        if !self.is_authoritative && result == CheckResult::Fails && record.state_code != DnsState::Published
        {
            reason += " (the name servers could not be asked, and the resolver may have an old answer)";
        }
        CheckedRecord::new(record, purpose, Verdict { result, reason })
    }
}

pub(crate) fn is_in_zone(name: &DomainName, zone: &DomainName) -> bool {
    name == zone || name.as_str().ends_with(&format!(".{zone}"))
}

/// Whether a DMARC or TLS-RPT record has a report address that is not valid. RFC 9989 §4.7, RFC 8460 §3
fn has_invalid_report_address(record: &str) -> bool {
    let record = record.replace(' ', "").to_ascii_lowercase();
    let mut addresses = record
        .split(';')
        .filter_map(|tag| tag.strip_prefix("rua="))
        .flat_map(|list| list.split(','));
    addresses.any(|address| !address.starts_with("mailto:") && !address.starts_with("https:"))
}

#[cfg(test)]
mod tests;
