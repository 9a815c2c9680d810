//! Handles incoming DMARC aggregate reports about local domains. A report is summarised when it is delivered to a mailbox, and
//! `dmarc reports` shows the summaries.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    error::Error,
    net::IpAddr,
};

use message::{DomainName, TenantId, Timestamp};
use operation_schema::{Problem, Spec};
use runtime::{
    admin::{AdminContext, Arg, Call, Operation},
    node::Node,
};
use schemars::JsonSchema;
use sender_auth::report::{ReceivedReport, TlsReport};
use serde::{Deserialize, Serialize};
use store::{
    apply::Rejected,
    blob::BlobRef,
    command::{Command, Save},
    key::dmarc::DMARC_REPORTS,
    propose::ProposeError,
    read::{directory::find_domain, outbound::saved},
    record::dmarc::{DmarcDay, DmarcSummary},
    store::Store,
};

use super::{SECONDS_PER_DAY, daily_record_name, received_tls};

/// How many days before today the summaries of incoming reports are kept.
pub(super) const KEPT_DAYS: u64 = 30;
/// The size limit for a mail that is parsed as a DMARC or TLS report.
const MAX_MAIL_BYTES: u64 = 4 << 20;
/// How many incoming reports are kept about one domain and day. Their summaries must fit into one store record.
pub(super) const MAX_REPORTS_PER_DOMAIN_AND_DAY: usize = 100;
/// How many of the reports about one domain and day may come from one reporting organisation, including its subdomains.
const MAX_REPORTS_PER_REPORTER: usize = 20;
/// How many sending IP addresses are listed separately. The remaining addresses are summed up in one row.
const MAX_LISTED_SOURCE_IPS: usize = 40;

pub(crate) type ReportError = Box<dyn Error + Send + Sync>;

/// A parsed DMARC or TLS report that another server has sent to us.
pub(crate) enum Report {
    Dmarc(ReceivedReport),
    Tls(TlsReport),
}

impl Report {
    /// Parses the DMARC or TLS report in a stored message.
    pub(crate) async fn read(node: &Node, tenant: TenantId, blob: BlobRef) -> Result<Self, ReportError> {
        node.read(move |store| -> Result<Self, ReportError> {
            let message = store.blob_reader(tenant, &blob).whole(MAX_MAIL_BYTES)?;
            if !ReceivedReport::is_possible(&message) {
                return Err("it is no report".into());
            }

            match ReceivedReport::parse(&message) {
                Ok(report) => Ok(Self::Dmarc(report)),
                Err(_) => Ok(Self::Tls(TlsReport::parse(&message)?)),
            }
        })
        .await?
    }

    /// Saves the report's summary for the tenant that owns the reported domain. A report that arrives twice is counted once.
    pub(crate) async fn save_summary(self, node: &Node) -> Result<(), ReportError> {
        match self {
            Self::Dmarc(report) => save_summary(node, report).await,
            Self::Tls(report) => received_tls::save_summary(node, report).await,
        }
    }
}

/// The range of days (counted from the Unix epoch) whose incoming reports are kept. With `days`, the range covers only today and
/// that many days before.
pub(super) fn kept_days(node: &Node, days: Option<u32>) -> std::ops::RangeInclusive<u64> {
    let today = node.clock.steady().as_secs() / SECONDS_PER_DAY;
    today.saturating_sub(days.map_or(KEPT_DAYS, u64::from).min(KEPT_DAYS))..=today
}

/// The day number under which a report whose period starts at `begin` is saved. Fails if that day is not among the kept days.
pub(super) fn day_of(node: &Node, begin: Timestamp) -> Result<u64, ReportError> {
    let day = begin.as_secs() / SECONDS_PER_DAY;
    if !kept_days(node, None).contains(&day) {
        return Err("its period is too old or has not begun".into());
    }
    Ok(day)
}

/// Fails if a report is a duplicate, or exceeds the limits for its day. `known` has the reporter and the id of each report already
/// saved for that day.
pub(super) fn check_duplicate_and_limits(
    known: &[(&str, &str)],
    reporter: &str,
    id: &str,
) -> Result<(), ReportError> {
    if known.contains(&(reporter, id)) {
        return Err("it has arrived before".into());
    }

    let organisation = psl2::registrable_domain(reporter);
    let of_reporter = known
        .iter()
        .filter(|(other, _)| psl2::registrable_domain(other) == organisation)
        .count();
    if of_reporter >= MAX_REPORTS_PER_REPORTER || known.len() >= MAX_REPORTS_PER_DOMAIN_AND_DAY {
        return Err("there are too many reports about that day".into());
    }
    Ok(())
}

async fn save_summary(node: &Node, report: ReceivedReport) -> Result<(), ReportError> {
    let day = day_of(node, report.begin)?;
    let domain: DomainName = report.domain.parse()?;

    let sources = report
        .sources
        .into_iter()
        .map(|(address, (passed, failed))| (Some(address), passed, failed));
    let summary = DmarcSummary {
        reporter: report.reporter,
        id: report.id,
        sources: top_sources(sources),
    };
    add_report_to_daily_record(node, move |store| {
        build_save_command(store, &domain, day, summary)
    })
    .await
}

/// Builds and commits the command that adds a report to its day's record. Retries if another report has changed that record
/// meanwhile.
pub(super) async fn add_report_to_daily_record(
    node: &Node,
    addition: impl FnOnce(&Store) -> Result<Save, ReportError> + Clone + Send + 'static,
) -> Result<(), ReportError> {
    for _ in 0..=MAX_REPORTS_PER_DOMAIN_AND_DAY {
        let save = node.read(addition.clone()).await??;
        match node.propose(Command::Save(save)).await {
            Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
            answer => return Ok(answer.map(drop)?),
        }
    }
    Err("the record of that day cannot be changed".into())
}

/// Builds the command that adds a DMARC report's summary to the record of its domain and day.
fn build_save_command(
    store: &Store,
    domain: &DomainName,
    day: u64,
    summary: DmarcSummary,
) -> Result<Save, ReportError> {
    let view = store.snapshot();
    let name = daily_record_name(day, domain.as_str());
    let (tenant, _) = find_domain(&view, domain)?.ok_or("it is not about a local domain")?;

    let old = saved(&view, &DMARC_REPORTS, tenant, &name)?;
    let mut reports = old.clone().map(|old| old.reports).unwrap_or_default();
    let known = Vec::from_iter(reports.iter().map(|report| (&*report.reporter, &*report.id)));
    check_duplicate_and_limits(&known, &summary.reporter, &summary.id)?;

    reports.push(summary);
    let expires = Timestamp::from_secs((day + KEPT_DAYS + 1) * SECONDS_PER_DAY);
    Ok(Save::new(&DMARC_REPORTS, tenant, &name, &DmarcDay { expires, reports })?.replacing(old.as_ref())?)
}

/// A sending IP address (`None` for "all others"), with the numbers of messages that passed and failed DMARC, as in
/// [`DmarcSummary::sources`].
type SourceCounts = (Option<IpAddr>, u64, u64);

/// Sums the counts by IP address. Returns the addresses with the most messages, followed by one row for all other addresses.
fn top_sources(sources: impl Iterator<Item = SourceCounts>) -> Vec<SourceCounts> {
    let add = |a: SourceCounts, b: SourceCounts| (a.0, a.1 + b.1, a.2 + b.2);
    let mut sums = BTreeMap::new();
    for source in sources {
        sums.entry(source.0)
            .and_modify(|sum| *sum = add(*sum, source))
            .or_insert(source);
    }

    let mut sums: Vec<_> = sums.into_values().collect();
    sums.sort_by_key(|(address, passed, failed)| (address.is_none(), Reverse(passed + failed)));
    if sums.len() > MAX_LISTED_SOURCE_IPS {
        let others = sums.drain(MAX_LISTED_SOURCE_IPS..).fold((None, 0, 0), add);
        sums.push(others);
    }
    sums
}

/// Summarise the DMARC reports of other servers: who sends mail in the name of a domain, and whether it passes
#[derive(Deserialize, JsonSchema)]
pub struct DmarcReports {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// Only this many days before today; reports are kept for 30 days
    days: Option<u32>,
}

/// The totals of the DMARC reports about a domain.
#[derive(Serialize, JsonSchema)]
pub struct DmarcOverview {
    /// The number of reports.
    reports: usize,
    /// The domains that sent the reports.
    reporters: BTreeSet<String>,
    /// Messages that passed DMARC.
    pub passed: u64,
    /// Messages that failed DMARC.
    pub failed: u64,
    /// The number of days for which there is at least one report.
    #[serde(skip)]
    pub days: usize,
    /// Whether some day has reached the limit of stored reports, so that further reports may be missing.
    #[serde(skip)]
    pub is_incomplete: bool,
    /// The IP addresses that sent the most messages.
    sources: Vec<DmarcSource>,
}

/// An IP address that has sent mail in the name of the domain, with its DMARC results.
#[derive(Serialize, JsonSchema)]
struct DmarcSource {
    /// The sending IP address, or `others` for the sum of all unlisted addresses.
    source: String,
    /// Messages that passed DMARC.
    passed: u64,
    /// Messages that failed DMARC.
    failed: u64,
}

impl Operation for DmarcReports {
    const SPEC: Spec = Spec::read("dmarc reports");
    type Answer = DmarcOverview;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<DmarcOverview, Problem> {
        let (tenant, domain) = directory::find_domain(context, &self.domain).await?;
        DmarcOverview::read(context, tenant, domain.name, self.days).await
    }
}

impl DmarcOverview {
    /// Adds up a domain's DMARC reports for today and the `days` days before, or for all kept days.
    pub async fn read(
        context: &AdminContext,
        tenant: TenantId,
        domain: DomainName,
        days: Option<u32>,
    ) -> Result<Self, Problem> {
        let days = kept_days(context, days);
        let read = move |store: &Store| {
            let view = store.snapshot();
            let names = days.map(|day| daily_record_name(day, domain.as_str()));
            names
                .map(|name| saved(&view, &DMARC_REPORTS, tenant, &name))
                .collect::<Result<Vec<_>, _>>()
        };
        let days = Vec::from_iter(context.read(read).await?.into_iter().flatten());
        let reported_days = days.len();
        let is_incomplete = days
            .iter()
            .any(|day| day.reports.len() >= MAX_REPORTS_PER_DOMAIN_AND_DAY);
        let reports = Vec::from_iter(days.into_iter().flat_map(|day| day.reports));

        let sources = top_sources(reports.iter().flat_map(|report| &report.sources).copied());
        let sources = sources.into_iter().map(|(address, passed, failed)| DmarcSource {
            source: address.map_or_else(|| "others".to_owned(), |address| address.to_string()),
            passed,
            failed,
        });
        Ok(Self {
            days: reported_days,
            is_incomplete,
            reports: reports.len(),
            reporters: reports.into_iter().map(|report| report.reporter).collect(),
            passed: sources.clone().map(|source| source.passed).sum(),
            failed: sources.clone().map(|source| source.failed).sum(),
            sources: sources.collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use runtime::admin::DEFAULT_TENANT;

    use super::*;

    #[tokio::test]
    async fn reports_are_kept_once_and_within_limits() {
        let fixture = fixture::Fixture::new().await;
        let (node, begin) = (&fixture.node, fixture.clock.timestamp());
        let report = |id: usize| ReceivedReport {
            reporter: format!("host{id}.example.net"),
            id: id.to_string(),
            domain: "example.org".into(),
            begin,
            sources: (0..50)
                .map(|host| ([192, 0, 2, host].into(), (host.into(), 1)))
                .collect(),
        };
        tokio::try_join!(save_summary(node, report(0)), save_summary(node, report(1))).unwrap();
        let foreign = ReceivedReport {
            domain: "foreign.example".into(),
            ..report(2)
        };
        let old = ReceivedReport {
            begin: Timestamp::EPOCH,
            ..report(2)
        };
        for refused in [report(0), foreign, old] {
            save_summary(node, refused).await.unwrap_err();
        }
        for id in 2..=MAX_REPORTS_PER_REPORTER {
            assert_eq!(
                save_summary(node, report(id)).await.is_ok(),
                id < MAX_REPORTS_PER_REPORTER
            );
        }
        let name = daily_record_name(begin.as_secs() / SECONDS_PER_DAY, "example.org");
        let day = saved(&fixture.store.snapshot(), &DMARC_REPORTS, DEFAULT_TENANT, &name);
        assert_eq!(
            day.unwrap().unwrap().reports[0].sources[MAX_LISTED_SOURCE_IPS..],
            [(None, 45, 10)]
        );
    }
}
