//! The audit log of a restored store. A backup contains the entry for its own beginning, but not its outcome.

use message::time::Timestamp;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Command, WriteAuditEntry},
    read::audit,
    record::audit::{AuditEntry, AuditOutcome},
};

use crate::maintenance::BACKUP_PREFIX;

/// The number of newest audit entries that are examined. Only changes that began together with the backup come after its entry.
const EXAMINED: usize = 128;

/// Records that the backup from which the store was restored has succeeded.
///
/// # Errors
/// When the audit log cannot be read or written.
pub async fn complete_backup(context: &AdminContext, taken: Timestamp) -> Result<(), Problem> {
    let newest = context.read(|store| audit::newest(&store.snapshot(), None, EXAMINED));
    let is_running =
        |entry: &AuditEntry| entry.outcome == AuditOutcome::Begun && entry.what.starts_with(BACKUP_PREFIX);
    if let Some(mut entry) = newest.await?.rows.into_iter().find(is_running) {
        (entry.outcome, entry.ended) = (AuditOutcome::Done, Some(taken));
        context
            .propose(Command::WriteAuditEntry(Box::new(WriteAuditEntry { entry })))
            .await?;
    }
    Ok(())
}
