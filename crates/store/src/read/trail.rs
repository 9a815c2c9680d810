//! Reads of the delivery history ("trail") of messages. Each entry of a history is called a step.

use std::{collections::BinaryHeap, ops::ControlFlow};

use invariant::Invariant;
use message::{
    id::{Id, MessageId, NodeId, TenantId},
    time::Timestamp,
};

use super::{ReadError, record};
use crate::{
    engine::{Row, StoreError},
    key::{
        KeyRange, PREFIX_OCTETS,
        trail::{STEPS, TrailKey, history_range},
    },
    record::trail::TrailStep,
    view::View,
};

/// Reads the history of a message, sorted by time. Even if the clock has jumped, the acceptance comes first, and the attempts
/// for each recipient stay in order.
pub fn of_message(
    view: &View,
    tenant: TenantId,
    message: MessageId,
) -> Result<Vec<(TrailKey, TrailStep)>, StoreError> {
    let found = STEPS.records(view, history_range(tenant, message));
    let found = found.map(|row| row.map(|(key, step)| (key, step.restore_ids(message))));

    // The history's entries are stored by recipient and attempt number, but are returned by time. The clock may have jumped back,
    // so no entry is sorted before the message's acceptance, or before its recipient's previous attempt.
    let mut sorted = Vec::new();
    let mut accepted = Timestamp::EPOCH;
    let mut previous = (None, Timestamp::EPOCH);
    for row in found {
        let (key, step) = row?;
        let (recipient, time) = previous;
        let not_before = if recipient == key.recipient {
            time
        } else {
            accepted
        };
        let time = step.at.max(not_before);
        match key.recipient {
            None => accepted = time,
            // A recipient's entry number 0 is no delivery attempt: it describes what the recipient's filters did, and a later
            // attempt overwrites it. So its time must not affect how the attempts are sorted.
            Some(_) if key.step == 0 => {}
            Some(_) => previous = (key.recipient, time),
        }
        sorted.push((time, key, step));
    }

    sorted.sort_by_key(|(time, key, _)| (*time, key.recipient, key.step));
    Ok(sorted.into_iter().map(|(_, key, step)| (key, step)).collect())
}

/// Finds the tenant that has the history of a message.
pub fn tenant_of(view: &View, message: MessageId) -> Result<Option<TenantId>, StoreError> {
    super::claims::find_owning_tenant(view, tenants(view), |tenant| {
        Ok(view.first_key(history_range(tenant, message))?.is_some())
    })
}

/// The tenants with histories of messages.
pub fn tenants(view: &View) -> Result<Vec<TenantId>, StoreError> {
    STEPS.tenants(view)
}

/// Reads the first entry in a message's delivery history, which records the acceptance and says from whom the message came.
pub fn accepted(view: &View, tenant: TenantId, message: MessageId) -> Result<Option<TrailStep>, ReadError> {
    let step: Option<TrailStep> = record(view, &TrailKey::accepted(message).key(tenant))?;
    Ok(step.map(|step| step.restore_ids(message)))
}

/// Searches the delivery histories for the arrival time of a tenant's first message that came at `time` or later.
pub fn first_from(view: &View, tenant: TenantId, time: Timestamp) -> Result<Option<Timestamp>, StoreError> {
    let lowest = Id::compose(time, NodeId::new(0), 0).to_bytes();
    let mut first = None;
    for partition in STEPS.partitions(view, tenant)? {
        let from = [&STEPS.prefix(tenant, partition)[..], &lowest].concat();
        let found = STEPS.ids(view, STEPS.range(tenant, partition).starting(from), 1)?;
        let times = found.iter().map(|step| step.message.id().timestamp());
        first = times.chain(first).min();
    }
    Ok(first)
}

/// Lists at most `limit` entries from the delivery histories of messages that came before `time`. Messages for which `is_kept`
/// returns true are skipped.
pub fn before(
    view: &View,
    tenant: TenantId,
    time: Timestamp,
    limit: usize,
    is_kept: impl Fn(MessageId) -> bool,
) -> Result<Vec<TrailKey>, StoreError> {
    let mut found = Vec::new();
    for partition in STEPS.partitions(view, tenant)? {
        for key in view.keys(STEPS.range(tenant, partition)) {
            let Some((_, step)) = STEPS.parse(&key?.bytes) else {
                continue;
            };
            if found.len() == limit || step.message.id().timestamp() >= time {
                break;
            }
            if !is_kept(step.message) {
                found.push(step);
            }
        }
    }
    Ok(found)
}

/// The most delivery history entries that [`newest_first`] reads at once from one storage partition. Its reads grow up to this
/// size from a single entry, because there may be thousands of tenants, each with its own partitions.
const MAX_STEPS_PER_READ: usize = 256;

/// Calls `each` with the first entry (the acceptance) in the delivery history of each message of all tenants, the newest message
/// first. With `older_than`, begins at the next older message.
pub fn newest_first(
    view: &View,
    older_than: Option<MessageId>,
    each: &mut dyn FnMut(TenantId, MessageId, TrailStep) -> ControlFlow<()>,
) -> Result<(), StoreError> {
    let end = older_than.map_or([u8::MAX; _], MessageId::to_bytes);

    // Merge the histories of all partitions with a heap (k-way merge). Each partition is read from its newest entry backwards, in
    // batches of growing size.
    let mut heap = BinaryHeap::new();
    for prefix in STEPS.prefixes(view, None)? {
        read_older_entries_into_heap(view, &[&prefix[..], &end].concat(), 1, &mut heap)?;
    }

    while let Some((_, row, next_limit)) = heap.pop() {
        if let Some(limit) = next_limit {
            read_older_entries_into_heap(view, &row.0, limit, &mut heap)?;
        }

        let is_first = STEPS.parse(&row.0).is_none_or(|(_, key)| key.recipient.is_none());
        if is_first
            && let Some((tenant, key, step)) = STEPS.decode_if_undamaged(view, &row)
            && each(tenant, key.message, step).is_break()
        {
            break;
        }
    }
    Ok(())
}

/// An entry of a delivery history while it waits in the merge heap of [`newest_first`]. The fields are: the entry's key without
/// its prefix, by which the heap sorts; the stored row; and, for the last entry of a full batch, how many entries to read next
/// from the same partition.
type HistoryEntryInHeap = (Option<Vec<u8>>, Row, Option<usize>);

/// Reads at most `limit` delivery history entries that directly precede the key `before` in its partition, and adds them to the
/// merge heap.
fn read_older_entries_into_heap(
    view: &View,
    before: &[u8],
    limit: usize,
    heap: &mut BinaryHeap<HistoryEntryInHeap>,
) -> Result<(), StoreError> {
    let prefix = before
        .get(..PREFIX_OCTETS)
        .expect_or_default("the key begins with a prefix of the table");
    let rows = view.rows(KeyRange::prefix(STEPS.space, prefix).before(before.to_vec()));

    for (number, row) in (1..=limit).zip(rows.rev()) {
        let row = row?;
        let next_limit = if number == limit {
            Some(MAX_STEPS_PER_READ.min(limit * 4))
        } else {
            None
        };
        heap.push((row.0.get(PREFIX_OCTETS..).map(<[u8]>::to_vec), row, next_limit));
    }
    Ok(())
}
