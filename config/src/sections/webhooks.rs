//! The section `webhooks`.

use std::{path::PathBuf, time::Duration};

use crate::{
    section::section,
    values::{network::Network, secret::SecretReference, url::WebhookUrl},
};

section! {
    /// Webhooks: events are sent to web servers. More are added with `webhook add`; see docs/reference/events.md.
    pub struct WebhooksConfig: Shared {
        /// The URL of a webhook that gets the event message.received for the incoming mail of all tenants. It may have http and a
        /// private address.
        url: Option<WebhookUrl> = None;

        /// The secret that signs the requests to webhooks.url: whsec_ and 24 to 64 bytes in base64. Without it the secret is random,
        /// and `webhook rotate config` shows a new one.
        secret: Option<SecretReference> = None;

        /// Private networks in which all webhooks may be, also those of tenants, and the servers of connected accounts.
        allowed_networks: Vec<Network> = Vec::new();

        /// A PEM file with authorities of the certificates of webhooks, push services and connected accounts, besides those that
        /// browsers trust.
        ca_file: Option<PathBuf> = None;

        /// The waits between attempts. After the last attempt, the event is held in the queue.
        retry: Vec<Duration> = [5, 300, 1_800, 7_200, 18_000, 36_000, 50_400, 72_000, 86_400].map(Duration::from_secs).to_vec();
    }
}
