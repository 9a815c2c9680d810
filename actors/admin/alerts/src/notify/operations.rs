//! Operations on alerts.

use std::time::Duration;

use config::print_duration;
use message::Timestamp;
use operation_schema::{Problem, Server, Spec, Time, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::{SYSTEM_TENANT, alert::SILENCES},
    record::alert::AlertSilence,
};

use super::{
    MAX_SILENCES,
    ledger::{AlertLedger, AlertPhase, Keeping, MAX_TEXT, Notification, Symptom},
    other_nodes, postmaster, receivers,
    rules::{AlertRule, RULES, prometheus},
    silences,
};
use crate::{Gap, Severity, routine::RoutineChecks};

/// The longest silence, so that none is forgotten.
const MAX_SILENCE: Duration = Duration::from_secs(366 * 24 * 60 * 60);

/// List the open alerts, the silences and the receivers
#[derive(Deserialize, JsonSchema)]
pub struct AlertList {}

/// Alerts, silences and receivers.
#[derive(Serialize, JsonSchema)]
pub struct AlertOverview {
    alerts: Vec<AlertRow>,
    /// The nodes that have not answered.
    not_checked: Vec<Gap>,
    silences: Vec<SilenceRow>,
    receivers: Vec<ReceiverRow>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
struct AlertRow {
    #[serde(flatten)]
    symptom: Symptom,
    /// pending (found once), firing, silenced, recovering (not found any more), or resolved (a receiver does not know it yet).
    state: &'static str,
    /// Null if there are no receivers; alerts are not kept then.
    since: Option<Time>,
    /// The receivers that have taken the alert.
    sent_to: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct SilenceRow {
    alert: String,
    until: Time,
    reason: String,
    who: String,
}

#[derive(Serialize, JsonSchema)]
struct ReceiverRow {
    name: String,
    kind: &'static str,
    /// Why the last attempt has failed.
    error: Option<String>,
}

impl Operation for AlertList {
    const SPEC: Spec = Spec::read("alert list").on(Server::Running);
    type Answer = AlertOverview;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<AlertOverview, Problem> {
        let config = postmaster::config_with_receiver(context);
        let now = context.clock.steady();
        let is_shown =
            |alert: &str| AlertRule::of(alert).is_some_and(|rule| call.caller.scopes.has(rule.scope));
        let mut silences = silences(context).await?;
        silences.retain(|(_, silence)| silence.until > now);
        let (mut ledgers, heartbeat_error) = {
            let results = &context.service::<RoutineChecks>()?.results().alerts;
            (results.ledgers.clone(), results.last_beat.error())
        };
        if config.notify.is_empty() {
            // Without receivers no alerts are kept, so run the checks now.
            let findings = Box::pin(super::run_checks(context, true)).await;
            let mut observed = findings.observation(context, true);
            other_nodes::add_to(&mut observed, context, other_nodes::COMMAND_WAIT).await;
            let mut ledger = AlertLedger::default();
            ledger.update(&observed, &config, now);
            ledgers = [(Keeping::Store(None), ledger)].into();
        } else if ledgers.keys().all(|keeping| *keeping == Keeping::File) {
            let saved = super::read(context, Keeping::Store(None)).await?;
            ledgers.insert(Keeping::Store(None), saved);
        }
        let mut ledgers = Vec::from_iter(ledgers.into_values());
        let (of_other_nodes, not_checked) = Box::pin(other_nodes::quorum_alerts(context)).await;
        ledgers.extend(of_other_nodes);

        let mut alerts = Vec::from_iter(ledgers.iter().flat_map(|ledger| &ledger.alerts).map(|alert| {
            AlertRow {
                state: match alert.phase {
                    AlertPhase::Recovering(_) => "recovering",
                    AlertPhase::Resolved(_) => "resolved",
                    _ if alert.symptom.is_silenced(&silences) => "silenced",
                    AlertPhase::Pending if !config.notify.is_empty() => "pending",
                    AlertPhase::Pending | AlertPhase::Firing => "firing",
                },
                symptom: alert.symptom.without_cause(),
                since: (!config.notify.is_empty()).then_some(alert.since.into()),
                sent_to: alert
                    .sent
                    .iter()
                    .filter_map(|(name, level)| level.map(|_| name.clone()))
                    .collect(),
            }
        }));
        alerts.retain(|row| is_shown(&row.symptom.alert));
        silences.retain(|(alert, _)| is_shown(alert));
        alerts.sort_by_key(|row| row.symptom.level);
        let receivers = config.notify.iter().map(|(name, receiver)| ReceiverRow {
            name: name.clone(),
            kind: receiver.kind.word(),
            error: ledgers
                .iter()
                .find_map(|ledger| Some(ledger.failures.get(name)?.why.clone())),
        });
        let heartbeat = config.alerts.heartbeat.as_ref().map(|_| ReceiverRow {
            name: "alerts.heartbeat".to_owned(),
            kind: "heartbeat",
            error: heartbeat_error,
        });
        let silence = |(alert, AlertSilence { until, reason, who })| SilenceRow {
            alert,
            until: Time(until),
            reason,
            who,
        };
        Ok(AlertOverview {
            alerts,
            not_checked,
            silences: silences.into_iter().map(silence).collect(),
            receivers: receivers.chain(heartbeat).collect(),
        })
    }
}

/// List the rules for alerts; with --json also in the format of Prometheus
#[derive(Deserialize, JsonSchema)]
pub struct AlertRules {}

/// The rules for alerts.
#[derive(Serialize, JsonSchema)]
pub struct AlertRuleList {
    rules: Vec<AlertRuleRow>,
    /// The rules as a rule file for Prometheus.
    #[schemars(extend("x-json-only" = true))]
    prometheus: String,
}

#[derive(Serialize, JsonSchema)]
struct AlertRuleRow {
    rule: &'static str,
    when: &'static str,
    /// A command of the shell. In an alert it has the object in place of the word in capitals.
    evidence: &'static str,
}

impl Operation for AlertRules {
    const SPEC: Spec = Spec::read("alert rules");
    type Answer = AlertRuleList;

    async fn run(self, _: &AdminContext, _: &Call) -> Result<AlertRuleList, Problem> {
        let rules = RULES.iter().map(|rule| AlertRuleRow {
            rule: rule.name,
            when: rule.about,
            evidence: rule.evidence,
        });
        Ok(AlertRuleList {
            rules: rules.collect(),
            prometheus: prometheus(),
        })
    }
}

/// Silence alerts for a time; needs --reason
#[derive(Deserialize, JsonSchema)]
pub struct AlertSilenceAdd {
    /// An alert as in alert list, or its first parts, such as the rule disk
    alert: String,
    /// How long, such as 2h or 7d; one hour unless given
    r#for: Option<Arg<Duration>>,
}

impl Operation for AlertSilenceAdd {
    const SPEC: Spec = Spec::change("alert silence", "alert unsilence");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (alert, now) = (self.alert, context.clock.steady());
        let term = self.r#for.map_or(Duration::from_secs(60 * 60), |term| term.0);
        if alert.len() > MAX_TEXT || AlertRule::of(&alert).is_none() {
            let why = "expected an alert or a rule, as in alert list and alert rules";
            return Err(Problem::usage(why).in_field("alert"));
        }
        if term.is_zero() || term > MAX_SILENCE {
            return Err(Problem::usage("a silence lasts more than 0s and at most 366d").in_field("for"));
        }
        let reason = call.reason.clone().unwrap_or_default();
        if !(1..=MAX_TEXT).contains(&reason.len()) {
            let why = format!("a silence needs --reason, of at most {MAX_TEXT} octets");
            return Err(Problem::usage(why).in_field("reason"));
        }
        let all = silences(context).await?.into_iter();
        let (ended, active): (Vec<_>, Vec<_>) = all.partition(|(_, it)| it.until <= now);
        let before = active.iter().find(|(name, _)| *name == alert);
        if before.is_none() && active.len() >= MAX_SILENCES {
            return Err(Problem::failed(format!(
                "there are {MAX_SILENCES} silences already"
            )));
        }
        let undo = before.map_or(format!("alert unsilence {}", quoted(&alert)), |(_, it)| {
            line_of(&alert, it, now)
        });
        let change = call
            .change(format!("silence {alert} for {}", print_duration(term)))
            .with("alert", alert.as_str())
            .with("seconds", term.as_secs())
            .undone_by(undo);
        let (at, until, who) = (context.clone(), now + term, call.caller.to_string());
        let silence = AlertSilence { until, reason, who };
        let work = async move {
            for (name, _) in ended {
                at.save(SILENCES, SYSTEM_TENANT, &name, None).await?;
            }
            at.save(SILENCES, SYSTEM_TENANT, &alert, Some(&silence)).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// The command line that recreates a silence for its remaining time.
fn line_of(alert: &str, silence: &AlertSilence, now: Timestamp) -> String {
    let left = print_duration(Duration::from_secs(silence.until.since(now).as_secs().max(1)));
    format!(
        "alert silence {} --for {left} --reason {}",
        quoted(alert),
        quoted(&silence.reason)
    )
}

/// End a silence
#[derive(Deserialize, JsonSchema)]
pub struct AlertUnsilence {
    /// The silence, as alert list shows it
    alert: String,
}

impl Operation for AlertUnsilence {
    const SPEC: Spec = Spec::change("alert unsilence", "alert silence");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (alert, now, at) = (self.alert, context.clock.steady(), context.clone());
        let found = silences(context)
            .await?
            .into_iter()
            .find(|(name, it)| *name == alert && it.until > now);
        let (_, silence) =
            found.ok_or_else(|| Problem::not_found(format!("there is no silence {alert:?}")))?;
        let change = call
            .change(format!("end the silence of {alert}"))
            .with("alert", alert.as_str())
            .undone_by(line_of(&alert, &silence, now));
        let work = async move {
            at.save(SILENCES, SYSTEM_TENANT, &alert, None).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// Send a test alert to a receiver, and resolve it at once
#[derive(Deserialize, JsonSchema)]
pub struct AlertTest {
    /// The name of a receiver in the section notify of the configuration; or postmaster
    receiver: String,
}

impl Operation for AlertTest {
    const SPEC: Spec = Spec::harmless("alert test").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.receiver;
        let config = postmaster::config_with_receiver(context);
        let at = context.clone();
        let receiver = config.notify.get(&name).cloned();
        let receiver = receiver.ok_or_else(|| Problem::not_found(format!("there is no [notify.{name}]")))?;
        let mut notification = Notification {
            symptom: Symptom {
                alert: "test".to_owned(),
                level: if receiver.warnings {
                    Severity::Warning
                } else {
                    Severity::Error
                },
                what: "This is a test".to_owned(),
                why: "An administrator has asked for it. Nothing is wrong.".to_owned(),
                evidence: "audit list".to_owned(),
                command: "audit list".to_owned(),
                cause: None,
            },
            server: config.server.hostname.to_string(),
            since: context.clock.timestamp(),
            is_resolved: false,
        };
        let work = async move {
            for is_resolved in [false, true] {
                notification.is_resolved = is_resolved;
                let sent = receivers::send(&at, &config, &receiver, &notification).await;
                sent.map_err(|failure| Problem::failed(failure.why))?;
            }
            Ok(Notes::default())
        };
        call.change(format!("send a test alert to {name}"))
            .with("receiver", name.as_str())
            .even_unrecorded()
            .make(context, work)
            .await
    }
}
