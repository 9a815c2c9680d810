//! Repairs the claims on tenant names and domain names after a loss of data. A claim is the record that keeps such a name
//! unique.
//!
//! The claims are in the main shard, while a tenant's records may be in another shard. If only one of the two shards is
//! restored to an earlier state, a claim may block a name that nobody has, or a name in use could be given to a second tenant.
//! The repair trusts the tenants' records.

use std::collections::BTreeMap;

use message::id::TenantId;

use crate::{
    engine::{Group, StoreError, remote::RemoteEngine},
    key::{
        Key, SYSTEM_TENANT,
        directory::{DOMAIN_NAMES, TENANT_NAMES, domain_name, tenant_name},
    },
    read::{
        directory::{domains, tenants},
        undamaged,
    },
    record::{self, directory::Claim},
    view::View,
};

/// Repairs the records that reserve tenant names and domain names ("claims"): deletes claims without an owner, and restores
/// missing ones. No node may be running meanwhile. After a kill, the repair can be repeated.
pub(super) fn repair_name_claims(engine: &impl RemoteEngine) -> Result<(), StoreError> {
    let view = View::from(engine.snapshot());
    let holders = holders_of_names(&view)?;
    let mut writes = Vec::new();

    // If a shard was restored to a state from before a tenant moved, that tenant may only seem to be gone. The reservations of
    // its names then stay, so that its mail waits instead of bouncing.
    let has_all_tenants = engine.outdated_shards().is_empty();
    for claims in [
        TENANT_NAMES.tenant_range(SYSTEM_TENANT),
        DOMAIN_NAMES.tenant_range(SYSTEM_TENANT),
    ] {
        for key in view.keys(claims) {
            let key = key?;
            if has_all_tenants && !holders.contains_key(&key) {
                tracing::warn!(%key, "releasing a name whose tenant or domain was lost");
                writes.push((key, None));
            }
        }
    }

    for (key, tenants) in holders {
        if tenants.len() > 1 {
            tracing::warn!(%key, ?tenants, "several tenants have this name; delete it in all but one");
        }

        let claim: Option<Claim> = undamaged(&view, &key)?;
        let is_right = claim.is_some_and(|claim| tenants.contains(&claim.tenant));
        if let Some(&tenant) = tenants.first().filter(|_| !is_right) {
            tracing::warn!(%key, %tenant, "restoring the lost claim on a name");
            let value = record::encode(&Claim { tenant })
                .map_err(|error| StoreError::Unreadable(error.to_string()))?;
            writes.push((key, Some(value)));
        }
    }

    view.check_available()?;
    if writes.is_empty() {
        return Ok(());
    }
    engine.write(Group::new(writes, true))
}

/// For each tenant name and domain name, lists the tenants whose own records use that name. The map's key is the key of the
/// record that should reserve the name.
fn holders_of_names(view: &View) -> Result<BTreeMap<Key, Vec<TenantId>>, StoreError> {
    let mut holders = BTreeMap::<Key, Vec<TenantId>>::new();
    for (tenant, record) in tenants(view)? {
        holders.entry(tenant_name(&record.name)).or_default().push(tenant);
        domains(view, tenant, |domain| {
            holders.entry(domain_name(&domain.name)).or_default().push(tenant);
        })?;
    }
    Ok(holders)
}
