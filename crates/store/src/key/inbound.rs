//! Keys of the records for checks of incoming mail: each tenant's policy, and the greylist.

use super::{Table, tables};
use crate::record::inbound::{GreylistBucket, InboundPolicy};

tables! {
    /// Each tenant's policy for incoming mail that fails a check, under the empty name [`ONLY`](super::tenant::ONLY).
    INBOUND_POLICIES: Table<String, InboundPolicy> = (Directory, b'I');
    /// The greylist, in [`SYSTEM_TENANT`](super::SYSTEM_TENANT), by the number of the hash bucket.
    GREYLIST: Table<String, GreylistBucket> = (Trail, b'g');
}
