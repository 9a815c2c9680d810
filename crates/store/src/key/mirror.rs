//! Keys of accounts that are copies from another server.

use message::id::AccountId;

use super::{Table, tables};
use crate::record::mirror::{Mirror, UIDS_PER_RECORD, UniqueIds};

tables! {
    /// By the id of the account.
    MIRRORS: Table<String, Mirror> = (Summary, b'M');
    /// By [`unique_ids_name`].
    UNIQUE_IDS: Table<String, UniqueIds> = (Summary, b'P');
}

/// The name of the record that has the unique-id of a message in the INBOX of an account.
#[must_use]
pub fn unique_ids_name(account: AccountId, uid: u32) -> String {
    format!("{account}/{:08x}", uid / UIDS_PER_RECORD)
}
