//! Runs the slow checks of `today` in the background, and keeps their results in memory.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, OnceLock},
    time::Duration,
};

use directory::dns::has_records;
use futures_util::future::BoxFuture;
use message::{DomainName, TenantId, Timestamp};
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use runtime::{admin::AdminContext, blocking_pool::BlockingPool};
use sender_checks::{
    ListFault, faulty_lists,
    own_listings::{self, OwnListings},
};
use store::{key::SYSTEM_TENANT, read::directory as records, store::Store};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};
use zones::{CheckObserver, Checker, FinishedCheck};

use super::{
    domains::DnsResult,
    notify::ledger::AlertResults,
    placeholders::{self, Passwords},
    surveys::{LastBackup, Survey, SurveyResult},
};

/// The pause before each round.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10 * 60);
/// After the store was read, a further pause is this many times as long as the reading took.
const REST_FACTOR: u32 = 50;
/// How many domains are read from the store at once.
const DOMAINS_AT_ONCE: usize = 1024;
/// Correct DNS records are looked up again after this time, others in every round.
const DNS_LIFETIME: Duration = Duration::from_secs(60 * 60);

/// The results of the checks. Clones of this handle share the same results.
#[derive(Clone)]
pub struct RoutineChecks {
    results: Arc<Mutex<CheckResults>>,
    /// The results of the check for placeholder passwords, which are read from their file at the first use.
    pub(crate) passwords: Arc<OnceLock<Arc<Passwords>>>,
    /// Begins the next round early, because a result is missing.
    pub(crate) wanted: Arc<Notify>,
    /// The thread for the checks. They do not use the thread pool for reads, because deliveries wait for that pool.
    thread: BlockingPool,
}

#[derive(Default)]
pub(crate) struct CheckResults {
    pub(crate) surveys: HashMap<(TenantId, Survey), SurveyResult>,
    pub(crate) dns: HashMap<TenantId, BTreeMap<DomainName, DnsResult>>,
    /// Whether a round has checked the DNS records of all domains since the start. Until then, `dns` may have only single domains.
    pub(crate) has_dns_round: bool,
    pub(crate) backup: LastBackup,
    /// The DNS lists that have failed their test entries.
    pub(crate) lists: Vec<(String, ListFault)>,
    /// What the block lists have said about this server, and when.
    pub(crate) own_listings: Option<(OwnListings, Timestamp)>,
    pub(crate) alerts: AlertResults,
}

impl Default for RoutineChecks {
    fn default() -> Self {
        Self {
            results: Arc::default(),
            passwords: Arc::default(),
            wanted: Arc::default(),
            thread: BlockingPool::new(1),
        }
    }
}

impl RoutineChecks {
    pub(crate) fn results(&self) -> MutexGuard<'_, CheckResults> {
        self.results.lock()
    }

    pub(crate) async fn run_all(&self, context: &AdminContext) -> Result<(), Problem> {
        self.check_store(context).await?;
        placeholders::examine_all(self, context, 0).await?;
        self.check_dns(context, Duration::ZERO).await
    }

    async fn check_store(&self, context: &AdminContext) -> Result<(), Problem> {
        let mut surveys = HashMap::new();
        for tenant in tenants(context).await?.into_iter().chain([SYSTEM_TENANT]) {
            for survey in [Survey::Queue, Survey::Mailboxes] {
                let (store, now, mut budget) = (context.store.clone(), context.clock.earliest(), usize::MAX);
                let result = self
                    .thread
                    .run(move || survey.run(&store, tenant, now, &mut budget))
                    .await??;
                surveys.extend(result.map(|result| ((tenant, survey), result)));
            }
        }
        let store = context.store.clone();
        let backup = self
            .thread
            .run(move || LastBackup::find(&store, usize::MAX))
            .await??;
        let mut results = self.results();
        (results.surveys, results.backup) = (surveys, backup);
        Ok(())
    }

    async fn check_dns(&self, context: &AdminContext, lifetime: Duration) -> Result<(), Problem> {
        let config = context.config();
        let faulty = faulty_lists(&config).await.into_iter();
        self.results().lists = faulty.map(|(name, fault)| (name.clone(), fault)).collect();

        let listings = own_listings::look_up(&config).await;
        self.results().own_listings = listings.map(|listings| (listings, context.clock.timestamp()));

        let tenants = if has_records(&config) {
            tenants(context).await?
        } else {
            Vec::new()
        };
        self.results()
            .dns
            .retain(|tenant, _| tenants.binary_search(tenant).is_ok());
        let checker = Checker::new(context, &config);
        for tenant in tenants {
            let (mut existing, mut last) = (BTreeSet::new(), None);
            let after = |last: Option<DomainName>| {
                move |store: &Store| {
                    records::domains_after(&store.snapshot(), tenant, last.as_ref())
                        .take(DOMAINS_AT_ONCE)
                        .collect::<Result<Vec<_>, _>>()
                }
            };
            while let domains @ [_, ..] = &*context.read(after(last.take())).await? {
                for domain in domains {
                    existing.insert(last.insert(domain.name.clone()).clone());

                    let now = context.clock.timestamp();
                    let is_current =
                        |old: DnsResult| !old.has_problem() && (old.at..old.at + lifetime).contains(&now);
                    if !self.dns_result(tenant, &domain.name).is_some_and(is_current) {
                        let checked = checker.check(tenant, domain).await;
                        let result = DnsResult::from_check(context, tenant, domain, checked).await;
                        self.keep_dns_result(tenant, &domain.name, result);
                    }
                }
            }

            if let Some(results) = self.results().dns.get_mut(&tenant) {
                results.retain(|name, _| existing.contains(name));
            }
        }
        self.results().has_dns_round = true;
        Ok(())
    }

    fn dns_result(&self, tenant: TenantId, domain: &DomainName) -> Option<DnsResult> {
        self.results().dns.get(&tenant)?.get(domain).cloned()
    }

    /// Keeps a result at once, and not at the end of a round, where it could replace the newer result of a `domain check`.
    fn keep_dns_result(&self, tenant: TenantId, domain: &DomainName, result: DnsResult) {
        let mut results = self.results();
        results
            .dns
            .entry(tenant)
            .or_default()
            .insert(domain.clone(), result);
    }
}

impl CheckObserver for RoutineChecks {
    fn observe<'a>(&'a self, server: &'a AdminContext, check: FinishedCheck<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if !has_records(&server.config()) {
                return;
            }

            // Keep what the routine check knows about outgoing mail, or a tenant's check would end the alert about a closed port 25.
            let mut rows = check.rows.to_vec();
            let mut outgoing_tested_at = None;
            if !check.has_usual_outgoing_test {
                let Some(earlier) = self.dns_result(check.tenant, &check.domain.name) else {
                    return;
                };
                outgoing_tested_at = Some(earlier.at);
                let mut earlier_rows = earlier.outgoing.into_iter();
                for row in rows.iter_mut().filter(|row| row.concerns_outgoing_mail()) {
                    let Some(earlier_row) = earlier_rows.next() else {
                        return;
                    };
                    *row = earlier_row;
                }
            }

            // The result is as old as its oldest row. Otherwise frequent checks would put off the routine test of outgoing mail for ever.
            let mut result = DnsResult::from_check(server, check.tenant, check.domain, Ok(rows)).await;
            result.at = outgoing_tested_at.unwrap_or(result.at);
            self.keep_dns_result(check.tenant, &check.domain.name, result);
        })
    }
}

/// Lists the tenants to check, without the tenants of a shard that is down. They lose their results, and count as not checked.
async fn tenants(context: &AdminContext) -> Result<Vec<TenantId>, Problem> {
    let tenants = context
        .read(|store| records::tenants(&store.snapshot().skip_unavailable()))
        .await?;
    Ok(tenants.into_iter().map(|(id, _)| id).collect())
}

pub(crate) async fn store_rounds((checks, context): (RoutineChecks, AdminContext)) {
    loop {
        let _ = timeout(INTERVAL, checks.wanted.notified()).await;
        let started = Instant::now();
        log_failure(Box::pin(checks.check_store(&context)).await);
        sleep(started.elapsed() * REST_FACTOR).await;
    }
}

pub(crate) async fn dns_round((checks, context): (RoutineChecks, AdminContext)) {
    log_failure(Box::pin(checks.check_dns(&context, DNS_LIFETIME)).await);
}

/// Logs a routine check that has failed. Its older results stay, with their time.
fn log_failure(result: Result<(), Problem>) {
    if let Err(why) = result {
        tracing::warn!(target: "angarium::admin", %why, "a routine check has failed");
    }
}
