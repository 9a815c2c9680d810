//! Actors of every class are suspended under load, inspected, and resumed or restarted. Meanwhile they handle no messages;
//! afterwards they handle what was sent to them. Clients see a delay at most.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use rand::{RngExt as _, seq::IndexedRandom as _};
use supervision::{ControlError, Phase, Row};
use testkit::{Node, RECOVERY, pause, until};

use super::kill_any_class_under_load::is_supervisor;
use crate::{checks::Violation, load::Tolerance, run::Run};

/// How long an actor is suspended: less than any client waits.
const SUSPENDED: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(200));

/// Classes that may be restarted instead without a client noticing, and how often they are.
const RESTARTABLE: [&str; 4] = ["local_queue", "local_delivery", "store_feed", "store_sweeper"];
const RESTART_IN: u32 = 3;

/// The actor that is suspended longer at the end of the run, while messages are sent to it.
const QUEUE: &str = "/tenants/default/queues/local/queue";
const LONG: Duration = Duration::from_secs(5);

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let node = run.start_node(4).await?;
    let mut load = run.load();
    load.senders(6, 0..4, Tolerance::Nothing, &mut run.rng);
    (0..3).for_each(|account| load.reader(account, Tolerance::Nothing));
    load.operators(1, Tolerance::Nothing);
    let mut times: BTreeMap<&str, u32> = BTreeMap::new();
    let end = run.end();
    while Instant::now() < end || times.values().any(|times| *times == 0) {
        pause(run.between(Duration::ZERO, Duration::from_millis(20))).await;
        let mut rows = node.server.tree.tree("/");
        if let Some(row) = rows.iter().find(|row| is_supervisor(row))
            && node.server.tree.suspend(&row.path) != Err(ControlError::Supervisor)
        {
            return Err(Violation(format!("the supervisor {} was suspended", row.path)).into());
        }
        rows.retain(|row| row.phase == Phase::Up && !is_supervisor(row));
        for row in &rows {
            times.entry(row.class).or_default();
        }
        // A class that was suspended least.
        let least = rows.iter().filter_map(|row| times.get(row.class)).min().copied();
        rows.retain(|row| times.get(row.class).copied() == least);
        if let Some(row) = rows.choose(&mut run.rng)
            && suspend(&node, row, run).await?
        {
            *times.entry(row.class).or_default() += 1;
            run.fault(None);
        }
    }
    node.server.tree.suspend(QUEUE)?;
    pause((run.effort.time / 4).min(LONG)).await;
    let waiting = node.row(QUEUE).map_or(0, |row| row.depth);
    node.server.tree.resume(QUEUE)?;
    load.stop().await?;
    run.notes.push(format!(
        "{} classes, {waiting} messages waited for the queue",
        times.len()
    ));
    run.finish(node).await
}

/// Suspends an actor, inspects it, and lets it go on; `false` when it ended meanwhile.
async fn suspend(node: &Node, actor: &Row, run: &mut Run) -> anyhow::Result<bool> {
    let (tree, path) = (&node.server.tree, &actor.path);
    // The same incarnation as before.
    let is_same =
        |now: &Row| now.phase == Phase::Up && (now.restarts, now.started) == (actor.restarts, actor.started);
    if tree.suspend(path).is_err() {
        return Ok(false);
    }
    let Some(before) = node.row(path) else {
        return Ok(false);
    };
    pause(run.between(SUSPENDED.0, SUSPENDED.1)).await;
    let inspected = tree.inspect(path).await;
    let Some(now) = node.row(path).filter(is_same) else {
        return Ok(false);
    };
    // It completes the message that it was handling.
    if inspected.is_err() || !now.suspended || now.handled > before.handled + 1 {
        return Err(Violation(format!(
            "{path} is suspended: {inspected:?}, {now:?} after {before:?}"
        ))
        .into());
    }
    // It may end at any time.
    let _ = match RESTARTABLE.contains(&actor.class) && run.rng.random_ratio(1, RESTART_IN) {
        true => tree.restart(path),
        false => tree.resume(path),
    };
    let resumed = until(RECOVERY, async || {
        Ok(match node.row(path) {
            Some(then) if is_same(&then) => {
                (!then.suspended && (then.depth == 0 || then.handled > now.handled)).then_some(())
            }
            Some(then) => (!then.suspended).then_some(()),
            None => Some(()),
        })
    });
    match resumed.await? {
        Some(()) => Ok(true),
        None => Err(Violation(format!("{path} was resumed and handles no messages")).into()),
    }
}
