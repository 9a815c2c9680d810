//! Keys of a cluster's records. They belong to the whole server, so use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use super::{Table, tables};
use crate::record::cluster::{Roster, SharedSettings};

tables! {
    /// The list of the cluster's members. It is a single record, so that each change of membership is one compare-and-swap.
    ROSTER: Table<String, Roster> = (Spool, b'K');
    /// The settings that all nodes of the cluster share. They are a single record, so that a reload of the configuration changes
    /// them in one transaction.
    SHARED_SETTINGS: Table<String, SharedSettings> = (Spool, b'Z');
}
