//! The encryptor: encrypts what was stored before encryption was turned on, and then removes its clear copies from this node.
//!
//! Supervised by `/store` (permanent). In a cluster only the leader encrypts. Its death loses only its position: it reads the store
//! from the beginning again, and skips what is encrypted.

use std::{
    ops::ControlFlow,
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use config::Config;
use operation_schema::Problem;
use runtime::node::Node;
use store::{disk, sealing::OldData};
use supervision::{
    Actor, ActorError, Backoff, Child, Context, Inspection, Tasks, Timer, blocking, catching, permanent,
    report_panic,
};

/// How often the encryptor looks for work, which is also the first retry delay after a failure.
const INTERVAL: Duration = Duration::from_secs(2);
/// The longest retry delay after failures. It is long, because an attempt can rewrite much of the store.
const MAX_RETRY: Duration = Duration::from_secs(60 * 60);

/// The encryptor, for its supervisor.
pub fn child(node: &Node) -> Child {
    permanent::<Encryptor>("encryptor", node.clone()).0
}

struct Encryptor;

enum Msg {
    /// Sent by the encryptor's timer: take the next step.
    Step,
    /// Sent by the task of a step, with the pause before the next one; `None` if all is done.
    Stepped(OldData, Result<Option<Duration>, Problem>),
}

struct State {
    node: Node,
    /// How far the old data is encrypted. During a step, the step's task has this position.
    position: OldData,
    tasks: Tasks,
    /// A liveness token: a long step stops when this is dropped.
    alive: Arc<()>,
    retry: Backoff,
    failure: Option<String>,
    timer: Timer,
}

impl Actor for Encryptor {
    // The encryptor shares the class of the maintenance actor, because classes are values of a metric label, and their number is
    // limited.
    const CLASS: &'static str = "store_maintenance";
    type Msg = Msg;
    type Args = Node;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, node: Node) -> Result<State, ActorError> {
        Ok(State {
            node,
            position: OldData::default(),
            tasks: ctx.tasks(),
            alive: Arc::default(),
            retry: Backoff::new(INTERVAL, MAX_RETRY),
            failure: None,
            timer: ctx.after(INTERVAL, Msg::Step),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Step if matches!(state.node.store.sealer(), Ok(Some(_))) => state.begin_step(ctx),
            Msg::Step => state.timer = ctx.after(INTERVAL, Msg::Step),
            Msg::Stepped(position, result) => {
                state.position = position;
                if let Some(pause) = state.end_step(result) {
                    state.timer = ctx.after(pause, Msg::Step);
                }
            }
        }
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default().with("failure", state.failure.clone())
    }
}

impl State {
    fn begin_step(&mut self, ctx: &Context<Msg>) {
        let node = self.node.clone();
        let config = ctx.settings().shared_of::<Config>();
        let alive = Arc::downgrade(&self.alive);
        let mut position = std::mem::take(&mut self.position);

        let work = move || {
            let result = step(&node, &config, &mut position, &alive);
            Msg::Stepped(position, result)
        };

        let address = ctx.address();
        self.tasks.spawn("step", async move {
            // The step runs outside the pool for reads, which deliveries wait for.
            let stepped = match catching(pin!(blocking(work))).await {
                Ok(stepped) => stepped,
                // A panic counts as a failed step: a restarted actor would forget the backoff, and meet the same record again
                // within seconds.
                Err(panic) => {
                    let problem = Problem::failed(format!("a step has panicked: {panic}"));
                    report_panic("encryption of old data", panic);
                    Msg::Stepped(OldData::default(), Err(problem))
                }
            };
            let _ = address.cast(stepped);
        });
    }

    fn end_step(&mut self, result: Result<Option<Duration>, Problem>) -> Option<Duration> {
        self.failure = result.as_ref().err().map(ToString::to_string);
        match result {
            Ok(pause) => {
                self.retry.reset();
                pause
            }
            Err(why) => {
                let pause = self.retry.next_wait();
                tracing::warn!(target: "angarium::store", %why, retry = ?pause, "cannot finish encrypting old data");
                Some(pause)
            }
        }
    }
}

/// Returns the pause before the next step. Blocks.
fn step(
    node: &Node,
    config: &Config,
    position: &mut OldData,
    alive: &Weak<()>,
) -> Result<Option<Duration>, Problem> {
    let store = &node.store;
    if !store.snapshot().is_all_encrypted()? {
        if !node.is_leading() {
            return Ok(Some(INTERVAL));
        }
        let bytes = position.step(store, &|| node.ids.id())?;
        let pace = config.store.maintenance_pace.as_bytes();
        return Ok(Some(Duration::from_secs_f64(bytes as f64 / pace as f64)));
    }

    if !store.is_scrubbed() {
        // Delete the search index, which is not encrypted yet. The next searches have it rebuilt.
        disk::remove_dir_all(&config.server.data.join("search"))?;
        store.scrub(&|| match alive.strong_count() {
            0 => ControlFlow::Break(()),
            _ => ControlFlow::Continue(()),
        })?;
        tracing::info!(target: "angarium::store", "old data is encrypted, and its clear copies have left the store");
    }
    Ok(None)
}
