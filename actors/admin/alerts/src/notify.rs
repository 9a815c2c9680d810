//! Alerts: repeats the checks of `today`, and tells the receivers of `[notify]` when a problem begins and ends. Without
//! receivers, or while all receivers fail, the postmaster is told.
//!
//! These are tasks of the actor of the routine checks. Every node checks itself. The leader collects the results, checks
//! what the nodes share, and keeps its alerts in the store. Only a lost quorum is reported by another node, which keeps that alert
//! in a file. After a crash, a notification may be sent twice.
//!
//! Alerts and silences use the steady time, so that a jump of the clock neither ends nor prolongs them.

pub(crate) mod audience;
pub(crate) mod heartbeat;
pub(crate) mod ledger;
mod mailbox;
pub mod operations;
pub(crate) mod other_nodes;
mod postmaster;
mod receivers;
mod rules;

use std::{
    io::{ErrorKind, Write as _},
    path::PathBuf,
    time::Duration,
};

use config::{AlertReceiver, Config};
use futures_util::future::join_all;
use membership::{member::ClusterNode, operations::is_first_reachable};
use operation_schema::{Problem, Scopes, words::quoted};
use postgres_cluster::SharedNode;
use runtime::{admin::AdminContext, file::read_file};
use store::{
    command::MAX_SAVED_OCTETS,
    key::{
        SYSTEM_TENANT,
        alert::{ALERTS, SILENCES},
    },
    read::outbound::all_saved,
    record::alert::{AlertSilence, SavedAlerts},
};
use telemetry::ALERTS_LEVEL;
use tokio::time::{Instant, sleep, timeout};

use self::{
    heartbeat::Fitness,
    ledger::{AlertLedger, AlertResults, Keeping, Notification, Observation, SendFailure, Symptom},
    rules::RULES,
};
use super::{
    Attention, AttentionKind, DailyReport, MAX_OF_KIND, Severity, routine::RoutineChecks, server, tenant,
};

/// The name of the cluster service by which the leader gets a node's latest check results (its [`Observation`]).
const SERVICE: &str = "alert observation";
/// The service by which `alert list` gets the alert of a node about its quorum.
const QUORUM_SERVICE: &str = "quorum alert";
/// How long the checks of a round may take.
const CHECK_TIME: Duration = Duration::from_secs(60);
/// How long the store or another node is waited for.
const ANSWER_TIME: Duration = Duration::from_secs(5);
/// A receiver gets no further notification in a round once sending to it has taken this long.
const SENDING_TIME: Duration = Duration::from_secs(15);
/// A receiver is skipped for the rest of a round after this many failures. One notification that it refuses must not hold back the
/// others.
const MAX_FAILURES: usize = 3;
/// The most silences that can exist at the same time.
const MAX_SILENCES: usize = 256;

pub(crate) async fn rounds((checks, context): (RoutineChecks, AdminContext)) {
    let served = checks.clone();
    context.serve(SERVICE, move |()| {
        std::future::ready(served.results().alerts.observed.clone())
    });
    let served = checks.clone();
    context.serve(QUORUM_SERVICE, move |()| {
        std::future::ready(served.results().alerts.quorum_alerts())
    });

    loop {
        sleep(context.config().alerts.interval).await;
        let config = postmaster::config_with_receiver(&context);
        // In a cluster the checks run even without receivers, because other nodes show this node's results.
        let is_asked = has_metrics(&config) || context.cluster.is_some();
        if is_asked || config.alerts.heartbeat.is_some() || !config.notify.is_empty() {
            Box::pin(round(&checks, &context, &config)).await;
        } else {
            checks.results().alerts = AlertResults::default();
        }
    }
}

fn has_metrics(config: &Config) -> bool {
    !config.http.bind.is_empty() || config.statsd.address.is_some()
}

async fn round(checks: &RoutineChecks, context: &AdminContext, config: &Config) {
    let term = context.cluster_state(|state| state.leading);
    let shared = (term != Some(None)).then_some(Keeping::Store(term.flatten()));
    let findings = run_checks(context, shared.is_some()).await;
    let mut observed = findings.observation(context, shared.is_some());
    observed.record_levels();
    let mut quorum = observed.take_rule(AttentionKind::Quorum.rule().name);
    let is_on = !config.notify.is_empty();
    // The postmaster cannot be told of a lost quorum, because the store then accepts no message. So that alert needs another receiver.
    let sends_quorum = is_on && !config.notify.values().all(postmaster::is_postmaster);
    {
        let results = &mut checks.results().alerts;
        results.observed = Some(observed.clone());
        results.unsent_quorum = AlertLedger::default();
        if !sends_quorum {
            let now = context.clock.steady();
            results.unsent_quorum.update(&quorum, config, now);
        }
        results.fitness = shared.map(|_| findings.fitness());
        results.ledgers.retain(|keeping, _| match keeping {
            Keeping::File => sends_quorum,
            Keeping::Store(_) => is_on && Some(*keeping) == shared,
        });
    }
    if sends_quorum && context.cluster.is_some() {
        // One node on each side of a network partition reports the lost quorum. It keeps reporting when a node with a lower number
        // returns.
        let ledger = load(checks, context, Keeping::File).await;
        if ledger.alerts.is_empty() && !reports_for_its_side(context) {
            quorum.problems.clear();
        }
        report(checks, context, config, (Keeping::File, ledger), &quorum).await;
    }
    if let (true, Some(keeping)) = (is_on, shared) {
        other_nodes::add_to(&mut observed, context, ANSWER_TIME).await;
        let ledger = load(checks, context, keeping).await;
        report(checks, context, config, (keeping, ledger), &observed).await;
    }
}

fn reports_for_its_side(context: &AdminContext) -> bool {
    match context.service::<ClusterNode>() {
        Ok(member) => is_first_reachable(member, context.number()),
        Err(_) => context.service().is_ok_and(SharedNode::is_first_reachable),
    }
}

/// What the checks have found.
struct Findings {
    report: DailyReport,
    /// Whether no check has failed.
    is_complete: bool,
}

/// Runs the checks of `today`. Without `with_shared`, the records of tenants are not checked.
async fn run_checks(context: &AdminContext, with_shared: bool) -> Findings {
    let mut report = DailyReport::new(context.clock.timestamp());
    let check = async {
        let mut of_tenants = Ok(());
        if with_shared {
            let shared = context.clone();
            let read = context.read(move |_| tenant::report(&shared, Scopes::ALL));
            of_tenants = read.await.map(|found| report = found);
        }
        // Run the server's checks even if those of the tenants have failed, because they may find the cause: a shard that is down.
        of_tenants.and(server::add_to(&mut report, context).await)
    };
    let checked = within(CHECK_TIME, check).await;
    if let Err(why) = &checked {
        let what = "The server cannot be checked".to_owned();
        let problem = AttentionKind::Store.problem(what, &format!("Reason: {why}"), "today");
        report
            .found
            .add(problem.about("checks").error_if(true).stops_mail_if(true));
    }
    Findings {
        report,
        is_complete: checked.is_ok(),
    }
}

impl Findings {
    fn fitness(&self) -> Fitness {
        match self
            .report
            .found
            .problems
            .iter()
            .find(|problem| problem.stops_mail)
        {
            Some(problem) => Fitness::Unfit(problem.what.clone()),
            None => Fitness::Fit,
        }
    }

    /// Converts the report of the checks to the problems for alerts. Without `with_shared`, only the problems of this node are kept.
    fn observation(&self, context: &AdminContext, with_shared: bool) -> Observation {
        let node = name_of(context, context.number());
        let problems = &self.report.found.problems;
        let mut observed = Observation {
            is_complete: self.is_complete,
            ..Observation::default()
        };
        for rule in RULES
            .iter()
            .filter(|rule| with_shared || other_nodes::is_collected(rule, context))
        {
            let of_rule = || problems.iter().filter(|problem| problem.kind == rule.kind);
            let node = node.as_deref().filter(|_| rule.is_checked_by_all());
            // The report lists at most `MAX_OF_KIND` problems of a kind, so a full list may lack problems that exist.
            let is_cut = of_rule().count() >= MAX_OF_KIND;
            let is_unchecked = is_cut || !self.is_complete || self.report.unchecked.contains(&rule.kind);
            if is_unchecked && (with_shared || rule.is_checked_by_all()) {
                observed.unchecked.push(ledger::name(&[
                    Some(rule.name),
                    node.filter(|_| rule.is_per_node()),
                ]));
            }
            observed
                .problems
                .extend(of_rule().map(|problem| symptom(problem, node)));
        }
        observed
    }
}

/// Turns a problem into the symptom of an alert. If a node is given, the symptom's commands are run on that node.
fn symptom(problem: &Attention, node: Option<&str>) -> Symptom {
    let rule = problem.kind.rule();
    let object = problem.object.as_deref().filter(|_| rule.is_per_object());
    let evidence = on_node(problem.evidence.as_ref().unwrap_or(&problem.command), node);
    let command = on_node(&problem.command, node);
    let node = node.filter(|_| rule.is_per_node());
    Symptom {
        alert: ledger::name(&[Some(rule.name), node, problem.tenant.as_deref(), object]),
        level: problem.level,
        what: ledger::cut(&match node {
            Some(node) => format!("{} (node {node})", problem.what),
            None => problem.what.clone(),
        }),
        why: ledger::cut(&problem.why),
        evidence,
        command,
        cause: problem.cause.as_deref().map(ledger::cut),
    }
}

fn on_node(command: &str, node: Option<&str>) -> String {
    match node {
        Some(node) => format!("{command} --node {}", quoted(node)),
        None => command.to_owned(),
    }
}

fn name_of(context: &AdminContext, node: message::NodeId) -> Option<String> {
    let members = context.cluster_state(|state| state.members.clone())?;
    Some(members.into_iter().find(|(number, _)| *number == node)?.1)
}

/// Updates the alerts, and sends what is due. The alerts are saved first, so that a receiver that may have got an alert also gets its
/// resolution.
async fn report(
    checks: &RoutineChecks,
    context: &AdminContext,
    config: &Config,
    (keeping, mut ledger): (Keeping, AlertLedger),
    observed: &Observation,
) {
    let now = context.clock.steady();
    let mut silences = within(ANSWER_TIME, silences(context)).await.unwrap_or_else(|why| {
        tracing::warn!(target: "angarium::admin", %why, "cannot read the silences; alerts are sent without them");
        Vec::new()
    });
    silences.retain(|(_, silence)| silence.until > now);
    ledger.update(observed, config, now);
    ledger.address(config, &silences);
    save(checks, context, keeping, &ledger).await;
    let deliveries = config.notify.iter().map(|(name, receiver)| {
        let mut due = ledger.due(name, &silences, now);
        if postmaster::is_postmaster(receiver) {
            checks.results().alerts.to_postmaster.limit(&mut due, now);
        }
        async move { (name, receiver, deliver(context, config, receiver, due).await) }
    });
    for (name, receiver, results) in join_all(deliveries).await {
        if postmaster::is_postmaster(receiver) {
            let sent = results.iter().filter(|(_, result)| result.is_ok()).count();
            checks.results().alerts.to_postmaster.add(sent, now);
        }
        ledger.record(name, results, context.clock.steady());
    }
    save(checks, context, keeping, &ledger).await;
}

async fn deliver(
    context: &AdminContext,
    config: &Config,
    receiver: &AlertReceiver,
    due: Vec<Notification>,
) -> Vec<(Notification, Result<(), SendFailure>)> {
    let (started, mut results, mut failures) = (Instant::now(), Vec::new(), 0);
    for notification in due {
        let result = receivers::send(context, config, receiver, &notification).await;
        let is_limited = result.as_ref().is_err_and(|failure| failure.not_before.is_some());
        failures += usize::from(result.is_err());
        results.push((notification, result));
        if is_limited || failures == MAX_FAILURES || started.elapsed() >= SENDING_TIME {
            break;
        }
    }
    results
}

async fn within<T>(time: Duration, work: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
    timeout(time, work).await?
}

/// All silences, also those that have ended.
async fn silences(context: &AdminContext) -> Result<Vec<(String, AlertSilence)>, Problem> {
    let limit = 2 * MAX_SILENCES;
    let page = context.read(move |store| all_saved(&store.snapshot(), &SILENCES, SYSTEM_TENANT, None, limit));
    Ok(page.await?.rows)
}

fn file(context: &AdminContext) -> PathBuf {
    context.config().server.data.join("alerts.json")
}

/// Loads the alerts. The alerts in memory take precedence, because they may not have been saved.
async fn load(checks: &RoutineChecks, context: &AdminContext, keeping: Keeping) -> AlertLedger {
    if let Some(ledger) = checks.results().alerts.ledgers.get(&keeping) {
        return ledger.clone();
    }
    let ledger = within(ANSWER_TIME, read(context, keeping)).await.unwrap_or_else(|why| {
        tracing::warn!(target: "angarium::admin", %why, "cannot read the saved alerts; they are sent again");
        AlertLedger::default()
    });
    checks.results().alerts.ledgers.insert(keeping, ledger.clone());
    ledger
}

async fn read(context: &AdminContext, keeping: Keeping) -> Result<AlertLedger, Problem> {
    let path = file(context);
    let json = match keeping {
        Keeping::Store(_) => context
            .read_saved(ALERTS, SYSTEM_TENANT, "")
            .await?
            .map(|saved| saved.0.into_bytes()),
        Keeping::File => {
            match supervision::blocking(move || read_file(&path, MAX_SAVED_OCTETS as u64)).await {
                Err(why) if why.kind() == ErrorKind::NotFound => None,
                read => Some(read?),
            }
        }
    };
    let ledger = json.map(|json| serde_json::from_slice(&json)).transpose()?;
    Ok(ledger.unwrap_or_default())
}

/// Saves the open alerts if they have changed. Alerts are sent even if saving fails, because that failure may be what they are about.
async fn save(checks: &RoutineChecks, context: &AdminContext, keeping: Keeping, ledger: &AlertLedger) {
    checks.results().alerts.ledgers.insert(keeping, ledger.clone());
    let write = async {
        if read(context, keeping).await.is_ok_and(|saved| saved == *ledger) {
            return Ok(());
        }
        let (json, path) = (serde_json::to_string(ledger)?, file(context));
        if keeping != Keeping::File {
            return context
                .save(ALERTS, SYSTEM_TENANT, "", Some(&SavedAlerts(json)))
                .await;
        }
        let write = move || {
            mx::write_file(&path.with_extension("new"), &path, |file| {
                file.write_all(json.as_bytes())
            })
        };
        Ok(supervision::blocking(write).await?)
    };
    if let Err(why) = within(ANSWER_TIME, write).await {
        tracing::warn!(target: "angarium::admin", %why, "cannot save the alerts; a restart may send them again");
    }
}

impl Observation {
    fn record_levels(&self) {
        for rule in RULES {
            let of_rule = self.problems.iter().filter(|it| it.rule() == rule.name);
            let level = of_rule
                .map(|it| if it.level == Severity::Error { 2 } else { 1 })
                .max();
            ALERTS_LEVEL.set(rule.name, level.unwrap_or(0));
        }
    }
}
