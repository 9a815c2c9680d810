//! Generic reads of any table whose records are stored by name, such as the state of outbound delivery.

use message::id::TenantId;

use super::{Page, undamaged};
use crate::{engine::StoreError, key::Table, record::Record, view::View};

/// Reads the record with this name from a table. A damaged record counts as absent.
pub fn saved<R: Record>(
    view: &View,
    table: &Table<String, R>,
    tenant: TenantId,
    name: &str,
) -> Result<Option<R>, StoreError> {
    undamaged(view, &table.named(tenant, name))
}

/// Iterates over a tenant's records in a table, sorted by name, beginning after the name `after`.
pub fn saved_after<'v, R: Record>(
    view: &'v View,
    table: &'v Table<String, R>,
    tenant: TenantId,
    after: Option<&str>,
) -> impl Iterator<Item = Result<(String, R), StoreError>> + use<'v, R> {
    let after = after.map(|name| table.named(tenant, name).bytes);
    table.records(view, table.tenant_range(tenant).after(after.as_deref()))
}

/// Reads a page of at most `limit` of a tenant's records in a table, sorted by name, beginning after the name `after`.
pub fn all_saved<R: Record>(
    view: &View,
    table: &Table<String, R>,
    tenant: TenantId,
    after: Option<&str>,
    limit: usize,
) -> Result<Page<(String, R)>, StoreError> {
    let after = after.map(|name| table.named(tenant, name).bytes);
    let range = table.tenant_range(tenant).after(after.as_deref());
    table.page(view, range, limit)
}
