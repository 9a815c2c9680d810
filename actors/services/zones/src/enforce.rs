//! `domain enforce`, and whether the DMARC and TLS reports about a domain show that enforcing is safe.

use config::MtaStsMode;
use directory::{discovery, find_domain};
use message::{DomainName, TenantId};
use operation_schema::{Problem, Spec};
use queue::reports::{received::DmarcOverview, received_tls::TlsOverview};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    key::zone::ENFORCEMENTS,
    record::{directory::Domain, zone::Enforcement},
};

use crate::{CheckResult, CheckedRecord, Checker, check::Purpose};

/// For how many days no failure may have been reported before a policy can be enforced.
const CLEAN_DAYS: u32 = 14;
/// For how many of the [`CLEAN_DAYS`] there must be a report. Receivers send one only for a day with mail.
const REPORTED_DAYS: usize = 7;

/// For each policy, what speaks against enforcing it.
#[non_exhaustive]
pub struct Readiness {
    /// `Ok` if the MTA-STS mode can be set to `enforce`, or else the reason against it.
    pub mta_sts: Result<(), String>,
    /// `Ok` if the DMARC policy can be set to `reject`, or else the reason against it.
    pub dmarc: Result<(), String>,
}

impl Readiness {
    /// Decides whether a domain is ready to enforce MTA-STS and DMARC, from its TLS and DMARC reports and the result of [`Checker::check`].
    pub async fn of(
        context: &AdminContext,
        tenant: TenantId,
        name: &DomainName,
        rows: &[CheckedRecord],
    ) -> Result<Self, Problem> {
        let tls = TlsOverview::read(context, tenant, name.clone(), Some(CLEAN_DAYS)).await?;
        let dmarc = DmarcOverview::read(context, tenant, name.clone(), Some(CLEAN_DAYS)).await?;
        Ok(Self {
            mta_sts: none_fails(rows, &[Purpose::Incoming, Purpose::MtaSts, Purpose::Caa]).and(are_clean(
                "tls reports",
                tls.failed,
                tls.mta_sts_days,
                tls.is_incomplete,
            )),
            dmarc: none_fails(rows, &[Purpose::Spf, Purpose::Dmarc]).and(are_clean(
                "dmarc reports",
                dmarc.failed,
                dmarc.days,
                dmarc.is_incomplete,
            )),
        })
    }

    /// The names of the policies that can be enforced, and are not yet.
    pub async fn suggestions(
        context: &AdminContext,
        tenant: TenantId,
        domain: &Domain,
        rows: &[CheckedRecord],
    ) -> Result<Vec<&'static str>, Problem> {
        let readiness = Self::of(context, tenant, &domain.name, rows).await?;
        let enforcement = discovery::enforcement(context, tenant, domain).await?;

        let mut policies = Vec::new();
        if readiness.mta_sts.is_ok()
            && discovery::mta_sts_mode(&context.config(), enforcement) == MtaStsMode::Testing
        {
            policies.push("MTA-STS");
        }
        let is_lenient = rows.iter().any(|row| {
            row.purpose == Purpose::Dmarc && row.record.value.split(';').any(|tag| tag.trim() == "p=none")
        });
        if readiness.dmarc.is_ok() && is_lenient {
            policies.push("DMARC");
        }
        Ok(policies)
    }
}

fn none_fails(rows: &[CheckedRecord], purposes: &[Purpose]) -> Result<(), String> {
    match rows
        .iter()
        .find(|row| purposes.contains(&row.purpose) && row.is_problem())
    {
        Some(row) if row.result == CheckResult::Fails => Err(format!("{} fails: {}", row.check, row.reason)),
        Some(row) => Err(format!("{} was not checked: {}", row.check, row.reason)),
        None => Ok(()),
    }
}

fn are_clean(command: &str, failed: u64, days: usize, is_incomplete: bool) -> Result<(), String> {
    if is_incomplete {
        return Err(format!(
            "{command} may lack failures, because too many reports have come"
        ));
    }
    if failed > 0 {
        return Err(format!("{command} shows failures in the last {CLEAN_DAYS} days"));
    }
    if days < REPORTED_DAYS {
        return Err(format!(
            "senders have found the policy, by their reports, on {days} of the last {CLEAN_DAYS} days, and {REPORTED_DAYS} are needed"
        ));
    }
    Ok(())
}

/// Enforce MTA-STS and DMARC for a domain, if its checks and reports are clean
#[derive(Deserialize, JsonSchema)]
pub struct DomainEnforce {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// Only this policy
    only: Option<EnforcedPolicy>,
    /// Also without clean checks and reports
    #[serde(default)]
    force: bool,
    /// Go back to testing
    #[serde(default)]
    off: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum EnforcedPolicy {
    MtaSts,
    Dmarc,
}

impl Operation for DomainEnforce {
    const SPEC: Spec = Spec::change("domain enforce", "domain enforce");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (tenant, domain) = find_domain(context, &self.domain).await?;
        self.check_settings(context)?;
        if !self.off && !self.force {
            self.require_readiness(context, tenant, &domain).await?;
        }

        let mut enforcement = Enforcement {
            domain_created: domain.created,
            ..discovery::enforcement(context, tenant, &domain).await?
        };
        let name = domain.name;
        let mut notes = Vec::new();
        if self.concerns(EnforcedPolicy::MtaSts) {
            enforcement.mta_sts = !self.off;
            notes.push(format!(
                "publish the new record of _mta-sts.{name} (`domain dns {name}`)"
            ));
        }
        if self.concerns(EnforcedPolicy::Dmarc) {
            enforcement.dmarc = !self.off;
            let policy = if self.off { "none" } else { "reject" };
            notes.push(format!(
                "DMARC changes when you publish p={policy} in the record of _dmarc.{name}"
            ));
        }

        if crate::publish::read(&context.of_tenant(None), name.as_str())
            .await?
            .is_some()
        {
            notes = vec![format!(
                "the server now changes the records; check them in a moment (`domain check {name}`)"
            )];
        }

        let (policies, option) = match self.only {
            None => ("MTA-STS and DMARC", ""),
            Some(EnforcedPolicy::MtaSts) => ("MTA-STS", " --only mta-sts"),
            Some(EnforcedPolicy::Dmarc) => ("DMARC", " --only dmarc"),
        };
        let (verb, undo) = if self.off {
            ("stop enforcing", "--force")
        } else {
            ("enforce", "--off")
        };
        let change = call
            .change(format!("{verb} {policies} for {name}"))
            .undone_by(format!("domain enforce {name}{option} {undo}"));

        let at = context.clone();
        let work = async move {
            at.save(ENFORCEMENTS, tenant, name.as_str(), Some(&enforcement))
                .await?;
            Ok(Notes::from(notes))
        };
        change.make(context, work).await
    }
}

impl DomainEnforce {
    fn concerns(&self, policy: EnforcedPolicy) -> bool {
        self.only.is_none_or(|only| only == policy)
    }

    /// Refuses a change that would have no effect.
    fn check_settings(&self, context: &AdminContext) -> Result<(), Problem> {
        let config = context.config();
        let overriding = if self.off {
            MtaStsMode::Enforce
        } else {
            MtaStsMode::None
        };
        if !self.concerns(EnforcedPolicy::MtaSts) {
            return Ok(());
        }
        if config.web.mta_sts == overriding {
            return Err(Problem::failed(format!(
                "web.mta_sts is {overriding} for all domains: change it, or choose only DMARC (`--only dmarc`)"
            )));
        }
        if !self.off && discovery::web_host(&config).is_none() {
            return Err(Problem::failed(
                "MTA-STS needs a public web listener or web.url: set that up, or choose only DMARC (`--only dmarc`)",
            ));
        }
        Ok(())
    }

    async fn require_readiness(
        &self,
        context: &AdminContext,
        tenant: TenantId,
        domain: &Domain,
    ) -> Result<(), Problem> {
        let config = context.config();
        let server = context.of_tenant(None);
        let mut checker = Checker::new(&server, &config);
        checker.tries_routes = false;
        let rows = checker.check(tenant, domain).await?;
        let readiness = Readiness::of(context, tenant, &domain.name, &rows).await?;

        for (policy, name, ready) in [
            (EnforcedPolicy::MtaSts, "MTA-STS", readiness.mta_sts),
            (EnforcedPolicy::Dmarc, "DMARC", readiness.dmarc),
        ] {
            if self.concerns(policy)
                && let Err(reason) = ready
            {
                return Err(Problem::failed(format!(
                    "enforcing {name} could cost mail: {reason}; choose one policy (`--only`), or enforce anyway (`--force`)"
                )));
            }
        }
        Ok(())
    }
}
