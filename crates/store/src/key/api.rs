//! Keys of the REST API's idempotency records.

use super::{Table, tables};
use crate::record::api::IdempotentRequest;

tables! {
    /// Idempotent requests, by a hash of their credential and their idempotency key.
    IDEMPOTENT_REQUESTS: Table<String, IdempotentRequest> = (Trail, b'i');
}
