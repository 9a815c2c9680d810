//! Keys of the facts that decide whether a credential still holds.

use std::fmt::Display;

use message::AccountId;

use super::{Table, tables};
use crate::record::credential::{AccessEpoch, Provenance, SessionDetails, SessionPolicy};

tables! {
    /// By the id of the account.
    ACCESS_EPOCHS: Table<String, AccessEpoch> = (Directory, b'F');
    /// By the id of the session.
    SESSION_DETAILS: Table<String, SessionDetails> = (Directory, b'J');
    /// Each tenant has at most one, named [`ONLY`](super::tenant::ONLY).
    SESSION_POLICIES: Table<String, SessionPolicy> = (Directory, b'L');
    /// By [`provenance_name`], in the tenant of the account that it begins with.
    PROVENANCES: Table<String, Provenance> = (Directory, b'U');
}

/// The name of the record that says who has made something in an account. `kind` is a word such as `invitation`.
#[must_use]
pub fn provenance_name(account: AccountId, kind: &str, id: impl Display) -> String {
    format!("{account}/{kind}/{id}")
}
