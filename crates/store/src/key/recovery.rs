//! Where recovery addresses and the links for forgotten passwords are stored.

use super::{Table, tables};
use crate::record::recovery::{DailyCount, Recovery};

tables! {
    /// By the id of the account.
    RECOVERIES: Table<String, Recovery> = (Directory, b'V');
    /// The links that were mailed for a tenant, by their kind: `confirmations` or `resets`.
    RECOVERY_COUNTS: Table<String, DailyCount> = (Directory, b'W');
}
