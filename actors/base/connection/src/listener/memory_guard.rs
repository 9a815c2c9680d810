//! The memory guard: admits only as many connections as `server.memory` has room for. The caches have fixed shares of it, so
//! connections are what grows with the load.
//!
//! Supervised by the root (permanent). While it is down, its last limit holds.

use std::time::Duration;

use config::Config;
use runtime::memory::MemoryUse;
use supervision::{Actor, ActorError, Context, Settings, Timer};

use super::connection_limit::ConnectionLimit;

/// How often the memory is measured.
const INTERVAL: Duration = Duration::from_millis(250);

/// The memory in bytes that a connection needs while it receives or sends a large message.
const CONNECTION_BYTES: u64 = 256 << 10;

/// Messages to the memory guard, from its own timer.
pub enum Msg {
    /// Measure the memory in use, and set the connection limit.
    Measure,
}

/// The actor that lowers the connection limit when memory is short.
pub struct MemoryGuard;

/// The state of the [`MemoryGuard`].
pub struct State {
    connections: ConnectionLimit,
    is_short: bool,
    /// The timer for measurements; `None` if there is no memory limit.
    timer: Option<Timer>,
}

impl Actor for MemoryGuard {
    const CLASS: &'static str = "memory_guard";
    type Msg = Msg;
    type Args = ConnectionLimit;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, connections: ConnectionLimit) -> Result<State, ActorError> {
        let mut state = State {
            connections,
            is_short: false,
            timer: None,
        };
        state.measure(ctx, &ctx.settings().shared_of());
        Ok(state)
    }

    async fn handle(ctx: &Context<Msg>, Msg::Measure: Msg, state: &mut State) -> Result<(), ActorError> {
        state.measure(ctx, &ctx.settings().shared_of());
        Ok(())
    }

    async fn configure(ctx: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.measure(ctx, &settings.shared_of());
        Ok(())
    }
}

impl State {
    fn measure(&mut self, ctx: &Context<Msg>, config: &Config) {
        let memory = MemoryUse::now(config).unwrap_or_else(|why| {
            tracing::error!(target: "angarium", %why, "cannot read /proc/self/status, so server.memory limits only the caches");
            None
        });
        let Some(memory) = memory else {
            self.timer = None;
            return self.connections.set_affordable(usize::MAX);
        };

        self.timer = Some(ctx.after(INTERVAL, Msg::Measure));
        self.connections
            .set_affordable(affordable(self.connections.open(), memory));

        let is_short = memory.room() < CONNECTION_BYTES;
        if is_short && !self.is_short {
            tracing::warn!(target: "angarium", used = memory.used, limit = memory.limit, "server.memory is nearly used up: new connections are refused");
        }
        self.is_short = is_short;
    }
}

/// How many connections may be open until the next measurement. If no memory is left, connections that end are not replaced.
fn affordable(open: usize, memory: MemoryUse) -> usize {
    match memory.room() / CONNECTION_BYTES {
        0 => 0,
        more => open.saturating_add(more as usize),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_admitted_up_to_nine_tenths_of_the_limit() {
        let with = |open, mebibytes: u64| {
            let memory = MemoryUse {
                used: mebibytes << 20,
                limit: 1000 << 20,
            };
            affordable(open, memory)
        };
        assert_eq!(with(500, 800), 900);
        assert_eq!(with(500, 899), 504);
        assert_eq!(with(500, 900), 0);
        assert_eq!(with(0, 2000), 0);
    }
}
