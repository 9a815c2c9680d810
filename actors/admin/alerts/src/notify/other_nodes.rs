//! Collects what the other nodes have found in their last round of checks, for the leader's alerts, `alert list` and `today`.

use std::time::Duration;

use futures_util::future::join_all;
use postgres_cluster::SharedNode;
use runtime::admin::AdminContext;

use super::{
    QUORUM_SERVICE, SERVICE,
    ledger::{self, AlertLedger, Observation, Symptom},
    name_of, on_node,
    rules::{AlertRule, RULES},
    symptom,
};
use crate::{AttentionKind, DailyReport, Gap, Severity};

/// How long a command waits for a node. A node that does not answer is a problem of its own.
pub(super) const COMMAND_WAIT: Duration = Duration::from_secs(1);

/// Whether the leader collects a rule's problems from every node. With shards that includes the cluster rule, because one node alone may
/// be cut off from a database or from its owner.
pub(super) fn is_collected(rule: &AlertRule, context: &AdminContext) -> bool {
    rule.is_checked_by_all()
        || (rule.kind == AttentionKind::Cluster && context.service::<SharedNode>().is_ok())
}

/// Asks the other nodes for their problems, and appends those that `observed` lacks. The alerts of a node that does not answer stay as
/// they are.
pub(super) async fn add_to(observed: &mut Observation, context: &AdminContext, limit: Duration) {
    let others = context.others();
    let mut questions = Vec::new();
    for node in &others {
        questions.push(context.ask::<Option<Observation>>(*node, SERVICE, &(), limit));
    }
    let answers = join_all(questions).await;

    for (node, answer) in others.into_iter().zip(answers) {
        let name = name_of(context, node);
        if let Ok(Some(other)) = answer {
            observed.unchecked.extend(other.unchecked);
            for problem in other.problems {
                add_problem(observed, problem, name.as_deref(), context);
            }
        } else {
            for rule in RULES.iter().filter(|rule| rule.is_per_node()) {
                observed
                    .unchecked
                    .push(ledger::name(&[Some(rule.name), name.as_deref()]));
            }
        }
    }
}

fn add_problem(observed: &mut Observation, mut problem: Symptom, node: Option<&str>, context: &AdminContext) {
    // Skip the rules that are not collected from each node, which the leader's results also contain. Keep an unknown rule, which comes
    // from a later version.
    let rule = AlertRule::of(&problem.alert);
    if rule.is_some_and(|rule| !is_collected(rule, context)) {
        return;
    }

    // Errors sort before warnings.
    let mut known = observed.problems.iter();
    if known.any(|known| known.alert == problem.alert && known.level <= problem.level) {
        return;
    }

    if let Some(node) = node
        && rule.is_some_and(|rule| rule.kind == AttentionKind::Cluster)
    {
        problem.what = ledger::cut(&format!("{} (node {node})", problem.what));
        problem.command = on_node(&problem.command, Some(node));
        problem.evidence = on_node(&problem.evidence, Some(node));
    }
    observed.problems.push(problem);
}

/// The alerts that other nodes report themselves, because they have no leader or cannot use the main shard. Also returns a gap for each
/// node that has not answered, because that is the node most likely to have such an alert.
pub(super) async fn quorum_alerts(context: &AdminContext) -> (Vec<AlertLedger>, Vec<Gap>) {
    let others = context.others();
    let mut questions = Vec::new();
    for node in &others {
        questions.push(context.ask::<AlertLedger>(*node, QUORUM_SERVICE, &(), COMMAND_WAIT));
    }
    let answers = join_all(questions).await;

    let (mut ledgers, mut gaps) = (Vec::new(), Vec::new());
    for (node, answer) in others.into_iter().zip(answers) {
        match answer {
            Ok(ledger) => ledgers.push(ledger),
            Err(error) => {
                let name = name_of(context, node).unwrap_or_else(|| node.to_string());
                gaps.push(Gap {
                    what: "Alerts of another node",
                    how: format!(
                        "The node {name} has not answered ({error}), so its alerts may be missing or old."
                    ),
                });
            }
        }
    }
    (ledgers, gaps)
}

/// Adds the problems that only other nodes have to `today`.
pub(crate) async fn add_to_report(report: &mut DailyReport, context: &AdminContext) {
    let own_name = name_of(context, context.number());
    let mut observed = Observation::default();
    for problem in &report.found.problems {
        observed.problems.push(symptom(problem, own_name.as_deref()));
    }
    let own_count = observed.problems.len();
    add_to(&mut observed, context, COMMAND_WAIT).await;

    // Report other nodes' problems as the kind `Cluster`. With their own kinds, the console would look for their objects on this node.
    for other in observed.problems.into_iter().skip(own_count) {
        let problem = AttentionKind::Cluster.problem(other.what, &other.why, &other.command);
        report.found.add(problem.error_if(other.level == Severity::Error));
    }
}
