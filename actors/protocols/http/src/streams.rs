//! Supervises work that goes on after the head of its response was sent, such as a WebSocket. Each stream has an actor with one
//! task, and the actor ends when that task does.
//!
//! Supervised by a [`Streams`] below `/web` (temporary). When the actor dies or the server stops, the task is dropped, which ends
//! the response or the WebSocket. The client connects again.

use std::{marker::PhantomData, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use message::id::Id;
use parking_lot::Mutex;
use supervision::{
    Actor, ActorError, Child, Context, Dynamic, Inspection, Intensity, Reply, Restart, StartError, Tasks,
};

/// The most streams of one kind that may be open in the whole server.
const MAX_STREAMS: usize = 100_000;

/// How long a finished stream waits to tell its actor, which may still be starting.
const CALL_LIMIT: Duration = Duration::from_secs(30);

/// A kind of stream.
pub trait StreamKind: Send + Sync + 'static {
    /// The class of its actors in the tree, in crash reports and in metrics.
    const CLASS: &'static str;
}

/// The supervisor of the streams of one kind. Cheap to clone.
pub struct Streams<K: StreamKind>(Dynamic<StreamActor<K>>);

impl<K: StreamKind> Streams<K> {
    /// Makes a supervisor for streams. `name` is the last part of its path.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self(Dynamic::new(
            name,
            MAX_STREAMS,
            Restart::Temporary,
            Intensity::default(),
        ))
    }

    /// Runs a stream in an actor that is named after the id. `actor show` names the caller.
    ///
    /// # Errors
    /// Fails if there are too many streams, or the supervisor is not running.
    pub fn start(&self, id: Id, caller: String, work: BoxFuture<'static, ()>) -> Result<(), StartError> {
        let args = Arc::new(Mutex::new(Some(NewStream { caller, work })));
        self.0.start(id.to_string(), move |_| Arc::clone(&args))?;
        Ok(())
    }
}

impl<K: StreamKind> Clone for Streams<K> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K: StreamKind> From<&Streams<K>> for Child {
    fn from(streams: &Streams<K>) -> Self {
        Self::from(&streams.0)
    }
}

struct NewStream {
    caller: String,
    work: BoxFuture<'static, ()>,
}

enum Msg {
    /// The task has finished.
    Ended(Reply<()>),
}

struct StreamActor<K>(PhantomData<K>);

struct State {
    caller: String,
    _task: Tasks,
}

impl<K: StreamKind> Actor for StreamActor<K> {
    const CLASS: &'static str = K::CLASS;
    type Msg = Msg;
    /// The actor's first start takes the stream out of this slot, so a restart finds it empty.
    type Args = Arc<Mutex<Option<NewStream>>>;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Self::Args) -> Result<State, ActorError> {
        let taken = args.lock().take();
        // A restart by an administrator has closed the connection, so the new actor ends at once.
        let NewStream { caller, work } = taken.unwrap_or_else(|| NewStream {
            caller: String::new(),
            work: Box::pin(async {}),
        });

        let actor = ctx.address();
        let mut task = ctx.tasks();
        task.spawn("stream", async move {
            work.await;
            // Use a call, because a call waits until the actor has started, while a cast (a message without a reply) could be lost.
            let _ = Box::pin(actor.call(CALL_LIMIT, Msg::Ended)).await;
        });
        Ok(State { caller, _task: task })
    }

    async fn handle(ctx: &Context<Msg>, Msg::Ended(reply): Msg, _: &mut State) -> Result<(), ActorError> {
        reply.send(());
        ctx.stop();
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default().with("caller", state.caller.as_str())
    }
}
