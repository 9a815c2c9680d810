//! Who has set a recovery address. An address that an administrator has set works only while that administrator could set the password.

use directory::credentials::{CredentialRef, CredentialSource, Fingerprint, provenance::provenance_name};
use message::{AccountId, TenantId};
use store::{
    engine::StoreError, key::credential::PROVENANCES, read::outbound::saved,
    record::recovery::RecoveryAddress, view::View,
};

/// The name of the record that says who has set an address of an account.
#[must_use]
pub fn name_of_setter(account: AccountId, to: &RecoveryAddress) -> String {
    let set_by = to.set_by.map(|setter| setter.to_string()).unwrap_or_default();
    let fingerprint = Fingerprint::of(format!("{set_by} {}", to.address).as_bytes());
    provenance_name(account, "recovery", fingerprint)
}

/// The credential that has set a recovery address, if there is one. The address works only while that credential is valid. Blocks.
///
/// # Errors
/// Fails when the store cannot be read.
pub fn setter_of(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    to: &RecoveryAddress,
) -> Result<Option<CredentialRef>, StoreError> {
    if let Some(recorded) = saved(view, &PROVENANCES, tenant, &name_of_setter(account, to))? {
        return Ok(Some(recorded.credential));
    }

    // Earlier versions recorded only the administrator's account. Assume the first credential epoch, which means that `account secure`
    // has never run on that account.
    let administrator = to.set_by.filter(|setter| *setter != account);
    Ok(administrator.map(|administrator| CredentialRef {
        account: Some(administrator),
        epoch: 0,
        source: CredentialSource::External,
    }))
}
