//! The actor that runs the link to home, and every connection through it.
//!
//! Supervised by the root of the edge (permanent). If it dies, the link and these connections are closed, and home connects again.
//! A panic in one connection closes only that one.

use std::{convert::Infallible, io, net::SocketAddr, sync::Arc, time::Duration};

use supervision::{Actor, ActorError, Context, Tasks};
use tokio::{
    net::TcpStream,
    sync::{Semaphore, mpsc},
    time::timeout,
};
use tokio_rustls::server::TlsStream;
use yamux::Mode;

use super::{EdgeFile, FromHome, LinkState, Shared, ports::NewClient, requests};
use crate::{
    LOG,
    link::{Link, MAX_OUTGOING},
    relay::spawn_connection,
    tls,
    wire::{self, ANSWER_TIME, Answer, Greeting, HEARTBEAT_INTERVAL, plain, within},
};

/// How long a new link from the mail server waits for a sign of life on the old link, before it replaces the old link.
const TAKEOVER_TIME: Duration = HEARTBEAT_INTERVAL.saturating_mul(3);

pub(super) struct LinkActor;

pub(super) struct State {
    shared: Arc<Shared>,
    tasks: Tasks,
}

impl Drop for State {
    fn drop(&mut self) {
        lose_home(&self.shared);
    }
}

impl Actor for LinkActor {
    const CLASS: &'static str = "edge_link";
    type Msg = NewClient;
    type Args = Arc<Shared>;
    type State = State;

    async fn pre_start(ctx: &Context<NewClient>, shared: Arc<Shared>) -> Result<State, ActorError> {
        let mut tasks = ctx.tasks();
        let for_task = Arc::clone(&shared);
        tasks.spawn_fallible("link", async move {
            let Err(error) = serve_links(&for_task).await;
            Err(ActorError::because(error))
        });
        Ok(State { shared, tasks })
    }

    async fn handle(_: &Context<NewClient>, client: NewClient, state: &mut State) -> Result<(), ActorError> {
        spawn_connection(&mut state.tasks, "client", async move {
            // The error is ignored: it only means that the client has gone away.
            drop(client.serve().await);
        });
        Ok(())
    }
}

/// Runs one link at a time.
async fn serve_links(shared: &Arc<Shared>) -> io::Result<Infallible> {
    let mut links = shared.links.lock().await;
    let mut next = None;
    loop {
        let (socket, peer) = match next.take() {
            Some(link) => link,
            None => links.recv().await.ok_or_else(wire::closed)?,
        };

        let Err(error) = tokio::select! {
            failed = serve_link(shared, socket, peer) => failed,
            failed = wait_for_successor(shared, &mut links, &mut next) => failed,
        };
        tracing::warn!(target: LOG, home = %peer.ip(), %error, "no link to home");
        lose_home(shared);
    }
}

fn lose_home(shared: &Shared) {
    shared.ports.lose_home();
    shared.state.send_if_modified(|state| {
        let was_connected = matches!(state, LinkState::Connected { .. });
        if was_connected {
            *state = LinkState::Waiting;
        }
        was_connected
    });
}

/// Ends the present link if it is silent while a new one waits in `next`, as when the mail server (home) has got another address. A link
/// that works stays, so that a copy of home, such as a test restore of a backup, does not take the mail.
async fn wait_for_successor(
    shared: &Shared,
    links: &mut mpsc::Receiver<FromHome>,
    next: &mut Option<FromHome>,
) -> io::Result<Infallible> {
    loop {
        *next = Some(links.recv().await.ok_or_else(wire::closed)?);
        let mut heartbeats = shared.state.subscribe();
        if timeout(TAKEOVER_TIME, heartbeats.changed()).await.is_err() {
            return Err(io::Error::other("it is silent, and home has opened another"));
        }

        if let Some((mut socket, peer)) = next.take() {
            tracing::warn!(target: LOG, %peer, "refused a second server with the key of home");
            drop(within(ANSWER_TIME, wire::send(&mut socket, &Greeting::Occupied)).await);
        }
    }
}

async fn serve_link(
    shared: &Arc<Shared>,
    mut socket: TlsStream<TcpStream>,
    peer: SocketAddr,
) -> io::Result<Infallible> {
    if let Err(reason) = within(ANSWER_TIME, greet(&shared.file, &mut socket)).await? {
        let reason = plain(&reason);
        shared.state.send_replace(LinkState::Refused(reason.clone()));
        return Err(io::Error::other(format!("home refuses this machine: {reason}")));
    }
    tracing::info!(target: LOG, home = %peer.ip(), "home has connected");

    let (link, opener) = Link::new(Mode::Server, tls::protocol(socket.get_ref().1));
    let room = Arc::new(Semaphore::new(MAX_OUTGOING));
    let mut tasks = Tasks::nested();
    let accept = |stream| {
        if let Ok(permit) = Arc::clone(&room).try_acquire_owned() {
            let served = requests::serve(Arc::clone(shared), opener.clone(), stream);
            spawn_connection(&mut tasks, "request", async move {
                // The error is ignored: the mail server (home) learns of a failure by the end of the stream.
                drop(served.await);
                drop(permit);
            });
        }
    };
    link.run(socket, accept).await
}

async fn greet(file: &EdgeFile, socket: &mut TlsStream<TcpStream>) -> io::Result<Answer> {
    let proof = match &file.secret {
        Some(secret) => Some(tls::proof(socket.get_ref().1, secret)?.into()),
        None => None,
    };
    let addresses = if file.addresses.is_empty() {
        net::default_sources()
    } else {
        file.addresses.clone()
    };

    wire::send(socket, &Greeting::Hello { proof, addresses }).await?;
    wire::receive(socket).await
}
