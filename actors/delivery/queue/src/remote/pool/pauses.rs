//! Begins, checks and ends the pauses during which a receiving site (the mail servers of one provider) gets no mail from us.
//!
//! Each pause has one record: the [`Site`]'s own record if the pause is for all mail, and otherwise a record for that class of
//! [`TrafficClass`]. Queues only remember until when they need not ask again, and [`waiters`](super::waiters) wakes them if the pause
//! ends earlier.

use message::Timestamp;
use smtp::client::{DeliveryFailure, RecipientResult};
use store::record::{
    outbound::SiteLimit,
    reason::{Reason, ReasonKind},
};

use super::{ConnectionPool, Lease};
use crate::{
    remote::{
        connection::Connection,
        shaping::Shaping,
        site::Site,
        target::Unreachable,
        traffic::{AwaitedLimit, MailOrigin, TrafficClass},
    },
    replies::{Scope, asks_for_long_pause, classify_refusal},
};

/// Finds the class of mail that the replies for a message ask us to slow down, if any, and returns it with the reply.
pub(super) fn find_blamed_traffic<'m>(
    connection: &Connection,
    results: &[RecipientResult],
    origin: MailOrigin<'m>,
) -> Option<(TrafficClass<'m>, Reason)> {
    let is_taken = results.iter().any(Result::is_ok);
    results.iter().find_map(|result| {
        let (refusal, reply) = match result {
            Err(DeliveryFailure::Refused(phase, reply)) => {
                (classify_refusal(*phase, reply, false), reply.to_string())
            }
            Err(DeliveryFailure::Unsent) if !is_taken => {
                (connection.last_refusal?, connection.failure().to_owned())
            }
            _ => return None,
        };
        // A server that accepts the message for another recipient does not object to the sender's domain, so such a refusal is not
        // counted.
        if refusal.wants_further_transaction || (is_taken && refusal.scope == Scope::SenderDomain) {
            return None;
        }
        let traffic = origin.class_blamed_by(refusal)?;
        Some((traffic, Reason::new(ReasonKind::Throttled, reply)))
    })
}

impl ConnectionPool {
    /// Whether a pause at the receiving site forbids sending a message with this sender domain and kind (submitted or forwarded)
    /// over a connection that is already open.
    pub(in crate::remote) fn is_paused(&self, lease: &Lease, origin: MailOrigin<'_>) -> bool {
        self.check_pauses(&lease.permit.site, origin).is_err()
    }

    /// Fails if the receiving site is paused for all mail, or for a class of mail to which the message belongs, such as forwarded
    /// mail or the mail of one sending domain.
    pub(super) fn check_pauses(&self, site: &Site, origin: MailOrigin<'_>) -> Result<(), Unreachable> {
        let now = self.0.node.clock.timestamp();
        if let Some(limit) = site.active_pause(now) {
            return Err(Unreachable::paused(site.name(), TrafficClass::All, limit));
        }
        if self.0.partial_pauses.is_empty() {
            return Ok(());
        }

        for traffic in origin.separately_pausable_classes() {
            let shaping = Shaping::new(self.0.partial_pauses.get(&traffic.store_key_at(site.name())));
            if shaping.active_pause(now).is_some() {
                return Err(Unreachable::paused(site.name(), traffic, shaping.limit));
            }
        }
        Ok(())
    }

    /// Counts the failure of an attempt that began at `begun` against a class of mail (all mail, forwarded mail, or the mail of one
    /// sending domain), which may pause that class. Returns the receiving site's throttling record if the failure counts against
    /// all mail.
    pub(super) async fn count_failure(
        &self,
        site: &Site,
        traffic: TrafficClass<'_>,
        begun: Timestamp,
        why: Reason,
    ) -> Option<AwaitedLimit> {
        let node = &self.0.node;
        let wants_long_pause = asks_for_long_pause(&why.text);
        let name = traffic.store_key_at(site.name());
        if traffic == TrafficClass::All {
            site.record_failure(node, begun, why, wants_long_pause).await;
            let limit = site.limit();
            return Some(AwaitedLimit { name, limit });
        }

        let now = node.clock.timestamp();
        let mut shaping = Shaping::new(self.0.partial_pauses.get(&name));
        // Messages that were already in flight when the pause began do not prolong the pause.
        if shaping.active_pause(now).is_some() || !shaping.record_failure(begun, now, why, wants_long_pause) {
            return None;
        }
        if let Some(SiteLimit { until, why, .. }) = shaping.active_pause(now) {
            tracing::info!(target: "angarium::outbound", site = site.name(), mail = %traffic, %until, %why, "holding back some mail for a site");
        }
        self.0.partial_pauses.insert(node, &name, shaping.limit).await;
        None
    }

    /// After a receiving site has accepted a message, clears the failure counts and pauses of every class of mail to which the
    /// message belongs.
    pub(super) async fn count_success(&self, site: &Site, origin: MailOrigin<'_>) {
        let node = &self.0.node;
        let mut had_failed = site.record_success(node).await;
        if !self.0.partial_pauses.is_empty() {
            for traffic in origin.separately_pausable_classes() {
                let name = traffic.store_key_at(site.name());
                had_failed |= self.0.partial_pauses.remove(node, &name).await;
            }
        }

        if had_failed {
            self.request_waiter_check();
        }
    }

    /// Ends the pauses that apply to a message and began before an administrator's `queue retry`. Their failure counts remain, so
    /// the next refusal begins a new pause.
    pub(super) async fn end_pauses(&self, site: &Site, origin: MailOrigin<'_>, retried_at: Timestamp) {
        let node = &self.0.node;
        let mut has_ended = site.end_pause(node, retried_at).await;
        for traffic in origin.separately_pausable_classes() {
            let name = traffic.store_key_at(site.name());
            let mut shaping = Shaping::new(self.0.partial_pauses.get(&name));
            if shaping.end_pause(retried_at, node.clock.timestamp()) {
                self.0.partial_pauses.insert(node, &name, shaping.limit).await;
                has_ended = true;
            }
        }

        if has_ended {
            tracing::info!(target: "angarium::outbound", site = site.name(), "a retry has ended the pause at a site");
            self.request_waiter_check();
        }
    }
}
