//! Keys of what the REST API remembers: by tenant and name.

use super::{Table, tables};
use crate::record::api::IdempotentRequest;

tables! {
    /// Requests by a hash of their credential and their idempotency key.
    IDEMPOTENT_REQUESTS: Table<String, IdempotentRequest> = (Trail, b'i');
}
