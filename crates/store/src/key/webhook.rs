//! Keys of webhooks. Server-wide webhooks are in [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use message::id::{Id, TenantId};

use super::{Key, Partition, Table, tables};
use crate::record::webhook::{WebhookAttempt, Webhooks};

tables! {
    /// The webhooks of each tenant.
    WEBHOOKS: Table<(), Webhooks> = (Directory, b'h');
    /// The attempts to call webhooks, by [`attempt_name`].
    WEBHOOK_ATTEMPTS: Table<String, WebhookAttempt> = (Trail, b'w');
}

/// Returns the key of the record with a tenant's webhooks.
#[must_use]
pub fn webhooks(tenant: TenantId) -> Key {
    WEBHOOKS.key(tenant, Partition::OF_TENANT, &[])
}

/// Returns the name of a webhook attempt's record. The bits of the attempt's id are inverted, so that a webhook's newest attempt
/// comes first.
#[must_use]
pub fn attempt_name(webhook: &str, attempt: Id) -> String {
    let inverted = Id::from_bytes(attempt.to_bytes().map(|octet| !octet));
    format!("{webhook}/{inverted}")
}
