//! The part of `today` that is about tenants: those that the store of the context shows. Blocks.

use std::collections::BTreeSet;

use ::directory::Directory;
use message::{TenantId, Timestamp};
use operation_schema::{Problem, Scope, Scopes, text::size, words::quoted};
use runtime::admin::AdminContext;
use store::{
    key::{SYSTEM_TENANT, tenant::PENDING_DOMAINS},
    read::{directory, outbound::all_saved, tenant, webhook},
    record::tenant::{Resource, Status},
    view::View,
};

use super::{
    AttentionKind, AttentionList, DailyReport, NOT_YET, counted, routine::RoutineChecks, surveys::Survey,
};

/// The most records that a scan of the queue or of the accounts reads while the caller waits.
pub(crate) const BUDGET: usize = 2000;
/// The share of a limit from which a tenant needs attention.
const NEAR_LIMIT_PERCENT: u64 = 80;
/// The most pending domains of a tenant that are counted.
const MAX_PENDING: usize = 100;

/// The kinds of problems that are found in the records of tenants. Their alerts do not end while a shard is down.
const KINDS_OF_TENANTS: [AttentionKind; 12] = [
    AttentionKind::RootMail,
    AttentionKind::Held,
    AttentionKind::Paused,
    AttentionKind::Waiting,
    AttentionKind::Tenant,
    AttentionKind::Mailbox,
    AttentionKind::Dns,
    AttentionKind::Webhook,
    AttentionKind::PendingDomain,
    AttentionKind::NewRecipients,
    AttentionKind::Password,
    AttentionKind::TlsReport,
];

/// A tenant in the report. Without a name, it stands for the server itself, which has webhooks too.
struct ShownTenant {
    id: TenantId,
    name: Option<String>,
    /// When the tenant was created. Results from before that time belong to an erased tenant with the same id.
    created: Timestamp,
}

/// Builds the tenants' part of the report. A problem is included only if the caller has the scope for the list command that would show
/// the same data.
pub(crate) fn report(context: &AdminContext, scopes: Scopes) -> Result<DailyReport, Problem> {
    let now = context.clock.timestamp();
    let mut view = context.store.snapshot();
    // Skip unavailable shards only for a caller who is also told that a shard is down. Other callers must not get a report that silently
    // lacks tenants.
    if view.tenant().is_none() && scopes.has(Scope::ServerRead) {
        view = view.skip_unavailable();
    }

    let (mut report, mut tenants) = (DailyReport::new(now), Vec::new());
    for (id, record) in directory::tenants(&view)? {
        add_hours(&mut report, &view, id)?;
        if tenant::plan(&view, id)?.status() != Status::Deleted {
            tenants.push(ShownTenant {
                id,
                name: Some(record.name),
                created: record.created,
            });
        }
    }
    if view.tenant().is_none() {
        tenants.push(ShownTenant {
            id: SYSTEM_TENANT,
            name: None,
            created: Timestamp::EPOCH,
        });
    }
    for tenant in &tenants {
        let mut found = AttentionList::default();
        if let Some(name) = tenant.name.as_ref().filter(|_| scopes.has(Scope::TenantsRead)) {
            add_limits(&mut found, &view, tenant.id, name, now)?;
        }
        if let Some(name) = tenant.name.as_ref().filter(|_| scopes.has(Scope::DomainsRead)) {
            add_pending_domains(&mut found, &view, tenant.id, name)?;
        }
        if scopes.has(Scope::WebhooksRead) {
            add_webhooks(&mut found, &view, tenant.id)?;
        }
        report.found.merge(found, tenant.name.as_deref());
    }
    for (survey, scope) in [
        (Survey::Queue, Scope::QueueRead),
        (Survey::Mailboxes, Scope::AccountsRead),
    ] {
        if scopes.has(scope) {
            add_survey(&mut report, context, &tenants, survey)?;
        }
    }
    if scopes.has(Scope::DomainsRead) {
        add_dns(&mut report, context, &view, &tenants)?;
    }
    if scopes.has(Scope::PasswordsWrite) {
        crate::placeholders::add_to(&mut report, context)?;
    }
    if view.is_partial() {
        report.unchecked.extend(KINDS_OF_TENANTS);
        let result = "tenants on an unavailable shard are not checked or counted".to_owned();
        report.check("Tenants", result, None, &[]);
        report.add_gap("Tenants", "A shard is unavailable: see `shard list`.");
    }
    Ok(report)
}

fn add_hours(report: &mut DailyReport, view: &View, tenant: TenantId) -> Result<(), Problem> {
    let day = tenant::day(view, tenant, report.at.0)?.unwrap_or_default();
    for ((hour, received), sent) in report
        .hours
        .iter_mut()
        .zip(day.received.map(u64::from))
        .zip(day.sent.map(u64::from))
    {
        hour.received += received;
        hour.sent += sent;
        report.received += received;
        report.sent += sent;
    }

    let day_before = Timestamp::from_secs(report.at.0.as_secs().saturating_sub(24 * 3600));
    let yesterday = tenant::day(view, tenant, day_before)?.unwrap_or_default();
    let hours_today = report.hours.len();
    for hour in &mut report.last_hours {
        let index = usize::try_from(hour.start.0.as_secs() / 3600 % 24).unwrap_or_default();
        let usage = if index < hours_today { &day } else { &yesterday };
        hour.received += usage.received.get(index).copied().map_or(0, u64::from);
        hour.sent += usage.sent.get(index).copied().map_or(0, u64::from);
    }
    Ok(())
}

fn add_limits(
    found: &mut AttentionList,
    view: &View,
    tenant: TenantId,
    name: &str,
    now: Timestamp,
) -> Result<(), Problem> {
    for meter in tenant::meters(view, tenant, now)? {
        let (resource, effect) = match meter.resource {
            Resource::Size => ("storage", "it gets no mail"),
            Resource::Messages => ("stored messages", "it gets no mail"),
            Resource::Sent => ("sent messages a day", "it cannot send until midnight UTC"),
            Resource::Accounts => ("accounts", "none can be added"),
            // These limits raise no warning: using the only domain that a tier allows is the normal state.
            Resource::Domains | Resource::Deliveries => continue,
        };
        let percent @ NEAR_LIMIT_PERCENT.. = meter.percent() else {
            continue;
        };
        let amount = |amount| {
            if meter.resource == Resource::Size {
                size(amount)
            } else {
                format!("{amount}")
            }
        };
        let what = format!("The tenant {name} has used {percent} % of its limit of {resource}");
        let why = format!(
            "{} of {}. At the limit {effect}; the operator can raise it.",
            amount(meter.used),
            amount(meter.limit)
        );
        let problem = AttentionKind::Tenant.problem(what, &why, &format!("tenant show {}", quoted(name)));
        found.add(
            problem
                .about(name)
                .error_if(percent >= 100 && meter.resource != Resource::Accounts),
        );
    }
    Ok(())
}

fn add_pending_domains(
    found: &mut AttentionList,
    view: &View,
    tenant: TenantId,
    name: &str,
) -> Result<(), Problem> {
    for (domain, _) in all_saved(view, &PENDING_DOMAINS, tenant, None, MAX_PENDING)?.rows {
        let why = "The domain gets no mail until its TXT record is published and verified.";
        let command = format!("domain verify {domain} --tenant {}", quoted(name));
        found.add(
            AttentionKind::PendingDomain
                .problem(format!("The domain {domain} is not verified yet"), why, &command)
                .about(&domain)
                .shown_by(&format!("domain pending --tenant {}", quoted(name))),
        );
    }
    Ok(())
}

/// Adds the disabled webhooks to the report, without their URLs, which can contain secrets.
fn add_webhooks(found: &mut AttentionList, view: &View, tenant: TenantId) -> Result<(), Problem> {
    for webhook in webhook::webhooks(view, tenant)? {
        if let (Some(why), id) = (&webhook.disabled, &webhook.id) {
            let problem = AttentionKind::Webhook.problem(
                format!("The webhook {id} is disabled"),
                &format!("Reason: {why}"),
                &format!("webhook show {id}"),
            );
            found.add(problem.about(id));
        }
    }
    Ok(())
}

fn add_survey(
    report: &mut DailyReport,
    context: &AdminContext,
    tenants: &[ShownTenant],
    survey: Survey,
) -> Result<(), Problem> {
    let checks = context.service::<RoutineChecks>()?;
    // A clock that is ahead would make all mail in the queue seem to have waited for long.
    let now = report.at.0.min(context.clock.earliest());
    let (mut budget, mut count, mut at) = (BUDGET, 0, Some(now));
    for tenant in tenants {
        let earlier = || {
            checks
                .results()
                .surveys
                .get(&(tenant.id, survey))
                .filter(|it| it.at >= tenant.created)
                .cloned()
        };
        let result = survey
            .run(&context.store, tenant.id, now, &mut budget)?
            .or_else(earlier);
        at = at.min(result.as_ref().map(|result| result.at));
        let Some(mut result) = result else {
            checks.wanted.notify_one();
            continue;
        };
        for problem in &mut result.found.problems {
            if problem.kind == AttentionKind::RootMail {
                problem.command = crate::root_mail::remedy(context)?;
            }
        }

        count += result.count;
        report.found.merge(result.found, tenant.name.as_deref());
        if context.store.tenant().is_none() {
            report.found.merge(result.of_server, None);
        }
    }
    let (name, result, kinds): (_, _, &[_]) = match survey {
        Survey::Queue => (
            "Queue",
            counted(count, "message", "messages"),
            &[
                AttentionKind::Held,
                AttentionKind::NewRecipients,
                AttentionKind::Paused,
                AttentionKind::RootMail,
                AttentionKind::Waiting,
            ],
        ),
        Survey::Mailboxes => (
            "Mailboxes",
            match count {
                0 => "none is nearly full".to_owned(),
                _ => counted(count, "account is nearly full", "accounts are nearly full"),
            },
            &[AttentionKind::Mailbox],
        ),
    };
    if at.is_some() {
        report.check(name, result, at, kinds);
    } else {
        report.pending_check(name, None, kinds);
    }
    Ok(())
}

fn add_dns(
    report: &mut DailyReport,
    context: &AdminContext,
    view: &View,
    tenants: &[ShownTenant],
) -> Result<(), Problem> {
    let checks = context.service::<RoutineChecks>()?;
    let (mut checked, mut wrong, mut at) = (0, 0, None);
    let mut unchecked = BTreeSet::new();
    let mut has_new_domain = false;
    let mut budget = BUDGET;
    let mut enforceable = Vec::new();
    for tenant in tenants {
        let mut found = AttentionList::default();
        let results = checks.results().dns.get(&tenant.id).cloned().unwrap_or_default();
        for domain in directory::domains_after(view, tenant.id, None).take(budget) {
            budget = budget.saturating_sub(1);
            has_new_domain |= !results.contains_key(&domain?.name);
        }

        for (domain, result) in results {
            // The domain may have been deleted since it was checked.
            if directory::tenant_of_domain(view, &domain)? == Some(tenant.id) {
                checked += 1;
                at = Some(result.at.min(at.unwrap_or(result.at)));
                wrong += usize::from(result.has_problem());
                for problem in result.problem.into_iter().chain(result.reported) {
                    found.add(*problem);
                }
                for gap in result.unchecked {
                    unchecked.insert(gap.what);
                    report.add_gap(gap.what, &gap.how);
                }
                if !result.enforceable.is_empty() && enforceable.len() < crate::MAX_SHOWN {
                    enforceable.push(format!("{} for {domain}", result.enforceable.join(" and ")));
                }
            }
        }

        report.found.merge(found, tenant.name.as_deref());
    }

    if checked > 0 && has_new_domain {
        unchecked.insert("new domains");
        report.add_gap("new domains", NOT_YET);
    }

    let domains = counted(checked, "domain", "domains");
    let result = match checked {
        0 if !::directory::dns::has_records(&context.config()) => {
            Some("not checked on a server for development or tests".to_owned())
        }
        // Give a result even without domains, so that the alert about the last domain ends when that domain is deleted.
        0 if context.service::<Directory>()?.snapshot().domains() == 0 => Some("no domains".to_owned()),
        0 => None,
        _ if wrong > 0 => Some(format!("problems with {wrong} of {domains}")),
        _ if unchecked.is_empty() => Some(format!("correct for {checked} of {domains}")),
        _ => Some(format!("no check fails for {domains}")),
    };
    let kinds = [AttentionKind::Dns, AttentionKind::TlsReport];
    if has_new_domain && !checks.results().has_dns_round {
        // After a restart, the check of one domain must not resolve the saved alerts of the others.
        report.unchecked.extend(kinds);
    }
    if let Some(mut result) = result {
        if !unchecked.is_empty() {
            result += &format!("; not checked: {}", Vec::from_iter(unchecked).join(", "));
        }
        report.check("DNS", result, at, &kinds);
    } else {
        report.pending_check("DNS", at, &kinds);
    }

    if !enforceable.is_empty() {
        report.check(
            "Reports",
            format!(
                "clean; you can enforce {} (`domain enforce`)",
                enforceable.join(", ")
            ),
            at,
            &[],
        );
    }
    Ok(())
}
