//! Keys of alerts. They belong to the whole server, so use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use super::{Table, tables};
use crate::record::alert::{AlertSilence, SavedAlerts};

tables! {
    /// The monitoring alerts that are currently open, in a single record with an empty name.
    ALERTS: Table<String, SavedAlerts> = (Spool, b'N');
    /// Silences, which suppress the notifications of alerts, by the name of an alert or by a prefix of alert names.
    SILENCES: Table<String, AlertSilence> = (Spool, b'S');
}
