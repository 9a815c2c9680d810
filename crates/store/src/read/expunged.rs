//! Reads of deleted messages that can come back.

use message::id::{AccountId, TenantId};

use crate::{engine::StoreError, key::expunged::EXPUNGED, record::expunged::ExpungedMessage, view::View};

/// The deleted messages of an account with their names, the one that was deleted first before the others.
pub fn of_account(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> impl Iterator<Item = Result<(String, ExpungedMessage), StoreError>> {
    EXPUNGED.records(view, EXPUNGED.named(tenant, &format!("{account}/")).into_range())
}

/// The first account after this one that has deleted messages. It need not exist any more.
pub fn next_account(
    view: &View,
    tenant: TenantId,
    after: Option<AccountId>,
) -> Result<Option<AccountId>, StoreError> {
    // The digit follows the slash, so this is after all names of the account.
    let end = after.map(|account| EXPUNGED.named(tenant, &format!("{account}0")).bytes);
    let first = view.first_key(EXPUNGED.of_tenant(tenant).after(end.as_deref()))?;

    let name = first.and_then(|key| EXPUNGED.parse(&key.bytes));
    Ok(name.and_then(|(_, name)| name.split_once('/')?.0.parse().ok()))
}
