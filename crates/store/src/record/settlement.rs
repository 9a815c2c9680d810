//! The result of a delivery attempt, for the history of a message and for events.

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::reason::Reason;

/// How an attempt to deliver a message to a recipient ended. Reasons have at most
/// [`MAX_FACT_OCTETS`](super::spool::MAX_FACT_OCTETS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Settlement {
    /// The message was delivered.
    Delivered {
        /// The reply of the next server.
        reply: String,
    },
    /// There will be another attempt.
    Deferred {
        /// When.
        next_due: Timestamp,
        /// The reason.
        why: Reason,
    },
    /// The message cannot be delivered.
    Bounced {
        /// The reason.
        why: Reason,
    },
    /// The recipient waits for an administrator.
    Held {
        /// The reason.
        why: Reason,
    },
}

impl Settlement {
    /// The reply or the reason.
    #[must_use]
    pub fn text(&self) -> &str {
        match self {
            Self::Delivered { reply } => reply,
            Self::Deferred { why, .. } | Self::Bounced { why } | Self::Held { why } => &why.text,
        }
    }
}
