//! Records the outcomes of attempts in the store.

use std::{pin::Pin, sync::Arc};

use message::dsn::DeliveryAction;
use runtime::node::OVERLOAD_PAUSE;
use store::{
    apply::Rejected,
    command::{Command, Proposal, Settle, Spooled},
    propose::{Answer, ProposeError},
    record::{trail::Settlement, webhook::webhook_of},
};
use telemetry::QUEUE_WEBHOOKS_DELIVERED;
use tokio::time::sleep;

use super::{Delivery, DeliverySummary, DueMail, Outcome};
use crate::{
    attempt::{DueRecipient, log_settled},
    bounce::Settler,
    forwarded::junk::hold_junk,
};

/// A command, and the answer of the store to come.
pub(super) type Proposed = (Arc<Settle>, Pin<Box<dyn Future<Output = Answer> + Send>>);

impl Delivery {
    /// The outcomes in place of an attempt, if a recipient would get forwarded junk. Other recipients stay due.
    pub(super) fn hold_junk(&self, mail: &DueMail) -> Option<Vec<Outcome>> {
        if mail.message.login.is_some() {
            return None;
        }

        let directory = self.directory.snapshot();
        let mut outcomes = Vec::new();
        for (_, recipient) in &mail.recipients {
            let hold = hold_junk(&self.config, &directory, self.tenant, &mail.message, recipient);
            outcomes.push(hold.map(Ok));
        }
        if outcomes.iter().any(Option::is_some) {
            Some(outcomes)
        } else {
            None
        }
    }

    /// Records what happened. After a power cut before that is done, the message is sent again. If the next server
    /// `lacks_dsn`, this one sends the reports of success. RFC 3461 §5.2.2
    ///
    /// `held_until` replaces the retry schedule for a message that a pause has kept from being tried.
    pub(super) async fn record(
        &self,
        mail: &DueMail,
        outcomes: Vec<Outcome>,
        lacks_dsn: bool,
        held_until: Option<message::Timestamp>,
    ) -> Vec<Proposed> {
        let settler = Settler {
            node: &self.node,
            directory: &self.directory,
            config: &self.config,
            tenant: self.tenant,
            actor: &self.actor,
        };

        let mut proposed: Vec<Proposed> = Vec::with_capacity(outcomes.len());
        for ((number, recipient), outcome) in mail.recipients.iter().zip(outcomes) {
            let attempt = recipient.attempts.saturating_add(1);
            let due = DueRecipient {
                message: mail.id,
                number: *number,
            };
            let mut settle = match outcome {
                Some(Ok(settlement)) => settler.settle(due, attempt, settlement),
                Some(Err(failure)) => settler.settle_failure(due, attempt, &failure).await,
                None => continue,
            };

            if let (Settlement::Deferred { next_due, .. }, Some(until)) = (&mut settle.settlement, held_until)
            {
                *next_due = until;
            }
            let is_delivered = matches!(settle.settlement, Settlement::Delivered { .. });
            if is_delivered && lacks_dsn && DeliveryAction::Relayed.is_wanted(recipient.options.notify) {
                settle.accept = settler.success_report(due, DeliveryAction::Relayed).await;
            }

            let settle = Arc::new(settle);
            let answer = Box::pin(self.propose(&settle));
            proposed.push((settle, answer));
        }
        proposed
    }

    /// Queues the command at once, so that the next message is sent while the store syncs.
    fn propose(&self, settle: &Arc<Settle>) -> impl Future<Output = Answer> + Send + use<> {
        let id = self.node.ids.id();
        let at = self.node.clock.timestamp();
        let first = self
            .node
            .store
            .propose(Proposal::new(id, at, Command::Settle(Settle::clone(settle))));

        // In the task that outlives the queue: if the result were lost with it, the message would be sent again.
        let store = self.node.store.clone();
        let repeated = Arc::clone(settle);
        let answer = async move {
            let mut answer = first.await;
            while matches!(answer, Err(ProposeError::Overloaded)) {
                sleep(OVERLOAD_PAUSE).await;
                let proposed =
                    store.propose(Proposal::new(id, at, Command::Settle(Settle::clone(&repeated))));
                answer = proposed.await;
            }
            answer
        };
        self.pool.uncommitted().track(settle.message, answer)
    }

    /// Waits for the commands of a message, and notes whether it needs another delivery.
    pub(super) async fn confirm_all(
        &self,
        mail: &DueMail,
        proposed: Vec<Proposed>,
        summary: &mut DeliverySummary,
    ) {
        // Recipients that are left after a success belong in a further transaction.
        let has_rest = proposed.len() < mail.recipients.len()
            && proposed
                .iter()
                .any(|(settle, _)| matches!(settle.settlement, Settlement::Delivered { .. }));
        let mut is_settled = has_rest || proposed.len() == mail.recipients.len();
        for (settle, answer) in proposed {
            is_settled &= self.confirm(mail, settle, answer.await).await;
        }

        if is_settled && (mail.has_more || has_rest) {
            summary.again.push(mail.id);
        }
        summary.is_unsettled |= !is_settled;
    }

    /// Returns whether the command was applied.
    async fn confirm(&self, mail: &DueMail, mut settle: Arc<Settle>, mut answer: Answer) -> bool {
        let is_delivered = matches!(settle.settlement, Settlement::Delivered { .. });
        let error = loop {
            match answer {
                // It does not count as mail.
                Ok(_) if is_delivered && webhook_of(&self.domain).is_some() => {
                    QUEUE_WEBHOOKS_DELIVERED.count(1);
                    return true;
                }
                Ok(_) => {
                    let begun = mail.message.first_due();
                    log_settled(&settle, begun, self.node.clock.timestamp());
                    return true;
                }

                // If it was applied after all, the repetition is rejected.
                Err(ProposeError::Unknown) if self.node.cluster.is_some() => sleep(OVERLOAD_PAUSE).await,
                Err(error @ ProposeError::Rejected(Rejected::Stale(_))) if is_delivered => {
                    // An administrator has released the message meanwhile: it must not be sent again.
                    match self.next_attempt(&settle).await {
                        Some(next) if next > settle.attempt => Arc::make_mut(&mut settle).attempt = next,
                        _ => break error,
                    }
                }
                Err(error) => break error,
            }
            answer = self.propose(&settle).await;
        };

        if let Some(report) = settle.accept.as_ref().filter(|accept| !accept.is_sharing()) {
            let Spooled { tenant, blob, .. } = &*report.spooled;
            self.node.store.discard_blob(*tenant, blob);
        }

        let message = mail.id;
        let recipient = settle.recipient.get();
        match error {
            // Nothing was sent, and the trail has the change: the message was held, released or deleted, or its webhook deleted.
            ProposeError::Rejected(Rejected::Stale(_)) if !is_delivered => {
                tracing::info!(target: "angarium::queue", %message, recipient, "the queue entry was changed or deleted during a failed attempt");
            }
            error => {
                tracing::error!(target: "angarium::queue", %message, recipient, why = %error, "cannot record the result of an attempt");
            }
        }
        false
    }

    async fn next_attempt(&self, settle: &Settle) -> Option<u32> {
        let recipient = DueRecipient {
            message: settle.message,
            number: settle.recipient,
        };
        let found = recipient.read(&self.node, self.tenant).await.ok()??;
        found.recipient.attempts.checked_add(1)
    }
}
