//! Reads of recovery addresses.

use message::id::{AccountId, TenantId};

use super::outbound::{saved, saved_after};
use crate::{engine::StoreError, key::recovery::RECOVERIES, record::recovery::Recovery, view::View};

/// Lists the password recovery records (recovery address and reset links) of the accounts of all tenants that the snapshot `view`
/// may read.
pub fn all_recoveries(view: &View) -> Result<Vec<(AccountId, Recovery)>, StoreError> {
    let mut found = Vec::new();
    for row in RECOVERIES.records_of_all_tenants(view)? {
        let (_, name, recovery) = row?;
        if let Ok(account) = name.parse() {
            found.push((account, recovery));
        }
    }
    Ok(found)
}

/// Lists the recovery records of a tenant, or of one of its accounts, that have a confirmation or reset link. Each record comes
/// with its name in the table.
pub fn with_links(
    view: &View,
    tenant: TenantId,
    account: Option<AccountId>,
) -> Result<Vec<(String, Recovery)>, StoreError> {
    let mut found = Vec::new();
    if let Some(account) = account {
        let name = account.to_string();
        if let Some(recovery) = saved(view, &RECOVERIES, tenant, &name)? {
            found.push((name, recovery));
        }
    } else {
        found = saved_after(view, &RECOVERIES, tenant, None).collect::<Result<_, _>>()?;
    }

    found.retain(|(_, recovery)| recovery.pending.is_some() || !recovery.reset_links.is_empty());
    Ok(found)
}
