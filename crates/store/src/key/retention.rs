//! Keys of retention policies, legal holds, archives and erasures of accounts.

use super::{Table, tables};
use crate::record::retention::{AccountErasure, ArchivedMessage, LegalHolds, RetentionPolicy};

tables! {
    /// Each tenant's retention policy, under the empty name [`ONLY`](super::tenant::ONLY).
    RETENTION_POLICIES: Table<String, RetentionPolicy> = (Directory, b'o');
    /// Each tenant's legal holds, which stop the deletion of mail, in one record under the empty name
    /// [`ONLY`](super::tenant::ONLY).
    LEGAL_HOLDS: Table<String, LegalHolds> = (Directory, b'j');
    /// Requested and finished erasures of accounts, by the id of the account.
    ACCOUNT_ERASURES: Table<String, AccountErasure> = (Directory, b'f');
    /// The messages in a tenant's compliance archive on this server, by the id of the message, and so the oldest first.
    ARCHIVED: Table<String, ArchivedMessage> = (Summary, b'A');
}
