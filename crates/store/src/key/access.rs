//! Keys of roles, tokens, sessions, second factors and passkeys.

use super::{
    Key, Table, TableId,
    credential::{ACCESS_EPOCHS, SESSION_DETAILS, SESSION_POLICIES},
    logins::{ACCOUNT_RESTRICTIONS, LOGIN_NAMES},
    restriction::RESTRICTED_CREDENTIALS,
    tables,
};
use crate::record::access::{AccessHistory, Grant, Passkeys, SecondFactor, StoredCredential};

tables! {
    /// API tokens and web sessions, by id. Those of server-wide administrators who have no account belong to
    /// [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    CREDENTIALS: Table<String, StoredCredential> = (Directory, b'C');
    /// The roles of administrators, by the id of the account.
    ROLES: Table<String, Grant> = (Directory, b'R');
    /// Second factors, by the id of the account.
    SECOND_FACTORS: Table<String, SecondFactor> = (Directory, b'S');
    /// Passkeys, by the id of the account.
    PASSKEYS: Table<String, Passkeys> = (Directory, b'K');
    /// The history of who has used each account, by the id of the account.
    ACCESS_HISTORIES: Table<String, AccessHistory> = (Directory, b'H');
}

/// Returns the tables whose essential facts the server caches in memory, to decide who may log in and whether a credential is
/// still valid.
pub(crate) fn credential_validity_tables() -> [TableId; 7] {
    [
        *ACCESS_EPOCHS,
        *PASSKEYS,
        *SESSION_DETAILS,
        *SESSION_POLICIES,
        *LOGIN_NAMES,
        *ACCOUNT_RESTRICTIONS,
        *RESTRICTED_CREDENTIALS,
    ]
}

/// Whether a key belongs to a role, token, session or second factor, or to one of the [`credential_validity_tables`].
pub(crate) fn is_access_key(key: &Key) -> bool {
    CREDENTIALS.has(key)
        || ROLES.has(key)
        || SECOND_FACTORS.has(key)
        || credential_validity_tables().iter().any(|table| table.has(key))
}
