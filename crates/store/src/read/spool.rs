//! Reads of the spool, which is the mail queue.

mod due;

use message::{
    address::DomainName,
    id::{MessageId, TenantId},
};

pub use self::due::*;
use super::{Page, ReadError, blob, record, undamaged};
pub use crate::record::spool::SpoolView;
use crate::{
    engine::StoreError,
    key::{
        self, Partition,
        spool::{self as keys, DUE, MESSAGES, RECIPIENTS},
    },
    record::spool::{Pause, RecipientNumber, SpoolMessage, SpoolRecipient},
    view::View,
};

/// Reads the record that pauses deliveries to an unreachable remote domain, even if the pause has ended. The record is kept until
/// a connection succeeds.
pub fn pause(view: &View, tenant: TenantId, domain: &DomainName) -> Result<Option<Pause>, StoreError> {
    undamaged(view, &keys::pause(tenant, domain))
}

/// The tenants that have messages in the spool.
pub fn tenants(view: &View) -> Result<Vec<TenantId>, StoreError> {
    MESSAGES.tenants(view)
}

/// Lists the tenants that have queued recipients with a delivery attempt due now or later. If the index of recipients by due time
/// cannot be read, lists all tenants that have queued messages instead.
pub fn tenants_with_due(view: &View) -> Result<Vec<TenantId>, StoreError> {
    tenants_with_due_in(view, |_| true)
}

/// Lists the tenants that have queued recipients with a delivery attempt due now or later, like [`tenants_with_due`], but looks
/// only at some of the queue's storage partitions.
pub fn tenants_with_due_in(
    view: &View,
    is_wanted: impl Fn(Partition) -> bool,
) -> Result<Vec<TenantId>, StoreError> {
    let Ok(prefixes) = DUE.prefixes(view, None) else {
        return tenants(view);
    };

    let mut found = Vec::new();
    for prefix in prefixes {
        if is_wanted(key::partition_of(prefix))
            && let Some(tenant) = key::tenant_of(&prefix)
        {
            found.push(tenant);
        }
    }
    found.dedup();
    Ok(found)
}

/// Finds the tenant in whose spool a message is.
pub fn tenant_of(view: &View, id: MessageId) -> Result<Option<TenantId>, StoreError> {
    super::claims::find_owning_tenant(view, tenants(view), |tenant| view.has(&keys::message(tenant, id)))
}

/// Reads a recipient that is not delivered yet, together with its queued message.
pub fn recipient(
    view: &View,
    tenant: TenantId,
    message: MessageId,
    recipient: RecipientNumber,
) -> Result<Option<SpoolView>, ReadError> {
    let Some(spooled) = self::message(view, tenant, message)? else {
        return Ok(None);
    };
    let Some(recipient) = record(view, &keys::recipient(tenant, message, recipient))? else {
        return Ok(None);
    };
    Ok(Some(SpoolView {
        blob: blob(view, tenant, spooled.blob(message))?,
        message: spooled,
        recipient,
    }))
}

/// Reads the record of a queued message.
pub fn message(view: &View, tenant: TenantId, message: MessageId) -> Result<Option<SpoolMessage>, ReadError> {
    record(view, &keys::message(tenant, message))
}

/// Lists all undelivered recipients of a queued message whose record the caller has already read.
pub fn recipients_of(
    view: &View,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
) -> Result<Vec<(RecipientNumber, SpoolRecipient)>, StoreError> {
    if message.recipients > 1 {
        return recipients(view, tenant, id);
    }

    // Most messages have only one recipient, and reading a single record is faster than scanning a range.
    let only = RecipientNumber::default();
    let recipient = undamaged(view, &keys::recipient(tenant, id, only))?;
    Ok(recipient.map(|recipient| (only, recipient)).into_iter().collect())
}

/// All pending recipients of a message.
pub fn recipients(
    view: &View,
    tenant: TenantId,
    message: MessageId,
) -> Result<Vec<(RecipientNumber, SpoolRecipient)>, StoreError> {
    let records = RECIPIENTS.records(view, keys::recipients_range(tenant, message));
    records
        .map(|row| row.map(|((_, number), recipient)| (number, recipient)))
        .collect()
}

/// Lists at most `limit` of a tenant's queued messages in one storage partition, the oldest first.
pub fn messages(
    view: &View,
    tenant: TenantId,
    partition: Partition,
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Page<(MessageId, SpoolMessage)>, StoreError> {
    MESSAGES.page(view, MESSAGES.range(tenant, partition).after(after), limit)
}

/// Finds the oldest message in the spools of all tenants.
pub fn oldest_message(view: &View) -> Result<Option<MessageId>, StoreError> {
    let mut oldest = None;
    for tenant in tenants(view)? {
        for partition in MESSAGES.partitions(view, tenant)? {
            let first = MESSAGES.ids(view, MESSAGES.range(tenant, partition), 1)?;
            oldest = first.into_iter().chain(oldest).min();
        }
    }
    Ok(oldest)
}

/// Lists the storage partitions in which a tenant has queued messages. A message is in the partition of the node that accepted
/// it.
pub fn partitions_with_messages(view: &View, tenant: TenantId) -> Result<Vec<Partition>, StoreError> {
    MESSAGES.partitions(view, tenant)
}
