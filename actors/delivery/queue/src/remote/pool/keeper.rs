//! Closes connections that nobody uses, and wakes the queues that wait for a pause that has ended early. Supervised by `/` (permanent);
//! while it is restarted, the connections stay open and the queues wait.

use std::{sync::Arc, time::Duration};

use supervision::{Actor, ActorError, Context, Drained, Inspection, Tasks, Timer};
use tokio::time::Instant;

use super::ConnectionPool;

/// How long a connection is kept without mail. Servers close it after some minutes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// How often idle connections are closed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The keeper starts again when its node stops leading, which a silent database causes. Its reads then fail by their own limits,
/// and a shorter one here would turn the outage into a series of crashes.
const START_LIMIT: Duration = Duration::from_mins(10);

/// Closes idle connections.
pub struct PoolKeeper;

/// Messages to the connection pool actor.
pub enum Msg {
    /// Sent by its timer.
    Sweep,
}

/// The state of the keeper.
pub struct State {
    pool: ConnectionPool,
    timer: Timer,
    quits: Tasks,
    _waker: Tasks,
    /// Set while what is saved about source addresses, pauses and blocks could not be read.
    is_stale: bool,
}

impl Actor for PoolKeeper {
    const CLASS: &'static str = "connection_pool";
    const START_LIMIT: Duration = START_LIMIT;
    type Msg = Msg;
    type Args = ConnectionPool;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, pool: ConnectionPool) -> Result<State, ActorError> {
        let is_stale = match pool.load().await {
            Ok(()) => false,
            // It is restarted when its node stops leading, which an outage of the database causes.
            Err(_) if pool.0.node.store.is_remote() => true,
            Err(error) => return Err(ActorError::because(error)),
        };

        if pool.0.node.cluster.is_some() && pool.0.node.is_leading() {
            // Other leaders have saved what they learned meanwhile.
            pool.sites().retain(|_, site| Arc::strong_count(site) > 1);
            if let Some(connector) = pool.current_connector() {
                connector.mta_sts.read_again().await;
            }
        }

        let mut waker = ctx.tasks();
        waker.spawn("wake", pool.clone().wake_waiters());
        pool.review_waiters();
        Ok(State {
            pool,
            timer: ctx.after(SWEEP_INTERVAL, Msg::Sweep),
            quits: ctx.tasks(),
            _waker: waker,
            is_stale,
        })
    }

    async fn handle(ctx: &Context<Msg>, Msg::Sweep: Msg, state: &mut State) -> Result<(), ActorError> {
        if state.is_stale {
            state.is_stale = state.pool.load().await.is_err();
        }
        // The last review may have failed.
        state.pool.review_waiters();
        if let Some(since) = Instant::now().checked_sub(IDLE_TIMEOUT) {
            state.close(since);
        }
        state.timer = ctx.after(SWEEP_INTERVAL, Msg::Sweep);
        Ok(())
    }

    /// The queues have ended.
    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.close(Instant::now());
        while state.quits.join_next().await.is_some() {}
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        let sites = state.pool.sites();
        let idle: usize = sites.values().map(|site| site.idle_connections()).sum();
        Inspection::default()
            .with("sites", sites.len())
            .with("idle_connections", idle)
    }
}

impl State {
    fn close(&mut self, since: Instant) {
        for connection in self.pool.take_unused(since) {
            self.quits.spawn("quit", connection.quit());
        }
    }
}
