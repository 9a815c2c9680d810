//! Records the outcomes of remote delivery attempts in the store.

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
    attempt::{DueRecipient, log_attempt_result},
    bounce::ResultCommandBuilder,
    forwarded::junk::hold_junk,
};

/// The command that records one recipient's result, already submitted to the store, with the future of the store's answer.
pub(super) type SubmittedResult = (Arc<Settle>, Pin<Box<dyn Future<Output = Answer> + Send>>);

impl Delivery {
    /// Returns the outcomes that quarantine forwarded junk instead of sending it, or `None` if no recipient would get such junk.
    /// The message's other recipients stay due.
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

    /// Submits the outcome for each recipient to the store, without waiting for the commit. After a power cut before the commit,
    /// the message is sent again. If the next server `lacks_dsn`, this server sends the success reports itself. RFC 3461 §5.2.2
    ///
    /// `held_until` overrides the retry schedule for a message that a receiving site's pause has kept from being tried.
    pub(super) async fn submit_outcomes(
        &self,
        mail: &DueMail,
        outcomes: Vec<Outcome>,
        lacks_dsn: bool,
        held_until: Option<message::Timestamp>,
    ) -> Vec<SubmittedResult> {
        let builder = ResultCommandBuilder {
            node: &self.node,
            directory: &self.directory,
            config: &self.config,
            tenant: self.tenant,
            actor: &self.actor,
        };

        let mut proposed: Vec<SubmittedResult> = Vec::with_capacity(outcomes.len());
        for ((number, recipient), outcome) in mail.recipients.iter().zip(outcomes) {
            let attempt = recipient.attempts.saturating_add(1);
            let due = DueRecipient {
                message: mail.id,
                number: *number,
            };
            let mut settle = match outcome {
                Some(Ok(settlement)) => builder.build_result_command(due, attempt, settlement),
                Some(Err(failure)) => builder.build_failure_command(due, attempt, &failure).await,
                None => continue,
            };

            if let (Settlement::Deferred { next_due, .. }, Some(until)) = (&mut settle.settlement, held_until)
            {
                *next_due = until;
            }
            let is_delivered = matches!(settle.settlement, Settlement::Delivered { .. });
            if is_delivered && lacks_dsn && DeliveryAction::Relayed.is_wanted(recipient.options.notify) {
                settle.accept = builder.write_success_report(due, DeliveryAction::Relayed).await;
            }

            let settle = Arc::new(settle);
            let answer = Box::pin(self.submit_result_command(&settle));
            proposed.push((settle, answer));
        }
        proposed
    }

    /// Submits the command immediately and returns the future of its answer, so that the next message is sent while the store syncs
    /// to disk.
    fn submit_result_command(&self, settle: &Arc<Settle>) -> impl Future<Output = Answer> + Send + use<> {
        let id = self.node.ids.id();
        let at = self.node.clock.timestamp();
        let first = self
            .node
            .store
            .propose(Proposal::new(id, at, Command::Settle(Settle::clone(settle))));

        // If the store is overloaded, the command is submitted again by a task that outlives the queue actor. If the result were
        // lost with the queue, the message would be sent again.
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
        self.pool.uncommitted_results().track(settle.message, answer)
    }

    /// Waits until the store has committed the results for a message, and notes in `summary` (the delivery task's report to its
    /// queue) whether the message needs another delivery.
    pub(super) async fn wait_for_all_commits(
        &self,
        mail: &DueMail,
        proposed: Vec<SubmittedResult>,
        summary: &mut DeliverySummary,
    ) {
        // If the server has accepted the message but some recipients have no result, the server wants those recipients in another
        // SMTP transaction (too many recipients).
        let has_rest = proposed.len() < mail.recipients.len()
            && proposed
                .iter()
                .any(|(settle, _)| matches!(settle.settlement, Settlement::Delivered { .. }));
        let mut is_settled = has_rest || proposed.len() == mail.recipients.len();
        for (settle, answer) in proposed {
            is_settled &= self.wait_for_commit(mail, settle, answer.await).await;
        }

        if is_settled && (mail.has_more || has_rest) {
            summary.again.push(mail.id);
        }
        summary.is_unsettled |= !is_settled;
    }

    /// Waits until the store has committed one recipient's result, resubmitting the command where that is safe. Returns whether the
    /// command was applied.
    async fn wait_for_commit(&self, mail: &DueMail, mut settle: Arc<Settle>, mut answer: Answer) -> bool {
        let is_delivered = matches!(settle.settlement, Settlement::Delivered { .. });
        let error = loop {
            match answer {
                // A webhook event has its own metric, and does not count as delivered mail.
                Ok(_) if is_delivered && webhook_of(&self.domain).is_some() => {
                    QUEUE_WEBHOOKS_DELIVERED.count(1);
                    return true;
                }
                Ok(_) => {
                    let begun = mail.message.first_due();
                    log_attempt_result(&settle, begun, self.node.clock.timestamp());
                    return true;
                }

                // It is unknown whether the store has committed the result, so submit the command again. If the first command was
                // applied after all, the store rejects the repetition.
                Err(ProposeError::Unknown) if self.node.cluster.is_some() => sleep(OVERLOAD_PAUSE).await,
                Err(error @ ProposeError::Rejected(Rejected::Stale(_))) if is_delivered => {
                    // An administrator has released the message meanwhile, which used up the attempt number. Record the delivery
                    // under the next number, so that the message is not sent again.
                    match self.read_next_attempt_number(&settle).await {
                        Some(next) if next > settle.attempt => Arc::make_mut(&mut settle).attempt = next,
                        _ => break error,
                    }
                }
                Err(error) => break error,
            }
            answer = self.submit_result_command(&settle).await;
        };

        if let Some(report) = settle.accept.as_ref().filter(|accept| !accept.is_sharing()) {
            let Spooled { tenant, blob, .. } = &*report.spooled;
            self.node.store.discard_blob(*tenant, blob);
        }

        let message = mail.id;
        let recipient = settle.recipient.get();
        match error {
            // This is harmless: nothing was delivered, and the trail (delivery history) shows the change. The message was held,
            // released or deleted, or its webhook was deleted.
            ProposeError::Rejected(Rejected::Stale(_)) if !is_delivered => {
                tracing::info!(target: "angarium::queue", %message, recipient, "the queue entry was changed or deleted during a failed attempt");
            }
            error => {
                tracing::error!(target: "angarium::queue", %message, recipient, why = %error, "cannot record the result of an attempt");
            }
        }
        false
    }

    async fn read_next_attempt_number(&self, settle: &Settle) -> Option<u32> {
        let recipient = DueRecipient {
            message: settle.message,
            number: settle.recipient,
        };
        let found = recipient
            .read_queue_records(&self.node, self.tenant)
            .await
            .ok()??;
        found.recipient.attempts.checked_add(1)
    }
}
