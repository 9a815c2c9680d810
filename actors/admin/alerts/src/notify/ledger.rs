//! The open alerts, and who has got them. Pure: observations and the time are arguments.
//!
//! Nothing is queued. What is due follows from the difference between an alert and what a receiver has confirmed.
//!
//! While a rule has 100 problems or more, an alert that is not among the first 100 is not resolved: its problem may only be
//! missing from the list.
//!
//! Comparing alerts with confirmations gives retries without the mail queue, which may be the problem. A receiver is noted before the
//! first attempt, because an attempt without an answer may have opened an incident that must be closed.

use std::{collections::BTreeMap, time::Duration};

use config::{AlertReceiver, Config};
use message::Timestamp;
use runtime::clock::is_due;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::alert::AlertSilence;

use super::{
    heartbeat::{Fitness, LastBeat},
    postmaster::{RecentMessages, is_postmaster},
    receivers::MAX_WAIT,
};
use crate::{AttentionKind, Severity};

/// The most open alerts of one rule. Further problems wait. Warnings may take only half of the places, so they keep no error waiting.
const MAX_OF_RULE: usize = 10;
/// The longest text or name in an alert, in bytes. All alerts are saved in one record.
pub(super) const MAX_TEXT: usize = 240;
/// How long the notification that an alert is resolved is retried for a receiver that fails.
const RESOLVED_TIME: Duration = Duration::from_secs(24 * 60 * 60);

/// A problem that a check has found.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(super) struct Symptom {
    /// The alert's name: its rule, and as far as they apply node, tenant and object, with colons between them.
    pub(super) alert: String,
    pub(super) level: Severity,
    pub(super) what: String,
    pub(super) why: String,
    /// A command of the shell that shows the evidence.
    pub(super) evidence: String,
    /// A command of the shell that helps.
    pub(super) command: String,
    /// What tells this problem from others of the same alert. It is saved and exchanged between nodes, but never shown or sent to
    /// receivers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub(super) cause: Option<String>,
}

/// The result of one round of checks.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Observation {
    pub(super) problems: Vec<Symptom>,
    /// The name prefixes of the alerts whose check was incomplete, so that their problem may exist although it was not found.
    pub(super) unchecked: Vec<String>,
    /// Whether no check has failed. Nodes of earlier versions cannot read an observation without this field.
    pub(super) is_complete: bool,
}

/// The latest results of the alerting tasks, which operations and other nodes read.
#[derive(Default)]
pub(crate) struct AlertResults {
    /// The last observation of this node.
    pub(super) observed: Option<Observation>,
    /// The open alerts that this node keeps now, by where they are saved.
    pub(super) ledgers: BTreeMap<Keeping, AlertLedger>,
    /// The alert about a lost quorum from the last round, for a server without receivers, which otherwise keeps no alerts.
    pub(super) unsent_quorum: AlertLedger,
    /// Whether the server can take mail, if this node has run a round of checks as the leader since the last heartbeat.
    pub(super) fitness: Option<Fitness>,
    pub(crate) last_beat: LastBeat,
    pub(super) to_postmaster: RecentMessages,
}

impl AlertResults {
    /// The alerts about a lost quorum, which this node reports itself, and the leader does not know.
    pub(super) fn quorum_alerts(&self) -> AlertLedger {
        let kept = self.ledgers.get(&Keeping::File);
        kept.unwrap_or(&self.unsent_quorum).clone()
    }

    /// The receivers whose last attempt has failed, with the reason.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (&String, &String)> {
        let failures = self.ledgers.values().flat_map(|ledger| &ledger.failures);
        failures.map(|(name, failure)| (name, &failure.why))
    }
}

/// Where alerts are kept.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Keeping {
    /// In a file: the alert about a lost quorum, during which the store accepts no writes.
    File,
    /// The alerts are kept in the store by the cluster's leader, whose term this is. This applies to all alerts except that about a lost
    /// quorum.
    Store(Option<u64>),
}

/// The beginning or the end of an alert.
pub(super) struct Notification {
    pub(super) symptom: Symptom,
    /// The host name of the server that the alert is from.
    pub(super) server: String,
    pub(super) since: Timestamp,
    pub(super) is_resolved: bool,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct SendFailure {
    pub(super) why: String,
    /// The earliest time for the next attempt, if the receiver has asked for a pause.
    pub(super) not_before: Option<Timestamp>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct AlertLedger {
    pub(super) alerts: Vec<OpenAlert>,
    /// The receivers whose last attempt has failed.
    pub(super) failures: BTreeMap<String, SendFailure>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct OpenAlert {
    pub(super) symptom: Symptom,
    pub(super) since: Timestamp,
    pub(super) phase: AlertPhase,
    /// The host name of the node that has opened the alert. It never changes, because the key for receivers is made from it.
    server: String,
    /// The receivers that may have got the alert, with the level that they have confirmed.
    pub(super) sent: BTreeMap<String, Option<Severity>>,
    /// The cause that each receiver has confirmed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    told_causes: BTreeMap<String, String>,
    /// When the alert was last sent again because its cause had changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    retold_at: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum AlertPhase {
    /// The problem was found once, and the alert is not firing yet.
    Pending,
    Firing,
    /// The problem has not been found since this time.
    Recovering(Timestamp),
    /// The alert has been over since this time, but a receiver has not been told yet.
    Resolved(Timestamp),
}

pub(super) fn cut(text: &str) -> String {
    text.get(..text.floor_char_boundary(MAX_TEXT))
        .unwrap_or_default()
        .replace(char::is_control, " ")
}

pub(super) fn name(parts: &[Option<&str>]) -> String {
    cut(&Vec::from_iter(parts.iter().flatten().copied()).join(":"))
}

impl Symptom {
    pub(super) fn rule(&self) -> &str {
        self.alert.split(':').next().unwrap_or_default()
    }

    /// Whether the alert's name equals `parts`, or begins with `parts` and a colon.
    pub(super) fn is_within(&self, parts: &str) -> bool {
        self.alert
            .strip_prefix(parts)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
    }

    /// The symptom as receivers and `alert list` get it.
    pub(super) fn without_cause(&self) -> Self {
        Self {
            cause: None,
            ..self.clone()
        }
    }

    pub(super) fn is_silenced(&self, silences: &[(String, AlertSilence)]) -> bool {
        silences.iter().any(|(parts, _)| self.is_within(parts))
    }

    fn is_wanted_by(&self, name: &str, receiver: &AlertReceiver) -> bool {
        (receiver.events.is_empty() || receiver.events.iter().any(|rule| rule == self.rule()))
            && (receiver.warnings || self.level == Severity::Error)
            // A receiver does not get the alert about its own failure, or that alert would keep it failing.
            && self.alert.strip_prefix("notify:") != Some(name)
    }
}

impl SendFailure {
    /// Whether the pause that the receiver has asked for still lasts.
    fn must_wait(&self, now: Timestamp) -> bool {
        self.not_before.is_some_and(|end| !is_due(end, MAX_WAIT, now))
    }
}

impl Observation {
    /// Removes the problems of a rule, and returns them.
    pub(super) fn take_rule(&mut self, rule: &str) -> Self {
        Self {
            problems: self.problems.extract_if(.., |it| it.rule() == rule).collect(),
            ..Self::default()
        }
    }
}

impl AlertLedger {
    pub(super) fn update(&mut self, observed: &Observation, config: &Config, now: Timestamp) {
        self.alerts
            .retain_mut(|alert| alert.update(observed, config, now));
        for symptom in &observed.problems {
            if !self.alerts.iter().any(|it| it.symptom.alert == symptom.alert) && self.make_room(symptom) {
                self.alerts.push(OpenAlert {
                    symptom: symptom.clone(),
                    since: now,
                    phase: AlertPhase::Pending,
                    server: config.server.hostname.to_string(),
                    sent: BTreeMap::new(),
                    told_causes: BTreeMap::new(),
                    retold_at: None,
                });
            }
        }
    }

    /// Returns whether the rule can have one more alert. Resolved alerts that wait for a receiver take no place, but are limited too.
    fn make_room(&mut self, new: &Symptom) -> bool {
        let of_rule = |alert: &OpenAlert| alert.symptom.rule() == new.rule();
        let is_over = |alert: &OpenAlert| of_rule(alert) && alert.is_resolved();
        if self.alerts.iter().filter(|it| is_over(it)).count() > MAX_OF_RULE
            && let Some(oldest) = self.alerts.iter().position(is_over)
        {
            self.alerts.remove(oldest).give_up();
        }
        let open = self.alerts.iter().filter(|it| of_rule(it) && !it.is_resolved());
        open.count() < MAX_OF_RULE / if new.level == Severity::Error { 1 } else { 2 }
    }

    /// Records which receivers are to get each alert, and forgets receivers that are no longer configured.
    pub(super) fn address(&mut self, config: &Config, silences: &[(String, AlertSilence)]) {
        self.failures.retain(|name, _| config.notify.contains_key(name));
        let has_only_postmaster = config.notify.values().all(is_postmaster);
        for alert in &mut self.alerts {
            alert.sent.retain(|name, _| config.notify.contains_key(name));
            alert.told_causes.retain(|name, _| alert.sent.contains_key(name));
            if alert.phase == AlertPhase::Firing && !alert.symptom.is_silenced(silences) {
                let (postmaster, configured): (Vec<_>, Vec<_>) = config
                    .notify
                    .iter()
                    .filter(|(name, it)| alert.symptom.is_wanted_by(name, it))
                    .partition(|(_, it)| is_postmaster(it));
                for (name, _) in configured {
                    alert.sent.entry(name.clone()).or_default();
                }
                if has_only_postmaster || alert.is_stranded(&self.failures) {
                    for (name, _) in postmaster {
                        alert.sent.entry(name.clone()).or_default();
                    }
                }
            }
        }
        self.forget_resolved();
    }

    /// The notifications that a receiver is to get now, errors first. The end of an alert is also sent during a silence, to close the
    /// incident.
    pub(super) fn due(
        &self,
        receiver: &str,
        silences: &[(String, AlertSilence)],
        now: Timestamp,
    ) -> Vec<Notification> {
        if self
            .failures
            .get(receiver)
            .is_some_and(|failure| failure.must_wait(now))
        {
            return Vec::new();
        }
        let is_unsent = |alert: &&OpenAlert| {
            alert.sent.get(receiver).is_some_and(|confirmed| {
                let is_news = confirmed.is_none_or(|level| alert.symptom.level < level);
                alert.is_resolved() || (is_news && !alert.symptom.is_silenced(silences))
            })
        };
        let mut due = Vec::from_iter(self.alerts.iter().filter(is_unsent).map(|alert| Notification {
            symptom: alert.symptom.without_cause(),
            server: alert.server.clone(),
            since: alert.since,
            is_resolved: alert.is_resolved(),
        }));
        due.sort_by_key(|it| (it.is_resolved, it.symptom.level));
        due
    }

    /// Records the results of sending the notifications that were due.
    pub(super) fn record(
        &mut self,
        receiver: &str,
        results: Vec<(Notification, Result<(), SendFailure>)>,
        now: Timestamp,
    ) {
        let before = self.failures.remove(receiver);
        let mut failure = before.clone().filter(|it| it.must_wait(now));
        for (sent, result) in results {
            let alert = self
                .alerts
                .iter_mut()
                .find(|it| it.symptom.alert == sent.symptom.alert);
            match (result, alert) {
                (Err(why), _) => failure = Some(why),
                (Ok(()), Some(alert)) if sent.is_resolved => _ = alert.sent.remove(receiver),
                (Ok(()), Some(alert)) => alert.confirm(receiver, sent.symptom.level),
                (Ok(()), None) => {}
            }
        }
        if let Some(failure) = failure {
            if before.is_none_or(|before| before.why != failure.why) {
                tracing::warn!(target: "angarium::admin", receiver, why = failure.why, "cannot send an alert; it is tried again");
            }
            self.failures.insert(receiver.to_owned(), failure);
        }
        self.forget_resolved();
    }

    fn forget_resolved(&mut self) {
        self.alerts
            .retain(|alert| !(alert.is_resolved() && alert.sent.is_empty()));
    }
}

impl OpenAlert {
    const fn is_resolved(&self) -> bool {
        matches!(self.phase, AlertPhase::Resolved(_))
    }

    /// Records that a receiver has got the alert with this level, and with its present cause.
    fn confirm(&mut self, receiver: &str, level: Severity) {
        self.sent.insert(receiver.to_owned(), Some(level));
        if let Some(cause) = &self.symptom.cause {
            self.told_causes.insert(receiver.to_owned(), cause.clone());
        }
    }

    /// Whether this alert reaches nobody because its receivers fail. False for a lost quorum, which cannot be mailed to the postmaster.
    fn is_stranded(&self, failures: &BTreeMap<String, SendFailure>) -> bool {
        if self.symptom.rule() == AttentionKind::Quorum.rule().name {
            return false;
        }
        if self.sent.is_empty() {
            let receiver = self.symptom.alert.strip_prefix("notify:");
            return receiver.is_some_and(|name| failures.contains_key(name));
        }
        self.sent.iter().all(|(name, confirmed)| {
            let is_news = confirmed.is_none_or(|level| self.symptom.level < level);
            is_news && failures.contains_key(name)
        })
    }

    /// Updates the alert's phase from an observation. Returns whether the alert is kept.
    fn update(&mut self, observed: &Observation, config: &Config, now: Timestamp) -> bool {
        use AlertPhase::{Firing, Pending, Recovering, Resolved};
        let resolve_after = config.alerts.resolve_after;
        let same = observed
            .problems
            .iter()
            .filter(|it| it.alert == self.symptom.alert);
        if let Some(found) = same.min_by_key(|it| it.level) {
            if matches!(self.phase, Pending | Resolved(_)) {
                tracing::warn!(target: "angarium::admin", alert = found.alert, what = found.what, "an alert is firing");
            }
            self.follow_cause(found, config, now);
            (self.symptom, self.phase) = (found.clone(), Firing);
            return true;
        }
        let is_unchecked = observed
            .unchecked
            .iter()
            .any(|parts| self.symptom.is_within(parts));
        self.phase = match self.phase {
            Pending => return false,
            Resolved(at) if is_due(at + RESOLVED_TIME, RESOLVED_TIME, now) => {
                self.give_up();
                return false;
            }
            Firing | Recovering(_) if is_unchecked => Firing,
            Firing => Recovering(now),
            Recovering(at) if is_due(at + resolve_after, resolve_after, now) => {
                tracing::info!(target: "angarium::admin", alert = self.symptom.alert, "an alert is resolved");
                Resolved(now)
            }
            same @ (Recovering(_) | Resolved(_)) => same,
        };
        true
    }

    /// Sends the alert again to each receiver that was told a different cause. The new cause must be found in two consecutive checks. If
    /// causes alternate, the alert is sent again at most once in each period of `alerts.resolve_after`.
    fn follow_cause(&mut self, found: &Symptom, config: &Config, now: Timestamp) {
        let Some(cause) = &found.cause else { return };
        let pause = config.alerts.resolve_after;
        let has_paused = self.retold_at.is_none_or(|at| is_due(at + pause, pause, now));
        let may_retell = found.cause == self.symptom.cause && has_paused;

        for (name, confirmed) in self.sent.iter_mut().filter(|(_, level)| level.is_some()) {
            // An alert that an earlier version has sent has no cause to compare with.
            let told = self
                .told_causes
                .entry(name.clone())
                .or_insert_with(|| cause.clone());
            let is_wanted = config
                .notify
                .get(name)
                .is_some_and(|it| found.is_wanted_by(name, it));
            if may_retell && is_wanted && told != cause {
                *confirmed = None;
                self.retold_at = Some(now);
            }
        }
    }

    fn give_up(&self) {
        let (alert, receivers) = (&self.symptom.alert, self.sent.keys());
        tracing::warn!(target: "angarium::admin", alert, ?receivers, "receivers were not told that an alert is resolved");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a round of one minute: a warning, an error, a warning with another cause (c), no problem (.), or no result (?).
    /// Capitals are silenced; in the rounds of `down`, the receiver fails. Returns what it gets in each round. A second receiver wants
    /// only errors.
    fn story(receiver: AlertReceiver, rounds: &str, down: std::ops::Range<usize>) -> String {
        let (mut config, mut ledger) = (Config::default(), AlertLedger::default());
        config.notify.insert("chat".to_owned(), receiver);
        config.notify.insert("pager".to_owned(), receiver_of_errors());
        let round = |(minute, letter): (usize, char)| {
            let (now, mut observed) = (Timestamp::from_secs(60 * minute as u64), Observation::default());
            let symptom = |level, cause: &str| Symptom {
                alert: "disk:one".to_owned(),
                level,
                what: format!("minute {minute}"),
                why: String::new(),
                evidence: String::new(),
                command: String::new(),
                cause: Some(cause.to_owned()),
            };
            match letter.to_ascii_lowercase() {
                'w' => observed.problems.push(symptom(Severity::Warning, "first")),
                'c' => observed.problems.push(symptom(Severity::Warning, "second")),
                'e' => observed.problems.push(symptom(Severity::Error, "first")),
                '?' => observed.unchecked.push("disk".to_owned()),
                _ => observed.unchecked.push("disk:on".to_owned()),
            }
            let silence = AlertSilence {
                until: now,
                reason: String::new(),
                who: String::new(),
            };
            let silences = Vec::from_iter(letter.is_uppercase().then(|| ("disk".to_owned(), silence)));
            ledger.update(&observed, &config, now);
            ledger.address(&config, &silences);
            let of_pager = ledger.due("pager", &silences, now);
            ledger.record(
                "pager",
                of_pager.into_iter().map(|it| (it, Ok(()))).collect(),
                now,
            );

            let due = ledger.due("chat", &silences, now);
            let got = match due.first() {
                Some(_) if down.contains(&minute) => return ' ',
                Some(it) if it.is_resolved => 'r',
                Some(it) if it.symptom.level == Severity::Error => 'e',
                Some(_) => 'w',
                None => ' ',
            };
            ledger.record("chat", due.into_iter().map(|it| (it, Ok(()))).collect(), now);
            got
        };
        rounds.chars().enumerate().map(round).collect()
    }

    fn receiver_of_errors() -> AlertReceiver {
        AlertReceiver {
            warnings: false,
            ..AlertReceiver::default()
        }
    }

    #[test]
    fn a_receiver_hears_of_each_change_once() {
        #[rustfmt::skip]
        let stories = [
            ("w.w.w.", 0..0,
             "      "),
            ("wwweewe.......", 0..0,
             " w e        r "),
            ("ww....w......ww", 0..0,
             " w          r w"),
            ("ww...??......", 0..0,
             " w          r"),
            ("WWWwEEXXXXXX", 0..0,
             "   w       r"),
            ("WW.......", 0..0,
             "         "),
            ("wwww.......", 0..3,
             "   w     r "),
            ("ww.........", 0..9,
             "         r "),
            ("wwcwwcccc", 0..0,
             " w    w  "),
            ("wwccwwwwww", 0..0,
             " w w    w "),
            ("wcccc", 0..0,
             " w   "),
            ("eecceeeeeeee", 0..0,
             " e we       "),
            ("cceeee", 0..0,
             " we   "),
            ("wwCCCc", 0..0,
             " w   w"),
            ("wwcccc", 3..5,
             " w   w"),
        ];
        for (rounds, down, expected) in stories {
            assert_eq!(
                story(AlertReceiver::default(), rounds, down),
                expected,
                "{rounds}"
            );
        }
    }

    #[test]
    fn a_receiver_of_errors_does_not_hear_of_a_cause_that_is_a_warning() {
        assert_eq!(story(receiver_of_errors(), "eeccceeeeeee", 0..0), " e          ");
    }
}
