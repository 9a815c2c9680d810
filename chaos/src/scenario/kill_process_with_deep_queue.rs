//! The process gets SIGKILL while many messages wait for a domain whose server is down, and others are sent.

use std::time::{Duration, Instant};

use testkit::pause;

use crate::{
    destination::{Destination, check_destinations},
    load::Tolerance,
    run::Run,
};

/// How long a process runs.
const LIFETIME: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(600));

/// Connections to a domain: each may have sent a whole message that is not recorded yet.
const CONNECTIONS: usize = 4;

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    run.home.set(&[&format!("outbound.connections={CONNECTIONS}")]);
    let (mut live, mut dead) = (
        Destination::new(&run.home, 0).await?,
        Destination::new(&run.home, 1).await?,
    );
    live.start(|_| None).await?;
    let mut process = run.start_process(1).await?;
    let mut load = run.fast_load();
    load.senders(
        8,
        dead.account..dead.account + 1,
        Tolerance::Anything,
        &mut run.rng,
    );
    load.senders(
        2,
        live.account..live.account + 1,
        Tolerance::Anything,
        &mut run.rng,
    );
    pause(run.effort.time / 2).await;
    for _ in 0..run.effort.process_kills {
        pause(run.between(LIFETIME.0, LIFETIME.1)).await;
        run.mark_server_down();
        let start = Instant::now();
        process.kill().await?;
        process = run.start_process(0).await?;
        run.fault(Some(start.elapsed()));
    }
    load.stop().await?;
    run.notes
        .push(format!("{} messages waited", run.history.of(dead.account).len()));
    dead.start(|_| None).await?;
    let most = run.effort.process_kills as usize * CONNECTIONS;
    check_destinations(&run.home, &run.history, &mut [live, dead], most).await?;
    run.stop_without_crashes(process).await?;
    run.finish_process().await
}
