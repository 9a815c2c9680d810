//! Pauses a domain when none of its servers can be reached. One record holds the pause: the recipients are not rewritten and no
//! attempt is counted, except for recipients whose senders must get a delay notice or a bounce.
//!
//! A failure that concerns only a part of the domain's mail defers single messages instead. So does every failure of mail that
//! outsiders can trigger, such as forwarded mail and bounces.

use message::{ReversePath, time::Timestamp};
use store::{
    command::{Command, PauseDomain},
    record::{
        reason::{Reason, ReasonKind},
        spool::Pause,
    },
};
use telemetry::QUEUE_PAUSED;

use super::{Delivery, DeliveryProgress, DueMail, Outcome};
use crate::{
    attempt::{Failure, truncate_for_record},
    bounce::needs_delay_notice,
    remote::{
        shaping::retry_time_after_pause,
        target::{NO_ANSWER, Unreachable},
        traffic::{AwaitedLimit, MailOrigin, is_key_for_all_mail},
    },
    schedule::{LONGEST_RETRY, retry_wait},
    time::QueueTime,
};

/// Collects the facts about a message that decide whether a pause in sending to a provider applies to it. A pause can be for all
/// mail, for forwarded mail, or for one sending domain.
pub(super) fn origin_of_mail<'m>(mail: &'m DueMail, progress: &DeliveryProgress) -> MailOrigin<'m> {
    let domain = match &mail.return_path {
        ReversePath::Address(address) => address.domain().name(),
        ReversePath::Null => None,
    };

    // Find the time of the last `queue retry`. That command records its time in the pause record of a paused domain, and as the
    // last attempt of each deferred recipient.
    let domain_retried_at = progress.manual_retry_marker().map(|mark| mark.since);
    let recipient_retried_at = mail
        .recipients
        .iter()
        .filter_map(|(_, recipient)| recipient.last.as_ref())
        .filter(|last| last.why.kind == ReasonKind::Operator)
        .map(|last| last.at)
        .max();

    MailOrigin {
        is_forwarded: mail.is_caused_by_stranger,
        domain,
        retried_at: domain_retried_at.max(recipient_retried_at),
    }
}

impl DeliveryProgress {
    /// Returns the domain's pause record if that record only marks an administrator's `queue retry`. The command replaces a real
    /// pause by an expired pause with zero failures.
    fn manual_retry_marker(&self) -> Option<&Pause> {
        self.pause.as_ref().filter(|pause| pause.failures == 0)
    }

    /// Records that mail now waits for the end of a receiving site's pause, so that the queue is woken if the pause ends early.
    pub(super) fn note_awaited_pause(&mut self, limit: AwaitedLimit) {
        self.awaited.insert(limit.name.clone(), limit);
    }
}

impl Delivery {
    /// Whether a failure to reach a server with this message may pause the domain.
    pub(super) fn may_pause_domain(&self, mail: &DueMail, progress: &DeliveryProgress) -> bool {
        !mail.is_caused_by_stranger && !self.has_several_routes(progress)
    }

    /// Whether the route to the domain depends on the sender. Such a domain is never paused: its oldest message would be retried
    /// again and again, while mail with a working route expired behind it.
    fn has_several_routes(&self, progress: &DeliveryProgress) -> bool {
        let config = &self.config;
        let by_sender = config.routes_by_sender() && !config.routes.contains_key(self.domain.as_str());
        by_sender || (progress.was_blocked && config.outbound.fallback.is_some())
    }

    /// Handles a message for which no server can be reached. The whole domain is paused, unless the failure is permanent or
    /// concerns only this kind of mail.
    pub(super) async fn handle_unreachable(
        &self,
        mail: &DueMail,
        unreachable: Unreachable,
        progress: &mut DeliveryProgress,
    ) -> Vec<Outcome> {
        let awaited = unreachable.awaited.as_deref();
        let pauses_domain = match (unreachable.until, awaited) {
            _ if unreachable.status.class == 5 => false,
            (_, Some(awaited)) if !is_key_for_all_mail(&awaited.name) => false,
            // No connection was tried: a limit that applies to all mail was already in force, either a pause in sending to the
            // provider or the daily limit of IP warm-up.
            (Some(_), _) => !self.has_several_routes(progress),
            (None, _) => self.may_pause_domain(mail, progress),
        };

        if pauses_domain {
            self.pause_domain(&unreachable.why, unreachable.until, progress)
                .await;
            if let Some(awaited) = awaited {
                progress.note_awaited_pause(awaited.clone());
            }
            return self.outcomes_during_pause(mail, &unreachable.why);
        }

        if let (Some(_), Some(awaited)) = (unreachable.until, awaited) {
            progress.held_until = Some(retry_time_after_pause(
                &awaited.limit,
                self.node.clock.timestamp(),
            ));
            progress.note_awaited_pause(awaited.clone());
        }
        // Delete the expired pause record that `queue retry` has left as a marker. No new pause replaces that record, and it would
        // make the domain appear paused.
        if progress.manual_retry_marker().is_some() {
            progress.pause = None;
            self.save_domain_pause(None).await;
        }
        mail.same_outcome_for_all(Err(Failure::explained(
            unreachable.why.kind,
            unreachable.status,
            unreachable.why.text,
        )))
    }

    /// Pauses the domain, until the time `until` if that is given, and otherwise for the next interval of `queue.retry`.
    pub(super) async fn pause_domain(
        &self,
        why: &Reason,
        until: Option<Timestamp>,
        progress: &mut DeliveryProgress,
    ) {
        progress.summary.is_paused = true;
        let time = QueueTime::of(&self.node.clock);
        let now = time.system();
        let last = progress.pause.as_ref();
        let failures = last.map_or(0, |last| last.failures).saturating_add(1);
        let until = match until {
            Some(until) => until.min(now + LONGEST_RETRY),
            None => now + retry_wait(&self.config, failures),
        };
        // Keep the start time of the previous pause, unless the clock is ahead. In that case use the wrong current time on purpose:
        // a pause that begins in the future is ignored, so this pause ends as soon as the clock is corrected.
        let since = match last {
            Some(last) if !time.is_ahead() => last.since.min(now),
            _ => now,
        };

        tracing::info!(target: "angarium::queue", domain = %self.domain, %until, failures, %why, "paused");
        QUEUE_PAUSED.count(why.kind.name(), 1);
        self.save_domain_pause(Some(Pause {
            since,
            until,
            why: Reason::new(why.kind, truncate_for_record(why.text.clone())),
            failures,
        }))
        .await;
    }

    pub(super) async fn save_domain_pause(&self, pause: Option<Pause>) {
        let command = PauseDomain {
            tenant: self.tenant,
            domain: self.domain.clone(),
            pause,
        };
        if let Err(error) = self.node.propose(Command::PauseDomain(command)).await {
            tracing::warn!(target: "angarium::queue", domain = %self.domain, why = %error, "cannot record a pause");
        }
    }

    /// Whether a recipient of the message has reached `outbound.expire`, and so bounces if this attempt fails.
    pub(super) fn has_expired(&self, mail: &DueMail) -> bool {
        let time = QueueTime::of(&self.node.clock);
        mail.recipients.iter().any(|(_, recipient)| {
            time.time_spent_trying(&mail.message, recipient, &self.config) >= self.config.outbound.expire
        })
    }

    /// The outcomes for a message while its domain is paused. Only recipients whose senders must get a delay notice or a bounce get
    /// a result; the others stay unchanged.
    pub(super) fn outcomes_during_pause(&self, mail: &DueMail, why: &Reason) -> Vec<Outcome> {
        let message = &mail.message;
        let outbound = &self.config.outbound;
        let time = QueueTime::of(&self.node.clock);
        let text = format!("no mail server for {} can be reached: {why}", self.domain);
        let failure = Failure::explained(why.kind, NO_ANSWER, text);
        // The age of a message with a wrong arrival time is estimated from its attempts, so each attempt must be recorded.
        let is_misdated = time.is_misdated(message, &self.config);

        let mut outcomes = Vec::with_capacity(mail.recipients.len());
        for (_, recipient) in &mail.recipients {
            let tried_for = time.time_spent_trying(message, recipient, &self.config);
            let must_tell_sender = tried_for >= outbound.expire
                || (tried_for >= outbound.warn_after && needs_delay_notice(message, recipient));
            if must_tell_sender || is_misdated {
                outcomes.push(Some(Err(failure.clone())));
            } else {
                outcomes.push(None);
            }
        }
        outcomes
    }
}
