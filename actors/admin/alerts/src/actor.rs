//! The actor whose tasks run the routine checks and send alerts.
//!
//! Supervised by the root (permanent). Its death loses nothing: the results belong to the process.

use runtime::admin::AdminContext;
use supervision::{Actor, ActorError, Context, HeldTasks, Periodic};

use super::{
    notify, placeholders,
    routine::{self, RoutineChecks},
};

/// The actor takes no messages.
pub enum Msg {}

impl Actor for RoutineChecks {
    const CLASS: &'static str = "routine_checks";
    type Msg = Msg;
    type Args = (Self, AdminContext);
    type State = HeldTasks;

    async fn pre_start(ctx: &Context<Msg>, args: Self::Args) -> Result<HeldTasks, ActorError> {
        // Each kind of check has a task of its own, so that DNS servers that do not answer delay nothing else.
        let mut tasks = ctx.tasks();
        tasks.spawn("store checks", routine::store_rounds(args.clone()));
        tasks.spawn("alerts", notify::rounds(args.clone()));
        tasks.spawn("heartbeats", notify::heartbeat::run(args.clone()));

        let schedule = Periodic::every(placeholders::INTERVAL).starting_after(placeholders::INTERVAL);
        let shared = args.clone();
        tasks.spawn_periodic("passwords", schedule, move || placeholders::round(shared.clone()));

        let schedule = Periodic::every(routine::INTERVAL).starting_after(routine::INTERVAL);
        tasks.spawn_periodic("dns checks", schedule, move || routine::dns_round(args.clone()));
        Ok(tasks.hold())
    }

    async fn handle(_: &Context<Msg>, msg: Msg, _: &mut HeldTasks) -> Result<(), ActorError> {
        match msg {}
    }
}
