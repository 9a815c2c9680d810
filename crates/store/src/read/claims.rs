//! Lists tenants through the records that reserve their names. If the store is split over several databases ("shards"), these
//! records are in the main shard, so they can be read while another shard is down.

use message::id::TenantId;

use crate::{
    engine::StoreError,
    key::{SYSTEM_TENANT, directory::TENANT_NAMES},
    view::View,
};

/// Lists all tenants with their names, even in a snapshot that is restricted to one tenant.
pub fn tenant_names(view: &View) -> Result<Vec<(TenantId, String)>, StoreError> {
    let mut tenants = Vec::new();
    for row in TENANT_NAMES.records(view, TENANT_NAMES.tenant_range(SYSTEM_TENANT)) {
        let (name, claim) = row?;
        tenants.push((claim.tenant, name));
    }
    Ok(tenants)
}

/// Finds the tenant that owns a record: the first of `candidates` for which `has` returns true. If the candidates could not be
/// listed because a shard (one of the store's databases) is down, all tenants are tried. The outage is then an error only if no
/// available shard has the record.
pub(super) fn find_owning_tenant(
    view: &View,
    candidates: Result<Vec<TenantId>, StoreError>,
    has: impl Fn(TenantId) -> Result<bool, StoreError>,
) -> Result<Option<TenantId>, StoreError> {
    let mut outage = None;
    let candidates = match candidates {
        Err(error @ StoreError::Unavailable(_)) => {
            outage = Some(error);
            let named = tenant_names(view)?.into_iter().map(|(tenant, _)| tenant);
            named.collect()
        }
        candidates => candidates?,
    };

    for tenant in candidates {
        match has(tenant) {
            Ok(true) => return Ok(Some(tenant)),
            Ok(false) => {}
            Err(error @ StoreError::Unavailable(_)) => outage = Some(error),
            Err(error) => return Err(error),
        }
    }
    match outage {
        Some(error) => Err(error),
        None => Ok(None),
    }
}
