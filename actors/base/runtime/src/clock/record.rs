//! Keeps the steady time (the wall time that ignores clock jumps) across restarts, in a file of the data directory.
//!
//! The file describes this machine, so it is in no backup, and each node of a cluster has its own. A server that cannot read or write
//! it runs on: it then believes the system's time at its start.

use std::{
    io::{self, ErrorKind},
    path::Path,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{Clock, machine, steady::SteadyTime};
use crate::file::read_file;

/// The name of the file in the data directory.
pub const FILE_NAME: &str = "clock.json";

const MAX_FILE_BYTES: u64 = 4096;

/// Held while the file is written. The actor `ClockKeeper` and `clock accept` both write it, and the later state must win.
static WRITING: Mutex<()> = Mutex::new(());

#[derive(Serialize, Deserialize)]
struct Record {
    boot_id: Option<String>,
    steady: SteadyTime,
}

impl Record {
    fn is_of_this_boot(&self) -> bool {
        self.boot_id.is_some() && self.boot_id == machine::boot_id()
    }
}

/// Continues the steady time (the wall time that ignores clock jumps) that the last server has saved in this data directory. Call it
/// before anything acts on the time. Blocks.
pub fn resume(clock: Clock, data: &Path) {
    load(clock, data);

    // Save now, so that even a server that is killed right after its start leaves a record.
    if let Err(error) = save(clock, data) {
        log_unsaved(&error);
    }
}

/// Continues the steady time (the wall time that ignores clock jumps) that a data directory has saved, and writes nothing: for a command
/// while no server runs. Blocks.
pub fn load(clock: Clock, data: &Path) {
    match read(data) {
        Ok(record) => continue_from(clock, record),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => {
            tracing::warn!(target: "angarium", %error, "cannot read {FILE_NAME}; the system's time is believed");
        }
    }
}

/// Continues the steady time of another data directory, if that time was saved since the last boot. Returns whether the time was
/// continued. A record from before the boot would only make the downtime look like a clock jump. Blocks.
#[must_use]
pub fn load_if_of_this_boot(clock: Clock, data: &Path) -> bool {
    let Some(record) = read(data).ok().filter(Record::is_of_this_boot) else {
        return false;
    };
    continue_from(clock, record);
    true
}

/// Writes the steady time (the wall time that ignores clock jumps) durably, and returns what was written. Blocks.
pub(super) fn save(clock: Clock, data: &Path) -> io::Result<Option<SteadyTime>> {
    let _writing = WRITING.lock();
    let Some((_, steady)) = clock.observe() else {
        return Ok(None);
    };

    let boot_id = machine::boot_id();
    let json = serde_json::to_vec(&Record { boot_id, steady })?;
    store::disk::write_file(&data.join(FILE_NAME), 0o600, &json)?;
    Ok(Some(steady))
}

pub(super) fn log_unsaved(error: &io::Error) {
    tracing::warn!(target: "angarium", %error, "cannot write {FILE_NAME}; the next start may misjudge the system's time");
}

fn read(data: &Path) -> io::Result<Record> {
    let json = read_file(&data.join(FILE_NAME), MAX_FILE_BYTES)?;
    Ok(serde_json::from_slice(&json)?)
}

fn continue_from(clock: Clock, record: Record) {
    let Some(shared) = clock.steady_time() else {
        return;
    };

    let mut steady = record.steady;
    steady.resume(clock.read(), record.is_of_this_boot());
    *shared.lock() = Some(steady);
    clock.ask_about_synchronisation();
}
