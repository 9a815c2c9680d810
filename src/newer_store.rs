//! Keeps a restore from reviving access that was revoked after the backup, such as deleted accounts and changed passwords. This module
//! finds the newer store that the restore replaces, and repeats its revocations in the restored store.
//!
//! The restored store is changed before it goes into service: in its temporary directory, or while its database is marked as
//! unfinished. So a crash never leaves a store that a server would open with the revoked credentials.

use std::{
    mem,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{anyhow, ensure};
use config::Config;
use people::restored::{self, BroughtBack, EndedAccess};
use postgres_engine::PostgresEngine;
use runtime::{
    admin::{AdminContext, Call},
    clock::{self, Clock},
};
use schemars::JsonSchema;
use serde::Serialize;
use store::{
    backup::{self, BackupError, Manifest},
    newer::{NewerRecords, NewerStore},
    store::Store,
};
use tokio::runtime::Handle;

use crate::{boot, database};

/// The name of the `--newer-postgres` database in messages. Its URL is not shown, because the URL may contain a password.
const DATABASE: &str = "the database of --newer-postgres";

/// What a restore has done to accounts and credentials.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct AccessReport {
    /// The newer store whose revocations of accounts and credentials were repeated in the restored store; null if none could be read.
    pub(crate) compared_with: Option<String>,
    /// Why accounts or credentials that were deleted or revoked since the backup may work again.
    pub(crate) not_checked: Vec<String>,
    pub(crate) warnings: Vec<String>,
    /// The accounts and credentials that work as in the backup, although some may have been revoked since. Empty if the whole newer
    /// store was read.
    pub(crate) brought_back: Vec<BroughtBack>,
    /// The accounts and credentials that were deleted or revoked since the backup, and stay revoked after the restore.
    pub(crate) kept_ended: Vec<EndedAccess>,
}

impl AccessReport {
    pub(crate) fn warn_of_unchecked(&mut self) {
        self.warnings.push(
            "accounts, passwords, tokens, sessions, links, second factors and roles are as in the backup, although some may \
             have been changed or ended since. End them again, and repeat each `account secure ADDRESS` since the backup"
                .to_owned(),
        );
    }

    /// If some revocations could not be checked, adds a warning to the report, with the number of accounts and credentials that the
    /// backup brings back.
    pub(crate) async fn count_unchecked(&mut self, context: &AdminContext) {
        if self.not_checked.is_empty() {
            return;
        }
        self.warn_of_unchecked();

        let now = context.clock.timestamp();
        let counting = context.read(move |store| restored::count(&store.snapshot(), now));
        match counting.await {
            Ok(counts) => self.brought_back = counts,
            Err(problem) => self.not_checked.push(format!(
                "how many accounts and credentials the backup has: {}",
                problem.message
            )),
        }
    }
}

/// The candidates for the newer store that a restore replaces, and the report on comparing that store with the backup.
pub(crate) struct NewerStores<'a> {
    config: &'a Config,
    call: &'a Call,
    /// The candidate stores, each with its name for messages. The first store whose history continues the backup is used.
    candidates: Vec<(String, NewerStore)>,
    /// Whether an option has named the store. If that store cannot be used, nothing is restored.
    is_named: bool,
    /// Why the stores that were tried cannot be used.
    refusals: Vec<String>,
    /// The name of the store that was in use most recently, if an older store is also a candidate.
    last_in_use: Option<String>,
    /// Whether a newer store's clock record has been loaded, with which the restored server can detect a clock jump.
    knows_expected_time: bool,
    report: AccessReport,
}

impl<'a> NewerStores<'a> {
    /// Opens the newer store in `directory` or `database`. If neither is given, looks in `DATA.old`, where the manual tells operators
    /// to move the old data directory. Blocks the thread.
    pub(crate) fn find(
        config: &'a Config,
        call: &'a Call,
        directory: Option<&str>,
        database: Option<&str>,
    ) -> anyhow::Result<Self> {
        ensure!(
            directory.is_none() || database.is_none(),
            "--newer and --newer-postgres exclude each other"
        );
        let mut stores = Self {
            config,
            call,
            candidates: Vec::new(),
            is_named: directory.is_some() || database.is_some(),
            refusals: Vec::new(),
            last_in_use: None,
            knows_expected_time: false,
            report: AccessReport::default(),
        };

        if let Some(url) = database {
            match database::read_only(config, url) {
                Ok(snapshot) => stores
                    .candidates
                    .push((DATABASE.to_owned(), NewerStore::in_database(snapshot))),
                Err(error) => stores.refuse(DATABASE, error.into()),
            }
        } else if let Some(directory) = directory {
            stores.add_directory(Path::new(directory));
        } else {
            stores.add_usual_places();
        }

        if stores.is_named && stores.candidates.is_empty() {
            return Err(stores.named_store_failure());
        }
        Ok(stores)
    }

    fn add_usual_places(&mut self) {
        let data = &self.config.server.data;
        let old = old_directory(data);
        // If `DATA.old` was left by an earlier restore, the manual's `mv` has moved the data directory into `DATA.old` instead of
        // renaming it.
        let inner = data.file_name().map(|name| old.join(name));
        if let Some(inner) = inner.filter(|inner| inner.join("format").exists()) {
            self.add_directory(&inner);
            self.last_in_use = Some(inner.display().to_string());
        }

        if matches!(old.try_exists(), Ok(false)) {
            self.refusals.push(format!(
                "there is no {}, and neither --newer nor --newer-postgres names the newer store",
                old.display()
            ));
        } else {
            self.add_directory(&old);
        }
    }

    fn add_directory(&mut self, directory: &Path) {
        if !self.knows_expected_time {
            self.knows_expected_time = clock::record::load_if_of_this_boot(Clock::system(), directory);
        }

        let place = directory.display().to_string();
        match NewerStore::in_directory(directory) {
            Ok(store) => self.candidates.push((place, store)),
            Err(error) => self.refuse(&place, error.into()),
        }
    }

    fn refuse(&mut self, place: &str, error: anyhow::Error) {
        self.refusals.push(format!("{place} cannot be used: {error:#}"));
    }

    fn named_store_failure(&self) -> anyhow::Error {
        anyhow!(
            "not checked, and so nothing was restored: {}",
            self.refusals.join("; ")
        )
    }

    /// Repeats the newer store's revocations in the store that a restore has written into the temporary directory `staged`. Blocks the
    /// thread.
    pub(crate) fn apply_to_directory(&mut self, staged: &Path, backup: &Manifest) -> anyhow::Result<()> {
        if self.candidates.is_empty() {
            return Ok(());
        }
        let (store, _) = Store::open(staged, boot::options(self.config, false))?;
        self.apply(&store, backup)?;
        Ok(store.close()?)
    }

    /// Repeats the newer store's revocations in the database that [`backup::begin_remote_restore`] has filled, and then finishes that
    /// restore. Blocks the thread.
    pub(crate) fn apply_to_database(
        &mut self,
        engine: PostgresEngine,
        backup: &Manifest,
    ) -> anyhow::Result<()> {
        if self.candidates.is_empty() {
            return Ok(backup::finish_remote_restore(&engine)?);
        }
        let store = Store::over(engine, boot::options(self.config, false))?;
        self.apply(&store, backup)?;

        let engine = store.remote_engine::<PostgresEngine>();
        backup::finish_remote_restore(
            engine.ok_or_else(|| anyhow!("the restored store has lost its database"))?,
        )?;
        Ok(store.close()?)
    }

    fn apply(&mut self, store: &Store, backup: &Manifest) -> anyhow::Result<()> {
        maintenance::encryption::set_master_key(store, self.config);
        let Some((place, newer)) = self.read(store, backup)? else {
            if self.is_named {
                return Err(self.named_store_failure());
            }
            return Ok(());
        };

        let context = AdminContext::stopped(store.clone(), Arc::new(self.config.clone()));
        let ending = restored::keep_ended(&context, self.call, newer.view);
        let kept = Handle::current().block_on(ending).map_err(|problem| {
            anyhow!(
                "nothing was restored, because what has ended in {place} cannot be kept ended: {}. To restore without that \
                 store, give it another name, and leave out --newer",
                problem.message
            )
        })?;

        for gap in newer.gaps {
            self.report
                .not_checked
                .push(format!("a part of {place} is lost: {gap}"));
        }
        self.report.compared_with = Some(place);
        self.report.kept_ended = kept.holders;
        self.report.warnings.extend(kept.notes);
        Ok(())
    }

    /// Returns the name and the records of the first candidate store whose history continues the backup.
    fn read(&mut self, store: &Store, backup: &Manifest) -> anyhow::Result<Option<(String, NewerRecords)>> {
        let candidates = mem::take(&mut self.candidates);
        if let Err(error) = store.sealer() {
            self.refusals
                .push(format!("the records of the backup are encrypted, and {error}"));
            return Ok(None);
        }

        let files = restored::linked_files(&store.snapshot())?;
        let mut candidates = candidates.into_iter();
        while let Some((place, candidate)) = candidates.next() {
            match candidate.read(store, backup.sequence, &files) {
                Ok(records) => {
                    self.report
                        .warnings
                        .extend(candidates.map(|(older, _)| describe_unread(&older)));
                    return Ok(Some((place, records)));
                }
                Err(error) => self.refuse(&place, error.into()),
            }
        }
        Ok(None)
    }

    /// Copies the clock record to the restored data directory, so that the restored server knows of a clock jump that the previous
    /// server has seen. Blocks the thread.
    pub(crate) fn hand_over_expected_time(&self) {
        if self.knows_expected_time && !self.call.is_dry_run {
            clock::record::resume(Clock::system(), &self.config.server.data);
        }
    }

    /// Closes the newer stores, and returns the report.
    pub(crate) fn into_report(mut self) -> AccessReport {
        // Only a dry run leaves candidates unread.
        for (place, _) in &self.candidates {
            self.refusals.push(format!("a dry run does not read {place}"));
        }

        // Warn also if only an older store was compared, because it lacks the revocations of the store that was in use last.
        let is_last_passed_over = self.last_in_use.is_some() && self.last_in_use != self.report.compared_with;
        if self.report.compared_with.is_none() || is_last_passed_over {
            self.report.not_checked.push(format!(
                "what was ended since the backup: {}",
                self.refusals.join("; ")
            ));
        }
        self.report
    }
}

fn describe_unread(older: &str) -> String {
    format!(
        "the older store in {older} was not read. If no earlier restore has compared with it, what was ended only there works \
         again; --newer chooses a store"
    )
}

/// The path `DATA.old`, to which the manual tells operators to move the data directory before a restore.
pub(crate) fn old_directory(data: &Path) -> PathBuf {
    // Strip a trailing slash first, or ".old" would name a file inside the data directory.
    let mut name = data.components().as_path().as_os_str().to_owned();
    name.push(".old");
    name.into()
}

/// Wraps an error of [`NewerStores::apply_to_directory`] in the error type that [`backup::install`] can return.
pub(crate) fn as_backup_error(data: &Path, error: &anyhow::Error) -> BackupError {
    BackupError::Unusable {
        path: data.to_owned(),
        why: format!("{error:#}"),
    }
}
