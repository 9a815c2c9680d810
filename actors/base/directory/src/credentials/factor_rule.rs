//! Applies a tenant's requirement of a second factor to web sessions.
//!
//! If an account still lacks a second factor after its deadline, its sessions are refused as if they had ended. So no HTTP route
//! has to know of the rule. Only the requests that set up a second factor accept such a session.

use message::time::Timestamp;
use store::record::access::{CredentialKind, StoredCredential};

use super::digests::password_digest;
pub use super::digests::provider_digest;
use crate::DirectorySnapshot;

/// The deadline by which the user of a web session must set up a second factor. `None` for tokens, for sessions from the OpenID
/// provider, and if the account need not set one up.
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

/// Whether the deadline for a second factor has passed, so that the session may do nothing but set one up.
#[must_use]
pub fn is_overdue(snapshot: &DirectorySnapshot, record: &StoredCredential, now: Timestamp) -> bool {
    deadline(snapshot, record).is_some_and(|deadline| deadline <= now)
}
