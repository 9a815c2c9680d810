//! The trait that every actor implements.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use crate::context::Context;
use crate::inspection::Inspection;
use crate::settings::Settings;

/// How long `pre_start` may take. It must not wait for other hosts.
pub const START_LIMIT: Duration = Duration::from_secs(10);

/// A class of actors. The type itself has no data: `pre_start` makes the state from the arguments.
///
/// Implementations use `async fn`.
pub trait Actor: Sized + Send + Sync + 'static {
    /// The name in the tree, in crash reports and in metrics: `"smtp_session"`.
    const CLASS: &'static str;

    /// A start that takes longer has failed.
    const START_LIMIT: Duration = START_LIMIT;

    /// Its messages.
    type Msg: Send + 'static;

    /// What `pre_start` needs. It is made from the current settings at every start.
    type Args: Send + 'static;

    /// Its state, which is lost when the actor ends.
    type State: Send + 'static;

    /// Makes the state. An error, a panic, or a duration above the limit counts as a crash.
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

    /// The settings of the tree have changed. An error is a crash; the restarted actor has the new settings.
    fn configure(
        _ctx: &Context<Self::Msg>,
        _settings: &Settings,
        _state: &mut Self::State,
    ) -> impl Future<Output = Result<(), ActorError>> + Send {
        async { Ok(()) }
    }

    /// Graceful shutdown until `deadline`, at which the actor is killed.
    fn drain(
        _ctx: &Context<Self::Msg>,
        _deadline: Instant,
        _state: &mut Self::State,
    ) -> impl Future<Output = Result<Drained, ActorError>> + Send {
        async { Ok(Drained::Now) }
    }

    /// Describes the state for administrators and tests.
    fn inspect(_state: &Self::State) -> Inspection {
        Inspection::default()
    }
}

/// A broken invariant, which crashes the actor. Errors of clients and administrators are ordinary values instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ActorError(pub String);

impl ActorError {
    /// From another error.
    pub fn because(why: impl fmt::Display) -> Self {
        Self(why.to_string())
    }
}

/// The answer to [`Actor::drain`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drained {
    /// The actor ends when it has handled the messages in its mailbox.
    Now,
    /// The actor calls [`Context::stop`] when it is done.
    Later,
}
