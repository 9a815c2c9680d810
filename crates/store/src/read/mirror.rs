//! Reads of accounts that are copies from another server.

use message::id::{AccountId, TenantId};

use super::{ReadError, outbound::saved_after, record};
use crate::{
    engine::StoreError,
    key::mirror::{MIRRORS, UNIQUE_IDS},
    record::mirror::{Mirror, UniqueIds},
    view::View,
};

/// The mirror of an account, if it ever was one.
pub fn mirror(view: &View, tenant: TenantId, account: AccountId) -> Result<Option<Mirror>, ReadError> {
    record(view, &MIRRORS.named(tenant, &account.to_string()))
}

/// The unique-ids of POP3 that messages in the INBOX of an account have brought along, with the names of their records.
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
