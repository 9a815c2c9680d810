//! Operations on the server as a whole: its state on one page, and what it is doing.

use std::{
    cmp::Reverse,
    collections::{BTreeSet, HashMap},
    ops::ControlFlow,
    time::Duration,
};

use operation_schema::{Milliseconds, Octets, Problem, Server, Spec, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use supervision::{ClassSummary, Row, Running, blocking};
use telemetry::{QUEUE_WINDOW_ASSIGNED, QUEUE_WINDOW_WAITING};

use crate::{
    admin::{AdminContext, Arg, Call, Operation},
    inspect::phase,
};

/// Show the state of the server on one page
#[derive(Deserialize, JsonSchema)]
pub struct Status {}

/// The state of the server.
#[derive(Serialize, JsonSchema)]
pub struct ServerStatus {
    version: &'static str,
    hostname: String,
    process: u32,
    since: Time,
    uptime: Milliseconds,
    data: String,
    listeners: usize,
    sessions: u64,
    actors: u64,
    /// Actors that were given up after too many crashes.
    parked: u64,
    restarts: u64,
    crashes: usize,
    /// Messages between actors that wait to be handled.
    actor_messages: u64,
    /// Changes of the store since it was created, and those that wait to be written.
    commands: u64,
    waiting_commands: usize,
    longest_write: Milliseconds,
    free_space: Option<Octets>,
    damaged_records: u64,
    /// How far the accounts are loaded. Absent when all are.
    #[serde(skip_serializing_if = "Option::is_none")]
    directory: Option<String>,
}

/// The service that tells `status` how far the directory has loaded, while it is incomplete.
pub struct DirectoryProgress(pub Box<dyn Fn() -> Option<String> + Send + Sync>);

impl Operation for Status {
    const SPEC: Spec = Spec::read("status").on(Server::Running);
    type Answer = ServerStatus;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ServerStatus, Problem> {
        let running = context.running()?;
        let (config, statistics) = (context.config(), context.store.statistics());
        let tree = running.clone();
        let classes = blocking(move || tree.classes()).await;
        let total = |of: fn(&ClassSummary) -> u64| classes.iter().map(of).sum();
        let sessions = classes.iter().filter(|sums| sums.class.ends_with("_session"));
        Ok(ServerStatus {
            version: env!("CARGO_PKG_VERSION"),
            hostname: config.server.hostname.to_string(),
            process: std::process::id(),
            since: context.started.into(),
            uptime: context.clock.timestamp().since(context.started).into(),
            data: config.server.data.display().to_string(),
            listeners: config.listeners.len(),
            sessions: sessions.map(|sums| sums.running + sums.parked).sum(),
            actors: total(|class| class.actors),
            parked: total(|class| class.parked),
            restarts: total(|class| class.restarted),
            crashes: running.crash_reports().len(),
            actor_messages: total(|class| class.depth),
            commands: statistics.sequence,
            waiting_commands: statistics.queued,
            longest_write: statistics.longest_write.into(),
            free_space: statistics.free_octets.map(Octets),
            damaged_records: statistics.damaged_records,
            directory: context
                .service::<DirectoryProgress>()
                .ok()
                .and_then(|progress| progress.0()),
        })
    }
}

/// Show the queue, the classes of actors and the busiest actors, measured for a second; on a terminal again and again
#[derive(Deserialize, JsonSchema)]
pub struct Top {
    /// How long to measure (default: 1s, at most 1m)
    every: Option<Arg<Duration>>,
}

/// What the server does.
#[derive(Serialize, JsonSchema)]
pub struct Activity {
    uptime: Milliseconds,
    commands_per_second: u64,
    waiting_commands: usize,
    free_space: Option<Octets>,
    /// Due recipients that wait for a delivery, and those that are being delivered.
    waiting_recipients: u64,
    delivering: u64,
    actors: Vec<BusyRow>,
    classes: Vec<ClassRow>,
}

/// All actors of a class.
#[derive(Serialize, JsonSchema)]
pub struct ClassRow {
    class: &'static str,
    running: u64,
    depth: u64,
    per_second: u64,
    parked: u64,
    crashed: u64,
    suspended: u64,
    /// How long the oldest message has waited.
    oldest: Milliseconds,
    /// The longest time that handling one took.
    longest: Milliseconds,
}

/// A busy actor.
#[derive(Serialize, JsonSchema)]
pub struct BusyRow {
    path: String,
    phase: &'static str,
    depth: u64,
    /// The share of the time that it works.
    busy_percent: u64,
    oldest: Option<Milliseconds>,
    per_second: u64,
    restarts: u32,
}

impl BusyRow {
    /// Computes an actor's rates. `before` is the actor's row from `time` ago. Without it, the rates are averages since the actor
    /// started.
    fn new(row: &Row, before: Option<&Row>, time: Duration) -> Self {
        let age = row.started.and_then(|at| at.elapsed().ok()).unwrap_or_default();
        let (time, handled, worked) = match before {
            Some(before) => (time, before.handled, busy(before)),
            None => (time.max(age), 0, Duration::ZERO),
        };
        let per_second = |amount: f64| (amount / time.as_secs_f64()).round() as u64;
        Self {
            path: row.path.clone(),
            phase: phase(row),
            depth: row.depth,
            busy_percent: per_second(busy(row).saturating_sub(worked).as_secs_f64() * 100.0),
            oldest: row.oldest.map(Into::into),
            per_second: per_second(row.handled.saturating_sub(handled) as f64),
            restarts: row.restarts,
        }
    }
}

impl Operation for Top {
    const SPEC: Spec = Spec::read("top").on(Server::Running);
    type Answer = Activity;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Activity, Problem> {
        let running = context.running()?;
        let time = self.every.map_or(Duration::from_secs(1), |every| every.0);
        let time = time.clamp(Duration::from_millis(100), Duration::from_secs(60));
        let per_second = |count: u64| (count as f64 / time.as_secs_f64()).round() as u64;
        let sample = |running: &Running| {
            let running = running.clone();
            blocking(move || (running.classes(), busiest(&running)))
        };
        let commands = context.store.statistics().sequence;
        let (classes, actors) = sample(&running).await;
        tokio::time::sleep(time).await;
        let statistics = context.store.statistics();
        let handled: HashMap<&str, u64> = classes.iter().map(|sums| (sums.class, sums.handled)).collect();
        let before: HashMap<&str, &Row> = actors.iter().map(|row| (row.path.as_str(), row)).collect();
        let (classes, actors) = sample(&running).await;

        let mut classes: Vec<ClassRow> = classes
            .iter()
            .map(|sums| ClassRow {
                class: sums.class,
                running: sums.running,
                depth: sums.depth,
                per_second: per_second(
                    sums.handled
                        .saturating_sub(*handled.get(sums.class).unwrap_or(&0)),
                ),
                parked: sums.parked,
                crashed: sums.crashed,
                suspended: sums.suspended,
                oldest: sums.oldest.into(),
                longest: sums.longest.into(),
            })
            .collect();
        classes.sort_by_key(|class| Reverse((class.per_second, class.depth)));
        let busy_row = |row: &Row| BusyRow::new(row, before.get(row.path.as_str()).copied(), time);
        let mut actors: Vec<BusyRow> = actors.iter().map(busy_row).collect();
        actors.sort_by_key(|actor| Reverse((actor.busy_percent, actor.depth)));
        actors.truncate(BUSIEST);
        Ok(Activity {
            uptime: context.clock.timestamp().since(context.started).into(),
            commands_per_second: per_second(statistics.sequence - commands),
            waiting_commands: statistics.queued,
            free_space: statistics.free_octets.map(Octets),
            waiting_recipients: QUEUE_WINDOW_WAITING.value(),
            delivering: QUEUE_WINDOW_ASSIGNED.value(),
            actors,
            classes,
        })
    }
}

/// The number of busiest actors that `top` shows.
const BUSIEST: usize = 10;

/// The actors that have worked the longest, and those with the longest queues: more than are shown, so that two successive samples
/// mostly contain the same actors.
fn busiest(running: &Running) -> Vec<Row> {
    /// The most rows that are buffered while the busiest actors are selected.
    const HELD: usize = 2000;
    let mut rows = Vec::new();
    running.survey("/", usize::MAX, |row| {
        rows.push(row);
        if rows.len() >= HELD {
            choose(&mut rows);
        }
        ControlFlow::Continue(())
    });
    choose(&mut rows);
    rows
}

/// Keeps only the rows with the most working time and the rows with the longest queues.
fn choose(rows: &mut Vec<Row>) {
    let mut chosen = BTreeSet::new();
    rows.sort_by_cached_key(|row| Reverse(busy(row)));
    chosen.extend(rows.iter().take(4 * BUSIEST).map(|row| row.path.clone()));
    rows.sort_by_key(|row| Reverse((row.depth, row.oldest)));
    chosen.extend(rows.iter().take(BUSIEST).map(|row| row.path.clone()));
    rows.retain(|row| chosen.contains(&row.path));
}

/// How long an actor has worked since it was first started.
fn busy(row: &Row) -> Duration {
    row.mean
        .saturating_mul(u32::try_from(row.handled).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use supervision::Phase;

    use super::*;

    #[test]
    fn the_whole_work_of_an_actor_is_not_counted_as_that_of_one_second() {
        let row = |handled| Row {
            path: "/it".to_owned(),
            class: "it",
            phase: Phase::Up,
            suspended: false,
            started: Some(SystemTime::now() - Duration::from_hours(100)),
            restarts: 0,
            failure: None,
            handled,
            depth: 0,
            oldest: None,
            mean: Duration::from_millis(100),
            longest: Duration::ZERO,
            subject: None,
        };
        let figures = |before| {
            let shown = BusyRow::new(&row(720_000), before, Duration::from_secs(1));
            (shown.busy_percent, shown.per_second)
        };
        let before = row(719_995);
        assert_eq!([Some(&before), None].map(figures), [(50, 5), (20, 2)]);
    }
}
