//! Decides what follows a failed delivery attempt: a retry, a delay notice, or a bounce. Also sends success reports to senders who
//! ask for them. RFC 3461, RFC 3464
//!
//! The store command that records the result of the attempt also queues the report to the sender, so both happen or neither does. A
//! report has the null return path `<>`, so an undeliverable report causes no further report.
//!
//! Forwarded mail that fails is [stored in the forwarding account or held in the queue](keeping), and the person for whom it was
//! forwarded gets a [`notice`]. Mail for root that fails is held, and its bounce goes to the operators, because a bounce to its
//! sender would take the route that has just failed.
//!
//! If an alias expands to several addresses, its success report says `expanded`: the sender must not learn who reads the alias.

mod dsn;
mod keeping;
mod notice;
mod privacy;

use config::Config;
use directory::{
    Directory,
    provider_senders::leads_to_provider,
    suppressions::{is_for_good, suppress},
};
use message::{
    address::ReversePath,
    dsn::DeliveryAction,
    fetched::FetchedMark,
    id::{MessageId, TenantId},
    time::Timestamp,
};
use runtime::node::Node;
use store::{
    command::{Accept, Settle},
    read::spool::SpoolView,
    record::{
        marks::ReportMark,
        reason::{Reason, ReasonKind},
        spool::{MAX_FACT_OCTETS, Route, SpoolMessage, SpoolRecipient},
        trail::Settlement,
    },
};

use self::{
    dsn::{DsnRecipient, DsnRecipientRole, NoDsnReason, UNVERIFIED},
    keeping::WhereKept,
};
use crate::{
    attempt::{Cause, DueRecipient, Failure, truncate_for_record},
    provenance::original_address,
    schedule::retry_wait,
    time::QueueTime,
};

/// Bytes that are left free at the end of a recorded failure reason, for remarks that are appended later.
const REASON_SUFFIX_BYTES: usize = 200;

/// Builds the store commands (`Settle`) that record a recipient as delivered, deferred, held or bounced after a delivery attempt.
/// Each command includes the delivery status notification (DSN) for the sender, if one is due.
#[derive(Clone, Copy)]
pub(crate) struct ResultCommandBuilder<'r> {
    /// Gives access to the store, the clock, the id generator and the thread pool.
    pub(crate) node: &'r Node,
    /// Resolves the sender's address, to route the DSN.
    pub(crate) directory: &'r Directory,
    /// The settings, for the retry schedule and the expiry of mail.
    pub(crate) config: &'r Config,
    /// The tenant whose queue holds the messages.
    pub(crate) tenant: TenantId,
    /// The supervision path of the delivering actor, which is recorded in the message's trail (delivery history).
    pub(crate) actor: &'r str,
}

impl ResultCommandBuilder<'_> {
    /// Builds the command that records the result of an attempt, without a DSN to the sender.
    pub(crate) fn build_result_command(
        &self,
        recipient: DueRecipient,
        attempt: u32,
        settlement: Settlement,
    ) -> Settle {
        Settle {
            tenant: self.tenant,
            message: recipient.message,
            recipient: recipient.number,
            attempt,
            settlement,
            route: None,
            actor: self.actor.to_owned(),
            accept: None,
        }
    }

    /// Builds the command that records a failed attempt, together with the bounce or delay notice if the sender must get one.
    ///
    /// An undeliverable message is held for an administrator if its sender cannot be notified.
    pub(crate) async fn build_failure_command(
        &self,
        recipient: DueRecipient,
        attempt: u32,
        failure: &Failure,
    ) -> Settle {
        // The future is boxed, so that this rare path does not enlarge the future of each successful delivery.
        let (mut settlement, accept) = Box::pin(self.decide_after_failure(recipient, attempt, failure)).await;
        if let Some(report) = &accept
            && let Settlement::Deferred { why, .. } | Settlement::Bounced { why } | Settlement::Held { why } =
                &mut settlement
        {
            why.text += &ReportMark::new(report.spooled.message).to_string();
        }

        Settle {
            accept,
            ..self.build_result_command(recipient, attempt, settlement)
        }
    }

    /// Builds the command that records that a mailing list has refused a post, with the bounce to the sender. If the sender cannot
    /// be notified, the post is dropped and not held as in [`Self::build_failure_command`], because no administrator wants it. Mail
    /// for root is still held.
    pub(crate) async fn build_list_refusal_command(
        &self,
        recipient: DueRecipient,
        attempt: u32,
        failure: &Failure,
    ) -> Settle {
        let mut settle = self.build_failure_command(recipient, attempt, failure).await;
        let view = Box::pin(recipient.read_queue_records(self.node, self.tenant)).await;
        if view.is_ok_and(|view| view.is_some_and(|view| self.is_kept_for_root(&view, failure))) {
            return settle;
        }

        if let Settlement::Held { why } = settle.settlement {
            settle.settlement = Settlement::Bounced { why };
        }
        settle
    }

    /// Whether an undeliverable message must stay in the queue because it is addressed to the system user root. Such mail bounces
    /// only when an administrator bounces it by hand.
    fn is_kept_for_root(&self, view: &SpoolView, failure: &Failure) -> bool {
        let named = original_address(&view.recipient);
        let directory = self.directory.snapshot();

        failure.kind != ReasonKind::Operator
            && !matches!(view.recipient.route, Route::Webhook(_))
            && directory.is_mail_for_root(&view.message.reverse_path, &named, &view.recipient.address)
    }

    /// Decides what becomes of a recipient after a failed attempt, and writes the DSN that goes with the decision.
    ///
    /// 1. A temporary failure defers the recipient until `outbound.expire` has passed. After `outbound.warn_after` the sender gets
    ///    one delay notice.
    /// 2. An address that no longer exists goes on the suppression list.
    /// 3. Forwarded mail and mail for root that has failed permanently is kept.
    /// 4. Other mail bounces. It is held if its sender is unverified, and deferred if the bounce cannot be written now.
    async fn decide_after_failure(
        &self,
        recipient: DueRecipient,
        attempt: u32,
        failure: &Failure,
    ) -> (Settlement, Option<Accept>) {
        let outbound = &self.config.outbound;
        let time = QueueTime::of(&self.node.clock);
        let next_due = time.system() + retry_wait(self.config, attempt);

        let mut text = failure.cause.to_string();
        text.truncate(text.floor_char_boundary(MAX_FACT_OCTETS - REASON_SUFFIX_BYTES));
        let mut why = Reason::new(failure.kind, text);
        let deferred = |why| (Settlement::Deferred { next_due, why }, None);

        let Ok(Some(view)) = recipient.read_queue_records(self.node, self.tenant).await else {
            // The recipient has left the queue or cannot be read, so the store will reject whatever result is returned here.
            return deferred(why);
        };

        if let Some(exemption) = self.reason_never_to_expire(&view, failure) {
            return deferred(why.and(exemption));
        }

        // A permanent failure bounces at once. A temporary one is retried until the message expires. RFC 5321 §4.5.4.1
        let tried_for = time.time_spent_trying(&view.message, &view.recipient, self.config);
        let action = if failure.status.class == 5 {
            DeliveryAction::Failed
        } else if tried_for >= outbound.expire {
            why = why.and(format_args!("tried for {:?} (outbound.expire)", outbound.expire));
            DeliveryAction::Failed
        } else if tried_for >= outbound.warn_after && needs_delay_notice(&view.message, &view.recipient) {
            DeliveryAction::Delayed(time.expiry(&view.message, &view.recipient, self.config))
        } else {
            return deferred(why);
        };

        // The provider of a connected (external) account was chosen by one user, so its replies must not suppress an address for
        // the whole tenant.
        let is_trusted = !leads_to_provider(&view.recipient.route);
        if is_trusted && is_for_good(failure.status) && matches!(failure.cause, Cause::Reply { .. }) {
            suppress(self.node, self.tenant, &view.recipient.address, why.clone()).await;
        }

        if matches!(action, DeliveryAction::Failed) {
            match self.keep_failed_forward(recipient.message, &view, failure).await {
                Ok(WhereKept::Nowhere) if self.is_kept_for_root(&view, failure) => {
                    return self.hold_for_root(recipient.message, &view, failure, why).await;
                }
                Ok(WhereKept::Nowhere) => {}
                Ok(WhereKept::InAccount) => {
                    let why = why.and("the account that has forwarded it has a copy, or one is queued");
                    return (Settlement::Bounced { why }, None);
                }
                Ok(WhereKept::Held) => {
                    return self
                        .hold_failed_forward(recipient.message, &view, failure, why)
                        .await;
                }
                Err(error) => {
                    let text = truncate_for_record(format!("{why}; cannot keep it: {}", error.message));
                    return deferred(Reason::new(why.kind, text));
                }
            }
        }

        let report = self
            .write_report_to_sender(recipient.message, &view, action, Some(failure))
            .await;
        match (action, report) {
            (DeliveryAction::Delayed(_), report) => (Settlement::Deferred { next_due, why }, report.ok()),
            (_, Ok(report)) => (Settlement::Bounced { why }, Some(report)),
            (_, Err(NoDsnReason::Pointless(reason))) => {
                let why = why.and(format_args!("no report: {reason}"));
                (Settlement::Bounced { why }, None)
            }
            (_, Err(NoDsnReason::Unverified)) => {
                let why = why.and(format_args!("no report: {UNVERIFIED}"));
                (Settlement::Held { why }, None)
            }
            (_, Err(NoDsnReason::NotNow(reason))) => {
                deferred(why.and(format_args!("cannot report it: {reason}")))
            }
        }
    }

    /// Returns why a recipient is retried without a time limit after this failure, or `None` if the usual expiry applies.
    fn reason_never_to_expire(&self, view: &SpoolView, failure: &Failure) -> Option<&'static str> {
        if matches!(view.recipient.route, Route::Archive(_)) {
            return Some("a copy for the archive is never given up");
        }
        if failure.status.class == 5 {
            return None;
        }

        if FetchedMark::of_fields(&view.message.screening.fields).is_some() {
            return Some("mail from a connected account is never given up");
        }
        // The bounce of mail for root would go to root too, and fail in the same way.
        if self.directory.snapshot().is_root_address(&view.recipient.address) {
            return Some("mail for root is never given up");
        }
        None
    }

    /// Holds undeliverable mail for root in the queue, and sends the bounce to the operators if that is possible.
    async fn hold_for_root(
        &self,
        message: MessageId,
        view: &SpoolView,
        failure: &Failure,
        why: Reason,
    ) -> (Settlement, Option<Accept>) {
        let why = why.and("mail for root is kept");
        let Some((address, tenant, routes)) = self.directory.snapshot().operators_behind_root() else {
            let why = why.and("there is no operator to tell");
            return (Settlement::Held { why }, None);
        };

        let operators = DsnRecipient {
            address: &address,
            tenant,
            routes,
            role: DsnRecipientRole::Operator,
        };
        let report = self.write_report_for(operators, message, view, DeliveryAction::Failed, Some(failure));
        match report.await {
            Ok(report) => (Settlement::Held { why }, Some(report)),
            Err(missing) => hold_without_report(&why, missing),
        }
    }

    /// Holds undeliverable forwarded mail in the queue. The sender gets a bounce if possible, but no second bounce when the mail
    /// fails again after a release.
    async fn hold_failed_forward(
        &self,
        message: MessageId,
        view: &SpoolView,
        failure: &Failure,
        why: Reason,
    ) -> (Settlement, Option<Accept>) {
        let why = why.and("forwarded mail is kept");
        if view.recipient.warned {
            return (Settlement::Held { why }, None);
        }

        let report = self.write_report_to_sender(message, view, DeliveryAction::Failed, Some(failure));
        match report.await {
            Ok(report) => (Settlement::Held { why }, Some(report)),
            Err(missing) => hold_without_report(&why, missing),
        }
    }
}

/// Builds the attempt result that puts an undeliverable message on hold, with a remark on why no bounce was sent.
fn hold_without_report(why: &Reason, missing: NoDsnReason) -> (Settlement, Option<Accept>) {
    let missing = match missing {
        NoDsnReason::Pointless(reason) => reason.to_owned(),
        NoDsnReason::Unverified => UNVERIFIED.to_owned(),
        NoDsnReason::NotNow(reason) => reason,
    };
    let why = Reason::new(
        why.kind,
        truncate_for_record(format!("{why}; no report: {missing}")),
    );
    (Settlement::Held { why }, None)
}

/// Whether the sender is still owed a delay notice for this recipient, should the message become late.
pub(crate) fn needs_delay_notice(message: &SpoolMessage, recipient: &SpoolRecipient) -> bool {
    // Only local users get delay notices. Senders on other servers get only bounces.
    let is_known = message.login.is_some() && message.reverse_path != ReversePath::Null;
    let is_wanted = DeliveryAction::Delayed(Timestamp::EPOCH).is_wanted(recipient.options.notify);
    is_known && is_wanted && !recipient.warned
}

#[cfg(test)]
mod tests;
