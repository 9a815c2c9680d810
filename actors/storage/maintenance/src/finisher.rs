//! The finisher: completes large moves and deletions, and undoes large copies, whose connection or node has ended.
//!
//! Supervised by `/store` (permanent), in a cluster only on the leader. Its death loses nothing: the steps are in the store.

use std::time::Duration;

use runtime::{bulk::finish_abandoned, node::Node};
use supervision::{Actor, ActorError, Child, Context, Timer, boxed, permanent};
use tokio::task::JoinSet;

/// How often it looks. Nothing tells it of a node that has died.
const INTERVAL: Duration = Duration::from_secs(5);

/// The finisher, for its supervisor.
pub fn child(node: &Node) -> Child {
    node.on_leader(permanent::<Finisher>("finisher", node.clone()))
}

struct Finisher;

/// Sent by its timer.
struct Look;

struct State {
    node: Node,
    /// A job can take minutes, for which a stop must not wait.
    work: JoinSet<()>,
    timer: Timer,
}

impl Actor for Finisher {
    const CLASS: &'static str = "store_finisher";
    type Msg = Look;
    type Args = Node;
    type State = State;

    async fn pre_start(ctx: &Context<Look>, node: Node) -> Result<State, ActorError> {
        Ok(State {
            node,
            work: JoinSet::new(),
            timer: ctx.after(INTERVAL, Look),
        })
    }

    async fn handle(ctx: &Context<Look>, _: Look, state: &mut State) -> Result<(), ActorError> {
        if let Some(Err(panic)) = state.work.try_join_next() {
            return Err(ActorError::because(panic.to_string()));
        }
        if state.work.is_empty() {
            let node = state.node.clone();
            state
                .work
                .spawn(boxed(async move { finish_abandoned(&node).await }));
        }

        state.timer = ctx.after(INTERVAL, Look);
        Ok(())
    }
}
