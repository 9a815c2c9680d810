//! Commands of administrators, for the server as a whole: bans, the audit log, long-running maintenance.

use std::time::Duration;

use message::{id::NodeId, time::Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit, rejected::Noun},
    key::{
        directory::{ban as ban_key, maintenance_job as job_key},
        trail::audit as audit_key,
    },
    record::{
        audit::{
            AuditEntry, AuditOutcome, MAX_AUDIT_DETAIL_OCTETS, MAX_AUDIT_LINE_OCTETS, MAX_AUDIT_TEXT_OCTETS,
        },
        ban::{self, MAX_REASON_OCTETS, Network, Origin},
        maintenance::{MAX_JOB_LINE_OCTETS, MaintenanceJob, MaintenanceTask},
    },
};

/// Bans a network: its connections are refused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ban {
    /// The IP address or network to ban.
    pub network: Network,
    /// The reason for the ban, at most [`MAX_REASON_OCTETS`] bytes.
    pub reason: String,
    /// How long the ban lasts.
    pub term: BanDuration,
}

/// How long a ban lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanDuration {
    /// An administrator's ban: until this time, or with `None` until it is lifted. Replaces any other ban of the network.
    Operator(Option<Timestamp>),
    /// An automatic ban with exponential backoff: each ban lasts twice as long as the previous ban, if that is still stored.
    /// Rejected with `Exists` while the network is banned.
    Growing {
        /// The length of the first ban.
        first: Duration,
        /// The upper limit for the length of a ban.
        longest: Duration,
    },
}

impl Ban {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("reason", self.reason.len(), MAX_REASON_OCTETS)?;
        let key = ban_key(&self.network);
        let before: Option<ban::Ban> = tx.find_undamaged(&key)?;

        let (until, origin, count) = match self.term {
            BanDuration::Operator(until) => (until, Origin::Operator, 0),
            BanDuration::Growing { .. } if before.as_ref().is_some_and(|ban| ban.holds(tx.at)) => {
                return Err(Rejected::Exists(Noun::Ban));
            }
            BanDuration::Growing { first, longest } => {
                let count = before.map_or(0, |ban| ban.count).saturating_add(1);
                let length = first.saturating_mul(1 << (count - 1).min(31)).min(longest);
                (Some(tx.at + length), Origin::Automatic, count)
            }
        };

        let ban = ban::Ban {
            since: tx.at,
            until,
            reason: self.reason.clone(),
            origin,
            count,
        };
        tx.put(key, &ban)?;
        tx.notify(Change::Ban(self.network, Some(ban)));
        Ok(Outcome::Done)
    }
}

/// Lifts a ban.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unban {
    /// The banned IP address or network.
    pub network: Network,
}

impl Unban {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = ban_key(&self.network);
        if !tx.exists(&key)? {
            return Err(Rejected::NoSuchBan);
        }
        tx.delete(key);
        tx.notify(Change::Ban(self.network, None));
        Ok(Outcome::Done)
    }
}

/// Writes an entry of the audit log: before an operation, and again under the same id when the operation has ended.
///
/// Rejected with `Exists` if the entry already has another outcome, and with `NotPermitted` if its id belongs to another
/// request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WriteAuditEntry {
    /// The entry to write. Its texts must be within their size limits; see [`AuditEntry::fitting`].
    pub entry: AuditEntry,
}

impl WriteAuditEntry {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let entry = &self.entry;
        self.validate_entry()?;

        let key = audit_key(entry.id);
        if let Some(before) = tx.find_undamaged::<AuditEntry>(&key)? {
            if before == *entry {
                return Ok(Outcome::Done);
            }
            if !before.is_same_request(entry) {
                return Err(Rejected::NotPermitted("the audit entry is of another request"));
            }
            if before.outcome != AuditOutcome::Begun {
                return Err(Rejected::Exists(Noun::AuditEntry));
            }
        }

        tx.put(key, entry)?;
        Ok(Outcome::Done)
    }

    fn validate_entry(&self) -> Result<(), Rejected> {
        let entry = &self.entry;
        let octets = |text: &Option<String>| text.as_ref().map_or(0, String::len);
        let failure = match &entry.outcome {
            AuditOutcome::Failed(error) => error.len(),
            AuditOutcome::Begun | AuditOutcome::Done | AuditOutcome::Unknown => 0,
        };

        check_limit("user", entry.who.len(), MAX_AUDIT_TEXT_OCTETS)?;
        check_limit("line", entry.line.len(), MAX_AUDIT_LINE_OCTETS)?;
        check_limit("reason", octets(&entry.reason), MAX_AUDIT_TEXT_OCTETS)?;
        check_limit("description", entry.what.len(), MAX_AUDIT_TEXT_OCTETS)?;
        check_limit("inverse", octets(&entry.inverse), MAX_AUDIT_LINE_OCTETS)?;
        check_limit("detail", entry.detail.len(), MAX_AUDIT_DETAIL_OCTETS)?;
        check_limit("failure", failure, MAX_AUDIT_TEXT_OCTETS)
    }
}

/// Stores the progress of a maintenance job, so that a restart can continue it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetMaintenanceJob {
    /// The job with its progress; `None` deletes the record when the job has ended.
    pub job: Option<MaintenanceJob>,
    /// The cluster node that runs the job; 0 for a standalone server.
    pub node: NodeId,
}

impl SetMaintenanceJob {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let Some(job) = &self.job else {
            tx.delete(job_key(self.node));
            return Ok(Outcome::Done);
        };

        let reason = job.reason.as_deref().map_or(0, str::len);
        let position = job.position.as_ref().map_or(0, Vec::len);
        let dir = match &job.task {
            MaintenanceTask::Backup { dir, .. } => dir.len(),
            MaintenanceTask::Check | MaintenanceTask::Reclaim => 0,
        };

        check_limit("user", job.who.len(), MAX_AUDIT_TEXT_OCTETS)?;
        check_limit("reason", reason, MAX_AUDIT_TEXT_OCTETS)?;
        check_limit("line", job.line.len(), MAX_JOB_LINE_OCTETS)?;
        check_limit("position", position, MAX_JOB_LINE_OCTETS)?;
        check_limit("directory", dir, MAX_JOB_LINE_OCTETS)?;

        tx.put(job_key(self.node), job)?;
        Ok(Outcome::Done)
    }
}
