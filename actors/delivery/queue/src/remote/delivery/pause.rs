//! When no server of a domain can be reached, one record pauses the domain. Its recipients are not rewritten and no attempt is
//! counted, except for those whose senders must be told of the delay or get a bounce.
//!
//! What concerns only a part of the domain's mail defers single messages instead. So does every failure of mail that strangers cause.

use message::{ReversePath, time::Timestamp};
use store::{
    command::{Command, PauseDomain},
    record::{
        reason::{Reason, ReasonKind},
        spool::Pause,
    },
};
use telemetry::QUEUE_PAUSED;

use super::{Delivery, DueMail, Outcome, Progress};
use crate::{
    attempt::{Failure, truncate_for_record},
    bounce::needs_delay_notice,
    remote::{
        shaping::retry_time_after_pause,
        target::{NO_ANSWER, Unreachable},
        traffic::{AwaitedLimit, Origin, is_whole_site},
    },
    schedule::{LONGEST_RETRY, retry_wait},
    time::QueueTime,
};

/// What decides about the pauses of sites that apply to a message.
pub(super) fn origin<'m>(mail: &'m DueMail, progress: &Progress) -> Origin<'m> {
    let domain = match &mail.return_path {
        ReversePath::Address(address) => address.domain().name(),
        ReversePath::Null => None,
    };

    // `queue retry` leaves its mark on a paused domain, and on each recipient that was deferred.
    let domain_retried_at = progress.retry_mark().map(|mark| mark.since);
    let recipient_retried_at = mail
        .recipients
        .iter()
        .filter_map(|(_, recipient)| recipient.last.as_ref())
        .filter(|last| last.why.kind == ReasonKind::Operator)
        .map(|last| last.at)
        .max();

    Origin {
        is_forwarded: mail.is_caused_by_stranger,
        domain,
        retried_at: domain_retried_at.max(recipient_retried_at),
    }
}

impl Progress {
    /// What `queue retry` leaves of the domain's pause: an ended one without failures.
    fn retry_mark(&self) -> Option<&Pause> {
        self.pause.as_ref().filter(|pause| pause.failures == 0)
    }

    /// Has the queue woken if a limit ends early.
    pub(super) fn wait_for(&mut self, limit: AwaitedLimit) {
        self.awaited.insert(limit.name.clone(), limit);
    }
}

impl Delivery {
    /// Whether a failure to reach a server with this message may pause the domain.
    pub(super) fn may_pause(&self, mail: &DueMail, progress: &Progress) -> bool {
        !mail.is_caused_by_stranger && !self.has_several_routes(progress)
    }

    /// Whether the route depends on the sender. Then the domain is never paused: the oldest message would be tried again and again,
    /// and mail with a working route would expire behind it.
    fn has_several_routes(&self, progress: &Progress) -> bool {
        let config = &self.config;
        let by_sender = config.routes_by_sender() && !config.routes.contains_key(self.domain.as_str());
        by_sender || (progress.was_blocked && config.outbound.fallback.is_some())
    }

    /// There is no connection: the domain is paused, unless there never will be one or only this message is concerned.
    pub(super) async fn handle_unreachable(
        &self,
        mail: &DueMail,
        unreachable: Unreachable,
        progress: &mut Progress,
    ) -> Vec<Outcome> {
        let awaited = unreachable.awaited.as_deref();
        let pauses_domain = match (unreachable.until, awaited) {
            _ if unreachable.status.class == 5 => false,
            (_, Some(awaited)) if !is_whole_site(&awaited.name) => false,
            // Nothing was tried: the limit was there before this message, and holds for all mail.
            (Some(_), _) => !self.has_several_routes(progress),
            (None, _) => self.may_pause(mail, progress),
        };

        if pauses_domain {
            self.pause(&unreachable.why, unreachable.until, progress).await;
            if let Some(awaited) = awaited {
                progress.wait_for(awaited.clone());
            }
            return self.settle_late(mail, &unreachable.why);
        }

        if let (Some(_), Some(awaited)) = (unreachable.until, awaited) {
            progress.held_until = Some(retry_time_after_pause(
                &awaited.limit,
                self.node.clock.timestamp(),
            ));
            progress.wait_for(awaited.clone());
        }
        // No new pause replaces the mark, which would show the domain as paused.
        if progress.retry_mark().is_some() {
            progress.pause = None;
            self.propose_pause(None).await;
        }
        mail.for_all(Err(Failure::explained(
            unreachable.why.kind,
            unreachable.status,
            unreachable.why.text,
        )))
    }

    /// Pauses the domain, until a certain time if it is known.
    pub(super) async fn pause(&self, why: &Reason, until: Option<Timestamp>, progress: &mut Progress) {
        progress.summary.is_paused = true;
        let time = QueueTime::of(&self.node.clock);
        let now = time.system();
        let last = progress.pause.as_ref();
        let failures = last.map_or(0, |last| last.failures).saturating_add(1);
        let until = match until {
            Some(until) => until.min(now + LONGEST_RETRY),
            None => now + retry_wait(&self.config, failures),
        };
        // A pause that begins in the future does not hold. So one that a clock ahead has planned ends when the clock is corrected.
        let since = match last {
            Some(last) if !time.is_ahead() => last.since.min(now),
            _ => now,
        };

        tracing::info!(target: "angarium::queue", domain = %self.domain, %until, failures, %why, "paused");
        QUEUE_PAUSED.count(why.kind.name(), 1);
        self.propose_pause(Some(Pause {
            since,
            until,
            why: Reason::new(why.kind, truncate_for_record(why.text.clone())),
            failures,
        }))
        .await;
    }

    pub(super) async fn propose_pause(&self, pause: Option<Pause>) {
        let command = PauseDomain {
            tenant: self.tenant,
            domain: self.domain.clone(),
            pause,
        };
        if let Err(error) = self.node.propose(Command::PauseDomain(command)).await {
            tracing::warn!(target: "angarium::queue", domain = %self.domain, why = %error, "cannot record a pause");
        }
    }

    /// Whether a recipient of the message is returned if this attempt fails.
    pub(super) fn has_expired(&self, mail: &DueMail) -> bool {
        let time = QueueTime::of(&self.node.clock);
        mail.recipients.iter().any(|(_, recipient)| {
            time.tried_for(&mail.message, recipient, &self.config) >= self.config.outbound.expire
        })
    }

    /// While no server can be reached, senders are told of messages that are late, and get those back that have expired.
    pub(super) fn settle_late(&self, mail: &DueMail, why: &Reason) -> Vec<Outcome> {
        let message = &mail.message;
        let outbound = &self.config.outbound;
        let time = QueueTime::of(&self.node.clock);
        let text = format!("no mail server for {} can be reached: {why}", self.domain);
        let failure = Failure::explained(why.kind, NO_ANSWER, text);
        // The age of a misdated message is told from its attempts, so each of them must count.
        let is_misdated = time.is_misdated(message, &self.config);

        let mut outcomes = Vec::with_capacity(mail.recipients.len());
        for (_, recipient) in &mail.recipients {
            let tried_for = time.tried_for(message, recipient, &self.config);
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
