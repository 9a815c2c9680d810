//! Handles incoming TLS reports (RFC 8460) about local domains: saves their summaries, and shows them with `tls reports`.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use message::{DomainName, TenantId, Timestamp};
use operation_schema::{Problem, Spec};
use runtime::{
    admin::{AdminContext, Arg, Call, Operation},
    node::Node,
};
use schemars::JsonSchema;
use sender_auth::report::{TlsReport, TlsSessions};
use serde::{Deserialize, Serialize};
use store::{
    command::Save,
    key::zone::TLS_REPORTS,
    read::{directory::tenant_of_domain, outbound::saved},
    record::zone::{TlsDay, TlsSummary},
    store::Store,
};

use super::{
    SECONDS_PER_DAY, daily_record_name,
    received::{
        KEPT_DAYS, MAX_REPORTS_PER_DOMAIN_AND_DAY, ReportError, add_report_to_daily_record,
        check_duplicate_and_limits, day_of, kept_days,
    },
};

/// How many causes of failed TLS sessions `tls reports` lists.
const MAX_LISTED_FAILURE_CAUSES: usize = 40;

pub(super) async fn save_summary(node: &Node, report: TlsReport) -> Result<(), ReportError> {
    let day = day_of(node, report.begin)?;
    let domains = node
        .read(move |store| group_sessions_by_local_domain(store, report.domains))
        .await??;

    let mut result = Err("it is not about a local domain".into());
    for ((tenant, domain), sessions) in domains {
        let summary = TlsSummary {
            reporter: report.reporter.clone(),
            id: report.id.clone(),
            passed: sessions.passed,
            passed_mta_sts: sessions.passed_mta_sts,
            failed: sessions.failed,
            failures: sessions.failures,
        };
        result = add_report_to_daily_record(node, move |store| {
            build_save_command(store, tenant, &domain, day, summary)
        })
        .await;
    }
    result
}

/// Groups a TLS report's sessions by local domain. A DANE policy may be reported under the mail server's host name, and then counts
/// for that name's parent domain.
fn group_sessions_by_local_domain(
    store: &Store,
    named: BTreeMap<String, TlsSessions>,
) -> Result<BTreeMap<(TenantId, DomainName), TlsSessions>, ReportError> {
    let view = store.snapshot();
    let mut local = BTreeMap::<_, TlsSessions>::new();
    for (name, sessions) in named {
        let parent = name.split_once('.').unwrap_or_default().1;
        for domain in [name.as_str(), parent]
            .into_iter()
            .flat_map(str::parse::<DomainName>)
        {
            if let Some(tenant) = tenant_of_domain(&view, &domain)? {
                local.entry((tenant, domain)).or_default().merge(sessions);
                break;
            }
        }
    }
    Ok(local)
}

fn build_save_command(
    store: &Store,
    tenant: TenantId,
    domain: &DomainName,
    day: u64,
    summary: TlsSummary,
) -> Result<Save, ReportError> {
    let name = daily_record_name(day, domain.as_str());
    let old = saved(&store.snapshot(), &TLS_REPORTS, tenant, &name)?;
    let mut reports = old.clone().map(|old| old.reports).unwrap_or_default();
    let known = Vec::from_iter(reports.iter().map(|report| (&*report.reporter, &*report.id)));
    check_duplicate_and_limits(&known, &summary.reporter, &summary.id)?;

    reports.push(summary);
    let expires = Timestamp::from_secs((day + KEPT_DAYS + 1) * SECONDS_PER_DAY);
    Ok(Save::new(&TLS_REPORTS, tenant, &name, &TlsDay { expires, reports })?.replacing(old.as_ref())?)
}

/// Summarise the TLS reports of other servers: whether they could deliver securely to a domain
#[derive(Deserialize, JsonSchema)]
pub struct TlsReports {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// Only this many days before today; reports are kept for 30 days
    days: Option<u32>,
}

/// The totals of the TLS reports about a domain.
#[derive(Default, Serialize, JsonSchema)]
pub struct TlsOverview {
    /// The number of reports.
    reports: usize,
    /// The domains that sent the reports.
    reporters: BTreeSet<String>,
    /// The number of TLS sessions that succeeded.
    pub passed: u64,
    /// The number of TLS sessions that failed.
    pub failed: u64,
    /// The most frequent causes of failed sessions.
    pub failures: Vec<TlsFailureRow>,
    /// The number of days on which a sender has successfully applied the domain's MTA-STS policy.
    pub mta_sts_days: usize,
    /// Whether some day has reached the limit of stored reports, so that further reports may be missing.
    #[serde(skip)]
    pub is_incomplete: bool,
}

/// One cause of failed TLS sessions, as one reporter has seen it.
#[derive(Serialize, JsonSchema)]
pub struct TlsFailureRow {
    /// The domain that reported the failures.
    pub reporter: String,
    /// A result type of RFC 8460, such as `certificate-expired`.
    pub result: String,
    /// The mail server at which TLS failed, if the report names that server.
    host: String,
    sessions: u64,
}

impl Operation for TlsReports {
    const SPEC: Spec = Spec::read("tls reports");
    type Answer = TlsOverview;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<TlsOverview, Problem> {
        let (tenant, domain) = directory::find_domain(context, &self.domain).await?;
        TlsOverview::read(context, tenant, domain.name, self.days).await
    }
}

impl TlsOverview {
    /// Adds up a domain's TLS reports for today and the `days` days before, or for all kept days.
    pub async fn read(
        context: &AdminContext,
        tenant: TenantId,
        domain: DomainName,
        days: Option<u32>,
    ) -> Result<Self, Problem> {
        let days = kept_days(context, days);
        let days = context
            .read(move |store| {
                let view = store.snapshot();
                days.map(|day| {
                    saved(
                        &view,
                        &TLS_REPORTS,
                        tenant,
                        &daily_record_name(day, domain.as_str()),
                    )
                })
                .collect::<Result<Vec<_>, _>>()
            })
            .await?;

        let mut overview = Self::default();
        let mut causes = BTreeMap::new();
        for day in days.into_iter().flatten() {
            overview.is_incomplete |= day.reports.len() >= MAX_REPORTS_PER_DOMAIN_AND_DAY;
            if day.reports.iter().any(|report| report.passed_mta_sts > 0) {
                overview.mta_sts_days += 1;
            }
            for report in day.reports {
                overview.reports += 1;
                overview.passed += report.passed;
                overview.failed += report.failed;
                for (cause, sessions) in report.failures {
                    *causes.entry((report.reporter.clone(), cause)).or_default() += sessions;
                }
                overview.reporters.insert(report.reporter);
            }
        }

        for ((reporter, (result, host)), sessions) in causes {
            overview.failures.push(TlsFailureRow {
                reporter,
                result,
                host,
                sessions,
            });
        }
        overview.failures.sort_by_key(|row| Reverse(row.sessions));
        overview.failures.truncate(MAX_LISTED_FAILURE_CAUSES);
        Ok(overview)
    }
}
