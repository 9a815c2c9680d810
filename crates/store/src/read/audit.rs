//! Reads of the audit log. The view of a tenant has only the entries of that tenant.

use message::{id::ReceiptId, time::Timestamp};

use super::{Page, ReadError, outbound::all_saved, record, undamaged};
use crate::{
    engine::StoreError,
    key::{
        KeyRange, SYSTEM_TENANT,
        trail::{AUDIT, AuditKey, TENANT_AUDIT, audit as audit_key, audit_before},
    },
    record::audit::AuditEntry,
    view::View,
};

/// An entry.
pub fn entry(view: &View, receipt: ReceiptId) -> Result<Option<AuditEntry>, ReadError> {
    if let Some(tenant) = view.tenant()
        && !view.has(&TENANT_AUDIT.named(tenant, &AuditKey(receipt).name()))?
    {
        return Ok(None);
    }
    record(view, &audit_key(receipt))
}

/// At most `limit` entries, the newest first, that are older than one of an earlier page.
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
    let page = AUDIT.page(view, range().after(after.as_deref()), limit)?;
    let id = |key: Vec<u8>| AUDIT.parse(&key).map(|(_, AuditKey(id))| id);
    Ok(Page {
        rows: page.rows.into_iter().map(|(_, entry)| entry).collect(),
        next: page.next.and_then(id),
    })
}

/// At most `limit` entries from before a time.
pub fn before(view: &View, time: Timestamp, limit: usize) -> Result<Vec<ReceiptId>, StoreError> {
    let old = AUDIT.ids(view, range().starting(audit_before(time).bytes), limit)?;
    Ok(old.into_iter().map(|AuditKey(id)| id).collect())
}

fn range() -> KeyRange {
    AUDIT.of_tenant(SYSTEM_TENANT)
}
