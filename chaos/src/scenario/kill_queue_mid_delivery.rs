//! The queue of a domain on another server is killed while it sends: its mail is sent again, and nothing is lost.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use anyhow::ensure;
use parking_lot::Mutex;
use supervision::Running;
use testkit::{DEADLINE, pause, until};

use crate::{
    accounts::domain,
    destination::{Destination, check_destinations},
    load::Tolerance,
    run::Run,
};

/// Lines between two kills, so that some messages get through.
const LINES: usize = 15;

/// Connections of the queue: each may have sent a whole message that is not recorded yet.
const CONNECTIONS: usize = 4;

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    kill_at(run, |line| line != ".").await
}

/// Kills the queue after every `LINES` lines to the other server that match. The line is `.` at the end of a message.
pub(super) async fn kill_at(
    run: &mut Run,
    is_moment: impl Fn(&str) -> bool + Send + 'static,
) -> anyhow::Result<()> {
    run.home.set(&[&format!("outbound.connections={CONNECTIONS}")]);
    let mut other = Destination::new(&run.home, 0).await?;
    let path = format!("/tenants/default/queues/remote/{}", domain(other.account));
    // Empty before and after the faults.
    let tree = Arc::<Mutex<Option<Running>>>::default();
    let kills = Arc::<AtomicUsize>::default();
    let (killer, counter, mut lines) = (Arc::clone(&tree), Arc::clone(&kills), 0_usize);
    other
        .start(move |line| {
            lines += usize::from(is_moment(line));
            if lines >= LINES
                && let Some(tree) = &*killer.lock()
                && tree.kill(&path).is_ok()
            {
                lines = 0;
                counter.fetch_add(1, Relaxed);
            }
            None
        })
        .await?;
    let node = run.start_node(1).await?;
    let set = |running| *tree.lock() = running;
    set(Some(node.server.tree.clone()));
    let mut load = run.load();
    load.senders(
        6,
        other.account..other.account + 1,
        Tolerance::Nothing,
        &mut run.rng,
    );
    // Local mail must not be affected.
    load.senders(1, 0..1, Tolerance::Nothing, &mut run.rng);
    pause(run.effort.time).await;
    // A slow machine may not have sent enough by now.
    let killed = until(DEADLINE, async || Ok((kills.load(Relaxed) > 0).then_some(())));
    ensure!(killed.await?.is_some(), "the queue was never killed");
    load.stop().await?;
    set(None);
    let kills = kills.load(Relaxed);
    check_destinations(&run.home, &run.history, &mut [other], kills * CONNECTIONS).await?;
    run.faults(kills as u64);
    run.finish(node).await
}
