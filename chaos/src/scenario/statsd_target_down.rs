//! The StatsD daemon is down, starts, stops reading, and goes down again. Mail flows, and the daemon gets metrics when it is there.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Context;
use testkit::{DEADLINE, pause, until};
use tokio::{net::UdpSocket, time::timeout};

use crate::{checks::Violation, load::Tolerance, run::Run};

/// How long the daemon is down, and how long it reads nothing, at most.
const AWAY: Duration = Duration::from_secs(5);

/// The time limit for a datagram: the interval of a second, with a margin for a busy machine.
const INTERVAL: Duration = Duration::from_secs(15);

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    run.limit_memory();
    // A port that was free a moment ago.
    let address = UdpSocket::bind("127.0.0.1:0").await?.local_addr()?;
    run.home
        .set(&[&format!("statsd.address={address}"), "statsd.interval=1s"]);
    let process = run.start_process(3).await?;
    let mut load = run.load();
    load.senders(6, 0..3, Tolerance::Nothing, &mut run.rng);
    (0..3).for_each(|account| load.reader(account, Tolerance::Nothing));
    let (end, most) = (run.end(), (run.effort.time / 4).min(AWAY));
    loop {
        mail_flows(run, most).await?;
        run.fault(None);
        let daemon = UdpSocket::bind(address)
            .await
            .context("another program has taken the port")?;
        let mut datagram = [0; 2048];
        let Ok(received) = timeout(INTERVAL, daemon.recv(&mut datagram)).await else {
            return Err(Violation("the daemon is back and gets no metrics".to_owned()).into());
        };
        received?;
        // Now it is there and reads nothing: the buffer of its socket is soon full.
        mail_flows(run, most).await?;
        if Instant::now() >= end {
            break;
        }
    }
    load.stop().await?;
    run.check_memory(&process)?;
    run.check(&process).await?;
    run.stop_without_crashes(process).await?;
    run.finish_process().await
}

/// Lets some time pass, in which messages are accepted.
async fn mail_flows(run: &mut Run, most: Duration) -> anyhow::Result<()> {
    let (history, before) = (Arc::clone(&run.history), run.history.accepted());
    pause(run.between(Duration::ZERO, most)).await;
    let accepted = until(DEADLINE, async || Ok((history.accepted() > before).then_some(())));
    match accepted.await? {
        Some(()) => Ok(()),
        None => Err(Violation("no message is accepted any more".to_owned()).into()),
    }
}
