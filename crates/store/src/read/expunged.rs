//! Reads of deleted messages that can still be restored.

use message::id::{AccountId, TenantId};

use crate::{engine::StoreError, key::expunged::EXPUNGED, record::expunged::ExpungedMessage, view::View};

/// Iterates over the deleted messages of an account with the names of their records, the earliest deletion first.
pub fn of_account(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> impl Iterator<Item = Result<(String, ExpungedMessage), StoreError>> {
    EXPUNGED.records(view, EXPUNGED.named(tenant, &format!("{account}/")).into_range())
}

/// Finds the first account after `after` that has deleted messages. The account itself may no longer exist.
pub fn next_account(
    view: &View,
    tenant: TenantId,
    after: Option<AccountId>,
) -> Result<Option<AccountId>, StoreError> {
    // In ASCII `0` follows `/`, so this key sorts after all of the account's records, whose names begin with `{account}/`.
    let end = after.map(|account| EXPUNGED.named(tenant, &format!("{account}0")).bytes);
    let first = view.first_key(EXPUNGED.tenant_range(tenant).after(end.as_deref()))?;

    let name = first.and_then(|key| EXPUNGED.parse(&key.bytes));
    Ok(name.and_then(|(_, name)| name.split_once('/')?.0.parse().ok()))
}
