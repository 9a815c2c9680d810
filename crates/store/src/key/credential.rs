//! Keys of the records that decide whether a credential is still valid.

use std::fmt::Display;

use message::AccountId;

use super::{Table, tables};
use crate::record::credential::{AccessEpoch, Provenance, SessionDetails, SessionPolicy};

tables! {
    /// For each account that was secured after a break-in, its "access epoch", by the id of the account. The epoch is a random
    /// number, and changing it revokes all earlier sessions and links of the account.
    ACCESS_EPOCHS: Table<String, AccessEpoch> = (Directory, b'F');
    /// The details of web sessions, by the id of the session.
    SESSION_DETAILS: Table<String, SessionDetails> = (Directory, b'J');
    /// Each tenant's policy for web sessions, under the empty name [`ONLY`](super::tenant::ONLY).
    SESSION_POLICIES: Table<String, SessionPolicy> = (Directory, b'L');
    /// For each link (such as an invitation), push subscription and deferred action, the password, session or token with which it
    /// was created. Records are named by [`provenance_name`], and belong to the tenant of the account in that name.
    PROVENANCES: Table<String, Provenance> = (Directory, b'U');
}

/// Returns the name of the record that says which credential has created a link, a push subscription or a deferred action in an
/// account. `kind` is a word such as `invitation`.
#[must_use]
pub fn provenance_name(account: AccountId, kind: &str, id: impl Display) -> String {
    format!("{account}/{kind}/{id}")
}
