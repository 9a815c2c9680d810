//! Records for the checks of incoming mail: each tenant's policy, and the greylist.

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// What a tenant wants done with mail that fails a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboundPolicy {
    /// The name of the action for incoming mail that fails a check, spelled as in the configuration.
    pub action: String,
}

/// One hash bucket of the greylist: the entries whose hashes have the same prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GreylistBucket {
    /// For each entry, the rest of its hash and when the entry expires.
    pub entries: Vec<([u8; 8], Timestamp)>,
}
