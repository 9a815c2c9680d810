//! Code that local and remote delivery attempts share: the due recipient, failures, crash counts, and metrics.

use std::{fmt, sync::Arc};

use invariant::Invariant;
use message::{
    dsn::{Diagnosis, EnhancedCode},
    id::{MessageId, TenantId},
    time::Timestamp,
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    command::Settle,
    read::spool::{self, SpoolView},
    record::{
        marks::ReplyMark,
        reason::{Reason, ReasonKind},
        spool::{MAX_FACT_OCTETS, RecipientNumber},
        trail::Settlement,
    },
};
use supervision::{Context, CrashReport, Subject};
use telemetry::{
    QUEUE_BOUNCED, QUEUE_DEFERRED, QUEUE_DELIVERIES_TIME, QUEUE_HELD, QUEUE_RECIPIENTS_DELIVERED,
};

/// The status of a recipient whose account or address does not exist. RFC 3463 §3.2
pub(crate) const NO_SUCH_ADDRESS: EnhancedCode = EnhancedCode::new(5, 1, 1);

/// The enhanced status code after an internal error of this server. RFC 3463 §3.4
const LOCAL_ERROR: EnhancedCode = EnhancedCode::new(4, 3, 0);

/// Identifies one recipient of a queued message whose next delivery attempt is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DueRecipient {
    /// The id of the queued message.
    pub message: MessageId,
    /// The recipient's index in the message's envelope, counted from 0.
    pub number: RecipientNumber,
}

impl DueRecipient {
    /// Reads the stored queue records of the message and of this recipient. Returns `None` if the recipient has left the queue.
    pub(crate) async fn read_queue_records(
        self,
        node: &Node,
        tenant: TenantId,
    ) -> Result<Option<SpoolView>, Problem> {
        node.try_read(move |store| spool::recipient(&store.snapshot(), tenant, self.message, self.number))
            .await
    }
}

/// A failed delivery attempt: its category, its status code and its cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The category of the failure, by which metrics count and `queue list --why` filters.
    pub(crate) kind: ReasonKind,
    /// The enhanced status code. With class 4 (temporary) the attempt is retried until the message expires; with class 5
    /// (permanent) the message bounces.
    pub(crate) status: EnhancedCode,
    /// The explanation of the failure, and whether the sender may read it.
    pub(crate) cause: Cause,
}

impl Failure {
    /// Creates a failure whose reason is quoted in the bounce to the sender.
    pub(crate) fn explained(kind: ReasonKind, status: EnhancedCode, reason: impl ToString) -> Self {
        let cause = Cause::Explained(reason.to_string());
        Self { kind, status, cause }
    }

    /// Creates a failure whose reason only administrators see.
    pub(crate) fn internal(kind: ReasonKind, status: EnhancedCode, reason: impl ToString) -> Self {
        let cause = Cause::Internal(reason.to_string());
        Self { kind, status, cause }
    }

    /// Creates the temporary failure for an internal error of this server, so that the attempt is retried later.
    pub(crate) fn local_error(reason: impl ToString) -> Self {
        Self::internal(ReasonKind::LocalError, LOCAL_ERROR, reason)
    }
}

/// The cause of a failed attempt, which is recorded in the message's trail (its delivery history).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Another server has refused the message.
    Reply {
        /// The name or IP address of the server that refused the message.
        host: String,
        /// The SMTP reply on one line, including its reply code and enhanced status code.
        reply: String,
    },
    /// This server itself has found the problem, and the bounce quotes this explanation to the sender.
    Explained(String),
    /// A reason for administrators only. The bounce tells the sender just the status code.
    Internal(String),
}

impl Cause {
    /// The part of the cause that a bounce may show to the sender, if any.
    pub(crate) fn diagnosis(&self) -> Option<Diagnosis<'_>> {
        match self {
            Self::Reply { host, reply } => {
                // The Remote-MTA field of a bounce holds only the host name, so cut off the IP address that follows it.
                // RFC 3464 §2.3.5
                let host = host
                    .split(' ')
                    .next()
                    .expect_or(host, "a split has a first piece");
                Some(Diagnosis::Reply { host, reply })
            }
            Self::Explained(reason) => Some(Diagnosis::Reason(reason)),
            Self::Internal(_) => None,
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reply { host, reply } => write!(f, "{}", ReplyMark::new(host, reply)),
            Self::Explained(reason) | Self::Internal(reason) => f.write_str(reason),
        }
    }
}

/// The key under which the supervisor counts the actor crashes that one mail message has caused.
pub(crate) fn crash_count_key(message: MessageId) -> Subject {
    Subject::new("message", u128::from_be_bytes(message.id().to_bytes()))
}

/// The panics that one message has caused in deliveries. Deliveries that were killed from outside do not count.
pub(crate) struct Crashes {
    pub(crate) count: u32,
    last: Option<Arc<CrashReport>>,
}

impl Crashes {
    pub(crate) fn caused_by(ctx: &Context<impl Send + 'static>, message: MessageId) -> Self {
        let count = ctx.crashes(crash_count_key(message));
        let last = if count > 0 {
            ctx.last_crash(crash_count_key(message))
        } else {
            None
        };
        Self { count, last }
    }

    /// Builds the attempt result that puts the message on hold for an administrator, after too many crashes. The reason quotes the
    /// last crash, because `crash list` forgets crashes at a restart.
    pub(crate) fn build_hold_result(&self) -> Settlement {
        let mut text = format!("{} deliveries crashed on this message", self.count);
        if let Some(last) = &self.last {
            text += &format!("; the last in {} with {last}", last.path);
        }

        Settlement::Held {
            why: Reason::new(ReasonKind::Crashed, truncate_for_record(text)),
        }
    }
}

/// The attempt result to record for a recipient whose configured route discards mail.
pub(crate) fn discarded_by_route() -> Settlement {
    Settlement::Delivered {
        reply: "discarded by a route of the configuration".to_owned(),
    }
}

/// Cuts a reason or an SMTP reply to the longest text that a store record can hold.
pub(crate) fn truncate_for_record(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(MAX_FACT_OCTETS));
    text
}

pub(crate) fn count_delivered(first_due: Timestamp, now: Timestamp) {
    QUEUE_RECIPIENTS_DELIVERED.count(1);
    QUEUE_DELIVERIES_TIME.took(now.since(first_due));
}

/// Updates the metrics and writes the log line for the result of a delivery attempt.
pub(crate) fn log_attempt_result(settle: &Settle, first_due: Timestamp, now: Timestamp) {
    let message = settle.message;
    let recipient = settle.recipient.get();
    let attempt = settle.attempt;

    match &settle.settlement {
        Settlement::Delivered { reply } => {
            count_delivered(first_due, now);
            tracing::info!(target: "angarium::message", %message, recipient, attempt, reply, "delivered");
        }
        Settlement::Deferred { next_due, why } => {
            QUEUE_DEFERRED.count(why.kind.name(), 1);
            tracing::info!(target: "angarium::message", %message, recipient, attempt, until = %next_due, %why, "deferred");
        }
        Settlement::Bounced { why } => {
            QUEUE_BOUNCED.count(why.kind.name(), 1);
            tracing::info!(target: "angarium::message", %message, recipient, attempt, %why, "bounced");
        }
        Settlement::Held { why } => {
            QUEUE_HELD.count(why.kind.name(), 1);
            tracing::warn!(target: "angarium::message", %message, recipient, attempt, %why, "held");
        }
    }
}
