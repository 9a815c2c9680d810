//! The actor of another node: sends heartbeats, measures the offset of its clock, and disconnects it when it is silent.
//!
//! The actor is transient: it ends when its node is removed. A restart loses nothing.

use std::{io, sync::Arc, time::Duration};

use message::id::NodeId;
use supervision::{Actor, ActorError, Backoff, Context, Inspection, Tasks};
use tokio::time::{Instant, sleep};

use crate::{
    heartbeat::heartbeat,
    network::{PeerNetwork, PeerReport},
    pool::StreamPool,
    stream::SILENCE_LIMIT,
};

/// The pause between heartbeats.
const INTERVAL: Duration = Duration::from_millis(500);

/// The backoff after failed heartbeats.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

pub(super) struct PeerActor;

/// The result of a heartbeat.
type Msg = io::Result<PeerReport>;

pub(super) struct State {
    network: PeerNetwork,
    node: NodeId,
    streams: Arc<StreamPool>,
    /// The task that sends the next heartbeat.
    task: Tasks,
    silent_since: Instant,
    backoff: Backoff,
    /// Why the node is unreachable.
    failure: Option<String>,
}

impl Actor for PeerActor {
    const CLASS: &'static str = "cluster_peer";
    type Msg = Msg;
    type Args = (PeerNetwork, NodeId);
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, (network, node): Self::Args) -> Result<State, ActorError> {
        let mut state = State {
            streams: Arc::clone(&network.link(node).heartbeats),
            network,
            node,
            task: ctx.tasks(),
            silent_since: Instant::now(),
            backoff: BACKOFF,
            failure: None,
        };
        state.schedule(ctx, Duration::ZERO);
        Ok(state)
    }

    async fn handle(ctx: &Context<Msg>, result: Msg, state: &mut State) -> Result<(), ActorError> {
        if !state.network.addresses().contains_key(&state.node) {
            ctx.stop();
            return Ok(());
        }
        let pause = match result {
            Ok(report) => state.answered(report),
            Err(why) => state.failed(&why),
        };
        state.schedule(ctx, pause);
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        let heard = state.network.heard(state.node);
        Inspection::default()
            .with(
                "address",
                state
                    .network
                    .addresses()
                    .get(&state.node)
                    .map(ToString::to_string),
            )
            .with(
                "round_trip_ms",
                heard.as_ref().map(|it| it.round_trip.as_millis() as u64),
            )
            .with("clock_offset_ms", heard.map(|it| it.clock_offset_millis))
            .with("failure", state.failure.clone())
    }
}

impl State {
    fn schedule(&mut self, ctx: &Context<Msg>, pause: Duration) {
        let actor = ctx.address();
        let streams = Arc::clone(&self.streams);
        let clock = self.network.endpoint.clock;

        self.task.clear();
        self.task.spawn("heartbeat", async move {
            sleep(pause).await;
            let result = heartbeat(&streams, clock).await;
            // Use a call, because a call waits until the actor has started, while a cast (a message without a reply) could be lost.
            let _ = actor.call::<()>(Duration::MAX, |_| result).await;
        });
    }

    /// Records an answered heartbeat, and returns the pause before the next one.
    fn answered(&mut self, report: PeerReport) -> Duration {
        if self.failure.take().is_some() {
            tracing::info!(target: "angarium::cluster", node = %self.node, "node is reachable again");
        }
        self.silent_since = report.at;
        self.backoff.reset();
        *self.network.link(self.node).heard.lock() = Some(report);
        INTERVAL
    }

    /// Records a failed heartbeat, and returns the pause before the next one.
    fn failed(&mut self, why: &io::Error) -> Duration {
        if self.silent_since.elapsed() >= SILENCE_LIMIT && self.failure.replace(why.to_string()).is_none() {
            tracing::warn!(target: "angarium::cluster", node = %self.node, %why, "node is unreachable");
            // Raft's streams need not be disconnected: each is closed when a call on it times out.
            let link = self.network.link(self.node);
            link.proposals.disconnect();
            link.services.disconnect();
        }
        self.backoff.next_wait()
    }
}
