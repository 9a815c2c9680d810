//! The actor that accepts connections on all ports of an edge, and lets those to the link's port prove that they are from home.
//!
//! Supervised by the root of the edge (permanent). If it dies, only unfinished handshakes are lost. The link and its clients
//! continue, and new connections wait in the backlogs.

use std::{net::SocketAddr, sync::Arc};

use supervision::{Actor, ActorError, Address, Context, Tasks};
use tokio::{net::TcpStream, sync::mpsc};
use tokio_rustls::TlsAcceptor;

use super::{
    FromHome, Shared,
    handshakes::Handshakes,
    ports::{NewClient, OpenPort},
};
use crate::{
    LOG, link,
    wire::{ANSWER_TIME, within},
};

pub(super) struct Acceptor;

impl Actor for Acceptor {
    const CLASS: &'static str = "edge_acceptor";
    type Msg = ();
    type Args = (Arc<Shared>, Address<NewClient>);
    type State = Tasks;

    async fn pre_start(ctx: &Context<()>, (shared, link_actor): Self::Args) -> Result<Tasks, ActorError> {
        let mut tasks = ctx.tasks();
        tasks.spawn_fallible("link port", accept_home(Arc::clone(&shared)));
        tasks.spawn_fallible("ports", follow_ports(shared, link_actor));
        Ok(tasks)
    }

    async fn handle(_: &Context<()>, (): (), _: &mut Tasks) -> Result<(), ActorError> {
        Ok(())
    }
}

async fn accept_home(shared: Arc<Shared>) -> Result<(), ActorError> {
    let mut handshakes = Handshakes::new();
    let accepted = shared.link_port.accept(|socket, peer| {
        let handshake = handshake(shared.tls.clone(), socket, peer, shared.proven.clone());
        handshakes.start(peer.ip(), handshake);
    });

    let Err(error) = accepted.await;
    Err(ActorError::because(error))
}

async fn handshake(
    acceptor: TlsAcceptor,
    socket: TcpStream,
    peer: SocketAddr,
    proven: mpsc::Sender<FromHome>,
) {
    let secured = async {
        link::prepare(&socket)?;
        acceptor.accept(socket).await
    };
    match within(ANSWER_TIME, secured).await {
        Ok(socket) => drop(proven.send((socket, peer)).await),
        Err(error) => tracing::debug!(target: LOG, %peer, %error, "a client of the link's port is not home"),
    }
}

/// Keeps a task that accepts on each public port.
async fn follow_ports(shared: Arc<Shared>, link_actor: Address<NewClient>) -> Result<(), ActorError> {
    let mut open = shared.ports.follow();
    let mut tasks = Tasks::nested();
    loop {
        tasks.clear();
        let ports = open.borrow_and_update().clone();
        for port in ports {
            tasks.spawn(
                "accept",
                accept_clients(Arc::clone(&shared), port, link_actor.clone()),
            );
        }
        open.changed().await.map_err(ActorError::because)?;
    }
}

async fn accept_clients(shared: Arc<Shared>, port: Arc<OpenPort>, link_actor: Address<NewClient>) {
    let accepted = port.sockets.accept(|socket, address| {
        let client = shared.ports.admit(&port.asked, socket, address);
        // If the link's actor is restarting, the message is lost: the connection is closed, and its client tries again.
        let _ = link_actor.cast(client);
    });

    // The error is only logged, because a restarted actor would find the same broken socket. The next heartbeat binds a new socket.
    let Err(error) = accepted.await;
    tracing::error!(target: LOG, port = port.asked.number, %error, "cannot accept connections");
    shared.ports.close_unless(|open| open.asked != port.asked);
}
