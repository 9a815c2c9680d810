//! Reads of connected accounts: users' mailboxes at other providers, from which this server fetches mail.

use message::id::{AccountId, TenantId};

use super::{
    directory,
    outbound::{saved, saved_after},
};
use crate::{
    engine::StoreError,
    key::{
        KeyRange,
        fetching::{CONNECTED_ACCOUNTS, FETCH_PROGRESS, FETCHED_MESSAGES},
    },
    record::fetching::{ConnectedAccount, ConnectedAccounts, FetchedMessage},
    view::View,
};

/// Reads a local account's connected accounts (mailboxes at other providers from which mail is fetched), the oldest first.
pub fn connected_accounts(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Vec<ConnectedAccount>, StoreError> {
    let record = saved(view, &CONNECTED_ACCOUNTS, tenant, &account.to_string())?;
    Ok(record.unwrap_or_default().0)
}

/// Lists the connected accounts (mailboxes at other providers from which mail is fetched) of all local accounts of the server.
pub fn all_connected_accounts(
    view: &View,
) -> Result<Vec<(TenantId, AccountId, ConnectedAccounts)>, StoreError> {
    let mut found = Vec::new();
    // Read tenant by tenant. A scan of the whole table would need one seek for each storage partition that has mail.
    for (tenant, _) in directory::tenants(view)? {
        for row in saved_after(view, &CONNECTED_ACCOUNTS, tenant, None) {
            let (name, sources) = row?;
            if let Ok(account) = name.parse() {
                found.push((tenant, account, sources));
            }
        }
    }
    Ok(found)
}

/// Iterates over the records of fetched messages whose names begin with `prefix`, each with its name.
pub fn fetched_messages<'v>(
    view: &'v View,
    tenant: TenantId,
    prefix: &str,
) -> impl Iterator<Item = Result<(String, FetchedMessage), StoreError>> + use<'v> {
    let start = FETCHED_MESSAGES.named(tenant, prefix);
    FETCHED_MESSAGES.records(view, KeyRange::prefix(start.space, start.bytes))
}

/// Whether the record with this name is about a message that was fetched from a connected account (a mailbox at another provider)
/// that has since been deleted.
#[must_use]
pub fn is_of_deleted_source(view: &View, tenant: TenantId, name: &str) -> bool {
    let source = Vec::from_iter(name.split('/').take(2)).join("/");
    matches!(view.has(&FETCH_PROGRESS.named(tenant, &source)), Ok(false))
}
