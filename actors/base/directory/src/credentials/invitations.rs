//! Whether the maker of an invitation could still set the password of its account. The link works only so long.

use message::{AccountId, TenantId, Timestamp};
use store::{
    engine::StoreError, key::credential::PROVENANCES, read::outbound::saved, record::people::Invitation,
    view::View,
};

use super::{Ended, Fingerprint, Purpose, provenance::provenance_name};
use crate::DirectorySnapshot;

/// The name of the record that says who has made an invitation.
#[must_use]
pub fn name_of_maker(account: AccountId, invitation: &Invitation) -> String {
    provenance_name(account, "invitation", Fingerprint::of(&invitation.hash))
}

/// An invitation without a known maker may be that of a help desk, from before its target became an administrator.
#[must_use]
pub fn needs_known_maker(snapshot: &DirectorySnapshot, account: AccountId) -> bool {
    snapshot.access.roles.contains_key(&account) && snapshot.password_fingerprint(account).is_some()
}

/// Why an invitation does not work because of its maker, if that is so. Blocks.
///
/// # Errors
/// When the store cannot be read.
pub fn end_by_maker(
    view: &View,
    snapshot: &DirectorySnapshot,
    (tenant, account): (TenantId, AccountId),
    invitation: &Invitation,
    now: Timestamp,
) -> Result<Option<Ended>, StoreError> {
    Ok(
        match saved(view, &PROVENANCES, tenant, &name_of_maker(account, invitation))? {
            Some(maker) => snapshot
                .check_credential(&maker.credential, Purpose::Takeover(account), now)
                .err(),
            None => needs_known_maker(snapshot, account).then_some(Ended::Outranked),
        },
    )
}
