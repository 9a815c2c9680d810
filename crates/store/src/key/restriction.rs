//! Keys of the restrictions of app passwords and tokens, and of the last uses of app passwords.

use super::{Table, tables};
use crate::record::restriction::{AppPasswordUses, RestrictedCredentials};

tables! {
    /// By the id of the account.
    RESTRICTED_CREDENTIALS: Table<String, RestrictedCredentials> = (Directory, b'q');
    /// By the id of the account.
    APP_PASSWORD_USES: Table<String, AppPasswordUses> = (Directory, b'v');
}
