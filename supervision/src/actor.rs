//! The trait that every actor implements.

use std::time::Duration;

use tokio::time::Instant;

use crate::context::Context;
use crate::error::ActorError;
use crate::inspection::Inspection;
use crate::settings::Settings;

/// The default time limit for [`Actor::pre_start`], which therefore must not wait for other hosts.
pub const START_LIMIT: Duration = Duration::from_secs(10);

/// The behaviour of one class (type) of actors. The implementing type has no data: `pre_start` makes the state from the arguments.
///
/// Implementations use `async fn`.
pub trait Actor: Sized + Send + Sync + 'static {
    /// The name of this class of actors in listings of the supervision tree, in crash reports and in metrics, such as
    /// `"smtp_session"`.
    const CLASS: &'static str;

    /// The time limit for `pre_start`. A start that takes longer counts as a crash.
    const START_LIMIT: Duration = START_LIMIT;

    /// The type of the messages that the actor handles.
    type Msg: Send + 'static;

    /// The arguments of `pre_start`. They are made anew from the current settings at every start.
    type Args: Send + 'static;

    /// The actor's state, which is lost when the actor ends.
    type State: Send + 'static;

    /// Makes the actor's initial state. An error, a panic, or exceeding [`Self::START_LIMIT`] counts as a crash.
    fn pre_start(
        ctx: &Context<Self::Msg>,
        args: Self::Args,
    ) -> impl Future<Output = Result<Self::State, ActorError>> + Send;

    /// Handles a message. An error or a panic is a crash. A kill drops the future at any `.await`.
    fn handle(
        ctx: &Context<Self::Msg>,
        msg: Self::Msg,
        state: &mut Self::State,
    ) -> impl Future<Output = Result<(), ActorError>> + Send;

    /// Called when the settings of the tree have changed. An error is a crash; the restarted actor gets the new settings.
    fn configure(
        _ctx: &Context<Self::Msg>,
        _settings: &Settings,
        _state: &mut Self::State,
    ) -> impl Future<Output = Result<(), ActorError>> + Send {
        async { Ok(()) }
    }

    /// Begins the actor's graceful shutdown. If the actor still runs at `deadline`, it is killed.
    fn drain(
        _ctx: &Context<Self::Msg>,
        _deadline: Instant,
        _state: &mut Self::State,
    ) -> impl Future<Output = Result<Drained, ActorError>> + Send {
        async { Ok(Drained::Now) }
    }

    /// Describes the actor's state for administrators and tests.
    fn inspect(_state: &Self::State) -> Inspection {
        Inspection::default()
    }
}

/// Says when an actor that was asked to shut down gracefully will end. [`Actor::drain`] returns this value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drained {
    /// The actor ends when it has handled the messages in its mailbox.
    Now,
    /// The actor calls [`Context::stop`] when it is done.
    Later,
}
