//! Reads of the audit log. A snapshot that is restricted to a tenant has only the entries of that tenant.
//!
//! Entries are sorted by their ids, which are called receipts, and each new id is higher than the previous id. An id begins with
//! the time at which it was made. If an earlier id has a later time, because the clock was set back, the new id begins with the
//! millisecond after that time instead.

use std::ops::Range;

use message::{id::ReceiptId, time::Timestamp};

use super::{Page, ReadError, outbound::all_saved, record, undamaged};
use crate::{
    engine::StoreError,
    key::{
        KeyRange, SYSTEM_TENANT,
        trail::{AUDIT, AuditKey, TENANT_AUDIT, audit as audit_key, first_audit_key_before},
    },
    record::audit::AuditEntry,
    view::View,
};

/// How many keys one read fetches in the search for the oldest audit entries.
const MAX_KEYS_PER_READ: usize = 256;

/// Reads the audit log entry with this id (its "receipt"). Returns `None` if the snapshot is restricted to a tenant that may not
/// see the entry.
pub fn entry(view: &View, receipt: ReceiptId) -> Result<Option<AuditEntry>, ReadError> {
    if let Some(tenant) = view.tenant()
        && !view.has(&TENANT_AUDIT.named(tenant, &AuditKey(receipt).name()))?
    {
        return Ok(None);
    }
    record(view, &audit_key(receipt))
}

/// Reads at most `limit` audit entries, the newest first. To continue a list, pass the previous page's `next` as `older_than`.
pub fn newest(
    view: &View,
    older_than: Option<ReceiptId>,
    limit: usize,
) -> Result<Page<AuditEntry, ReceiptId>, StoreError> {
    if let Some(tenant) = view.tenant() {
        let after = older_than.map(|receipt| AuditKey(receipt).name());
        let page = all_saved(view, &TENANT_AUDIT, tenant, after.as_deref(), limit)?;
        let mut receipts = page.rows.iter().map(|(_, reference)| reference.receipt);
        let entries = receipts
            .clone()
            .filter_map(|receipt| undamaged(view, &audit_key(receipt)).transpose());
        return Ok(Page {
            rows: entries.collect::<Result<_, _>>()?,
            next: page.next.and(receipts.next_back()),
        });
    }

    let after = older_than.map(|receipt| audit_key(receipt).bytes);
    let page = AUDIT.page(view, audit_range().after(after.as_deref()), limit)?;
    let id = |key: Vec<u8>| AUDIT.parse(&key).map(|(_, AuditKey(id))| id);
    Ok(Page {
        rows: page.rows.into_iter().map(|(_, entry)| entry).collect(),
        next: page.next.and_then(id),
    })
}

/// Lists the ids of at most `limit` audit log entries from before `time`, the newest first. The time that is compared is the
/// timestamp inside each id.
pub fn before(view: &View, time: Timestamp, limit: usize) -> Result<Vec<ReceiptId>, StoreError> {
    let old = AUDIT.ids(
        view,
        audit_range().starting(first_audit_key_before(time).bytes),
        limit,
    )?;
    Ok(old.into_iter().map(|AuditKey(id)| id).collect())
}

/// Returns the id of the newest entry in the audit log of all tenants.
pub fn newest_receipt(view: &View) -> Result<Option<ReceiptId>, StoreError> {
    Ok(AUDIT.ids(view, audit_range(), 1)?.pop().map(|AuditKey(id)| id))
}

/// Lists at most `limit` audit entries from before `time` that [`before`] misses, because the timestamp inside their id is later
/// than `now`. That happens if the clock was ahead when they, or an earlier entry, were written. The oldest entry comes first.
///
/// Entries are in the order in which they were written, whatever their dates say. So the list ends at the first entry that is too
/// young to expire, because all entries after it are younger still. An entry that is dated in the future counts as old if an
/// entry that was written after it is old.
pub fn misdated_before(
    view: &View,
    time: Timestamp,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<ReceiptId>, StoreError> {
    let Some(newest) = newest_receipt(view)? else {
        return Ok(Vec::new());
    };
    let first_future = now.as_millis().saturating_add(1);
    if !before(view, Timestamp::from_millis(first_future), 1)?.is_empty() {
        return Ok(Vec::new());
    }

    let mut receipts = OldestFirstAuditIds::new(view, first_future..newest.id().timestamp().as_millis() + 1);
    let mut examined = Vec::new();
    let mut old_count = 0;
    while old_count < limit
        && let Some(receipt) = receipts.next_receipt()?
    {
        examined.push(receipt);
        match undamaged::<AuditEntry>(view, &audit_key(receipt))? {
            Some(entry) if entry.at < time => old_count = examined.len(),
            Some(entry) if entry.at <= now => break,
            // This audit entry is damaged or dated in the future, so its age is unknown. It counts as expired only if a later
            // entry turns out to be expired.
            _ => {}
        }
    }

    examined.truncate(old_count.min(limit));
    Ok(examined)
}

/// Reads the ids of audit log entries, the oldest first. The keys can only be read newest first, so a span of time is halved
/// until it has few enough entries for one read.
struct OldestFirstAuditIds<'v> {
    view: &'v View,
    /// The time ranges, in Unix milliseconds, whose audit entries are still to be read. The oldest range comes last.
    spans: Vec<Range<u64>>,
    /// The ids that were read for the current time range of the audit log, and were not returned yet. The oldest id comes last.
    receipts: Vec<ReceiptId>,
}

impl<'v> OldestFirstAuditIds<'v> {
    fn new(view: &'v View, span: Range<u64>) -> Self {
        Self {
            view,
            spans: vec![span],
            receipts: Vec::new(),
        }
    }

    fn next_receipt(&mut self) -> Result<Option<ReceiptId>, StoreError> {
        while self.receipts.is_empty()
            && let Some(span) = self.spans.pop()
        {
            let middle = span.start.midpoint(span.end);
            let limit = if middle > span.start {
                MAX_KEYS_PER_READ
            } else {
                usize::MAX
            };
            let mut receipts = before(self.view, Timestamp::from_millis(span.end), limit)?;
            receipts.retain(|receipt| span.contains(&receipt.id().timestamp().as_millis()));

            if receipts.len() < limit {
                self.receipts = receipts;
            } else {
                self.spans.extend([middle..span.end, span.start..middle]);
            }
        }
        Ok(self.receipts.pop())
    }
}

fn audit_range() -> KeyRange {
    AUDIT.tenant_range(SYSTEM_TENANT)
}
