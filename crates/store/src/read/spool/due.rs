//! Reads of the due index, which lists the spool's recipients by the time of their next delivery attempt. These reads tell a
//! delivery queue which recipients are next.

use std::collections::btree_map::Entry;

use message::{
    address::DomainName,
    id::{MessageId, TenantId},
    time::Timestamp,
};

use super::{partitions_with_messages, recipients};
use crate::{
    engine::StoreError,
    key::{
        KeyRange, Partition, first_key_after_prefix, next_possible_key,
        spool::{DUE, DueKey, MESSAGES},
    },
    record::spool::{Destination, Priority, RecipientNumber, RecipientState},
    view::View,
};

/// A recipient whose next attempt is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueRow {
    /// The message's priority in the queue.
    pub priority: Priority,
    /// When the attempt fell due.
    pub due: Timestamp,
    /// The id of the queued message.
    pub message: MessageId,
    /// The number of the recipient within the message.
    pub recipient: RecipientNumber,
}

impl From<DueKey> for DueRow {
    fn from(key: DueKey) -> Self {
        Self {
            priority: key.priority,
            due: key.due,
            message: key.message,
            recipient: key.recipient,
        }
    }
}

/// A page of the recipients that are due in a delivery queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DuePage {
    /// The due recipients, sorted by priority and due time.
    pub rows: Vec<DueRow>,
    /// Whether more recipients are due than the page holds.
    pub more: bool,
    /// The earliest due time among the recipients that are not due yet.
    pub next: Option<Timestamp>,
}

/// Lists at most `limit` recipients of a delivery queue whose next attempt is due.
pub fn due_rows(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
    now: Timestamp,
    limit: usize,
) -> Result<DuePage, StoreError> {
    let mut page = DuePage::default();
    for prefix in queue_key_prefixes(view, tenant, destination)? {
        let later = first_key_due_after(&prefix, now);
        let range = KeyRange::prefix(DUE.space, &*prefix).before(later.clone());
        // Reading one more entry than the limit shows whether more recipients are due.
        let due = DUE.page(view, range, limit.saturating_add(1))?;
        page.rows
            .extend(due.rows.into_iter().map(|(key, _)| DueRow::from(key)));
        page.more |= due.next.is_some();

        let upcoming = DUE.page(view, KeyRange::prefix(DUE.space, &*prefix).starting(later), 1)?;
        let next = upcoming.rows.first().map(|(key, _)| key.due);
        page.next = next.into_iter().chain(page.next).min();
    }

    page.rows.sort_unstable();
    page.more |= page.rows.len() > limit;
    page.rows.truncate(limit);
    Ok(page)
}

/// A cursor over the recipients of one delivery queue, in the order of their next delivery attempts. It remembers which entries
/// of that index are left to read. Deleted entries stay as tombstones until the next compaction, and a read from the beginning
/// would have to skip them all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DueCursor(Vec<UnreadRange>);

/// The range of keys that a cursor has yet to read in the index of due recipients, for one priority in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
struct UnreadRange {
    /// The prefix that all keys of this queue, priority and partition share.
    prefix: Vec<u8>,
    /// The key at which the next read begins.
    from: Vec<u8>,
}

impl DueCursor {
    /// Creates a cursor for the recipients of a queue in one partition that are due at `since` or later.
    #[must_use]
    pub fn new(tenant: TenantId, partition: Partition, destination: &Destination, since: Timestamp) -> Self {
        let ranges = Priority::ALL.map(|priority| {
            let prefix = DueKey::priority_prefix(tenant, partition, destination, priority);
            let from = first_key_due_at(&prefix, since);
            UnreadRange { prefix, from }
        });
        Self(ranges.into())
    }

    /// Whether the cursor has a range of due recipients from which nothing was read yet, and which begins at the earliest
    /// possible due time.
    #[must_use]
    pub fn is_unread(&self) -> bool {
        self.0
            .iter()
            .any(|rest| rest.from == first_key_due_at(&rest.prefix, Timestamp::EPOCH))
    }

    /// Adds the ranges of due recipients that `other` has yet to read to this cursor. Where both cursors cover the same range,
    /// reading continues at the earlier of their positions.
    pub fn merge(&mut self, other: Self) {
        for rest in other.0 {
            match self.0.iter_mut().find(|known| known.prefix == rest.prefix) {
                Some(known) => known.from = rest.from.min(std::mem::take(&mut known.from)),
                None => self.0.push(rest),
            }
        }
    }

    /// Reads at most `limit` due recipients and advances the cursor past them. The returned `bool` says whether more may be due.
    pub fn read(
        &mut self,
        view: &View,
        now: Timestamp,
        limit: usize,
    ) -> Result<(Vec<DueRow>, bool), StoreError> {
        let mut rows = Vec::new();
        for rest in &mut self.0 {
            let later = first_key_due_after(&rest.prefix, now);
            let range = KeyRange::prefix(DUE.space, &*rest.prefix)
                .starting(rest.from.clone())
                .before(later.clone());
            if rest.from >= later {
                continue;
            }

            let page = DUE.page(view, range, limit.saturating_sub(rows.len()))?;
            rows.extend(page.rows.into_iter().map(|(key, _)| DueRow::from(key)));
            if let Some(last) = page.next {
                rest.from = next_possible_key(&last);
                // Rotate the list so that the next read begins with another partition (round robin). Each node's mail is in its
                // own partition, and must not hold up the mail of other nodes.
                self.0.rotate_left(Priority::ALL.len());
                return Ok((rows, true));
            }
            rest.from = later;
        }
        Ok((rows, false))
    }
}

/// Lists at most `limit` recipients of a delivery queue whose next attempt is due at the given time or later.
pub fn due_from(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
    time: Timestamp,
    limit: usize,
) -> Result<Vec<DueRow>, StoreError> {
    let mut rows = Vec::new();
    for prefix in queue_key_prefixes(view, tenant, destination)? {
        let from = first_key_due_at(&prefix, time);
        let range = KeyRange::prefix(DUE.space, &*prefix).starting(from);
        let page = DUE.page(view, range, limit.saturating_sub(rows.len()))?;
        rows.extend(page.rows.into_iter().map(|(key, _)| DueRow::from(key)));
    }
    Ok(rows)
}

/// The position of a remote domain in the index of queued recipients by due time: the storage partition and the domain's name.
/// Domains are visited in the order of that index.
pub type DomainPlace = (Partition, DomainName);

/// Finds the first remote domain after the position `after` that has queued recipients with a delivery attempt due now or later.
/// A domain can appear once for each storage partition.
pub fn domain_after(
    view: &View,
    tenant: TenantId,
    after: Option<&DomainPlace>,
) -> Result<Option<DomainPlace>, StoreError> {
    for partition in partitions_with_scheduled_recipients(view, tenant)? {
        let last = match after {
            Some((last, _)) if partition < *last => continue,
            Some((last, domain)) if partition == *last => Destination::Remote(domain.clone()),
            _ => Destination::Local,
        };
        let Some(start) = first_key_after_prefix(&DueKey::queue_prefix(tenant, partition, &last)) else {
            continue;
        };
        for key in view.keys(DUE.range(tenant, partition).starting(start)) {
            if let Some((_, key)) = DUE.parse(&key?.bytes)
                && let Destination::Remote(domain) = key.destination
            {
                return Ok(Some((partition, domain)));
            }
        }
    }
    Ok(None)
}

/// Lists at most `limit` due messages of a queue for which `is_wanted` returns true.
pub fn due_messages(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
    now: Timestamp,
    is_wanted: impl Fn(MessageId) -> bool,
    limit: usize,
) -> Result<Vec<MessageId>, StoreError> {
    let mut found = Vec::new();
    for prefix in queue_key_prefixes(view, tenant, destination)? {
        let later = first_key_due_after(&prefix, now);
        for row in DUE.records(view, KeyRange::prefix(DUE.space, &*prefix).before(later)) {
            let message = row?.0.message;
            if found.last() != Some(&message) && is_wanted(message) {
                found.push(message);
            }
            if found.len() >= limit {
                return Ok(found);
            }
        }
    }
    Ok(found)
}

/// Returns the storage partitions in which a tenant has recipients with a delivery attempt due now or later. The result is cached
/// in the snapshot `view`, because the search has to step over deleted records. Repeating the search for each of 10,000 domains
/// would take minutes, and while a snapshot is open, all new mail is kept in memory.
fn partitions_with_scheduled_recipients(view: &View, tenant: TenantId) -> Result<Vec<Partition>, StoreError> {
    let mut known = view.due_partitions.lock();
    Ok(match known.entry(tenant) {
        Entry::Occupied(found) => found.get().clone(),
        Entry::Vacant(place) => place.insert(DUE.partitions(view, tenant)?).clone(),
    })
}

/// Makes the snapshot `view` ignore some of a tenant's queued mail: its later searches for recipients that are due look only at
/// the storage partitions for which `is_wanted` returns true.
pub fn restrict_due_index(
    view: &View,
    tenant: TenantId,
    is_wanted: impl Fn(Partition) -> bool,
) -> Result<(), StoreError> {
    let mut partitions = partitions_with_scheduled_recipients(view, tenant)?;
    partitions.retain(|partition| is_wanted(*partition));
    view.due_partitions.lock().insert(tenant, partitions);
    Ok(())
}

/// Returns the key prefixes of one delivery queue in the index of recipients by due time, one for each storage partition and
/// priority.
fn queue_key_prefixes(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
) -> Result<Vec<Vec<u8>>, StoreError> {
    let partitions = partitions_with_scheduled_recipients(view, tenant)?.into_iter();
    let prefixes = partitions.flat_map(|partition| {
        Priority::ALL.map(|priority| DueKey::priority_prefix(tenant, partition, destination, priority))
    });
    Ok(prefixes.collect())
}

/// A fallback for [`due_rows`] when the index of recipients by due time cannot be read. Finds the due recipients by scanning all
/// queued messages of the tenant.
pub fn due_without_index(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
    now: Timestamp,
    limit: usize,
) -> Result<DuePage, StoreError> {
    let mut page = DuePage::default();
    for partition in partitions_with_messages(view, tenant)? {
        for row in MESSAGES.records(view, MESSAGES.range(tenant, partition)) {
            let (id, message) = row?;
            for (number, recipient) in recipients(view, tenant, id)? {
                let RecipientState::Due(due) = recipient.state else {
                    continue;
                };
                if recipient.route.destination() != *destination {
                    continue;
                }
                if due > now {
                    page.next = Some(page.next.map_or(due, |next| next.min(due)));
                    continue;
                }
                if page.rows.len() >= limit {
                    page.more = true;
                    return Ok(page);
                }
                page.rows.push(DueRow {
                    priority: message.priority,
                    due,
                    message: id,
                    recipient: number,
                });
            }
        }
    }
    Ok(page)
}

/// Returns the lowest key that a recipient with the due time `time` or later can have, under a prefix from
/// [`queue_key_prefixes`].
fn first_key_due_at(prefix: &[u8], time: Timestamp) -> Vec<u8> {
    [prefix, &time.as_millis().to_be_bytes()].concat()
}

/// Returns the lowest key under `prefix` that a recipient can have whose next delivery attempt is later than `now`.
fn first_key_due_after(prefix: &[u8], now: Timestamp) -> Vec<u8> {
    first_key_due_at(prefix, Timestamp::from_millis(now.as_millis().saturating_add(1)))
}
