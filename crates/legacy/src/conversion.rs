//! Replaces an old store by one of the current format.
//!
//! | step | after a kill or a power cut | the old version |
//! |---|---|---|
//! | copy the records to a new store in [`WORK`] | continues after the last batch | works |
//! | open that store, which converts it further | continues | works |
//! | check all its records and messages | begins this step again | works |
//! | write [`SWITCHING`] to `format`, and move the new files in | moves the rest | refuses the directory |
//! | delete [`WORK`], which has the old store by now | deletes the rest | refuses the directory |
//!
//! If the old version has written to the store in between, the conversion begins again.

use std::{
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
    time::Duration,
};

use store::{
    backup::BackupError,
    disk,
    engine::Engine as _,
    key::{Key, KeyRange, Keyspace, directory::maintenance_job},
    open::OpenError,
    options::Options,
    record::{
        self,
        maintenance::{MaintenanceJob, MaintenanceTask},
    },
    store::Store,
    verify::verify,
};

use crate::{
    backups::OldBackups,
    files::{Lock, STORE_TITLE, create_dir, format_of, io_error, remove_dir, rename, write_format},
    new_store::{CONFIGURATIONS, NewStore},
    old_store::{AfterDamage, OldStore, damaged, fingerprint},
};

/// The format number of a data directory whose new store is verified, but not in its place yet. No version opens it.
const SWITCHING: u32 = 2000;
/// The folder of a data directory in which the conversion works.
const WORK: &str = "format-2-conversion";
/// How many bytes of free disk space are needed for each byte of records other than message data: they are written, converted, and
/// merged.
const RECORD_COPIES: u64 = 4;
/// The progress of the conversion is logged each time this many records are done.
const REPORT_EVERY: u64 = 100_000;

/// Whether [`convert`] would convert the store of a data directory. Takes no lock and writes nothing.
#[must_use]
pub fn needs_conversion(data: &Path) -> bool {
    is_old(data) || format_of(data, STORE_TITLE) == Some(SWITCHING)
}

pub(crate) fn is_old(data: &Path) -> bool {
    matches!(format_of(data, STORE_TITLE), Some(1 | 2))
}

/// Converts the store of a data directory if it has format 1 or 2, or resumes an interrupted conversion. Blocks the thread. `watch`
/// is told each step that is complete; if it stops the conversion, the directory stays as a kill would leave it.
///
/// # Errors
/// Fails if the store is in use or damaged, or the new one cannot be written. Until the new one is verified, the old one is
/// unchanged.
pub fn convert(
    data: &Path,
    options: &Options,
    watch: &mut dyn FnMut(&str) -> ControlFlow<()>,
) -> Result<(), BackupError> {
    let work = data.join(WORK);
    let has_remains = work.exists() && matches!(store::open::needs_conversion(data), Ok(Some(_)));
    if !needs_conversion(data) && !has_remains {
        return Ok(());
    }

    let _lock = Lock::take(data)?;
    let mut conversion = Conversion {
        data,
        new: work.join("new"),
        work,
        options,
        watch,
    };
    if is_old(data) {
        conversion.prepare()?;
        write_format(data, STORE_TITLE, SWITCHING)?;
        conversion.done("commit")?;
    }
    if format_of(data, STORE_TITLE) == Some(SWITCHING) {
        conversion.switch()?;
    }
    remove_dir(&conversion.work)
}

struct Conversion<'c> {
    data: &'c Path,
    work: PathBuf,
    /// The path of the converted data directory, which is built inside the directory `work`.
    new: PathBuf,
    options: &'c Options,
    watch: &'c mut dyn FnMut(&str) -> ControlFlow<()>,
}

impl Conversion<'_> {
    /// Writes and verifies the new store. If that fails, its space is given back.
    fn prepare(&mut self) -> Result<(), BackupError> {
        let source = self.work.join("source");
        let current = fingerprint(self.data)?;

        if fs::read_to_string(&source).is_ok_and(|earlier| earlier == current) {
            tracing::info!(target: "angarium::store", "continuing the conversion of the store");
            match self.build() {
                // A power cut may have torn the new store.
                Err(why) if !matches!(why, BackupError::Stopped) => {
                    tracing::warn!(target: "angarium::store", %why, "cannot continue the conversion; beginning again");
                }
                built => return built,
            }
        }

        // Move `source` away first, so that a partly deleted store is never taken for one to continue.
        if source.exists() {
            rename(&source, &self.work.join("abandoned"))?;
        }
        remove_dir(&self.work)?;
        create_dir(&self.work)?;
        let marked = disk::write_file(&source, 0o600, current.as_bytes()).map_err(io_error(&source));

        let built = marked.and_then(|()| self.build());
        if built
            .as_ref()
            .is_err_and(|why| !matches!(why, BackupError::Stopped))
        {
            // The first error is the one to report; the next attempt deletes what is left.
            drop(fs::remove_file(&source));
            drop(remove_dir(&self.work));
        }
        built
    }

    fn build(&mut self) -> Result<(), BackupError> {
        let twin = self.work.join("twin");
        let old = OldStore::open(self.data, &twin, AfterDamage::Stop)?;
        let has_loss = self.accept_loss(&old)?;
        self.done("open")?;

        if !self.new.exists() {
            self.require_space(&old)?;
        }
        if !self.new.join("format").exists() {
            self.copy(&old)?;
            self.done("copy")?;
        }
        prepare_backup_job(&old);
        drop(old);
        remove_dir(&twin)?;

        let options = Options {
            reserve_file_octets: 0,
            accept_truncation: false,
            // If commands were lost, open the store like a restored backup, so that it skips the IMAP UIDs that those commands may have
            // assigned.
            backup_age: has_loss.then_some(Duration::ZERO),
            ..self.options.clone()
        };
        let (store, _) = Store::open(&self.new, options)?;
        let verified = self.done("upgrade").and_then(|()| self.verify(&store));
        store.close()?;
        verified?;
        self.done("verify")
    }

    /// Returns whether the old store has lost durable commands. Such a loss is an error unless the administrator has accepted it.
    fn accept_loss(&self, old: &OldStore) -> Result<bool, BackupError> {
        let Some(why) = old.loss.clone() else {
            return Ok(false);
        };
        if !self.options.accept_truncation {
            let path = self.data.join("store");
            return Err(OpenError::Truncated { path, why }.into());
        }
        tracing::warn!(target: "angarium::store", why, "converting the store without the lost commands");
        Ok(true)
    }

    fn require_space(&self, old: &OldStore) -> Result<(), BackupError> {
        let used = old.engine.disk_use();
        let records = used.spaces.iter().filter(|used| used.space != Keyspace::Blob);
        let records: u64 = records.map(|used| used.octets).sum();
        let needed = used.octets() + records * (RECORD_COPIES - 1);

        let disk = rustix::fs::statvfs(self.data).map_err(|why| io_error(self.data)(why.into()))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let free = free.saturating_sub(self.options.reserve_octets);
        if free < needed {
            let path = self.data.to_owned();
            return Err(OpenError::Full { path, needed, free }.into());
        }
        Ok(())
    }

    fn copy(&mut self, old: &OldStore) -> Result<(), BackupError> {
        let data = self.data;
        let snapshot = old.engine.snapshot();
        let mut new = NewStore::open(&self.new)?;
        let mut records = 0_u64;

        for space in Keyspace::with_tables() {
            for key in snapshot.keys(&KeyRange::all(space)) {
                let key = Key::new(space, key.map_err(|why| damaged(data, why))?);
                if new.position().is_some_and(|last| key <= *last) {
                    continue;
                }
                let value = snapshot.get(&key).map_err(|why| damaged(data, why))?;
                new.add(key, value.unwrap_or_default())?;

                records += 1;
                if records.is_multiple_of(REPORT_EVERY) {
                    tracing::info!(target: "angarium::store", records, "copying the old store");
                }
            }
            new.write_batch()?;
            self.done(space.name())?;
        }
        new.finish(old.sequence)
    }

    fn verify(&self, store: &Store) -> Result<(), BackupError> {
        tracing::info!(target: "angarium::store", "verifying the converted store");
        let mut first = None;
        let summary = verify(&store.snapshot(), |finding| {
            first.get_or_insert(finding);
        })?;

        if let Some(first) = first {
            let why = format!(
                "not converted because of {} findings; the first: {first}",
                summary.findings
            );
            return Err(damaged(self.data, why));
        }
        tracing::info!(
            target: "angarium::store",
            records = summary.records,
            messages = summary.messages,
            "the converted store is verified",
        );
        Ok(())
    }

    /// Moves the converted store's files into the data directory, the file `format` last. A file that is missing from `new` was already
    /// moved before an interruption.
    fn switch(&mut self) -> Result<(), BackupError> {
        let store = self.data.join("store");
        if self.new.join("store").exists() && store.exists() {
            rename(&store, &self.work.join("old"))?;
            self.done("move out")?;
        }

        for name in ["store", "mark", CONFIGURATIONS] {
            let new = self.new.join(name);
            if new.exists() {
                rename(&new, &self.data.join(name))?;
                self.done("move in")?;
            }
        }
        rename(&self.new.join("format"), &self.data.join("format"))?;
        self.done("switch")
    }

    fn done(&mut self, step: &str) -> Result<(), BackupError> {
        match (self.watch)(step) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(BackupError::Stopped),
        }
    }
}

/// If the old store has an unfinished backup job, moves the old-format backups in the job's directory aside. The server repeats the
/// job, and needs that directory in the current format.
fn prepare_backup_job(old: &OldStore) {
    // The old store had only one maintenance job. Its database key is the one that the current format uses for the job of node 0.
    let stored = old.engine.get(&maintenance_job(message::id::NodeId::new(0)));
    let job = stored.ok().flatten().and_then(|job| record::decode(&job).ok());
    if let Some(MaintenanceJob {
        task: MaintenanceTask::Backup { dir, .. },
        ..
    }) = job
        && let Some(backups) = OldBackups::find(Path::new(&dir))
        && let Err(why) = backups.make_room()
    {
        tracing::warn!(target: "angarium::store", %why, "the interrupted backup cannot be continued");
    }
}
