//! The result of a delivery attempt, for the history of a message and for events.

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::reason::Reason;

/// How an attempt to deliver a message to a recipient ended. Reasons have at most
/// [`MAX_FACT_OCTETS`](super::spool::MAX_FACT_OCTETS) bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Settlement {
    /// The message was delivered.
    Delivered {
        /// The reply of the next server.
        reply: String,
    },
    /// The delivery will be retried.
    Deferred {
        /// When the next attempt is due.
        next_due: Timestamp,
        /// Why the delivery was deferred.
        why: Reason,
    },
    /// The message cannot be delivered, and there will be no retry.
    Bounced {
        /// Why the delivery has failed permanently.
        why: Reason,
    },
    /// The recipient is on hold, and waits for an administrator.
    Held {
        /// Why the recipient is held.
        why: Reason,
    },
}

impl Settlement {
    /// Returns the next server's reply if the message was delivered, or else the text of the reason why it was deferred, bounced
    /// or held.
    #[must_use]
    pub fn text(&self) -> &str {
        match self {
            Self::Delivered { reply } => reply,
            Self::Deferred { why, .. } | Self::Bounced { why } | Self::Held { why } => &why.text,
        }
    }
}
