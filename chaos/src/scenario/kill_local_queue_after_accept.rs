//! The local queue is killed when a message has just been accepted: it must find the message in the store again.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::ensure;
use testkit::{DEADLINE, pause, until};

use crate::{load::Tolerance, run::Run};

const QUEUE: &str = "/tenants/default/queues/local/queue";

/// Its supervisor allows three restarts in ten seconds, and then crashes itself, which is part of the scenario.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_millis(1500));

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let node = run.start_node(4).await?;
    let mut load = run.load();
    load.senders(6, 0..4, Tolerance::Nothing, &mut run.rng);
    load.reader(0, Tolerance::Nothing);
    let end = run.end();
    while Instant::now() < end {
        pause(run.between(PAUSE.0, PAUSE.1)).await;
        let (history, before) = (Arc::clone(&run.history), run.history.accepted());
        let accepted = until(DEADLINE, async || Ok((history.accepted() > before).then_some(())));
        ensure!(accepted.await?.is_some(), "no message is accepted any more");
        let recovery = node.kill(QUEUE).await?;
        run.fault(recovery);
    }
    load.stop().await?;
    run.finish(node).await
}
