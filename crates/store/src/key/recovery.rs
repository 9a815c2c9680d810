//! Keys of recovery addresses, and of the links for resetting forgotten passwords.

use super::{Table, tables};
use crate::record::recovery::{DailyCount, Recovery};

tables! {
    /// Each account's recovery address and reset links, by the id of the account.
    RECOVERIES: Table<String, Recovery> = (Directory, b'V');
    /// How many links for password recovery a tenant has mailed today, by the kind of link: `confirmations` or `resets`.
    RECOVERY_COUNTS: Table<String, DailyCount> = (Directory, b'W');
}
