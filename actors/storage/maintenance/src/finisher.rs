//! The finisher: completes large moves and deletions, and undoes large copies, whose connection or node has ended.
//!
//! Supervised by `/store` (permanent), in a cluster only on the leader. Its death loses nothing: the steps are in the store.

use std::{convert::Infallible, time::Duration};

use runtime::{bulk::finish_abandoned, node::Node};
use supervision::{Actor, ActorError, Child, Context, Periodic, Tasks, permanent};

/// The pause between two searches for abandoned jobs. Nothing tells the finisher of a node that has died.
const INTERVAL: Duration = Duration::from_secs(5);

/// The finisher, for its supervisor.
pub fn child(node: &Node) -> Child {
    node.on_leader(permanent::<Finisher>("finisher", node.clone()))
}

struct Finisher;

impl Actor for Finisher {
    const CLASS: &'static str = "store_finisher";
    type Msg = Infallible;
    type Args = Node;
    type State = Tasks;

    async fn pre_start(ctx: &Context<Infallible>, node: Node) -> Result<Tasks, ActorError> {
        // The work runs in a task, because a job can take minutes, and a shutdown must not wait for it.
        let mut tasks = ctx.tasks();
        let schedule = Periodic::every(INTERVAL).starting_after(INTERVAL);
        tasks.spawn_periodic("abandoned jobs", schedule, move || {
            let node = node.clone();
            async move { finish_abandoned(&node).await }
        });
        Ok(tasks)
    }

    async fn handle(_: &Context<Infallible>, msg: Infallible, _: &mut Tasks) -> Result<(), ActorError> {
        match msg {}
    }
}
