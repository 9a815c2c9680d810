//! The digests by which a web session notices that the password of its account has changed.

use message::AccountId;

use crate::DirectorySnapshot;

/// A digest of the account's password hash. It changes whenever a password is set, even the same one, because each hash has a new
/// salt.
#[must_use]
pub fn password_digest(snapshot: &DirectorySnapshot, account: AccountId) -> Option<[u8; 32]> {
    let (_, credentials) = snapshot.login(&snapshot.address(account)?.lookup_key())?;
    Some(blake3::hash(credentials.password.as_ref()?.to_phc().as_bytes()).into())
}

/// The value that a web session stores in place of the password digest if the user logged in through OpenID Connect. The value
/// still changes with the password, and identifies the session as an OpenID login without a new field in the record.
#[must_use]
pub fn provider_digest(password: Option<[u8; 32]>) -> [u8; 32] {
    blake3::derive_key(
        "angarium session from the provider",
        &password.unwrap_or_default(),
    )
}
