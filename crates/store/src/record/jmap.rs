//! What JMAP clients leave on the server besides mail: uploads and push subscriptions.

use std::time::Duration;

use message::{
    id::{BlobId, Id},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

/// How long an upload is kept. RFC 8620 §6 asks for an hour, but writing a draft can take longer.
pub const UPLOAD_LIFETIME: Duration = Duration::from_hours(24);
/// The most uploads that are kept for an account. This is more than one JMAP call can import.
pub const MAX_UPLOADS: usize = 500;

/// The blobs that an account has uploaded, each with its size in bytes, the oldest first. Each entry holds a reference to its
/// blob.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadedBlobs(pub Vec<(BlobId, u64)>);

/// Whether an upload has expired. The blob's id contains the time at which the upload began.
#[must_use]
pub fn is_expired_upload(blob: BlobId, now: Timestamp) -> bool {
    blob.id().timestamp() + UPLOAD_LIFETIME < now
}

/// The push subscriptions of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JmapSubscriptions(pub Vec<JmapSubscription>);

/// A JMAP push subscription: a URL to which state changes are sent. RFC 8620 §7.2
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JmapSubscription {
    /// The id of the subscription.
    pub id: Id,
    /// Identifies the token, session or password that has created the subscription. The subscription ends with that credential.
    pub login: String,
    /// The client's own id for itself, by which it recognises its subscriptions.
    pub device_client_id: String,
    /// The URL of the push resource, to which notifications are sent.
    pub url: String,
    /// The P-256 key and the authentication secret of the client, if messages are encrypted. RFC 8291
    pub keys: Option<(Vec<u8>, [u8; 16])>,
    /// The verification code that was sent to the URL.
    pub verification_code: String,
    /// Whether the client has returned the verification code.
    pub is_verified: bool,
    /// When the subscription ends.
    pub expires: Timestamp,
    /// The JMAP data types whose changes are sent; `None` for all.
    pub types: Option<Vec<String>>,
}
