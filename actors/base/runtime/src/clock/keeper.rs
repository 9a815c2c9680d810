//! The keeper of the clock: looks for jumps while nothing else reads the time, and saves the steady time (the wall time that ignores such
//! jumps).
//!
//! Supervised by the root (permanent). Its death loses nothing: the steady time belongs to the process.

use std::{path::PathBuf, time::Duration};

use supervision::{Actor, ActorError, Context, Drained, HeldTasks};
use tokio::time::{Instant, sleep};

use super::{Clock, record, steady::SteadyTime};

/// The pause between two checks for clock jumps.
const INTERVAL: Duration = Duration::from_secs(5);

/// The actor takes no messages.
pub enum Msg {}

/// Arguments of the keeper.
#[derive(Clone)]
pub struct Args {
    /// The clock of the server.
    pub clock: Clock,
    /// The data directory.
    pub data: PathBuf,
}

/// The actor that watches for clock jumps, and saves the steady time (the wall time that ignores such jumps).
pub struct ClockKeeper;

/// The state of the [`ClockKeeper`].
pub struct State {
    args: Args,
    _watching: HeldTasks,
}

impl Actor for ClockKeeper {
    const CLASS: &'static str = "clock_keeper";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let mut tasks = ctx.tasks();
        tasks.spawn("watching", watch(args.clone()));
        Ok(State {
            args,
            _watching: tasks.hold(),
        })
    }

    async fn handle(_: &Context<Msg>, msg: Msg, _: &mut State) -> Result<(), ActorError> {
        match msg {}
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        let Args { clock, data } = state.args.clone();
        if let Err(error) = supervision::blocking(move || record::save(clock, &data)).await {
            record::log_unsaved(&error);
        }
        Ok(Drained::Now)
    }
}

/// Reads the clock periodically, and saves the steady time (the wall time that ignores clock jumps) whenever the saved one is out of
/// date.
async fn watch(args: Args) {
    let mut saved: Option<SteadyTime> = None;
    let mut is_failing = false;
    loop {
        sleep(INTERVAL).await;

        let Args { clock, data } = args.clone();
        if clock.doubt().is_some() {
            supervision::blocking(move || clock.ask_about_synchronisation()).await;
        }
        let Some((_, current)) = clock.observe() else {
            continue;
        };
        if saved.is_some_and(|saved| !current.outdates(&saved)) {
            continue;
        }

        let written = supervision::blocking(move || record::save(clock, &data)).await;
        if let Err(error) = &written
            && !is_failing
        {
            record::log_unsaved(error);
        }
        is_failing = written.is_err();
        saved = written.ok().flatten();
    }
}
