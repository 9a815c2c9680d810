//! Lists the remote domains for which mail is waiting, including domains whose queue actors are not running.

use std::collections::HashMap;

use config::Config;
use directory::tenants::listed;
use message::{DomainName, id::TenantId, time::Timestamp};
use operation_schema::{Page, Problem, Spec, Time};
use runtime::{
    admin::{AdminContext, Call, Operation},
    inspect::{ActorRow, phase},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    read::{directory as records, spool},
    record::{
        reason::Reason,
        spool::{Destination, Pause},
    },
    store::Store,
    view::View,
};
use supervision::{Actor as _, Row};

use crate::remote::RemoteQueue;

/// The default and the maximum number of domains in the answer of `queue domains`.
const DEFAULT_LISTED_DOMAINS: u64 = 100;
const MAX_LISTED_DOMAINS: u64 = 10_000;
/// Counting the waiting recipients of a domain stops at this number.
const MAX_COUNTED_RECIPIENTS: usize = 1000;

/// List the domains of other servers to which mail waits, and why
#[derive(Deserialize, JsonSchema)]
pub struct QueueDomains {
    /// Only of this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
    /// Only domains whose servers cannot be reached
    #[serde(default)]
    paused: bool,
    /// Number of domains (default: 100)
    limit: Option<u64>,
}

/// A remote domain for which mail is waiting.
#[derive(Serialize, JsonSchema)]
pub struct QueueDomain {
    domain: String,
    /// "paused", "waiting" for the next attempt, "due", or the phase of the domain's queue actor if that is running.
    state: &'static str,
    /// The number of waiting recipients, counted up to 1000.
    recipients: u64,
    next_attempt: Option<Time>,
    /// The category of the last error, as the filter `--why` takes it.
    why: Option<&'static str>,
    last_error: Option<String>,
    /// The number of consecutive failed attempts to connect.
    failures: u32,
    since: Option<Time>,
    /// The route by which the domain's mail is sent.
    route: String,
    tenant: Option<String>,
}

impl Operation for QueueDomains {
    const SPEC: Spec = Spec::read("queue domains");
    type Answer = Page<QueueDomain>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let limit = self
            .limit
            .unwrap_or(DEFAULT_LISTED_DOMAINS)
            .clamp(1, MAX_LISTED_DOMAINS) as usize;
        let domains = waiting_domains(context, self.tenant, self.paused, limit).await?;

        let mut running: HashMap<String, Row> = HashMap::new();
        if let Ok(tree) = context.running() {
            for path in domains.iter().map(|domain| domain.queue_actor_path()) {
                let row = tree.tree_to(&path, 0).pop();
                running.extend(row.filter(|row| row.phase.is_running()).map(|row| (path, row)));
            }
        }

        let config = context.config();
        let now = context.clock.timestamp();
        let row = |domain: WaitingDomain| {
            let row = running.get(&domain.queue_actor_path());
            let state = row.map_or_else(|| domain.state(now), phase);
            domain.into_listing_row(state, &config)
        };
        Ok(Page {
            items: domains.into_iter().map(row).collect(),
            next: None,
        })
    }
}

/// Builds rows for the administrator's listing of actors (the supervision tree): one row for each remote domain that has waiting
/// mail, with the reason why the domain's queue actor is not running.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn idle_queues(context: &AdminContext) -> Result<Vec<ActorRow>, Problem> {
    let domains = waiting_domains(context, None, false, MAX_LISTED_DOMAINS as usize).await?;
    let now = context.clock.timestamp();
    let row = |domain: &WaitingDomain| {
        let next = domain.next_attempt_time();
        let reason = match domain.wait_reason() {
            Some(why) => format!("{} until {next}: {why}", why.kind.name()),
            None => format!("until {next}"),
        };
        ActorRow::idle(
            domain.queue_actor_path(),
            RemoteQueue::CLASS,
            domain.state(now),
            reason,
        )
    };
    Ok(domains.iter().map(row).collect())
}

/// A remote domain that has waiting mail, according to the store's index of recipients by the time of their next attempt (the due
/// index).
struct WaitingDomain {
    /// The tenant's name as it appears in the paths of actors. The name for display is in the field `tenant`, which is set only if
    /// the server has several tenants.
    branch: String,
    tenant: Option<String>,
    domain: DomainName,
    recipients: usize,
    /// The earliest due time among the domain's recipients.
    due: Timestamp,
    /// The reason why the last attempt failed for the recipient that is due first.
    last: Option<Reason>,
    pause: Option<Pause>,
}

async fn waiting_domains(
    context: &AdminContext,
    only: Option<String>,
    is_paused: bool,
    limit: usize,
) -> Result<Vec<WaitingDomain>, Problem> {
    let read = move |store: &Store| {
        let view = store.snapshot();
        let mut found: Vec<WaitingDomain> = Vec::new();
        for (tenant, name) in listed(&view, only.as_deref())? {
            let record = records::tenant(&view, tenant)?;
            let branch = record.map_or_else(|| tenant.get().to_string(), |record| record.name);
            let first = found.len();
            let mut place = None;
            while found.len() < limit {
                place = spool::domain_after(&view, tenant, place.as_ref())?;
                let Some((_, domain)) = &place else {
                    break;
                };

                let pause = spool::pause(&view, tenant, domain)?;
                // A domain can appear in several partitions of the index of due recipients, but is listed only once.
                let is_listed = found.iter().skip(first).any(|known| known.domain == *domain);

                if !is_listed && (pause.is_some() || !is_paused) {
                    let mut waiting = WaitingDomain {
                        branch: branch.clone(),
                        tenant: name.clone(),
                        domain: domain.clone(),
                        recipients: 0,
                        due: Timestamp::EPOCH,
                        last: None,
                        pause,
                    };
                    waiting.count_recipients(&view, tenant)?;
                    found.push(waiting);
                }
            }
        }
        Ok::<_, Problem>(found)
    };
    context.read(read).await
}

impl WaitingDomain {
    fn count_recipients(&mut self, view: &View, tenant: TenantId) -> Result<(), Problem> {
        let queue = Destination::Remote(self.domain.clone());
        let rows = spool::due_from(view, tenant, &queue, Timestamp::EPOCH, MAX_COUNTED_RECIPIENTS)?;
        self.recipients = rows.len();
        if let Some(first) = rows.iter().min_by_key(|row| row.due) {
            self.due = first.due;
            let found = spool::recipient(view, tenant, first.message, first.recipient)?;
            self.last = found.and_then(|found| found.recipient.last).map(|last| last.why);
        }
        Ok(())
    }

    /// The supervision path that the domain's queue actor has while it runs.
    fn queue_actor_path(&self) -> String {
        format!("/tenants/{}/queues/remote/{}", self.branch, self.domain)
    }

    fn next_attempt_time(&self) -> Timestamp {
        self.pause
            .as_ref()
            .map_or(self.due, |pause| pause.until.max(self.due))
    }

    fn wait_reason(&self) -> Option<&Reason> {
        self.pause.as_ref().map(|pause| &pause.why).or(self.last.as_ref())
    }

    fn state(&self, now: Timestamp) -> &'static str {
        match &self.pause {
            Some(pause) if pause.holds(now) => "paused",
            _ if self.due > now => "waiting",
            _ => "due",
        }
    }

    fn into_listing_row(self, state: &'static str, config: &Config) -> QueueDomain {
        let route = config.route(&self.domain, None, &self.branch);
        let mut route = route.map_or_else(|| "mail servers of the domain".to_owned(), ToString::to_string);
        if config.routes_by_mx()
            && config
                .specific_route(&self.domain, &message::ReversePath::Null, &self.branch)
                .is_none()
        {
            route += ", unless a route by MX matches";
        }

        let why = self.wait_reason();
        QueueDomain {
            state,
            recipients: self.recipients as u64,
            next_attempt: Some(self.next_attempt_time().into()),
            why: why.map(|reason| reason.kind.name()),
            last_error: why.map(|reason| reason.text.clone()),
            failures: self.pause.as_ref().map_or(0, |pause| pause.failures),
            since: self.pause.as_ref().map(|pause| pause.since.into()),
            route,
            domain: self.domain.to_string(),
            tenant: self.tenant,
        }
    }
}
