//! The actor whose tasks run the routine checks and send alerts.
//!
//! Supervised by the root (permanent). Its death loses nothing: the results belong to the process.

use runtime::admin::AdminContext;
use supervision::{Actor, ActorError, Context, boxed};
use tokio::task::JoinSet;

use super::{
    notify, placeholders,
    routine::{RoutineChecks, dns_rounds, store_rounds},
};

/// What its own task sends the actor.
pub enum Msg {
    /// A check has panicked.
    Panicked(String),
}

impl Actor for RoutineChecks {
    const CLASS: &'static str = "routine_checks";
    type Msg = Msg;
    type Args = (Self, AdminContext);
    type State = JoinSet<()>;

    async fn pre_start(ctx: &Context<Msg>, args: Self::Args) -> Result<JoinSet<()>, ActorError> {
        let (mut rounds, mut watcher, address) = (JoinSet::new(), JoinSet::new(), ctx.address());
        // Apart, so that DNS servers that do not answer delay nothing else.
        rounds.spawn(boxed(store_rounds(args.clone())));
        rounds.spawn(boxed(notify::rounds(args.clone())));
        rounds.spawn(boxed(notify::heartbeats(args.clone())));
        rounds.spawn(boxed(placeholders::rounds(args.clone())));
        rounds.spawn(boxed(dns_rounds(args)));
        watcher.spawn(boxed(async move {
            if let Some(Err(panic)) = rounds.join_next().await {
                let _ = address.cast(Msg::Panicked(panic.to_string()));
            }
        }));
        Ok(watcher)
    }

    async fn handle(
        _: &Context<Msg>,
        Msg::Panicked(why): Msg,
        _: &mut JoinSet<()>,
    ) -> Result<(), ActorError> {
        Err(ActorError(why))
    }
}
