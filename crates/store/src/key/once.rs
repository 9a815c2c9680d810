//! Keys of records that make commands idempotent.

use message::id::CommandId;

use super::{Key, Partition, SYSTEM_TENANT, Table, tables};
use crate::record::outcome::Outcome;

tables! {
    /// Outcomes of commands. Ids begin with their time, so the oldest come first.
    RESULTS: Table<CommandId, Outcome> = (Once, b'r');
}

/// The outcome of a command.
#[must_use]
pub fn result(command: CommandId) -> Key {
    RESULTS.key(SYSTEM_TENANT, Partition::OF_TENANT, &[command.as_bytes()])
}
