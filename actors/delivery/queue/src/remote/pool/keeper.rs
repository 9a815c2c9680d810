//! The actor that closes idle connections, and wakes the queues that wait for a pause that has ended early. Supervised by `/`
//! (permanent). While the actor restarts, the connections stay open and the queues keep waiting.

use std::{sync::Arc, time::Duration};

use supervision::{Actor, ActorError, Context, Drained, Inspection, Tasks, Timer};
use tokio::time::Instant;

use super::ConnectionPool;

/// How long an idle connection is kept open for reuse. Servers close idle connections after some minutes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// How often the pool is checked for idle connections to close.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The timeout for starting this actor. The actor restarts when its node stops being the leader, which a database outage causes.
/// Its reads then fail by their own timeouts, and a shorter limit here would turn the outage into a series of crashes.
const START_LIMIT: Duration = Duration::from_mins(10);

/// The actor that closes the pool's idle connections, and wakes queues when a receiving site's pause ends early.
pub struct PoolKeeper;

/// The actor messages that [`PoolKeeper`] handles.
pub enum Msg {
    /// The periodic timer has fired: close the connections that have been idle for too long.
    Sweep,
}

/// The state of the [`PoolKeeper`] actor. The connections themselves belong to the pool, and survive a restart of the actor.
pub struct State {
    pool: ConnectionPool,
    timer: Timer,
    quits: Tasks,
    _waker: Tasks,
    /// Set while the pool's saved state (warm-up, pauses and blocks) could not be loaded from the store. Loading is tried again at
    /// each periodic check for idle connections.
    is_stale: bool,
}

impl Actor for PoolKeeper {
    const CLASS: &'static str = "connection_pool";
    const START_LIMIT: Duration = START_LIMIT;
    type Msg = Msg;
    type Args = ConnectionPool;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, pool: ConnectionPool) -> Result<State, ActorError> {
        let is_stale = match pool.load_saved_state().await {
            Ok(()) => false,
            // Tolerate an unreachable remote database. An outage makes this node stop leading, which restarts this actor during the
            // outage.
            Err(_) if pool.0.node.store.is_remote() => true,
            Err(error) => return Err(ActorError::because(error)),
        };

        if pool.0.node.cluster.is_some() && pool.0.node.is_leading() {
            // Drop the cached limits of receiving sites that no delivery uses, because another node may have been the leader and
            // saved newer limits meanwhile.
            pool.sites().retain(|_, site| Arc::strong_count(site) > 1);
            if let Some(connector) = pool.current_connector() {
                connector.mta_sts.read_again().await;
            }
        }

        let mut waker = ctx.tasks();
        waker.spawn("wake", pool.clone().wake_waiters());
        pool.request_waiter_check();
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
            state.is_stale = state.pool.load_saved_state().await.is_err();
        }
        // Each time this timer fires, also check whether queues wait for a pause that has already ended, because the previous check
        // may have failed.
        state.pool.request_waiter_check();
        if let Some(since) = Instant::now().checked_sub(IDLE_TIMEOUT) {
            state.close_idle_connections(since);
        }
        state.timer = ctx.after(SWEEP_INTERVAL, Msg::Sweep);
        Ok(())
    }

    /// Closes all idle connections at shutdown. The queues have already stopped at this point.
    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.close_idle_connections(Instant::now());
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
    fn close_idle_connections(&mut self, since: Instant) {
        for connection in self.pool.take_idle_connections(since) {
            self.quits.spawn("quit", connection.quit());
        }
    }
}
