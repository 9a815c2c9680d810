//! The idempotency records of the REST API.

use bytes::Bytes;
use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A REST request with an idempotency key. The record is written before the request is carried out, and again afterwards, with
/// the response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotentRequest {
    /// A keyed hash of the request, to detect another request with the same idempotency key.
    pub digest: [u8; 32],
    /// The response, encrypted with a key that only the client has, because the response may contain a new secret.
    pub response: Option<Bytes>,
    /// When this record expires.
    pub expires: Timestamp,
}
