//! Keys of additional login names, and of the restrictions of accounts.

use super::{Table, tables};
use crate::record::logins::{AccountRestrictions, LoginNameOwner};

tables! {
    /// Additional login names, in lower case. They are unique on a server, so all belong to
    /// [`SYSTEM_TENANT`](super::SYSTEM_TENANT).
    LOGIN_NAMES: Table<String, LoginNameOwner> = (Directory, b'l');
    /// The sending bans and network restrictions of accounts, by the id of the account.
    ACCOUNT_RESTRICTIONS: Table<String, AccountRestrictions> = (Directory, b'c');
}
