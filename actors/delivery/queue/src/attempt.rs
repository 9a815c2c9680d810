//! What local and remote delivery attempts share: the recipient, failures, the count of crashes, and metrics.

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

/// The status after an error of this server. RFC 3463 §3.4
const LOCAL_ERROR: EnhancedCode = EnhancedCode::new(4, 3, 0);

/// A recipient that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DueRecipient {
    /// The message.
    pub message: MessageId,
    /// The number of the recipient in its envelope.
    pub number: RecipientNumber,
}

impl DueRecipient {
    /// Its records in the spool; `None` if it is done.
    pub(crate) async fn read(self, node: &Node, tenant: TenantId) -> Result<Option<SpoolView>, Problem> {
        node.try_read(move |store| spool::recipient(&store.snapshot(), tenant, self.message, self.number))
            .await
    }
}

/// Why an attempt has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// For filters and metrics.
    pub(crate) kind: ReasonKind,
    /// With class 4 the attempt is repeated until the message expires, with class 5 the message cannot be delivered.
    pub(crate) status: EnhancedCode,
    /// The reason.
    pub(crate) cause: Cause,
}

impl Failure {
    /// With a reason that the sender may read.
    pub(crate) fn explained(kind: ReasonKind, status: EnhancedCode, reason: impl ToString) -> Self {
        let cause = Cause::Explained(reason.to_string());
        Self { kind, status, cause }
    }

    /// With a reason that only administrators see.
    pub(crate) fn internal(kind: ReasonKind, status: EnhancedCode, reason: impl ToString) -> Self {
        let cause = Cause::Internal(reason.to_string());
        Self { kind, status, cause }
    }

    /// An error of this server: the attempt is repeated later.
    pub(crate) fn local_error(reason: impl ToString) -> Self {
        Self::internal(ReasonKind::LocalError, LOCAL_ERROR, reason)
    }
}

/// The reason of a failure, which is recorded in the history of the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Another server has refused the message.
    Reply {
        /// Its name or address.
        host: String,
        /// Its reply on one line, with its codes.
        reply: String,
    },
    /// A reason of this server, which the sender is told.
    Explained(String),
    /// The sender learns only what the status says.
    Internal(String),
}

impl Cause {
    pub(crate) fn diagnosis(&self) -> Option<Diagnosis<'_>> {
        match self {
            Self::Reply { host, reply } => {
                // Remote-MTA is a name, without the address. RFC 3464 §2.3.5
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

/// The subject of actor messages about a message: crashes are counted by it.
pub(crate) fn crash_subject(message: MessageId) -> Subject {
    Subject::new("message", u128::from_be_bytes(message.id().to_bytes()))
}

/// The crashes that a message has caused. Deliveries that were killed do not count.
pub(crate) struct Crashes {
    pub(crate) count: u32,
    last: Option<Arc<CrashReport>>,
}

impl Crashes {
    pub(crate) fn of(ctx: &Context<impl Send + 'static>, message: MessageId) -> Self {
        let count = ctx.crashes(crash_subject(message));
        let last = if count > 0 {
            ctx.last_crash(crash_subject(message))
        } else {
            None
        };
        Self { count, last }
    }

    /// Holds the message for an administrator. The reason has the last crash, because `crash list` forgets it at a restart.
    pub(crate) fn hold(&self) -> Settlement {
        let mut text = format!("{} deliveries crashed on this message", self.count);
        if let Some(last) = &self.last {
            text += &format!("; the last in {} with {last}", last.path);
        }

        Settlement::Held {
            why: Reason::new(ReasonKind::Crashed, truncate_for_record(text)),
        }
    }
}

pub(crate) fn discarded_by_route() -> Settlement {
    Settlement::Delivered {
        reply: "discarded by a route of the configuration".to_owned(),
    }
}

/// A reason or a reply that fits into a record.
pub(crate) fn truncate_for_record(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(MAX_FACT_OCTETS));
    text
}

pub(crate) fn count_delivered(first_due: Timestamp, now: Timestamp) {
    QUEUE_RECIPIENTS_DELIVERED.count(1);
    QUEUE_DELIVERIES_TIME.took(now.since(first_due));
}

/// Counts and logs how an attempt has ended.
pub(crate) fn log_settled(settle: &Settle, first_due: Timestamp, now: Timestamp) {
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
