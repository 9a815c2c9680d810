//! The mail servers of one domain refuse connections, and those of another do not answer at all. The mail of a third keeps its
//! rate.

use std::{net::Ipv4Addr, time::Duration};

use testkit::{pause, until};
use tokio::net::{TcpSocket, TcpStream};

use crate::{
    checks::Violation,
    destination::{Destination, check_destinations},
    load::Tolerance,
    run::Run,
};

/// The time limit for the mail of the live domain while the others are down.
const DELAY: Duration = Duration::from_secs(20);

/// The factor by which the rate may fall, because other tests load the machine.
const MAX_SLOWDOWN: usize = 3;

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let (mut refusing, mut silent) = (
        Destination::new(&run.home, 1).await?,
        Destination::new(&run.home, 2).await?,
    );
    // When nobody accepts connections and the backlog is full, further ones get no answer.
    let address = (Ipv4Addr::LOCALHOST, silent.port).into();
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    let listener = socket.listen(1)?;
    let backlog = (
        TcpStream::connect(address).await?,
        TcpStream::connect(address).await?,
    );
    check_live_domain(run, &[refusing.account, silent.account], async || {
        drop((listener, backlog));
        refusing.start(|_| None).await?;
        silent.start(|_| None).await?;
        Ok(vec![refusing, silent])
    })
    .await
}

/// Sends mail to a domain that works, first alone, then together with mail to the `broken` ones. `repair` makes them work.
pub(super) async fn check_live_domain(
    run: &mut Run,
    broken: &[usize],
    repair: impl AsyncFnOnce() -> anyhow::Result<Vec<Destination>>,
) -> anyhow::Result<()> {
    let mut live = Destination::new(&run.home, 0).await?;
    live.start(|_| None).await?;
    let process = run.start_process(1).await?;
    let mut load = run.load();
    load.senders(
        4,
        live.account..live.account + 1,
        Tolerance::Nothing,
        &mut run.rng,
    );
    let half = run.effort.time / 2;
    pause(half).await;
    let alone = live.received();
    for account in broken {
        load.senders(1, *account..account + 1, Tolerance::Nothing, &mut run.rng);
        run.fault(None);
    }
    pause(half).await;
    let beside = live.received() - alone;
    load.stop().await?;
    run.notes
        .push(format!("{alone} messages to a live domain, then {beside}"));
    if beside < alone / MAX_SLOWDOWN {
        return Err(Violation(format!("the live domain got {alone} messages, then {beside}")).into());
    }
    let sent = run.history.of(live.account).len();
    let arrived = until(DELAY, async || Ok((live.received() >= sent).then_some(())));
    if arrived.await?.is_none() {
        return Err(Violation(format!(
            "{} of {sent} messages have reached the live domain",
            live.received()
        ))
        .into());
    }
    let mut all = repair().await?;
    all.push(live);
    check_destinations(&run.home, &run.history, &mut all, 0).await?;
    run.stop_without_crashes(process).await?;
    run.finish_process().await
}
