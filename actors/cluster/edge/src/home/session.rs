//! One connection to an edge, from the handshake until it fails.

use std::{convert::Infallible, io, net::IpAddr, sync::Arc, time::Duration};

use rustls::{AlertDescription, ClientConnection};
use store::record::edge::{Edge, EdgeStanding};
use supervision::Tasks;
use telemetry::{EDGE_CONNECTIONS_OPEN, EDGE_CONNECTIONS_REFUSED, EDGE_LINKS_OPEN, metric::GaugeShare};
use tokio::{
    net::TcpStream,
    sync::Semaphore,
    time::{Instant, sleep},
};
use tokio_rustls::client::TlsStream;
use yamux::Mode;

use super::{
    listeners,
    peer::{Args, LinkFacts},
    records,
};
use crate::{
    LOG,
    link::{self, Link, MAX_CLIENTS, Opener, Stream},
    relay::{relay, spawn_connection},
    tls,
    wire::{
        self, ANSWER_TIME, AddressLimit, Answer, Client, Greeting, HEARTBEAT_INTERVAL, Heartbeat,
        NetworkLimit, Report, Request, within,
    },
};

/// The timeout for connecting to an edge. It is short, so that a link comes back soon after an outage in which packets were
/// dropped.
const CONNECT_TIME: Duration = Duration::from_secs(5);

/// Runs one link to an edge until it fails. `wanted` is this edge's part of the metric `edge.links.wanted`, and is set as soon as the
/// edge has joined.
pub(super) async fn run(args: &Args, wanted: &mut GaugeShare) -> io::Result<Infallible> {
    let record = args.peer.record();
    let socket = within(CONNECT_TIME, TcpStream::connect(record.address)).await?;
    link::prepare(&socket)?;
    let socket = within(ANSWER_TIME, greet(args, socket, &record))
        .await
        .map_err(explain)?;
    wanted.set(1);

    let (link, opener) = Link::new(Mode::Client, tls::protocol(socket.get_ref().1));
    let room = Arc::new(Semaphore::new(MAX_CLIENTS));
    let mut clients = Tasks::nested();
    let accept = |stream| {
        if let Ok(permit) = Arc::clone(&room).try_acquire_owned() {
            let args = args.clone();
            spawn_connection(&mut clients, "client", async move {
                // The error is ignored: a failed stream costs the client only its connection.
                drop(serve_client(&args, stream).await);
                drop(permit);
            });
        }
    };

    tokio::select! {
        biased;
        failed = link.run(socket, accept) => failed,
        failed = send_heartbeats(args, opener) => failed,
    }
}

/// Makes sure that the other side is the edge, and tells it the result.
async fn greet(args: &Args, socket: TcpStream, record: &Edge) -> io::Result<TlsStream<TcpStream>> {
    let mut socket = tls::connect(socket, &record.key).await?;
    let Greeting::Hello { proof, addresses } = wire::receive(&mut socket).await? else {
        return Err(io::Error::other(
            "another copy of this server is connected to it, such as one that was restored from a backup",
        ));
    };

    let now = args.context.clock.timestamp();
    let fingerprint = match identify(socket.get_ref().1, record, proof) {
        Ok(_) if record.has_expired(now) => Err("the token has expired"),
        identified => identified,
    };
    let fingerprint = match fingerprint {
        Ok(fingerprint) => fingerprint,
        Err(reason) => {
            wire::send(&mut socket, &Answer::Err(reason.to_owned())).await?;
            return Err(io::Error::other(format!(
                "the machine at its address was refused: {reason}"
            )));
        }
    };

    // Save the join durably before telling the edge, which then forgets its token.
    let mut joined = record.clone();
    joined.standing = EdgeStanding::Joined { fingerprint };
    joined.public_addresses = public_addresses(record.address.ip(), &addresses);
    if joined != *record {
        records::update(args, joined)
            .await
            .map_err(|problem| io::Error::other(problem.message))?;
    }

    wire::send(&mut socket, &Answer::Ok(())).await?;
    Ok(socket)
}

fn identify(
    tls: &ClientConnection,
    record: &Edge,
    proof: Option<[u8; 32]>,
) -> Result<tls::Fingerprint, &'static str> {
    let shown = tls::peer_fingerprint(tls).ok_or("it has no certificate")?;
    match &record.standing {
        EdgeStanding::Joined { fingerprint } if *fingerprint == shown => Ok(shown),
        EdgeStanding::Invited { secret, .. } => {
            let expected = tls::proof(tls, secret).map_err(|_| "its proof cannot be checked")?;
            if proof.is_none_or(|proof| expected != proof) {
                return Err("it does not have the token");
            }
            Ok(shown)
        }
        _ => Err("the token has been used, and this is not the machine that has joined"),
    }
}

/// The address at which the edge was reached, and at most one of each IP version from which it says that it sends.
fn public_addresses(reached: IpAddr, reported: &[IpAddr]) -> Vec<IpAddr> {
    let reported = reported.iter().map(IpAddr::to_canonical);
    let ipv4 = reported.clone().find(IpAddr::is_ipv4);
    let ipv6 = reported.clone().find(IpAddr::is_ipv6);

    let mut addresses = Vec::from_iter([reached].into_iter().chain(ipv4).chain(ipv6));
    addresses.retain(|address| net::is_public(*address));
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}

/// Names the likely cause of a failed handshake.
fn explain(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::AlertReceived(AlertDescription::AccessDenied)) => io::Error::other(
            "that machine has joined with another token: run `angarium edge leave` there, and join again",
        ),
        Some(other) => io::Error::other(format!("what answers there is no edge ({other})")),
        None => error,
    }
}

/// Sends heartbeats until the link fails. The link counts as up from the first answer, because the ports are open then.
async fn send_heartbeats(args: &Args, opener: Opener) -> io::Result<Infallible> {
    let Args { context, edges, peer } = args;
    let mut open = None;
    let mut stream = opener.open().await?;
    wire::send(&mut stream, &Request::Heartbeats).await?;

    loop {
        let config = context.config();
        let heartbeat = Heartbeat {
            hostname: config.server.hostname.to_string(),
            ports: listeners::ports(&config, &peer.state.lock().record.listeners),
            address_limit: AddressLimit {
                connections: config.limits.max_connections_per_address as usize,
                network: NetworkLimit {
                    connections: config.limits.max_connections_per_network as usize,
                    ipv4_prefix: config.limits.ipv4_network,
                    ipv6_prefix: config.limits.ipv6_network,
                },
                exempt: config.limits.allow.iter().map(ToString::to_string).collect(),
            },
        };
        let sent = Instant::now();
        wire::send(&mut stream, &heartbeat).await?;
        let report: Report = within(4 * ANSWER_TIME, wire::receive(&mut stream)).await?;

        let facts = LinkFacts {
            opener: opener.clone(),
            ports: listeners::checked_reports(&heartbeat.ports, &report.ports),
            round_trip: sent.elapsed(),
            clients: report.clients.min(MAX_CLIENTS),
        };
        peer.set_link(facts, context.clock.timestamp());
        if open.is_none() {
            tracing::info!(target: LOG, edge = %peer.name(), "connected to the edge");
            open = Some(EDGE_LINKS_OPEN.share(1));
            edges.shared.connected.send_replace(());
        }
        sleep(HEARTBEAT_INTERVAL).await;
    }
}

async fn serve_client(args: &Args, mut stream: Stream) -> io::Result<()> {
    let client: Client = within(ANSWER_TIME, wire::receive(&mut stream)).await?;
    args.peer.note_client(client.address.ip());
    let chosen = args.peer.state.lock().record.listeners.clone();

    match listeners::admit(&args.edges, &args.context.config(), &chosen, &client) {
        Ok((session, _permit)) => {
            let _open = EDGE_CONNECTIONS_OPEN.share(1);
            wire::send(&mut stream, &Answer::Ok(())).await?;
            relay(stream, session).await;
            Ok(())
        }
        Err(reason) => {
            EDGE_CONNECTIONS_REFUSED.count(1);
            tracing::debug!(target: LOG, edge = %args.peer.name(), peer = %client.address, %reason, "refused a client of the edge");
            wire::send(&mut stream, &Answer::Err(reason)).await
        }
    }
}
