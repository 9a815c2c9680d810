//! Keys of a cluster's records. They belong to the whole server, so use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use super::{Table, tables};
use crate::record::cluster::{Roster, SharedSettings};

tables! {
    /// The cluster's members in a single record, so that each change of the members is one compare and swap.
    ROSTER: Table<String, Roster> = (Spool, b'K');
    /// The cluster's shared settings in a single record, so that a reload is one command.
    SHARED_SETTINGS: Table<String, SharedSettings> = (Spool, b'Z');
}
