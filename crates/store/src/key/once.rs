//! Keys of records that make commands idempotent.

use message::id::CommandId;

use super::{Key, Partition, SYSTEM_TENANT, Table, tables};
use crate::record::outcome::Outcome;

tables! {
    /// The stored outcome of each committed command, by command id, so that a repeated command gets the same answer. Ids begin
    /// with a timestamp, so the oldest outcomes come first.
    RESULTS: Table<CommandId, Outcome> = (Once, b'r');
}

/// Returns the key of a command's stored outcome.
#[must_use]
pub fn result(command: CommandId) -> Key {
    RESULTS.key(SYSTEM_TENANT, Partition::OF_TENANT, &[command.as_bytes()])
}
