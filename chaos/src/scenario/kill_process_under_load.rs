//! The process gets SIGKILL, under load, while it starts, and while it recovers.

use std::time::{Duration, Instant};

use anyhow::Context;
use rand::RngExt;
use testkit::pause;

use crate::{
    load::Tolerance,
    message::{Outcome, TestMessage},
    run::{Run, delete_first},
};

/// How long a process runs under load.
const LIFETIME: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(600));

/// One process in `EARLY_IN` is killed while it starts, within `EARLY`.
const EARLY_IN: u32 = 5;
const EARLY: Duration = Duration::from_millis(60);

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    kill_after_deletion(run).await?;
    let mut process = run.start_process(0).await?;
    let mut load = run.load();
    load.senders(16, 0..4, Tolerance::Anything, &mut run.rng);
    load.reader(0, Tolerance::Anything);
    for kill in 1..=run.effort.process_kills {
        pause(run.between(LIFETIME.0, LIFETIME.1)).await;
        run.mark_server_down();
        let start = Instant::now();
        process.kill().await?;
        while run.rng.random_ratio(1, EARLY_IN) {
            let early = run.spawn_process()?;
            pause(run.between(Duration::ZERO, EARLY)).await;
            early.kill().await?;
            run.fault(None);
        }
        let next = run.start_process(0).await;
        process = next.with_context(|| format!("the server does not start after kill {kill}"))?;
        run.fault(Some(start.elapsed()));
    }
    load.stop().await?;
    run.mark_server_down();
    process.kill().await?;
    run.fault(None);
    run.finish_process().await
}

/// Deletes the message with the highest UID and kills the server. Later messages must not get that UID.
async fn kill_after_deletion(run: &mut Run) -> anyhow::Result<()> {
    let process = run.start_process(4).await?;
    run.send_many(&process, 1, TestMessage::random).await?;
    run.check(&process).await?;
    let (number, _) = delete_first(&process).await?;
    run.history.set(number, Outcome::Deleted);
    run.mark_server_down();
    run.fault(None);
    process.kill().await
}
