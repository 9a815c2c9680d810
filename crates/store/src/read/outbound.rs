//! Reads of what sending to other servers remembers over a restart.

use message::id::TenantId;

use super::{Page, undamaged};
use crate::{engine::StoreError, key::Table, record::Record, view::View};

/// The record with a name; a damaged one counts as absent.
pub fn saved<R: Record>(
    view: &View,
    table: &Table<String, R>,
    tenant: TenantId,
    name: &str,
) -> Result<Option<R>, StoreError> {
    undamaged(view, &table.named(tenant, name))
}

/// The records of a tenant after a name, by name.
pub fn saved_after<'v, R: Record>(
    view: &'v View,
    table: &'v Table<String, R>,
    tenant: TenantId,
    after: Option<&str>,
) -> impl Iterator<Item = Result<(String, R), StoreError>> + use<'v, R> {
    let after = after.map(|name| table.named(tenant, name).bytes);
    table.records(view, table.of_tenant(tenant).after(after.as_deref()))
}

/// At most `limit` records of a tenant after a name, by name.
pub fn all_saved<R: Record>(
    view: &View,
    table: &Table<String, R>,
    tenant: TenantId,
    after: Option<&str>,
    limit: usize,
) -> Result<Page<(String, R)>, StoreError> {
    let after = after.map(|name| table.named(tenant, name).bytes);
    let range = table.of_tenant(tenant).after(after.as_deref());
    table.page(view, range, limit)
}
