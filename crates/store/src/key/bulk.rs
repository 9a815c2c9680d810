//! Keys of the remaining steps of bulk jobs, which copy, move or delete many messages.

use message::id::CommandId;

use super::{Key, Partition, SYSTEM_TENANT, Table, tables};
use crate::record::bulk::BulkStep;

tables! {
    /// The steps of bulk jobs, by job and step number. They are in the system tenant, so that one scan finds all.
    BULK_STEPS: Table<(CommandId, u32), BulkStep> = (Mailbox, b'j');
}

pub(crate) fn step(job: CommandId, number: u32) -> Key {
    BULK_STEPS.key(
        SYSTEM_TENANT,
        Partition::OF_TENANT,
        &[job.as_bytes(), &number.to_be_bytes()],
    )
}
