//! What `today` says about a domain: the result of `domain check`, and what other servers report.

use std::collections::BTreeSet;

use message::{DomainName, TenantId, Timestamp};
use operation_schema::Problem;
use queue::reports::received_tls::TlsOverview;
use runtime::admin::AdminContext;
use store::record::directory::Domain;
use zones::{CheckResult, CheckedRecord, Readiness};

use super::{Attention, AttentionKind, Gap, counted};

/// For how many days before today a TLS report needs attention. A report arrives on the day after the one that it covers.
const REPORT_DAYS: u32 = 2;

#[derive(Clone, Default)]
pub(crate) struct DnsResult {
    pub(crate) at: Timestamp,
    pub(crate) problem: Option<Box<Attention>>,
    pub(crate) reported: Option<Box<Attention>>,
    /// The records whose effect could not be observed.
    pub(super) unchecked: Vec<Gap>,
    /// The names of the policies (MTA-STS, DMARC) that the domain is ready to enforce.
    pub(crate) enforceable: Vec<&'static str>,
    /// The rows about outgoing mail. They stay in force after a `domain check` that has not tested it.
    pub(crate) outgoing: Vec<CheckedRecord>,
}

impl DnsResult {
    /// Builds the result for a domain from the answer of a [`zones::Checker`].
    pub(crate) async fn from_check(
        context: &AdminContext,
        tenant: TenantId,
        domain: &Domain,
        checked: Result<Vec<CheckedRecord>, Problem>,
    ) -> Self {
        let mut result = Self {
            at: context.clock.timestamp(),
            ..Self::default()
        };
        if let Err(error) = result.fill(context, tenant, domain, checked).await {
            result.problem = Some(attention(
                &domain.name,
                format!("{} cannot be checked", domain.name),
                &error.message,
                "not checked",
            ));
        }
        result
    }

    async fn fill(
        &mut self,
        context: &AdminContext,
        tenant: TenantId,
        domain: &Domain,
        checked: Result<Vec<CheckedRecord>, Problem>,
    ) -> Result<(), Problem> {
        let reports = TlsOverview::read(context, tenant, domain.name.clone(), Some(REPORT_DAYS)).await?;
        self.reported = reported_problem(&domain.name, &reports);

        let mut rows = checked?;
        self.outgoing = Vec::from_iter(rows.iter().filter(|row| row.concerns_outgoing_mail()).cloned());
        rows.retain(CheckedRecord::concerns_mail);
        self.problem = dns_problem(&domain.name, &rows);
        self.unchecked = rows
            .iter()
            .filter(|row| row.result == CheckResult::NotChecked)
            .map(|row| Gap {
                what: row.check,
                how: format!("For {}: {}.", domain.name, row.reason),
            })
            .collect();
        self.enforceable = Readiness::suggestions(context, tenant, domain, &rows).await?;
        Ok(())
    }

    pub(crate) const fn has_problem(&self) -> bool {
        self.problem.is_some()
    }
}

fn dns_problem(domain: &DomainName, rows: &[CheckedRecord]) -> Option<Box<Attention>> {
    let failed = Vec::from_iter(rows.iter().filter(|row| row.result == CheckResult::Fails));
    let critical = failed.iter().find(|row| row.loses_incoming_mail());
    let Some(first) = critical.or(failed.first()) else {
        let unanswered = rows.iter().find(|row| row.is_problem())?;
        return Some(attention(
            domain,
            format!("The DNS records of {domain} cannot be looked up"),
            &unanswered.reason,
            "no answer",
        ));
    };

    let what = format!("{domain} fails {}", counted(failed.len(), "check", "checks"));
    let why = format!(
        "For {} ({} of {}), {}.",
        first.check,
        first.record.kind,
        first.record.name,
        first.reason.trim_end_matches('.')
    );
    let checks = BTreeSet::from_iter(failed.iter().map(|row| row.check));
    let cause = Vec::from_iter(checks).join(", ");
    Some(Box::new(
        attention(domain, what, &why, &cause).error_if(critical.is_some()),
    ))
}

fn attention(domain: &DomainName, what: String, why: &str, cause: &str) -> Box<Attention> {
    Box::new(
        AttentionKind::Dns
            .problem(what, why, &format!("domain check {domain}"))
            .caused_by(cause)
            .about(domain.as_str()),
    )
}

fn reported_problem(domain: &DomainName, reports: &TlsOverview) -> Option<Box<Attention>> {
    if reports.failed == 0 {
        return None;
    }

    let what = format!(
        "TLS to {domain} has failed in {} of {} reported sessions",
        reports.failed,
        reports.failed + reports.passed
    );
    let why = match reports.failures.first() {
        Some(cause) => format!("{} reports {}.", cause.reporter, cause.result),
        None => "The reports name no cause.".to_owned(),
    };
    Some(Box::new(
        AttentionKind::TlsReport
            .problem(what, &why, &format!("tls reports {domain}"))
            .about(domain.as_str()),
    ))
}
