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
    /// Tokens and sessions, by id. Those of operators without an account belong to [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    CREDENTIALS: Table<String, StoredCredential> = (Directory, b'C');
    /// The roles of administrators, by the id of the account.
    ROLES: Table<String, Grant> = (Directory, b'R');
    /// Second factors, by the id of the account.
    SECOND_FACTORS: Table<String, SecondFactor> = (Directory, b'S');
    /// Passkeys, by the id of the account.
    PASSKEYS: Table<String, Passkeys> = (Directory, b'K');
    /// Who has used each account, by its id.
    ACCESS_HISTORIES: Table<String, AccessHistory> = (Directory, b'H');
}

/// The tables of which the directory keeps a summary, to decide who may log in and whether a credential still holds.
pub(crate) fn validity_tables() -> [TableId; 7] {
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

/// Whether a key is that of a role, token, session or second factor, or of one of the [`validity_tables`].
pub(crate) fn is_of_access(key: &Key) -> bool {
    CREDENTIALS.has(key)
        || ROLES.has(key)
        || SECOND_FACTORS.has(key)
        || validity_tables().iter().any(|table| table.has(key))
}
