//! Keys of the migration state of accounts whose mail is copied from another server.

use message::id::AccountId;

use super::{Table, tables};
use crate::record::mirror::{Mirror, UIDS_PER_RECORD, UniqueIds};

tables! {
    /// The migration state of each account whose mail is copied ("mirrored") from another server, by the id of the account.
    MIRRORS: Table<String, Mirror> = (Summary, b'M');
    /// The POP3 unique-ids that migrated messages had on the other server, by [`unique_ids_name`].
    UNIQUE_IDS: Table<String, UniqueIds> = (Summary, b'P');
}

/// Returns the name of the record that has the POP3 unique-id of the message with this UID in an account's INBOX.
#[must_use]
pub fn unique_ids_name(account: AccountId, uid: u32) -> String {
    format!("{account}/{:08x}", uid / UIDS_PER_RECORD)
}
