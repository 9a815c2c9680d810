//! Keys of connected accounts: users' mailboxes at other providers, from which this server fetches mail. Each record's name
//! begins with the id of the local account, by which the background cleanup finds the records.

use message::id::{AccountId, Id};

use super::{Table, tables};
use crate::record::fetching::{ConnectedAccounts, FetchProgress, FetchedMessage, PasswordKey, RefusedLogins};

tables! {
    /// The connected accounts (mailboxes at other providers from which mail is fetched) of each local account, by the id of the
    /// local account.
    CONNECTED_ACCOUNTS: Table<String, ConnectedAccounts> = (Summary, b'F');
    /// The progress of fetching mail from each connected account at another provider, by [`source_name`]. The record exists
    /// exactly as long as its connected account.
    FETCH_PROGRESS: Table<String, FetchProgress> = (Summary, b'J');
    /// For each mailbox at another provider from which mail is fetched, the logins that the provider has refused, by
    /// [`source_name`]. The record exists from a refused login until a login succeeds.
    REFUSED_LOGINS: Table<String, RefusedLogins> = (Summary, b'f');
    /// The messages that were already fetched from other providers, by [`digest_prefix`] and a unique id.
    FETCHED_MESSAGES: Table<String, FetchedMessage> = (Summary, b'g');
    /// Each tenant's key for encrypting its users' passwords at other mail providers, under the empty name
    /// [`ONLY`](super::tenant::ONLY).
    PASSWORD_KEYS: Table<String, PasswordKey> = (Directory, b'i');
}

/// Returns the name of the record with the progress of fetching from the mailbox `source` at another provider. That name is also
/// the prefix of the record names of the messages fetched from there.
#[must_use]
pub fn source_name(account: AccountId, source: Id) -> String {
    format!("{account}/{source}")
}

/// Returns the prefix of the record names of those messages that were fetched from the mailbox `source` at another provider, and
/// whose content has this digest.
#[must_use]
pub fn digest_prefix(account: AccountId, source: Id, digest: u128) -> String {
    format!("{account}/{source}/{digest:032x}/")
}
