//! Keys of the REST API's idempotency records.

use super::{Table, tables};
use crate::record::api::IdempotentRequest;

tables! {
    /// The REST requests that came with an idempotency key, with their responses, by a hash of the request's credential and that
    /// key.
    IDEMPOTENT_REQUESTS: Table<String, IdempotentRequest> = (Trail, b'i');
}
