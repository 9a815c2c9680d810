//! Keys of the records of meetings, and of the former addresses of renamed accounts.

use message::{AccountId, EmailAddress};

use super::{Table, tables};
use crate::record::meetings::{FormerAddress, MeetingRecord};

tables! {
    /// What the server remembers about each meeting of each account, apart from the calendar's copy, by [`meeting_name`].
    MEETINGS: Table<String, MeetingRecord> = (Summary, b'E');
    /// The former addresses of renamed accounts, by [`former_address_prefix`] and the id of the account.
    FORMER_ADDRESSES: Table<String, FormerAddress> = (Summary, b'R');
}

/// Returns the name of a meeting's record: the id of the account, a slash, and a hash of the meeting's UID.
#[must_use]
pub fn meeting_name(account: AccountId, uid: &str) -> String {
    format!("{account}/{}", hash_as_hex(uid))
}

/// Returns the prefix of the names of all records for an address that accounts had before they were renamed: a hash of the
/// address, and a slash.
#[must_use]
pub fn former_address_prefix(address: &EmailAddress) -> String {
    format!("{}/", hash_as_hex(&address.lookup_key()))
}

fn hash_as_hex(text: &str) -> String {
    format!("{:.32}", blake3::hash(text.as_bytes()).to_hex().as_str())
}
