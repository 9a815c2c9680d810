//! Reads of the due index: which recipients of a queue are next.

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
        KeyRange, Partition, after_prefix,
        spool::{DUE, DueKey, MESSAGES},
        successor,
    },
    record::spool::{Destination, Priority, RecipientNumber, RecipientState},
    view::View,
};

/// A recipient whose next attempt is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueRow {
    /// The message's priority.
    pub priority: Priority,
    /// When the attempt fell due.
    pub due: Timestamp,
    /// The message.
    pub message: MessageId,
    /// The recipient.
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

/// What is due in a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DuePage {
    /// The recipients, by priority and time.
    pub rows: Vec<DueRow>,
    /// Whether more are due.
    pub more: bool,
    /// When the next recipient falls due that is not due yet.
    pub next: Option<Timestamp>,
}

/// At most `limit` recipients of a queue that are due.
pub fn due_rows(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
    now: Timestamp,
    limit: usize,
) -> Result<DuePage, StoreError> {
    let mut page = DuePage::default();
    for all in due_prefixes(view, tenant, destination)? {
        let later = first_after(&all, now);
        let range = KeyRange::prefix(DUE.space, &*all).before(later.clone());
        // One more than asked for shows whether there are more.
        let due = DUE.page(view, range, limit.saturating_add(1))?;
        page.rows
            .extend(due.rows.into_iter().map(|(key, _)| DueRow::from(key)));
        page.more |= due.next.is_some();
        let next = DUE
            .page(view, KeyRange::prefix(DUE.space, &*all).starting(later), 1)?
            .rows;
        let next = next.first().map(|(key, _)| key.due);
        page.next = next.into_iter().chain(page.next).min();
    }
    page.rows.sort_unstable();
    page.more |= page.rows.len() > limit;
    page.rows.truncate(limit);
    Ok(page)
}

/// What is left to read of the due index of a queue. Deleted entries stay as tombstones until the next compaction, and a
/// read from the beginning would have to skip them all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DueCursor(Vec<DueRest>);

/// The rest of one priority in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
struct DueRest {
    /// The beginning of all its keys.
    all: Vec<u8>,
    /// The next key.
    from: Vec<u8>,
}

impl DueCursor {
    /// The recipients in a partition that are due at a time or later.
    #[must_use]
    pub fn new(tenant: TenantId, partition: Partition, destination: &Destination, since: Timestamp) -> Self {
        let rest = |priority| {
            let all = DueKey::all(tenant, partition, destination, priority);
            let from = first_at(&all, since);
            DueRest { all, from }
        };
        Self(Priority::ALL.map(rest).into())
    }

    /// Whether something is left to read from its beginning.
    #[must_use]
    pub fn is_unread(&self) -> bool {
        let first = |rest: &DueRest| rest.from == first_at(&rest.all, Timestamp::EPOCH);
        self.0.iter().any(first)
    }

    /// Adds what is left to another.
    pub fn merge(&mut self, other: Self) {
        for rest in other.0 {
            match self.0.iter_mut().find(|known| known.all == rest.all) {
                Some(known) => known.from = rest.from.min(std::mem::take(&mut known.from)),
                None => self.0.push(rest),
            }
        }
    }

    /// At most `limit` recipients that are due, and whether there may be more. Later reads continue after them.
    pub fn read(
        &mut self,
        view: &View,
        now: Timestamp,
        limit: usize,
    ) -> Result<(Vec<DueRow>, bool), StoreError> {
        let mut rows = Vec::new();
        for rest in &mut self.0 {
            let later = first_after(&rest.all, now);
            let range = KeyRange::prefix(DUE.space, &*rest.all)
                .starting(rest.from.clone())
                .before(later.clone());
            if rest.from >= later {
                continue;
            }
            let page = DUE.page(view, range, limit.saturating_sub(rows.len()))?;
            rows.extend(page.rows.into_iter().map(|(key, _)| DueRow::from(key)));
            if let Some(last) = page.next {
                rest.from = successor(&last);
                // The partitions take turns, so that the mail of one node does not hold up that of the others.
                self.0.rotate_left(Priority::ALL.len());
                return Ok((rows, true));
            }
            rest.from = later;
        }
        Ok((rows, false))
    }
}

/// At most `limit` recipients of a queue that fall due at a time or later.
pub fn due_from(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
    time: Timestamp,
    limit: usize,
) -> Result<Vec<DueRow>, StoreError> {
    let mut rows = Vec::new();
    for all in due_prefixes(view, tenant, destination)? {
        let from = first_at(&all, time);
        let range = KeyRange::prefix(DUE.space, &*all).starting(from);
        let page = DUE.page(view, range, limit.saturating_sub(rows.len()))?;
        rows.extend(page.rows.into_iter().map(|(key, _)| DueRow::from(key)));
    }
    Ok(rows)
}

/// A domain on other servers that has recipients in the due index. The order is that of the index.
pub type DomainPlace = (Partition, DomainName);

/// The first domain after a place that has pending recipients, due now or later. A domain can be in several partitions.
pub fn domain_after(
    view: &View,
    tenant: TenantId,
    after: Option<&DomainPlace>,
) -> Result<Option<DomainPlace>, StoreError> {
    for partition in due_partitions(view, tenant)? {
        let last = match after {
            Some((last, _)) if partition < *last => continue,
            Some((last, domain)) if partition == *last => Destination::Remote(domain.clone()),
            _ => Destination::Local,
        };
        let Some(start) = after_prefix(&DueKey::queue(tenant, partition, &last)) else {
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

/// At most `limit` messages of a queue that are due and that `is_wanted`.
pub fn due_messages(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
    now: Timestamp,
    is_wanted: impl Fn(MessageId) -> bool,
    limit: usize,
) -> Result<Vec<MessageId>, StoreError> {
    let mut found = Vec::new();
    for all in due_prefixes(view, tenant, destination)? {
        let later = first_after(&all, now);
        for row in DUE.records(view, KeyRange::prefix(DUE.space, &*all).before(later)) {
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

/// The partitions in which a tenant has recipients. They are searched once for each view: the search passes over deleted
/// records, and repeating it for each of 10,000 domains takes minutes, during which the view keeps all new mail in memory.
fn due_partitions(view: &View, tenant: TenantId) -> Result<Vec<Partition>, StoreError> {
    let mut known = view.due_partitions.lock();
    Ok(match known.entry(tenant) {
        Entry::Occupied(found) => found.get().clone(),
        Entry::Vacant(place) => place.insert(DUE.partitions(view, tenant)?).clone(),
    })
}

/// Makes later reads of a tenant's due index in this view leave out the partitions that are not wanted.
pub fn restrict_due_index(
    view: &View,
    tenant: TenantId,
    is_wanted: impl Fn(Partition) -> bool,
) -> Result<(), StoreError> {
    let mut partitions = due_partitions(view, tenant)?;
    partitions.retain(|partition| is_wanted(*partition));
    view.due_partitions.lock().insert(tenant, partitions);
    Ok(())
}

/// The beginnings of the keys of a queue in the due index, by partition and priority.
fn due_prefixes(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
) -> Result<Vec<Vec<u8>>, StoreError> {
    let partitions = due_partitions(view, tenant)?.into_iter();
    let prefixes = partitions.flat_map(|partition| {
        Priority::ALL.map(|priority| DueKey::all(tenant, partition, destination, priority))
    });
    Ok(prefixes.collect())
}

/// The same as [`due_rows`] without the due index, for when it cannot be read: reads the whole spool.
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

/// The first key after a prefix of [`due_prefixes`] that is due at this time.
fn first_at(prefix: &[u8], time: Timestamp) -> Vec<u8> {
    [prefix, &time.as_millis().to_be_bytes()].concat()
}

/// The first key that is not due yet.
fn first_after(prefix: &[u8], now: Timestamp) -> Vec<u8> {
    first_at(prefix, Timestamp::from_millis(now.as_millis().saturating_add(1)))
}
