//! Records that are written as a whole, in the model.

use bytes::Bytes;
use store::{
    apply::Outcome,
    command::{Save, SetMaintenanceJob},
    key::Key,
    record::{Record, decode},
};

use super::{Model, Refusal, at_most, private_fields};

impl Model {
    pub(super) fn save(&mut self, command: &Save) -> Result<Outcome, Refusal> {
        let (key, value, expected): (Key, Option<Bytes>, Option<Option<Bytes>>) = private_fields(command);
        at_most(value.as_ref().map_or(0, Bytes::len), 256 << 10)?;

        let before = self.saved.remove(&key);
        if expected.is_some_and(|expected| expected != before) {
            return Err("Stale");
        }
        if let Some(value) = value {
            self.saved.insert(key, value);
        }
        Ok(Outcome::Done)
    }

    pub(crate) fn saved<R: Record>(&self, key: &Key) -> Option<R> {
        self.saved.get(key).map(|value| decode(value).unwrap())
    }

    pub(super) fn set_maintenance_job(&mut self, command: &SetMaintenanceJob) -> Result<Outcome, Refusal> {
        if let Some(job) = &command.job {
            at_most(job.line.len(), 4096)?;
            at_most(job.position.as_ref().map_or(0, Vec::len), 4096)?;
        }
        self.maintenance_jobs.insert(command.node, command.job.clone());
        Ok(Outcome::Done)
    }
}
