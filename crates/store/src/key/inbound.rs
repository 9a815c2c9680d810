//! Keys of what the checks of mail from other servers keep.

use super::{Table, tables};
use crate::record::inbound::{GreylistBucket, InboundPolicy};

tables! {
    /// Policies of tenants, under [`ONLY`](super::tenant::ONLY).
    INBOUND_POLICIES: Table<String, InboundPolicy> = (Directory, b'I');
    /// The greylist, in [`SYSTEM_TENANT`](super::SYSTEM_TENANT) by the number of the bucket.
    GREYLIST: Table<String, GreylistBucket> = (Trail, b'g');
}
