//! The maintenance job that is running: a restart continues it.

use message::{id::ReceiptId, time::Timestamp};
use serde::{Deserialize, Serialize};

/// Octets of a line, and of a directory's path.
pub const MAX_JOB_LINE_OCTETS: usize = 4096;

/// A maintenance job that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceJob {
    /// The id of its audit entry.
    pub receipt: ReceiptId,
    /// When it was requested.
    pub at: Timestamp,
    /// Who requested it.
    pub who: String,
    /// The command line.
    pub line: String,
    /// The reason that was given.
    pub reason: Option<String>,
    /// The kind of job.
    pub task: MaintenanceTask,
    /// The key after which it continues.
    pub position: Option<Vec<u8>>,
    /// How many messages were checked before that.
    pub done: u64,
    /// How many problems were found before that.
    pub found: u64,
}

/// A kind of maintenance job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MaintenanceTask {
    /// Checks all records and the data of all messages.
    Check,
    /// Takes a backup.
    Backup {
        /// The directory.
        dir: String,
        /// How many backups are kept there; all if absent.
        keep: Option<u32>,
    },
    /// Removes deleted data from the disk.
    Reclaim,
}
