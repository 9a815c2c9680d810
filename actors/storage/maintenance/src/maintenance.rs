//! Runs maintenance jobs on the store, one at a time: checks, backups, and reclaiming of disk space. Reclaims space by itself in
//! the daily window `store.maintenance`, when there is something to gain and little load.
//!
//! Supervised by `/store` (permanent). The store keeps a record of the running job. If this actor or the process dies, its
//! successor continues a check after the last saved position, and a backup with the segments that are missing. It does not reclaim
//! space again by itself: reclaiming may be what killed the process.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use config::Config;
use message::{id::ReceiptId, time::Timestamp};
use runtime::{
    audit_order::next_receipt,
    events::{EventType, audit_data, commit_with_events, new_event},
    node::Node,
};
use serde_json::json;
use store::{
    command::{Command, SetMaintenanceJob, WriteAuditEntry},
    propose::ProposeError,
    read,
    record::{
        audit::{AuditEntry, AuditOutcome},
        maintenance::{MaintenanceJob, MaintenanceTask},
    },
    space::Space,
};
use supervision::{
    Actor, ActorError, Context, Inspection, Reply, Tasks, Timer, blocking, catching, report_panic,
};
use telemetry::{STORE_MAINTENANCE_DONE, STORE_MAINTENANCE_FAILED};
use tokio::{sync::oneshot, time::timeout};

use super::{
    configuration::SettingsInForce,
    job::{self, JobControl, JobError, JobProgress, JobResult},
};

/// How often it is checked whether there is something to do.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// How often the position of a running check is saved.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// How long the store may take for a command. Meanwhile this actor handles no other messages.
const PROPOSE_LIMIT: Duration = Duration::from_secs(30);

/// The bytes of known garbage from which a compaction is worthwhile.
const MIN_GARBAGE: u64 = 64 << 20;

/// The number of commands since the last compaction from which another is worthwhile. How much they deleted is only known after
/// compacting.
const MIN_COMMANDS: u64 = 1000;

/// Size of the journals above which flushing the memtables frees some: one journal of 64 MiB always stays.
const OLD_JOURNALS: u64 = 100 << 20;

/// The requester of automatic jobs in the audit log.
pub(crate) const AUTOMATIC: &str = "maintenance";

/// Messages to the maintenance actor.
pub enum Msg {
    /// Sent by the actor's timer: save progress, or see whether there is something to do.
    Tick,
    /// Start a job.
    Start(Box<JobRequest>, Reply<Result<StartedJob, String>>),
    /// Stop the running job. Returns false if there is none.
    Stop(Reply<bool>),
    /// The thread of a job has ended.
    Ended(ReceiptId, JobResult),
    /// Show the running and the last job.
    Show(Reply<Jobs>),
}

/// A request for a job, as the audit log will show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobRequest {
    /// The job.
    pub task: MaintenanceTask,
    /// Who requests it.
    pub who: String,
    /// The command line.
    pub line: String,
    /// The reason, if one was given.
    pub reason: Option<String>,
}

/// A job that was started.
pub struct StartedJob {
    /// The job's id in the audit log.
    pub receipt: ReceiptId,
    /// When the job was started.
    pub at: Timestamp,
    /// The job's progress, and the means to stop it.
    pub control: JobControl,
    /// Receives the job's result. The channel is closed without a result if the maintenance actor dies.
    pub result: oneshot::Receiver<JobResult>,
}

/// The running job, and the last one since this actor was started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Jobs {
    /// The running job.
    pub now: Option<(MaintenanceJob, JobProgress)>,
    /// The last job, with its result.
    pub last: Option<(MaintenanceJob, JobProgress, JobResult)>,
}

/// The actor that runs checks, backups and space reclamation, one job at a time.
pub struct Maintenance;

/// The state of the [`Maintenance`] actor.
pub struct State {
    node: Node,
    /// A job that the previous instance of this actor did not finish.
    unfinished: Option<MaintenanceJob>,
    /// Whether `unfinished` was read before this node had caught up with its cluster.
    is_behind: bool,
    running: Option<RunningJob>,
    last: Option<(MaintenanceJob, JobProgress, JobResult)>,
    /// Commands that were committed before space was last reclaimed, or before this actor started.
    reclaimed_at: u64,
    /// The last day on which space was reclaimed automatically, or in whose window this actor started: reclaiming may be what
    /// killed the previous process.
    last_day: Option<u64>,
    /// The committed commands at the last tick, and its time.
    last_tick: (u64, Instant),
    tasks: Tasks,
    timer: Timer,
}

/// A running job. It is stopped when this is dropped.
struct RunningJob {
    record: MaintenanceJob,
    control: JobControl,
    client: Option<oneshot::Sender<JobResult>>,
}

impl Drop for RunningJob {
    fn drop(&mut self) {
        self.control.stop();
    }
}

impl Actor for Maintenance {
    const CLASS: &'static str = "store_maintenance";
    type Msg = Msg;
    type Args = Node;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, node: Node) -> Result<State, ActorError> {
        let sequence = node.store.statistics().sequence;
        let unfinished = unfinished_job(&node).await?;
        Ok(State {
            last_day: window_day(&node, &ctx.settings().of::<Config>().store),
            is_behind: node.cluster.is_some(),
            node,
            unfinished,
            running: None,
            last: None,
            reclaimed_at: sequence,
            last_tick: (sequence, Instant::now()),
            tasks: ctx.tasks(),
            timer: ctx.after(Duration::ZERO, Msg::Tick),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Tick => state.tick(ctx).await?,
            Msg::Start(request, reply) => reply.send(state.start(ctx, *request).await?),
            Msg::Stop(reply) => {
                let running = state.running.as_ref();
                reply.send(running.map(|job| job.control.stop()).is_some());
            }
            Msg::Ended(receipt, result) => state.ended(receipt, result).await,
            Msg::Show(reply) => reply.send(Jobs {
                now: state
                    .running
                    .as_ref()
                    .map(|job| (job.record.clone(), job.control.progress())),
                last: state.last.clone(),
            }),
        }
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        let Some(job) = &state.running else {
            return Inspection::default().with("job", "none");
        };
        let progress = job.control.progress();
        Inspection::default()
            .with("job", name(&job.record.task))
            .with("stage", progress.stage)
            .with("done", progress.done)
            .with("found", progress.found)
    }
}

impl State {
    async fn tick(&mut self, ctx: &Context<Msg>) -> Result<(), ActorError> {
        let config = ctx.settings().shared_of::<Config>();
        let is_busy = self.commands_per_second() >= f64::from(config.store.maintenance_load);
        if self.node.unready().is_none() {
            self.catch_up().await?;
        }
        match self.unfinished.take_if(|_| !self.is_behind) {
            Some(record) if record.task == MaintenanceTask::Reclaim => {
                let why = "interrupted by a restart, and not repeated automatically";
                let result = Err(JobError::Failed(why.to_owned()));
                self.finish(record, JobProgress::default(), result).await;
            }
            Some(record) => drop(self.run(ctx, record)?),
            None => {}
        }
        let day = window_day(&self.node, &config.store);
        if self.running.is_some() {
            self.save_position().await;
        } else if !is_busy && day.is_some() && day != self.last_day && self.is_worthwhile() {
            self.last_day = day;
            let request = JobRequest {
                task: MaintenanceTask::Reclaim,
                who: AUTOMATIC.to_owned(),
                line: "space reclaim".to_owned(),
                reason: None,
            };
            if let Err(why) = self.start(ctx, request).await? {
                tracing::warn!(target: "angarium::store", %why, "cannot reclaim disk space");
            }
        }
        self.remove_old_journals();
        if !is_busy {
            self.compact_spool();
        }
        let pause = if self.running.is_some() || self.is_behind {
            SAVE_INTERVAL
        } else {
            CHECK_INTERVAL
        };
        self.timer = ctx.after(pause, Msg::Tick);
        Ok(())
    }

    async fn catch_up(&mut self) -> Result<(), ActorError> {
        if self.is_behind && self.node.catch_up().await.is_ok() {
            (self.unfinished, self.is_behind) = (unfinished_job(&self.node).await?, false);
        }
        Ok(())
    }

    /// The load since the last tick.
    fn commands_per_second(&mut self) -> f64 {
        let now = (self.node.store.statistics().sequence, Instant::now());
        let before = std::mem::replace(&mut self.last_tick, now);
        let seconds = now.1.duration_since(before.1).as_secs_f64().max(1.0);
        now.0.saturating_sub(before.0) as f64 / seconds
    }

    /// Whether there may be space to reclaim.
    fn is_worthwhile(&self) -> bool {
        let store = &self.node.store;
        if store.is_remote() {
            return false;
        }
        let commands = store.statistics().sequence.saturating_sub(self.reclaimed_at);
        commands >= MIN_COMMANDS || (commands > 0 && store.disk_use().garbage() >= MIN_GARBAGE)
    }

    /// Removes journals when free space is low: journals are kept until the memtables are flushed, which does not happen without
    /// new mail.
    fn remove_old_journals(&mut self) {
        // Besides the task of the running job there is one flush at most: it can take as long as a compaction.
        if self.tasks.running() > usize::from(self.running.is_some()) {
            return;
        }
        let store = self.node.store.clone();
        if store.space(0) == Space::Enough || store.disk_use().journals < OLD_JOURNALS {
            return;
        }
        self.start_chore("removal of old journals", move || {
            if let Err(why) = store.flush() {
                tracing::warn!(target: "angarium::store", %why, "cannot remove old journals");
            }
        });
    }

    /// Compacts the spool without waiting for the nightly window: until then, even an idle server would read the tombstones of all
    /// mail again and again.
    fn compact_spool(&mut self) {
        let store = self.node.store.clone();
        if self.tasks.running() > 0 || !store.should_compact_spool() {
            return;
        }

        self.start_chore("compaction of the queue", move || {
            if let Err(why) = store.compact_spool() {
                tracing::warn!(target: "angarium::store", %why, "cannot compact the queue");
            }
        });
    }

    /// Runs blocking work on the engine's files. A panic is reported, but does not crash this actor: a damaged file can cause it,
    /// and each restart would begin the same work at once, until the whole server gives up.
    fn start_chore(&mut self, name: &'static str, work: impl FnOnce() + Send + 'static) {
        self.tasks.spawn(name, async move {
            if let Err(panic) = catching(pin!(blocking(work))).await {
                report_panic(name, panic);
            }
        });
    }

    /// Records a new job, so that it is continued after a restart, and runs it.
    async fn start(
        &mut self,
        ctx: &Context<Msg>,
        request: JobRequest,
    ) -> Result<Result<StartedJob, String>, ActorError> {
        self.catch_up().await?;
        if self.is_behind {
            return Ok(Err("this node has not caught up with the cluster".to_owned()));
        }
        let running = self.running.as_ref().map(|job| &job.record);
        if let Some(MaintenanceJob { task, receipt, .. }) = running.or(self.unfinished.as_ref()) {
            return Ok(Err(format!("a {} is already running ({receipt})", name(task))));
        }
        let record = MaintenanceJob {
            receipt: next_receipt(&self.node).await,
            at: self.node.clock.timestamp(),
            who: request.who,
            line: request.line,
            reason: request.reason,
            task: request.task,
            position: None,
            done: 0,
            found: 0,
        };
        if let Err(why) = self.save(Some(record.clone())).await {
            return Ok(Err(why.to_string()));
        }
        let started = audit_entry(&record, AuditOutcome::Begun, None, String::new());
        if let Err(why) = self.propose(started).await {
            tracing::warn!(target: "angarium::store", %why, "cannot write the audit log");
        }
        self.timer = ctx.after(SAVE_INTERVAL, Msg::Tick);
        self.run(ctx, record).map(Ok)
    }

    fn run(&mut self, ctx: &Context<Msg>, record: MaintenanceJob) -> Result<StartedJob, ActorError> {
        let (receipt, at) = (record.receipt, record.at);
        tracing::info!(
            target: "angarium::store", %receipt, continued_at = record.done, "{} started", name(&record.task)
        );
        let control = JobControl::default();
        let config = ctx.settings().shared_of::<Config>();
        let ended = job::start_with(
            SettingsInForce::new(self.node.settings_in_force(), &config),
            self.node.store.clone(),
            record.clone(),
            config.store.maintenance_pace.as_bytes(),
            job::read_time(&self.node.clock),
            control.clone(),
        );
        let ended = ended.map_err(|why| ActorError::because(format!("cannot start a thread: {why}")))?;
        let me = ctx.address();
        self.tasks.spawn("job", async move {
            // The result of the cast is ignored: this task ends with the actor, so the actor is still running.
            let _ = me.cast(Msg::Ended(receipt, ended.await));
        });
        let (client, result) = oneshot::channel();
        self.running = Some(RunningJob {
            record,
            control: control.clone(),
            client: Some(client),
        });
        Ok(StartedJob {
            receipt,
            at,
            control,
            result,
        })
    }

    /// Saves the position of a running check.
    async fn save_position(&mut self) {
        let Some(job) = &mut self.running else { return };
        let progress = job.control.progress();
        if progress.position.is_none() || progress.position == job.record.position {
            return;
        }
        job.record.position = progress.position;
        job.record.done = progress.done;
        job.record.found = progress.found.saturating_sub(progress.found_in_records);
        let record = job.record.clone();
        if let Err(why) = self.save(Some(record)).await {
            tracing::warn!(target: "angarium::store", %why, "cannot save the progress of maintenance");
        }
    }

    async fn ended(&mut self, receipt: ReceiptId, result: JobResult) {
        let Some(mut job) = self.running.take_if(|job| job.record.receipt == receipt) else {
            return;
        };
        let (record, progress) = (job.record.clone(), job.control.progress());
        self.finish(record, progress, result.clone()).await;
        if let Some(client) = job.client.take() {
            // The result of sending is ignored, because the client may have disconnected.
            let _ = client.send(result);
        }
    }

    /// Writes the result to the log and the audit log, and removes the record of the job.
    async fn finish(&mut self, record: MaintenanceJob, progress: JobProgress, result: JobResult) {
        let (receipt, job) = (record.receipt, name(&record.task));
        if record.task == MaintenanceTask::Reclaim {
            self.reclaimed_at = self.node.store.statistics().sequence;
        }
        let (outcome, summary) = match &result {
            Ok(summary) => {
                STORE_MAINTENANCE_DONE.count(1);
                tracing::info!(target: "angarium::store", %receipt, "{job} finished: {summary}");
                (AuditOutcome::Done, summary.as_str())
            }
            Err(why) => {
                STORE_MAINTENANCE_FAILED.count(1);
                tracing::error!(target: "angarium::store", %receipt, %why, "{job} failed");
                (AuditOutcome::Failed(why.to_string()), "")
            }
        };
        let mut details = vec![summary];
        details.extend(progress.findings.iter().map(String::as_str));
        let ended = Some(self.node.clock.timestamp());
        let entry = audit_entry(&record, outcome, ended, details.join("\n"));

        let mut events = Vec::new();
        if let Command::WriteAuditEntry(written) = &entry {
            let data = audit_data(&written.entry);
            events.push(new_event(&self.node, None, EventType::AuditWritten, &data));
        }
        if matches!((&record.task, &result), (MaintenanceTask::Backup { .. }, Ok(_))) {
            let data = json!({"receipt": receipt, "result": summary});
            events.push(new_event(&self.node, None, EventType::BackupDone, &data));
        }

        let recorded = timeout(PROPOSE_LIMIT, commit_with_events(&self.node, vec![entry], events)).await;
        let recorded = recorded.unwrap_or(Err(ProposeError::Unknown)).map(drop);
        for written in [recorded, self.save(None).await] {
            if let Err(why) = written {
                tracing::warn!(target: "angarium::store", %why, "cannot record the end of maintenance");
            }
        }
        self.last = Some((record, progress, result));
    }

    /// Replaces the record of the running job.
    async fn save(&self, record: Option<MaintenanceJob>) -> Result<(), ProposeError> {
        self.propose(Command::SetMaintenanceJob(SetMaintenanceJob {
            job: record,
            node: self.node.number(),
        }))
        .await
    }

    async fn propose(&self, command: Command) -> Result<(), ProposeError> {
        match timeout(PROPOSE_LIMIT, self.node.propose(command)).await {
            Ok(answer) => answer.map(drop),
            Err(_) => Err(ProposeError::Unknown),
        }
    }
}

/// The job that this node was running. If its record is damaged, it is not continued.
async fn unfinished_job(node: &Node) -> Result<Option<MaintenanceJob>, ActorError> {
    let number = node.number();
    let job = node.read(move |store| read::directory::maintenance_job(&store.snapshot(), number));
    Ok(job.await?.ok().flatten())
}

/// The day whose maintenance window is open now, if any.
fn window_day(node: &Node, config: &config::StoreConfig) -> Option<u64> {
    config.maintenance.day(node.clock.timestamp().as_millis() / 1000)
}

/// The name of a job.
#[must_use]
pub const fn name(task: &MaintenanceTask) -> &'static str {
    match task {
        MaintenanceTask::Check => "check",
        MaintenanceTask::Backup { .. } => "backup",
        MaintenanceTask::Reclaim => "space reclamation",
    }
}

/// What a job does, as the audit log shows it.
#[must_use]
pub fn describe(task: &MaintenanceTask) -> String {
    match task {
        MaintenanceTask::Check => "check every record and every message".to_owned(),
        MaintenanceTask::Backup { dir, .. } => format!("{BACKUP_PREFIX}{dir}"),
        MaintenanceTask::Reclaim => "reclaim the disk space of deleted mail".to_owned(),
    }
}

/// What the description of a backup begins with.
pub const BACKUP_PREFIX: &str = "back up the store to ";

/// How many objects a job changes, for the audit log.
#[must_use]
pub const fn touches(task: &MaintenanceTask) -> u64 {
    match task {
        MaintenanceTask::Check => 0,
        MaintenanceTask::Backup { .. } | MaintenanceTask::Reclaim => 1,
    }
}

fn audit_entry(
    record: &MaintenanceJob,
    outcome: AuditOutcome,
    ended: Option<Timestamp>,
    detail: String,
) -> Command {
    let entry = AuditEntry {
        id: record.receipt,
        at: record.at,
        who: record.who.clone(),
        line: record.line.clone(),
        reason: record.reason.clone(),
        touches: touches(&record.task),
        what: describe(&record.task),
        inverse: None,
        outcome,
        ended,
        detail,
    };
    Command::WriteAuditEntry(Box::new(WriteAuditEntry {
        entry: entry.fitting(),
    }))
}

#[cfg(test)]
mod tests;
