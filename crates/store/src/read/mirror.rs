//! Reads of the migration state of accounts whose mail is copied from another server.

use message::id::{AccountId, TenantId};

use super::{ReadError, outbound::saved_after, record};
use crate::{
    engine::StoreError,
    key::mirror::{MIRRORS, UNIQUE_IDS},
    record::mirror::{Mirror, UniqueIds},
    view::View,
};

/// Reads the migration state of an account; `None` if the account was never mirrored from another server.
pub fn mirror(view: &View, tenant: TenantId, account: AccountId) -> Result<Option<Mirror>, ReadError> {
    record(view, &MIRRORS.named(tenant, &account.to_string()))
}

/// Lists the POP3 unique-ids that the messages in an account's INBOX had on another server, with the names of their records.
pub fn unique_ids(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Vec<(String, UniqueIds)>, StoreError> {
    let prefix = format!("{account}/");
    saved_after(view, &UNIQUE_IDS, tenant, Some(&prefix))
        .take_while(|row| !matches!(row, Ok((name, _)) if !name.starts_with(&prefix)))
        .collect()
}
