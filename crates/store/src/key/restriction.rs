//! Keys of the restrictions of app passwords and tokens, and of the last uses of app passwords.

use super::{Table, tables};
use crate::record::restriction::{AppPasswordUses, RestrictedCredentials};

tables! {
    /// The rights of each account's restricted app passwords and tokens, by the id of the account.
    RESTRICTED_CREDENTIALS: Table<String, RestrictedCredentials> = (Directory, b'q');
    /// When each app password of an account was last used, by the id of the account.
    APP_PASSWORD_USES: Table<String, AppPasswordUses> = (Directory, b'v');
}
