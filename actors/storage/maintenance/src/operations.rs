//! Operations on the store: backups, checks and disk space.
//!
//! On a running server the maintenance actor runs the jobs, one at a time, and continues them after a restart. On a stopped server
//! they run here.

use std::{ops::ControlFlow, path::PathBuf, time::Duration};

use operation_schema::{Exit, Octets, Problem, Receipt, Server, Spec, Time, command::FILE};
use runtime::admin::{AdminContext, Call, Changed, Notes, Operation, Output};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    backup,
    record::maintenance::{MaintenanceJob, MaintenanceTask},
    verify::CheckSummary,
};
use supervision::Address;
use supervision::blocking;
use tokio::time::{Instant, sleep};

use super::{
    configuration::SettingsInForce,
    job::{self, JobControl, JobProgress, JobResult, NO_TENANT_KEY},
    maintenance::{AUTOMATIC, JobRequest, Jobs, Msg, StartedJob, describe, name, touches},
};

/// How long the maintenance actor may take to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(40);

/// How often progress is reported.
const PROGRESS: Duration = Duration::from_millis(300);

/// The stage that is reported while a job waits for the automatic one.
const WAITING: &str = "waiting for the nightly space reclamation";

/// The result of a maintenance job.
#[derive(Serialize, JsonSchema)]
pub struct JobReport {
    /// What was done, in a sentence.
    pub result: String,
    /// The first 100 findings of a check.
    pub findings: Vec<String>,
}

/// Runs a job and reports its progress. A running server finishes it even if the client goes away.
async fn run_job(
    context: &AdminContext,
    call: &Call,
    task: MaintenanceTask,
) -> Result<Changed<JobReport>, Problem> {
    let (who, line) = (call.caller.to_string(), call.line.clone());
    if let Ok(maintenance) = context.service::<Address<Msg>>()
        && !call.is_dry_run
    {
        let (what, touches) = (describe(&task), touches(&task));
        let reason = call.reason.clone();
        let request = JobRequest {
            task,
            who,
            line,
            reason,
        };
        let report_wait = |keyspaces| call.output.progress(WAITING, keyspaces, None);
        let job = start_after_automatic_job(maintenance, request, report_wait).await?;
        let receipt = job.receipt;
        let result = async {
            let unknown =
                |_| Problem::failed(format!("its result is not known yet; see audit show {receipt}"));
            job.result.await.map_err(unknown)
        };
        let report = tokio::select! {
            report = follow(&job.control, result, &call.output) => report?,
            () = call.output.closed() => return Err(Problem::failed("the client has gone")),
        };
        return Ok(Changed {
            receipt: Some(Receipt {
                id: receipt.to_string(),
                at: job.at.into(),
                what,
                touches,
                undo: None,
                dry_run: false,
            }),
            answer: Some(report),
        });
    }
    let change = call.change(describe(&task));
    let is_check = task == MaintenanceTask::Check;
    let (node, output) = (context.node.clone(), call.output.clone());
    let settings = SettingsInForce::new(context.settings_in_force(), &context.config());
    let work = async move {
        let now = job::read_time(&node.clock);
        let record = MaintenanceJob {
            receipt: node.ids.id(),
            at: now.shown,
            who,
            line,
            reason: None,
            task,
            position: None,
            done: 0,
            found: 0,
        };
        let control = JobControl::default();
        let result = job::start_with(settings, node.store, record, u64::MAX, now, control.clone())?;
        follow(&control, async { Ok(result.await) }, &output).await
    };
    match is_check {
        true => Ok(Changed {
            receipt: None,
            answer: Some(work.await?),
        }),
        false => change.make(context, work).await,
    }
}

/// Starts a job on a running server. A job that somebody else has requested makes this fail, but one that the server has started
/// by itself is waited for: cron does not repeat a backup that meets the nightly space reclamation.
///
/// `report_wait` gets the progress of the automatic job, and returns whether the client is still there.
pub(crate) async fn start_after_automatic_job(
    maintenance: &Address<Msg>,
    request: JobRequest,
    report_wait: impl Fn(u64) -> bool,
) -> Result<StartedJob, Problem> {
    loop {
        while let Some(progress) = automatic_job(maintenance).await? {
            if !report_wait(progress.done) {
                return Err(Problem::failed("the client has gone"));
            }
            sleep(PROGRESS).await;
        }

        let request = Box::new(request.clone());
        let started = maintenance.call(ANSWER_LIMIT, |reply| Msg::Start(request, reply));
        let started = started.await?;

        // An automatic job may have begun between the last look and the request.
        if started.is_ok() || automatic_job(maintenance).await?.is_none() {
            return started.map_err(Problem::failed);
        }
    }
}

/// The progress of the running job, if the server has started that job by itself.
async fn automatic_job(maintenance: &Address<Msg>) -> Result<Option<JobProgress>, Problem> {
    let jobs = maintenance.call(ANSWER_LIMIT, Msg::Show).await?;
    let automatic = jobs.now.filter(|(job, _)| job.who == AUTOMATIC);
    Ok(automatic.map(|(_, progress)| progress))
}

/// Reports the progress of a job until it has ended.
async fn follow(
    control: &JobControl,
    result: impl Future<Output = Result<JobResult, Problem>>,
    output: &Output,
) -> Result<JobReport, Problem> {
    tokio::pin!(result);
    let mut before = JobProgress::default();
    loop {
        tokio::select! {
            result = &mut result => {
                let result = result??;
                let findings = control.findings();
                return Ok(JobReport { result, findings });
            }
            () = sleep(PROGRESS) => {}
        }
        let now = control.progress();
        if now.done > 0 && (now.stage, now.done) != (before.stage, before.done) {
            output.progress(now.stage, now.done, now.total);
            before = now;
        }
    }
}

/// Back up the store and the configuration, but no secrets that it names, into a directory; what the directory has already is not copied again
#[derive(Deserialize, JsonSchema)]
pub struct BackupTake {
    /// Directory of the backups
    #[schemars(extend("format" = FILE))]
    directory: String,
    /// Number of backups to keep there; older ones are deleted
    keep: Option<u32>,
    /// Leave out the messages that are in the bucket; a restore then needs that bucket
    #[serde(default)]
    records_only: bool,
}

impl Operation for BackupTake {
    const SPEC: Spec = Spec::harmless("backup");
    type Answer = Changed<JobReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        if self.keep == Some(0) {
            return Err(Problem::usage("--keep: expected at least 1"));
        }

        if !call.is_dry_run {
            let directory = PathBuf::from(&self.directory);
            let content = if self.records_only {
                backup::BackupContent::RecordsOnly
            } else {
                backup::BackupContent::Everything
            };
            blocking(move || backup::prepare(&directory, content)).await?;
        }

        let task = MaintenanceTask::Backup {
            dir: self.directory,
            keep: self.keep,
        };
        run_job(context, call, task).await
    }
}

/// List the backups in a directory
#[derive(Deserialize, JsonSchema)]
pub struct BackupList {
    /// Directory of the backups
    #[schemars(extend("format" = FILE))]
    directory: String,
}

/// The backups in a directory.
#[derive(Serialize, JsonSchema)]
pub struct Backups {
    items: Vec<BackupRow>,
    /// Files of backups that cannot be read.
    damaged: Vec<String>,
}

/// A backup.
#[derive(Serialize, JsonSchema)]
pub struct BackupRow {
    name: String,
    at: Time,
    commands: u64,
    records: u64,
    size: Octets,
    format: u32,
}

impl Operation for BackupList {
    const SPEC: Spec = Spec::read("backup list").administrators();
    type Answer = Backups;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Backups, Problem> {
        let directory = PathBuf::from(self.directory);
        let now = context.clock.timestamp();
        let (whole, damaged) = blocking(move || backup::list_at(&directory, now)).await?;
        let rows = whole.iter().map(|backup| BackupRow {
            name: backup.name(),
            at: backup.at.into(),
            commands: backup.sequence,
            records: backup.records,
            size: Octets(backup.octets()),
            format: backup.format,
        });
        Ok(Backups {
            items: rows.collect(),
            damaged: damaged.iter().map(|path| path.display().to_string()).collect(),
        })
    }

    fn exit(answer: &Backups) -> Exit {
        match answer.damaged.is_empty() {
            true => Exit::DONE,
            false => Exit::FAILED,
        }
    }
}

/// Check a backup: restore it to a temporary directory and read every record and message
#[derive(Deserialize, JsonSchema)]
pub struct BackupVerify {
    /// Directory of the backups
    #[schemars(extend("format" = FILE))]
    directory: String,
    /// Name of the backup; the newest unless given
    name: Option<String>,
    /// Temporary directory (default: aside, in the directory of the backups)
    #[schemars(extend("format" = FILE))]
    aside: Option<String>,
}

/// What was found in a backup.
#[derive(Serialize, JsonSchema)]
pub struct VerifiedBackup {
    result: String,
    /// Messages that were being received when it was taken, and are not in it.
    incomplete_messages: u64,
    findings: Vec<String>,
}

impl Operation for BackupVerify {
    const SPEC: Spec = Spec::read("backup verify").administrators();
    type Answer = VerifiedBackup;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<VerifiedBackup, Problem> {
        let directory = PathBuf::from(self.directory);
        let aside = self.aside.map_or_else(|| directory.join("aside"), PathBuf::from);
        let (name, output, key) = (self.name, call.output.clone(), context.store.master_key());
        let now = context.clock.timestamp();
        let verified = blocking(move || {
            let chosen = match &name {
                Some(name) => Some(name.clone()),
                None => backup::newest_name(&directory, now)?,
            };

            let mut reported = Instant::now();
            let verified = backup::verify_backup(&directory, chosen.as_deref(), &aside, key, |progress| {
                if reported.elapsed() < PROGRESS {
                    return ControlFlow::Continue(());
                }
                reported = Instant::now();
                let done = progress.segments + progress.known;
                match output.progress("segments", done, progress.total) {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                }
            })?;
            let missing = match name {
                Some(_) => None,
                None => backup::MissingBackup::find_at(&directory, &verified.manifest, now)?,
            };
            backup::content_of(&directory).map(|content| (verified, content, missing))
        });
        let (verified, content, missing) = verified.await?;
        let missing = missing.map_or_else(String::new, |missing| format!("; but {missing}"));
        let unchecked = match content {
            backup::BackupContent::RecordsOnly => {
                "; it has records only, and the mail in the bucket was not checked"
            }
            _ => "",
        };
        let CheckSummary {
            records,
            findings,
            locked,
            ..
        } = verified.summary;
        let findings = findings + u64::from(locked > 0);
        let locked = (locked > 0).then(|| format!("{locked} messages cannot be decrypted: {NO_TENANT_KEY}"));
        Ok(VerifiedBackup {
            result: format!(
                "backup {} of {records} records, {findings} findings{unchecked}{missing}",
                verified.manifest.name()
            ),
            incomplete_messages: verified.uploads,
            findings: verified
                .findings
                .iter()
                .map(ToString::to_string)
                .chain(locked)
                .collect(),
        })
    }

    fn exit(answer: &VerifiedBackup) -> Exit {
        match answer.findings.is_empty() {
            true => Exit::DONE,
            false => Exit::FAILED,
        }
    }
}

/// Check the store: read every record and every message
#[derive(Deserialize, JsonSchema)]
pub struct CheckStore {
    /// Open a store whose last commands were lost; only while the server is stopped
    #[serde(default)]
    accept_truncation: bool,
}

impl Operation for CheckStore {
    const SPEC: Spec = Spec::read("check store").administrators();
    type Answer = Changed<JobReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        if self.accept_truncation && context.running().is_ok() {
            return Err(Problem::failed(
                "--accept-truncation works only while the server is stopped",
            ));
        }
        run_job(context, call, MaintenanceTask::Check).await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        match &answer.answer {
            Some(report) if !report.findings.is_empty() => Exit::FAILED,
            _ => Exit::DONE,
        }
    }
}

/// Show the disk space that the store uses
#[derive(Deserialize, JsonSchema)]
pub struct SpaceShow {}

/// The disk space of the store.
#[derive(Serialize, JsonSchema)]
pub struct StoreSpace {
    used: Octets,
    /// Deleted data that is known; more is found when space is reclaimed.
    garbage: Octets,
    free_on_disk: Option<Octets>,
    keyspaces: Vec<KeyspaceRow>,
    /// What the figures leave out.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<&'static str>,
}

/// The disk space of a part of the store.
#[derive(Serialize, JsonSchema)]
pub struct KeyspaceRow {
    keyspace: &'static str,
    used: Octets,
    garbage: Option<Octets>,
}

impl Operation for SpaceShow {
    const SPEC: Spec = Spec::read("space");
    type Answer = StoreSpace;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<StoreSpace, Problem> {
        let measure = |store: &store::store::Store| {
            // Free space is not shown for a remote store: this node's disk says nothing about the database's disk.
            let free = store.statistics().free_octets.filter(|_| !store.is_remote());
            let disk = store.disk_use();
            Ok::<_, Problem>((disk, free, store.snapshot().skip_unavailable().is_partial()))
        };
        let (disk, free, is_partial) = context.read(measure).await?;
        let rows = disk.spaces.iter().map(|space| KeyspaceRow {
            keyspace: space.space.name(),
            used: Octets(space.octets),
            garbage: Some(Octets(space.garbage)),
        });
        let journals = KeyspaceRow {
            keyspace: "journals",
            used: Octets(disk.journals),
            garbage: None,
        };
        Ok(StoreSpace {
            used: Octets(disk.octets()),
            garbage: Octets(disk.garbage()),
            free_on_disk: free.map(Octets),
            keyspaces: rows.chain([journals]).collect(),
            note: is_partial.then_some("Shards that are unavailable are not counted (`shard list`)."),
        })
    }
}

/// Give the disk space of deleted mail back to the system
#[derive(Deserialize, JsonSchema)]
pub struct SpaceReclaim {}

impl Operation for SpaceReclaim {
    const SPEC: Spec = Spec::harmless("space reclaim");
    type Answer = Changed<JobReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        if context.store.is_remote() {
            return Err(Problem::failed(
                "the store is in PostgreSQL, whose autovacuum reclaims space",
            ));
        }
        run_job(context, call, MaintenanceTask::Reclaim).await
    }
}

/// Show the running maintenance job and the last one: a check, a backup, or reclaiming space
#[derive(Deserialize, JsonSchema)]
pub struct MaintenanceShow {}

/// The running maintenance job and the last one.
#[derive(Serialize, JsonSchema)]
pub struct MaintenanceReport {
    /// Null if there is none.
    now: Option<JobRow>,
    last: Option<JobRow>,
}

/// A maintenance job.
#[derive(Serialize, JsonSchema)]
pub struct JobRow {
    job: &'static str,
    receipt: String,
    requested_by: String,
    since: Time,
    stage: &'static str,
    done: u64,
    total: Option<u64>,
    size: Octets,
    findings: u64,
    result: Option<String>,
    error: Option<String>,
}

impl JobRow {
    fn of(record: MaintenanceJob, progress: &JobProgress, result: Option<JobResult>) -> Self {
        let (result, error) = match result {
            None => (None, None),
            Some(Ok(result)) => (Some(result), None),
            Some(Err(error)) => (None, Some(error.to_string())),
        };
        Self {
            job: name(&record.task),
            receipt: record.receipt.to_string(),
            requested_by: record.who,
            since: record.at.into(),
            stage: progress.stage,
            done: progress.done,
            total: progress.total,
            size: Octets(progress.octets),
            findings: progress.found,
            result,
            error,
        }
    }
}

impl Operation for MaintenanceShow {
    const SPEC: Spec = Spec::read("maintenance").on(Server::Running);
    type Answer = MaintenanceReport;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<MaintenanceReport, Problem> {
        let maintenance = context.service::<Address<Msg>>()?;
        let Jobs { now, last } = maintenance.call(ANSWER_LIMIT, Msg::Show).await?;
        Ok(MaintenanceReport {
            now: now.map(|(record, progress)| JobRow::of(record, &progress, None)),
            last: last.map(|(record, progress, result)| JobRow::of(record, &progress, Some(result))),
        })
    }
}

/// Stop the running maintenance job
#[derive(Deserialize, JsonSchema)]
pub struct MaintenanceEnd {}

impl Operation for MaintenanceEnd {
    const SPEC: Spec = Spec::harmless("maintenance end").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let maintenance = context.service::<Address<Msg>>()?.clone();
        let Some((record, _)) = maintenance.call(ANSWER_LIMIT, Msg::Show).await?.now else {
            return Err(Problem::failed("no maintenance job is running"));
        };
        let what = format!("stop the {} {}", name(&record.task), record.receipt);
        let work = async move {
            maintenance.call(ANSWER_LIMIT, Msg::Stop).await?;
            Ok(Notes::default())
        };
        call.change(what).make(context, work).await
    }
}
