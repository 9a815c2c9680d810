//! For two weeks after `angarium adopt --switch`, notes the refusals of logins and recipients that worked on the old site.
//!
//! `adopt` says what has worked (`operation.rs`). Sessions and the authenticator report refusals (`record.rs`). `today` asks which
//! of them still have their cause (`findings.rs`), so a finding ends as soon as the directory is fixed.
//!
//! The watch belongs to the node that has taken over the ports. It is kept in the file `adoption-watch` of the data directory, which
//! the [keeper](crate::RefusalKeeper) writes after a change, and deletes at the end of the two weeks.

mod findings;
mod operation;
mod record;

use std::{
    fs, io,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use directory::{DirectorySnapshot, authenticator::LoginAttempt, login_observer::LoginObserver};
use message::Timestamp;
use parking_lot::Mutex;
use runtime::{clock::Clock, file::read_file};

use self::record::Record;
pub use self::{
    findings::{Finding, WatchReport},
    operation::MirrorWatch,
};
use crate::{Refusals, erasure::Erased};

/// How long after a migration (`adopt --switch`) refused logins and recipients are compared with those that worked on the old server.
const PERIOD: Duration = Duration::from_hours(14 * 24);

/// The limit in bytes for the list of the old server's logins and recipients that `adopt` sends. The file may have twice as much, because
/// it also has the refusals.
const MAX_BYTES: u64 = 64 << 20;

/// Tracks which logins and recipients of the old server this node refuses after a migration with `adopt`. This watch may not have begun,
/// or may be over.
pub(crate) struct Watch {
    /// This lock is held during disk I/O. Lock order: `file`, then `record`.
    file: Mutex<WatchFile>,
    record: Mutex<Option<Record>>,
    has_changes: AtomicBool,
}

struct WatchFile {
    path: PathBuf,
    was_read: bool,
}

impl Watch {
    pub(crate) fn new(data: &Path) -> Self {
        Self {
            file: Mutex::new(WatchFile {
                path: data.join("adoption-watch"),
                was_read: false,
            }),
            record: Mutex::default(),
            has_changes: AtomicBool::new(false),
        }
    }

    /// Reads the file, unless that has succeeded before. Blocks.
    pub(crate) fn load(&self) -> io::Result<()> {
        let mut file = self.file.lock();
        if file.was_read {
            return Ok(());
        }

        let read = read_file(&file.path, 2 * MAX_BYTES).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        match read {
            Ok(record) => *self.record.lock() = Some(record),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(file.name_in(&error)),
        }
        file.was_read = true;
        Ok(())
    }

    /// Begins to watch for refusals after a migration. Replaces any earlier watch, and returns when the new one is durable. Blocks.
    fn begin(&self, record: Record) -> io::Result<()> {
        let mut file = self.file.lock();
        file.write(&serde_json::to_vec(&record)?)?;

        file.was_read = true;
        *self.record.lock() = Some(record);
        Ok(())
    }

    /// Writes the file `adoption-watch` if the tracked refusals have changed, and returns the number of bytes written. Blocks.
    pub(crate) fn save(&self) -> io::Result<usize> {
        let file = self.file.lock();
        if !self.has_changes.swap(false, Ordering::Relaxed) {
            return Ok(0);
        }
        let Some(bytes) = self.record.lock().as_ref().map(serde_json::to_vec).transpose()? else {
            return Ok(0);
        };

        let written = file.write(&bytes);
        if written.is_err() {
            self.has_changes.store(true, Ordering::Relaxed);
        }
        written.map(|()| bytes.len())
    }

    /// Ends the watch if its two weeks are over, and otherwise removes its entries about erased accounts and tenants. Blocks.
    pub(crate) fn sweep(&self, clock: Clock, erased: &Erased) -> io::Result<()> {
        // A damaged file cannot be searched for erased accounts. The command `today` asks the operator to delete it.
        if self.load().is_err() {
            return Ok(());
        }

        let file = self.file.lock();
        let is_over = |record: &mut Record| record.end() <= clock.earliest();
        if self.record.lock().take_if(is_over).is_some() {
            return file.delete();
        }
        drop(file);

        self.change(|record| {
            // The clock was ahead when `adopt --switch` began the watch, and has been corrected since.
            let is_postdated = record.started > clock.latest();
            if is_postdated {
                record.started = clock.latest();
            }
            record.forget_erased(erased) || is_postdated
        });
        self.save().map(drop)
    }

    /// Applies `edit`, which says whether it has changed the record. Returns whether that is the first change since the last save.
    fn change(&self, edit: impl FnOnce(&mut Record) -> bool) -> bool {
        let is_changed = self.record.lock().as_mut().is_some_and(edit);
        is_changed && !self.has_changes.swap(true, Ordering::Relaxed)
    }
}

impl WatchFile {
    fn write(&self, bytes: &[u8]) -> io::Result<()> {
        store::disk::write_file(&self.path, 0o600, bytes).map_err(|error| self.name_in(&error))
    }

    fn delete(&self) -> io::Result<()> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(self.name_in(&error)),
            _ => Ok(()),
        }
    }

    fn name_in(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("{}: {error}", self.path.display()))
    }
}

impl Refusals {
    /// Records a refused recipient, in case it received mail on the old server from which `adopt` has migrated.
    pub fn watch_recipient(
        &self,
        address: &str,
        client: IpAddr,
        directory: &DirectorySnapshot,
        now: Timestamp,
    ) {
        self.change_watch(|record| record.note_recipient(address, client, directory, now));
    }

    /// Records that a client on port 25 was refused something that needs a login, in case that worked on the old server from which
    /// `adopt` has migrated. `sender` is the address of its MAIL.
    pub fn watch_port_25(&self, client: IpAddr, sender: Option<&str>, now: Timestamp) {
        self.change_watch(|record| record.note_port_25(client, sender, now));
    }

    fn change_watch(&self, edit: impl FnOnce(&mut Record) -> bool) {
        if self.0.watch.change(edit) {
            self.ask_for_save();
        }
    }
}

/// Passes the authenticator's login attempts on to the [`Watch`], which tracks refusals after a migration.
pub(crate) struct WatchedLogins {
    pub(crate) refusals: Refusals,
    pub(crate) clock: Clock,
}

impl LoginObserver for WatchedLogins {
    fn login_failed(&self, attempt: &LoginAttempt, directory: &DirectorySnapshot) {
        self.refusals
            .change_watch(|record| record.note_failed_login(attempt, directory, self.clock.timestamp()));
    }

    fn login_succeeded(&self, attempt: &LoginAttempt, directory: &DirectorySnapshot) {
        self.refusals
            .change_watch(|record| record.note_login(attempt, directory));
    }
}
