//! Looks up whether an account has written to an address. [`crate::command::correspondents`] records these addresses, and exports
//! this query.

use message::{
    EmailAddress,
    id::{AccountId, TenantId},
};

use super::{ReadError, undamaged};
use crate::{key::collection::correspondent_key_and_digest, record::collection::Correspondents, view::View};

/// Whether an address outside of the tenant is among the remembered recipients of an account's mail.
pub fn has_written_to(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    address: &EmailAddress,
) -> Result<bool, ReadError> {
    let (key, digest) = correspondent_key_and_digest(tenant, account, address);
    let known = undamaged(view, &key)?;
    Ok(known.is_some_and(|Correspondents(digests)| digests.contains(&digest)))
}
