//! A session of `ractor_cluster` over a stream that is already authenticated.
//!
//! The library's `NodeServer` always opens a port, so a [`SessionHost`] takes its place.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use consensus::MAX_MESSAGE_OCTETS;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef};
use ractor_cluster::{
    NetworkStream, NodeServerMessage, NodeSession,
    node::{NodeConnectionMode, SessionCheckReply},
};
use tokio::sync::watch;

use crate::stream::{Closer, MAX_SMALL_FRAME, PeerStream, closed};

/// The library requires a cookie. It is not a secret: TLS has authenticated both sides.
const COOKIE: &str = "angarium";

/// The ids of remote actors contain the number of their session, and must be unique in the process.
static NEXT_SESSION: AtomicU64 = AtomicU64::new(0);

/// Stops an actor and its children when it is dropped.
pub(super) struct StopOnDrop(pub(super) ActorCell);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop(None);
    }
}

/// A `ractor_cluster` session with another node. Dropping it closes the connection.
pub(super) struct ActorSession {
    session: ActorCell,
    /// Becomes true when the session is ready. The sender is dropped when the session ends.
    is_ready: watch::Receiver<bool>,
    closer: Arc<Closer>,
    host: StopOnDrop,
}

impl ActorSession {
    /// Starts a session, and returns when each side knows the actors of the other.
    pub(super) async fn start(stream: PeerStream, is_server: bool) -> io::Result<Self> {
        let (ready, mut is_ready) = watch::channel(false);
        let (host, _) = Actor::spawn(None, SessionHost, ready)
            .await
            .map_err(io::Error::other)?;
        let mut name = empty_name(NodeSession::new);
        // The library only requires that the names of the two sides differ.
        name.name = if is_server { "server" } else { "client" }.to_owned();
        name.connection_string.clone_from(&name.name);
        let (number, mode) = (NEXT_SESSION.fetch_add(1, Relaxed), NodeConnectionMode::Isolated);
        let session = NodeSession::new(number, is_server, COOKIE.to_owned(), host.clone(), name, mode)
            .with_max_inbound_frame_size((MAX_MESSAGE_OCTETS + MAX_SMALL_FRAME) as u64);
        let host = StopOnDrop(host.get_cell());
        let (reader, writer) = tokio::io::split(stream.tls);
        let halves = NetworkStream::External {
            peer_label: None,
            local_label: None,
            reader: Box::new(reader),
            writer: Box::new(writer),
        };
        let spawned = Actor::spawn_linked(None, session, halves, host.0.clone()).await;
        let session = spawned.map_err(io::Error::other)?.0.get_cell();
        is_ready
            .wait_for(|is_ready| *is_ready)
            .await
            .map_err(|_| closed())?;
        Ok(Self {
            session,
            is_ready,
            closer: stream.closer,
            host,
        })
    }

    /// The local proxy of an actor of the other side.
    pub(super) fn remote_actor(&self, wanted: u64) -> Option<ActorCell> {
        let mut children = self.session.get_children().into_iter();
        children.find(|child| matches!(child.get_id(), ActorId::Remote { pid, .. } if pid == wanted))
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_ready.has_changed().is_ok()
    }

    pub(super) async fn ended(&self) {
        let _ = self.is_ready.clone().wait_for(|_| false).await;
    }

    pub(super) fn close(&self) {
        self.closer.close();
        self.host.0.stop(None);
    }
}

/// The library does not export the type of a node's name, so it is inferred from the constructor that takes it.
fn empty_name<A, B, C, D, Name: Default, F>(_: fn(A, B, C, D, Name, F) -> NodeSession) -> Name {
    Name::default()
}

/// The parent actor of one session. When either of the two ends, so does the other.
struct SessionHost;

impl Actor for SessionHost {
    type Msg = NodeServerMessage;
    type Arguments = watch::Sender<bool>;
    type State = watch::Sender<bool>;

    async fn pre_start(
        &self,
        _: ActorRef<Self::Msg>,
        ready: Self::State,
    ) -> Result<Self::State, ActorProcessingErr> {
        Ok(ready)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        msg: Self::Msg,
        ready: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        match msg {
            NodeServerMessage::CheckSession { reply, .. } => {
                reply.send(SessionCheckReply::NoOtherConnection)?
            }
            NodeServerMessage::ConnectionReady(_) => ready.send(true)?,
            _ => {}
        }
        Ok(())
    }
}
