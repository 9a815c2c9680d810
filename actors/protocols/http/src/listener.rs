//! The actor of a web connection. A task beside it owns the socket (`transport`), answers requests (`exchange`), and limits how
//! long it waits for the client (`activity`).
//!
//! Supervised by `/listeners/<name>/connections` (transient). It crashes when a handler panics, so that this is reported like
//! any other crash; the connection continues. A panic elsewhere in the task, or in the tasks that it starts for the streams of
//! HTTP/2, is reported at the same path, and closes the connection.

mod activity;
mod exchange;
mod forwarded;
mod socket;
mod transport;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use connection::{
    Security,
    listener::{acceptor::Connect, connection_limit::ConnectionLimit, refusal::RefusalReplies},
};
use message::id::ConnectionId;
use supervision::{Actor, ActorError, Context, Drained, Dynamic, Inspection, Reply, Settings};
use tokio::time::Instant;

use self::activity::Activity;
use crate::{Site, router::Router};

/// How long a connection that is closing waits for its client.
const GRACE: Duration = Duration::from_secs(2);

const UNAVAILABLE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

/// The replies to refused clients.
pub const REFUSALS: RefusalReplies = RefusalReplies {
    too_busy: UNAVAILABLE,
    banned: b"HTTP/1.1 403 Forbidden\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
    unavailable: UNAVAILABLE,
};

/// What the connections of a listener share.
pub struct WebListener {
    /// The handlers' context. A reload replaces it, also for the next request of an open connection.
    pub site: ArcSwap<Site>,
    /// Answers the requests.
    pub router: Router,
    /// The supervisor of the connections, with the connection limit of the listener.
    pub connections: Dynamic<WebConnection>,
    /// The connection limit of the server.
    pub limit: ConnectionLimit,
}

impl WebListener {
    /// Makes the callback that the acceptor calls for each new connection.
    #[must_use]
    pub fn connect(self: Arc<Self>, security: Security) -> Connect {
        Arc::new(move |socket, peer, address_permit| {
            let (Ok(reservation), Some(permit)) = (self.connections.reserve(), self.limit.acquire()) else {
                return Err(socket);
            };
            let id: ConnectionId = self.site.load().admin.ids.id();
            let state = Arc::new(State {
                listener: Arc::clone(&self),
                security: security.clone(),
                peer,
                activity: Activity::new(),
            });
            let args = Arc::clone(&state);
            let task = |actor| async move {
                transport::run(socket, state, actor).await;
                drop((permit, address_permit));
            };
            // If starting fails because the supervisor is shutting down, the socket is closed.
            drop(reservation.start_with(id.to_string(), move |_: &Settings| Arc::clone(&args), task));
            Ok(())
        })
    }
}

/// Messages to a [`WebConnection`], from its own task.
pub enum Msg {
    /// A handler has panicked with this message. The reply is dropped.
    Panicked(String, Reply<()>),
    /// Stops the actor; the connection continues without it. The server does not send this.
    Detach(Reply<()>),
}

/// The actor of one web connection. It exists to report the panics of handlers as crashes.
pub struct WebConnection;

/// The state that a [`WebConnection`] shares with its task.
pub struct State {
    listener: Arc<WebListener>,
    security: Security,
    peer: SocketAddr,
    activity: Arc<Activity>,
}

impl Actor for WebConnection {
    const CLASS: &'static str = "web_connection";
    type Msg = Msg;
    type Args = Arc<State>;
    type State = Arc<State>;

    async fn pre_start(_: &Context<Msg>, state: Arc<State>) -> Result<Arc<State>, ActorError> {
        Ok(state)
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, _: &mut Arc<State>) -> Result<(), ActorError> {
        match msg {
            Msg::Panicked(why, _) => return Err(ActorError(format!("a request panicked: {why}"))),
            Msg::Detach(reply) => reply.send(()),
        }
        ctx.stop();
        Ok(())
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut Arc<State>) -> Result<Drained, ActorError> {
        state.activity.drain();
        Ok(Drained::Later)
    }

    fn inspect(state: &Arc<State>) -> Inspection {
        Inspection::default()
            .with("peer", state.peer.to_string())
            .with("tls", state.security.tls().is_some())
            .with("requests", state.activity.open_requests())
    }
}
