//! Keys of a cluster. All are those of the whole server: use [`SYSTEM_TENANT`](super::SYSTEM_TENANT).

use super::{Table, tables};
use crate::record::cluster::{Roster, SharedSettings};

tables! {
    /// Has one record, so that each change of the members is one compare and swap.
    ROSTER: Table<String, Roster> = (Spool, b'K');
    /// Has one record, so that a reload is one command.
    SHARED_SETTINGS: Table<String, SharedSettings> = (Spool, b'Z');
}
