//! Limits the bytes of audit entries and stored responses that a caller can make the server keep.

use operation_schema::Problem;
use store::record::audit::AuditEntry;

use super::{AdminContext, Caller};

/// Bytes of a record besides its texts: keys, ids and times.
const RECORD_BYTES: usize = 256;

type CountBytes = dyn Fn(&Caller, usize) -> Result<(), Problem> + Send + Sync;

/// A service of the running server. It counts bytes for a caller, or fails if the caller's quota is used up.
pub struct AuditQuota(pub Box<CountBytes>);

impl AdminContext {
    /// Counts a record with `bytes` bytes of text against the caller's quota, before the record is written.
    ///
    /// # Errors
    /// When the quota of the caller is used up.
    pub fn count_record(&self, caller: &Caller, bytes: usize) -> Result<(), Problem> {
        // A stopped server has no quota service, and needs none: only operators can run operations on a stopped server.
        let Ok(AuditQuota(count)) = self.service::<AuditQuota>() else {
            return Ok(());
        };
        count(caller, RECORD_BYTES + bytes)
    }

    pub(super) fn count_audit_entry(&self, caller: &Caller, entry: &AuditEntry) -> Result<(), Problem> {
        let texts = [&entry.who, &entry.line, &entry.what]
            .into_iter()
            .chain(&entry.reason)
            .chain(&entry.inverse);
        self.count_record(caller, texts.map(String::len).sum())
    }
}
