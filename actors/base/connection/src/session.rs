//! The session actor of a connection. It passes each input to the [`Session`], which is called a turn, and stores a checkpoint after each
//! turn.
//!
//! Supervised by `/listeners/<name>/connections`; the actor ends with the I/O task of its connection. If the actor dies, the I/O
//! task keeps the connection and repeats the input of the unfinished turn.

use std::{marker::PhantomData, net::SocketAddr, sync::Arc};

use limits::AddressPermit;
use runtime::{clock::Clock, id_generator::IdGenerator};
use supervision::{Actor, ActorError, Context, Drained, Dynamic, Inspection, Settings};
use tokio::{net::TcpStream, time::Instant};

use crate::{
    Checkpoint, ConnectionState, Input, ProtocolInfo, Security, Turn, TurnRequest,
    io_task::IoTask,
    listener::{acceptor::Connect, connection_limit::ConnectionLimit},
    trace::SessionTraces,
};

/// The server side of a protocol on one connection.
pub trait Session: Send + 'static {
    /// The settings and services that all sessions of a listener share.
    type Parts: Send + Sync + 'static;

    /// The constants of the protocol.
    const PROTOCOL: &'static ProtocolInfo;

    /// A new session, or after a crash one that continues from [`ConnectionState::checkpoint`].
    fn start(parts: Arc<Self::Parts>, connection: Arc<ConnectionState>) -> Self;

    /// Handles one input. An error counts as a crash.
    fn turn(
        &mut self,
        ctx: &SessionContext,
        input: Input,
    ) -> impl Future<Output = Result<Turn, ActorError>> + Send;

    /// A copy of the protocol state between two inputs. A crashed session is restarted from this copy.
    fn checkpoint(&self) -> Box<dyn Checkpoint>;

    /// Describes the session for administrators.
    fn inspect(&self) -> Inspection;
}

/// The actor context that a session can use while it handles an input, for example to read the current settings.
pub type SessionContext = Context<TurnRequest>;

/// The actor that passes the inputs of a connection to its [`Session`], one at a time.
pub struct SessionActor<S>(PhantomData<fn() -> S>);

/// The state of a session actor. A restart keeps `parts` and `connection`, and loses `session`.
pub struct State<S: Session> {
    parts: Arc<S::Parts>,
    connection: Arc<ConnectionState>,
    /// The protocol state; `None` until the first input, which follows the handshake of implicit TLS. Boxed, because the task of an actor
    /// reserves memory for several copies of its state.
    session: Option<Box<S>>,
}

impl<S: Session> State<S> {
    /// The session, which is started at the first use.
    fn session(&mut self) -> &mut S {
        let start = || Box::new(S::start(Arc::clone(&self.parts), Arc::clone(&self.connection)));
        self.session.get_or_insert_with(start)
    }
}

impl<S: Session> Actor for SessionActor<S> {
    const CLASS: &'static str = S::PROTOCOL.class;
    type Msg = TurnRequest;
    type Args = State<S>;
    type State = State<S>;

    async fn pre_start(_: &SessionContext, mut state: State<S>) -> Result<State<S>, ActorError> {
        // A restarted session does not wait for input: its client may be in IDLE.
        if state.connection.has_checkpoint() {
            state.session();
        }
        Ok(state)
    }

    async fn handle(
        ctx: &SessionContext,
        request: TurnRequest,
        state: &mut State<S>,
    ) -> Result<(), ActorError> {
        let connection = Arc::clone(&state.connection);
        let session = state.session();

        // If the session finished handling an input (a turn) just before it crashed, that input is not handled again.
        if connection.begin_turn() {
            let turn = session.turn(ctx, request.input).await?;
            connection.finish_turn(turn, session.checkpoint());
        }

        request.reply.send(());
        Ok(())
    }

    async fn drain(_: &SessionContext, _: Instant, state: &mut State<S>) -> Result<Drained, ActorError> {
        // The session closes the connection at the next command boundary, which ends this actor.
        state.connection.drain();
        Ok(Drained::Later)
    }

    fn inspect(state: &State<S>) -> Inspection {
        let connection = &state.connection;
        let inspection = match state.session.as_deref() {
            Some(session) => session.inspect(),
            None => Inspection::default()
                .with("peer", connection.peer.to_string())
                .with("state", "starts"),
        };

        inspection
            .with("connection", connection.id.to_string())
            .with("tls", connection.tls().is_some())
    }
}

/// Starts the connections of a listener.
pub struct ConnectionStarter<S: Session> {
    /// The settings and services that all sessions of the listener share.
    pub parts: Arc<S::Parts>,
    /// The supervisor of the sessions, with the connection limit of the listener.
    pub connections: Dynamic<SessionActor<S>>,
    /// How the listener uses TLS.
    pub security: Security,
    /// The connection limit of the server.
    pub limit: ConnectionLimit,
    /// Traces of sessions that administrators watch.
    pub traces: SessionTraces,
    /// The time for deadlines and traces.
    pub clock: Clock,
    /// Makes the ids of connections.
    pub ids: IdGenerator,
}

impl<S: Session> ConnectionStarter<S> {
    /// Turns the starter into the callback that the acceptor calls for each new connection.
    #[must_use]
    pub fn into_connect(self) -> Connect {
        Arc::new(move |stream, peer, permit| self.start(stream, peer, permit))
    }

    /// Starts the session actor and the I/O task of a connection. Returns the socket at a connection limit.
    fn start(&self, stream: TcpStream, peer: SocketAddr, address: AddressPermit) -> Result<(), TcpStream> {
        let reservation = self.connections.reserve();
        let permit = self.limit.acquire();
        let (Ok(reservation), Some(permit)) = (reservation, permit) else {
            return Err(stream);
        };

        let id = self.ids.id();
        let state = Arc::new(ConnectionState::new(id, peer));

        // The closure that makes the actor's arguments is called again at each restart of the actor.
        let parts = Arc::clone(&self.parts);
        let connection = Arc::clone(&state);
        let make_args = move |_: &Settings| State {
            parts: Arc::clone(&parts),
            connection: Arc::clone(&connection),
            session: None,
        };

        let security = self.security.clone();
        let clock = self.clock;
        let trace = self.traces.start(S::PROTOCOL.traced, id, peer, clock);
        let io_task = |session| {
            let mut task = IoTask::new(S::PROTOCOL, stream, security, clock, state, session, trace);
            async move {
                task.run().await;
                // The connection counts against the limits until its socket is closed.
                drop((permit, address));
            }
        };

        // If starting fails because the supervisor is shutting down, the socket is closed.
        drop(reservation.start_with(id.to_string(), make_args, io_task));
        Ok(())
    }
}
