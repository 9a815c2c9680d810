//! The record of a running maintenance job, from which a restarted server continues the job.

use message::{id::ReceiptId, time::Timestamp};
use serde::{Deserialize, Serialize};

/// Maximum size in bytes of a maintenance job's command line, position and directory path.
pub const MAX_JOB_LINE_OCTETS: usize = 4096;

/// A maintenance job that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceJob {
    /// The id (the "receipt") of the job's entry in the audit log.
    pub receipt: ReceiptId,
    /// When the job was requested.
    pub at: Timestamp,
    /// Who requested the job.
    pub who: String,
    /// The command line that started the job.
    pub line: String,
    /// The reason that the administrator gave for the job.
    pub reason: Option<String>,
    /// The kind of job.
    pub task: MaintenanceTask,
    /// The last key that the job has processed. After a restart the job continues behind this key.
    pub position: Option<Vec<u8>>,
    /// How many messages were checked up to `position`.
    pub done: u64,
    /// How many problems were found up to `position`.
    pub found: u64,
}

/// A kind of maintenance job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MaintenanceTask {
    /// Checks all records and the data of all messages.
    Check,
    /// Takes a backup.
    Backup {
        /// The directory into which the backup is written.
        dir: String,
        /// How many backups are kept in the directory; all if `None`.
        keep: Option<u32>,
    },
    /// Removes deleted data from the disk.
    Reclaim,
}
