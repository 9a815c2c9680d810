//! Reads the file of refusals at the start, appends new ones to it, and removes those that have expired.
//!
//! Supervised by the root. If the actor dies, nothing is lost: the table belongs to the process, and is saved after the restart.

use std::{io, time::Duration};

use runtime::admin::AdminContext;
use supervision::{Actor, ActorError, Context, Drained, Inspection, Timer};
use tokio::time::Instant;

use crate::{Refusals, erasure};

/// The time from a refusal to its line in the file.
const SAVE_DELAY: Duration = Duration::from_millis(500);

/// The pause after a save, for each line that it wrote. The pause ends at the latest at the next `TICK`. This limits what a flood of
/// refusals writes to the disk.
const PAUSE_PER_LINE: Duration = Duration::from_millis(10);

/// When the pause after a save is computed (`PAUSE_PER_LINE`), this many bytes count as one line. It applies to the file that tracks
/// refusals after a migration with `adopt`.
const WATCH_BYTES_PER_LINE: usize = 4096;

const TICK: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_secs(60 * 60);

/// Messages to the [`RefusalKeeper`].
pub enum Msg {
    /// The table has changed since it was saved.
    Changed,
    /// Sent by the actor's timer: save the changes.
    Save,
    /// Sent every minute: allow further lines in the log, and save what is left.
    Tick,
    /// Sent every hour: remove what has expired or was erased.
    Sweep,
}

/// The actor that saves the refusals in their file, and removes expired ones.
pub struct RefusalKeeper;

/// The state of the [`RefusalKeeper`].
pub struct State {
    refusals: Refusals,
    context: AdminContext,
    /// The earliest time at which the refusals may be saved again.
    rested: Instant,
    save: Option<Timer>,
    tick: Timer,
    sweep: Timer,
}

impl Actor for RefusalKeeper {
    const CLASS: &'static str = "refusals";
    type Msg = Msg;
    type Args = (Refusals, AdminContext);
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, (refusals, context): Self::Args) -> Result<State, ActorError> {
        let _ = refusals.0.keeper.set(ctx.address());

        // Load the saved refusals before the listeners start, so that a repeated refusal continues its count from the file.
        let loaded = refusals.clone();
        if let Err(why) = context.reads.run(move || loaded.load()).await? {
            tracing::warn!(target: "angarium::store", %why, "cannot read the refusals of earlier runs");
        }
        let loaded = refusals.clone();
        if let Err(error) = context.reads.run(move || loaded.0.watch.load()).await? {
            tracing::warn!(target: "angarium::store", %error, "cannot read the watch after the adoption");
        }

        Ok(State {
            refusals,
            context,
            rested: Instant::now(),
            save: None,
            tick: ctx.after(TICK, Msg::Tick),
            // The first sweep comes soon, because this node may have missed an erasure while it was down.
            sweep: ctx.after(TICK, Msg::Sweep),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Changed => {
                let delay = state.rested.duration_since(Instant::now()).max(SAVE_DELAY);
                state.save = Some(ctx.after(delay, Msg::Save));
            }
            Msg::Save => state.save().await?,
            Msg::Tick => {
                state.log_omitted();
                state.save().await?;
                state.tick = ctx.after(TICK, Msg::Tick);
            }
            Msg::Sweep => {
                if let Err(why) = erasure::sweep(&state.context, &state.refusals).await {
                    tracing::warn!(target: "angarium::store", %why, "cannot remove expired refusals");
                }
                state.sweep = ctx.after(SWEEP_EVERY, Msg::Sweep);
            }
        }
        Ok(())
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.log_omitted();
        state.save().await?;
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default().with("refusals", state.refusals.0.table.lock().len())
    }
}

impl State {
    async fn save(&mut self) -> Result<(), ActorError> {
        self.save = None;
        let refusals = self.refusals.clone();
        let save = move || {
            let lines = refusals.save();
            let bytes = refusals.0.watch.save();
            Ok::<_, io::Error>(lines? + bytes? / WATCH_BYTES_PER_LINE)
        };

        let pause = match self.context.reads.run(save).await? {
            Ok(lines) => PAUSE_PER_LINE.saturating_mul(u32::try_from(lines).unwrap_or(u32::MAX)),
            Err(why) => {
                tracing::warn!(target: "angarium::store", %why, "cannot save the refusals");
                TICK
            }
        };
        self.rested = Instant::now() + pause.min(TICK);
        Ok(())
    }

    fn log_omitted(&self) {
        let omitted = self.refusals.0.log_limit.lock().tick();
        for (source, count) in omitted {
            tracing::warn!(target: "angarium::message", source, count, "more was refused than is logged");
        }
    }
}
