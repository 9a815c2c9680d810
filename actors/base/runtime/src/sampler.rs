//! The sampler: records metrics that are measured at an interval: of the process, the store, the spool and the actors.
//!
//! Supervised by `/telemetry` (permanent). If it dies, a sample is lost.

mod classes;
mod percentile;
pub(crate) mod process;
mod spool;

use std::{sync::Arc, time::Duration};

use config::Config;
use parking_lot::Mutex;
use store::statistics::Statistics;
use supervision::{Actor, ActorError, Context, Settings, Tasks, Timer};
use telemetry::{
    PROCESS_CLOCK_UPTIME, STORE_COMMANDS_COMMITTED, STORE_COMMANDS_REJECTED, STORE_COMMANDS_REPEATED,
    STORE_DISK_FREE, STORE_DISK_GARBAGE, STORE_DISK_USED, STORE_GROUPS_P50, STORE_GROUPS_P99,
    STORE_JOURNALS_SIZE, STORE_MERGES_MADE, STORE_MERGES_MILLISECONDS, STORE_QUEUE_SIZE, STORE_QUEUE_WAITING,
    STORE_RECORDS_DAMAGED, STORE_SYNCS_LONGEST, STORE_SYNCS_MADE, STORE_SYNCS_P50, STORE_SYNCS_P99,
    STORE_WRITES_SIZE,
};
use tokio::time::Instant;

use self::{
    classes::ClassMetrics,
    percentile::{grown, percentile},
};
use crate::admin::AdminContext;

/// The pause after counting the spool, as a multiple of the time that it took. A count reads the tombstones of all
/// mail that was delivered since the last compaction, which for a million messages takes most of a second.
const COUNT_PAUSE_FACTOR: u32 = 100;

/// The most samples in a row without a count of the spool.
const MAX_SKIPPED_COUNTS: u32 = 5;

/// Messages to the sampler, from its own timer.
pub enum Msg {
    /// Take a sample.
    Sample,
}

/// Arguments of the sampler.
#[derive(Clone)]
pub struct Args {
    /// The store, the clock and the supervision tree.
    pub context: AdminContext,
    /// When the process started.
    pub started: Instant,
}

/// The actor that records metrics at an interval.
pub struct Sampler;

/// The state of the [`Sampler`].
pub struct State {
    args: Args,
    interval: Duration,
    before: Statistics,
    classes: Arc<Mutex<ClassMetrics>>,
    /// The task that reads the slow metrics. It returns the time that counting the spool took, if it was counted.
    reading: Tasks<Option<Duration>>,
    counts_to_skip: u32,
    sample: Timer,
}

impl Actor for Sampler {
    const CLASS: &'static str = "sampler";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        Ok(State {
            interval: ctx.settings().of::<Config>().statsd.interval,
            before: args.context.store.statistics(),
            classes: Arc::default(),
            reading: ctx.tasks(),
            counts_to_skip: 0,
            sample: ctx.after(Duration::ZERO, Msg::Sample),
            args,
        })
    }

    async fn handle(ctx: &Context<Msg>, Msg::Sample: Msg, state: &mut State) -> Result<(), ActorError> {
        state.sample(ctx);
        Ok(())
    }

    async fn configure(ctx: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let interval = settings.of::<Config>().statsd.interval;
        if interval != state.interval {
            state.interval = interval;
            state.sample = ctx.after(interval, Msg::Sample);
        }
        Ok(())
    }
}

impl State {
    fn sample(&mut self, ctx: &Context<Msg>) {
        self.sample = ctx.after(self.interval, Msg::Sample);
        PROCESS_CLOCK_UPTIME.set_time(self.args.started.elapsed());
        let now = self.args.context.store.statistics();
        record(&self.before, &now);
        self.before = now;
        self.read();
    }

    /// Starts reading the slow metrics on the thread pool, unless the previous read is still in progress.
    fn read(&mut self) {
        if let Some(Some(took)) = self.reading.try_join_next() {
            self.counts_to_skip = counts_to_skip(took, self.interval);
        }
        if !self.reading.is_empty() {
            return;
        }
        let must_count = self.counts_to_skip == 0;
        self.counts_to_skip = self.counts_to_skip.saturating_sub(1);
        let context = self.args.context.clone();
        let (reads, classes) = (context.reads.clone(), Arc::clone(&self.classes));
        self.reading.spawn_for_result("reading", async move {
            let read = reads.run(move || {
                process::sample();
                let on_disk = context.store.disk_use();
                STORE_DISK_USED.set(on_disk.octets());
                STORE_DISK_GARBAGE.set(on_disk.garbage());
                STORE_JOURNALS_SIZE.set(on_disk.journals);
                let summaries = context.running().map(|tree| tree.classes()).unwrap_or_default();
                classes.lock().record(summaries);
                must_count.then(|| record_spool(&context))
            });
            read.await.unwrap_or_else(|why| {
                tracing::error!(target: "angarium::telemetry", %why, "a sample was lost");
                None
            })
        });
    }
}

/// Counts the spool, records its metrics, and returns how long that took. Blocks.
fn record_spool(context: &AdminContext) -> Duration {
    let began = Instant::now();
    match spool::count_spool(&context.store, context.clock.timestamp()) {
        Ok(spool) => spool.record(),
        Err(why) => tracing::warn!(target: "angarium::telemetry", %why, "cannot count the spool"),
    }
    began.elapsed()
}

/// How many counts of the spool are skipped after one that took this long.
fn counts_to_skip(took: Duration, interval: Duration) -> u32 {
    let samples = took.saturating_mul(COUNT_PAUSE_FACTOR).div_duration_f64(interval);
    (samples as u32).min(MAX_SKIPPED_COUNTS)
}

/// Records what the store has measured since the last sample.
fn record(before: &Statistics, now: &Statistics) {
    STORE_COMMANDS_COMMITTED.reached(now.commands);
    STORE_COMMANDS_REJECTED.reached(now.rejected);
    STORE_COMMANDS_REPEATED.reached(now.repeated);
    STORE_SYNCS_MADE.reached(now.syncs);
    STORE_WRITES_SIZE.reached(now.octets);
    STORE_RECORDS_DAMAGED.reached(now.damaged_records);
    STORE_MERGES_MADE.reached(now.compactions.made);
    STORE_MERGES_MILLISECONDS.reached(now.compactions.time.as_millis() as u64);
    STORE_QUEUE_WAITING.set(now.queued as u64);
    STORE_QUEUE_SIZE.set(now.queued_octets as u64);
    STORE_SYNCS_LONGEST.set_time(now.longest_write);
    now.free_octets.iter().for_each(|free| STORE_DISK_FREE.set(*free));
    let groups = grown(&before.group_sizes, &now.group_sizes);
    STORE_GROUPS_P50.set(percentile(&groups, 0.5));
    STORE_GROUPS_P99.set(percentile(&groups, 0.99));
    let syncs = grown(&before.sync_times, &now.sync_times);
    STORE_SYNCS_P50.set_time(Duration::from_micros(percentile(&syncs, 0.5)));
    STORE_SYNCS_P99.set_time(Duration::from_micros(percentile(&syncs, 0.99)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_count_of_the_spool_is_made_less_often() {
        let skipped = |millis| counts_to_skip(Duration::from_millis(millis), Duration::from_secs(10));
        assert_eq!([1, 99, 250, 600, 60_000].map(skipped), [0, 0, 2, 5, 5]);
    }
}
