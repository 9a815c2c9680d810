//! `tree`: shows the supervision tree. It also lists the idle queues of domains that have waiting mail but no running actor.

use std::ops::ControlFlow;

use operation_schema::{Problem, Server, Spec};
use queue::{admin::domains::idle_queues, remote::RemoteQueue};
use runtime::{
    admin::{AdminContext, Arg, Call, Operation},
    inspect::{ActorPath, ActorRow, nothing_at},
};
use schemars::JsonSchema;
use serde::Deserialize;
use supervision::{Actor as _, Phase, Row};

/// The number of rows that are sent to the client in one batch.
const ROWS: usize = 200;

/// Show the supervision tree, or the part below an actor
#[derive(Deserialize, JsonSchema)]
pub(crate) struct Tree {
    /// Where to begin
    path: Option<Arg<ActorPath>>,
    /// Levels below it
    depth: Option<u64>,
}

impl Operation for Tree {
    const SPEC: Spec = Spec::read("tree").argument("path").on(Server::Running);
    type Answer = Vec<ActorRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let running = context.running()?;
        let path = self.path.map_or_else(|| "/".to_owned(), |path| path.0.0);
        let depth = self.depth.map_or(usize::MAX, |depth| depth as usize);
        // A read error is only logged, because administrators need the tree most when the store has a problem.
        let mut idle = idle_queues(context).await.unwrap_or_else(|why| {
            tracing::error!(target: "angarium::admin", %why, "cannot read which domains have mail");
            Vec::new()
        });
        let output = call.output.clone();
        // Walking 100,000 actors takes a while, and must not block the shell's only async thread.
        supervision::blocking(move || {
            let is_idle = |row: &Row| row.phase == Phase::Idle;
            idle.retain(|queue| running.tree_to(&queue.path, 0).iter().all(is_idle));
            let deepest = levels(&path).saturating_add(depth);
            let (mut rows, mut sent) = (Vec::new(), Ok(()));
            let mut is_found = false;
            running.survey(&path, depth, |row| {
                is_found = true;
                let may_have_queues = !idle.is_empty() && levels(&row.path) < deepest;
                let below = may_have_queues.then(|| format!("{}/", row.path));
                // A remote queue that has stopped stays in the tree for a while. Skip that row: if the queue has mail, `idle` has a
                // row for it.
                if row.class != RemoteQueue::CLASS || !is_idle(&row) {
                    rows.push(ActorRow::from(row));
                }
                if let Some(below) = below {
                    let is_child = |queue: &mut ActorRow| {
                        let name = queue.path.strip_prefix(&below);
                        name.is_some_and(|name| !name.contains('/'))
                    };
                    rows.extend(idle.extract_if(.., is_child));
                }
                if rows.len() >= ROWS {
                    sent = output.part_blocking(std::mem::take(&mut rows));
                }
                match sent {
                    Ok(()) => ControlFlow::Continue(()),
                    Err(_) => ControlFlow::Break(()),
                }
            });
            sent?;
            if rows.is_empty() {
                rows.extend(idle.extract_if(.., |queue| queue.path == path));
            }
            (is_found || !rows.is_empty())
                .then_some(rows)
                .ok_or_else(|| nothing_at(&path))
        })
        .await
    }
}

fn levels(path: &str) -> usize {
    path.split('/').filter(|part| !part.is_empty()).count()
}
