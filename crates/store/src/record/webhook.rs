//! Webhooks, and the attempts to call them.

use std::time::Duration;

use message::{
    address::DomainName,
    id::{Id, MessageId, TenantId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::event::{Event, EventType};

/// The most webhooks that a tenant, or the server as a whole, may have.
pub const MAX_WEBHOOKS: usize = 10;

/// Delivery queues are named by domains, so a webhook's queue gets a made-up domain: the webhook's id plus this suffix. Names
/// under `.invalid` never exist in DNS. RFC 6761 §6.4
pub const QUEUE_SUFFIX: &str = ".webhook.invalid";

/// The webhooks of a tenant. They are all in one record, because the store's commands can only read single keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhooks(pub Vec<Webhook>);

/// A URL to which events are sent.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    /// The webhook's id: lower-case letters and digits.
    pub id: String,
    /// The URL to which events are posted.
    pub url: String,
    /// Whether the URL may use plain HTTP and point to a private IP address.
    pub is_private: bool,
    /// The event types that the webhook subscribes to.
    pub events: Vec<EventType>,
    /// Whether the webhook's events include the text of messages.
    pub has_text: bool,
    /// The key with which requests to the webhook are signed.
    pub secret: Vec<u8>,
    /// The previous signing key, and the time until which requests are also signed with it.
    pub old_secret: Option<(Vec<u8>, Timestamp)>,
    /// The reason for which the webhook is disabled; `None` while it gets events.
    pub disabled: Option<String>,
    /// When the webhook was added.
    pub created: Timestamp,
}

/// Omits the keys and the URL, which a panic would otherwise put into a crash report.
impl std::fmt::Debug for Webhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Webhook({})", self.id)
    }
}

/// Returns the made-up domain name by which a webhook's delivery queue is known; `None` if the webhook's id is malformed.
#[must_use]
pub fn queue_of(webhook: &str) -> Option<DomainName> {
    DomainName::parse(format!("{webhook}{QUEUE_SUFFIX}").as_bytes()).ok()
}

/// Returns the webhook's id if `queue` is the queue of a webhook.
#[must_use]
pub fn webhook_of(queue: &DomainName) -> Option<&str> {
    queue.as_str().strip_suffix(QUEUE_SUFFIX)
}

/// An event on its way to a webhook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookRoute {
    /// The tenant of the webhook; [`SYSTEM_TENANT`](crate::key::SYSTEM_TENANT) for a server-wide webhook.
    pub owner: TenantId,
    /// The pseudo-domain that names the webhook's delivery queue.
    pub queue: DomainName,
    /// The event to send to the webhook.
    pub event: Event,
}

/// An attempt to call a webhook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebhookAttempt {
    /// The attempt's id, which contains the time of the attempt.
    pub id: Id,
    /// The event that was sent, kept so that it can be sent again.
    pub event: Event,
    /// The id of the queued message that carried the event. The queue treats a webhook as a recipient of that message.
    pub message: MessageId,
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
    /// The beginning of the response body, or the error if there was no response.
    pub response: String,
    /// How long the HTTP request took.
    pub took: Duration,
}
