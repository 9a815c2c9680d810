//! Each actor at both ends of the link to an edge panics under load, and clients of the edge must then reach home again.
//!
//! Home refuses the clients of an edge that have no public address, and on loopback none has. So the mail goes to home directly,
//! and a client of the edge has got through when home has counted it and the edge has answered it. `tests/interop/deployment/edge.py` sends
//! mail through an edge.

#![expect(clippy::indexing_slicing, reason = "JSON gives null for a missing field")]

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, bail, ensure};
use edge::{EdgeFile, EdgeServer, EdgeToken, LinkState};
use serde_json::Value;
use supervision::PanicIn;
use testkit::{Client, Node, retry};
use tokio::sync::watch;

use super::panic_in_cluster_actors::{ReservedPort, mail_flows};
use crate::{load::Tolerance, panics::Panics, run::Run};

const ACCOUNTS: usize = 2;

/// The actor of the edge at home.
const PEER: &str = "/edges/peers/127.0.0.1";

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let mut panics = Panics::of("panic_in_edge_actors")?;
    let home = run.start_node(ACCOUNTS).await?;
    let mut load = run.load();
    load.senders(2, 0..ACCOUNTS, Tolerance::Nothing, &mut run.rng);
    load.reader(0, Tolerance::Nothing);
    mail_flows(run).await?;

    // The keeper starts the actor of an edge that is added later.
    panics
        .cause(run, &home.server.tree, "/edges/keeper", PanicIn::Task)
        .await?;
    let link_port = ReservedPort::new()?;
    let server = invite(&home, &link_port).await?;
    let states = server.follow();
    let edge = server.start().await?;
    let port = client_reaches_home(&home, &states).await?;

    // The link and the sockets outlive the acceptor, so the very next client gets through.
    panics.cause(run, edge.tree(), "/acceptor", PanicIn::Task).await?;
    knock(&home, port).await?;

    // Each new link also comes in through the restarted acceptor. The port for mail servers stays open without a link.
    for (tree, path) in [(edge.tree(), "/link"), (&home.server.tree, PEER)] {
        panics.cause(run, tree, path, PanicIn::Task).await?;
        let port_now = client_reaches_home(&home, &states).await?;
        ensure!(port_now == port, "the port {port} has become {port_now}");
        mail_flows(run).await?;
    }

    load.stop().await?;
    let crashes = edge.tree().crash_reports();
    ensure!(crashes.len() == 2, "the edge has had other crashes: {crashes:?}");
    edge.stop().await?;
    panics.finish(run)?;
    run.finish(home).await
}

/// Adds an edge on loopback that opens one port, for the listener `mx`.
async fn invite(home: &Node, link_port: &ReservedPort) -> anyhow::Result<EdgeServer> {
    let address = link_port.address;
    let line = format!(
        "edge add {} --port {} --listener mx",
        address.ip(),
        address.port()
    );
    let answer = home.run(&line).await?;
    let token = answer["token"].as_str().context("no token")?;
    let token: EdgeToken = token.parse().map_err(anyhow::Error::msg)?;

    let mut file = EdgeFile::new(&token)?;
    file.set_addresses(vec![address.ip()]);
    Ok(EdgeServer::bind(file)?)
}

/// Waits for a link through which a client reaches home, and returns the edge's port for clients.
async fn client_reaches_home(home: &Node, states: &watch::Receiver<LinkState>) -> anyhow::Result<u16> {
    retry("a client of the edge reaches home", async || {
        let state = states.borrow().clone();
        let LinkState::Connected { ports, .. } = &state else {
            bail!("the edge is {state:?}");
        };
        let port = *ports.first().with_context(|| format!("the edge is {state:?}"))?;
        knock(home, port).await?;
        Ok(port)
    })
    .await
}

/// Connects to the edge once. Fails unless home has heard of this client.
async fn knock(home: &Node, port: u16) -> anyhow::Result<()> {
    let before = clients_seen(home).await?;
    let mut client = Client::connect(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).await?;
    client.expect("421 ").await?;
    ensure!(
        clients_seen(home).await? > before,
        "home has not heard of the client"
    );
    Ok(())
}

async fn clients_seen(home: &Node) -> anyhow::Result<u64> {
    let inspection = home.server.tree.inspect(PEER).await?;
    let count = inspection.value("private_clients").and_then(Value::as_u64);
    count.context("the actor of the edge counts no clients")
}
