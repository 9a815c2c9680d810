//! The offloader: moves old message data to the bucket, and deletes unused objects. Nodes that share databases each move
//! the mail that they have accepted. The leader moves all other mail, and deletes. Every node checks the bucket and trims its cache.
//!
//! Supervised by `/store` (permanent), if there is a bucket. Its death loses nothing: what is to be done follows from the store.
//! Steps run as a task, so that neither a reload nor a shutdown waits for the bucket.

use std::time::Duration;

use config::Config;
use operation_schema::Problem;
use runtime::node::Node;
use store::read::bucket::MovableSearch;
use supervision::{Actor, ActorError, Context, Settings, Tasks, Timer};
use tokio::time::Instant;

use crate::{objects::S3Bucket, steps::step};

/// The wait after a step that has failed, or has left nothing to do.
const INTERVAL: Duration = Duration::from_secs(60);
/// The time between two searches for old data.
const SEARCH_INTERVAL: Duration = Duration::from_secs(15 * 60);

/// Messages to the offloader.
pub enum Msg {
    /// Sent by the offloader's timer: take the next step.
    Step,
    /// The step has ended.
    Ended(Option<MovableSearch>, Result<Option<u64>, Problem>),
}

/// The actor that moves old message data to the bucket, and deletes unused objects.
pub struct Offloader;

/// The state of the [`Offloader`].
pub struct State {
    node: Node,
    search: Option<MovableSearch>,
    search_begun: Instant,
    step_begun: Instant,
    tasks: Tasks,
    timer: Timer,
}

impl Actor for Offloader {
    const CLASS: &'static str = "store_offloader";
    type Msg = Msg;
    type Args = Node;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, node: Node) -> Result<State, ActorError> {
        configure_bucket(&node, ctx.settings().of());
        Ok(State {
            node,
            search: None,
            search_begun: Instant::now(),
            step_begun: Instant::now(),
            tasks: ctx.tasks(),
            timer: ctx.after(Duration::ZERO, Msg::Step),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Step => state.start_step(ctx),
            Msg::Ended(search, result) => {
                // After a failed step, drop a finished search for old data, so that a new search tries the remaining data again at once.
                state.search = search.filter(|search| result.is_ok() || !search.is_done());
                let pause = state.pause(&result, ctx.settings().of());
                state.timer = ctx.after(pause, Msg::Step);
                state.report(result.err());
            }
        }
        Ok(())
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        configure_bucket(&state.node, settings.of());
        Ok(())
    }
}

fn configure_bucket(node: &Node, config: &Config) {
    if let Ok(bucket) = S3Bucket::of(&node.store) {
        bucket.client.set_keys(&config.bucket);
        bucket.direct.configure(&node.store, config);
    }
}

impl State {
    fn start_step(&mut self, ctx: &Context<Msg>) {
        let config = ctx.settings().shared_of::<Config>();
        let is_due = self.search_begun.elapsed() >= SEARCH_INTERVAL.min(config.store.tier_after);
        let mut search = self.search.take().filter(|search| !(is_due && search.is_done()));
        self.step_begun = Instant::now();
        if search.is_none() {
            self.search_begun = self.step_begun;
        }

        let node = self.node.clone();
        let myself = ctx.address();
        self.tasks.spawn("step", async move {
            let result = step(&node, &config, &mut search).await;
            let _ = myself.cast(Msg::Ended(search, result));
        });
    }

    fn pause(&self, result: &Result<Option<u64>, Problem>, config: &Config) -> Duration {
        let Ok(Some(octets)) = result else {
            return INTERVAL.min(config.store.tier_after);
        };
        let seconds = *octets as f64 / config.store.maintenance_pace.as_bytes() as f64;
        Duration::from_secs_f64(seconds).saturating_sub(self.step_begun.elapsed())
    }

    /// Keeps the failure of a step for `bucket status`, and logs changes.
    fn report(&self, failure: Option<Problem>) {
        let Ok(bucket) = S3Bucket::of(&self.node.store) else {
            return;
        };
        let (mut last, failure) = (bucket.failure(), failure.map(|why| why.message));
        match &failure {
            _ if *last == failure => {}
            Some(why) => {
                tracing::warn!(target: "angarium::store", why, "cannot move mail to the bucket or delete objects")
            }
            None => tracing::info!(target: "angarium::store", "the bucket works again"),
        }
        *last = failure;
    }
}
