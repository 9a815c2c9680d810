//! Reads of the spool.

use message::{
    address::DomainName,
    id::{MessageId, TenantId},
    time::Timestamp,
};

use super::{Page, Range, ReadError, blob, record, undamaged};
use crate::{
    blob::BlobRef,
    engine::StoreError,
    key::{
        Partition, after_prefix,
        spool::{self as keys, DUE, DueKey, MESSAGES, RECIPIENTS},
    },
    record::spool::{
        Destination, Pause, Priority, RecipientNumber, RecipientState, SpoolMessage, SpoolRecipient,
    },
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
        let later = [&*all, &now.as_millis().saturating_add(1).to_be_bytes()].concat();
        let range = Range::prefix(&all).before(later.clone());
        // One more than asked for shows whether there are more.
        let due = DUE.page(view, &range, limit.saturating_add(1))?;
        page.rows
            .extend(due.rows.into_iter().map(|(key, _)| DueRow::from(key)));
        page.more |= due.next.is_some();
        let next = DUE.page(view, &Range::prefix(&all).starting(later), 1)?.rows;
        let next = next.first().map(|(key, _)| key.due);
        page.next = next.into_iter().chain(page.next).min();
    }
    page.rows.sort_unstable();
    page.more |= page.rows.len() > limit;
    page.rows.truncate(limit);
    Ok(page)
}

/// What is left to read of the due index of a queue. Recipients that are done leave remains in the index until the engine removes them, and a
/// read that began before them would pass them all.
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
            let from = [&*all, &since.as_millis().to_be_bytes()].concat();
            DueRest { all, from }
        };
        Self(Priority::ALL.map(rest).into())
    }

    /// Whether something is left to read from its beginning.
    #[must_use]
    pub fn is_unread(&self) -> bool {
        let first =
            |rest: &DueRest| rest.from == [&*rest.all, &Timestamp::EPOCH.as_millis().to_be_bytes()].concat();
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
            let later = [&*rest.all, &now.as_millis().saturating_add(1).to_be_bytes()].concat();
            let range = Range::prefix(&rest.all)
                .starting(rest.from.clone())
                .before(later.clone());
            if rest.from >= later {
                continue;
            }
            let page = DUE.page(view, &range, limit.saturating_sub(rows.len()))?;
            rows.extend(page.rows.into_iter().map(|(key, _)| DueRow::from(key)));
            if let Some(last) = page.next {
                rest.from = [&*last, &[0]].concat();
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
        let from = [&*all, &time.as_millis().to_be_bytes()].concat();
        let range = Range::prefix(&all).starting(from);
        let page = DUE.page(view, &range, limit.saturating_sub(rows.len()))?;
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
    for partition in DUE.partitions(view, tenant)? {
        let last = match after {
            Some((last, _)) if partition < *last => continue,
            Some((last, domain)) if partition == *last => Destination::Remote(domain.clone()),
            _ => Destination::Local,
        };
        let mut from = after_prefix(&DueKey::queue(tenant, partition, &last));
        while let Some(start) = from {
            let rest = Range::prefix(&DUE.prefix(tenant, partition)).starting(start);
            let Some(first) = rest.keys(view, DUE.space, 1)?.pop() else {
                break;
            };
            if let Some((_, key)) = DUE.parse(&first)
                && let Destination::Remote(domain) = key.destination
            {
                return Ok(Some((partition, domain)));
            }
            // Not a key of this index.
            from = Some([first.as_slice(), &[0]].concat());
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
        let later = [&*all, &now.as_millis().saturating_add(1).to_be_bytes()].concat();
        for row in DUE.records(view, Range::prefix(&all).before(later)) {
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

/// The pause of a domain, also if it has ended: it is kept until a connection succeeds.
pub fn pause(view: &View, tenant: TenantId, domain: &DomainName) -> Result<Option<Pause>, StoreError> {
    undamaged(view, &keys::pause(tenant, domain))
}

/// The beginnings of the keys of a queue in the due index, by partition and priority.
fn due_prefixes(
    view: &View,
    tenant: TenantId,
    destination: &Destination,
) -> Result<Vec<Vec<u8>>, StoreError> {
    let partitions = DUE.partitions(view, tenant)?.into_iter();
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

/// The tenants that have messages in the spool.
pub fn tenants(view: &View) -> Result<Vec<TenantId>, StoreError> {
    MESSAGES.tenants(view)
}

/// The tenants with recipients that are due, now or later. If the due index cannot be read, those with messages.
pub fn tenants_with_due(view: &View) -> Result<Vec<TenantId>, StoreError> {
    DUE.tenants(view).or_else(|_| tenants(view))
}

/// The tenant that has a message in the spool.
pub fn tenant_of(view: &View, id: MessageId) -> Result<Option<TenantId>, StoreError> {
    for tenant in tenants(view)? {
        if view.get(&keys::message(tenant, id))?.is_some() {
            return Ok(Some(tenant));
        }
    }
    Ok(None)
}

/// A recipient and its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpoolView {
    /// The message.
    pub message: SpoolMessage,
    /// The message's data.
    pub blob: BlobRef,
    /// The recipient.
    pub recipient: SpoolRecipient,
}

/// A pending recipient and its message.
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

/// A message.
pub fn message(view: &View, tenant: TenantId, message: MessageId) -> Result<Option<SpoolMessage>, ReadError> {
    record(view, &keys::message(tenant, message))
}

/// All pending recipients of a message that was read.
pub fn recipients_of(
    view: &View,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
) -> Result<Vec<(RecipientNumber, SpoolRecipient)>, StoreError> {
    if message.recipients > 1 {
        return recipients(view, tenant, id);
    }
    // Most messages have one. To read a record takes less time than a range.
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
    let records = RECIPIENTS.records(view, Range::prefix(&keys::recipients(tenant, message)));
    records
        .map(|row| row.map(|((_, number), recipient)| (number, recipient)))
        .collect()
}

/// At most `limit` messages of one partition, the oldest first.
pub fn messages(
    view: &View,
    tenant: TenantId,
    partition: Partition,
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Page<(MessageId, SpoolMessage)>, StoreError> {
    MESSAGES.page(view, &MESSAGES.range(tenant, partition).after(after), limit)
}

/// The partitions in which a tenant has messages.
pub fn partitions_with_messages(view: &View, tenant: TenantId) -> Result<Vec<Partition>, StoreError> {
    MESSAGES.partitions(view, tenant)
}
