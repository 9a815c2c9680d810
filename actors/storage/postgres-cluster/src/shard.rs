//! The actor of a shard. Every node has one for each shard. The actor claims the shard when the shard is free, commits the changes
//! of all nodes while it is the owner, and releases the shard if another node should own it.
//!
//! Supervised by `/cluster/shards` (permanent). When it dies, its lock ends, and any node claims the shard. No answer to a command
//! is lost, because the answers are in the log.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use runtime::cluster::Cluster as _;
use shards::{MAIN, Owner};
use supervision::{Actor, ActorError, Context, Drained, Inspection, Tasks, Timer};
use tokio::time::Instant;

use crate::{
    LOG,
    balance::{claim_delay, should_release},
    node::SharedNode,
};

/// How often a node checks whether the shard is free, or, if it is the owner, whether it should release the shard.
const INTERVAL: Duration = Duration::from_millis(50);

/// The wait after a claim has failed, and after a release, in which the next owner takes over.
const PAUSE: Duration = Duration::from_millis(500);

/// A shard is not released for the sake of balance before this time.
const MIN_TENURE: Duration = Duration::from_secs(5);

pub(crate) struct ShardActor;

/// Sent by the actor itself: take the next step.
pub(crate) struct Step;

pub(crate) struct State {
    node: SharedNode,
    shard: usize,
    tenure: Option<Tenure>,
    /// Before the main shard is released, a task waits here for the leader's deliveries, which need further commits.
    handover: Tasks,
    /// The timer for the next step; `None` once the actor is shutting down.
    timer: Option<Timer>,
}

struct Tenure {
    owner: Owner,
    since: Instant,
    checked: Instant,
    /// Whether the shard is released as soon as [`State::handover`] has ended.
    is_releasing: bool,
}

impl Actor for ShardActor {
    const CLASS: &'static str = "shard";
    type Msg = Step;
    type Args = (SharedNode, usize);
    type State = State;

    async fn pre_start(ctx: &Context<Step>, (node, shard): Self::Args) -> Result<State, ActorError> {
        Ok(State {
            node,
            shard,
            tenure: None,
            handover: ctx.tasks(),
            timer: Some(ctx.after(Duration::ZERO, Step)),
        })
    }

    async fn handle(ctx: &Context<Step>, _: Step, state: &mut State) -> Result<(), ActorError> {
        if state.timer.is_none() {
            return Ok(());
        }

        let pause = match state.tenure.take() {
            Some(tenure) => state.commit(tenure).await,
            None => state.claim(ctx).await,
        };
        // Without a pause, send the next step directly: a timer would add a millisecond to each commit.
        if !pause.is_zero() || ctx.address().cast(Step).is_err() {
            state.timer = Some(ctx.after(pause, Step));
        }
        Ok(())
    }

    async fn drain(_: &Context<Step>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.timer = None;
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        let status = state.node.shards.status(state.shard);
        Inspection::default()
            .with("owner", status.owner.map(|owner| state.node.roster().name(owner)))
            .with("epoch", status.epoch)
            .with("commits", status.commits)
    }
}

impl State {
    /// Claims the shard if it is free and it is this node's turn. Returns the pause before the next step.
    async fn claim(&mut self, ctx: &Context<Step>) -> Duration {
        let (node, shard) = (&self.node, self.shard);
        let status = node.shards.status(shard);
        let is_due = |free_for| free_for >= claim_delay(node.number(), &node.candidates(shard));
        if status.outage.is_some() || !status.unowned_for.is_some_and(is_due) {
            return INTERVAL;
        }

        let name = node.shards.name(shard);
        let owner = match node.shards.claim_with_tasks(shard, ctx.tasks()).await {
            Ok(Some(owner)) => owner,
            Ok(None) => return INTERVAL,
            // This error is not logged: a refusal is logged once elsewhere, and may last for hours.
            Err(_) if node.shards.status(shard).refusal.is_some() => return PAUSE,
            Err(why) => {
                tracing::warn!(target: LOG, shard = name, %why, "cannot take over the shard");
                return PAUSE;
            }
        };

        tracing::info!(target: LOG, shard = name, epoch = owner.epoch(), "this node owns the shard");
        if shard == MAIN {
            node.is_handing_over.store(false, SeqCst);
        }
        node.publish();
        self.tenure = Some(Tenure {
            owner,
            since: Instant::now(),
            checked: Instant::now(),
            is_releasing: false,
        });
        Duration::ZERO
    }

    /// Commits the waiting changes as the shard's owner. Returns the pause before the next step.
    async fn commit(&mut self, mut tenure: Tenure) -> Duration {
        let name = self.node.shards.name(self.shard);
        if let Err(why) = tenure.owner.step().await {
            tracing::warn!(target: LOG, shard = name, %why, "this node has lost the shard");
            drop(tenure);
            self.handover.clear();
            self.node.publish();
            return INTERVAL;
        }

        if tenure.is_releasing {
            if self.handover.running() == 0 {
                tracing::info!(target: LOG, shard = name, "released the shard for another node");
                return PAUSE;
            }
        } else if tenure.checked.elapsed() >= INTERVAL {
            tenure.checked = Instant::now();
            if self.should_release(tenure.since) {
                tenure.is_releasing = true;
                self.begin_handover();
            }
        }

        self.tenure = Some(tenure);
        Duration::ZERO
    }

    fn should_release(&self, since: Instant) -> bool {
        let shards = &self.node.shards;
        let last_owned = shards
            .indexes()
            .rfind(|shard| shards.owned_epoch(*shard).is_some());
        let is_spare = self.shard != MAIN && last_owned == Some(self.shard) && since.elapsed() >= MIN_TENURE;
        should_release(self.node.number(), &self.node.candidates(self.shard), is_spare)
    }

    /// Ends the leader's deliveries before the main shard is released, so that the next leader does not send a message that this
    /// leader is just completing.
    fn begin_handover(&mut self) {
        if self.shard != MAIN {
            return;
        }

        self.node.is_handing_over.store(true, SeqCst);
        self.node.publish();
        let node = self.node.node.clone();
        self.handover
            .spawn("handover", async move { node.finish_sending().await });
    }
}
