//! Keys of further login names, and of the restrictions of accounts.

use super::{Table, tables};
use crate::record::logins::{AccountRestrictions, LoginNameOwner};

tables! {
    /// By the name in lower case. Names are unique on a server, so all belong to [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    LOGIN_NAMES: Table<String, LoginNameOwner> = (Directory, b'l');
    /// By the id of the account.
    ACCOUNT_RESTRICTIONS: Table<String, AccountRestrictions> = (Directory, b'c');
}
