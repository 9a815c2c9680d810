//! Maintenance jobs: checking the store, taking a backup, and reclaiming disk space.
//!
//! A job may run for hours. It has a thread of its own, reads no faster than it is allowed to, so that the disk has time for mail,
//! and can be stopped.

use std::{
    collections::BTreeMap,
    io,
    ops::ControlFlow,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use message::{
    id::{BlobId, TenantId},
    time::Timestamp,
};
use object_storage::Orphans;
use operation_schema::text::size;
use parking_lot::Mutex;
use runtime::clock::Clock;
use store::{
    backup::{self, BackupError, BackupOrder, BackupTime},
    engine::StoreError,
    key::bucket::OBJECTS,
    record::maintenance::{MaintenanceJob, MaintenanceTask},
    store::Store,
    verify::{Finding, UNREADABLE, verify_messages, verify_objects, verify_records},
};
use telemetry::{STORE_COMPACTIONS_FREED, STORE_COMPACTIONS_MADE, STORE_COMPACTIONS_TIME};
use tokio::sync::oneshot;

use crate::{configuration::SettingsInForce, places};

/// The most findings that are kept; further ones are only counted.
const MAX_FINDINGS: usize = 100;

/// The bytes that reading one record counts for in the speed limit, whatever its size.
const RECORD_OCTETS: u64 = 512;

/// Bytes of messages that a check reads between two pauses.
const MESSAGE_OCTETS: u64 = 4 << 20;

/// The longest single sleep, so that a job notices soon that it is stopped.
const MAX_SLEEP: Duration = Duration::from_millis(200);

/// Why messages cannot be decrypted although the master key is right.
pub(crate) const NO_TENANT_KEY: &str = "the key of their tenant was erased or lost";

/// The progress of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobProgress {
    /// What is counted in `done`: records, messages, segments of a backup, or the keyspace that is compacted.
    pub stage: &'static str,
    /// How many units of the current stage are done.
    pub done: u64,
    /// How many units the current stage has, if that is known.
    pub total: Option<u64>,
    /// Bytes read, or written to a backup.
    pub octets: u64,
    /// Number of findings of a check.
    pub found: u64,
    /// The first findings.
    pub findings: Vec<String>,
    /// Findings in records. A check that continues after a restart reads all records again and finds them again.
    pub found_in_records: u64,
    /// The key after which a check continues with the messages after a restart.
    pub position: Option<Vec<u8>>,
}

/// Why a job did not finish.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JobError {
    /// The job was stopped before its end.
    #[error("stopped by an administrator")]
    Stopped,
    /// The job has failed for this reason.
    #[error("{0}")]
    Failed(String),
}

impl JobError {
    fn because(why: impl std::fmt::Display) -> Self {
        Self::Failed(why.to_string())
    }

    fn unreadable(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(_) => {
                Self::Failed(format!("{error}; this is no sign of damage: run the check again"))
            }
            error => Self::Failed(format!("{error}; {UNREADABLE}")),
        }
    }
}

/// A summary of what a job did, in a sentence.
pub type JobResult = Result<String, JobError>;

/// The progress of a job and the means to stop it. Copies refer to the same job.
#[derive(Clone, Debug, Default)]
pub struct JobControl {
    progress: Arc<Mutex<JobProgress>>,
    /// Notes on some findings, by the finding's index. The notes name users' folders, so they stay out of the audit log.
    notes: Arc<Mutex<BTreeMap<usize, String>>>,
    is_stopped: Arc<AtomicBool>,
}

impl JobControl {
    /// The progress so far.
    #[must_use]
    pub fn progress(&self) -> JobProgress {
        self.progress.lock().clone()
    }

    /// The findings for the caller of a check, with the messages that they concern.
    pub(crate) fn findings(&self) -> Vec<String> {
        let mut findings = self.progress().findings;
        for (index, note) in self.notes.lock().iter() {
            if let Some(finding) = findings.get_mut(*index) {
                finding.push_str(note);
            }
        }
        findings
    }

    /// Stops the job. Compaction of a keyspace is finished first.
    pub fn stop(&self) {
        self.is_stopped.store(true, Relaxed);
    }

    fn update(&self, update: impl FnOnce(&mut JobProgress)) {
        update(&mut self.progress.lock());
    }

    fn check(&self) -> Result<(), JobError> {
        match self.is_stopped.load(Relaxed) {
            true => Err(JobError::Stopped),
            false => Ok(()),
        }
    }
}

/// Starts a job on a thread of its own. It reads and writes at most the given number of bytes per second. The returned future waits
/// for its result.
///
/// # Errors
/// Fails if the system cannot start another thread.
pub fn start(
    store: Store,
    record: MaintenanceJob,
    octets_per_second: u64,
    now: Timestamp,
    control: JobControl,
) -> io::Result<impl Future<Output = JobResult> + Send> {
    start_with(
        SettingsInForce::default(),
        store,
        record,
        octets_per_second,
        now.into(),
        control,
    )
}

/// The time at which a job begins.
pub(crate) fn read_time(clock: &Clock) -> BackupTime {
    BackupTime {
        shown: clock.timestamp(),
        earliest: clock.earliest(),
        latest: clock.latest(),
    }
}

/// Starts a job as [`start`] does, with the settings that a backup saves.
pub(crate) fn start_with(
    settings: SettingsInForce,
    store: Store,
    record: MaintenanceJob,
    octets_per_second: u64,
    now: BackupTime,
    control: JobControl,
) -> io::Result<impl Future<Output = JobResult> + Send> {
    let (sender, result) = oneshot::channel();
    let run = move || {
        let job = Job {
            store: &store,
            control: &control,
            speed: SpeedLimit::new(octets_per_second),
        };
        let result = match &record.task {
            MaintenanceTask::Check => job.check(&record),
            MaintenanceTask::Backup { dir, keep } => job.backup(Path::new(dir), *keep, now, &settings),
            MaintenanceTask::Reclaim => job.reclaim(),
        };
        // Drop the store before sending the result, because the caller may close the store next.
        drop(store);
        // If the maintenance actor has died, the result is not needed.
        let _ = sender.send(result);
    };
    #[expect(
        clippy::disallowed_methods,
        reason = "a job blocks for hours, also in commands that have no actors; its panic fails the job, which a restart would repeat"
    )]
    thread::Builder::new().name("maintenance".to_owned()).spawn(run)?;
    Ok(async {
        let result = result.await;
        result.unwrap_or_else(|_| Err(JobError::because("internal error: the job crashed")))
    })
}

/// For each tenant, the findings about message data: each finding's index in [`JobProgress::findings`], and its blob.
type FindingsOfMessages = BTreeMap<TenantId, Vec<(usize, BlobId)>>;

struct Job<'j> {
    store: &'j Store,
    control: &'j JobControl,
    speed: SpeedLimit,
}

impl Job<'_> {
    /// Reads all records in one snapshot, then the messages, each in a snapshot of its own: reading them may take hours, and as
    /// long as there is a snapshot the engine keeps what was deleted since.
    fn check(mut self, record: &MaintenanceJob) -> JobResult {
        let control = self.control;
        control.update(|progress| {
            progress.stage = "records";
            progress.position.clone_from(&record.position);
            progress.found = record.found;
        });
        let mut of_messages = FindingsOfMessages::new();
        let mut found = |finding: Finding| {
            tracing::error!(target: "angarium::store", %finding, "the check found damage");
            control.update(|progress| {
                progress.found += 1;
                if progress.findings.len() < MAX_FINDINGS {
                    if let Some((tenant, blob)) = finding.key.as_ref().and_then(places::blob_of) {
                        let of_tenant = of_messages.entry(tenant).or_default();
                        of_tenant.push((progress.findings.len(), blob));
                    }
                    progress.findings.push(finding.to_string());
                }
            });
        };
        if let Some(problem) = describe_outdated(self.store) {
            found(Finding {
                key: None,
                problem,
                is_damaged: false,
            });
        }
        let mut records = 0;
        let summary = verify_records(&self.store.snapshot(), &mut found, &mut |summary| {
            control.update(|progress| progress.done = summary.records);
            let octets = (summary.records - records) * RECORD_OCTETS;
            records = summary.records;
            flow(self.pause(octets))
        });
        let summary = summary.map_err(JobError::unreadable)?.ok_or(JobError::Stopped)?;
        let (records, mut messages) = (summary.records, record.done);
        control.update(|progress| {
            progress.stage = "messages";
            progress.done = messages;
            progress.total = Some(summary.messages).filter(|total| *total >= messages);
            progress.found_in_records = progress.found.saturating_sub(record.found);
        });
        let (mut position, mut locked) = (record.position.clone(), 0);
        while position.as_ref().is_none_or(|key| OBJECTS.parse(key).is_none()) {
            let view = self.store.snapshot();
            let step = verify_messages(&view, position.as_deref(), MESSAGE_OCTETS, &mut found);
            // A key that cannot be read during an outage would be reported as lost.
            view.check_available().map_err(JobError::unreadable)?;
            drop(view);
            let step = step.map_err(JobError::unreadable)?;
            messages += step.messages;
            locked += step.locked;
            control.update(|progress| {
                progress.done = messages;
                // Drop the total if it is exceeded, because new mail has arrived since the messages were counted.
                progress.total = progress.total.filter(|total| *total >= messages);
                progress.octets += step.octets;
                progress.position.clone_from(&step.next);
            });
            position = step.next;
            if position.is_none() {
                break;
            }
            self.pause(step.octets)?;
        }
        self.check_objects(position, &mut found)?;
        self.name_messages(of_messages)?;
        let findings = control.progress().found;
        let mut result = format!("{records} records and {messages} messages, {findings} findings");
        if let Some(orphans) = self.describe_orphans()? {
            result = format!("{result}; {orphans}");
        }
        if locked == 0 {
            return Ok(result);
        }
        let result = format!("{result}; {locked} messages are intact, but cannot be decrypted");
        let why = self.store.snapshot().check_unlocked().err();
        let result = format!(
            "{result}: {}",
            why.map_or(NO_TENANT_KEY.to_owned(), |why| why.to_string())
        );
        // Messages that cannot be decrypted fail the job. If there are findings, return `Ok` instead: they make the command fail anyway,
        // and are shown with the result.
        match findings {
            0 => Err(JobError::Failed(result)),
            _ => Ok(result),
        }
    }

    /// Downloads the objects in the bucket, after a position.
    fn check_objects(
        &mut self,
        mut position: Option<Vec<u8>>,
        found: &mut impl FnMut(Finding),
    ) -> Result<(), JobError> {
        loop {
            let step = verify_objects(
                &self.store.snapshot(),
                self.store.bucket(),
                position.as_deref(),
                &mut *found,
            );
            let step = step.map_err(|why| {
                let findings = self.control.progress().found;
                JobError::Failed(format!(
                    "{findings} findings so far, but objects cannot be checked: {why}"
                ))
            })?;
            position = step.next;
            if position.is_none() {
                return Ok(());
            }
            self.control.update(|progress| {
                progress.octets += step.octets;
                progress.position.clone_from(&position);
            });
            self.pause(step.octets)?;
        }
    }

    /// Adds account, folder and UID to the findings about message data.
    fn name_messages(&mut self, findings: FindingsOfMessages) -> Result<(), JobError> {
        for (tenant, findings) in findings {
            let blobs = findings.iter().map(|(_, blob)| *blob).collect();
            let found = places::find(self.store, tenant, &blobs, &mut |records| {
                flow(self.pause(records * RECORD_OCTETS))
            });
            self.control.check()?;

            for (index, blob) in findings {
                let note = match found.as_ref().map(|found| found.get(&blob)) {
                    Ok(Some(places)) => format!("; it is the message with {}", places.describe()),
                    Ok(None) => {
                        "; it is in no folder, and may be deleted or queued mail, or a file".to_owned()
                    }
                    Err(error) => format!("; cannot tell whose message it is: {error}"),
                };
                self.control.notes.lock().insert(index, note);
            }
        }
        Ok(())
    }

    /// A remark on objects in the bucket that no record refers to. Such orphans are no findings, because no mail is damaged.
    fn describe_orphans(&self) -> Result<Option<String>, JobError> {
        if self.store.bucket().is_none() {
            return Ok(None);
        }

        let found = Orphans::find(self.store, &mut || flow(self.control.check()));
        self.control.check()?;
        Ok(match found {
            Ok(orphans) if orphans.is_empty() => None,
            Ok(orphans) => Some(format!("the bucket has {orphans}: see `bucket clean`")),
            Err(error) => Some(format!("not checked for objects that no record names: {error}")),
        })
    }

    fn backup(
        mut self,
        dir: &Path,
        keep: Option<u32>,
        now: BackupTime,
        settings: &SettingsInForce,
    ) -> JobResult {
        let control = self.control;
        control.update(|progress| progress.stage = "segments");
        // Counting the segments would take a second pass over the store, so the last backup gives an estimate.
        let earlier = backup::list(dir).ok();
        let estimate = earlier.and_then(|(backups, _)| Some(backups.last()?.parts.len() as u64));
        // If the file with the order of the backups cannot be read, the error is ignored here: the backup itself then fails with it.
        let damaged_order = BackupOrder::read(dir, now.shown)
            .ok()
            .and_then(|order| order.damaged_file());

        // An outdated store must not be backed up over earlier backups: the next restore would take the bad backup, and `keep`
        // would delete the good ones.
        let outdated = describe_outdated(self.store);
        if let Some(problem) = outdated.as_ref().filter(|_| may_have_backups(dir)) {
            return Err(JobError::Failed(format!(
                "{problem}; the backups here may have that mail, so save the present state in a new directory"
            )));
        }

        let used = self.store.disk_use();
        let live_bytes = used.octets().saturating_sub(used.garbage());

        let configuration = settings
            .for_backup()
            .map_err(|error| JobError::Failed(format!("cannot save the configuration: {error}")))?;

        let mut before = backup::BackupProgress::default();
        let store = self.store;
        let taken = store.backup_at(configuration.as_ref(), dir, now, |written| {
            control.update(|progress| {
                progress.done = written.segments + written.known;
                // Without an earlier backup, the total is estimated from the segments so far and the size of the store.
                let estimate = estimate.or(written
                    .segments
                    .saturating_mul(live_bytes)
                    .checked_div(written.octets));
                progress.total = estimate.filter(|total| *total >= progress.done);
                progress.octets = written.octets;
            });
            let octets = written.octets.saturating_sub(before.octets);
            let records = written.records.saturating_sub(before.records);
            before = *written;
            flow(self.pause(octets + records * RECORD_OCTETS))
        });
        let taken = taken.map_err(|why| match why {
            BackupError::Stopped => JobError::Stopped,
            why => JobError::because(why),
        })?;
        let (manifest, new) = (&taken.manifest, &taken.progress);
        let mut result = format!(
            "backup {} of {} records: {} written (segments: {} new, {} from earlier backups)",
            manifest.name(),
            manifest.records,
            size(new.octets),
            new.segments,
            new.known,
        );
        if matches!(backup::content_of(dir), Ok(backup::BackupContent::RecordsOnly)) {
            result += "; without the mail in the bucket";
        }
        if configuration.is_some() {
            result += &format!("; {}", settings.describe());
        }
        if let Some(keys) = &taken.keys {
            result += &format!("; the master key and {} decrypt it", keys.display());
        }
        if let Some(file) = damaged_order {
            result += &format!(
                "; {} was damaged, so earlier backups are now ordered by their dates and sequences",
                file.display()
            );
        }

        if let Some(problem) = outdated {
            return Err(JobError::Failed(format!("{result}; but {problem}")));
        }
        if let Some(keep) = keep {
            let pruned = store
                .prune_backups(dir, keep as usize, manifest)
                .map_err(|why| JobError::Failed(format!("{result}; cannot delete old backups: {why}")))?;
            result += &format!(
                "; old backups deleted: {} ({})",
                pruned.deleted,
                size(pruned.freed)
            );
            if pruned.foreign > 0 {
                result += &format!(
                    "; backups that are kept because they are of another server, or damaged: {} (give each server its own directory)",
                    pruned.foreign
                );
            }
        }
        Ok(result)
    }

    fn reclaim(self) -> JobResult {
        let (before, started) = (self.store.disk_use().octets(), Instant::now());
        let reclaimed = self.store.reclaim(|space| {
            self.control.update(|progress| {
                progress.stage = space.name();
                progress.done += 1;
            });
            flow(self.control.check())
        });
        if reclaimed.map_err(JobError::because)?.is_break() {
            return Err(JobError::Stopped);
        }
        let after = self.store.disk_use().octets();
        let freed = before.saturating_sub(after);
        STORE_COMPACTIONS_MADE.count(1);
        STORE_COMPACTIONS_TIME.took(started.elapsed());
        STORE_COMPACTIONS_FREED.count(freed);
        self.control.update(|progress| progress.octets = freed);
        Ok(format!(
            "the store used {} and now uses {}",
            size(before),
            size(after)
        ))
    }

    /// Sleeps for as long as the speed limit requires after `octets` more bytes.
    fn pause(&mut self, octets: u64) -> Result<(), JobError> {
        let free_at = self.speed.after(octets);
        loop {
            self.control.check()?;
            match free_at.checked_duration_since(Instant::now()) {
                None | Some(Duration::ZERO) => return Ok(()),
                Some(rest) => thread::sleep(rest.min(MAX_SLEEP)),
            }
        }
    }
}

fn describe_outdated(store: &Store) -> Option<String> {
    let shard = store.outdated_shards().into_iter().next()?;
    Some(format!(
        "the shard {shard} is from before a move of a tenant, whose mail is missing or wrong"
    ))
}

/// Whether a directory may contain backups. One that cannot be listed, or whose backups are damaged, counts too: it may have the
/// only good copy.
fn may_have_backups(dir: &Path) -> bool {
    match backup::list(dir) {
        Ok((intact, damaged)) => !intact.is_empty() || !damaged.is_empty(),
        Err(_) => dir.join("format").try_exists().unwrap_or(true),
    }
}

/// Tells the store to continue its work if the check has passed, and to stop otherwise.
fn flow(check: Result<(), JobError>) -> ControlFlow<()> {
    match check {
        Ok(()) => ControlFlow::Continue(()),
        Err(_) => ControlFlow::Break(()),
    }
}

/// Spreads work over time. Time that was lost is not made up for by a burst.
struct SpeedLimit {
    octets_per_second: u64,
    free_at: Instant,
}

impl SpeedLimit {
    fn new(octets_per_second: u64) -> Self {
        Self {
            octets_per_second: octets_per_second.max(1),
            free_at: Instant::now(),
        }
    }

    /// When the next work may begin, after `octets` more bytes.
    fn after(&mut self, octets: u64) -> Instant {
        let time = Duration::from_secs_f64(octets as f64 / self.octets_per_second as f64);
        self.free_at = Instant::now().max(self.free_at + time);
        self.free_at
    }
}
