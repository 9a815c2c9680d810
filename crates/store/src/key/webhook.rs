//! Keys of webhooks. Those of the server as a whole are in [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use message::id::{Id, TenantId};

use super::{Key, Partition, Table, tables};
use crate::record::webhook::{WebhookAttempt, Webhooks};

tables! {
    /// The webhooks of each tenant.
    WEBHOOKS: Table<(), Webhooks> = (Directory, b'h');
    /// Attempts, by [`attempt_name`].
    WEBHOOK_ATTEMPTS: Table<String, WebhookAttempt> = (Trail, b'w');
}

/// The webhooks of a tenant.
#[must_use]
pub fn webhooks(tenant: TenantId) -> Key {
    WEBHOOKS.key(tenant, Partition::OF_TENANT, &[])
}

/// The name of an attempt. The bits of its id are inverted, so that the newest of a webhook comes first.
#[must_use]
pub fn attempt_name(webhook: &str, attempt: Id) -> String {
    let inverted = Id::from_bytes(attempt.to_bytes().map(|octet| !octet));
    format!("{webhook}/{inverted}")
}
