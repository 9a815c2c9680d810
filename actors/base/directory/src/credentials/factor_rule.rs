//! What a tenant's requirement of a second factor means for web sessions.
//!
//! A session that owes a factor after its deadline is refused like one that has ended, so no route has to know of the rule. Only
//! the requests that set up a factor accept it.

use message::time::Timestamp;
use store::record::access::{CredentialKind, StoredCredential};

use super::rights::password_digest;
use crate::DirectorySnapshot;

/// What a session from the OpenID provider stores in place of the digest of the password. It also changes with the password,
/// and tells such a session from others without a new field in the record.
#[must_use]
pub fn provider_digest(password: Option<[u8; 32]>) -> [u8; 32] {
    blake3::derive_key(
        "angarium session from the provider",
        &password.unwrap_or_default(),
    )
}

/// By when the user of a session must set up a second factor. `None` for tokens, and if none is owed.
#[must_use]
pub fn deadline(snapshot: &DirectorySnapshot, record: &StoredCredential) -> Option<Timestamp> {
    let CredentialKind::Session { password, .. } = &record.kind else {
        return None;
    };
    let account = record.grant.account()?;
    let deadline = snapshot.factor_deadline(account)?;
    if !snapshot.lacks_second_factor(account) {
        return None;
    }

    let is_from_provider = *password == Some(provider_digest(password_digest(snapshot, account)));
    (!is_from_provider).then_some(deadline)
}

/// Whether a session may do nothing but set up a second factor.
#[must_use]
pub fn is_overdue(snapshot: &DirectorySnapshot, record: &StoredCredential, now: Timestamp) -> bool {
    deadline(snapshot, record).is_some_and(|deadline| deadline <= now)
}
