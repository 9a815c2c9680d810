//! An invitation link works only as long as its creator could still set the password of the invited account. This module checks
//! that.

use message::{AccountId, TenantId, Timestamp};
use store::{
    engine::StoreError, key::credential::PROVENANCES, read::outbound::saved, record::people::Invitation,
    view::View,
};

use super::{Ended, Fingerprint, Purpose, provenance::provenance_name};
use crate::DirectorySnapshot;

/// The name of the stored record that says who created an invitation.
#[must_use]
pub fn name_of_maker(account: AccountId, invitation: &Invitation) -> String {
    provenance_name(account, "invitation", Fingerprint::of(&invitation.hash))
}

/// Whether an invitation link for this account is refused unless the store records who created the link. True if the account is an
/// administrator and has a password, because the help desk may have created the invitation before the account got that role.
#[must_use]
pub fn needs_known_maker(snapshot: &DirectorySnapshot, account: AccountId) -> bool {
    snapshot.access.roles.contains_key(&account) && snapshot.password_fingerprint(account).is_some()
}

/// The reason why an invitation is void because of its creator, such as a lost role. `None` if nothing about the creator makes the
/// invitation void. Does blocking I/O.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn end_by_maker(
    view: &View,
    snapshot: &DirectorySnapshot,
    (tenant, account): (TenantId, AccountId),
    invitation: &Invitation,
    now: Timestamp,
) -> Result<Option<Ended>, StoreError> {
    let Some(maker) = saved(view, &PROVENANCES, tenant, &name_of_maker(account, invitation))? else {
        if needs_known_maker(snapshot, account) {
            return Ok(Some(Ended::Outranked));
        }
        return Ok(None);
    };

    let checked = snapshot.check_credential(&maker.credential, Purpose::Takeover(account), now);
    Ok(checked.err())
}
