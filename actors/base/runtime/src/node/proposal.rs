//! Chooses the timestamp of a command, and of a message that the server makes itself.
//!
//! The store reads no clock, and stamps what it writes with the time of the proposal.

use message::{
    id::{CommandId, MessageId, TenantId},
    time::Timestamp,
};
use store::{
    command::{Batch, Command, Proposal, Spooled},
    record::blob::BlobRef,
};

use super::Node;
use crate::clock::Clock;

impl Node {
    /// Makes a proposal, with a timestamp that lets nothing expire early after a clock jump.
    #[must_use]
    pub fn proposal(&self, id: CommandId, command: Command) -> Proposal {
        Proposal::new(id, time_of(&command, &self.clock), command)
    }

    /// Makes the queue record of a message that the server has written, like [`Spooled::generated`]: the message is due at once, and a
    /// clock that is behind does not shorten its life in the queue.
    #[must_use]
    pub fn generated_message(&self, tenant: TenantId, id: MessageId, blob: &BlobRef) -> Spooled {
        let due = self.clock.timestamp();
        let mut spooled = Spooled::generated(tenant, id, blob, due);
        if self.clock.doubt().is_some() {
            spooled.arrival.at = self.clock.latest().max(due);
        }
        spooled
    }
}

fn time_of(command: &Command, clock: &Clock) -> Timestamp {
    if starts_retention(command) {
        clock.latest()
    } else if matches!(command, Command::ChangeUploads(_)) {
        // This command deletes the uploads that have expired at its time.
        clock.earliest()
    } else {
        clock.timestamp()
    }
}

/// Whether this command starts a retention period, after which data is deleted for good. This applies to mail that comes into a folder or
/// is deleted, a deleted account, or an object in the bucket that is no longer used.
fn starts_retention(command: &Command) -> bool {
    match command {
        Command::Batch(Batch(commands)) => commands.iter().any(starts_retention),
        Command::IfUnchanged(conditional) => starts_retention(&conditional.command),
        Command::Append(_)
        | Command::Deliver(_)
        | Command::ImportMessages(_)
        | Command::PlaceMessages(_)
        | Command::CopyMessages(_)
        | Command::Bulk(_)
        | Command::Unexpunge(_)
        | Command::Expunge(_)
        | Command::ExpungeForGood(_)
        | Command::ForgetExpunged(_)
        | Command::ExpireArchived(_)
        | Command::DeleteMailbox(_)
        | Command::RetireAccount(_)
        | Command::Reap(_)
        | Command::Offload(_) => true,
        _ => false,
    }
}
